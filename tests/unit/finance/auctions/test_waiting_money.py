"""A cluster is not sold for a default that its own money could cure."""

import re
from functools import partial

import httpx
import pytest
from ape import chain

from rackstream.chain.record.reporter_queries import ReporterQueries
from rackstream.domain.formatting import utc
from rackstream.domain.leases.lease_statement import LeaseStatement, leases_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.finance.auctions.tasks import AuctionTasks
from tests.support.contracts.oracle import ReporterGroup, reporter_keys
from tests.support.contracts.scenario import USD
from tests.support.features.gpu_leases import answer_of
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
def reporters(recorded_scenario, monkeypatch):
    """Publishes four reporters. They state an hour at a time, with one of eight GPUs missing."""
    leases = recorded_scenario.system.leases
    signers = {
        f"reporter-{number}": Signer(bytes(key.key)) for number, key in enumerate(reporter_keys(4))
    }
    send = httpx.AsyncClient.send

    async def answer_as_reporter(client, request, **options):
        if request.url.host not in signers:
            return await send(client, request, **options)
        if not request.url.path.endswith("/statement"):
            return httpx.Response(404, request=request)
        first = leases.lease(1).settledUntilEpoch
        statement = LeaseStatement(1, first, first + 1, 3_600)
        domain = leases_domain(31337, leases.address)
        return httpx.Response(200, json=answer_of(signers[request.url.host], statement, domain))

    async def find_urls(_):
        return [f"http://{host}" for host in signers]

    monkeypatch.setattr(httpx.AsyncClient, "send", answer_as_reporter)
    monkeypatch.setattr(ReporterQueries, "find_urls", find_urls)


@pytest.fixture
def auction_with_waiting_money(
    terminal, financed_cluster, recorded_scenario, customer, operator, relayer, keeper
):
    """Lets rent or a prepayment wait for 100 days. By then, a forced auction can close."""

    def wait(*, rent=0, prepaid=0, first_day=0, hours=4_800, reported_hours=0):
        recorded_scenario.give_usd(customer, 10**6 * USD)
        recorded_scenario.give_usd(relayer, 250_000 * USD)
        if rent:
            start = utc((chain.pending_timestamp // 3_600 + 2 + 24 * first_day) * 3_600)[:16]
            size = f"--gpus 8 --hours {hours} --start '{start}'"
            offer = terminal.json(f"lease offer 1 --price {rent} {size}", operator)["offerId"]
            terminal.ok(f"lease rent {offer} {size}", customer)
        group = ReporterGroup(recorded_scenario.system.oracle, tuple(reporter_keys(4)), keeper)
        financed_cluster.raised.measure(group, reported_hours)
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
    terminal, auction_with_waiting_money, reporters, get, holder
):
    """Rent of $2 per GPU-hour and a prepayment wait. The page offers one transaction at a time,
    until that money has reached the loan and the auction has ended."""
    auction_with_waiting_money(rent=2, hours=2, reported_hours=4, prepaid=200_000)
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
    auction_with_waiting_money(rent=90, first_day=90, hours=9 * 24)

    sent, warnings = run_keeper(AuctionTasks)

    assert sent == []
    assert run_keeper.metric("auction_held") == 1
    assert "auction cure 1" in warnings


def test_cure__overdue_lease_had_downtime__refunds_what_the_reporters_prove(
    terminal, auction_with_waiting_money, reporters, recorded_scenario, customer, holder
):
    """The lease's eight hours take eight statements."""
    system = recorded_scenario.system
    auction_with_waiting_money(rent=3, hours=8, reported_hours=10)
    before = system.stablecoin.balanceOf(customer)

    terminal.ok("auction cure 1", holder)

    assert system.stablecoin.balanceOf(customer) - before == 8 * 3 * USD
    assert system.waterfall.state(1).received == 8 * 7 * 3 * USD
    assert system.waterfall.state(1).undistributed == 0


def test_cure__no_statement_for_overdue_rent__leaves_it_and_names_the_step_that_takes_it(
    terminal, auction_with_waiting_money, recorded_scenario, holder
):
    auction_with_waiting_money(rent=4_000, hours=4, reported_hours=4)
    assert "auction cure 1" in terminal.refused("auction close 1", holder)

    output = " ".join(terminal.ok("auction cure 1", holder).split())

    assert "no reporter's URL is known" in output
    assert recorded_scenario.system.waterfall.state(1).received == 0
    terminal.ok(re.search(r"`rackstream (lease settle 1 --overdue)`", output)[1], holder)
    terminal.ok("auction cure 1", holder)
    assert terminal.json("auction view 1")["stage"] == "none"


def test_keeper__overdue_rent_could_cure__neither_sells_nor_forfeits_the_refund(
    auction_with_waiting_money, run_keeper
):
    """The keeper's lease tasks settle it, after they have asked the reporters."""
    auction_with_waiting_money(rent=4_000, hours=4)

    assert run_keeper(partial(AuctionTasks, closes_any=True))[0] == []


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
