"""Narrows the result of `uptime` to a period, and prints that period instead of the last hours."""

from collections.abc import Callable, Mapping, Sequence
from itertools import groupby
from typing import Any, Final

from pydantic.alias_generators import to_camel

from rackstream.domain.errors import Incoherent
from rackstream.domain.formatting import counted, percent, utc
from rackstream.domain.revenue.ledger.work import GpuTime
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.types import EPOCH_SECONDS, UINT32_MAX
from rackstream.kit.cli.parts import Part
from rackstream.kit.cli.tables import numbers, table_of
from rackstream.own.income.tables import ESTIMATED_ENERGY

_MAX_ROWS: Final = 124

_STEPS: Final = {"hour": len("2030-01-31 12:00"), "day": len("2030-01-31"), "month": len("2030-01")}
"""The hours of one row have this many characters of their times in common."""

_Hour = Mapping[str, Any]


def epochs_between(start: int | None, end: int | None) -> range | None:
    """The hours that begin in a period of Unix seconds; None if neither end is given."""
    if start is None and end is None:
        return None
    start = start or 0
    end = UINT32_MAX if end is None else end
    if end <= start:
        message = f"start is {utc(start)}, but must be before end, which is {utc(end)}"
        raise Incoherent(message, value=start, limit=end)
    return range(-(-start // EPOCH_SECONDS), -(-end // EPOCH_SECONDS))


def narrowed(whole: Mapping[str, Any], epochs: range) -> tuple[dict[str, Any], list[Part]]:
    """Return the period's document, and its tables."""
    hours = [hour for hour in whole["hours"] if hour["epoch"] in epochs]
    waiting = [hour for hour in whole["waitingHours"] if hour["epoch"] in epochs]
    total = _sum_of(hours)
    document = {
        **whole,
        "hours": hours,
        "waitingHours": waiting,
        "uptimeBps": total.availability_bps,
        "utilisationBps": total.utilisation_bps,
    }
    parts: list[Part] = [_table(hours) if hours else "This period has no final hours."]
    if waiting:
        parts.append(f"Not final yet, and left out: {counted(len(waiting), 'hour')}.")
    return document, parts


def _table(newest_first: Sequence[_Hour]) -> Part:
    """List the hours, or their days or months, whichever first gives few enough rows."""
    hours = newest_first[::-1]
    fitting = (step for step in _STEPS if len(set(map(_label_by(step), hours))) <= _MAX_ROWS)
    step = next(fitting, "month")
    table = table_of(counted(len(hours), "final hour"), f"{step} (UTC)")
    numbers(table, "uptime", "utilisation", "energy")
    for label, group in groupby(hours, _label_by(step)):
        table.add_row(label, *_cells(list(group)))
    table.add_row("total", *_cells(hours))
    if any(hour["isEnergyModelled"] for hour in hours):
        table.caption = ESTIMATED_ENERGY
    return table


def _label_by(step: str) -> Callable[[_Hour], str]:
    return lambda hour: utc(epoch_start(hour["epoch"]))[: _STEPS[step]]


def _cells(hours: Sequence[_Hour]) -> list[str]:
    total = _sum_of(hours)
    mark = "~" if any(hour["isEnergyModelled"] for hour in hours) else ""
    kwh, wh = divmod(total.energy_wh, 1_000)
    return [
        percent(total.available_gpu_seconds, total.contracted_gpu_seconds),
        percent(total.busy_gpu_seconds, total.contracted_gpu_seconds),
        f"{mark}{kwh:,}.{wh:03d} kWh",
    ]


def _sum_of(hours: Sequence[_Hour]) -> GpuTime:
    return GpuTime(*(sum(hour[key] for hour in hours) for key in map(to_camel, GpuTime._fields)))
