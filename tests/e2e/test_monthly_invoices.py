"""An owner's first four months, from January on. Her customer pays each month's rent on the 3rd."""

from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from fractions import Fraction
from itertools import pairwise

import pytest

import rackstream

pytestmark = pytest.mark.timeout(1_800)

USD = 10**6
DAY = 86_400
DAILY_RENT = 320
SHARES = 1_000
SPEC = {"tariff": "$0/kWh", "contractedRate": "$0.50/GPU-hour", "reserveShare": "0%"}
DAILY_INCOME = DAILY_RENT - 8 * 24 * 0.5


@pytest.fixture(scope="module")
def platform():
    with rackstream.local(quiet=True, long_run=True) as platform:
        yield platform


def earned(platform, account):
    return platform.portfolio(account).earned_usd6 / USD


def value_per_share(platform, account):
    (position,) = platform.portfolio(account).positions
    return position.book_usd6 / position.units


def trade_at_value(platform, seller, buyer, shares):
    price = round(value_per_share(platform, platform.accounts[0]), 4)
    platform.as_account(seller).sell("MINE", shares, price=price, taker=buyer).send()
    platform.as_account(buyer).buy("MINE", shares).send()
    return price


@pytest.fixture(scope="module")
def months(platform):
    """The holders' income on each day, a trader's prices on the 15th of March and of April, and
    the change of all shares' value on each payday."""
    owner, trader = platform.accounts[:2]
    year = platform.advance(seconds=1).year + 1
    new_year = datetime(year, 1, 1, tzinfo=UTC)
    platform.advance(seconds=(new_year - platform.advance(seconds=1)).total_seconds() - 600)
    platform.create_cluster(
        "Lab", "MINE", gpus=8, model="H100", holders={owner: SHARES}, spec=SPEC
    ).send()
    for account in (owner, trader):
        platform.fund(account, 200_000)

    incomes = {}
    prices = []
    jumps = []
    streamed_usd6 = 0
    for number in range((date(year, 5, 10) - new_year.date()).days):
        today = new_year.date() + timedelta(number)
        if today.day == 3 and today.month > 1:
            last = today - timedelta(3)
            rent = DAILY_RENT * last.day
            before = value_per_share(platform, owner)
            platform.pay("MINE", rent, first_day=last.replace(day=1), last_day=last).send()
            jumps.append((value_per_share(platform, owner) - before) * SHARES)
        if today == date(year, 3, 15):
            prices.append(trade_at_value(platform, owner, trader, 100))
        if today == date(year, 4, 15):
            prices.append(trade_at_value(platform, trader, owner, 100))
        platform.simulate("MINE", days=1, utilisation=0.7, revenue=0)
        before_usd6 = streamed_usd6
        streamed_usd6 = platform.cluster("MINE").streamed_usd6
        incomes[today] = (streamed_usd6 - before_usd6) / USD
    return incomes, prices, jumps


def test_income__after_the_first_months_invoice__streams_on_every_day(months):
    incomes, *_ = months
    later = [income for day, income in incomes.items() if (day.month, day.day) >= (2, 3)]

    assert min(later) > 0.7 * DAILY_INCOME


def test_income__any_two_days__is_at_most_four_days_income(months):
    incomes = list(months[0].values())

    assert max(map(sum, pairwise(incomes))) <= 4 * DAILY_INCOME


def test_value__each_payday_after_the_first__moves_by_less_than_a_days_income(months):
    _, *jumps = months[2]

    assert len(jumps) == 3
    assert max(map(abs, jumps)) < DAILY_INCOME


def test_trader__buys_and_sells_at_the_shown_value__gets_the_income_of_her_days(platform, months):
    _, (bought, sold), _ = months
    spec = platform.cluster("MINE").specification
    depreciation = 31 * DAY * spec.price_paid_usd6 / spec.depreciation_life_seconds / USD

    gain = earned(platform, platform.accounts[1]) + 100 * (sold - bought)

    assert gain == pytest.approx((31 * DAILY_INCOME - depreciation) * 100 / SHARES, rel=0.02)


def test_statement__invoices_stream__agrees_with_the_portfolio(platform, months):
    trader = platform.accounts[1]

    assert platform.statement(owner=trader).earned.usd6 / USD == pytest.approx(
        earned(platform, trader), abs=1e-5
    )


def dated_events(platform, event):
    """List the time and the fields of each event."""
    return [
        (platform.web3.eth.get_block(log.blockNumber).timestamp, log.args)
        for log in event.get_logs(from_block=0)
    ]


def streamed_between(fundings, start, end):
    total = Fraction()
    for funded_at, funding in fundings:
        ends_at = funding.endsAt
        seconds = max(min(end, ends_at) - max(start, funded_at), 0)
        total += Fraction(funding.amountUsd6 * seconds, ends_at - funded_at)
    return total / USD


def test_statement__invoices_and_mid_month_trades__each_month_equals_an_exact_model(
    platform, months
):
    """The trader holds a tenth of the shares from 15 March to 15 April. Running costs are $4 an
    hour, and each payday deducts those up to its own second."""
    year = next(iter(months[0])).year
    share = platform.contract("ClusterShare", "MINE").events
    fundings = dated_events(platform, share.StreamFunded)
    _issue, (bought_at, _), (sold_at, _) = dated_events(platform, share.Transfer)
    paydays = dated_events(platform, platform.contract("Waterfall").events.IncomeReceived)
    starts = [int(datetime(year, month, 1, tzinfo=UTC).timestamp()) for month in range(1, 6)]

    statement = platform.statement(
        platform.accounts[1], first_day=date(year, 1, 1), last_day=date(year, 4, 30)
    )

    assert [row["month"] for row in statement.clusters] == [f"{year}-0{n}" for n in range(1, 5)]
    costs_until = platform.cluster("MINE").first_epoch * 3_600
    to_stream = 0
    for row, (start, end) in zip(statement.clusters, pairwise(starts), strict=True):
        paid = [(at, payment.amountUsd6) for at, payment in paydays if start <= at < end]
        revenue = Fraction(sum(usd6 for _, usd6 in paid), USD)
        costs_from = costs_until
        costs_until = max([costs_from, *(at for at, _ in paid)])
        costs = Fraction(4 * (costs_until - costs_from), 3_600)
        streamed = streamed_between(fundings, start, end)
        to_stream += revenue - costs - streamed
        model = {
            "revenue_usd": revenue,
            "costs_usd": costs,
            "holders_usd": revenue - costs,
            "streamed_usd": streamed,
            "closing_to_stream_usd": to_stream,
            "earned_usd": streamed_between(fundings, max(start, bought_at), min(end, sold_at)) / 10,
            "own_to_stream_usd": to_stream / 10 * (bought_at < end <= sold_at),
        }
        assert {name: Fraction(row[name]) for name in model} == pytest.approx(model, abs=3 / USD)
        part = (row["average_shares"] or 0) / SHARES
        assert abs(row["streamed_usd"] * Decimal(part) - row["earned_usd"]) < Decimal("0.0001")
