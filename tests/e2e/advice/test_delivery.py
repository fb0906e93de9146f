"""Every party's advice works while GPUs come late, in part, or never. No keeper runs."""

import re
from pathlib import Path

import pytest

from rackstream.chain.record import local_urls
from rackstream.library.shortcuts.hours import AGENT
from tests.e2e.advice.story import DAY

REGISTRAR, SPONSOR, TRUSTEE, SUPPLIER, HOLDER, SMALL_HOLDER = (f"TEST::{n}" for n in range(6))
TERMS = """
name = "Twelve"
symbol = "TWELVE"
authorisedShares = 7200

[spec]
gpuModel = "H100-SXM5-80GB"
gpuCount = 12
region = "unnamed"
maxPower = "700 W"
idlePower = "90 W"
pue = 1.95
tariff = "$0.10/kWh"
contractedRate = "$0.32/GPU-hour"
pricePaid = "$360,000"
life = "5 years"
reserveShare = "10%"
reserveTarget = "$56,000"

[forecast]
price = "$2.60/GPU-hour"
utilisation = "70%"

[offering]
price = "$50"
softCap = 4800
hardCap = 7200
closesAt = "{closes_at}"
deliverBy = "{deliver_by}"
onOrder = "30%"
prospectus = "prospectus.pdf"
payee = "{supplier}"
operator = "{sponsor}"
transferAgent = "{sponsor}"

[[loans]]
rank = 1
maxPrincipal = "$120,000"
maxRate = "12%"
"""


@pytest.fixture
def offered(story):
    """Subscriptions close in 5 days, and delivery is due 20 days later. 24 shares are taken."""
    story.cast(
        sponsor=SPONSOR,
        trustee=TRUSTEE,
        supplier=SUPPLIER,
        holder=HOLDER,
        small_holder=SMALL_HOLDER,
    )
    terms = TERMS.format(
        closes_at=story.date(days_ahead=5),
        deliver_by=story.date(days_ahead=25),
        supplier=story.platform.as_account(SUPPLIER).address,
        sponsor=story.platform.as_account(SPONSOR).address,
    )
    Path("cluster.toml").write_text(terms)
    Path("prospectus.pdf").write_text("Twelve GPUs")
    list_gpus(story, 12)
    offices = f"--sponsor {SPONSOR} --trustee {TRUSTEE}"
    story.send(f"offering create --file cluster.toml {offices}", REGISTRAR)
    story.follow(SPONSOR, "terms-due")
    story.follow(REGISTRAR, "opening-due")
    story.send("offering subscribe 1 --shares 24", SMALL_HOLDER)


@pytest.fixture
def sold(story, offered):
    """6,000 shares have raised $300,000, and the supplier has its advance of $90,000."""
    story.send("offering subscribe 1 --shares 5976", HOLDER)
    story.platform.advance(days=5)
    story.follow(SPONSOR, "allotment-due")
    assert "$90,000.00 paid" in story.follow(SUPPLIER, "payment-due")


def list_gpus(story, count):
    Path("uuids.txt").write_text("\n".join(f"GPU-{number}" for number in range(count)))
    Path("gpus.json").unlink(missing_ok=True)
    story.send(f"agent manifest --cluster 1 --agent {AGENT} --list uuids.txt --since 2020-01-01")


def register_gpus(story, count):
    list_gpus(story, count)
    reporter = local_urls.load(story.platform.deployments).reporters[0]
    return story.send(f"cluster spec schedule 1 --gpus gpus.json --reporter {reporter}", TRUSTEE)


def go_live(story, *, gpus):
    """Go live a day before the delivery date, which moves that date by 30 days."""
    register_gpus(story, gpus)
    story.stage("the GPUs are registered")
    story.skip_to(story.notice(SUPPLIER, "delivery-due").deadline - DAY)
    story.stage("the last day")
    assert "Warning" not in story.follow(TRUSTEE, "go-live-due")


@pytest.mark.usefixtures("sold")
def test_advice__late_delivery__postpones_it_and_pays_the_supplier(story):
    platform = story.platform
    story.stage("delivery is due")
    due_at = story.notice(SUPPLIER, "delivery-due").deadline
    story.skip_to(story.notice(SUPPLIER, "postponement-due").deadline - DAY // 4)
    assert "too late" not in story.follow(SPONSOR, "postponement-due")
    story.stage("the sponsor asks on the last day")
    assert story.notice(TRUSTEE, "consent-due").deadline == due_at
    story.follow(TRUSTEE, "consent-due")
    story.approve_request(HOLDER, lambda days: platform.advance(days=days))
    story.follow(SPONSOR, "execution-due")

    go_live(story, gpus=12)
    platform.simulate(1, days=7, rent=2.6)
    story.stage("the test is over", is_healthy=True)
    assert "The present test is over" in story.send("offering view 1")
    assert "$210,000.00 paid" in story.follow(SUPPLIER, "acceptance-due")

    story.stage("a loan must pay the rest", is_healthy=True)
    assert "--principal 60000" in story.notice(SPONSOR, "loan-due").command
    assert "--grace-days to 120" in story.follow(SPONSOR, "loan-due")


@pytest.mark.usefixtures("sold")
def test_advice__partial_delivery__names_the_late_batch_and_the_loss(story):
    platform = story.platform
    go_live(story, gpus=7)
    platform.simulate(1, days=9, rent=2.6)
    list_gpus(story, 12)
    story.stage("the first batch is tested")
    assert "awaits 5 more GPUs" in story.notice(TRUSTEE, "gpus-due").text
    assert "registers 5 more GPUs" in story.follow(SUPPLIER, "acceptance-due")
    assert "7 of 12 GPUs run" in story.send("cluster outlook 1")

    platform.simulate(1, days=7, rent=2.6)
    with platform.branch():
        platform.advance(hours=3)
        story.stage("the last day to register the second batch")
        assert story.notice(TRUSTEE, "gpus-due").deadline < story.now + DAY
        assert "too late" not in register_gpus(story, 12)
        platform.simulate(1, days=7, rent=2.6)
        platform.advance(hours=3)
        story.stage("the second batch has joined")
        assert story.notice(SUPPLIER, "acceptance-due").deadline < story.now + DAY
        story.follow(SUPPLIER, "acceptance-due")
        platform.simulate(1, days=7, rent=2.6)
        assert "$87,500.00 paid" in story.follow(SUPPLIER, "acceptance-due")

    platform.simulate(1, days=2, rent=2.6)
    with platform.branch():
        assert "That is too late" in register_gpus(story, 12)
    story.stage("the second batch is late")
    assert "gpus-due" not in story.kinds(TRUSTEE)
    assert "That is too late" in story.notice(SUPPLIER, "acceptance-due").text

    platform.simulate(1, days=14, rent=2.6)
    story.stage("five GPUs are missing for good")
    # Of $1,200, five twelfths bought nothing: 70 % of that is refunded.
    assert "$350.00 back, and lose $150.00" in story.notice(SMALL_HOLDER, "short-delivery").text
    assert story.losses(SMALL_HOLDER) == [150]
    assert "delivered in part" in story.send("offering list")
    assert "$35.41" in story.send("cluster outlook 1")
    sale = "trade sell 1 --shares 1 --price 40"
    assert "offering pay-supplier" in story.review(sale, HOLDER)
    story.follow(HOLDER, "short-delivery")
    story.send(sale, HOLDER)


@pytest.mark.usefixtures("sold")
def test_advice__failed_delivery__is_a_loss_until_the_supplier_returns_it(story):
    platform = story.platform
    platform.advance(days=13)
    said = story.send("consent request 1 --deliver-by DATE", SPONSOR)
    assert "comes too late" in said
    story.stage("a request comes too late")
    proposal = re.search(r"`(rackstream vote propose .*?)`", said)[1]
    assert "comes too late" in story.send(proposal, HOLDER)

    platform.advance(days=8)
    story.stage("the offering has failed")
    assert story.kinds(TRUSTEE) == story.kinds(SPONSOR) == {"failed-offering"}
    assert story.losses(SMALL_HOLDER) == [360]
    assert "$360 lost advance" in story.send("portfolio view", SMALL_HOLDER)

    assert "the supplier keeps $0.00" in story.follow(SUPPLIER, "failed-offering")
    assert story.losses(SMALL_HOLDER) == []
    platform.advance(days=7)
    assert not platform.notices(SUPPLIER)


@pytest.mark.usefixtures("offered")
def test_advice__too_few_subscriptions__tells_the_sponsor_before_and_after(story):
    story.stage("the offering is open", is_healthy=True)
    assert story.notice(SMALL_HOLDER, "withdrawal").action == "Withdraw"
    story.skip_to(story.notice(SPONSOR, "undersubscribed").deadline - DAY)
    assert "Subscribe to 1 share" in story.review("offering subscribe 1 --shares 1", HOLDER)

    story.platform.advance(days=2)
    story.stage("the offering has failed")
    assert story.notice(SPONSOR, "failed-offering").weight == "info"
