"""What an operator's hook is told, also when it fails or the process restarts."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from rackstream.access.grants import grants_in
from rackstream.access.hook_runner import HookRunner
from rackstream.errors import ConfigurationError
from tests.support.features.gpu_leases import MIRA, NOAH, START, lease_of, placed, public_key

KEY = public_key(1)
LEASE = lease_of(1, placed("ab"), ssh_key=KEY + b" $(comment)")
RESOLD = replace(LEASE, holder=NOAH, ssh_key=b"")


class Machine:
    """Has the GPUs a, b and c. Its hook fails while a file has the action's name."""

    def __init__(self, folder):
        self.folder = folder
        self.restart()

    def restart(self):
        script = 'cd "$0"; echo "$1 $(cat)" >> calls; test ! -e "$1"'
        self.runner = HookRunner(["sh", "-c", script, self.folder], self.folder / "state", 60)

    async def sees(self, *leases, epoch=START):
        calls = self.folder / "calls"
        calls.write_text("")
        await self.runner.apply(grants_in(epoch, leases, "abc", self.runner.opened), 7)
        found = []
        for line in calls.read_text().splitlines():
            action, content = line.split(" ", 1)
            self.last = grant = json.loads(content)
            found.append((action, grant["leaseId"], grant["holder"], "".join(grant["gpus"])))
        return found


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


async def test_apply__life_of_a_lease__opens_and_closes_once_for_each_holder(machine):
    """`sees` returns the hook's calls, as (action, lease id, holder, GPUs)."""
    assert await machine.sees(LEASE, epoch=START - 1) == []
    assert await machine.sees(LEASE, lease_of(2, placed("xy"))) == [("open", 1, MIRA, "ab")]
    assert machine.last == {
        "leaseId": 1,
        "holder": MIRA,
        "sshKey": KEY.decode(),
        "gpus": ["a", "b"],
        "host": "node:2201",
        "until": (START + 10) * 3_600,
    }
    assert await machine.sees(LEASE) == []
    assert await machine.sees(RESOLD) == [("close", 1, MIRA, "ab"), ("open", 1, NOAH, "ab")]
    assert await machine.sees(RESOLD, epoch=START + 10) == [("close", 1, NOAH, "ab")]


async def test_apply__key_with_options__withdraws_the_old_key_and_passes_none(machine):
    await machine.sees(LEASE)
    await machine.sees(replace(LEASE, ssh_key=b'command="id" ' + KEY))
    assert machine.last["sshKey"] is None


async def test_apply__two_leases_swap_gpus__takes_before_it_gives_and_closes_nothing(machine):
    """`sees` returns the hook's calls, as (action, lease id, holder, GPUs)."""
    await machine.sees(lease_of(1, placed("a")), lease_of(2, placed("b")))
    calls = await machine.sees(lease_of(1, placed("b")), lease_of(2, placed("a")))
    assert calls == [("open", n, MIRA, gpus) for n, gpus in ((1, ""), (2, ""), (1, "b"), (2, "a"))]


async def test_apply__curtailed_to_no_gpu__stays_open(machine):
    """`sees` returns the hook's calls, as (action, lease id, holder, GPUs)."""
    await machine.sees(LEASE)
    assert await machine.sees(lease_of(1, placed(""))) == [("open", 1, MIRA, "")]


@pytest.mark.parametrize("successor", [RESOLD, replace(RESOLD, lease_id=2)])
async def test_apply__close_fails__lets_nobody_else_in_until_it_succeeds(machine, successor):
    """The hook fails for as long as a file is named after its action."""
    await machine.sees(LEASE)
    (machine.folder / "close").touch()
    closing = ("close", 1, MIRA, "ab")
    assert await machine.sees(successor) == [closing]
    (machine.folder / "close").unlink()
    assert await machine.sees(successor) == [closing, ("open", successor.lease_id, NOAH, "ab")]


async def test_apply__restart__opens_again_and_closes_what_may_be_open(machine):
    """Opening lease 2 fails before the restart, so nobody knows whether it is open."""
    await machine.sees(LEASE)
    (machine.folder / "open").touch()
    await machine.sees(LEASE, lease_of(2, placed("c")))
    machine.restart()
    assert machine.runner.block == 7
    assert await machine.sees(LEASE) == [("close", 2, MIRA, "c"), ("open", 1, MIRA, "ab")]


async def test_apply__hook_hangs__is_killed_and_counts_as_open(tmp_path):
    script = 'sleep 30; touch "$0/finished"'
    runner = HookRunner(["sh", "-c", script, tmp_path], tmp_path / "state", 0.05)
    await runner.apply(grants_in(START, [LEASE], "ab", {}), 1)
    assert list(runner.opened) == [1]
    assert not (tmp_path / "finished").exists()


def test_init__damaged_file__is_refused(machine):
    (machine.folder / "state").write_text("{")
    with pytest.raises(ConfigurationError, match="damaged"):
        machine.restart()
