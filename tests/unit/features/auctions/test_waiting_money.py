"""A cluster is not sold for a default that its own money could cure."""

import pytest
from ape import chain

from rackstream.features.auctions.tasks import AuctionTasks
from rackstream.formatting import utc
from tests.support.contracts.scenario import USD
from tests.support.features.owners import (  # noqa: F401
    call_last,
    days_later,
    deployment,
    financed_cluster,
    get,
    run_keeper,
)
from tests.support.website.pages import text_of

# ruff: noqa: F811


@pytest.fixture
def auction_with_waiting_money(
    terminal, financed_cluster, recorded_scenario, customer, operator, relayer
):
    """Lets rent or a prepayment wait for 100 days. By then, a forced auction can close."""

    def wait(*, rent=0, prepaid=0, first_day=0, days=200):
        recorded_scenario.give_usd(customer, 10**6 * USD)
        recorded_scenario.give_usd(relayer, 250_000 * USD)
        if rent:
            start = utc((chain.pending_timestamp // 3_600 + 2 + 24 * first_day) * 3_600)[:16]
            size = f"--gpus 8 --hours {24 * days} --start '{start}'"
            offer = terminal.json(f"lease offer 1 --price {rent} {size}", operator)["offerId"]
            terminal.ok(f"lease rent {offer} {size}", customer)
        if prepaid:
            terminal.ok(f"income prepay 1 --dollars {prepaid} --days 200", customer)
        days_later(70)
        terminal.ok("auction enforce 1 --amount 250000", relayer)
        days_later(29)
        call_last(terminal)

    return wait


def default_notice(terminal):
    notices = terminal.json("cluster view 1")["notices"]
    return next(notice for notice in notices if notice["kind"] == "default")


def test_auction_notice__prepayment_without_a_refund__counts_for_holders(
    terminal, auction_with_waiting_money, customer
):
    """The cluster has 1,500 shares, so $21,000 is $14 per share."""
    auction_with_waiting_money(prepaid=1_000)
    start = utc(chain.pending_timestamp + 86_400)[:16]
    line = f"income prepay 1 --dollars 21000 --days 90 --start '{start}' --no-refund"
    terminal.ok(line, customer)

    notices = terminal.json("cluster view 1")["notices"]

    (text,) = (notice["text"] for notice in notices if notice["kind"] == "auction")
    assert "plus up to $14.00 from the $21,000.00 of prepaid revenue" in text


def test_keeper__waiting_money_cures__ends_the_auction_without_a_sale(
    terminal, auction_with_waiting_money, run_keeper, get
):
    """The keeper's two `cure` steps move the waiting prepayment to the lenders."""
    auction_with_waiting_money(prepaid=200_000)
    assert "of due prepayments" in default_notice(terminal)["text"]
    assert "should end the default" in default_notice(terminal)["text"]
    assert "The buyer gets none of this money" in text_of(get("/cluster/1/auction")[0].text)
    assert "Arrears" in terminal.ok("loan view 1")

    assert run_keeper(AuctionTasks)[0] == ["cure", "cure"]
    assert run_keeper(AuctionTasks)[0] == ["expire-auction"]


def test_close__waiting_money_cures__is_refused(terminal, auction_with_waiting_money, relayer):
    auction_with_waiting_money(prepaid=200_000)

    refusal = terminal.run("auction close 1 --yes", relayer)

    assert refusal.exit_code == 1
    assert "could end the loan default without a sale" in refusal.stderr
    terminal.ok("auction cure 1", relayer)
    assert terminal.json("auction view 1")["stage"] == "none"


def test_keeper__waiting_money_is_too_little__distributes_it_and_sells(
    auction_with_waiting_money, run_keeper
):
    """The keeper moves the waiting money at once, but delays the sale by an hour."""
    auction_with_waiting_money(prepaid=2_000)

    delays = []

    class Watched(AuctionTasks):
        async def due(self):
            tasks = await super().due()
            delays.extend(task.after_seconds for task in tasks)
            return tasks

    assert run_keeper(Watched)[0] == ["cure", "cure", "close-auction"]
    assert delays == [0, 0, 3_600]


def test_cure__waiting_money_is_too_little__asks_only_for_the_rest(
    terminal, auction_with_waiting_money, recorded_scenario, holder
):
    """Half of the prepayment is due by now, which lowers the cost of a cure by over $10,000."""
    auction_with_waiting_money(prepaid=40_000)
    coin = recorded_scenario.system.stablecoin
    recorded_scenario.give_usd(holder, 50_000 * USD)
    before = coin.balanceOf(holder)
    appraisal = terminal.json("auction view 1")["appraisal"]
    rest = int(appraisal["restUsd6"])
    assert 0 < rest < int(appraisal["cureUsd6"]) - 10_000 * USD

    assert "add --pay-rest" in terminal.ok("auction cure 1", holder)
    assert coin.balanceOf(holder) == before
    terminal.ok("auction cure 1 --pay-rest", holder)

    # The debt and the prepayment both accrue between the appraisal and the payment.
    assert before - coin.balanceOf(holder) == pytest.approx(rest, abs=10 * USD)
    assert terminal.json("auction view 1")["stage"] == "none"


def test_cure__on_the_page__takes_a_wallet_through_every_step(
    terminal, auction_with_waiting_money, get, holder
):
    """Rent of $2 per GPU-hour and a prepayment wait. The page offers one transaction at a time,
    until that money has reached the loan and the auction has ended."""
    auction_with_waiting_money(rent=2, prepaid=200_000)
    actions = []
    step = {"hasMore": True}
    while step["hasMore"] and len(actions) < 9:  # The limit only prevents an endless loop.
        step = get(f"/portfolio/{holder}/cure/1?clusters=1")[0].json()
        sent = holder.transfer(step["to"], 0, data=step["data"])
        path = (
            f"/portfolio/{holder}/transaction/{sent.txn_hash}?to={step['to']}&data={step['data']}"
        )
        assert get(path)[0].json()["hasSucceeded"]
        actions.append(step["action"].split()[0])

    assert list(dict.fromkeys(actions)) == ["Settle", "Pass", "Release", "Distribute", "End"]
    assert terminal.json("auction view 1")["stage"] == "none"


def test_keeper__only_recent_rent_could_cure__does_not_sell(auction_with_waiting_money, run_keeper):
    """A lease ran from day 90 to day 99 of 100, and its rent is not settled yet."""
    auction_with_waiting_money(rent=90, first_day=90, days=9)

    sent, warnings = run_keeper(AuctionTasks)

    assert sent == []
    assert run_keeper.metric("auction_held") == 1
    assert "lease settle" in warnings


def test_cure__late_loan_with_stuck_and_undistributed_income__catches_up(
    terminal, financed_cluster, recorded_scenario, customer, guardian
):
    """The payment of $8,000 is stuck, because it arrives while income is paused."""
    system = recorded_scenario.system
    recorded_scenario.give_usd(customer, 20_000 * USD)
    terminal.ok("income pay 1 --dollars 9000", customer)
    system.waterfall.pauseInflow(3_600, sender=guardian)
    system.stablecoin.approve(system.payments, 8_000 * USD, sender=customer)
    system.payments.pay((1, bytes(32)), 8_000 * USD, [], b"r" * 32, sender=customer)
    days_later(10)

    shown = terminal.ok("cluster view 1")
    assert "$8,000 of stuck payments; $9,000 of undistributed income" in shown
    terminal.ok("auction cure 1")

    assert system.waterfall.state(1).received == 17_000 * USD
    assert "Late loan" not in terminal.ok("cluster view 1")


@pytest.mark.parametrize("line", ["income distribute 1", "auction cure 1"])
def test_distribution__prepayments_blacklisted__moves_the_other_money(
    terminal, auction_with_waiting_money, recorded_scenario, customer, deployer, line
):
    system = recorded_scenario.system
    auction_with_waiting_money(prepaid=2_000)
    today = utc(chain.pending_timestamp)[:10]
    terminal.ok(f"income pay 1 --dollars 60 --first-day {today}", customer)
    system.stablecoin.blacklist(system.prepayments, sender=deployer)

    terms = terminal.json(line, customer)["terms"]

    assert any("has blocked the contract" in term for term in terms)
    state = system.waterfall.state(1)
    assert state.received == 60 * USD
    assert state.undistributed == 0
