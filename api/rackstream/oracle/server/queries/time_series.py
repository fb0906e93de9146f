"""Computes time series of availability, utilisation and energy. It uses the stored sums of closed
epochs where it can, and the raw samples otherwise."""

import asyncio
from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain, groupby, pairwise
from operator import attrgetter
from typing import Final

from rackstream.base.clock import Clock
from rackstream.base.store.posted_reports import ReportStore
from rackstream.base.store.samples.batches import BatchStore
from rackstream.base.store.samples.closed_shards import ClosedShardStore
from rackstream.domain.errors import Incoherent, OutOfRange, Oversized
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_at_ms, epoch_window_ms
from rackstream.domain.telemetry.figures import (
    LOOKBACK_MS,
    MJ_PER_WH,
    ClusterFigures,
    Measured,
    MeasureGpu,
    Totals,
    floor_totals,
    total,
)
from rackstream.domain.telemetry.roster import SHARDS, Roster
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.telemetry.samples import Sample, canonical_samples
from rackstream.domain.telemetry.shard_jobs import batches_in
from rackstream.domain.telemetry.shards import PERIOD_MS, StoredBatches
from rackstream.domain.types import (
    BPS,
    EPOCH_SECONDS,
    UINT32_MAX,
    ClusterId,
    Epoch,
    GpuId,
)
from rackstream.oracle.server.errors import GpuSetUnknown, SamplesDeleted
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from rackstream.oracle.server.proofs.admissions import Admissions
from rackstream.oracle.server.samples.manifests import Manifests

MAX_POINTS: Final = 1_000
MIN_STEP_SECONDS: Final = 60

MAX_SAMPLES: Final = 500_000
"""The most samples that one request may read. Processing this many takes a few seconds."""

MAX_GPUS_FROM_SAMPLES: Final = 50_000
"""The most GPUs for which metrics are computed from samples. A larger cluster produces more than
MAX_SAMPLES in ten minutes."""

MAX_GPU_POINTS: Final = 1_000_000
"""Limits a request's work: the number of GPUs times the number of points may not exceed this."""

MAX_LISTED_GPUS: Final = 10_000
"""The limit that applies instead of MAX_GPU_POINTS if a request asks for each GPU's metrics."""


@dataclass(frozen=True, slots=True)
class Point:
    """The metrics for the period from `start` up to `end` (exclusive), both in Unix seconds."""

    start: int
    end: int
    measured: Measured
    max_watts: int
    gpus: Mapping[str, Measured] | None = None
    """The metrics of each GPU by UUID, if they were requested."""
    is_corrected: bool = False
    """Whether a dispute has corrected an hour in this period."""

    @property
    def figures(self) -> Totals:
        return floor_totals(self.measured, self.max_watts)


def total_of(points: Sequence[Point]) -> Totals:
    """Add points up before rounding down, so that the total does not depend on the step."""
    max_watts = max((point.max_watts for point in points), default=0)
    return floor_totals(total(point.measured for point in points), max_watts)


@dataclass(kw_only=True, eq=False, repr=False)
class TimeSeries:
    watch: ChainWatch
    clock: Clock
    manifests: Manifests
    store: BatchStore
    closed_shards: ClosedShardStore
    reports: ReportStore
    admissions: Admissions
    schedule: RuleSchedule

    async def points(
        self, cluster_id: ClusterId, start: int, end: int, step: int, *, by_gpu: bool = False
    ) -> list[Point]:
        """Compute a cluster's metrics in steps of `step` seconds, from `start` to `end` or now.

        The last step may be shorter. An invalid or too large request raises OutOfRange, Incoherent
        or Oversized. Also raises UnknownCluster, GpuSetUnknown or Unavailable.
        """
        self._check(start, end, step)
        return await self._compute(cluster_id, range(start, end, step), by_gpu=by_gpu)

    async def nearest_points(
        self, cluster_id: ClusterId, start: int, end: int, step: int
    ) -> list[Point]:
        """Like `points`, but answer even if the samples are too many or deleted. `step` must be
        five minutes or whole hours.

        1. Compute the exact period.
        2. Otherwise widen it to whole steps or hours, for which finished hours have stored sums.
        3. Otherwise read no samples. An hour without sums has its metrics on chain, or no points.
        """
        self._check(start, end, step)
        with suppress(Oversized, SamplesDeleted):
            return await self._compute(cluster_id, range(start, end, step))
        grid = min(step, EPOCH_SECONDS)
        widened = range(start - start % grid, end + -end % grid, step)
        try:
            return await self._compute(cluster_id, widened)
        except Oversized, SamplesDeleted:
            return await self._compute(cluster_id, widened, reads_samples=False)

    async def _compute(
        self,
        cluster_id: ClusterId,
        period: range,
        *,
        by_gpu: bool = False,
        reads_samples: bool = True,
    ) -> list[Point]:
        start = period.start
        step = period.step
        cluster = await self.watch.cluster(cluster_id)
        # Time before going live and after retiring is not downtime. The steps keep their grid.
        measured_from = max(start, cluster.first_epoch * EPOCH_SECONDS)
        start += (measured_from - start) // step * step
        end = min(period.stop, self.clock.now())
        if cluster.last_epoch:
            end = min(end, (cluster.last_epoch + 1) * EPOCH_SECONDS)
        if not cluster.first_epoch or end <= measured_from:
            return []
        is_aligned = (start * 1_000) % PERIOD_MS == 0 and (step * 1_000) % PERIOD_MS == 0
        parts = await self._parts(
            cluster_id,
            range(measured_from, end),
            uses_sums=is_aligned and not by_gpu,
            by_gpu=by_gpu,
            reads_samples=reads_samples,
        )
        if not parts:
            return []
        try:
            stored = await self._batches(cluster_id, parts, step, by_gpu)
        except Oversized:
            summed = [part for part in parts if part.periods is not None]
            # Off the grid, no sums are used. A corrected hour alone must not answer for a month.
            has_only_corrections = not is_aligned and all(part.is_corrected for part in summed)
            if not summed or has_only_corrections:
                raise
            # There are too many samples to read. Narrow the range to the time that has sums.
            summed_from_ms = summed[0].from_ms
            skipped_seconds = summed_from_ms // 1_000 - start
            skipped_steps = (skipped_seconds + step - 1) // step
            start += skipped_steps * step
            end = summed[-1].until_ms // 1_000
            parts = [part for part in parts if summed_from_ms <= part.from_ms < end * 1_000]
            stored = await self._batches(cluster_id, parts, step, by_gpu)
        windows = list(pairwise([*range(start, end, step), end]))
        uuids = await self._uuids(cluster_id, parts) if by_gpu else None
        return await asyncio.to_thread(_points, stored, windows, parts, uuids)

    async def _parts(
        self,
        cluster_id: ClusterId,
        period: range,
        *,
        uses_sums: bool,
        by_gpu: bool,
        reads_samples: bool,
    ) -> list[_Part]:
        """Split the period by epoch, as GPUs, specification and rules can differ between epochs."""
        first = epoch_at_ms(period.start * 1_000)
        last = epoch_at_ms(period.stop * 1_000 - 1)
        sums = await self.closed_shards.sums(cluster_id, first, last) if uses_sums else {}
        posted = await self.reports.hours(cluster_id, range(first, last + 1))
        parts: list[_Part] = []
        # Newest first, because reading a specification also gives it for the earlier hours.
        for epoch in map(Epoch, range(last, first - 1, -1)):
            from_ms, until_ms = epoch_window_ms(epoch)
            from_ms = max(from_ms, period.start * 1_000)
            until_ms = min(until_ms, period.stop * 1_000)
            is_aligned = until_ms % PERIOD_MS == 0
            periods: Sequence[Measured] | None = sums.get(epoch) if is_aligned else None
            reported = None
            is_unknown = periods is None and not reads_samples
            hour = posted.get(epoch)
            if hour and (is_unknown or hour.is_simulated or (hour.is_corrected and not by_gpu)):
                periods = ()
                reported = hour.figures
            elif is_unknown:
                continue
            spec = await self.watch.spec(cluster_id, epoch)
            # If the manifest of an earlier epoch is unknown, that time has no metrics.
            gpus = Roster(b"")
            try:
                if periods is None:
                    gpus = await self.manifests.roster(cluster_id, epoch)
            except GpuSetUnknown:
                if epoch == last:
                    raise
            measure_gpu = self.schedule.rules_at(epoch).measure_gpu
            unproven: Collection[GpuId] = ()
            # In the running hour, chips still have time to sign.
            if len(gpus) <= MAX_GPUS_FROM_SAMPLES and epoch < epoch_at_ms(self.clock.now_ms()):
                unproven = await self.admissions.unproven(cluster_id, epoch, gpus, gpus.shards)
            parts.append(
                _Part(
                    from_ms=from_ms,
                    until_ms=until_ms,
                    gpus=gpus,
                    max_watts=spec.gpu_max_power_watts,
                    measure_gpu=measure_gpu,
                    periods=periods,
                    reported=reported,
                    unproven=unproven,
                    is_corrected=hour is not None and hour.is_corrected,
                )
            )
        return parts[::-1]

    async def _batches(
        self, cluster_id: ClusterId, parts: Sequence[_Part], step: int, by_gpu: bool
    ) -> list[StoredBatches]:
        """Load the batches for the parts that have no stored sums. Raises Oversized."""
        windows = []
        work = 0
        for has_sums, group in groupby(parts, lambda part: part.periods is not None):
            if not has_sums:
                run = list(group)
                from_ms = run[0].from_ms
                until_ms = run[-1].until_ms
                windows.append((from_ms - LOOKBACK_MS, until_ms))
                points = len(range(from_ms, until_ms, step * 1_000))
                work += points * max(len(part.gpus) for part in run)
        limit = MAX_LISTED_GPUS if by_gpu else MAX_GPU_POINTS
        if work > limit:
            raise Oversized(
                "values requested (GPUs × points)",
                work,
                limit,
                advice="Use a larger `step` or a shorter period",
            )
        # Counting the samples of so many GPUs would take long.
        gpus = max(len(part.gpus) for part in parts)
        if gpus > MAX_GPUS_FROM_SAMPLES:
            raise Oversized(
                "GPUs for a query this detailed",
                gpus,
                MAX_GPUS_FROM_SAMPLES,
                advice="Ask for finished hours without `byGpu`, with `from` and `step` as"
                " multiples of 300 seconds",
            )
        count = 0
        for window in windows:
            count += sum((await self.store.counts(cluster_id, *window)).values())
        if count > MAX_SAMPLES:
            raise Oversized(
                "samples in this period",
                count,
                MAX_SAMPLES,
                advice="Leave out `step` and `byGpu`, or ask for a shorter period",
            )
        stored: list[StoredBatches] = []
        for window in windows:
            stored += (await self.store.read_shards(cluster_id, range(SHARDS), *window)).values()
        return stored

    async def _uuids(self, cluster_id: ClusterId, parts: Sequence[_Part]) -> dict[GpuId, str]:
        return {
            gpu.gpu_id: gpu.uuid
            for part in parts
            if len(part.gpus)
            for gpu in await self.manifests.at(cluster_id, epoch_at_ms(part.from_ms))
        }

    def _check(self, start: int, end: int, step: int) -> None:
        for name, value in (("from", start), ("to", end)):
            if not 0 <= value <= UINT32_MAX:
                raise OutOfRange(name, value, minimum=0, maximum=UINT32_MAX)
        if end <= start:
            raise Incoherent(
                f"`from` is {start}, but must be before `to`, which is {end}",
                value=start,
                limit=end,
            )
        if step < MIN_STEP_SECONDS:
            raise OutOfRange("step", step, minimum=MIN_STEP_SECONDS, maximum=UINT32_MAX)
        points = len(range(start, end, step))
        if points > MAX_POINTS:
            raise Oversized(
                "points in the time series",
                points,
                MAX_POINTS,
                advice="Use a larger `step` or a shorter period",
            )


@dataclass(frozen=True, slots=True)
class _Part:
    """An epoch or part of one. Its metrics come from `periods` (stored sums), or from samples."""

    from_ms: int
    until_ms: int
    gpus: Roster
    max_watts: int
    measure_gpu: MeasureGpu
    periods: Sequence[Measured] | None
    reported: ClusterFigures | None
    """The metrics on chain, if they take the place of the hour's samples."""
    unproven: Collection[GpuId]
    is_corrected: bool = False


def _evenly(hour: ClusterFigures, span_ms: int) -> Measured:
    """Return the part of an hour's metrics that falls on `span_ms`, rounded down."""
    whole = Measured(
        contracted_ms=hour.contracted_gpu_seconds * 1_000,
        available_ms=hour.available_gpu_seconds * 1_000,
        busy_bps_ms=hour.busy_gpu_seconds * 1_000 * BPS,
        billable_bps_ms=hour.billable_gpu_seconds * 1_000 * BPS,
        energy_mj=hour.energy_wh * MJ_PER_WH,
    )
    return Measured(*(value * span_ms // EPOCH_MS for value in whole))


def _samples_by_gpu(
    stored: Iterable[StoredBatches], from_ms: int, until_ms: int
) -> dict[bytes, list[Sample]]:
    batches = (found.signed.batch for shard in stored for found in batches_in(shard))
    samples = chain.from_iterable(batch.samples for batch in batches)
    by_gpu: dict[bytes, list[Sample]] = {}
    for sample in canonical_samples(samples, from_ms, until_ms):
        by_gpu.setdefault(sample.gpu, []).append(sample)
    return by_gpu


def _points(
    stored: Iterable[StoredBatches],
    windows: Sequence[tuple[int, int]],
    parts: Sequence[_Part],
    uuids: Mapping[GpuId, str] | None,
) -> list[Point]:
    """Compute one point for each window (a start and an end in Unix seconds) that has parts."""
    if not windows:
        return []
    first_second, _ = windows[0]
    _, last_second = windows[-1]
    by_gpu = _samples_by_gpu(stored, first_second * 1_000, last_second * 1_000)
    times = {gpu: [sample.at_ms for sample in own] for gpu, own in by_gpu.items()}
    points: list[Point] = []
    for start, end in windows:
        gpus: dict[GpuId, list[Measured]] = {}
        summed: list[Measured] = []
        first_part = bisect_right(parts, start * 1_000, key=attrgetter("until_ms"))
        within = parts[first_part : bisect_left(parts, end * 1_000, key=attrgetter("from_ms"))]
        if not within:
            continue
        for part in within:
            from_ms = max(start * 1_000, part.from_ms)
            until_ms = min(end * 1_000, part.until_ms)
            if part.reported is not None:
                summed.append(_evenly(part.reported, until_ms - from_ms))
            elif part.periods is not None:
                first = from_ms % EPOCH_MS // PERIOD_MS
                summed += part.periods[first : first + (until_ms - from_ms) // PERIOD_MS]
            for gpu in part.gpus:
                near: list[Sample] = []
                if gpu.gpu_id in by_gpu and gpu.gpu_id not in part.unproven:
                    low = bisect_left(times[gpu.gpu_id], from_ms - LOOKBACK_MS)
                    high = bisect_left(times[gpu.gpu_id], until_ms)
                    near = by_gpu[gpu.gpu_id][low:high]
                measured = part.measure_gpu(gpu, near, from_ms, until_ms)
                gpus.setdefault(gpu.gpu_id, []).append(measured)
        listed = None
        if uuids is not None:
            listed = {uuids[gpu_id]: total(gpus[gpu_id]) for gpu_id in sorted(gpus)}
        point = Point(
            start=start,
            end=end,
            measured=total(chain(summed, *gpus.values())),
            max_watts=max(part.max_watts for part in within),
            gpus=listed,
            is_corrected=any(part.is_corrected for part in within),
        )
        points.append(point)
    return points
