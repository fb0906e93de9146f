"""Draws the demo's chart: how the GPUs were financed and used, and who paid and earned.

The chart is designed for a width of 900 pixels. It uses Okabe and Ito's colour-blind-safe palette.
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from itertools import pairwise
from pathlib import Path
from typing import Any

from rackstream.domain.formatting import UNIT, dollars, percent, whole_dollars
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.types import BPS, EPOCH_SECONDS, Epoch
from rackstream.simulate.demo.report import (
    DemoResult,
    earned_usd6,
    gpus_in_words,
    millions_of_tokens,
    paid_usd6,
    totals_of,
)

INK = "#1b2733"
MUTED = "#56616d"
GRID = "#e4e8ec"
BLUE = "#0072b2"
ORANGE = "#e69f00"
GREEN = "#009e73"
SKY = "#56b4e9"
VERMILLION = "#d55e00"
PURPLE = "#cc79a7"
HOLDER_COLOURS = (BLUE, ORANGE, GREEN, VERMILLION, PURPLE, SKY)

WIDTH_INCHES = 9
HEIGHT_INCHES = 9.6
DPI = 200
_NAMES = 0.09
"""The fraction of the figure's width that is reserved for the labels of bars."""

_EARNERS = {
    "operator": "operator",
    "escrowed": "in escrow",
    "lenders": "lenders",
    "reserve": "reserve",
    "platform": "platform",
    "modelOwner": "model owner",
    "holders": "holders",
    "undistributed": "not distributed",
}

STYLE: Any = {
    "font.family": "DejaVu Sans",
    "font.size": 9,
    "axes.edgecolor": GRID,
    "axes.titlecolor": INK,
    "axes.titlesize": 10.5,
    "axes.titleweight": "bold",
    "axes.titlelocation": "left",
    "axes.titlepad": 8,
    "axes.titley": 1.0,
    "axes.spines.top": False,
    "axes.spines.right": False,
    "axes.grid": True,
    "axes.grid.axis": "y",
    "axes.axisbelow": True,
    "grid.color": GRID,
    "xtick.color": MUTED,
    "ytick.color": MUTED,
    "text.color": INK,
    "legend.frameon": False,
    "legend.borderaxespad": 0,
    "legend.handlelength": 1.2,
}
"""Matplotlib's settings for all charts of the product."""


def draw(result: DemoResult, path: Path) -> None:
    import matplotlib as mpl
    from matplotlib.figure import Figure

    with mpl.rc_context(STYLE):
        figure = Figure(figsize=(WIDTH_INCHES, HEIGHT_INCHES), dpi=DPI)
        panels = figure.subplots(3, 2)
        figure.subplots_adjust(
            left=0.07, right=0.965, top=0.88, bottom=0.09, hspace=0.42, wspace=0.2
        )
        _headline(figure, result)
        order = (_raised, _usage, _revenue, _loan, _earners, _income)
        for panel, axes in zip(order, panels.flat, strict=True):
            panel(axes, result)
        path.parent.mkdir(parents=True, exist_ok=True)
        figure.savefig(path, facecolor="white", pil_kwargs={"compress_level": 3})


def _headline(figure: Any, result: DemoResult) -> None:
    total = totals_of(result.end)
    opened = result.scenario.opened
    figure.text(0.02, 0.962, opened.spec.name, fontsize=15, fontweight="bold")
    sold = f"{len(result.end.sales.bills):,} paid requests"
    sources = f"GPU telemetry: {result.trace_words}. Requests: {result.requests_words}."
    if wholesale := result.end.wholesale:
        by_gateway = result.end.sales.tokens
        sold = millions_of_tokens(wholesale.tokens.total + by_gateway.total)
        sources += " Wholesale tokens are computed from busy time."
    facts = (
        gpus_in_words(result),
        f"{len(result.scenario.epochs)} hours",
        f"{percent(total.available_gpu_seconds, total.contracted_gpu_seconds)} available",
        sold,
        f"{whole_dollars(sum(paid_usd6(result).values()))} paid",
        f"{whole_dollars(result.end.waterfall.holders_assigned)} to holders",
    )
    figure.text(0.02, 0.935, escape_dollars("  ·  ".join(facts)), fontsize=9.5, color=MUTED)
    figure.text(
        0.02,
        0.016,
        f"{sources} Times are UTC."
        "\nAmounts are read from the contracts, on a local chain with a test stablecoin.",
        fontsize=8,
        color=MUTED,
    )


def escape_dollars(text: str) -> str:
    """Escape dollar signs, which matplotlib would read as the start of a formula."""
    return text.replace("$", r"\$")


def _time(at: int) -> datetime:
    return datetime.fromtimestamp(at, UTC)


def _epochs(result: DemoResult) -> list[int]:
    return sorted(result.end.figures)


def _edges(epochs: Sequence[int]) -> list[datetime]:
    """Return the start time of each hour, followed by the end time of the last hour."""
    starts = [_time(epoch_start(Epoch(epoch))) for epoch in epochs]
    return [*starts, _time(epoch_end(Epoch(epochs[-1])))]


def _hours(axes: Any, result: DemoResult, *, whole: bool) -> tuple[datetime, datetime]:
    """Set up the time axis and return its limits. `whole` extends it until payouts end."""
    from matplotlib import dates

    untyped: Any = dates
    epochs = _epochs(result)
    last = epoch_end(Epoch(epochs[-1]))
    if whole:
        dry = (state.at for state in result.scenario.snapshots if not state.rate_usd6_per_hour)
        last = next((at for at in dry if at > last + EPOCH_SECONDS), result.end.at)
    ends = _time(epoch_start(Epoch(epochs[0]))), _time(last)
    axes.set_xlim(*ends)
    locator = untyped.AutoDateLocator(minticks=3, maxticks=6, tz=UTC)
    axes.xaxis.set_major_locator(locator)
    axes.xaxis.set_major_formatter(untyped.ConciseDateFormatter(locator, tz=UTC, show_offset=False))
    return ends


def _legend(axes: Any) -> None:
    """Place the legend below the title and above the lines, so that it covers no data."""
    axes.legend(loc="upper left", ncols=3, fontsize=8.5, columnspacing=1.2, handletextpad=0.5)


def _usage(axes: Any, result: DemoResult) -> None:
    epochs = _epochs(result)
    figures = [result.end.figures[epoch] for epoch in epochs]
    contracted = [max(hour.contracted_gpu_seconds, 1) for hour in figures]
    edges = _edges(epochs)
    for seconds, colour, name in (
        ([hour.available_gpu_seconds for hour in figures], BLUE, "available"),
        ([hour.busy_gpu_seconds for hour in figures], ORANGE, "busy"),
    ):
        values = [100 * part / whole for part, whole in zip(seconds, contracted, strict=True)]
        axes.stairs(values, edges, fill=True, color=colour, alpha=0.18)
        axes.stairs(values, edges, baseline=None, color=colour, linewidth=2, label=name)
    axes.set_title("GPU time, % of contracted")
    axes.set_ylim(0, 122)
    axes.set_yticks(range(0, 101, 25))
    _legend(axes)
    _hours(axes, result, whole=False)


def _an_hour(totals: list[int]) -> list[float]:
    """Convert running totals in 10⁻⁶ dollars to dollars per hour."""
    return [(now - before) / UNIT for before, now in pairwise([0, *totals])]


def _revenue(axes: Any, result: DemoResult) -> None:
    snapshots = result.scenario.snapshots
    counted = [snapshot for snapshot in snapshots if snapshot.epoch is not None]
    leased = _an_hour([snapshot.leased_usd6 for snapshot in counted])
    received = _an_hour([snapshot.waterfall.received for snapshot in counted])
    epochs = _epochs(result)
    edges = _edges(epochs)
    axes.stairs(leased, edges, fill=True, color=SKY, alpha=0.55, label="leases")
    axes.stairs(
        received, edges, baseline=leased, fill=True, color=VERMILLION, alpha=0.75, label="inference"
    )
    times = [_time(epoch_end(Epoch(epochs[0])))] + [_time(snapshot.at) for snapshot in snapshots]
    rates = [0.0] + [snapshot.rate_usd6_per_hour / UNIT for snapshot in snapshots]
    axes.step(times, rates, where="post", color=GREEN, linewidth=2.2, label="paid to holders")
    axes.set_title("Income and payouts, dollars per hour")
    axes.set_ylim(0, max([*received, *rates, 1.0]) * 1.25)
    _legend(axes)
    _, last = _hours(axes, result, whole=True)
    ended = _shade_run_out(axes, result, last)
    axes.annotate(
        "no new income",
        (ended, 0.8),
        xycoords=("data", "axes fraction"),
        xytext=(5, 0),
        textcoords="offset points",
        fontsize=8,
        color=MUTED,
    )


def _earners(axes: Any, result: DemoResult) -> None:
    earned = {_EARNERS[who]: amount for who, amount in earned_usd6(result).items() if amount}
    _bars(axes, "Income by recipient, dollars", earned, {"holders": GREEN, "lenders": PURPLE})


def _raised(axes: Any, result: DemoResult) -> None:
    """Draw how the investors' and lenders' money was spent or refunded."""
    funding = result.end.funding
    totals = funding.totals
    terms = funding.financing.terms
    on_order = totals.issued_shares * terms.price_usd6 * terms.on_order_bps // BPS
    parts = {
        "shares: paid\non order": on_order,
        "shares: paid\nafter the test": totals.released_usd6 - on_order,
        "loan: paid\nafter the test": funding.loan.lent_usd6,
        "refunded": totals.refunded_usd6,
    }
    colours = dict(zip(parts, (GREEN, GREEN, PURPLE, MUTED), strict=True))
    _bars(axes, "Raised for the GPUs, dollars", parts, colours, decimals=0)


def _loan(axes: Any, result: DemoResult) -> None:
    first, _ = _hours(axes, result, whole=False)
    counted = [snapshot for snapshot in result.scenario.snapshots if snapshot.epoch is not None]
    times = [first] + [_time(snapshot.at) for snapshot in counted]
    due = [0.0] + [snapshot.loan_due_usd6 / UNIT for snapshot in counted]
    paid = [0.0] + [snapshot.waterfall.tranches_assigned / UNIT for snapshot in counted]
    axes.fill_between(times, paid, color=PURPLE, alpha=0.6, linewidth=0, label="paid to lenders")
    axes.plot(times, due, color=INK, linewidth=1.2, linestyle="--", label="due")
    axes.set_title("Interest and principal so far, dollars")
    axes.set_ylim(0, max(*due, 0.01) * 1.25)
    _legend(axes)


def _bars(
    axes: Any,
    title: str,
    parts_usd6: Mapping[str, int],
    marked: Mapping[str, str],
    decimals: int = 2,
) -> None:
    """Draw amounts as horizontal bars. Bars are blue, unless `marked` gives them a colour."""
    names = list(parts_usd6)
    amounts = list(parts_usd6.values())
    total = max(sum(amounts), 1)
    values = [amount / UNIT for amount in amounts]
    colours = [marked.get(name, BLUE) for name in names]
    axes.barh(names, values, color=colours, alpha=0.8, height=0.62)
    axes.invert_yaxis()
    # The names take room on the left; the title stays in line with the other panels.
    place = axes.get_position()
    axes.set_position([place.x0 + _NAMES, place.y0, place.width - _NAMES, place.height])
    axes.set_title(title, x=-_NAMES / (place.width - _NAMES))
    axes.set_xlim(0, max(values, default=1) * 2)
    axes.grid(visible=False)
    axes.set_xticks([])
    axes.spines["bottom"].set_visible(False)
    axes.tick_params(axis="y", length=0, labelcolor=INK)
    for row, amount in enumerate(amounts):
        part = percent(amount, total, decimals=1)
        axes.annotate(
            escape_dollars(f"{dollars(amount, decimals=decimals)}  ({part})"),
            (amount / UNIT, row),
            xytext=(5, 0),
            textcoords="offset points",
            va="center",
        )


def _income(axes: Any, result: DemoResult) -> None:
    first, last = _hours(axes, result, whole=True)
    snapshots = [snapshot for snapshot in result.scenario.snapshots if _time(snapshot.at) <= last]
    times = [first] + [_time(snapshot.at) for snapshot in snapshots]
    ends = []
    for number, (holder, colour) in enumerate(zip(result.end.holders, HOLDER_COLOURS, strict=True)):
        values = [0.0] + [snapshot.earned_usd6[number] / UNIT for snapshot in snapshots]
        axes.plot(times, values, color=colour, linewidth=2)
        ends.append((values[-1], holder.name, colour))
    axes.set_title("Earned by each holder so far, dollars")
    top = max(max(value for value, _, _ in ends), 0.01)
    axes.set_ylim(0, top * 1.1)
    axes.yaxis.set_major_formatter("{x:,.0f}" if top >= 10 else "{x:.2f}")
    _name_lines(axes, sorted(ends), last, top)
    from matplotlib import dates

    untyped: Any = dates
    # The names stand beside the lines' ends.
    axes.set_xticks([tick for tick in axes.get_xticks() if tick <= untyped.date2num(last)])
    axes.set_xlim(first, last + (last - first) * 0.8)
    _shade_run_out(axes, result, last)


def _shade_run_out(axes: Any, result: DemoResult, last: datetime) -> datetime:
    """Shade the period after the last income, and return the start of that period."""
    ended = _time(epoch_end(Epoch(_epochs(result)[-1])))
    axes.axvspan(ended, last, color=GRID, alpha=0.5, linewidth=0)
    return ended


def _name_lines(axes: Any, ends: list[tuple[float, str, str]], end: datetime, top: float) -> None:
    """Label each line at its end with name and amount. Labels are moved apart if they overlap."""
    gap = top * 0.095
    placed = -gap
    for value, name, colour in ends:
        placed = max(value, placed + gap)
        beside = {"textcoords": "offset points", "va": "center"}
        axes.annotate("■", (end, placed), xytext=(5, 0), color=colour, fontsize=8, **beside)
        label = escape_dollars(f"{name}  ${value:,.2f}")
        axes.annotate(label, (end, placed), xytext=(15, 0), fontsize=8, **beside)
