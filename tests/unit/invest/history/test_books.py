"""A cluster's past balance sheets and accounts, against sums done by hand.

The hardware costs $10,000 and loses $10 a day. There are 100 shares. Of an agreed loan of $4,000,
$3,000 are lent on day 0, at $3 of interest a day. The supplier is still owed the rest.
"""

from types import SimpleNamespace

import pytest

from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.domain.revenue.debt_service import DebtService
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.finance.loans.reader.loans import Lapsed
from rackstream.invest.history.accounts import month_ends, monthly_accounts
from rackstream.invest.history.books import Books, Sale
from rackstream.invest.history.origins import Payouts
from tests.support.features.money_events import DAY, SHARE, USD, at, distribution, event, transfer

RATE_BPS = 3_650
SPEC = SimpleNamespace(
    price_paid_usd6=10_000 * USD, gpu_count=1, depreciation_life_seconds=1_000 * DAY
)


@pytest.fixture
def books():
    loan = SimpleNamespace(
        # All of it is due after 30 days, and it is in default 10 days later.
        service=DebtService(3_000 * USD, RATE_BPS, at(0), table=(0,)),
        state=SimpleNamespace(terms=SimpleNamespace(rate_bps=RATE_BPS, grace_seconds=10 * DAY)),
    )
    loan_events = [
        event(0, "Lent", amountUsd6=3_000 * USD),
        event(10, "ServiceBooked", amountUsd6=1_030 * USD),
    ]
    return Books(
        now=at(100),
        cluster=SimpleNamespace(
            registered=SimpleNamespace(first_epoch=epoch_at(at(0)), last_epoch=0),
            income=SimpleNamespace(unpaid_costs=0),
            spec=SPEC,
        ),
        loans=SimpleNamespace(
            hardware=None,
            undrawn_usd6=1_000 * USD,
            lapsed=(),
            financing=SimpleNamespace(lent_usd6=3_000 * USD),
        ),
        distributions=[
            distribution(10, operator=100, tranches=1_030, reserve=50, holders=450),
            distribution(20, operator=40, shortfall=60),
            distribution(30, operator=160, holders=200),
        ],
        transfers=[transfer(0, 100, to="holder")],
        reserve_draws=[event(15, "ReserveDrawn", amountUsd6=20 * USD)],
        debts=[(loan, loan_events)],
    )


def test_balance_sheets__rest_of_the_loan_has_lapsed__was_a_debt_until_then(books):
    books.loans.undrawn_usd6 = 0
    books.loans.lapsed = [Lapsed(until=at(30), usd6=1_000 * USD)]

    sheets = books.balance_sheets([at(29), at(30)], [SPEC] * 2)

    assert [sheet.undrawn_usd6 for sheet in sheets] == [1_000 * USD, 0]


def test_balance_sheets__after_a_repayment_and_a_draw__have_every_asset_and_debt(books):
    (sheet,) = books.balance_sheets([at(20)], [SPEC])

    assert sheet == BalanceSheet(
        hardware_usd6=(10_000 - 200) * USD,
        reserve_usd6=(50 - 20) * USD,
        debts_usd6=[(2_000 + 20) * USD],
        undrawn_usd6=1_000 * USD,
        unpaid_costs_usd6=60 * USD,
        supply=100 * SHARE,
        time=at(20),
        live_since=at(0),
    )
    assert sheet.per_share_down == (9_800 + 30 - 2_020 - 1_000 - 60) * USD // 100


@pytest.mark.parametrize(("day", "dollars"), [(5, 50), (10, 0), (15, 50), (25, 110)])
def test_balance_sheets__between_distributions__unpaid_costs_grow_evenly(books, day, dollars):
    (sheet,) = books.balance_sheets([at(day)], [SPEC])

    assert sheet.unpaid_costs_usd6 == dollars * USD


def test_defaults__a_loan_stays_unpaid__run_from_the_end_of_a_day_until_now(books):
    (default,) = books.defaults(until=at(100))

    assert default.start % DAY == DAY - 1
    assert default[-1] == at(100)


def test_monthly_accounts__a_loan_is_drawn_and_partly_repaid__only_its_interest_is_a_cost(books):
    (month,) = monthly_accounts(
        books, [at(20)], revenues_usd6=[1_670 * USD], specs=[SPEC], sale=Sale()
    )

    assert month.interest_usd6 == (30 + 20) * USD
    assert month.running_cost_usd6 == (100 + 40 + 20) * USD
    assert month.depreciation_usd6 == 200 * USD
    assert month.reserve_balance_usd6 == (50 - 20) * USD
    assert month.payouts_usd6 == 450 * USD


def test_month_ends__the_last_month_is_running__are_the_second_before_the_next_or_now():
    assert month_ends([at(0), at(31), at(59)], now=at(40)) == [at(31) - 1, at(40)]


@pytest.mark.parametrize(
    ("paid", "earned"),
    [(0, 0), (90, 90), (450, 450), (450 + 100, 450 + (200 - 150) // 2), (650, 450 + 200 - 150)],
)
def test_payouts__a_one_off_and_a_running_stream__count_neither(books, paid, earned):
    """The holders get $450, and then $200, of which $150 come from a one-off payment."""
    payouts = Payouts.of(books, {epoch_at(at(25)): 150 * USD})

    assert 100 * payouts.per_share_down_usd12(paid * USD) == earned * 10**12
