"""Two clusters share a GPU if both have it in service at the same time, now or later."""

import uuid

import pytest

from rackstream.domain.attestation import shared_gpus
from rackstream.domain.attestation.shared_gpus import Listing, SharedGpus
from rackstream.domain.telemetry.gpu_set import GpuRecord
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.types import STILL_IN_SERVICE_MS

AGENT = "0x" + "11" * 20
UUIDS = [f"GPU-{uuid.UUID(int=0xABC0 + number)}" for number in range(8)]
NOW = 1_000
FOREVER = STILL_IN_SERVICE_MS


def listed(cluster_id, names, *, in_force=(0, FOREVER), in_service=(0, FOREVER)):
    """Times are in milliseconds."""
    table = GpuTable.of(GpuRecord(name, AGENT, *in_service, 60_000) for name in names)
    return Listing(cluster_id, table.checked_root(), *in_force), table


def compare(*lists):
    by_cluster = {}
    for listing, table in lists:
        by_cluster.setdefault(listing.cluster_id, []).append(shared_gpus.fingerprints(table))
    overlaps = shared_gpus.find_overlaps(lists, shared_gpus.repeated(by_cluster.values()))
    return shared_gpus.shared_at(overlaps, NOW * 1_000)


def test_compare__three_clusters__counts_each_pair():
    found = compare(listed(1, UUIDS), listed(2, UUIDS[:7]), listed(3, UUIDS[6:]))

    counts = {pair.cluster_ids: pair.gpu_count for pair in found}
    assert counts == {(1, 2): 7, (1, 3): 2, (2, 3): 1}


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (UUIDS[0], UUIDS[0].upper()),
        (UUIDS[0], UUIDS[0].removeprefix("GPU-")),
        (UUIDS[0], f"{UUIDS[0]}+00112233AABBCCDD"),
        ("1654123456789", "1654123456789"),
    ],
)
def test_compare__one_gpu_in_two_spellings__is_shared(first, second):
    assert compare(listed(1, [first]), listed(2, [second])) == [SharedGpus((1, 2), 1, None, None)]


@pytest.mark.parametrize("name", ["MINE-0", "node7/3", "GPU-0", "7"])
def test_compare__name_that_no_manufacturer_gave__is_not_shared(name):
    assert compare(listed(1, [name]), listed(2, [name])) == []


@pytest.mark.parametrize("left_ms", [500_000, 2_000_000])
def test_compare__gpus_that_move_without_overlap__are_not_shared(left_ms):
    old = listed(1, UUIDS, in_service=(0, left_ms))

    assert compare(old, listed(2, UUIDS, in_service=(left_ms, FOREVER))) == []


def test_compare__overlap_that_has_ended__is_not_shared():
    assert compare(listed(1, UUIDS, in_service=(0, 900_000)), listed(2, UUIDS)) == []


def test_compare__scheduled_lists__give_start_and_end():
    leaving = listed(1, UUIDS, in_force=(0, 5_000_000))
    joining = listed(2, UUIDS[:3], in_force=(2_000_000, FOREVER))

    assert compare(leaving, joining) == [SharedGpus((1, 2), 3, 2_000, 5_000)]


def test_compare__gpu_in_the_current_and_the_scheduled_list__counts_once():
    current = listed(1, UUIDS, in_force=(0, 5_000_000))
    scheduled = listed(1, UUIDS[:4], in_force=(5_000_000, FOREVER))

    assert compare(current, scheduled) == []
    assert compare(current, scheduled, listed(2, UUIDS)) == [SharedGpus((1, 2), 8, None, None)]
