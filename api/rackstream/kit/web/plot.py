"""The frame of a chart: its SVG element, its axes, and the values that it gives when pointed at."""

import json
from collections.abc import Callable, Iterable, Sequence
from html import escape
from itertools import count
from math import ceil
from typing import NamedTuple


class Tip(NamedTuple):
    """The text that `static/charts.js` shows for one place, from 0 (left) to 1 (right)."""

    at: float
    lines: Sequence[str]


def slot_tips(texts: Sequence[Sequence[str]]) -> list[Tip]:
    """Place each text in the middle of one of as many equal slots."""
    return [Tip((slot + 0.5) / len(texts), lines) for slot, lines in enumerate(texts)]


def framed(
    height: int,
    text: str,
    lines: Sequence[int],
    words: Callable[[int], str],
    body: str,
    tips: Iterable[Tip],
) -> str:
    """Draw the chart `body` in front of grid lines, and label the lines in the margin. Their
    positions are relative, so the stylesheet can change the height."""
    grid = ""
    for value in lines:
        y = f"{level(value, lines, 100):.2f}%"
        grid += (
            f'<line class="grid" x2="100%" y1="{y}" y2="{y}"/>'
            f'<text class="last" x="-8" y="{y}" dy="4">{escape(words(value))}</text>'
        )
    return f'<div class="plots">{svg(height, text, grid + body, tips)}</div>'


def svg(height: int, text: str, body: str, tips: Iterable[Tip] = ()) -> str:
    """`text` describes the picture for screen readers."""
    about = f'role="img" aria-label="{escape(text)}"' if text else 'aria-hidden="true"'
    if values := [(round(tip.at, 4), "\n".join(tip.lines)) for tip in tips]:
        about += f' tabindex="0" data-tips="{escape(json.dumps(values, ensure_ascii=False))}"'
    return f'<svg class="chart" width="100%" height="{height}" {about}>{body}</svg>'


def stretched(width: int, height: int, body: str) -> str:
    """Build an SVG that stretches to the size of its chart. Lines keep their thickness."""
    return (
        f'<svg viewBox="0 0 {width} {height}" preserveAspectRatio="none" width="100%"'
        f' height="100%">{body}</svg>'
    )


def ends(labels: tuple[str, str]) -> str:
    """Label both ends of the x axis."""
    first, last = map(escape, labels)
    return (
        f'<text class="label first" x="0" y="100%" dy="17">{first}</text>'
        f'<text class="label last" x="100%" y="100%" dy="17">{last}</text>'
    )


def round_values(highest: float, lowest: int = 0) -> range:
    """Choose a few round axis values that reach from `lowest` to `highest`."""
    sizes = (digit * 10**power for power in count() for digit in (1, 2, 5))
    step = next(size for size in sizes if 3 * size >= highest - lowest)
    return range(lowest - lowest % step, max(ceil(highest), lowest + 1) + step, step)


def level(value: float, lines: Sequence[int], height: int) -> float:
    return height * (lines[-1] - value) / (lines[-1] - lines[0])


def percent(part: int, whole: int) -> str:
    return f"{float(100 * part / whole):.2f}%"


def edge(*, is_first: bool, is_last: bool) -> str:
    """Return the CSS class that keeps a label at an end of the axis inside the chart."""
    if is_first:
        return " first"
    return " last" if is_last else ""
