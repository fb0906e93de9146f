"""Draws a backtest or a simulation: each day's GPU time above, and where its income went below."""

import sys
from base64 import b64encode
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from io import BytesIO
from pathlib import Path
from typing import Any, Final

import numpy as np
from matplotlib.figure import Figure
from matplotlib.ticker import StrMethodFormatter

from rackstream.base.schemas import Row
from rackstream.domain.errors import ConfigurationError
from rackstream.domain.formatting import UNIT
from rackstream.domain.types import DAY_SECONDS

_STEPS: Final = {
    "operator_usd6": ("running costs", "#8c96a3"),
    "lenders_usd6": ("lenders", "#e69f00"),
    "reserve_usd6": ("reserve", "#56b4e9"),
    "holders_usd6": ("holders", "#00845f"),
}
_MAX_TICKS: Final = 10
_MAX_BARS: Final = 100


@dataclass(frozen=True, kw_only=True)
class Chart:
    """What to draw. `days` have the fields of a `Day`. `start` and `gaps` are in Unix seconds."""

    title: str
    subtitle: str
    notice: str
    start: int
    days: Sequence[Row]
    gaps: Sequence[range] = ()


def draw(chart: Chart, path: str | Path | None) -> None:
    show(lambda: _figure(chart), chart.title, path)


def show(build: Callable[[], Figure], title: str, path: str | Path | None) -> None:
    """Save a figure, and show it in a notebook. Raises ConfigurationError if that fails."""
    ipython = sys.modules.get("IPython")
    shell: Any = ipython and ipython.get_ipython()
    is_notebook = hasattr(shell, "kernel")
    if path is None and not is_notebook:
        raise ConfigurationError("outside a notebook, plot needs a file, such as plot('chart.png')")
    figure = build()
    if path is not None:
        try:
            figure.savefig(path)
        except (OSError, ValueError) as error:
            raise ConfigurationError(
                f"the chart cannot be saved as {path}: {error}", value=str(path)
            ) from None
    if is_notebook:
        picture = BytesIO()
        figure.savefig(picture, format="png")
        png = b64encode(picture.getvalue()).decode()
        shell.display_pub.publish({"image/png": png, "text/plain": title})


def _figure(chart: Chart) -> Figure:
    figure = Figure(figsize=(10, 5.6), dpi=110, layout="constrained")
    has_debt = any(day.get("debt_usd6") for day in chart.days)
    heights = (3, 6, 4) if has_debt else (2, 3)
    panels = figure.subplots(len(heights), sharex=True, height_ratios=heights)
    time, money = panels[:2]
    _draw_time(time, chart)
    _draw_money(money, chart)
    if has_debt:
        _draw_debt(panels[-1], chart)
    for axes in panels:
        axes.spines[["top", "right"]].set_visible(False)
        axes.legend(
            loc="center left", bbox_to_anchor=(1, 0.5), frameon=False, reverse=axes is money
        )
    ticks = range(0, len(chart.days), len(chart.days) // _MAX_TICKS + 1)
    starts = (datetime.fromtimestamp(chart.start + tick * DAY_SECONDS, UTC) for tick in ticks)
    pattern = "%d %b" if len(chart.days) <= _MAX_BARS else "%d %b\n%Y"
    panels[-1].set_xticks(ticks, [start.strftime(pattern) for start in starts])
    panels[-1].set_xlabel(chart.notice, color="dimgrey")
    time.set_title(chart.subtitle, parse_math=False, fontsize="medium")
    figure.suptitle(chart.title, parse_math=False, fontweight="bold")
    return figure


def _draw_time(axes: Any, chart: Chart) -> None:
    contracted = np.maximum(_column(chart, "contracted_gpu_seconds"), 1)
    available = 100 * _column(chart, "available_gpu_seconds") / contracted
    busy = 100 * _column(chart, "busy_gpu_seconds") / contracted
    axes.stairs(available, fill=True, color="#d5e3f0", label="available")
    axes.stairs(busy, fill=True, color="#0072b2", label="busy")
    start = chart.start
    gaps = [((gap.start - start) / DAY_SECONDS, len(gap) / DAY_SECONDS) for gap in chart.gaps]
    if gaps:
        axes.broken_barh(gaps, (0, 100), color="#d55e00", alpha=0.6, label="no GPU seen")
    axes.set(ylim=(0, 100), xlim=(0, len(chart.days)), ylabel="% of GPU time")


def _draw_money(axes: Any, chart: Chart) -> None:
    middles = np.arange(len(chart.days)) + 0.5
    below = np.zeros(len(chart.days))
    for field, (label, colour) in _STEPS.items():
        amounts = _column(chart, field) / UNIT
        if len(chart.days) <= _MAX_BARS:
            axes.bar(middles, amounts, bottom=below, width=0.85, color=colour, label=label)
        else:
            axes.stairs(below + amounts, baseline=below, fill=True, color=colour, label=label)
        below = below + amounts
    axes.set_ylabel("income per day")
    axes.yaxis.set_major_formatter(StrMethodFormatter("${x:,.10g}"))


def _draw_debt(axes: Any, chart: Chart) -> None:
    debt = _column(chart, "debt_usd6") / UNIT
    axes.stairs(debt, fill=True, color="#f3cf80", label="debt")
    if (defaulted := debt * _column(chart, "is_in_default")).any():
        axes.stairs(defaulted, fill=True, color="#d55e00", label="in default")
    axes.set_ylabel("owed to lenders")
    axes.yaxis.set_major_formatter(StrMethodFormatter("${x:,.10g}"))


def _column(chart: Chart, field: str) -> Any:
    return np.array([day[field] for day in chart.days], float)
