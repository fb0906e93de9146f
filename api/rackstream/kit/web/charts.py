"""Charts as SVG. Widths are in per cent and heights in pixels, so that text is never scaled.

Colours come from the stylesheet. This module must escape all text, because templates do not.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from decimal import Decimal
from enum import StrEnum
from html import escape
from itertools import accumulate
from typing import Final, NamedTuple

from rackstream.domain.formatting import CENT, UNIT, at_least, cents, cents_down, dollars
from rackstream.kit.web import filters, plot

_LANE: Final = 80
_THICKEST: Final = 62


class Incident(StrEnum):
    """What a bar chart can mark in a period."""

    OUTAGE = "Outage"
    DEFAULT = "In default"


class Bar(NamedTuple):
    """A stacked bar that is `slots` periods wide. `parts` has its segments by CSS class, the top
    one first. `tip` has its label, and then its values. `caption` is written on it."""

    parts: Mapping[str, int]
    tip: Sequence[str]
    slots: int = 1
    caption: str = ""


def split_bar(parts: Mapping[str, int], text: str) -> str:
    """Draw a thin bar that is split into named parts. `text` describes it."""
    whole = sum(parts.values()) or 1
    starts = accumulate(parts.values(), initial=0)
    return plot.svg(
        8,
        text,
        "".join(
            f'<rect class="{name} cut" x="{plot.percent(start, whole)}"'
            f' width="{plot.percent(value, whole)}" height="8"/>'
            for (name, value), start in zip(parts.items(), starts, strict=False)
        ),
    )


def progress(now: int, minimum: int, maximum: int, names: tuple[str, str], text: str) -> str:
    """Draw a progress bar with marks at `minimum` and `maximum`. `names` has their two labels."""
    at = plot.percent(minimum, maximum)
    first, last = map(escape, names)
    # Near either end, the minimum's label would leave the chart or overlap the maximum's.
    side = "first" if 4 * minimum < maximum else "last"
    is_apart = 3 * minimum < 2 * maximum
    label = (
        f'<text class="{side}" x="{at}" y="33">{first}</text>'
        if is_apart
        else (f'<text class="last" x="{at}" y="-9">{first}</text>')
    )
    return plot.svg(
        14,
        text,
        '<rect class="track" width="100%" height="14" rx="2"/>'
        f'<rect class="{"enough" if now >= minimum else "short"}"'
        f' width="{plot.percent(now, maximum)}" height="14" rx="2"/>'
        f'<line class="least" x1="{at}" x2="{at}" y1="-4" y2="18"/>{label}'
        f'<text class="last" x="100%" y="33">{last}</text>',
    )


def flow(parts: Mapping[str, int]) -> str:
    """Draw a Sankey diagram: one payment on the left splits into one band for each part."""
    height = _LANE * len(parts)
    scale = _THICKEST / (max(parts.values()) or 1)
    start = height - (_LANE - _THICKEST) / 2 - sum(parts.values()) * scale
    paths = ""
    for number, (name, value) in enumerate(parts.items()):
        thick = max(1.5, value * scale) if value else 0.0
        end = _LANE * (number + 0.5) - thick / 2
        turn = 26 + 12 * number
        paths += (
            f'<path class="{name}" d="M0 {start:.2f}C{turn} {start:.2f} {turn} {end:.2f} 100'
            f" {end:.2f}v{thick:.2f}C{turn} {end + thick:.2f} {turn} {start + thick:.2f} 0"
            f' {start + thick:.2f}z"/>'
        )
        start += value * scale
    return plot.svg(height, "", plot.stretched(100, height, paths))


def _in_dollars(usd6: int) -> str:
    """Format an axis label. Cents keep both digits: $0.50, but $2, $20k and $0.005."""
    is_whole_dollars = usd6 % UNIT == 0
    is_whole_cents = usd6 % CENT == 0
    if is_whole_cents and not is_whole_dollars:
        return dollars(usd6)
    return f"${brief(usd6, 6)}"


def brief(units: int, decimals: int) -> str:
    """Format `units` × 10^−`decimals` briefly for an axis, such as 0.5 or 20k."""
    number = Decimal(units).scaleb(-decimals)
    for size, suffix in ((10**6, "M"), (10**3, "k")):
        if number >= size:
            return f"{(number / size).normalize():f}{suffix}"
    return f"{number.normalize():f}"


def steps(
    values: Sequence[int],
    labels: Iterable[tuple[int, str]],
    text: str,
    *,
    tips: Sequence[Sequence[str]] = (),
    words: Callable[[int], str] = _in_dollars,
    height: int = 96,
) -> str:
    """Draw a step chart, with one step for each value.

    `labels` has (index, text) pairs for the x axis. The function `words` formats the values of the
    grid lines. `tips` has the lines of text for each step.
    """
    lines = plot.round_values(max(values))
    levels = [plot.level(value, lines, height) for value in values]
    line = "".join(f"V{level:.2f}H{slot}" for slot, level in enumerate(levels, 1))
    paths = (
        f'<path class="area" d="M0 {height}{line}V{height}Z"/>'
        f'<path class="line" d="M0 {levels[0]:.2f}{line}"/>'
    )
    axis = "".join(
        f'<text class="label{plot.edge(is_first=slot == 0, is_last=slot == len(values))}"'
        f' x="{plot.percent(slot, len(values))}" y="{height + 17}">{escape(label)}</text>'
        for slot, label in labels
    )
    body = plot.stretched(len(values), height, paths) + axis
    return plot.framed(height, text, lines, words, body, plot.slot_tips(tips))


def bars(
    columns: Sequence[Mapping[str, int]],
    labels: Sequence[str],
    text: str,
    *,
    height: int = 150,
    mark: tuple[int, str] | None = None,
) -> str:
    """Draw a stacked bar chart. Each column maps segments' CSS classes to amounts in 10⁻⁶ dollars.

    The first segment is drawn on top. Negative amounts are not drawn. The last column is styled as
    still in progress. `mark` is the amount and the name of a dashed line.
    """
    stacks = [
        Bar(column, [label, *(map(_amount, column.values()) if column else ["–"])])
        for label, column in zip(labels, columns, strict=True)
    ]
    lines = plot.round_values(max(_highest(stacks), mark[0] if mark else 0))
    body = _stacks(stacks, lines[-1]) + _column_labels(labels, height)
    if mark:
        level = round(plot.level(mark[0], lines, height))
        body += (
            f'<line class="stake" x2="100%" y1="{level}" y2="{level}"/>'
            f'<text class="last" x="100%" y="{level - 4}">{escape(mark[1])}</text>'
        )
    tips = plot.slot_tips([bar.tip for bar in stacks])
    return plot.framed(height, text, lines, _in_dollars, body, tips)


def _amount(usd6: int) -> str:
    return cents(usd6) if usd6 >= CENT else cents_down(usd6)


def row(stacks: Sequence[Bar], text: str, incidents: Sequence[Sequence[Incident]] = ()) -> str:
    """Draw bars without axes, as one of several rows that share a time axis. The highest bar fills
    the row, whose height the stylesheet sets. `incidents` has an entry for each period."""
    slots = [bar.tip for bar in stacks for _ in range(bar.slots)]
    marked = zip(slots, incidents or [()] * len(slots), strict=True)
    tips = plot.slot_tips([(*tip, *marks) for tip, marks in marked])
    body = '<line class="grid" x2="100%" y1="100%" y2="100%"/>'
    return plot.svg(
        40, text, body + _incidents(incidents) + _stacks(stacks, _highest(stacks)), tips
    )


def _highest(stacks: Sequence[Bar]) -> int:
    return max(sum(max(part, 0) for part in bar.parts.values()) for bar in stacks)


def _incidents(incidents: Sequence[Sequence[Incident]]) -> str:
    """Put a band above the periods of a default."""
    body = ""
    for slot, found in enumerate(incidents):
        if Incident.DEFAULT in found:
            body += (
                f'<rect class="in-default" x="{plot.percent(slot, len(incidents))}" y="-7"'
                f' width="{plot.percent(1, len(incidents))}" height="5"/>'
            )
    return body


def _column_labels(labels: Sequence[str], height: int) -> str:
    """Label the ends and the middle. A phone has no room for more."""
    drawn = plot.ends((labels[0], labels[-1]))
    if len(labels) > 6:
        middle = len(labels) // 2
        at = plot.percent(2 * middle + 1, 2 * len(labels))
        drawn += f'<text class="label" x="{at}" y="{height + 17}">{escape(labels[middle])}</text>'
    return drawn


def _stacks(stacks: Sequence[Bar], whole: int) -> str:
    body = ""
    *starts, slots = accumulate((bar.slots for bar in stacks), initial=0)
    for start, bar in zip(starts, stacks, strict=True):
        is_open = " open" if start == starts[-1] else ""
        left = plot.percent(100 * start + 12, 100 * slots)
        width = plot.percent(100 * bar.slots - 24, 100 * slots)
        top = whole
        for name, part in reversed(list(bar.parts.items())):
            if part > 0:
                top -= part
                body += (
                    f'<rect class="{name}{is_open}" x="{left}" width="{width}"'
                    f' y="{plot.percent(top, whole)}" height="{plot.percent(part, whole)}"/>'
                )
        if bar.caption:
            middle = plot.percent(2 * start + bar.slots, 2 * slots)
            body += f'<text class="label" x="{middle}" y="50%" dy="4">{escape(bar.caption)}</text>'
    return body


def payback(
    cases: Sequence[Sequence[int]], stake_usd6: int, text: str, names: Iterable[str] = ()
) -> str:
    """Draw one curve per scenario: the total money returned after each month, in 10⁻⁶ dollars. A
    horizontal line marks the amount invested. `names` has the scenarios' names."""
    lines = plot.round_values(max(stake_usd6, *(totals[-1] for totals in cases)))
    height = 200
    months = len(cases[0])
    paths = ""
    for number, totals in enumerate(cases, 1):
        points = (f"L{n} {plot.level(usd6, lines, height):.2f}" for n, usd6 in enumerate(totals, 1))
        paths += f'<path class="line case{number}" d="M0 {height}{"".join(points)}"/>'
    level = round(plot.level(stake_usd6, lines, height))
    marks = f'<line class="stake" x2="100%" y1="{level}" y2="{level}"/>'
    for month in range(0, months + 1, 12 * (1 + months // 84) if months > 11 else 3):
        side = plot.edge(is_first=not month, is_last=10 * month > 9 * months)
        at = plot.percent(month, months)
        marks += f'<text class="label{side}" x="{at}" y="{height + 17}">{month}</text>'
    titles = [f"{name}: " for name in names] or [""] * len(cases)
    tips = []
    for month, back in enumerate(zip(*cases, strict=True), 1):
        amounts = (title + cents(usd6) for title, usd6 in zip(titles, back, strict=False))
        tips.append(plot.Tip(month / months, [f"Month {month}", *amounts]))
    body = marks + plot.stretched(months, height, paths)
    return plot.framed(height, text, lines, _in_dollars, body, tips)


def performance(
    points: Sequence[tuple[int, int, int]], text: str, defaults: Iterable[range] = ()
) -> str:
    """Draw value plus payouts against the money invested, and shade the gain or loss between them.

    A point is (Unix time, invested, value plus payouts). The axis need not start at zero. The Unix
    times in `defaults` are marked.
    """
    height = 160
    times, invested, totals = zip(*points, strict=True)
    highest = max(*invested, *totals)
    # A change of a few cents must not fill the chart.
    lines = plot.round_values(highest, min(*invested, *totals, highest * 19 // 20))
    width = 1_000
    places = [(time - times[0]) / (times[-1] - times[0]) for time in times]

    def corners(amounts: Iterable[int]) -> list[str]:
        levels = (plot.level(usd6, lines, height) for usd6 in amounts)
        return [f"{width * at:.1f},{level:.2f}" for at, level in zip(places, levels, strict=True)]

    shapes = ""
    for default in defaults:
        during = [width * at for at, time in zip(places, times, strict=True) if time in default]
        if during:
            shapes += (
                f'<rect class="in-default" x="{during[0]:.1f}" height="{height}"'
                f' width="{max(during[-1] - during[0], 1):.1f}"/>'
            )
    for name, side in ("gained", max), ("lost-value", min):
        outline = corners(map(side, totals, invested, strict=False)) + corners(invested)[::-1]
        shapes += f'<polygon class="{name}" points="{" ".join(outline)}"/>'
    for name, amounts in ("invested", invested), ("total", totals):
        shapes += f'<polyline class="line {name}" points="{" ".join(corners(amounts))}"/>'
    tips = [plot.Tip(at, _gain_lines(*point)) for at, point in zip(places, points, strict=True)]
    body = plot.stretched(width, height, shapes) + plot.ends((filters.day(times[0]), "Now"))
    body += _invested_label(
        plot.level(invested[-1], lines, 100), has_gain=totals[-1] >= invested[-1]
    )
    return plot.framed(height, text, lines, _in_dollars, body, tips)


def _invested_label(percent_from_top: float, *, has_gain: bool) -> str:
    """Name the dashed line on the side away from the value, unless the dates are in the way."""
    is_below = has_gain and percent_from_top < 85
    offset = 13 if is_below else -4
    return f'<text class="last" x="100%" y="{percent_from_top:.2f}%" dy="{offset}">Invested</text>'


def _gain_lines(time: int, invested_usd6: int, total_usd6: int) -> list[str]:
    gain_usd6 = total_usd6 - invested_usd6
    return [
        filters.day(time),
        f"Value plus payouts: {cents(total_usd6)}",
        f"Invested: {at_least(invested_usd6)}",
        f"{'Loss' if gain_usd6 < 0 else 'Gain'}: {cents(abs(gain_usd6))}",
    ]


def strips(
    rows: Mapping[str, Sequence[tuple[int, int, int]]], ends: tuple[str, str], text: str
) -> str:
    """Draw a heat map of GPU use, with one strip per row.

    Each cell is (time in service, downtime, busy time). Busier cells are darker, and downtime has
    the warning colour.
    """
    paths: dict[str, str] = defaultdict(str)
    names = ""
    top = 0
    slots = max(map(len, rows.values()))
    # The gaps between cells are equally wide, however few there are.
    size = max(480 // slots, 20) - 1
    for number, (name, cells) in enumerate(rows.items()):
        if number % 8 == 0:
            top += 6 if number else 0
            names += f'<text class="last" x="-8" y="{top + 9}">{escape(name.split("–")[0])}</text>'
        for slot, (whole, lost, busy) in enumerate(cells):
            left = (size + 1) * slot
            if whole:
                paths[f"busy{min(4, 5 * busy // whole)}"] += f"M{left} {top}h{size}v7h-{size}z"
            if whole and lost:
                wide = max(2, size * lost // whole)
                paths["lost"] += f"M{left + size - wide} {top}h{wide}v7h-{wide}z"
        top += 9
    cells_drawn = "".join(f'<path class="{name}" d="{paths[name]}"/>' for name in sorted(paths))
    body = plot.stretched((size + 1) * slots, top, cells_drawn) + names
    return f'<div class="plots">{plot.svg(top, text, body + plot.ends(ends))}</div>'
