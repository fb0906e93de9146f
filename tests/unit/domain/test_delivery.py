"""The GPU time that leases lacked."""

import random

import pytest

from rackstream.domain.leases.delivery import available_ms_by_gpu, missing_gpu_seconds_up
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_window_ms
from rackstream.domain.telemetry.figures import epoch_figures
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.rules import RULES
from rackstream.domain.telemetry.samples import Sample, canonical_samples
from rackstream.domain.types import STILL_IN_SERVICE_MS
from tests.support.features.gpu_leases import MIRA, START, lease_of, placed

HEALTHY = {gpu_id_of(uuid): EPOCH_MS for uuid in "abcd"}


@pytest.mark.parametrize(
    ("leases", "missing"),
    [
        pytest.param([lease_of(1)], {1: 7_200}, id="not placed"),
        pytest.param([lease_of(1, placed("a"))], {1: 3_600}, id="too few"),
        pytest.param([lease_of(1, placed("ax"))], {1: 3_600}, id="not registered"),
        pytest.param([lease_of(1, placed("ab", START + 1))], {1: 7_200}, id="placed late"),
        pytest.param([lease_of(1, placed("x"), placed("ab"))], {1: 0}, id="corrected"),
        pytest.param(
            [lease_of(2, placed("bc")), lease_of(1, placed("ab"))], {1: 0, 2: 3_600}, id="twice"
        ),
        pytest.param(
            [lease_of(1, placed("ab"), until_epoch=START), lease_of(2, placed("ab"))],
            {2: 0},
            id="freed by an end",
        ),
    ],
)
def test_missing__healthy_gpus__depends_on_the_placements(leases, missing):
    """A lease has two GPUs, and a to d are healthy. `missing` has GPU-seconds by lease id."""
    assert missing_gpu_seconds_up(leases, START, HEALTHY) == missing


def test_missing__a_millisecond_on_each_gpu__is_one_second():
    available = dict.fromkeys(HEALTHY, EPOCH_MS - 1)
    lease_id = 1
    lease = lease_of(lease_id, placed("ab"), gpus=2)

    assert missing_gpu_seconds_up([lease], START, available) == {lease_id: 1}


@pytest.mark.parametrize("seed", range(20))
def test_missing__whole_cluster_with_gaps_and_faults__is_the_downtime_of_its_report(seed):
    """Samples fall at random in and around the hour. GPU d is silent, and x is not registered.
    Error 79 is downtime, and error 13 is not."""
    rng = random.Random(seed)
    start_ms, end_ms = epoch_window_ms(START)
    gpus = GpuSet(1, (GpuRecord(uuid, MIRA, 0, STILL_IN_SERVICE_MS, 60_000) for uuid in "abcd"))
    samples = [
        Sample(
            gpu_id_of(rng.choice("abcx")),
            at_ms,
            busy_bps=0,
            billable_bps=0,
            energy_mj=0,
            xid=rng.choice([0, 0, 0, 13, 79]),
        )
        for at_ms in rng.choices(range(start_ms - 400_000, end_ms + 60_000, 7_001), k=300)
    ]
    report = epoch_figures(
        gpus,
        START,
        canonical_samples(samples, start_ms, end_ms),
        max_watts=700,
        gpu_rule=RULES[2].measure_gpu,
    )
    available = available_ms_by_gpu(gpus, START, samples, RULES[2].measure_gpu)
    assert missing_gpu_seconds_up([lease_of(1, placed("abcd"), gpus=4)], START, available) == {
        1: report.contracted_gpu_seconds - report.available_gpu_seconds
    }
