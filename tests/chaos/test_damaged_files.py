"""Damages each file of a machine in turn, and then runs only the commands that messages name.

A seeded sample runs by default. RACKSTREAM_TEST_DAMAGES=all runs every file with every damage.
"""

import itertools
import os
import random
import re
import shlex
import subprocess

import pytest

import rackstream
from rackstream.domain.errors import ConfigurationError
from tests.support.operating.machine import APPLY, Machine

OUTBOX = "var/agent/outbox.sqlite"
FILES = [
    OUTBOX,
    "keys/backup.password",
    "keys/reporter.json",
    "keys/reporter.password",
    "keys/owner.json",
    "var/fleet.json",
    "gpus.json",
    "var/postgres/postmaster.pid",
]
KEYS = ("owner", "reporter", "agent", "gateway")


def empty(path):
    os.truncate(path, 0)


def cut_short(path):
    os.truncate(path, path.stat().st_size // 2)


def delete(path):
    path.unlink()


DAMAGES = [empty, cut_short, delete]


def sample(cases, count):
    is_whole = os.environ.get("RACKSTREAM_TEST_DAMAGES") == "all"
    return cases if is_whole else random.Random(1).sample(cases, count)


def first_command(message):
    return re.search(r"`((?:rackstream|rm|cp) .*?)`", message)[1]


def follow(machine, message):
    """Run the first command that a message names, and then the one that this names as the next."""
    line = first_command(message)
    if not line.startswith("rackstream"):
        subprocess.run(shlex.split(line), cwd=machine.folder, check=True)
    elif "Next:" in (said := machine.run(line)):
        follow(machine, said.partition("Next:")[2])


def serves(machine):
    """Start `serve`. If it exits, follow its message."""
    log = machine.root / "serve.log"
    log.unlink(missing_ok=True)
    machine.start()
    serve = machine.serve
    # `until` would fail if `serve` exits.
    machine.serve = None
    try:
        machine.until(lambda: not serve.is_alive() or machine.is_ready("agent"), "start")
    finally:
        machine.serve = serve
    if serve.is_alive():
        return True
    machine.stop()
    follow(machine, log.read_text())
    return False


def delivers_samples(machine):
    log = (machine.folder / "var/logs/agent.log").read_text()
    assert "batch rejected" not in log
    state = machine.get("agent", "/readyz").json()
    return "batch stored" in log and not any(state["undelivered"].values())


def recover(machine):
    """Start the services, make the daily backup, and wait for a healthy `status`."""
    (machine.folder / "var/logs/agent.log").unlink(missing_ok=True)
    assert serves(machine) or serves(machine)
    said = machine.run("rackstream backup", (0, 1))
    if "Error" in said or "warning" in said:
        follow(machine, said)
        assert "warning" not in machine.run("rackstream backup")
    # The next sample is due.
    machine.pass_time(60)
    machine.until(lambda: delivers_samples(machine), "delivered samples")
    machine.until(lambda: not machine.problems(), "healthy status", pause=1)


@pytest.fixture(scope="module")
def machine(tmp_path_factory):
    with Machine(tmp_path_factory.mktemp("damage"), forks=True) as machine:
        machine.rpc("evm_setIntervalMining", 250)
        machine.rpc("evm_setAutomine", True)
        # No hour may end during the set-up: it would count as downtime.
        machine.pass_time(3_660 - machine.now() % 3_600)
        machine.init()
        machine.edit(r"\[(web|keeper)\]\nport = \d+", "")
        machine.edit(r"\[(gateway|reporter)\]", r"[\1]\nconfirmations = 1\npollMs = 500")
        machine.run(APPLY)
        # Measuring starts with the next hour.
        machine.pass_time(3_600 - machine.now() % 3_600)
        recover(machine)
        yield machine


@pytest.mark.parametrize(("name", "damage"), sample(list(itertools.product(FILES, DAMAGES)), 2))
def test_machine__damaged_file__the_named_commands_make_it_healthy(machine, name, damage):
    keys = list(map(machine.address, KEYS))
    path = machine.folder / name
    while_running = path.read_bytes()
    machine.stop()
    # A crash leaves PostgreSQL's lock file behind.
    if not path.exists():
        path.write_bytes(while_running)

    damage(path)
    recover(machine)

    assert list(map(machine.address, KEYS)) == keys
    assert not list(machine.folder.glob("var/postgres-before-*")), "the databases are kept"


@pytest.mark.parametrize("damage", sample(DAMAGES, 1))
def test_local__damaged_record__the_named_command_brings_the_chain_back(tmp_path, damage):
    with rackstream.local(tmp_path, quiet=True) as platform:
        block = platform.web3.eth.get_block("latest")

    damage(tmp_path / "local-chain/state/record.json")
    with pytest.raises(ConfigurationError) as refusal:
        rackstream.local(tmp_path, quiet=True)
    subprocess.run(shlex.split(first_command(refusal.value.message)), check=True)

    with rackstream.local(tmp_path, quiet=True) as platform:
        assert platform.web3.eth.get_block(block.number).hash == block.hash
