"""Availability, utilisation and energy of a cluster in a time window.

All sums are integers: GPU-milliseconds, GPU-milliseconds × basis points, millijoules. They are
rounded down once, at the end.

Definitions:

- Availability = Σ healthy GPU time / Σ contracted GPU time, like uptime in cloud providers' service
  level agreements. Time outside a GPU's service window is not contracted. A GPU without samples
  counts as down.
- Technical utilisation = Σ busy share × covered time. The busy share is NVIDIA's GPU utilisation:
  the percentage of the sample period in which a kernel ran (NVML `nvmlUtilization_t.gpu`;
  DCGM_FI_DEV_GPU_UTIL). It says that the GPU was busy, not that the work was useful.
- Billable utilisation is the part of technical utilisation that customers pay for. The rest is
  called leakage.
- Energy = Σ differences of a cumulative counter in millijoules (NVML
  `nvmlDeviceGetTotalEnergyConsumption`; DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION); kWh = Σ mJ / 3.6e9,
  before PUE. If the counter falls, it is assumed to have restarted from zero, as in Prometheus'
  `increase`.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import lru_cache
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple, Protocol

from rackstream.domain.errors import Incoherent, OutOfRange
from rackstream.domain.telemetry.epochs import epoch_window_ms
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.telemetry.xids import DRAINING_XIDS_1
from rackstream.domain.types import BPS, LOOKBACK_SECONDS, UINT32_MAX, UINT256_MAX, ClusterId, Epoch

LOOKBACK_MS = LOOKBACK_SECONDS * 1_000
MJ_PER_WH = 3_600_000

_KEPT_HOURS = 8_192
"""A reading of a cluster unpacks 100 days of hours, each several times."""


@dataclass(frozen=True, slots=True)
class ClusterFigures:
    """One cluster's metrics for one epoch, as in `contracts/types/ClusterFigures.sol`. Each field
    is a uint32.

    billable ≤ busy ≤ available ≤ contracted, all in GPU-seconds. Energy is in watt-hours at the
    GPUs, before PUE.
    """

    cluster_id: ClusterId
    energy_wh: int
    contracted_gpu_seconds: int
    available_gpu_seconds: int
    busy_gpu_seconds: int
    billable_gpu_seconds: int

    def __post_init__(self) -> None:
        """Validate the fields. Raises OutOfRange for cluster 0 or a field that is not a uint32, and
        Incoherent unless billable ≤ busy ≤ available ≤ contracted."""
        if not 1 <= self.cluster_id <= UINT32_MAX:
            raise OutOfRange("clusterId", self.cluster_id, 1, UINT32_MAX)
        for field, value in (
            ("energyWh", self.energy_wh),
            ("contractedGpuSeconds", self.contracted_gpu_seconds),
            ("availableGpuSeconds", self.available_gpu_seconds),
            ("busyGpuSeconds", self.busy_gpu_seconds),
            ("billableGpuSeconds", self.billable_gpu_seconds),
        ):
            if not 0 <= value <= UINT32_MAX:
                raise OutOfRange(field, value, 0, UINT32_MAX)
        ordered = (
            self.billable_gpu_seconds,
            self.busy_gpu_seconds,
            self.available_gpu_seconds,
            self.contracted_gpu_seconds,
        )
        if list(ordered) != sorted(ordered):
            raise Incoherent(
                f"the cluster's GPU-seconds must satisfy billable ≤ busy ≤ available ≤"
                f" contracted, but billable is {ordered[0]}, busy {ordered[1]}, available"
                f" {ordered[2]} and contracted {ordered[3]}",
                value=list(ordered),
            )

    def pack(self) -> int:
        """Pack the metrics into the 256-bit word that is stored on chain."""
        return (
            self.cluster_id << 160
            | self.energy_wh << 128
            | self.contracted_gpu_seconds << 96
            | self.available_gpu_seconds << 64
            | self.busy_gpu_seconds << 32
            | self.billable_gpu_seconds
        )

    @classmethod
    @lru_cache(maxsize=_KEPT_HOURS)
    def unpack(cls, word: int) -> ClusterFigures:
        """Decode a packed word. Raises OutOfRange or Incoherent, like `isCoherent` on chain."""
        if not 0 <= word <= UINT256_MAX:
            raise OutOfRange(
                "the integer that encodes a cluster's hourly metrics", word, 0, UINT256_MAX
            )
        if word >> 192:
            raise Incoherent(
                f"{word:#x} is not a valid encoding of a cluster's hourly metrics: its upper 64"
                f" bits must be zero",
                value=word,
            )
        return cls(
            cluster_id=ClusterId(word >> 160 & UINT32_MAX),
            energy_wh=word >> 128 & UINT32_MAX,
            contracted_gpu_seconds=word >> 96 & UINT32_MAX,
            available_gpu_seconds=word >> 64 & UINT32_MAX,
            busy_gpu_seconds=word >> 32 & UINT32_MAX,
            billable_gpu_seconds=word & UINT32_MAX,
        )


def clusters_in(words: Iterable[int]) -> list[ClusterId]:
    """Return the cluster of each packed word of metrics, without validating the word."""
    return [ClusterId(word >> 160) for word in words]


class Measured(NamedTuple):
    """Unrounded sums of GPU time and energy over a time window. Adjacent windows can be added."""

    contracted_ms: int
    """The time in service, in GPU-milliseconds."""
    available_ms: int
    """The time that healthy samples cover, in GPU-milliseconds."""
    busy_bps_ms: int
    """The busy time, in GPU-milliseconds multiplied by the utilisation in basis points."""
    billable_bps_ms: int
    """The busy time that was spent on customers' work, in the same unit as `busy_bps_ms`."""
    energy_mj: int
    """The energy in millijoules, before any cap is applied."""


def total(sums: Iterable[Measured]) -> Measured:
    """Add up the measurements of adjacent time windows, or of different GPUs."""
    return Measured(*map(sum, zip(Measured(0, 0, 0, 0, 0), *sums, strict=True)))


class ServiceWindow(Protocol):
    """A GPU's time in service and its sampling interval: a `GpuRecord` or a `RosterRow`."""

    @property
    def from_ms(self) -> int: ...
    @property
    def until_ms(self) -> int: ...
    @property
    def sample_interval_ms(self) -> int: ...


MeasureGpu = Callable[[ServiceWindow, Iterable[Sample], int, int], Measured]
"""The type of `Rules.measure_gpu`."""


def measure_gpu(
    gpu: ServiceWindow,
    samples: Iterable[Sample],
    start_ms: int,
    end_ms: int,
    draining_xids: frozenset[int] = DRAINING_XIDS_1,
) -> Measured:
    """Sum one GPU's time and energy in [start_ms, end_ms). `samples` must be sorted by time.

    1. The service window w is [fromMs, untilMs) ∩ [start, end). Its length is the contracted time.
    2. A sample covers the time until the next sample, if that follows within 1.5 registered
       intervals. Otherwise it covers one interval, and the rest of the gap is downtime. The last
       sample covers one interval. Samples at or after `end_ms` are ignored, so later samples never
       change the metrics of a closed epoch.
    3. The covered part of w is available time, unless the sample's XID is in `draining_xids`. Only
       available time counts as busy.
    4. Energy is the counter's increase between two consecutive samples. It counts if the later
       sample is in [start, end) and both are in [fromMs, untilMs]. The first entry of `samples` has
       no predecessor, so it adds no energy.
    """
    from_ms = gpu.from_ms
    until_ms = gpu.until_ms
    interval = gpu.sample_interval_ms
    first = max(from_ms, start_ms)
    last = min(until_ms, end_ms)
    available = busy = billable = energy = 0
    previous: Sample | None = None
    for sample in samples:
        at = sample.at_ms
        if at >= end_ms:
            break
        if previous is not None:
            previous_at = previous.at_ms
            gap = at - previous_at
            covered_until = previous_at + (gap if 2 * gap <= 3 * interval else interval)
            covered = min(covered_until, last) - max(previous_at, first)
            if covered > 0 and previous.xid not in draining_xids:
                available += covered
                busy += covered * previous.busy_bps
                billable += covered * previous.billable_bps
            if at >= start_ms and previous_at >= from_ms and at <= until_ms:
                counter = sample.energy_mj
                before = previous.energy_mj
                energy += counter - before if counter >= before else counter
        previous = sample
    if previous is not None and previous.xid not in draining_xids:
        covered = min(previous.at_ms + interval, last) - max(previous.at_ms, first)
        if covered > 0:
            available += covered
            busy += covered * previous.busy_bps
            billable += covered * previous.billable_bps
    return Measured(max(last - first, 0), available, busy, billable, energy)


def measure(
    gpus: GpuSet,
    samples: Iterable[Sample],
    start_ms: int,
    end_ms: int,
    gpu_rule: MeasureGpu = measure_gpu,
) -> Measured:
    """Measure each GPU of a cluster in [start_ms, end_ms) with `gpu_rule`, and add the results.

    `samples` cover [start − LOOKBACK, end), ascending by (gpu, at) and without duplicates, as
    `canonical_samples` returns them. Samples of GPUs that are not in the set are ignored.
    """
    by_gpu = {gpu_id: list(own) for gpu_id, own in groupby(samples, itemgetter(0))}
    return total(gpu_rule(gpu, by_gpu.get(gpu.gpu_id, ()), start_ms, end_ms) for gpu in gpus)


def epoch_figures(
    gpus: GpuSet,
    epoch: Epoch,
    samples: Iterable[Sample],
    max_watts: int,
    gpu_rule: MeasureGpu = measure_gpu,
) -> ClusterFigures:
    """Compute a cluster's metrics for `epoch` from its samples. Reporters sign the result.

    Args:
        gpus: The registered GPUs.
        epoch: The epoch to measure.
        samples: See `measure`.
        max_watts: The maximum power of one GPU, from the cluster's specification. Energy is capped
            at contracted time × max_watts (1 W × 1 ms = 1 mJ), so that a broken or forged counter
            never costs more than the hardware can draw.
        gpu_rule: The function that measures one GPU, under the rules in force in `epoch`.

    Raises:
        OutOfRange: A figure does not fit into 32 bits (more than 1,193,046 GPUs).
    """
    start_ms, end_ms = epoch_window_ms(epoch)
    return floor_figures(
        gpus.cluster_id, measure(gpus, samples, start_ms, end_ms, gpu_rule), max_watts
    )


class Totals(NamedTuple):
    """The metrics of a period of any length. Beyond one epoch, they may exceed 32 bits."""

    energy_wh: int
    contracted_gpu_seconds: int
    available_gpu_seconds: int
    busy_gpu_seconds: int
    billable_gpu_seconds: int


def floor_totals(measured: Measured, max_watts: int) -> Totals:
    """Round the sums down to GPU-seconds and watt-hours. This keeps billable ≤ busy ≤ available."""
    energy_mj = min(measured.energy_mj, measured.contracted_ms * max_watts)
    return Totals(
        energy_wh=energy_mj // MJ_PER_WH,
        contracted_gpu_seconds=measured.contracted_ms // 1_000,
        available_gpu_seconds=measured.available_ms // 1_000,
        busy_gpu_seconds=measured.busy_bps_ms // (1_000 * BPS),
        billable_gpu_seconds=measured.billable_bps_ms // (1_000 * BPS),
    )


def floor_figures(cluster_id: ClusterId, measured: Measured, max_watts: int) -> ClusterFigures:
    """Round the sums down to the metrics of a report. Raises OutOfRange."""
    return ClusterFigures(cluster_id, *floor_totals(measured, max_watts))
