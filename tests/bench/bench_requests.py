"""docs/live.md to the letter, behind a provider with 10 requests a second and a back end that lags
two blocks. Then the requests that the idle machine makes at two-second blocks."""

import os
import re
import subprocess
import time
from pathlib import Path

import pytest

from tests.support.operating.machine import APPLY, Machine
from tests.support.servers.older_python import python_for

SERVICES = ("reporter", "gateway", "keeper", "web")
IDLE_SECONDS = int(os.environ.get("RACKSTREAM_BENCH_IDLE_SECONDS", "360"))


def set_up(machine: Machine) -> None:
    """Follow the page, buy one answer, and make a backup."""
    provider = machine.provider
    provider.per_second = 10
    provider.lag = 2
    started = time.monotonic()
    machine.init()
    assert "matches rackstream.toml" in machine.run(APPLY)
    print(f"\napply: {time.monotonic() - started:.0f} s, {dict(provider.counts)}")
    machine.start()
    (request,) = machine.until(
        lambda: re.findall(r"(?s)curl .*?}'\n", machine.printed()), "request to paste"
    )
    answer = subprocess.run(["sh", "-c", request], capture_output=True, text=True, check=True)
    assert '"choices"' in answer.stdout, answer.stdout
    machine.until(lambda: machine.is_ready(*SERVICES), "readiness")
    assert machine.get("web", "/cluster/1").status_code == 200
    machine.run("rackstream backup")


def count_idle(machine: Machine, lag: int) -> float:
    """Return the requests a second, behind a provider with this lag. Also prints their senders."""
    provider = machine.provider
    provider.lag = lag
    machine.until(
        lambda: "$0.00 are not" in machine.run("rackstream status"), "collection", pause=15
    )
    before = provider.counts.copy()
    own = {service: machine.requests(service) for service in SERVICES}
    time.sleep(IDLE_SECONDS)
    counts = provider.counts - before
    print(f"lag {lag}: {counts.total() / IDLE_SECONDS:.2f} requests a second")
    for name in SERVICES:
        print(f"  {name:10}{(machine.requests(name) - own[name]) / IDLE_SECONDS:.2f}")
    print(f"  {dict(counts)}")
    return counts.total() / IDLE_SECONDS


def idle_rate(folder: Path, source: Path) -> float:
    """Return an idle machine's requests a second, with the package in `source`."""
    with Machine(folder) as machine:
        path = machine.environment["PYTHONPATH"]
        machine.environment["PYTHONPATH"] = f"{source}{os.pathsep}{path}"
        machine.python = python_for(source)
        set_up(machine)
        return count_idle(machine, lag=2)


@pytest.mark.timeout(1_800)
def test_requests__idle_machine__are_counted(tmp_path):
    """Counts RPC requests during set-up and while idle, then times the revocation of a key."""
    with Machine(tmp_path) as machine:
        set_up(machine)
        assert not machine.problems()
        print(machine.run("rackstream status"))
        if not IDLE_SECONDS:
            return
        for lag in (0, 2):
            count_idle(machine, lag)

        key = (machine.folder / "keys/api-key").read_text().strip()
        session, gateway = machine.address("session"), machine.address("gateway")
        said = machine.run(f"rackstream payment revoke-key {session} --gateway {gateway}")
        receipt = machine.rpc(
            "eth_getTransactionReceipt", re.findall(r"Transaction (\w+)", said)[0]
        )
        machine.until(lambda: machine.buy(key).status_code == 401, "refusal", pause=0.2)
        blocks = machine.head() - int(receipt["blockNumber"], 16)
        print(f"a revoked key is refused after {blocks} blocks")
