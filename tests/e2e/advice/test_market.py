"""Makers, borrowers and lenders hear what happens to their offers and loans, in time to act."""

import json
import re
from decimal import Decimal

from tests.support.servers.inboxes import Webhook

HOLDER, LENDER, BIDDER, SELLER = (f"TEST::{n}" for n in range(1, 5))
USD = 10**6


def open_cluster(story):
    """Eight GPUs have earned for two days. HOLDER and SELLER have 400 shares of $100 each."""
    story.cast(holder=HOLDER, lender=LENDER, bidder=BIDDER, seller=SELLER)
    holders = {HOLDER: 400, SELLER: 400}
    story.platform.create_cluster(
        "Harbor", "HAR", gpus=8, model="H100", holders=holders, share_price=100
    ).send()
    story.platform.simulate(1, 2, utilisation=0.8, rent=2)


def borrow(story, dollars):
    """HOLDER borrows half of what LENDER offers, against all its shares."""
    terms = f"--dollars {2 * dollars} --limit {dollars / 400} --rate-bps 1000 --notice-days 7"
    review = story.send(f"share-loan offer 1 {terms} --hours 720", LENDER)
    assert "Limit above" not in review
    story.send(f"share-loan admit 1 --borrower {HOLDER}", "TEST::0")
    (offer,) = story.platform.share_loans(1).offers
    return story.send(f"share-loan borrow {offer.offer_id} --dollars {dollars}", HOLDER)


def portfolio(story, account):
    return json.loads(story.output("portfolio view --json", account))


def test_advice__bid_in_a_cluster_that_goes_dark__leads_to_its_cancellation(story):
    platform = story.platform
    open_cluster(story)
    story.send("trade buy 1 --shares 400 --price 95 --hours 720", BIDDER)
    held = portfolio(story, BIDDER)
    assert [(row["kind"], int(row["leftUsd6"])) for row in held["openOffers"]] == [
        ("buy", 400 * 95 * USD)
    ]
    assert int(held["total"]["currentValueUsd6"]) == 0

    with Webhook() as hook:
        for shares in (1, 2):
            story.send(f"trade sell 1 --shares {shares} --again", SELLER)
            story.send(f"watch {BIDDER} --once --notify {hook.url} --state watch.json")
    assert hook.titles.count("Cluster 1: Your offer was taken") == 1
    story.stage("the bid is partly taken", is_healthy=True)
    fill = story.notice(BIDDER, "filled-offer")
    assert "You bought 3 shares at $95.00, for $285.00." in fill.text
    assert fill.deadline is None
    assert "filled-offer" not in story.kinds(SELLER)

    platform.simulate(1, 2, uptime=0, utilisation=0, rent=2)
    story.stage("the GPUs are down")
    assert "buy 397 shares at $95.00" in story.notice(BIDDER, "open-offer").text

    story.follow(BIDDER, "open-offer")
    platform.simulate(1, 6, uptime=0, utilisation=0, rent=2)
    story.stage("the bid is cancelled, and its trades are a week old")
    assert not story.kinds(BIDDER) & {"open-offer", "filled-offer"}
    assert portfolio(story, BIDDER)["openOffers"] == []


def test_advice__called_loan__leads_a_bidder_to_the_collateral(story):
    platform = story.platform
    open_cluster(story)
    assert "As collateral, the shares are worth $" in borrow(story, 24_000)
    story.stage("the loan is running", is_healthy=True)
    assert "You lent $24,000.00" in story.notice(LENDER, "drawn-loan").text

    story.send(f"share-loan call 1 --borrower {HOLDER}", LENDER)
    story.send("trade buy 1 --shares 400 --price 95 --hours 720", BIDDER)
    story.send("trade sell 1 --shares 100 --price 99 --hours 720", SELLER)
    story.stage("the loan is called")
    assert "starting at $360.00 per share" in story.notice(HOLDER, "called-loan").text

    platform.simulate(1, 7, utilisation=0.8, rent=2)
    story.skip_to(story.notice(HOLDER, "called-loan").deadline)
    story.stage("the auction begins")
    assert "now at $360.00 per share" in story.notice(HOLDER, "called-loan").text
    assert "cheaper-collateral" not in story.kinds(BIDDER)
    assert "drawn-loan" not in story.kinds(LENDER)

    platform.simulate(1, 2, utilisation=0.8, rent=2)
    story.stage("no keeper lowers the price")
    assert "now to $288.00" in story.notice(LENDER, "stalled-auction").text
    story.follow(LENDER, "stalled-auction")

    story.send("share-loan set-price 1 --price 95", HOLDER)
    story.stage("the borrower asks what is bid")
    assert "cheaper-collateral" in story.kinds(BIDDER)
    assert "stalled-auction" not in story.kinds(LENDER)

    story.send("share-loan set-price 1 --price 90", HOLDER)
    story.stage("the borrower asks less than the bid")
    assert "now at $90.00 per share" in story.notice(HOLDER, "called-loan").text
    review = story.review("trade buy 1 --shares 50", BIDDER)
    assert "collateral at $90.00 each, instead of $99.00" in review
    assert "In total you buy 50 shares for $4,950.00" in review

    story.follow(BIDDER, "cheaper-collateral")
    story.stage("the collateral is sold")
    assert "called-loan" not in story.kinds(HOLDER)
    sold = story.notice(HOLDER, "sold-collateral")
    assert (sold.weight, sold.deadline) == ("warning", None)
    lost, kept = map(Decimal, re.findall(r"([\d.]+) shares", sold.text))
    assert lost + kept == 400
    assert "at $90.00 per share. The loan is repaid" in sold.text
