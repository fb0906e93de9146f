"""A statement's opening and closing balances, against sums done by hand."""

from datetime import UTC, datetime

from rackstream.invest.statement.balances import balance_of
from rackstream.invest.statement.income_statement import PaymentKind, Payout, parse_period


def claim(year, usd6):
    at = datetime(year, 6, 1, tzinfo=UTC)
    return Payout(at, None, PaymentKind.INCOME, usd6, paid_to=None, tx_hash=None)


def test_balance_of__claims_before_during_and_after_the_year__each_count_once():
    """The shares had earned 100 when the year began, and 250 when it ended."""
    balance = balance_of(
        parse_period(2030, None, None, "UTC"),
        share=None,
        movements=[],
        payouts=[claim(2029, 30), claim(2030, 80), claim(2031, 5)],
        earned=[[100, 250]],
    )

    assert balance.opening_usd6 == 100 - 30
    assert balance.earned_usd6 == 250 - 100
    assert balance.closing_usd6 == 250 - 30 - 80
