"""Simulated samples, measured by the reporters' own rule."""

from fractions import Fraction

from hypothesis import example, given
from hypothesis import strategies as st

from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_window_ms
from rackstream.domain.telemetry.figures import epoch_figures, measure_gpu
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.library.shortcuts.hours import AGENT, GpuHour, cluster_samples
from rackstream.oracle.recordings.means import period_samples

BPS = st.integers(0, 10_000)


@given(BPS, BPS, st.integers(0, 700), st.sampled_from([57_000, 60_000, 300_000]))
@example(9_999, 0, 700, 60_000)
@example(10_000, 10_000, 1, 57_000)
def test_period_samples__any_hour__measures_as_given_and_leaves_the_next_empty(
    bps, other_bps, watts, interval
):
    gpu = GpuRecord("GPU", AGENT, from_ms=0, until_ms=2**64 - 1, sample_interval_ms=interval)
    busy_bps, uptime_bps = sorted([bps, other_bps])
    hour = GpuHour(Fraction(uptime_bps, 10_000), Fraction(busy_bps, 10_000), Fraction(watts))
    epoch = 100
    periods = (range(*epoch_window_ms(at)) for at in (epoch - 1, epoch))
    samples = [
        sample
        for period in periods
        for sample in period_samples(gpu.gpu_id, gpu.sample_interval_ms, period, hour)
    ]

    measured = measure_gpu(gpu, samples, *epoch_window_ms(epoch))

    assert measured.available_ms == hour.uptime * EPOCH_MS
    assert measured.busy_bps_ms // EPOCH_MS == busy_bps
    assert measured.energy_mj == watts * EPOCH_MS

    # The next hour is contracted, but nothing is measured in it.
    contracted_ms, *other_sums = measure_gpu(gpu, samples, *epoch_window_ms(epoch + 1))
    assert contracted_ms == EPOCH_MS
    assert other_sums == [0, 0, 0, 0]


@given(BPS, BPS)
@example(9_990, 3_330)
def test_cluster_samples__eight_gpus__never_show_less_than_was_given(bps, other_bps):
    busy_bps, uptime_bps = sorted([bps, other_bps])
    hour = GpuHour(Fraction(uptime_bps, 10_000), Fraction(busy_bps, 10_000), Fraction(500))
    service = {"from_ms": 0, "until_ms": 2**64 - 1, "sample_interval_ms": 300_000}
    gpus = GpuSet(1, [GpuRecord(name, AGENT, **service) for name in "abcdefgh"])

    samples = cluster_samples(gpus, 100, dict.fromkeys("abcdefgh", hour))

    figures = epoch_figures(gpus, 100, samples, max_watts=700)
    assert figures.available_gpu_seconds * 10_000 // (8 * 3_600) == uptime_bps
    # Each sample also rounds its utilisation up, to a basis point.
    assert figures.busy_gpu_seconds * 10_000 // (8 * 3_600) - busy_bps in (0, 1)
