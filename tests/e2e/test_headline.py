"""The headline return stays within two points when nothing economic changes.

`RACKSTREAM_HEADLINE_SEED` draws another deal.
"""

import os
from datetime import timedelta
from random import Random

import pytest

import rackstream
from rackstream.own.income import advance_payments
from tests.e2e.test_simulate import run
from tests.support.features.deal_files import write_deal

DRAW = Random(os.environ.get("RACKSTREAM_HEADLINE_SEED", "0"))
RENT = DRAW.randrange(160, 230) / 100
FIRST_PART = DRAW.randrange(20, 80) / 100
LOAN = {"shortestTerm": DRAW.randrange(90, 121), "maxRate": f"{DRAW.randrange(8, 15)}%"}
DAYS = 32
MODELS = {"PLAIN": "H100", "RENAMED": "H800", "SPLIT": "H100", "LEASED": "H100"}


def headline(outlook):
    return outlook.cases[1].return_bps


def within_two_points(outlook):
    return pytest.approx(headline(outlook), abs=200)


@pytest.fixture(scope="module")
def platform():
    """Four fully busy clusters earn the same rent: three by invoice, and one from a lease that
    nobody has settled."""
    with rackstream.local(quiet=True) as platform:
        for symbol, model in MODELS.items():
            spec = {
                "pricePaid": "$280,000",
                "reserveTarget": "$56,000",
                "maxPower": "700 W",
                "idlePower": "90 W",
                "contractedRate": "$0.32/GPU-hour",
            }
            platform.create_cluster(symbol, symbol, gpus=8, model=model, spec=spec).send()
        platform.fund("TEST::2", 1_000_000)
        lease(platform, "LEASED", end_fee=0)
        platform.simulate(list(MODELS), DAYS, utilisation=1, revenue=0)
        last_day = platform.advance(seconds=1).date() - timedelta(days=1)
        period = {"first_day": last_day - timedelta(days=29), "last_day": last_day}
        parts = [("PLAIN", 1), ("RENAMED", 1), ("SPLIT", FIRST_PART), ("SPLIT", 1 - FIRST_PART)]
        for symbol, part in parts:
            platform.pay(symbol, round(part * RENT * 8 * 24 * 30, 2), **period).send()
        yield platform


def lease(platform, symbol, end_fee):
    terms = f"--gpus 8 --price {RENT} --hours 8760 --end-fee {end_fee}"
    run(platform, f"lease offer {symbol} {terms} --account TEST::0 --yes")
    with platform.as_account("TEST::2") as lessee:
        lessee.rent(platform.leases().offers[0], 8, 8_760).send()


def terms_of_purchase(platform, symbol):
    with platform.as_account("TEST::2") as buyer:
        return " ".join(buyer.buy(symbol, 10, price=100).terms)


@pytest.mark.parametrize("symbol", ["RENAMED", "SPLIT", "LEASED"])
def test_headline__the_same_business_in_another_form__stays(platform, symbol):
    assert headline(platform.outlook(symbol)) == within_two_points(platform.outlook("PLAIN"))


def test_headline__weeks_of_a_lease_are_settled_at_once__stays(platform):
    before = platform.outlook("LEASED")

    run(platform, "lease settle 1 --overdue --account TEST::0 --yes")

    assert headline(platform.outlook("LEASED")) == within_two_points(before)


def test_headline__a_year_is_booked_and_cancelled_for_a_fee__stays(platform):
    before = platform.outlook("PLAIN")

    lease(platform, "PLAIN", end_fee=10)
    run(platform, "lease end 2 --account TEST::2 --yes")

    after = platform.outlook("PLAIN")
    assert headline(after) == within_two_points(before)
    assert any(note.startswith("One-off payments of $1") for note in after.notes)


def test_headline__rent_is_paid_a_year_ahead__falls_and_orders_say_until_when(
    platform, monkeypatch
):
    """`pay` refuses such an advance, but the contract takes it from any other program."""
    monkeypatch.setattr(advance_payments, "_MAX_DAYS_AHEAD", 365)
    before = platform.outlook("SPLIT")
    today = platform.advance(seconds=1).date()
    last_day = today + timedelta(days=364)

    platform.pay("SPLIT", RENT * 8 * 24 * 365, first_day=today, last_day=last_day).send()

    assert headline(platform.outlook("SPLIT")) < headline(before) - 500
    terms = terms_of_purchase(platform, "SPLIT")
    assert f"Expect little or no rent until {last_day:%-d %b %Y}." in terms


def test_headline__a_flat_fee_meets_quiet_days__is_a_labelled_range_everywhere(platform):
    before = platform.outlook("RENAMED")

    platform.simulate("RENAMED", 8, utilisation=0.3, revenue=0)

    after = platform.outlook("RENAMED")
    assert after.labels == ["Uneven revenue"]
    assert after.uneven_returns_bps == [headline(after), within_two_points(before)]
    assert platform.cluster("RENAMED").return_labels == after.labels
    assert "Uneven revenue" in terms_of_purchase(platform, "RENAMED")
    assert "(uneven" in run(platform, "cluster list")


def test_headline__a_file_with_too_long_a_loan_goes_live__stays_and_orders_warn(platform, tmp_path):
    path = write_deal(tmp_path, forecast={"price": RENT}, loan=LOAN, spec={"reserveShare": "0%"})

    platform.create_cluster(file=path, holders={"TEST::1": 1_100}).send()

    live = platform.outlook("SPV")
    assert headline(live) == within_two_points(rackstream.outlook(path))
    assert live.labels == ["Lenders may be left unpaid"]
    with platform.as_account("TEST::2") as buyer:
        assert "Lenders may be left unpaid" in " ".join(buyer.buy("SPV", 10, price=100).warnings)
