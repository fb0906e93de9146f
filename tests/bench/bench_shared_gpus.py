"""The CPU time of comparing a million GPUs with other clusters, beside checking their root."""

import time
import tracemalloc
import uuid

import pytest

from rackstream.domain.attestation import shared_gpus
from rackstream.domain.attestation.shared_gpus import Listing
from rackstream.domain.telemetry.gpu_set import GpuRecord
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.types import STILL_IN_SERVICE_MS

MILLION = 1_000_000


def table_of(numbers):
    agent = "0x" + "11" * 20
    names = (f"GPU-{uuid.UUID(int=number)}" for number in numbers)
    return GpuTable.of(GpuRecord(name, agent, 0, STILL_IN_SERVICE_MS, 60_000) for name in names)


def measured(what, work):
    started = time.process_time()
    result = work()
    print(f"\n{what}: {time.process_time() - started:.2f} CPU seconds", end="")
    return result


@pytest.fixture(scope="module")
def large():
    return table_of(range(MILLION))


def test_fingerprints__a_million_gpus__time_and_memory(large):
    measured("check the root, as each upload does", large.checked_root)
    measured("read the names, once for each manifest", lambda: shared_gpus.fingerprints(large))
    tracemalloc.start()
    kept = shared_gpus.fingerprints(large)
    print(f"\nkept: {tracemalloc.get_traced_memory()[0] / len(kept):.1f} bytes a GPU", end="")
    tracemalloc.stop()


@pytest.mark.parametrize("shared", [0, 64, MILLION])
def test_find_overlaps__a_million_gpus__time(large, shared):
    other = large if shared == MILLION else table_of(range(MILLION - shared, MILLION + 1_000))
    lists = [
        (Listing(cluster_id, bytes(32), 0, STILL_IN_SERVICE_MS), table)
        for cluster_id, table in enumerate((large, other), start=1)
    ]
    by_cluster = [[shared_gpus.fingerprints(table)] for _, table in lists]

    def compare():
        suspects = shared_gpus.repeated(by_cluster)
        return shared_gpus.find_overlaps(lists if suspects else (), suspects)

    overlaps = measured(f"compare, with {shared:,} shared", compare)

    assert sum(overlaps.values()) == shared
