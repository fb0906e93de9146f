"""What an operator's hook is told, also when it fails or the process restarts."""

import json
from dataclasses import replace
from typing import NamedTuple

import pytest

from rackstream.access.grants import ended_stays, grants_in
from rackstream.access.hook_runner import HookRunner
from rackstream.domain.errors import ConfigurationError
from tests.support.features.gpu_leases import MIRA, NOAH, START, lease_of, placed, public_key

KEY = public_key(1)
MIRAS_LEASE = lease_of(1, placed("ab"), ssh_key=KEY + b" $(comment)")
RESOLD_TO_NOAH = replace(MIRAS_LEASE, holder=NOAH, ssh_key=b"")
LATER = {"from_epoch": START + 10, "until_epoch": START + 20, "ssh_key": KEY}


class HookCall(NamedTuple):
    action: str
    lease_id: int
    holder: str
    gpus: str


class Machine:
    """Has the GPUs a, b and c. Its hook fails while a file has the action's name."""

    def __init__(self, folder):
        self.folder = folder
        self.restart()

    def restart(self):
        script = 'cd "$0"; echo "$1 $(cat)" >> calls; test ! -e "$1"'
        self.runner = HookRunner(
            ["sh", "-c", script, self.folder], self.folder / "state", timeout_seconds=60
        )

    def break_hook(self, action):
        (self.folder / action).touch()

    def repair_hook(self, action):
        (self.folder / action).unlink()

    async def apply(self, *leases, epoch=START, block=1, read_in=None):
        """`read_in` is the hour of the block with these leases. By default, it is `epoch`."""
        calls = self.folder / "calls"
        calls.write_text("")
        known = leases, "abc", self.runner.opened
        ended = ended_stays((read_in or epoch) * 3_600, *known)
        await self.runner.apply(grants_in(epoch, *known), block, ended)
        found = []
        for line in calls.read_text().splitlines():
            action, content = line.split(" ", 1)
            self.last_grant = grant = json.loads(content)
            found.append(
                HookCall(action, grant["leaseId"], grant["holder"], "".join(grant["gpus"]))
            )
        return found


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


async def test_apply__life_of_a_lease__opens_and_closes_once_for_each_holder(machine):
    """Mira rents the GPUs a and b for ten hours. The GPUs x and y are on another machine."""
    assert await machine.apply(MIRAS_LEASE, epoch=START - 1) == []
    assert await machine.apply(MIRAS_LEASE, lease_of(2, placed("xy"))) == [
        HookCall("open", lease_id=1, holder=MIRA, gpus="ab")
    ]
    assert machine.last_grant == {
        "leaseId": 1,
        "holder": MIRA,
        "sshKey": KEY.decode(),
        "gpus": ["a", "b"],
        "host": "node:2201",
        "until": (START + 10) * 3_600,
    }
    assert await machine.apply(MIRAS_LEASE) == []
    assert await machine.apply(RESOLD_TO_NOAH) == [
        HookCall("close", lease_id=1, holder=MIRA, gpus="ab"),
        HookCall("open", lease_id=1, holder=NOAH, gpus="ab"),
    ]
    assert await machine.apply(RESOLD_TO_NOAH, epoch=START + 10) == [
        HookCall("close", lease_id=1, holder=NOAH, gpus="ab")
    ]


async def test_apply__key_with_options__withdraws_the_old_key_and_passes_none(machine):
    await machine.apply(MIRAS_LEASE)
    await machine.apply(replace(MIRAS_LEASE, ssh_key=b'command="id" ' + KEY))
    assert machine.last_grant["sshKey"] is None


async def test_apply__two_leases_swap_gpus__takes_before_it_gives_and_closes_nothing(machine):
    await machine.apply(lease_of(1, placed("a")), lease_of(2, placed("b")))

    calls = await machine.apply(lease_of(1, placed("b")), lease_of(2, placed("a")))

    assert calls == [
        HookCall("open", lease_id=1, holder=MIRA, gpus=""),
        HookCall("open", lease_id=2, holder=MIRA, gpus=""),
        HookCall("open", lease_id=1, holder=MIRA, gpus="b"),
        HookCall("open", lease_id=2, holder=MIRA, gpus="a"),
    ]


async def test_apply__curtailed_to_no_gpu__stays_open(machine):
    await machine.apply(MIRAS_LEASE)
    assert await machine.apply(lease_of(1, placed(""))) == [
        HookCall("open", lease_id=1, holder=MIRA, gpus="")
    ]


@pytest.mark.parametrize(
    "leases",
    [
        [RESOLD_TO_NOAH],
        [replace(MIRAS_LEASE, until_epoch=START), replace(RESOLD_TO_NOAH, lease_id=2)],
    ],
)
async def test_apply__close_fails__lets_nobody_else_in_until_it_succeeds(machine, leases):
    await machine.apply(MIRAS_LEASE)
    machine.break_hook("close")
    closing = HookCall("close", lease_id=1, holder=MIRA, gpus="ab")
    assert await machine.apply(*leases) == [closing]

    machine.repair_hook("close")
    assert await machine.apply(*leases) == [
        closing,
        HookCall("open", lease_id=leases[-1].lease_id, holder=NOAH, gpus="ab"),
    ]


async def test_apply__end_is_not_confirmed__keeps_the_files_and_passes_the_gpus_on(machine):
    noahs = lease_of(2, placed("a", START + 10), holder=NOAH, **LATER)
    await machine.apply(MIRAS_LEASE, noahs)
    late = {"epoch": START + 10, "read_in": START + 9}
    locking = HookCall("open", lease_id=1, holder=MIRA, gpus="")

    machine.break_hook("open")
    assert await machine.apply(MIRAS_LEASE, noahs, **late) == [locking]
    assert machine.last_grant["sshKey"] is None
    machine.repair_hook("open")
    assert await machine.apply(MIRAS_LEASE, noahs, **late) == [
        locking,
        HookCall("open", lease_id=2, holder=NOAH, gpus="a"),
    ]
    assert await machine.apply(MIRAS_LEASE, noahs, **late) == []
    assert await machine.apply(MIRAS_LEASE, noahs, epoch=START + 10) == [
        HookCall("close", lease_id=1, holder=MIRA, gpus="b")
    ]


async def test_apply__lease_waits_for_another_gpu__its_key_is_revoked_at_once(machine):
    noahs = lease_of(2, placed("c"), holder=NOAH, until_epoch=START + 1)
    await machine.apply(MIRAS_LEASE, noahs)
    machine.break_hook("close")

    calls = await machine.apply(lease_of(1, placed("abc")), noahs, epoch=START + 1)

    assert calls[-1] == HookCall("open", lease_id=1, holder=MIRA, gpus="ab")
    assert machine.last_grant["sshKey"] is None


async def test_apply__restart__opens_again_and_closes_what_may_be_open(machine):
    """Opening lease 2 fails before the restart, so nobody knows whether it is open."""
    await machine.apply(MIRAS_LEASE)
    machine.break_hook("open")
    await machine.apply(MIRAS_LEASE, lease_of(2, placed("c")), block=7)
    machine.restart()

    assert machine.runner.block == 7
    assert await machine.apply(MIRAS_LEASE, lease_of(2, placed("c"), until_epoch=START)) == [
        HookCall("close", lease_id=2, holder=MIRA, gpus="c"),
        HookCall("open", lease_id=1, holder=MIRA, gpus="ab"),
    ]


async def test_apply__renewal_is_assigned_late__keeps_the_grant_until_it_changes_hands(machine):
    await machine.apply(MIRAS_LEASE, lease_of(2, **LATER))
    assert machine.last_grant["until"] == (START + 20) * 3_600
    assert await machine.apply(MIRAS_LEASE, lease_of(2, **LATER), epoch=START + 10) == [
        HookCall("open", lease_id=1, holder=MIRA, gpus="")
    ]
    renewal = lease_of(2, placed("ab", START + 11), **LATER)
    assert await machine.apply(MIRAS_LEASE, renewal, epoch=START + 11) == [
        HookCall("open", lease_id=1, holder=MIRA, gpus="ab")
    ]
    assert await machine.apply(MIRAS_LEASE, replace(renewal, holder=NOAH), epoch=START + 11) == [
        HookCall("close", lease_id=1, holder=MIRA, gpus="ab"),
        HookCall("open", lease_id=2, holder=NOAH, gpus="ab"),
    ]


async def test_apply__one_of_two_parallel_leases_is_renewed__closes_the_other(machine):
    leases = MIRAS_LEASE, lease_of(2, placed("c")), lease_of(3, placed("c"), **LATER)
    await machine.apply(*leases)
    assert await machine.apply(*leases, epoch=START + 10) == [
        HookCall("close", lease_id=1, holder=MIRA, gpus="ab"),
        HookCall("open", lease_id=2, holder=MIRA, gpus="c"),
    ]


async def test_apply__one_renewal_of_leases_on_two_machines__continues_the_one_here(machine):
    leases = (
        lease_of(1, placed("xy")),
        lease_of(2, placed("a")),
        lease_of(3, placed("axy"), **LATER),
    )
    await machine.apply(*leases)
    assert await machine.apply(*leases, epoch=START + 10) == [
        HookCall("open", lease_id=2, holder=MIRA, gpus="a")
    ]


async def test_apply__renewal_stored_under_its_own_id__keeps_that_id(machine):
    """Earlier releases stored a grant for each lease."""
    grant = {"lease_id": 2, "holder": MIRA, "ssh_key": None, "gpus": ["a"], "host": "", "until": 1}
    (machine.folder / "state").write_text(json.dumps({"block": 1, "grants": {"2": grant}}))
    machine.restart()
    assert await machine.apply(
        MIRAS_LEASE, lease_of(2, placed("a"), **LATER), epoch=START + 10
    ) == [HookCall("open", lease_id=2, holder=MIRA, gpus="a")]


async def test_apply__hook_hangs__is_killed_and_counts_as_open(tmp_path):
    script = 'sleep 30; touch "$0/finished"'
    runner = HookRunner(["sh", "-c", script, tmp_path], tmp_path / "state", timeout_seconds=0.05)
    await runner.apply(grants_in(START, [MIRAS_LEASE], "ab", {}), block=1, ended=())
    assert list(runner.opened) == [MIRAS_LEASE.lease_id]
    assert not (tmp_path / "finished").exists()


def test_init__damaged_file__is_refused(machine):
    (machine.folder / "state").write_text("{")
    with pytest.raises(ConfigurationError, match="damaged"):
        machine.restart()


async def test_failures__hook_fails_and_then_works__name_the_lease_meanwhile(machine):
    machine.break_hook("open")
    await machine.apply(MIRAS_LEASE)
    assert machine.runner.failures == {1: "exit status 1"}

    machine.repair_hook("open")
    await machine.apply(MIRAS_LEASE)
    assert machine.runner.failures == {}
