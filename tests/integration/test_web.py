"""The web pages show what the contracts answer, to the unit."""

import json
import re
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from io import BytesIO

import httpx
import pytest
from ape import chain, networks
from ape.api import AccountAPI
from openpyxl import load_workbook

from rackstream.chain.batches import BatchingClient
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.types import Address, ClusterId
from rackstream.host.web import cluster_pages
from rackstream.host.web.app import create_app
from rackstream.host.web.machine import gpu_map
from rackstream.own.clusters.reader.blocks import ChainReader
from tests.support.chain.own_node import Node
from tests.support.clock import ManualClock
from tests.support.contracts.scenario import EPOCH_SECONDS, USD, Scenario
from tests.support.website.pages import web_settings
from tests.support.website.server import HOSTILE_NAME, Market, open_market

GPU_TIME = {
    "uuid": "GPU-1", "contractedGpuSeconds": 3_600, "availableGpuSeconds": 60, "busyGpuSeconds": 0
}  # fmt: skip


@pytest.fixture(scope="module")
def market(
    scenario: Scenario,
    oracle_admin: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    customer: AccountAPI,
    relayer: AccountAPI,
) -> Market:
    return open_market(scenario, oracle_admin, (holder, other_holder), customer, relayer)


@pytest.fixture
async def browser(market: Market) -> AsyncIterator[httpx.AsyncClient]:
    """Opens the pages, without a socket."""
    client = BatchingClient(
        str(networks.active_provider.http_uri), chain_id=market.deployment.chain_id
    )
    clock = ManualClock(int(chain.blocks.head.timestamp) * 1_000)
    app = create_app(client, market.deployment, clock, web_settings())
    async with httpx.AsyncClient(
        transport=httpx.ASGITransport(app=app), base_url="http://pages"
    ) as browser:
        yield browser
    await client.close()


def _claimable_shown_at(page: str, second: int) -> float:
    """What the page's script shows at a Unix second, in units."""
    found = re.search(r'data-units="(\d+)" data-rates="([^"]+)"', page)
    assert found is not None
    rates = [tuple(map(float, pair.split(":"))) for pair in found[2].split()]
    ends = [since for since, _ in rates[1:]] + [float("inf")]
    return int(found[1]) + sum(
        rate * max(0, min(second, end) - since)
        for (since, rate), end in zip(rates, ends, strict=True)
    )


async def test_portfolio__while_income_streams__equals_the_contracts_answers(
    browser, market, holder
):
    page = (await browser.get(f"/portfolio/{holder.address}")).text
    at_block = market.share.claimableUsd6(holder, block_identifier=chain.blocks.head.number)

    assert at_block > 0
    assert re.findall(r'data-cluster="1">(\d+)<', page) == [str(at_block)]
    assert _claimable_shown_at(page, int(chain.blocks.head.timestamp)) == at_block


@pytest.mark.parametrize("hours", [1, 21, 40])
async def test_portfolio__hours_later__has_grown_as_on_chain(browser, market, holder, hours):
    page = (await browser.get(f"/portfolio/{holder.address}")).text
    later = int(chain.blocks.head.timestamp) + hours * EPOCH_SECONDS
    chain.mine(timestamp=later)

    # The page drops the fraction of a unit that was earned at its block.
    assert _claimable_shown_at(page, later) == pytest.approx(
        market.share.claimableUsd6(holder), abs=1.001
    )


async def test_cluster__live_one__shows_income_and_uptime_as_on_chain(browser, market):
    answer = await browser.get("/cluster/1")
    state = market.scenario.system.waterfall.state(1)

    assert answer.status_code == 200
    # The last digit is left out, because it depends on rounding.
    assert f"${state.holdersAssigned / USD:,.2f}"[:-1] in answer.text
    # 28,100 of 28,800 GPU-seconds were available.
    assert "97.56%" in answer.text
    tenths = market.scenario.system.oracle.reading(1).billableGpuSeconds * 10 // 3_600
    assert f"<dt>Billable</dt><dd>{tenths / 10}<small>GPU-hours" in answer.text


async def test_pages__name_with_markup__is_escaped(browser, market):
    """Cluster 2 is named HOSTILE_NAME, which contains a script tag."""
    for path in ("/", "/cluster/2"):
        answer = await browser.get(path)
        assert "&lt;script&gt;alert(1)&lt;/script&gt;" in answer.text
        assert HOSTILE_NAME not in answer.text
        assert "script-src 'self';" in answer.headers["content-security-policy"]


@pytest.mark.parametrize(
    ("path", "status", "words"),
    [
        ("/cluster/99", 404, "There is no cluster 99"),
        ("/cluster/one", 404, "There is no such page"),
        ("/portfolio/0x12", 400, "This is not an address"),
        ("/portfolio/0x5aAeb6035F3E94C9b9A09f33669435E7Ef1BeAed", 400, "has a typing error"),
        (f"/portfolio/0x{'00' * 19}01", 404, "This address holds no shares"),
        ("/nothing", 404, "There is no such page"),
    ],
)
async def test_pages__unknown_thing__say_what_to_do(browser, path, status, words):
    answer = await browser.get(path)

    assert answer.status_code == status
    assert words in answer.text
    assert answer.headers["content-type"].startswith("text/html")


async def test_pages__address_in_the_form__leads_to_its_portfolio(browser, holder):
    answer = await browser.get("/portfolio", params={"address": f" {holder.address.lower()} "})

    assert answer.status_code == 303
    assert answer.headers["location"] == f"/portfolio/{holder.address}"


async def test_portfolio__frozen_by_an_order__income_is_held_and_not_ready(browser, market, holder):
    market.freeze(holder)

    page = (await browser.get(f"/portfolio/{holder.address}")).text

    held = market.share.earnedUsd6(holder) / USD
    assert 'data-units="0"' in page
    assert f"${int(held * 100) / 100:,.2f} more is held" in page


async def test_front_page__no_report_for_over_30_days__says_that_reports_stopped(browser):
    chain.mine(timestamp=int(chain.blocks.head.timestamp) + 35 * 86_400)

    page = (await browser.get("/")).text

    assert "reports have stopped" in page


async def test_statement__of_a_holder__is_a_workbook_with_the_contracts_total(
    browser, market, holder
):
    path = f"/portfolio/{holder.address}/statement"
    form = await browser.get(path)
    year = datetime.fromtimestamp(chain.blocks.head.timestamp, UTC).year
    assert f'name="year" type="number" min="2020" max="{year}" value="{year}"' in form.text

    usd6_column = 5
    earned = 0
    # Two years, in case one ended within the last hours.
    for number in (year - 1, year):
        answer = await browser.get(f"{path}.xlsx", params={"year": number, "zone": "Asia/Tokyo"})
        assert answer.headers["content-disposition"].startswith(
            f'attachment; filename="statement-{number}-0x'
        )
        sheet = load_workbook(BytesIO(answer.content))["Earned"]
        earned += sum(row[usd6_column] for row in sheet.iter_rows(min_row=2, values_only=True))
    newest = chain.blocks.head.number
    assert earned == market.share.earnedUsd6(holder, block_identifier=newest) > 0


async def test_statement__page_to_print__has_each_figure_of_the_workbooks_summary(browser, holder):
    path = f"/portfolio/{holder.address}/statement"
    today = datetime.fromtimestamp(chain.blocks.head.timestamp, UTC).date()
    period = {"from": f"{today - timedelta(days=40)}", "to": f"{today}"}

    page = await browser.get(f"{path}.html", params=period)
    file = await browser.get(f"{path}.xlsx", params=period)

    cells = [cell for row in load_workbook(BytesIO(file.content))["Summary"] for cell in row]
    in_workbook = [cell.value for cell in cells if "$" in cell.number_format]
    on_page = re.findall(r"<td>(−?\$[\d,.]+)</td>", page.text.replace(",", ""))
    assert [float(text.replace("$", "").replace("−", "-")) for text in on_page] == in_workbook
    assert any(in_workbook)
    assert "Revenue paid in" in page.text


async def test_statement__error__keeps_the_dates_in_the_form(browser, holder):
    answers = {"from": "2026-04-06", "to": "2027-04-05", "zone": "Berlin"}

    form = await browser.get(f"/portfolio/{holder.address}/statement.html", params=answers)

    assert 'name="from" type="date" value="2026-04-06"' in form.text
    assert 'name="to" type="date" value="2027-04-05"' in form.text


@pytest.mark.parametrize(
    ("answers", "status", "words"),
    [
        ({"year": "26"}, 400, "year is &#39;26&#39;, expected four digits"),
        ({"year": "2026", "zone": "Berlin"}, 400, "a time zone such as Europe/Berlin"),
        ({"year": "1999"}, 422, "year is 1999, but must be between 2020 and"),
    ],
)
async def test_statement__wrong_year_or_zone__shows_the_error_in_the_form(
    browser, holder, answers, status, words
):
    answer = await browser.get(f"/portfolio/{holder.address}/statement.xlsx", params=answers)

    assert answer.status_code == status
    assert words in answer.text


async def test_since__block_is_not_final__is_in_the_reading(market, holder, monkeypatch):
    client = BatchingClient(
        str(networks.active_provider.http_uri), chain_id=market.deployment.chain_id
    )
    read = client.block
    blocks_asked_of_index = list[int]()

    async def block(number: int | str = "latest") -> Block:
        found = await read(number)
        if number == "latest":
            # The reading is always a block older than the chain.
            chain.mine()
        return found

    async def held(_: Address, block: Block) -> list[ClusterId]:
        blocks_asked_of_index.append(block.number)
        return [ClusterId(1)]

    monkeypatch.setattr(client, "block", block)
    reader = ChainReader(Platform(client, market.deployment), depth=0, cache_seconds=0, held=held)
    final = int(chain.blocks.head.number)
    wanted = final + 2
    reading = await reader.since(wanted)
    holdings = await reading.holdings(Address(str(holder.address)))
    await client.close()

    assert reading.block.number == wanted
    assert [holding.cluster.id for holding in holdings] == [1]
    # The index knows only final blocks.
    assert blocks_asked_of_index == [final]


@pytest.mark.parametrize(
    ("max_gpus", "answer", "words"),
    [
        pytest.param(1_024, {"points": [{"gpus": [GPU_TIME]}]}, "Metrics by GPU", id="drawn"),
        pytest.param(1_024, {}, "", id="no metrics"),
        pytest.param(
            7,
            {},
            "drawn for clusters of up to 7 GPUs. The figures on this page cover all 8.",
            id="8 GPUs are too many",
        ),
    ],
)
async def test_cluster__map_of_gpus__is_drawn_explained_or_left_out(
    market, monkeypatch, max_gpus, answer, words
):
    async def download(*_: object) -> str:
        return json.dumps(answer)

    monkeypatch.setattr(gpu_map, "download", download)
    monkeypatch.setattr(gpu_map, "_PATIENCE_SECONDS", 60)
    for module in (gpu_map, cluster_pages):
        monkeypatch.setattr(module, "MAX_GPUS", max_gpus)
    client = BatchingClient(
        str(networks.active_provider.http_uri), chain_id=market.deployment.chain_id
    )
    app = create_app(client, market.deployment, ManualClock(), web_settings(reporters=["x"]))
    async with httpx.AsyncClient(
        transport=httpx.ASGITransport(app=app), base_url="http://pages"
    ) as browser:
        page = await browser.get("/cluster/1")
    await client.close()

    assert words in page.text
    assert ('id="gpus"' in page.text) == bool(words)


async def test_pages__node_is_down__say_so(market):
    never_started = Node()
    client = BatchingClient(never_started.url, chain_id=market.deployment.chain_id)
    app = create_app(client, market.deployment, ManualClock(), web_settings())
    async with httpx.AsyncClient(
        transport=httpx.ASGITransport(app=app), base_url="http://pages"
    ) as browser:
        answer = await browser.get("/cluster/1")
    await client.close()

    assert answer.status_code == 503
    assert "The figures could not be loaded" in answer.text
    assert answer.headers["retry-after"] == "5"
    # The same address, with the year and time zone of a statement.
    assert 'href="">Try again' in answer.text
