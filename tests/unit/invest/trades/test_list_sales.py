"""A holder sells to the investors of a spreadsheet, and repeats the command until all have paid."""

import json

import click
import pytest
from ape import chain

import rackstream
from rackstream.invest.trades.plans import list_planner
from tests.support.contracts.scenario import SHARE, USD

WEEK = 7 * 86_400


@pytest.fixture
def write_list(tmp_path):
    def write(shares):
        rows = [f"[bold]No. {count},{account.address},{count}" for account, count in shares.items()]
        path = tmp_path / "investors.csv"
        path.write_text("\n".join(["name,wallet,shares", *rows]))
        return path

    return write


@pytest.fixture
def sell_list(marketplace, write_list):
    def sell(shares, options="--price 30"):
        line = f"trade sell-list 1 {write_list(shares)} {options}"
        return marketplace.run(line, marketplace.holder)

    return sell


@pytest.fixture
def shares(marketplace):
    return {marketplace.newcomer: 400, marketplace.other_holder: 200}


def open_offers(marketplace):
    offers = json.loads(marketplace.run("trade list 1 --json"))["offers"]
    return {
        (offer["taker"], int(offer["coveredUnits"]) / SHARE, int(offer["priceUsd6"]) / USD)
        for offer in offers
    }


def test_sell_list__new_list__offers_each_investor_its_shares_for_a_week(
    marketplace, sell_list, shares
):
    printed = sell_list(shares)

    assert "Offer to sell shares of cluster 1: $18,000.00" in printed
    expected = {(account.address, count, 30) for account, count in shares.items()}
    chain.mine(deltatime=WEEK - 600)
    assert open_offers(marketplace) == expected
    chain.mine(deltatime=600)
    assert open_offers(marketplace) == set()


def test_sell_list__own_headings_and_no_names__shows_the_wallets(marketplace, tmp_path):
    wallet = marketplace.newcomer.address
    path = tmp_path / "investors.csv"
    path.write_text(f"Konto,Anteile\n{wallet},400")
    line = f"trade sell-list 1 {path} --price 30 --layout wallet=Konto,shares=Anteile"

    assert f"2 {wallet} 400 0 $0.00" in marketplace.run(line, marketplace.holder)


def test_sell_list__offers_are_open__sends_nothing(sell_list, shares):
    sell_list(shares)
    height = chain.blocks.height

    assert "Paid in full: 0 of 2 investors." in sell_list(shares)
    assert chain.blocks.height == height


def test_sell_list__offers_have_expired__renews_only_what_is_unpaid(marketplace, sell_list, shares):
    sell_list(shares)
    marketplace.run("trade buy 1 --shares 150", marketplace.newcomer)
    marketplace.run("trade buy 1 --shares 200", marketplace.other_holder)
    chain.mine(deltatime=WEEK)

    row = "[bold]No. 400 400 150 $4,500.00 no open offer"
    assert row in sell_list(shares, "--price 30 --dry-run")
    printed = sell_list(shares)

    assert "Paid in full: 1 of 2 investors. You have received $10,500.00 for 350 shares." in printed
    assert open_offers(marketplace) == {(marketplace.newcomer.address, 250, 30)}


def test_sell_list__changed_list_or_price__replaces_the_offers(marketplace, sell_list, shares):
    sell_list(shares)

    sell_list({marketplace.newcomer: 300, marketplace.other_holder: 0}, "--price 31")

    assert open_offers(marketplace) == {(marketplace.newcomer.address, 300, 31)}


def test_sell_list__investor_buys_before_its_offer_is_cancelled__never_gets_more_than_listed(
    marketplace, sell_list, shares, monkeypatch
):
    buyer = marketplace.newcomer
    sell_list(shares)
    plan = list_planner.ListPlanner.plan

    async def overtaken(planner):
        planned = await plan(planner)
        if planned.later:
            marketplace.run("trade buy 1 --shares 150", buyer)
        return planned

    monkeypatch.setattr(list_planner.ListPlanner, "plan", overtaken)
    sell_list(shares, "--price 31")

    assert (buyer.address, 250, 31) in open_offers(marketplace)


def test_sell_list__wallet_left_the_list__names_its_open_offer(marketplace, sell_list, shares):
    sell_list({marketplace.other_holder: 200})

    printed = sell_list({marketplace.newcomer: 400})

    assert "Your offer to sell 200 shares at $30.00 stays open" in printed


def test_sell_list__only_a_row_was_removed__names_its_open_offer(marketplace, sell_list, shares):
    sell_list(shares)

    printed = sell_list({marketplace.newcomer: 400})

    assert f"open offers: {marketplace.other_holder.address}. To withdraw" in printed


@pytest.fixture
def second_wallet(marketplace):
    """Another wallet of the newcomer."""
    identity = marketplace.scenario.system.identity
    wallet = marketplace.customer
    investor = identity.attestationOf(marketplace.newcomer).investorId
    marketplace.scenario.attest(wallet, investorId=investor)
    return wallet


@pytest.mark.parametrize("bought", [0, 150, 400])
def test_sell_list__wallet_was_replaced__is_refused(marketplace, sell_list, second_wallet, bought):
    sell_list({marketplace.newcomer: 400})
    if bought:
        marketplace.run(f"trade buy 1 --shares {bought}", marketplace.newcomer)
    height = chain.blocks.height

    with pytest.raises(click.ClickException, match=f"{marketplace.newcomer} .* number {bought},"):
        sell_list({second_wallet: 400})

    assert chain.blocks.height == height


def test_sell_list__both_wallets_are_listed__offers_only_the_rest(
    marketplace, sell_list, second_wallet
):
    sell_list({marketplace.newcomer: 400})
    marketplace.run("trade buy 1 --shares 150", marketplace.newcomer)

    sell_list({marketplace.newcomer: 150, second_wallet: 250})

    assert open_offers(marketplace) == {(second_wallet.address, 250, 30)}


def test_sell_list__row_of_no_shares__is_withdrawn_and_not_counted(
    marketplace, sell_list, second_wallet
):
    sell_list({marketplace.newcomer: 400})

    printed = sell_list({marketplace.newcomer: 0, second_wallet: 400})

    assert "withdrawn" in printed
    assert "Paid in full: 0 of 1 investor." in printed


def test_sell_list__another_run_posts_the_same_offers_first__says_so(
    marketplace, sell_list, shares, monkeypatch
):
    marketplace.approve_all(marketplace.holder)
    plan = list_planner.ListPlanner.plan

    async def overtaken(planner):
        planned = await plan(planner)
        for step in planned.steps:
            marketplace.holder.transfer(step.to, 0, data=step.data)
        return planned

    monkeypatch.setattr(list_planner.ListPlanner, "plan", overtaken)

    with pytest.raises(click.ClickException, match="another transaction has done all or part"):
        sell_list(shares)

    assert len(open_offers(marketplace)) == 2


def test_sell_list__ruinous_price__warns_first(sell_list, shares):
    assert "Price far below book value" in sell_list(shares, "--price 0.03 --dry-run")


def test_sell_list__rows_that_cannot_buy__names_all_and_sends_nothing(marketplace, sell_list):
    rows = {
        marketplace.newcomer: 100,
        marketplace.customer: 100,
        marketplace.other_holder: 301,
        marketplace.holder: 100,
    }
    height = chain.blocks.height

    with pytest.raises(click.ClickException) as refusal:
        sell_list(rows)

    _, unadmitted, too_large, own = refusal.value.message.splitlines()
    assert "row 3" in unadmitted
    assert "investor admit --csv" in unadmitted
    assert "row 4" in too_large
    assert "row 5: this is the seller’s own wallet" in own
    assert chain.blocks.height == height


def test_sell_list__more_than_the_seller_has__is_refused(marketplace, sell_list):
    with pytest.raises(click.ClickException, match=r"1,001 shares that .* can sell only 1,000\."):
        sell_list({marketplace.newcomer: 801, marketplace.other_holder: 200})


def test_sell_list__seller_gave_the_offered_shares_away__says_so(marketplace, sell_list, shares):
    sell_list(shares)
    marketplace.share.transfer(marketplace.newcomer, 500 * SHARE, sender=marketplace.holder)

    with pytest.raises(click.ClickException, match=r"600 shares that .* can sell only 500\."):
        sell_list(shares)


def test_sell_list__less_than_was_bought__is_refused(marketplace, sell_list, shares):
    sell_list(shares)
    marketplace.run("trade buy 1 --shares 400", marketplace.newcomer)

    with pytest.raises(click.ClickException, match="already bought 400 shares from you"):
        sell_list({marketplace.newcomer: 100})


def test_sell_list__library__returns_each_investors_state(marketplace, write_list, shares):
    node = chain.provider.http_uri
    holder = marketplace.holder
    with rackstream.connect(node, deployments=marketplace.folder, account=holder) as platform:
        platform.sell_list(1, write_list(shares), price=30).send()
        marketplace.run("trade buy 1 --shares 200", marketplace.other_holder)
        outcome = platform.sell_list(1, write_list(shares), price=30).send()

    states = [(row["state"], row["paidUsd6"]) for row in outcome.details["investors"]]
    assert states == [("offered", 0), ("paid", 6_000 * USD)]
    assert outcome.transactions == []


def test_issue__live_cluster__points_to_the_sale(marketplace, write_list, shares):
    line = f"share issue 1 --csv {write_list({marketplace.newcomer: 400})}"

    with pytest.raises(click.ClickException, match="`rackstream trade sell-list 1 FILE"):
        marketplace.run(line, marketplace.holder)
