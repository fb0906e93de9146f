"""The REST API's portfolio has one total that equals what a claim pays."""

from rackstream.domain.errors import ChainTimeout
from rackstream.invest.portfolios.account import AccountReader
from tests.support.contracts.scenario import USD
from tests.support.features.owners import days_later, deployment, financed_cluster, get  # noqa: F401

# ruff: noqa: F811


def test_get_portfolio__lender_without_shares__totals_what_claim_pays(
    financed_cluster, recorded_scenario, terminal, get, customer, relayer
):
    """`relayer` is the lender. `claimableUsd6` counts only the income of shares."""
    stablecoin = recorded_scenario.system.stablecoin
    days_later(10)
    financed_cluster.earn(customer, 20_000 * USD)
    balance_usd6 = stablecoin.balanceOf(relayer)

    (answer,) = get(f"/v1/portfolio/{relayer}")
    terminal.ok("income claim", relayer)

    paid_usd6 = stablecoin.balanceOf(relayer) - balance_usd6
    assert int(answer.json()["totalClaimableUsd6"]) == paid_usd6 > 0
    assert answer.json()["claimableUsd6"] == "0"


def test_get_portfolio__events_cannot_be_read__has_holdings_but_no_total(
    financed_cluster, get, holder, monkeypatch
):
    async def time_out(*_):
        raise ChainTimeout("eth_getLogs", 10)

    monkeypatch.setattr(AccountReader, "read", time_out)

    (answer,) = get(f"/v1/portfolio/{holder}")

    assert answer.json()["totalClaimableUsd6"] is None
    assert len(answer.json()["holdings"]) == 1
