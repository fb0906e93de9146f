"""A purchase across clusters and its concentration, by command, REST and page."""

import re
from dataclasses import replace
from datetime import UTC, datetime
from unittest.mock import AsyncMock, Mock

import httpx
import pytest
from ape import chain

from rackstream.chain.batches import BatchingClient
from rackstream.chain.client import ChainClient
from rackstream.host.web.app import create_app
from rackstream.invest.portfolios.plans import Purchase, PurchasePlanner
from rackstream.invest.portfolios.reader import PortfolioReader
from rackstream.invest.trades.messages import TradeRefused
from rackstream.kit.cli.run import Run
from tests.support.cli.terminal import Terminal
from tests.support.clock import ManualClock
from tests.support.contracts.scenario import SHARE, USD, text32
from tests.support.features.marketplace import FUNDS, open_marketplace
from tests.support.website.pages import web_settings
from tests.support.website.server import EXAMPLES, shape_of

BUY_FOR_10_000 = "portfolio buy --dollars 10000 --operator-cap 60"


@pytest.fixture(scope="module")
def marketplace(request, scenario):
    """Three clusters are for sale. Cluster 2 has another operator, region and GPU model."""
    marketplace = open_marketplace(request, scenario)
    marketplace.post(marketplace.holder, price_usd6=20 * USD)
    other = {"region": text32("us-east-1"), "gpuModel": text32("<b>[red]A100")}
    for operator, spec in ((marketplace.customer, other), (scenario.operator, {})):
        cluster_id, share = replace(marketplace.scenario, operator=operator).live_cluster(
            [marketplace.holder], [10_000 * SHARE], **spec
        )
        share.approve(marketplace.market, 2**200, sender=marketplace.holder)
        marketplace.post(marketplace.holder, cluster_id=cluster_id, price_usd6=25 * USD)
    return marketplace


@pytest.fixture
def terminal(marketplace):
    return Terminal(marketplace.folder)


@pytest.fixture
def rates(tmp_path):
    today = datetime.fromtimestamp(chain.blocks.head.timestamp, UTC).date()
    (tmp_path / "ecb.csv").write_text(f"Date,USD,JPY,\n{today},1.25,160,\n")
    return tmp_path / "ecb.csv"


def _spent(marketplace):
    return FUNDS - marketplace.stablecoin.balanceOf(marketplace.newcomer)


def test_buy__interrupted_and_repeated__spends_the_amount_once(marketplace, terminal, monkeypatch):
    """Each operator gets half, and clusters 1 and 3 share one. Ctrl-C follows the first trade."""

    def interrupt(run, step, receipt):
        if not step.is_approval:
            raise KeyboardInterrupt

    plan = terminal.json(f"{BUY_FOR_10_000} --dry-run", marketplace.newcomer)["result"]
    assert [int(trade["costUsd6"]) // USD for trade in plan["trades"]] == [2_500, 5_000, 2_500]
    with monkeypatch.context() as patch:
        patch.setattr(Run, "mined", interrupt)
        assert terminal.run(BUY_FOR_10_000, marketplace.newcomer).exit_code == 1
    assert _spent(marketplace) == 2_500 * USD

    terminal.ok(BUY_FOR_10_000, marketplace.newcomer)
    assert "has already bought shares for $10,000.00" in terminal.ok(
        BUY_FOR_10_000, marketplace.newcomer
    )
    assert _spent(marketplace) == 10_000 * USD
    assert marketplace.stablecoin.allowance(marketplace.newcomer, marketplace.market) == 0

    # A purchase with another name is no repetition.
    terminal.ok(f"{BUY_FOR_10_000} --name march", marketplace.newcomer)
    assert _spent(marketplace) == 20_000 * USD


def test_view__three_clusters__groups_them_and_converts_to_euros(marketplace, terminal, rates):
    """Cluster 2 has its own operator, region and GPU model. A dollar is 80 euro cents."""
    terminal.ok(BUY_FOR_10_000, marketplace.newcomer)

    view = f"portfolio view {marketplace.newcomer} --currency EUR --rates {rates}"
    valuation = terminal.json(view)["valuation"]
    for kind in ("operators", "regions", "gpuModels"):
        assert [group["clusterIds"] for group in valuation[kind]] == [[1, 3], [2]]
    assert valuation["operators"][1]["name"] == marketplace.customer.address
    # 200 of 10,000 shares of hardware that cost $300,000.
    assert int(valuation["regions"][1]["bookUsd6"]) == pytest.approx(6_000 * USD, rel=1e-3)

    # Euros have eight decimals and dollars six, so a rate of 0.80 multiplies the digits by 80.
    assert int(valuation["converted"]["book"].replace(".", "")) == int(valuation["bookUsd6"]) * 80

    # The markup in the name of cluster 2's GPU model is printed as text.
    shown = terminal.ok(view)
    assert "<b>[red]A100" in shown
    assert "Source: ecb.csv (ECB euro reference rates)" in shown


def test_buy__operator_cap_and_price_limit_reached__leaves_the_rest(marketplace, terminal):
    """The operator of clusters 1 and 3 gets at most 40 %. Cluster 2 offers only $10,000 of shares
    at a fair price."""
    marketplace.post(marketplace.holder, cluster_id=2, price_usd6=1_000 * USD)

    plan = terminal.json("portfolio buy --dollars 40000 --dry-run", marketplace.newcomer)["result"]

    assert int(plan["costUsd6"]) == (16_000 + 10_000) * USD
    assert int(plan["unplacedUsd6"]) == 14_000 * USD
    assert "only a cap of 50 % can spend it all" in plan["notes"][-1]


def test_buy__below_the_minimum_holding_of_cluster_1__leaves_it_out(marketplace, terminal):
    plan = terminal.json("portfolio buy --dollars 100 --dry-run", marketplace.newcomer)["result"]

    assert [trade["clusterId"] for trade in plan["trades"]] == [2, 3]
    note = plan["notes"][-1]
    assert "Cluster 1 is left out. None of its offers fits both its holding limits" in note


def test_buy__buyer_is_not_admitted__is_refused(marketplace, terminal):
    assert "not admitted" in terminal.refused(BUY_FOR_10_000, marketplace.customer)


def test_buy__only_a_dollar_is_left__is_refused(marketplace, terminal):
    buyer = marketplace.newcomer
    marketplace.stablecoin.transfer(marketplace.other_holder, FUNDS - USD, sender=buyer)

    assert "costs $10,000.00, but you have only $1.00" in terminal.refused(BUY_FOR_10_000, buyer)


def test_purchase__more_than_a_billion_dollars__is_refused(newcomer):
    Purchase(newcomer.address, 10**9 * USD)
    with pytest.raises(TradeRefused, match="The amount is"):
        Purchase(newcomer.address, 10**9 * USD + 1)


def test_buy__buyer_is_blacklisted__is_refused(marketplace, terminal):
    marketplace.stablecoin.blacklist(marketplace.newcomer, sender=marketplace.scenario.deployer)

    assert "blocked" in terminal.refused(BUY_FOR_10_000, marketplace.newcomer)


@pytest.fixture
def resume(marketplace):
    """Resumes a purchase for $1,000 from a new offer at $10, as its page does."""

    def resume(units, made=0, **terms):
        offer_id, _ = marketplace.post(marketplace.other_holder, price_usd6=10 * USD, **terms)
        purchase = Purchase(marketplace.newcomer.address, 1_000 * USD)
        shown = {bytes.fromhex(offer_id): units}
        return marketplace.record.read(
            lambda platform: PurchasePlanner(PortfolioReader(platform)).resume(
                purchase, shown, made
            )
        )

    return resume


def test_resume__beyond_the_budget_or_a_sale__is_refused(resume):
    assert resume(100 * SHARE).summary.usd6 == 1_000 * USD
    with pytest.raises(TradeRefused, match="out of date"):
        resume(101 * SHARE, salt=1)
    with pytest.raises(TradeRefused, match="out of date"):
        resume(100 * SHARE, is_sale=False)


def test_resume__after_an_earlier_trade__counts_that_against_the_budget(resume, monkeypatch):
    earlier = [(1, Mock(amount_usd6=500 * USD))]
    monkeypatch.setattr(PurchasePlanner, "_earlier", AsyncMock(return_value=earlier))

    assert resume(50 * SHARE, made=1).summary.usd6 == 500 * USD
    with pytest.raises(TradeRefused, match="out of date"):
        resume(51 * SHARE, made=1, salt=1)


def test_resume__buyer_has_a_pending_transaction__is_refused(resume, monkeypatch):
    async def nonce_of(client, account, block="latest"):
        return 8 if block == "pending" else 7

    monkeypatch.setattr(ChainClient, "nonce_of", nonce_of)

    with pytest.raises(TradeRefused, match="pending transaction"):
        resume(100 * SHARE)


async def test_purchase_page__plan_signed_step_by_step__buys_it_once(marketplace, rates):
    """A buyer reviews and signs a plan. Then both buyer and seller see the result in euros."""
    deployment = marketplace.record.deployment
    buyer = marketplace.newcomer
    client = BatchingClient(str(chain.provider.http_uri), chain_id=deployment.chain_id)
    app = create_app(client, deployment, ManualClock(), web_settings(rates=[rates]))
    async with httpx.AsyncClient(
        transport=httpx.ASGITransport(app), base_url="http://pages"
    ) as web:

        async def get_as_documented(name, **query):
            found = (await web.get(f"/v1/portfolio/{buyer}/{name}", params=query)).json()
            assert shape_of(found) == shape_of(EXAMPLES[f"/v1/portfolio/{{address}}/{name}"])
            return found

        # Each of two operators gets at most 40 % of the $10,000.
        assert (await get_as_documented("purchase-plan", dollars=10_000))["costUsd6"] == str(
            8_000 * USD
        )
        page = (await web.get(f"/portfolio/{buyer}/buy?dollars=10,000")).text
        assert "Buy for $8,000.00" in page
        assert "&lt;b&gt;" in page
        fields = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page))

        # A cheaper offer that appears after the review does not change the plan.
        marketplace.post(marketplace.holder, cluster_id=2, price_usd6=24 * USD)
        batch = await web.get(f"/portfolio/{buyer}/purchase", params=fields | {"batch": "atomic"})
        assert len(batch.json()["calls"]) > 2
        assert batch.json()["hasMore"] is False

        # The buyer signs one step after another, until none is left.
        while (step := await web.get(f"/portfolio/{buyer}/purchase", params=fields)).is_success:
            buyer.transfer(step.json()["to"], 0, data=step.json()["data"])
        assert step.json()["detail"] == "All trades of this plan are made."
        assert _spent(marketplace) == 8_000 * USD

        # The portfolio can be valued in euros, but there are no rates for BTC.
        valuation = await get_as_documented("valuation", currency="EUR")
        page = (await web.get(f"/portfolio/{buyer}?currency=EUR")).text
        assert f"{int(valuation['converted']['book'].split('.')[0]):,}." in page
        assert "&lt;b&gt;[red]A100" in page
        without_rates = await web.get(f"/v1/portfolio/{buyer}/valuation?currency=BTC")
        assert without_rates.status_code in (400, 422)

        # The seller's statement shows the $8,000 at 80 euro cents per dollar.
        year = rates.read_text().split("\n")[1][:4]
        file = await web.get(
            f"/portfolio/{marketplace.holder}/statement.json?year={year}&currency=EUR"
        )
        assert file.json()["paid"]["usd6"] == str(8_000 * USD)
        assert file.json()["paid"]["amount"] == "6400.00000000"
    await client.close()
