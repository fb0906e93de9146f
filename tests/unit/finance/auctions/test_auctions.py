"""`rackstream auction`, its keeper tasks and its routes."""

import asyncio
from functools import partial

import pytest

from rackstream.domain.formatting import at_least, cents, dollars, utc
from rackstream.finance.auctions.tasks import AuctionTasks
from tests.support.chain.lagging import omitting
from tests.support.contracts.enforcement import recover_wallet
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import USD
from tests.support.contracts.system import instance
from tests.support.features.keeper import task_context
from tests.support.features.owners import (  # noqa: F401
    call_last,
    days_later,
    deployment,
    financed_cluster,
    get,
    run_keeper,
)
from tests.support.website.pages import text_of
from tests.support.website.server import EXAMPLES, shape_of
from tests.unit.invest.statement.test_loans import statements_of

# ruff: noqa: F811


@pytest.fixture
def auctioned_cluster(terminal, financed_cluster, recorded_scenario, get, relayer, holder):
    """The agent has bid all its $50,000."""
    line = "auction enforce 1 --amount 50000"
    recorded_scenario.give_usd(relayer, 50_000 * USD)
    assert "no loan of cluster 1 is in default" in terminal.refused(line, relayer)
    assert "1 is in default" not in get("/cluster/1")[0].text
    days_later(70)
    assert "Loan 1 is in default" in get("/cluster/1")[0].text
    assert "only the lenders’ agent of that loan can" in terminal.refused(line, holder)
    assert "below the floor, and cannot win" in terminal.run(f"{line} --dry-run", relayer).stderr
    terminal.ok(line, relayer)
    assert "opened this auction already" in terminal.ok(line, relayer)
    return financed_cluster


def test_auction__lender_is_outbid__the_keeper_sells_and_returns_its_bid(
    terminal, auctioned_cluster, recorded_scenario, run_keeper, get, relayer, holder
):
    """Follows an auction through bids, pages, sale and refund. The hardware cost $300,000, and is
    70 days into a life of five years. The lender's bid of $50,000 is below the floor of about
    $216,300, which is 3/4 of the book value."""
    lender = relayer
    buyer = holder
    stablecoin = recorded_scenario.system.stablecoin
    recorded_scenario.give_usd(buyer, 250_000 * USD)

    # The buyer must reach the floor, and needs --again to raise its own bid.
    assert "minimum is $216,3" in terminal.refused("auction bid 1 --amount 216000", buyer)
    terminal.ok("auction bid 1 --amount 220000", buyer)
    assert "already lead" in terminal.ok("auction bid 1 --amount 220000", buyer)
    assert "--again" in terminal.refused("auction bid 1 --amount 250000", buyer)
    terminal.ok("auction bid 1 --amount 250000 --again", buyer)
    assert stablecoin.balanceOf(buyer) == 0

    # While bidding is open, the keeper only warns.
    assert "cannot be closed yet" in terminal.refused("auction close 1")
    sent, warnings = run_keeper(AuctionTasks)
    assert sent == []
    assert "$250,000.00 is bid" in warnings

    # The pages show the auction and its appraisal. The next bid must be 2 % higher.
    page, answer = get("/cluster/1/auction", "/v1/clusters/1/auction")
    answer = answer.json()
    for buying in get("/cluster/1", "/cluster/1/market"):
        assert "This cluster is being auctioned" in buying.text
    assert "at least $255,000.00" in text_of(page.text)
    assert answer["refundableUsd6"] == {lender.address: str(50_000 * USD)}

    book, cure = (int(answer["appraisal"][name]) for name in ("bookUsd6", "cureUsd6"))
    assert book == pytest.approx(300_000 * USD * (1 - 70 / (5 * 365)), rel=0.002)
    assert f"Book value {cents(book)}" in text_of(page.text)
    assert f"Curing the default costs {at_least(cure)}" in text_of(page.text)

    # The leading bid is listed apart from the buyer's totals. The lender's is money to claim.
    lenders, buyers = (terminal.json(f"portfolio view {party}") for party in (lender, buyer))
    assert lenders["openBids"] == []
    assert [bid["amountUsd6"] for bid in buyers["openBids"]] == [str(250_000 * USD)]
    assert "$250,000.00" in terminal.ok(f"portfolio view {buyer}").partition("Bids in auctions")[2]

    # The keeper makes the last call on the last day, closes the sale and then refunds the lender.
    days_later(29)
    assert "Make the last call" in text_of(get("/cluster/1/auction")[0].text)
    assert run_keeper(AuctionTasks)[0] == ["last-call"]
    assert run_keeper(AuctionTasks)[0] == []
    days_later(1)
    assert run_keeper(AuctionTasks)[0] == ["close-auction"]
    assert run_keeper(AuctionTasks) == (["return-bid"], "")

    sold = terminal.json("auction view 1")
    assert sold["stage"] == "sold"
    assert sum(map(int, sold["division"].values())) == 250_000 * USD
    assert int(sold["division"]["lendersUsd6"]) == auctioned_cluster.facility.loan().repaidUsd6
    assert stablecoin.balanceOf(lender) == 50_000 * USD
    assert shape_of(answer) == shape_of(EXAMPLES["/v1/clusters/{id}/auction"])


def test_close__without_a_keeper__takes_each_step_and_names_the_next(
    terminal, auctioned_cluster, recorded_scenario, holder, customer
):
    """A late call reopens the bidding, and one that nobody follows up must be repeated."""

    def running():
        return terminal.json("auction view 1")["running"]

    recorded_scenario.give_usd(holder, 250_000 * USD)
    recorded_scenario.give_usd(customer, 260_000 * USD)
    terminal.ok("auction bid 1 --amount 250000", holder)
    call_from = utc(running()["endsAt"] - DAY)
    assert f"make the last call between {call_from}" in terminal.refused("auction close 1")

    days_later(32)
    said = terminal.ok("auction close 1")
    assert f"run `rackstream auction close 1` from {utc(running()['nextStepFrom'])}" in said
    terminal.ok("auction bid 1 --amount 260000", customer)
    assert f"and {utc(running()['nextStepUntil'])}" in terminal.refused("auction close 1")

    days_later(4)
    assert running()["nextStep"] == "last-call"
    call_last(terminal)
    assert f"sold to {customer}" in terminal.ok("auction close 1")


def test_offers__auction_opens_and_ends__lapse_each_time(
    terminal, financed_cluster, recorded_scenario, relayer, holder, customer
):
    """`customer` offers to buy and to lend."""

    def post_offers():
        bid = terminal.json("trade buy 1 --shares 5 --price 90 --hours 720", customer)["offerId"]
        terms = "--dollars 500 --limit 10 --rate-bps 0 --notice-days 7 --hours 720"
        return bid, terminal.json(f"share-loan offer 1 {terms}", customer)["offerId"]

    def portfolio():
        offers = terminal.json(f"portfolio view {customer}")["openOffers"]
        notices = terminal.json(f"portfolio notices {customer}")["notices"]
        return len(offers), sum(notice["kind"] == "lapsed-offer" for notice in notices)

    recorded_scenario.attest(customer)
    recorded_scenario.give_usd(customer, 20_000 * USD)
    days_later(70)
    bid, loan = post_offers()
    assert portfolio() == (2, 0)

    terminal.ok("auction enforce 1 --amount 0", relayer)

    assert portfolio() == (0, 2)
    assert "has lapsed" in terminal.refused(f"trade take {bid}", holder)
    assert "has lapsed" in terminal.refused(f"share-loan borrow {loan} --dollars 100", holder)

    # The same offers can be posted again, and last until the auction ends.
    post_offers()
    assert portfolio() == (2, 2)
    terminal.ok("auction cure 1 --pay-rest", customer)
    assert portfolio() == (0, 4)


def test_collateral_price__auction_opens__lapses_and_the_borrower_is_told(
    terminal, financed_cluster, recorded_scenario, relayer, holder, customer, kyc_provider
):
    def kinds():
        return {
            notice["kind"] for notice in terminal.json(f"portfolio notices {holder}")["notices"]
        }

    recorded_scenario.attest(customer)
    recorded_scenario.give_usd(customer, 20_000 * USD)
    terms = "--dollars 500 --limit 10 --rate-bps 0 --notice-days 7"
    offer = terminal.json(f"share-loan offer 1 {terms}", customer)["offerId"]
    terminal.ok(f"share-loan admit 1 --borrower {holder}", kyc_provider)
    terminal.ok(f"share-loan borrow {offer} --dollars 100", holder)
    days_later(70)
    terminal.ok("share-loan set-price 1 --price 30 --hours 720", holder)
    assert "lapsed-offer" not in kinds()

    terminal.ok("auction enforce 1 --amount 0", relayer)

    assert "lapsed-offer" in kinds()
    assert "No shares of this loan are for sale" in terminal.refused(
        f"share-loan buy 1 --borrower {holder} --shares 1", customer
    )


def test_pages__a_stranger_leads_the_auction__list_the_bid_and_compare_the_debt_with_it(
    terminal, auctioned_cluster, recorded_scenario, get, customer
):
    recorded_scenario.give_usd(customer, 250_000 * USD)
    terminal.ok("auction bid 1 --amount 250000", customer)

    portfolio, positions, page, loans = get(
        f"/portfolio/{customer}",
        f"/v1/portfolio/{customer}/positions",
        "/cluster/1/loans",
        "/v1/clusters/1/loans",
    )

    assert "holds nothing" not in portfolio.text
    assert "portfolio’s value. $250,000.00" in text_of(portfolio.text)
    assert positions.json()["total"]["currentValueUsd6"] == "0"
    example = EXAMPLES["/v1/portfolio/{address}/positions"]
    assert shape_of(positions.json()["openBids"]) == shape_of(example["openBids"])
    sale_bps = -(-int(loans.json()["debtUsd6"]) * 10_000 // (250_000 * USD))
    shown = text_of(page.text)
    assert f"Debt to sale price {sale_bps / 100:.2f}% of $250,000, the leading bid" in shown
    assert f"(LTV) {loans.json()['loanToValueBps'] / 100:.2f}%" in shown


def test_auction__no_bid_reaches_the_floor__the_keeper_ends_it_and_the_next_is_lower(
    terminal, auctioned_cluster, run_keeper, get
):
    """After a failed auction, the floor falls by a quarter."""

    def notices():
        found = get("/v1/clusters/1/notices")[0].json()["notices"]
        return {notice["kind"]: notice["text"] for notice in found}

    floor = int(terminal.json("auction view 1")["appraisal"]["fairUsd6"])
    page = text_of(get("/cluster/1/auction")[0].text)
    assert f"The floor is {at_least(floor)}" in page
    # A bid that cannot win pays nobody.
    assert "To holders" not in page
    assert "would pay" not in terminal.ok("auction view 1")
    assert f"needs a bid of {at_least(floor)}" in notices()["auction"]
    days_later(30)

    assert terminal.json("auction view 1")["stage"] == "failed"
    assert "a quarter lower" in notices()["failed-auction"]
    assert run_keeper(AuctionTasks)[0] == ["expire-auction"]
    assert int(terminal.json("auction view 1")["appraisal"]["fairUsd6"]) == floor - floor // 4
    assert f"floor is {at_least(floor - floor // 4)}" in notices()["failed-auction"]


def test_portfolio__auction_has_failed__has_one_book_value_before_and_after_its_closing(
    terminal, auctioned_cluster, holder
):
    def book_values():
        view = terminal.json(f"portfolio view {holder}")
        (shares,) = (row for row in view["positions"] if row["kind"] == "shares")
        return int(shares["bookUsd6"]), int(shares["currentValueUsd6"])

    running, _ = book_values()
    days_later(30)
    failed, current = book_values()
    terminal.ok("auction close 1")

    assert failed < 0.75 * running
    assert book_values() == pytest.approx((failed, current), rel=1e-4)


def test_enforce_and_bid__in_the_wrong_stage__are_refused(terminal, auctioned_cluster, holder):
    """Bidding lasts 30 days."""
    assert "already opened" in terminal.refused("auction enforce 1 --amount 250000", holder)
    days_later(30)
    assert "nobody can bid now" in terminal.refused("auction bid 1 --amount 250000", holder)


def test_page__next_floor_is_below_the_debt__says_that_holders_would_get_nothing(
    terminal, auctioned_cluster, get, relayer
):
    """The floors are about $216,000, $162,000, $122,000 and $91,000. The debt is over $100,000."""
    assert "pays holders nothing" not in get("/cluster/1")[0].text

    for _ in range(2):
        days_later(30)
        terminal.ok("auction close 1")
        terminal.ok("auction enforce 1 --amount 0", relayer)

    assert "pays holders nothing" in get("/cluster/1")[0].text


def test_auction__default_is_cured__expires_and_the_bid_is_withdrawn(
    terminal, auctioned_cluster, recorded_scenario, run_keeper, relayer, issuer
):
    """The lender, `relayer`, has bid $50,000."""
    recorded_scenario.give_usd(issuer, 110_000 * USD)
    cure = int(terminal.json("auction view 1")["appraisal"]["cureUsd6"])
    assert cure < 12_000 * USD  # A cure costs far less than the loan of $100,000.
    terminal.ok(f"loan repay 1 --amount {cure // USD}", issuer)

    sent, warnings = run_keeper(AuctionTasks)
    assert sent == ["expire-auction"]
    assert "default is cured" in warnings
    assert f"$50,000.00 paid to {relayer}" in terminal.ok("auction withdraw 1", relayer)
    assert "no losing bid" in terminal.ok("auction withdraw 1", relayer)


def test_withdraw__the_bidder_was_recovered__pays_its_new_wallet(
    terminal, auctioned_cluster, recorded_scenario, relayer, holder, customer, transfer_agent
):
    recorded_scenario.give_usd(holder, 250_000 * USD)
    terminal.ok("auction bid 1 --amount 250000", holder)
    recover_wallet(recorded_scenario, relayer, customer, agent=transfer_agent)

    assert f"$50,000.00 paid to {customer}" in terminal.ok("auction withdraw 1", customer)


@pytest.mark.parametrize("is_sold", [True, False])
def test_close_and_withdraw__keeper_is_first__succeed(
    terminal, auctioned_cluster, recorded_scenario, relayer, holder, is_sold
):
    """Whether or not the cluster is sold, the lender gets back its bid of $50,000."""
    if is_sold:
        recorded_scenario.give_usd(holder, 250_000 * USD)
        terminal.ok("auction bid 1 --amount 250000", holder)
    days_later(31)
    if is_sold:
        terminal.run_behind_keeper("auction close 1")
        days_later(1)

    terminal.run_behind_keeper("auction close 1")
    terminal.run_behind_keeper("auction withdraw 1", relayer)

    assert recorded_scenario.system.stablecoin.balanceOf(relayer) == 50_000 * USD


@pytest.mark.parametrize("event", ["Auction.AuctionOpened", "Vehicle.ClusterWoundUp"])
def test_sold_cluster__node_omits_an_event__names_the_cause(
    terminal, auctioned_cluster, recorded_scenario, holder, event
):
    recorded_scenario.give_usd(holder, 250_000 * USD)
    terminal.ok("auction bid 1 --amount 250000", holder)
    days_later(31)
    call_last(terminal)
    terminal.ok("auction close 1")

    with omitting(event):
        assert "try another node" in terminal.refused("auction withdraw 1", holder)


def test_statement__loan_came_by_transfer_and_stays_unpaid__shows_the_loss(
    terminal, auctioned_cluster, recorded_scenario, deployment, relayer, customer
):
    """`customer` gets a quarter of the $100,000 loan, and has never paid for anything. The fourth
    auction's floor is below the debt."""
    recorded_scenario.attest(customer)
    loan = auctioned_cluster.facility
    loan.transfer(customer, 25_000 * USD, sender=relayer)
    recorded_scenario.give_usd(relayer, 95_000 * USD)
    for amount in (0, 0, 95_000):
        days_later(31)
        terminal.ok("auction close 1")
        terminal.ok(f"auction enforce 1 --amount {amount}", relayer)
    days_later(31)
    call_last(terminal)
    terminal.ok("auction close 1")

    years = asyncio.run(statements_of(deployment, customer))

    lost_usd6 = sum(loss.amount_usd6 for year in years for loss in year.losses)
    assert 0 < lost_usd6 == pytest.approx(loan.loan().principalUsd6 / 4, abs=1)


def test_close__cluster_has_a_reserve__says_when_it_is_paid_out(
    terminal, financed_cluster, recorded_scenario, relayer
):
    """The loan is in default after 70 days, and its auction runs for 30."""
    recorded_scenario.give_usd(relayer, 260_000 * USD)
    terminal.ok("income pay 1 --dollars 10000", relayer)
    terminal.ok("income distribute 1")
    reserve = dollars(recorded_scenario.system.waterfall.state(1).reserveAssigned)
    days_later(70)
    terminal.ok("auction enforce 1 --amount 250000", relayer)
    days_later(31)
    call_last(terminal)

    for line in "auction close 1", "cluster view 1":
        assert f"Its reserve of {reserve} is still to be paid out" in text_of(terminal.ok(line))


def test_is_still_due__somebody_else_has_ended_the_auction__drops_the_task(
    terminal, auctioned_cluster, record, keeper
):
    days_later(30)

    async def check_twice(platform):
        finder = AuctionTasks(task_context(platform.client, platform.deployment, keeper))
        await finder.poll()
        (task,) = await finder.due()
        assert await finder.is_still_due(task)
        await asyncio.to_thread(terminal.ok, "auction close 1")
        assert not await finder.is_still_due(task)

    record.read(check_twice)


def test_keeper__income_is_paused__closes_a_day_after_the_pause(
    financed_cluster, recorded_scenario, run_keeper, relayer, guardian
):
    """The loan is in default after 70 days, and its auction runs for 30."""
    auction = instance("Auction", financed_cluster.raised.vehicle.auction())
    days_later(70)
    recorded_scenario.give_usd(relayer, 225_000 * USD)
    recorded_scenario.system.stablecoin.approve(auction, 225_000 * USD, sender=relayer)
    auction.enforce(financed_cluster.facility, 225_000 * USD, sender=relayer)
    days_later(29)
    auction.callLast(sender=relayer)
    days_later(1)

    # Income is paused for two days, just as the keeper is about to close.
    pause = partial(recorded_scenario.system.waterfall.pauseInflow, 2 * DAY, sender=guardian)
    assert run_keeper(AuctionTasks, meanwhile=pause)[0] == []

    # The pause is over, but the auction is held for one more day.
    days_later(2)
    sent, warnings = run_keeper(AuctionTasks)
    assert sent == []
    assert run_keeper.metric("auction_held") == 1
    assert "the platform paused incoming payments" in warnings

    # The pause has used up the time for closing, so the keeper calls again.
    days_later(1)
    assert run_keeper(AuctionTasks)[0] == ["last-call"]
    days_later(1)
    assert run_keeper(AuctionTasks)[0] == ["close-auction"]
    assert run_keeper.metric("auction_held") == 0
