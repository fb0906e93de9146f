"""Three clusters earn exactly their forecast, $302.40 a day, and are paid in different ways."""

from datetime import timedelta

import pytest

import rackstream
from rackstream.domain.errors import Conflict

USD = 10**6
MONTH = 9_072
FORECAST = {"rent": 2.10, "utilisation": 0.75}
RENTS = {"LATE": 0, "SWITCH": 0, "DAILY": 2.10}


@pytest.fixture(scope="module")
def platform():
    with rackstream.local(quiet=True, long_run=True) as platform:
        yield platform


def create(platform, symbol, **terms):
    deal = {"gpus": 8, "model": "H100", "holders": {"TEST::1": 2_400}, "share_price": 100}
    platform.create_cluster(symbol, symbol, **deal, **terms).send()


def status(platform, symbol):
    return platform.cluster(symbol).payers.income_status


def test_estimates__late_invoices_a_prepayment_and_insurance__show_the_true_rent(platform):
    """Three clusters each earn their forecast. LATE pays monthly invoices late, SWITCH changes to a
    prepayment, and DAILY is paid every day."""

    def run(days):
        return platform.simulate(list(RENTS), days, utilisation=0.75, rent=RENTS)

    def pay_month(number):
        first = start + timedelta(30 * number)
        platform.pay("LATE", MONTH, first_day=first, last_day=first + timedelta(29)).send()

    loan = {"lender": "TEST::2", "dollars": 20_000, "rate": "11%", "months": 48}
    create(platform, "LATE", forecast=FORECAST)
    create(platform, "SWITCH", forecast=FORECAST)
    create(platform, "DAILY", forecast=FORECAST, loans=[loan])
    # Begin ten minutes before midnight, so that simulated days match the invoices' dates.
    now = platform.advance(seconds=1)
    platform.advance(seconds=2 * 86_400 - now.timestamp() % 86_400 - 600)
    start = now.date() + timedelta(2)

    run(30)
    assert platform.outlook("LATE").basis == "forecast"
    platform.pay("SWITCH", MONTH).send()
    platform.prepay("SWITCH", 12 * MONTH, days=360).send()
    run(30)
    assert not platform.outlook("LATE").cases
    assert status(platform, "LATE").state == "no-income"
    # LATE pays each month 30 days after its end: on days 60 and 90.
    pay_month(0)
    run(30)
    pay_month(1)
    # DAILY gets two insurance payments. Neither counts as rent, though only one is marked.
    # Its loan must be repaid first.
    with pytest.raises(Conflict, match=r"repay_loan\(3, '9000.00', loan=1\)"):
        platform.pay("DAILY", 9_000, ref="claim", one_off=True)
    platform.fund("TEST::0", 20_000)
    platform.repay_loan("DAILY", "20000.00", loan=1).send()
    platform.pay("DAILY", 9_000, ref="claim", one_off=True).send()
    assert not platform.pay("DAILY", 9_000, ref="claim").send().transactions
    unmarked = platform.pay("DAILY", 260_000)
    assert "mark it with one_off=True" in str(unmarked)
    unmarked.send()
    run(20)

    clusters = {symbol: platform.cluster(symbol) for symbol in RENTS}
    for cluster in clusters.values():
        assert cluster.forecast.rent_usd6 == pytest.approx(2.10 * USD, abs=100)
        assert "within 5%" in cluster.forecast.verdict
        assert "unpaid-hours" not in [notice.kind for notice in cluster.notices]
        assert cluster.income_per_day_usd6 < MONTH * USD / 30
    late, switch, _ = clusters.values()
    assert late.income_per_day_usd6 == pytest.approx(switch.income_per_day_usd6, rel=0.01)
    assert (start + timedelta(59)).strftime("%-d %b %Y") in late.payers.income_status.title
    assert switch.payers.income_status.state == "prepaid"
    assert any("$260,000.00 on" in note for note in platform.outlook("DAILY").notes)
    months = platform.history("DAILY").rows
    assert sum(row.income_usd6 - row.earned_usd6 for row in months) == 269_000 * USD

    # LATE's third payment is expected on day 120. This reaches day 133.
    run(23)
    assert status(platform, "LATE").title == "Payment 13 days overdue"
    assert "13 days overdue" in platform.outlook("LATE").warning


def test_outlook__a_new_deal_without_a_forecast__needs_a_rent_until_one_is_paid(platform):
    platform.reset()
    create(platform, "NEW")
    assert "Name a rent" in platform.outlook("NEW").missing
    assumed = platform.outlook("NEW", rent=20, utilisation=0.9).cases[0]

    # A rent as high as $20 is capped after three days, but believed after seven.
    platform.simulate("NEW", 3, utilisation=0.9, rent=20)
    assert any("capped" in note for note in platform.outlook("NEW").notes)
    platform.simulate("NEW", 4, utilisation=0.9, rent=20)

    measured = platform.outlook("NEW", utilisation=0.9)
    assert measured.rent_usd6 == pytest.approx(20 * USD, abs=100)
    assert measured.cases[0].break_even_rent_usd6 == pytest.approx(
        assumed.break_even_rent_usd6, rel=0.02
    )
    # A one-off payment does not count as daily income.
    per_day_usd6 = platform.cluster("NEW").income_per_day_usd6
    platform.pay("NEW", 50_000, one_off=True).send()
    assert platform.cluster("NEW").income_per_day_usd6 == pytest.approx(per_day_usd6, rel=0.1)
