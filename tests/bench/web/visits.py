"""Measures pages in Chromium."""

from collections.abc import Callable
from statistics import median
from typing import Any, Final, NamedTuple

from ape import chain
from playwright.async_api import Browser

from tests.browser.test_pages import faults, shown_usd6

# Waits for the first paint, and lets the amounts tick for half a second.
_MEASURE: Final = """async () => {
    const observe = (type, note) => new PerformanceObserver(
        (list) => list.getEntries().forEach(note)).observe({ type, buffered: true });
    let shift = 0;
    observe('layout-shift', (entry) => { shift += entry.value; });
    const paint = await new Promise((found) => observe('paint', (entry) => {
        if (entry.name === 'first-contentful-paint') found(entry.startTime);
    }));
    await new Promise((done) => setTimeout(done, 500));
    const sent = performance.getEntries().reduce((sum, one) => sum + (one.transferSize ?? 0), 0);
    return [paint, sent / 1024, shift];
}"""

_TICK_SECONDS: Final = 29
"""A page renews its figures after 30."""


class FirstVisit(NamedTuple):
    """`kib` is all that the server sent, with stylesheet, font and scripts."""

    paint_ms: float
    kib: float
    layout_shift: float
    axe_faults: list[str]


async def first_visit(browser: Browser, url: str, look: dict[str, Any]) -> FirstVisit:
    """Open a page three times with an empty cache. The paint is the median, because it includes
    the start of one of the browser's processes. The other figures are the worst."""
    measured, found = [], []
    for visit in range(3):
        async with await browser.new_context(**look) as context:
            page = await context.new_page()
            answer = await page.goto(url)
            assert answer is not None
            assert answer.ok, url
            measured.append(await page.evaluate(_MEASURE))
            found += await faults(page) if visit == 2 else []
    paints, kib, shifts = zip(*measured, strict=True)
    return FirstVisit(round(median(paints)), round(max(kib), 1), round(max(shifts), 4), found)


async def ticking_errors(
    browser: Browser, url: str, claimable: Callable[[], int], rounds: int
) -> tuple[int, int]:
    """The largest differences in units between a portfolio's amount and the contracts' answer: just
    before the page renews its figures, and just after.
    """
    before = after = 0
    async with await browser.new_context() as context:
        await context.clock.install(time=0)
        await context.clock.pause_at(3_600)
        page = await context.new_page()
        for _ in range(rounds):
            now = int(chain.pending_timestamp) + 3_607
            chain.mine(timestamp=now)
            await page.goto(url)
            await page.clock.fast_forward(1_000 * _TICK_SECONDS)
            chain.mine(timestamp=now + _TICK_SECONDS)
            on_chain = claimable()
            before = max(before, abs(await shown_usd6(page) - on_chain))
            await page.evaluate("renewFigures()")
            after = max(after, abs(await shown_usd6(page) - on_chain))
    return before, after
