"""Every party's advice works while an owner repays, refinances or defaults on its loans."""

import json
import re
import tomllib
from pathlib import Path

from tests.e2e.advice.story import DAY
from tests.support.servers.inboxes import Webhook

OWNER, SENIOR, JUNIOR, HOLDER, SMALL_HOLDER, BIDDER = (f"TEST::{n}" for n in range(1, 7))
TRUSTEE = "TEST::61"
USD = 10**6
MONTHLY_INVOICE = 9_677
SENIOR_LOAN = {"rank": 1, "maxPrincipal": "$75,000", "maxRate": "11%", "refinanceable": True}
JUNIOR_LOAN = {"rank": 2, "maxPrincipal": "$25,000", "maxRate": "17%"}


def borrow(story, loans):
    """The owner of 16 GPUs borrows without a prospectus, and sells 700 of its 1,760 shares."""
    story.cast(owner=OWNER, trustee=TRUSTEE, holder=HOLDER, senior=SENIOR)
    template = "cluster template --gpu A100 --count 16 --owned --value 176000 --age '30 months'"
    document = tomllib.loads(story.output(template))
    document["loans"] = [loan | {"shortestTerm": "25 periods"} for loan in loans.values()]
    Path("cluster.json").write_text(json.dumps(document))
    order = story.platform.create_cluster(file="cluster.json", issuer=OWNER, lenders=list(loans))
    assert "No prospectus" in " ".join(order.terms)
    order.send()
    story.send("trade sell 1 --shares 710 --price 43", OWNER)
    assert "No prospectus" in story.send("trade buy 1 --shares 700", HOLDER)


def pledge(story):
    """SMALL_HOLDER buys ten shares, and borrows $100 from BIDDER against five of them."""
    story.cast(bidder=BIDDER, small_holder=SMALL_HOLDER)
    story.send("trade buy 1 --shares 10", SMALL_HOLDER)
    story.send("share-loan offer 1 --dollars 100 --limit 20 --rate-bps 900 --notice-days 7", BIDDER)
    story.send(f"share-loan admit 1 --borrower {SMALL_HOLDER}", "TEST::0")
    (offer,) = story.platform.share_loans(1).offers
    story.send(f"share-loan borrow {offer.offer_id} --dollars 100", SMALL_HOLDER)


def test_advice__monthly_invoices__is_calm_until_one_is_missing(story):
    platform = story.platform
    borrow(story, {SENIOR: SENIOR_LOAN})
    # The cluster has gone live ten days before the month ends.
    for days in (10, 30):
        platform.simulate(1, days=days - 1, revenue=0)
        story.stage(f"the day before the invoice for {days} days", is_healthy=True)
        platform.simulate(1, days=1, revenue=MONTHLY_INVOICE * days // 30)

    platform.simulate(1, days=3, revenue=0)
    story.stage("three days after an invoice", is_healthy=True)
    assert "waiting-loan" in story.kinds(SENIOR)
    assert "awaits income" in story.send("loan list")
    with Webhook() as hook:
        story.send(f"watch {SENIOR} --once --notify {hook.url} --state watch.json")
    assert "Cluster 1: Money waiting" in hook.titles
    assert "Cluster 1: Loan awaits income" not in hook.titles

    platform.simulate(1, days=34, revenue=0)
    platform.pay(1, MONTHLY_INVOICE, first_day=story.date(days_ahead=0)).send()
    story.stage("an invoice comes a week late")
    assert story.notice(SENIOR, "late-loan").weight == "warning"

    # Without a keeper, the loan must still book its part.
    booking = "rackstream loan claim 1"
    assert booking in story.send("income distribute 1", HOLDER)
    assert booking in story.send("loan view 1")
    story.send(booking, HOLDER)
    assert booking not in story.send("loan view 1")


def test_advice__default_with_two_loans__leads_the_junior_lender_to_a_sale(story):
    platform = story.platform
    story.cast(junior=JUNIOR)
    borrow(story, {SENIOR: SENIOR_LOAN, JUNIOR: JUNIOR_LOAN})
    pledge(story)
    platform.simulate(1, days=3, revenue=400)
    story.stage("daily income", is_healthy=True)

    platform.advance(days=62)
    story.send("loan repay 1 --loan 1 --amount 3000", OWNER)
    story.stage("only the junior loan is in default")
    assert story.notice(TRUSTEE, "default").weight == "info"
    assert "vote propose" in story.notice(HOLDER, "outage").command
    assert "cannot force a sale for loan 3" in story.review("auction enforce 1 --amount 0", SENIOR)
    first_bid = int(story.notice(JUNIOR, "default").command.split()[-1])
    assert f"Bid ${first_bid:,}" in story.review("auction enforce 1 --amount 0", JUNIOR)
    assert "no terms of sale" in story.follow(JUNIOR, "default")

    platform.advance(days=31)
    story.stage("no bid has reached the floor")
    assert "The next floor is lower, if" in story.follow(JUNIOR, "failed-auction")
    story.stage("the failed auction is closed")
    story.follow(JUNIOR, "money-waiting")

    # The floor rises again after its deadline, but the loan's value does not.
    worth_usd6 = platform.portfolio(JUNIOR).total.current_value_usd6
    with platform.branch():
        story.skip_to(story.notice(JUNIOR, "failed-auction").deadline + DAY)
        assert platform.portfolio(JUNIOR).total.current_value_usd6 <= worth_usd6 < 25_000 * USD

    story.follow(JUNIOR, "failed-auction")
    assert "no terms of sale" in story.send("auction bid 1 --amount 93000", BIDDER)
    story.stage("the junior lender is outbid")
    platform.advance(days=31)
    story.stage("bidding has ended")
    with platform.branch():
        story.skip_to(story.notice(BIDDER, "auction").deadline + 1)
        story.stage("nobody has closed the sale")
        assert "can withdraw $93,000.00" in story.follow(BIDDER, "lapsed-bid")

    assert "The last call is made" in story.follow(JUNIOR, "auction")
    story.stage("the last call runs")
    platform.advance(days=1)
    story.follow(JUNIOR, "auction")
    story.send("share-loan repay 1", SMALL_HOLDER)
    story.stage("sold, with the collateral of a repaid loan")
    story.follow(JUNIOR, "money-waiting")
    unpaid = re.search(
        r"Loan 3 has ended with (\S+ of principal unpaid)", story.notice(JUNIOR, "sold").text
    )[1]
    assert f"ended, {unpaid}" in story.send("loan list")
    assert platform.as_account(BIDDER).address in story.notice(TRUSTEE, "sold").text

    # The owner paid about a dollar for all shares.
    (loss,) = story.losses(OWNER)
    assert 0 < loss < 1
    platform.advance(days=8)
    assert not platform.notices(TRUSTEE)


def test_advice__refinancing__follows_the_new_loan(story):
    platform = story.platform
    new_lender = JUNIOR
    story.cast(new_lender=new_lender)
    borrow(story, {SENIOR: SENIOR_LOAN})
    pledge(story)
    story.send("vote delegate 1", SMALL_HOLDER)

    def earn(days):
        platform.simulate(1, days=days, revenue=322)

    earn(3)
    story.send("loan refinance 1 --rate-bps 800 --periods 25 --lend-until DATE", OWNER)
    story.stage("the owner asks")
    story.follow(TRUSTEE, "consent-due")
    story.approve_request(HOLDER, earn)
    story.follow(OWNER, "execution-due")
    assert "Loan 2 is open" in story.review("loan fund 1 --total 75000", new_lender)
    lent = json.loads(story.output("loan fund 1 --loan 2 --total 75000 --json", new_lender))
    earn(3)
    story.stage("refinanced", is_healthy=True)

    loans = json.loads(story.output("loan view 1 --json"))
    assert lent["lentUsd6"] == loans["loans"][1]["lentUsd6"] != str(75_000 * USD)
    assert loans["coverage"]["since"] > story.now - 4 * DAY
    said = story.send("loan repay 1 --total 5000", OWNER)
    assert "nothing sent" in said
    assert "Loan 2 is owed" in said
