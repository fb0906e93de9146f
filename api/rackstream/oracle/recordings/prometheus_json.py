"""Converts a saved answer of Prometheus's `query_range` to the lines of a table."""

import json
import math
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain
from typing import Any, Final

from rackstream.domain.errors import TableRefused
from rackstream.oracle.recordings.busy_units import BusyUnits
from rackstream.oracle.recordings.gpu_metrics import (
    BUSY,
    BUSY_METRICS,
    BUSY_RATIO,
    INSTANCE,
    PERCENT,
    POWER_METRICS,
    gpu_of,
    is_later_partition,
    metric_of,
    model_of,
    part_of_gpu,
)

MAX_CHARS: Final = 10**9

_SERIES: Final = re.compile(r'\{\s*"metric"\s*:\s*(?=\{)')
_POINTS: Final = re.compile(r'"values?"\s*:\s*\[')
_DECODER: Final = json.JSONDecoder()

UTILISATIONS: Final = (*BUSY_METRICS, "")
"""The metrics of utilisation, the preferred one first. The result of `max by` has no name."""


def is_prometheus_json(start: str) -> bool:
    has_series = _SERIES.search(start) and _POINTS.search(start)
    return start.lstrip().startswith(("{", "[")) and bool(has_series or '"resultType"' in start)


def check_size(start: str, size: int) -> None:
    """Raise TableRefused if a file that begins with `start` is an answer, and too large."""
    if size > MAX_CHARS and is_prometheus_json(start):
        raise _too_large()


def _too_large() -> TableRefused:
    return TableRefused(
        f"the file has more than {MAX_CHARS:,} characters: query Prometheus with a longer step",
        limit=MAX_CHARS,
    )


def table_of(lines: Iterable[str], notes: list[str]) -> Iterator[str]:
    """Yield one row for each GPU and time. Adds to `notes` what was left out."""
    text = _whole_text(lines)
    yield "time (ms),value,power,uuid,modelName\n"
    by_gpu = _series_by_gpu(text, notes)
    units = _units_of_ratios(text, chain.from_iterable(by_gpu.values()))
    for gpu, starts in by_gpu.items():
        try:
            series = [entry for start in starts if (entry := _decode(text, start, notes))]
            merged = _merged(series, units)
            watts = _watts(series)
        except KeyError, TypeError, ValueError, OverflowError:
            raise TableRefused(
                f"a series of {gpu} has no list of values: save the answer of /api/v1/query_range"
            ) from None
        model = model_of(series[0]["metric"]) if series else None
        names = ",".join('"' + str(name).replace('"', '""') + '"' for name in (gpu, model or ""))
        for at_ms in sorted(merged):
            yield f"{at_ms},{merged[at_ms]:.4f},{watts.get(at_ms, '')},{names}\n"


def _units_of_ratios(text: str, starts: Iterable[int]) -> BusyUnits:
    """Collect all GPUs' values of the metric whose unit depends on DCGM's version."""
    units = BusyUnits()
    for start in starts if BUSY_RATIO in text else ():
        # A damaged series is reported when its GPU is read.
        with suppress(KeyError, TypeError, ValueError, OverflowError):
            entry = _decode(text, start, [])
            if entry["metric"]["__name__"] == BUSY_RATIO:
                units.add(BUSY_RATIO, {float(value) for _, value in entry["values"]})
    return units


def _watts(series: list[Any]) -> dict[int, float]:
    return {
        round(float(at) * 1_000): float(value)
        for entry in series
        if metric_of(entry["metric"]) in POWER_METRICS
        for at, value in entry["values"]
        if float(value) > 0
    }


def _whole_text(lines: Iterable[str]) -> str:
    parts = []
    size = 0
    for line in lines:
        size += len(line)
        if size > MAX_CHARS:
            raise _too_large()
        parts.append(line)
    return "".join(parts)


def _series_by_gpu(text: str, notes: list[str]) -> dict[str, list[int]]:
    """Find where each GPU's series begin. Only their labels are decoded, to save memory."""
    starts: defaultdict[str, list[int]] = defaultdict(list)
    others: Counter[str] = Counter()
    has_utilisation = False
    for found in _SERIES.finditer(text):
        if (labels := _decode(text, found.end(), notes)) is None:
            break
        metric = metric_of(labels)
        if metric not in UTILISATIONS and metric not in POWER_METRICS:
            others[metric] += 1
        elif is_later_partition(labels):
            others["of further partitions"] += 1
        elif gpu := gpu_of(labels):
            starts[str(gpu)].append(found.start())
            has_utilisation |= metric in UTILISATIONS
        else:
            others["without a label UUID or gpu"] += 1
    listed = ", ".join(f"{count:,} {kind}" for kind, count in others.most_common(5))
    if not has_utilisation:
        raise TableRefused(
            f"no series has a GPU's utilisation ({listed or 'there is none'}): query {BUSY}"
        )
    if others:
        notes.append(f"Series left out: {listed}.")
    return starts


def _decode(text: str, start: int, notes: list[str]) -> Any:
    """Decode the object at `start`. Returns None if the file ends within it."""
    try:
        return _DECODER.raw_decode(text, start)[0]
    except ValueError, RecursionError:
        if _SERIES.search(text, start + 1):
            raise TableRefused(f"the JSON is damaged after character {start:,}") from None
    notes.append("The file was cut off. Its last series, and any after it, are missing.")
    return None


def _merged(series: list[Any], units: BusyUnits) -> dict[int, float]:
    """Merge one GPU's series into percentages by time. Of two pods' values the higher one counts,
    and MIG instances add up by their size."""
    by_source: defaultdict[tuple[str, str], dict[int, float]] = defaultdict(dict)
    for entry in series:
        labels = entry["metric"]
        metric = metric_of(labels)
        if metric in POWER_METRICS:
            continue
        instance = labels.get(INSTANCE, "")
        if instance and metric == BUSY:
            # DCGM does not measure this for instances, and shows 0.
            continue
        shown = {float(value) for _, value in entry["values"]}
        unit = units.unit_of(labels["__name__"], shown) if metric else PERCENT
        factor = float(unit.scale / PERCENT.scale) * float(part_of_gpu(labels) if instance else 1)
        values = by_source[metric, instance]
        for at, value in entry["values"]:
            if math.isfinite(percent := float(value) * factor):
                at_ms = round(float(at) * 1_000)
                values[at_ms] = max(percent, values.get(at_ms, percent))
    merged: dict[int, float] = {}
    for metric in reversed(UTILISATIONS):
        merged |= by_source.pop((metric, ""), {})
    instances: dict[int, float] = {}
    for values in by_source.values():
        for at_ms, percent in values.items():
            instances[at_ms] = min(instances.get(at_ms, 0) + percent, 100)
    return merged | instances
