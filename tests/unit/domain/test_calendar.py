"""Which GPUs are free, and which ones a lease gets."""

import pytest

from rackstream.domain.leases.calendar import GpuCalendar
from rackstream.domain.leases.gpu_choice import choose_gpus
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.gpu_set import GpuRecord
from rackstream.domain.types import STILL_IN_SERVICE_MS
from tests.support.features.gpu_leases import MIRA, NOAH, START, lease_of, placed

GPUS = [
    GpuRecord(uuid, agent, 0, STILL_IN_SERVICE_MS, 60_000)
    for agent, uuids in ((MIRA, "abcd"), (NOAH, "xy"))
    for uuid in uuids
]
LATER = {"from_epoch": START + 10, "until_epoch": START + 20}


def chosen(lease, *others, failing=""):
    calendar = GpuCalendar([*others, lease])
    gpus = choose_gpus(
        calendar, lease, GPUS, hours=lease.hours, failing=set(map(gpu_id_of, failing))
    )
    return "".join(sorted(gpu.uuid for gpu in gpus))


def test_free__successive_leases_on_different_gpus__leave_none_for_the_whole_time():
    calendar = GpuCalendar([lease_of(1, placed("ab")), lease_of(2, placed("cd"), **LATER)], {0: 4})
    assert calendar.free(range(START, START + 10)) == 2
    assert calendar.free(range(START, START + 11)) == 0


def test_first_free__the_cluster_will_grow__is_then_or_never():
    calendar = GpuCalendar([lease_of(1)], {0: 2, START + 5: 3})
    assert calendar.first_free(1, range(START, START + 8)).start == START + 5
    assert calendar.first_free(3, range(START, START + 8)).start == START + 10
    assert calendar.first_free(4, range(START, START + 8)) is None


@pytest.mark.parametrize(("gpus", "uuids"), [(2, "xy"), (3, "abc"), (5, "abcdx"), (7, "abcdxy")])
def test_choose_gpus__new_lease__gets_the_fewest_and_smallest_machines(gpus, uuids):
    assert chosen(lease_of(1, gpus=gpus)) == uuids


@pytest.mark.parametrize(("failing", "uuids"), [("", "cd"), ("ac", "bd"), ("abcxy", "cd")])
def test_choose_gpus__renewal__changes_only_failing_gpus_that_can_be_replaced(failing, uuids):
    assert chosen(lease_of(2, **LATER), lease_of(1, placed("cd")), failing=failing) == uuids


def test_choose_gpus__another_holders_renewal_is_unassigned__leaves_its_gpus():
    staying = lease_of(1, placed("xy")), lease_of(2, **LATER)
    assert chosen(lease_of(3, holder=NOAH, **LATER), *staying) == "ab"


@pytest.mark.parametrize(
    ("late_ms", "early_ms", "is_chosen"), [(0, 0, True), (1, 0, False), (0, 1, False)]
)
def test_choose_gpus__gpu_with_a_limited_service__must_cover_the_whole_lease(
    late_ms, early_ms, is_chosen
):
    lease = lease_of(1)
    from_ms = lease.hours.start * EPOCH_MS + late_ms
    until_ms = lease.hours.stop * EPOCH_MS - early_ms
    gpu = GpuRecord("a", MIRA, from_ms, until_ms, 60_000)

    gpus = choose_gpus(GpuCalendar([lease]), lease, [gpu], hours=lease.hours, failing=set())

    assert (gpu in gpus) == is_chosen
