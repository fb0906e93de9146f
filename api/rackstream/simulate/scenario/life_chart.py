"""Charts a scenario's debt, debt service coverage, income per share, and recipients of cash."""

from itertools import accumulate
from pathlib import Path
from typing import Any, Final

from rackstream.domain.formatting import UNIT, counted, dollars
from rackstream.domain.types import BPS
from rackstream.simulate.demo.chart import (
    BLUE,
    GREEN,
    GRID,
    MUTED,
    ORANGE,
    PURPLE,
    SKY,
    STYLE,
    VERMILLION,
    escape_dollars,
)
from rackstream.simulate.scenario.outcome import LifeOutcome
from rackstream.simulate.scenario.plan import LifeEnding

_LOANS: Final = (BLUE, SKY, PURPLE, MUTED)
_BELOW_LEGEND: Final = 0.84
"""The part of a panel's height that lies below its legend."""

_TOP_COVERAGE: Final = 5
"""The highest debt service coverage ratio that the chart shows."""


def draw_outcome(outcome: LifeOutcome, path: Path) -> None:
    import matplotlib as mpl

    mpl.use("Agg")
    from matplotlib import pyplot as plt

    is_short = outcome.ending is LifeEnding.NOT_DELIVERED
    with mpl.rc_context(STYLE):
        size = (9, 3.4) if is_short else (9, 7.2)
        panels: Any
        figure, panels = plt.subplots(*((1, 1) if is_short else (2, 2)), figsize=size, dpi=200)
        top = 1 - 0.9 / size[1]
        figure.subplots_adjust(
            left=0.075, right=0.975, top=top - 0.03, bottom=0.62 / size[1], hspace=0.36
        )
        figure.text(
            0.02,
            1 - 0.36 / size[1],
            escape_dollars(outcome.plan.name),
            fontsize=14,
            fontweight="bold",
        )
        figure.text(
            0.02, 1 - 0.6 / size[1], escape_dollars(_facts(outcome)), fontsize=9.5, color=MUTED
        )
        if is_short:
            _refunds(panels, outcome)
        else:
            _cash(panels[0][0], outcome)
            _debt(panels[0][1], outcome)
            _coverage(panels[1][0], outcome)
            _share(panels[1][1], outcome)
            words = (
                "Months along the bottom; month 0 is the GPUs' test. Real contracts, test dollars."
            )
            figure.text(0.02, 0.016, words, fontsize=8, color=MUTED)
        figure.savefig(path, facecolor="white")
        plt.close(figure)


def _facts(outcome: LifeOutcome) -> str:
    plan = outcome.plan
    back = f"holders got {outcome.paid_back_bps // 100} % of their money back"
    facts = [
        f"{plan.gpus:,} GPUs",
        f"{counted(plan.shares, 'share')} at {dollars(plan.share_price_usd6)}",
        back,
    ]
    facts += [f"vote in month {vote.month}" for vote in outcome.votes]
    if outcome.sale is not None:
        facts.append(f"GPUs sold in month {outcome.sale.month}")
    return "  ·  ".join(facts)


def _scale(largest: int) -> tuple[int, str]:
    """Choose an axis unit, such as million dollars. Return its size and its name."""
    for unit, name in (
        (10**9, "billion dollars"),
        (10**6, "million dollars"),
        (10**3, "thousand dollars"),
    ):
        if largest >= 2 * unit * UNIT:
            return unit * UNIT, name
    return UNIT, "dollars"


def _months(axes: Any, outcome: LifeOutcome) -> list[int]:
    numbers = [month.number for month in outcome.months]
    step = next(size for size in (1, 3, 6, 12, 24) if len(numbers) / size <= 13)
    axes.set_xlim(-0.6, numbers[-1] + 0.6)
    axes.set_xticks(range(0, numbers[-1] + 1, step))
    axes.yaxis.set_major_formatter("{x:,g}")
    return numbers


def _shade(axes: Any, outcome: LifeOutcome) -> None:
    """Shade the months with an outage, a cash sweep or a default."""
    for is_marked, colour, name in (
        ([outcome.plan.is_down(month.number) for month in outcome.months], MUTED, "GPUs down"),
        ([month.is_swept for month in outcome.months], ORANGE, "cash sweep"),
        ([month.is_default for month in outcome.months], VERMILLION, "in default"),
    ):
        label: str | None = name
        for month, marked in zip(outcome.months, is_marked, strict=True):
            if marked:
                axes.axvspan(
                    month.number - 0.5,
                    month.number + 0.5,
                    color=colour,
                    alpha=0.16,
                    lw=0,
                    ymax=_BELOW_LEGEND,
                    label=label,
                )
                label = None


def _legend(axes: Any, columns: int = 4) -> None:
    if axes.get_legend_handles_labels()[1]:
        axes.legend(loc="upper left", ncols=columns, fontsize=8, columnspacing=1, handletextpad=0.5)


def _cash(axes: Any, outcome: LifeOutcome) -> None:
    months = outcome.months
    unit, name = _scale(
        max(sum((month.operator, *month.lenders, month.reserve, month.holders)) for month in months)
    )
    numbers = _months(axes, outcome)
    bottom = [0.0] * len(months)
    for label, colour, values in (
        ("operator", MUTED, [month.operator for month in months]),
        ("lenders", BLUE, [sum(month.lenders) for month in months]),
        ("reserve", ORANGE, [month.reserve for month in months]),
        ("holders", GREEN, [month.holders for month in months]),
    ):
        heights = [max(value, 0) / unit for value in values]
        axes.bar(numbers, heights, bottom=bottom, width=0.8, color=colour, alpha=0.85, label=label)
        bottom = [below + height for below, height in zip(bottom, heights, strict=True)]
    axes.set_title(f"Monthly cash by recipient, {name}")
    axes.set_ylim(0, max(bottom) * 1.22 or 1)
    _legend(axes)


def _debt(axes: Any, outcome: LifeOutcome) -> None:
    months = outcome.months
    numbers = _months(axes, outcome)
    unit, name = _scale(max((sum(month.debts) for month in months), default=0))
    axes.set_title(f"Debt after each month, {name}")
    if not outcome.lenders:
        axes.text(0.5, 0.5, "no loans", transform=axes.transAxes, ha="center", color=MUTED)
        return
    _shade(axes, outcome)
    series = [
        [month.debts[loan] / unit for month in months] for loan in range(len(outcome.lenders))
    ]
    labels = [f"loan {number}" for number in range(1, len(series) + 1)] if series[1:] else ["loan"]
    axes.stackplot(numbers, *series, colors=_LOANS, labels=labels, alpha=0.75, lw=0)
    axes.set_ylim(0, max(map(sum, zip(*series, strict=True))) * 1.22)
    _legend(axes)


def _coverage(axes: Any, outcome: LifeOutcome) -> None:
    _months(axes, outcome)
    axes.set_title("Debt service coverage")
    known = [
        (month.number, month.coverage_bps / BPS)
        for month in outcome.months
        if month.coverage_bps is not None
    ]
    if not known:
        axes.text(0.5, 0.5, "no debt service", transform=axes.transAxes, ha="center", color=MUTED)
        return
    _shade(axes, outcome)
    numbers, values = zip(*known, strict=True)
    axes.plot(numbers, values, color=BLUE, linewidth=2, marker="o", markersize=3)
    axes.axhline(1, color=VERMILLION, linewidth=1, linestyle="--", label="1.00: just enough")
    if outcome.plan.coverage_bps:
        least = outcome.plan.coverage_bps / BPS
        axes.axhline(least, color=ORANGE, linewidth=1, linestyle="--", label=f"{least:.2f}: agreed")
    highest = min(max(*values, 1.5), _TOP_COVERAGE)
    axes.set_ylim(min(0, *values) * 1.3, highest * 1.3)
    _legend(axes, 2)


def _share(axes: Any, outcome: LifeOutcome) -> None:
    """Draw a share's cumulative income, with its price as a line for comparison."""
    plan = outcome.plan
    numbers = _months(axes, outcome)
    earned = [
        usd6 / plan.shares / UNIT for usd6 in accumulate(month.holders for month in outcome.months)
    ]
    axes.fill_between(numbers, earned, color=GREEN, alpha=0.2, lw=0)
    axes.plot(numbers, earned, color=GREEN, linewidth=2, label="income so far")
    price = plan.share_price_usd6 / UNIT
    axes.axhline(price, color=MUTED, linewidth=1, linestyle="--", label="share price")
    axes.set_title("Income per share, dollars")
    axes.set_ylim(0, max(price, *earned) * 1.25)
    if outcome.sale is not None:
        whole = sum(investor.received for investor in outcome.investors) / plan.shares / UNIT
        axes.plot(numbers[-1], whole, "o", color=GREEN, label="with sale and reserve")
    _legend(axes)


def _refunds(axes: Any, outcome: LifeOutcome) -> None:
    unit, name = _scale(max(investor.paid for investor in outcome.investors))
    names = [investor.name for investor in outcome.investors]
    refunded = [investor.refunded / unit for investor in outcome.investors]
    lost = [(investor.paid - investor.refunded) / unit for investor in outcome.investors]
    axes.barh(names, refunded, color=GREEN, alpha=0.85, height=0.62, label="refunded")
    axes.barh(names, lost, left=refunded, color=VERMILLION, alpha=0.85, height=0.62, label="lost")
    axes.invert_yaxis()
    axes.grid(visible=False)
    axes.grid(visible=True, axis="x", color=GRID)
    axes.set_title(f"What subscribers paid, {name}")
    axes.legend(loc="lower right", ncols=2, fontsize=8.5)
    place = axes.get_position()
    axes.set_position([0.17, place.y0, place.x1 - 0.17, place.height])
