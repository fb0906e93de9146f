"""Time series of long periods, large clusters and corrected hours."""

from asyncio import sleep
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from rackstream.base.store.posted_reports import CountedEpoch, Position, PostedReport, ReportStore
from rackstream.domain.errors import Oversized
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.figures import ClusterFigures, Measured
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.types import GRACE_SECONDS
from rackstream.oracle.server.errors import SamplesDeleted
from rackstream.oracle.server.http import periods, responses
from rackstream.oracle.server.queries import time_series

HOUR = 3_600
EPOCH = 500_000
NOW = EPOCH * HOUR + 1_234
FULL_HOUR = ClusterFigures(
    1, 600, HOUR, available_gpu_seconds=HOUR, busy_gpu_seconds=0, billable_gpu_seconds=0
)
HALF_HOUR = replace(FULL_HOUR, available_gpu_seconds=HOUR // 2)


@pytest.fixture
def sums():
    """A GPU was up in every finished hour."""
    five_minutes = Measured(300_000, 300_000, busy_bps_ms=0, billable_bps_ms=0, energy_mj=0)
    return dict.fromkeys(range(EPOCH - 800, EPOCH), (five_minutes,) * 12)


@pytest.fixture
def series(database, sums):
    """Two hours have as many samples as one request may read."""
    watch = AsyncMock()
    watch.cluster.return_value = Mock(first_epoch=min(sums), last_epoch=0)
    watch.spec.return_value = Mock(gpu_max_power_watts=700)
    store = Mock(read_shards=AsyncMock(return_value={}), counts=AsyncMock())
    store.counts.side_effect = lambda _, from_ms, until_ms: {
        0: time_series.MAX_SAMPLES * (until_ms - from_ms) // (2 * EPOCH_MS)
    }
    return time_series.TimeSeries(
        watch=watch,
        clock=Mock(now=lambda: NOW, now_ms=lambda: NOW * 1_000),
        manifests=Mock(roster=AsyncMock(return_value=Roster(b""))),
        store=store,
        closed_shards=Mock(sums=AsyncMock(return_value=sums)),
        reports=ReportStore(database),
        admissions=AsyncMock(),
        schedule=Mock(),
    )


async def report(series, epoch, *, reported, counted, delay=0):
    root = epoch.to_bytes(32)
    posted = PostedReport(
        root=root,
        epoch=epoch,
        reporter_set_id=1,
        transmitter="0x" + "11" * 20,
        round=0,
        figures=(reported.pack(), replace(counted, cluster_id=2).pack()),
        signatures=b"",
        final_at=(epoch + 2) * HOUR + delay,
        tx_hash=root,
        block_number=1,
        block_hash=root,
    )
    entry = CountedEpoch(1, epoch, root, counted.pack(), is_final=True)
    await series.reports.advance(Position(1, root), [posted], [entry])


@pytest.mark.parametrize(("hours", "step"), [(24, 300), (31 * 24 + 1, HOUR)])
async def test_nearest_points__too_many_samples__widens_the_period_to_whole_steps(
    series, hours, step
):
    start = NOW - hours * HOUR
    await report(series, EPOCH - 5, reported=HALF_HOUR, counted=FULL_HOUR)
    with pytest.raises(Oversized, match="Leave out `step`"):
        await series.points(1, start, NOW, step)

    points = await series.nearest_points(1, start, NOW, step)

    assert [point.start for point in points] == [*range(start - start % step, NOW, step)]
    assert points[0].figures.available_gpu_seconds == step
    assert points[-1].end == NOW


@pytest.mark.parametrize(("days", "step_days"), [(120, 1), (1_100, 2)])
async def test_nearest_points__long_period__has_coarser_steps_and_every_hour(
    series, sums, days, step_days
):
    sums |= dict.fromkeys(range(EPOCH - 24 * days - 5, EPOCH), sums[EPOCH - 1])
    series.watch.cluster.return_value.first_epoch = min(sums)
    series.watch.spec = lambda *_: sleep(0, SimpleNamespace(gpu_max_power_watts=700))
    series.admissions.unproven = lambda *_: sleep(0, ())
    series.schedule = RuleSchedule({1: 0})
    start = EPOCH * HOUR - days * 24 * HOUR
    step = periods.default_step(start, EPOCH * HOUR)

    points = await series.nearest_points(1, start, EPOCH * HOUR, step)

    assert len(points) == days // step_days
    assert time_series.total_of(points).available_gpu_seconds == days * 24 * HOUR


async def test_nearest_points__few_samples__keeps_the_exact_period(series):
    points = await series.nearest_points(1, NOW - 400, NOW, 300)

    assert [(point.start - NOW, point.end - NOW) for point in points] == [(-400, -100), (-100, 0)]


@pytest.mark.parametrize("error", [SamplesDeleted("gone"), Oversized("samples", 2, 1)])
async def test_nearest_points__hours_without_sums_or_samples__come_from_the_chain_or_are_left_out(
    series, sums, error
):
    del sums[EPOCH - 3], sums[EPOCH - 2]
    await report(series, EPOCH - 3, reported=HALF_HOUR, counted=HALF_HOUR)
    series.store.counts.side_effect = error

    points = await series.nearest_points(1, NOW - 4 * HOUR, NOW, HOUR)

    up = {point.start // HOUR - EPOCH: point.figures.available_gpu_seconds for point in points}
    assert up == {-4: HOUR, -3: HOUR // 2, -1: HOUR}
    assert await series.nearest_points(1, NOW - 300, NOW, 300) == []


@pytest.mark.parametrize(
    ("counted", "delay", "is_corrected"),
    [
        pytest.param(FULL_HOUR, 0, False, id="as reported"),
        pytest.param(HALF_HOUR, 0, True, id="uptime corrected"),
        pytest.param(replace(FULL_HOUR, energy_wh=0), 0, True, id="energy corrected"),
        pytest.param(replace(FULL_HOUR, energy_wh=0), GRACE_SECONDS, False, id="only late"),
        pytest.param(replace(HALF_HOUR, energy_wh=0), GRACE_SECONDS, True, id="late and corrected"),
    ],
)
async def test_points__settled_metrics__replace_the_sums_but_not_the_samples_by_gpu(
    series, counted, delay, is_corrected
):
    await report(series, EPOCH - 1, reported=FULL_HOUR, counted=counted, delay=delay)
    hour = (EPOCH - 1) * HOUR, EPOCH * HOUR

    (point,) = await series.points(1, *hour, HOUR)
    (by_gpu,) = await series.points(1, *hour, HOUR, by_gpu=True)

    assert point.figures.available_gpu_seconds == counted.available_gpu_seconds
    assert by_gpu.figures.available_gpu_seconds == 0, "the store has no samples"
    assert point.is_corrected == by_gpu.is_corrected == is_corrected


def test_total_of__points_with_parts_of_a_second__rounds_once():
    half_busy = Measured(1_000, 1_000, busy_bps_ms=5_000_000, billable_bps_ms=0, energy_mj=0)
    points = [time_series.Point(second, second + 1, half_busy, 700) for second in range(4)]

    assert points[0].figures.busy_gpu_seconds == 0
    assert time_series.total_of(points).busy_gpu_seconds == 2


def test_points__a_million_gpus_and_a_step_of_a_day__does_not_overflow():
    """Each GPU is available half the time, and draws 500 W."""
    gpu_ms = 1_000_000 * 300_000
    five_minutes = Measured(*[0] * len(Measured._fields))._replace(
        contracted_ms=gpu_ms, available_ms=gpu_ms // 2, energy_mj=gpu_ms * 500
    )
    hours = [
        time_series._Part(
            at,
            at + EPOCH_MS,
            Roster(b""),
            max_watts=700,
            measure_gpu=None,
            periods=[five_minutes] * 12,
            reported=None,
            unproven=(),
        )
        for at in range(0, 24 * EPOCH_MS, EPOCH_MS)
    ]
    points = time_series._points(stored=[], windows=[(0, 86_400)], parts=hours, uuids=None)

    (point,) = responses.series(
        cluster_id=1, start=0, end=86_400, step=86_400, points=points
    ).points
    assert point.contracted_gpu_seconds == 1_000_000 * 86_400
    assert point.availability_bps == 5_000
    assert point.energy_wh == 1_000_000 * 500 * 24
