"""Charts as SVG. Widths are in per cent and heights in pixels, so that text is never scaled.

Colours come from the stylesheet. This module must escape all text, because templates do not.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from decimal import Decimal
from html import escape
from itertools import accumulate, count, groupby
from math import ceil
from typing import Final

from rackstream.formatting import CENT, UNIT, dollars
from rackstream.types import BPS

_LANE: Final = 80
_THICKEST: Final = 62


def split_bar(parts: Mapping[str, int], text: str) -> str:
    """Draw a thin bar that is split into named parts. `text` describes it."""
    whole = sum(parts.values()) or 1
    starts = accumulate(parts.values(), initial=0)
    return _svg(
        8,
        text,
        "".join(
            f'<rect class="{name} cut" x="{_percent(start, whole)}"'
            f' width="{_percent(value, whole)}" height="8"/>'
            for (name, value), start in zip(parts.items(), starts, strict=False)
        ),
    )


def progress(now: int, minimum: int, maximum: int, names: tuple[str, str], text: str) -> str:
    """Draw a progress bar with marks at `minimum` and `maximum`. `names` has their two labels."""
    at = _percent(minimum, maximum)
    first, last = map(escape, names)
    # Near either end, the minimum's label would leave the chart or overlap the maximum's.
    side = "first" if 4 * minimum < maximum else "last"
    is_apart = 3 * minimum < 2 * maximum
    label = (
        f'<text class="{side}" x="{at}" y="33">{first}</text>'
        if is_apart
        else (f'<text class="last" x="{at}" y="-9">{first}</text>')
    )
    return _svg(
        14,
        text,
        '<rect class="track" width="100%" height="14" rx="2"/>'
        f'<rect class="{"enough" if now >= minimum else "short"}" width="{_percent(now, maximum)}"'
        ' height="14" rx="2"/>'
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
    return _svg(height, "", _stretched(100, height, paths))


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
    values: Sequence[float | None],
    labels: Iterable[tuple[int, str]],
    text: str,
    *,
    words: Callable[[int], str] = _in_dollars,
    lines: Sequence[int] = (),
    height: int = 96,
) -> str:
    """Draw a step chart, with one step for each value. A value of None leaves a gap.

    `labels` has (index, text) pairs for the x axis. `lines` has the values of the grid lines, and
    defaults to round numbers from zero. The function `words` formats these values.
    """
    lines = lines or _round_values(max(value or 0 for value in values))
    paths = ""
    known = [(slot, value) for slot, value in enumerate(values) if value is not None]
    # Group the points between gaps: within a run, slot minus index is constant.
    for _, run in groupby(enumerate(known), lambda point: point[1][0] - point[0]):
        points = [(slot, _level(value, lines, height)) for _, (slot, value) in run]
        first, start = points[0]
        line = "".join(f"V{level:.2f}H{slot + 1}" for slot, level in points)
        paths += (
            f'<path class="area" d="M{first} {height}{line}V{height}Z"/>'
            f'<path class="line" d="M{first} {start:.2f}{line}"/>'
        )
    axis = "".join(
        f'<text class="label{_edge(is_first=slot == 0, is_last=slot == len(values))}"'
        f' x="{_percent(slot, len(values))}" y="{height + 17}">{escape(label)}</text>'
        for slot, label in labels
    )
    return _plot(height, text, lines, words, _stretched(len(values), height, paths) + axis)


def bars(
    columns: Sequence[Mapping[str, int]],
    labels: Sequence[str],
    text: str,
    *,
    height: int = 150,
    mark: tuple[int, str] | None = None,
) -> str:
    """Draw a stacked bar chart. Each column maps segment names to amounts in 10⁻⁶ dollars.

    The first segment is drawn on top. Negative amounts are not drawn. The last column is styled as
    still in progress. `labels` names every column, or only the two ends. `mark` is the amount and
    the name of a dashed line.
    """
    highest = max(sum(max(part, 0) for part in column.values()) for column in columns)
    lines = _round_values(max(highest, mark[0] if mark else 0))
    body = _stacks(columns, lines[-1], height) + _column_labels(labels, height)
    if mark:
        level = round(_level(mark[0], lines, height))
        body += (
            f'<line class="stake" x2="100%" y1="{level}" y2="{level}"/>'
            f'<text class="last" x="100%" y="{level - 4}">{escape(mark[1])}</text>'
        )
    return _plot(height, text, lines, _in_dollars, body)


def gpu_time(values_bps: Sequence[tuple[int | None, int]], labels: Sequence[str], text: str) -> str:
    """Draw a full bar for each measured period, from its availability and utilisation."""
    height = 110
    columns = [
        {} if up is None else {"lost": BPS - up, "busy0": up - busy, "busy3": busy}
        for up, busy in values_bps
    ]
    body = _stacks(columns, BPS, height) + _column_labels(labels, height)
    return _plot(height, text, (0, 100), "{}%".format, body)


def _column_labels(labels: Sequence[str], height: int) -> str:
    """Label the ends and the middle. A phone has no room for more."""
    drawn = _ends((labels[0], labels[-1]), height)
    if len(labels) > 6:
        middle = len(labels) // 2
        at = _percent(2 * middle + 1, 2 * len(labels))
        drawn += f'<text class="label" x="{at}" y="{height + 17}">{escape(labels[middle])}</text>'
    return drawn


def _stacks(columns: Sequence[Mapping[str, int]], whole: int, height: int) -> str:
    body = ""
    whole_width = 100 * len(columns)
    width = _percent(76, whole_width)
    for slot, column in enumerate(columns):
        is_open = " open" if slot == len(columns) - 1 else ""
        left = _percent(100 * slot + 12, whole_width)
        top = float(height)
        for name, part in reversed(list(column.items())):
            if part > 0:
                tall = height * part / whole
                top -= tall
                body += (
                    f'<rect class="{name}{is_open}" x="{left}" width="{width}"'
                    f' y="{top:.2f}" height="{tall:.2f}"/>'
                )
    return body


def payback(cases: Sequence[Sequence[int]], stake_usd6: int, text: str) -> str:
    """Draw one curve per scenario: the total money returned after each month, in 10⁻⁶ dollars. A
    horizontal line marks the amount invested."""
    lines = _round_values(max(stake_usd6, *(totals[-1] for totals in cases)))
    height = 200
    months = len(cases[0])
    paths = ""
    for number, totals in enumerate(cases, 1):
        points = (f"L{n} {_level(usd6, lines, height):.2f}" for n, usd6 in enumerate(totals, 1))
        paths += f'<path class="line case{number}" d="M0 {height}{"".join(points)}"/>'
    level = round(_level(stake_usd6, lines, height))
    marks = f'<line class="stake" x2="100%" y1="{level}" y2="{level}"/>'
    for month in range(0, months + 1, 12 * (1 + months // 84) if months > 11 else 3):
        side = _edge(is_first=not month, is_last=10 * month > 9 * months)
        at = _percent(month, months)
        marks += f'<text class="label{side}" x="{at}" y="{height + 17}">{month}</text>'
    return _plot(height, text, lines, _in_dollars, marks + _stretched(months, height, paths))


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
    body = _stretched((size + 1) * slots, top, cells_drawn) + names
    return f'<div class="plots">{_svg(top, text, body + _ends(ends, top))}</div>'


def _ends(ends: tuple[str, str], height: int) -> str:
    first, last = map(escape, ends)
    return (
        f'<text class="label first" x="0" y="{height + 17}">{first}</text>'
        f'<text class="label last" x="100%" y="{height + 17}">{last}</text>'
    )


def _round_values(highest: float) -> range:
    """Choose up to four round axis values, from zero to at least `highest`."""
    sizes = (digit * 10**power for power in count() for digit in (1, 2, 5))
    step = next(size for size in sizes if 3 * size >= highest)
    return range(0, max(ceil(highest), 1) + step, step)


def _level(value: float, lines: Sequence[int], height: int) -> float:
    return height * (lines[-1] - value) / (lines[-1] - lines[0])


def _plot(
    height: int, text: str, lines: Sequence[int], words: Callable[[int], str], body: str
) -> str:
    """Draw the chart `body` in front of grid lines, and label the lines in the margin."""
    grid = ""
    for value in lines:
        level = round(_level(value, lines, height))
        grid += (
            f'<line class="grid" x2="100%" y1="{level}" y2="{level}"/>'
            f'<text class="last" x="-8" y="{level + 4}">{escape(words(value))}</text>'
        )
    return f'<div class="plots">{_svg(height, text, grid + body)}</div>'


def _svg(height: int, text: str, body: str) -> str:
    about = f'role="img" aria-label="{escape(text)}"' if text else 'aria-hidden="true"'
    return f'<svg class="chart" width="100%" height="{height}" {about}>{body}</svg>'


def _stretched(width: int, height: int, body: str) -> str:
    """Build an SVG that stretches to the width of its column. Lines keep their thickness."""
    return (
        f'<svg viewBox="0 0 {width} {height}" preserveAspectRatio="none" width="100%"'
        f' height="{height}">{body}</svg>'
    )


def _percent(part: int, whole: int) -> str:
    return f"{float(100 * part / whole):.2f}%"


def _edge(*, is_first: bool, is_last: bool) -> str:
    """Return the CSS class that keeps a label at an end of the axis inside the chart."""
    if is_first:
        return " first"
    return " last" if is_last else ""
