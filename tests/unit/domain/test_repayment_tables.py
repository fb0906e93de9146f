"""The tables of the usual loans."""

import pytest

from rackstream.domain.revenue import repayment_tables
from rackstream.domain.revenue.debt_service import DebtService
from rackstream.domain.revenue.repayment_tables import REPAYMENTS
from tests.model import facility

PRINCIPAL = 10**12
"""Large, so that a point's rounding to 1/10,000 is all that payments differ by."""


@pytest.mark.parametrize("name", REPAYMENTS)
@pytest.mark.parametrize("periods", [1, 2, 36, 120])
@pytest.mark.parametrize("rate_bps", [0, 1_200, 10_000])
def test_repayments__any_rate_and_length__never_rise_and_end_at_zero(name, periods, rate_bps):
    table = REPAYMENTS[name](rate_bps, periods)

    assert len(table) == periods
    assert table[-1] == 0
    assert sorted(table, reverse=True) == list(table)
    assert table[0] <= 10_000


def test_level_payments__a_loan_at_12_percent__asks_the_same_every_month():
    service = DebtService(
        PRINCIPAL,
        rate_bps=1_200,
        starts_at=0,
        table=repayment_tables.level_payments(rate_bps=1_200, periods=36),
    )

    amounts = [instalment.amount_usd6 for instalment in service.instalments()]

    assert max(amounts) - min(amounts) < 2 * PRINCIPAL // 10_000


def test_equal_parts_and_at_the_end__three_periods__are_what_they_say():
    """A table has the basis points still owed after each period."""
    assert repayment_tables.equal_parts(1_200, periods=3) == (6_666, 3_333, 0)
    assert repayment_tables.at_the_end(1_200, periods=3) == (10_000, 10_000, 0)


@pytest.mark.parametrize(("rate", "payments"), [(0, 7), (1_200, 36), (10_000, 120), (800, 1)])
def test_level_payments__of_any_loan__agree_with_the_model(rate, payments):
    assert repayment_tables.level_payments(rate, payments) == facility.level_payments(
        rate, payments
    )
