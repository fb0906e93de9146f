"""Warns of what in a measured history may make the backtest's result wrong."""

import re
from collections.abc import Iterator
from typing import Final

from rackstream.base.option_names import option
from rackstream.domain.formatting import counted, duration, utc
from rackstream.domain.telemetry.figures import MJ_PER_WH
from rackstream.domain.telemetry.xids import is_draining
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS
from rackstream.kit.cli.tables import gpu_hours
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.simulate.backtesting.downtime import cause_of
from rackstream.simulate.backtesting.history import Provenance
from rackstream.simulate.backtesting.measuring import Measurement

_NAMED_GAPS: Final = 5


def doubts(cluster: ClusterFile, measurement: Measurement, provenance: Provenance) -> Iterator[str]:
    spec = cluster.typed_spec
    if measurement.peak_gpus < spec.gpu_count:
        yield (
            f"The cluster's file has {counted(spec.gpu_count, 'GPU')}, but at most"
            f" {measurement.peak_gpus:,} were up at once. The others count as down."
        )
    yield from _gaps(measurement)
    yield from provenance.warnings
    yield from _faults(measurement)
    stated = spec.gpu_model
    if others := sorted(name for name in provenance.models if not _is_same_model(name, stated)):
        yield (
            f"The monitoring shows {', '.join(others)}, but the file's gpuModel is {stated}. Its"
            " price, power and rent may not fit."
        )
    capped_wh = measurement.capped_mj // MJ_PER_WH
    if 200 * capped_wh > sum(hour.energy_wh for hour in measurement.hours):
        yield (
            f"Energy is capped at the file's maxPower of {spec.gpu_max_power_watts} W."
            f" The GPUs used {capped_wh / 1_000:,.1f} kWh more, which the operator is not paid for."
        )


def _gaps(measurement: Measurement) -> Iterator[str]:
    gaps = measurement.shared_gaps
    if not gaps:
        return
    longest = sorted(gaps, key=len, reverse=True)[:_NAMED_GAPS]
    named = [f"{duration(len(gap))} from {utc(gap.start)}" for gap in longest]
    if len(gaps) > len(longest):
        named.append(f"{len(gaps) - len(longest):,} more")
    yield (
        "No GPU was seen in these gaps. They count as downtime, but the monitoring may have been"
        f" down: {'; '.join(named)}."
    )
    period = measurement.period
    if gaps[0].start == period.start and EPOCH_SECONDS <= len(gaps[0]) < len(period):
        days = (period.stop - gaps[0].stop) // DAY_SECONDS
        remedy = f"Use {option('days')} {days}" if days else "Wait for a whole day of it"
        yield f"The data begins only on {utc(gaps[0].stop)}. {remedy} to leave out the time before."


def _faults(measurement: Measurement) -> Iterator[str]:
    lost = +measurement.downtime.lost_busy_ms
    if not lost:
        return
    causes = (f"{gpu_hours(ms // 1_000)} ({cause_of(code)})" for code, ms in lost.most_common())
    text = f"Busy time of unhealthy GPUs counts as downtime: {', '.join(causes)}."
    if any(map(is_draining, lost)):
        text += " An XID counts until the GPU is reset and its exporter is restarted."
    yield text


def _is_same_model(shown: str, stated: str) -> bool:
    """Compare the chips, such as H100, as a driver's name may omit the form factor."""
    chips = [set(re.findall(r"[A-Z]*\d+[A-Z]*", _chip_words(name))) for name in (shown, stated)]
    return not all(chips) or not chips[0].isdisjoint(chips[1])


def _chip_words(name: str) -> str:
    return re.sub(r"\d+ ?GB\b|(?:SXM|HBM)\w*|RTX|0X\w+", " ", name.upper())
