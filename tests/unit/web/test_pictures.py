"""The figures behind the pages' pictures are those of the contracts."""

import pytest

from rackstream.formatting import dollars
from tests.support.contracts.scenario import SHARE, USD
from tests.support.deployments.fixtures import terminal  # noqa: F401
from tests.support.features.owners import days_later, deployment, financed_cluster, get  # noqa: F401
from tests.support.website.pages import dollars_after, text_of

# ruff: noqa: F811


def test_trouble__from_late_to_sold__announces_what_the_sale_pays(
    financed_cluster, recorded_scenario, terminal, get, holder, relayer
):
    lender = relayer

    def page(path="/cluster/1"):
        return text_of(get(path)[0].text)

    assert "Who would get" not in page()

    # Nobody pays the loan, so it becomes late.
    days_later(5)
    assert "Late loan Late" in page()

    # The lender forces a sale. Without a bid, the page divides the appraised value.
    days_later(65)
    terminal.ok("auction enforce 1 --amount 0", lender)
    assert "Unless somebody bids" in page()
    assert "can force a sale, and" not in page()
    floor_usd6 = int(terminal.json("auction view 1")["appraisal"]["fairUsd6"])
    assert dollars_after("Who would get", page()) == pytest.approx(floor_usd6, abs=100 * USD)

    # With a bid, each portfolio announces what closing the auction then pays.
    recorded_scenario.give_usd(holder, 250_000 * USD)
    terminal.ok("auction bid 1 --amount 250000", holder)
    days_later(30)
    for_holder = dollars_after("You would get", page(f"/portfolio/{holder}"))
    for_lender = dollars_after("You would get", page(f"/portfolio/{lender}"))
    terminal.ok("auction close 1", lender)

    capital = recorded_scenario.system.capital
    assert for_holder == pytest.approx(capital.claimableCapitalUsd6(1, holder), abs=USD)
    assert for_lender == pytest.approx(financed_cluster.facility.loan().repaidUsd6, abs=USD)
    assert "Who got $250,000" in page()


def test_card__one_off_payment__is_shown_apart_and_not_as_earnings(
    recorded_scenario, terminal, get, holder, customer
):
    recorded_scenario.attest(holder)
    cluster_id, _ = recorded_scenario.live_cluster([holder], [1_000 * SHARE])
    recorded_scenario.give_usd(customer, 60_000 * USD)

    def pay(arguments):
        days_later(1)
        terminal.ok(f"income pay {cluster_id} {arguments}", customer)
        return int(terminal.json(f"income distribute {cluster_id}")["holdersUsd6"])

    rent_usd6 = pay("--dollars 400")
    assert pay("--dollars 50000 --one-off") > 40_000 * USD

    home, page = (text_of(answer.text) for answer in get("/", f"/cluster/{cluster_id}"))
    stake = page[page.index("$1,000 of shares at") :]
    shares = 1_000 * USD / dollars_after("at", stake)
    earned_usd6 = dollars_after("paid", stake)
    assert earned_usd6 == pytest.approx(rent_usd6 * shares / 1_000, abs=USD // 100)
    assert f"$1,000 of shares paid {dollars(earned_usd6)}" in home
    assert "One-off or related $50,000" in page


def test_portfolio__income_still_streams__shows_it_as_on_its_way(
    financed_cluster, recorded_scenario, get, holder, customer
):
    financed_cluster.earn(customer, 2_000 * USD)
    share = financed_cluster.raised.share

    portfolio, position = get(f"/portfolio/{holder}", f"/portfolio/{holder}/position?clusters=1")

    days_later(2)
    shown_usd6 = dollars_after("in total, and", text_of(position.json()["part"]))
    assert shown_usd6 == pytest.approx(share.claimableUsd6(holder), abs=USD // 10)
    assert f"{dollars(shown_usd6)} more on its way" in text_of(portfolio.text)


def test_portfolio__offices_without_shares__list_the_cluster(
    financed_cluster, recorded_scenario, get
):
    operators_page, trustees_page = get(
        f"/portfolio/{recorded_scenario.operator}", f"/portfolio/{recorded_scenario.trustee}"
    )

    assert 'href="/cluster/1/operator"' in operators_page.text
    assert "Trustee. The cluster is live." in text_of(trustees_page.text)
    assert "withdraw-costs" not in trustees_page.text
