"""The script puts new figures into a page that the reader is using."""

import asyncio
from pathlib import Path
from typing import Final

import pytest
from playwright.async_api import Route

pytestmark = pytest.mark.asyncio(loop_scope="module")

SCRIPT: Final = (
    Path(__file__).resolve().parents[2]
    / "api"
    / "rackstream"
    / "host"
    / "web"
    / "static"
    / "rackstream.js"
)


def _payouts_html(*clusters: int, state: str = "") -> str:
    rows = (
        f'<li id="payout{one}"><h3>{one}</h3><div class="claim"{state}><b>{one}</b></div></li>'
        for one in clusters
    )
    return f"<main><ul>{''.join(rows)}</ul></main>"


async def test_renew__cluster_appears_above_a_claim__each_button_is_below_its_own_name(browser):
    """Each row has its cluster's number in its heading (h3) and in its claim button (b)."""
    page = await browser.new_page()
    await page.set_content(_payouts_html(2, 3, state=' data-state="done"'))
    await page.add_script_tag(content=SCRIPT.read_text())
    await page.evaluate(
        """fresh => renew(document.querySelector('main'),
            new DOMParser().parseFromString(fresh, 'text/html').querySelector('main'))""",
        _payouts_html(1, 2, 3),
    )
    rows = await page.locator("li").all()
    shown = [
        (await row.locator("h3").inner_text(), await row.locator("b").inner_text()) for row in rows
    ]
    await page.close()
    assert shown == [("1", "1"), ("2", "2"), ("3", "3")]


async def test_renew_figures__an_answer_arrives_after_a_later_one__newer_figures_stay(browser):
    """Request n gets a page that shows n. The answer to request 1 is held back until after 2."""
    page = await browser.new_page()
    asked = asyncio.Event()
    requests = []

    async def answer(route: Route) -> None:
        number = len(requests)
        requests.append(route)
        if number == 1:
            asked.set()
        else:
            await route.fulfill(body=_page_showing(number), content_type="text/html")

    await page.route("**/*", answer)
    await page.goto("http://pages.test/")
    await page.add_script_tag(content=SCRIPT.read_text())
    # The script has missed the page's own event.
    await page.evaluate("document.dispatchEvent(new Event('DOMContentLoaded'))")
    slow_renewal = asyncio.ensure_future(page.evaluate("renewFigures()"))
    await asked.wait()
    # Request 2 is a renewal after a transaction. Its block number, 7, is arbitrary.
    await page.evaluate("renewFigures(7)")
    assert await page.locator("p").inner_text() == "2"

    await requests[1].fulfill(body=_page_showing(1), content_type="text/html")
    await slow_renewal

    assert await page.locator("p").inner_text() == "2"
    await page.close()


def _page_showing(number: int) -> str:
    return f"""<html data-now="1790000000"><button class="theme"></button><i class="old"></i>
        <i class="last-outcome"></i>
        <main><p>{number}</p><b data-rates="1790000000:0" data-units="0"><i></i><i></i></b></main>
        <footer></footer></html>"""
