"""Which machines a reporter expects to hear from."""

import pytest

from rackstream.domain.telemetry.gpu_set import GpuRecord
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.nodes import NodeCensus
from rackstream.domain.types import STILL_IN_SERVICE_MS
from tests.support.features.gpu_leases import MIRA

NOW = 1_800_000_000
NOW_MS = NOW * 1_000


@pytest.mark.parametrize(
    ("from_ms", "until_ms", "gpus"),
    [
        pytest.param(0, NOW_MS, 0, id="just removed"),
        pytest.param(0, NOW_MS + 1, 1, id="about to be removed"),
        pytest.param(NOW_MS + 3_599_999, STILL_IN_SERVICE_MS, 1, id="starts within an hour"),
        pytest.param(NOW_MS + 3_600_000, STILL_IN_SERVICE_MS, 0, id="starts later"),
    ],
)
def test_census__gpu_at_an_end_of_its_service__counts_within_the_next_hour(from_ms, until_ms, gpus):
    table = GpuTable.of([GpuRecord("a", MIRA, from_ms, until_ms, 60_000)])

    assert NodeCensus(table, {}, NOW).page(offset=0, limit=10).gpus == gpus


def test_pages__empty_table__has_one():
    assert GpuTable.of([]).pages == 1
