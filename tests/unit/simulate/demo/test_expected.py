"""The demo's second opinion, held against the reporters' own maths."""

import pytest

from rackstream.domain.telemetry.figures import epoch_figures
from rackstream.domain.types import Address, ClusterId, Epoch
from rackstream.oracle.recordings.gpu_trace import Trace, read_trace
from rackstream.oracle.recordings.replay import PowerModel, Replay, gpu_set_of_trace
from rackstream.oracle.recordings.synthetic import self_made_trace
from rackstream.simulate.demo.expected_figures import (
    EpochFigures,
    expected_figures,
    last_epoch,
    missing_gpu_seconds,
)
from rackstream.simulate.demo.market import leased_gpus

FIRST_EPOCH = 480_000
AGENT = Address("0x00000000000000000000000000000000000A11cE")
HEADER = "value,timestamp_anon,container_ip"


def one_gpu_trace(busy_percent_by_second: dict[int, int]) -> Trace:
    rows = [f"{percent},{second},a" for second, percent in busy_percent_by_second.items()]
    return read_trace([HEADER, *rows], "short")


def test_expected_figures__two_samples__the_first_applies_until_the_second():
    """For one minute, a GPU of 100 to 700 W is half busy, and so draws 400 W."""
    # The last sample only marks the end of service.
    trace = one_gpu_trace(busy_percent_by_second={1_000: 50, 1_060: 90})
    assert expected_figures(trace, FIRST_EPOCH, epochs=1, idle_watts=100, max_watts=700) == {
        FIRST_EPOCH: EpochFigures(
            energy_wh=400 * 60 // 3_600, contracted=60, available=60, busy=30, billable=30
        )
    }


def test_expected_figures__a_missing_sample__downtime():
    """Two of six minutes have no sample."""
    trace = one_gpu_trace(busy_percent_by_second={0: 100, 60: 100, 120: 100, 300: 100, 360: 100})
    figures = expected_figures(trace, FIRST_EPOCH, epochs=1, idle_watts=0, max_watts=60)[
        FIRST_EPOCH
    ]
    assert figures.contracted == 360
    assert figures.available == 240
    assert figures.energy_wh == 60 * 240 // 3_600


@pytest.mark.parametrize(("seconds", "later_epochs"), [(60, 0), (3_600, 0), (3_601, 1), (7_200, 1)])
def test_last_epoch__length_of_the_trace__adds_one_per_hour_begun_after_the_first(
    seconds, later_epochs
):
    trace = one_gpu_trace(busy_percent_by_second={0: 1, seconds: 1})
    assert last_epoch(trace, FIRST_EPOCH) == FIRST_EPOCH + later_epochs


def test_expected_figures__self_made_trace__what_reporters_compute():
    trace = self_made_trace(gpus=12, hours=7, interval_seconds=45)
    anchor_ms = FIRST_EPOCH * 3_600_000
    gpus = gpu_set_of_trace(ClusterId(1), trace, [AGENT], anchor_ms=anchor_ms)
    replay = Replay(trace, PowerModel(100, 700), anchor_ms=anchor_ms)
    epochs = last_epoch(trace, FIRST_EPOCH) - FIRST_EPOCH + 1
    expected = expected_figures(trace, FIRST_EPOCH, epochs=epochs, idle_watts=100, max_watts=700)
    assert epochs == 7

    lookback_ms = 5 * 60_000  # A sample from before the hour can reach into it.
    for epoch, figures in expected.items():
        start = epoch * 3_600_000
        samples = sorted(replay.between(start - lookback_ms - 1, start + 3_600_000 - 1))
        reported = epoch_figures(gpus, Epoch(epoch), samples, max_watts=700)
        assert figures == EpochFigures(
            reported.energy_wh,
            reported.contracted_gpu_seconds,
            reported.available_gpu_seconds,
            reported.busy_gpu_seconds,
            reported.billable_gpu_seconds,
        )


@pytest.mark.parametrize(("has_wholesale", "sizes"), [(False, [7, 7, 6]), (True, [4])])
def test_leased_gpus__the_synthetic_trace__each_lease_has_outages(has_wholesale, sizes):
    """Three leases share the GPUs that run at the start, except one for the gateway. With a
    wholesale customer, a single lease takes a sixth of the cluster."""
    trace = self_made_trace()
    leases = leased_gpus(trace, gpu_count=24, has_wholesale=has_wholesale)
    assert [len(gpus) for gpus in leases] == sizes
    assert all(any(missing_gpu_seconds(trace, gpus, 24)) for gpus in leases)
