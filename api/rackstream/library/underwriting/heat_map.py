"""Draws the holders' return for each rent and utilisation, and marks defaults and losses."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from matplotlib.colors import TwoSlopeNorm
from matplotlib.figure import Figure
from matplotlib.patches import Patch, Rectangle
from matplotlib.ticker import PercentFormatter

from rackstream.domain.formatting import dollars
from rackstream.domain.revenue.outlook.case import Case
from rackstream.invest.outlooks.sensitivity import Grid
from rackstream.library.reports.days_chart import show
from rackstream.own.clusters.outlook import NO_ADVICE

_DEFAULT: Final = ("//", "a loan defaults")
_LOSS: Final = ("xxx", "lenders lose money")
_MAX_LABELS: Final = 10
"""Up to this many rents and utilisations, each cell shows its figure."""

_MAX_SHADED_PERCENT: Final = 100


def draw(name: str, grid: Grid, path: str | Path | None) -> None:
    show(lambda: _figure(name, grid), name, path)


def _figure(name: str, grid: Grid) -> Figure:
    by_rent = sorted(grid.cases, key=lambda row: row[0].assumed.rent_usd6)
    rows = [sorted(row, key=lambda case: case.assumed.utilisation_bps) for row in by_rent]
    percents = [[case.return_bps / 100 for case in row] for row in rows]
    extreme = max(abs(percent) for row in percents for percent in row)
    limit = min(max(extreme, 1), _MAX_SHADED_PERCENT)
    norm = TwoSlopeNorm(0, -limit, limit)

    figure = Figure(figsize=(8, 6), dpi=110, layout="constrained")
    axes = figure.subplots()
    image = axes.imshow(percents, cmap="RdBu", norm=norm, origin="lower", aspect="auto", alpha=0.8)
    figure.colorbar(image, format=PercentFormatter(decimals=0))
    _mark(axes, rows)
    if max(len(rows), len(rows[0])) <= _MAX_LABELS:
        _write_figures(axes, percents)
    sold = [f"{case.assumed.utilisation_bps / 100:.0f}%" for case in rows[0]]
    axes.set_xticks(*_ticks(sold))
    axes.set_yticks(*_ticks([dollars(row[0].assumed.rent_usd6) for row in rows]), parse_math=False)
    axes.set(xlabel=f"GPU-hours sold\n{NO_ADVICE}", ylabel="rent per GPU-hour today")
    axes.set_title(grid.title, fontsize="medium")
    figure.suptitle(name, parse_math=False, fontweight="bold")
    return figure


def _mark(axes: Any, rows: Sequence[Sequence[Case]]) -> None:
    used = set()
    for y, row in enumerate(rows):
        for x, case in enumerate(row):
            if case.default_month:
                hatch, _ = mark = _LOSS if case.lenders_lost_usd6 else _DEFAULT
                used.add(mark)
                corner = (x - 0.5, y - 0.5)
                axes.add_patch(Rectangle(corner, 1, 1, fill=False, hatch=hatch, lw=0, alpha=0.45))
    if used:
        keys = [Patch(fill=False, hatch=hatch, label=label) for hatch, label in sorted(used)]
        axes.figure.legend(handles=keys, loc="outside lower center", ncols=2, frameon=False)


def _write_figures(axes: Any, percents: Sequence[Sequence[float]]) -> None:
    box = {"facecolor": "white", "edgecolor": "none", "alpha": 0.85, "boxstyle": "round,pad=0.2"}
    for y, row in enumerate(percents):
        for x, percent in enumerate(row):
            text = f"{round(percent):,}%".replace("-", "−")
            axes.text(x, y, text, ha="center", va="center", fontsize="small", bbox=box)


def _ticks(labels: Sequence[str]) -> tuple[range, Sequence[str]]:
    step = -(-len(labels) // _MAX_LABELS)
    return range(0, len(labels), step), labels[::step]
