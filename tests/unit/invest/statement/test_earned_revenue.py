"""Revenue counts for the days that its payment states."""

from types import SimpleNamespace

import pytest

from rackstream.domain.revenue.outside_income import Booking, line_id, pack_booking, pack_line_id
from rackstream.domain.types import DAY_SECONDS
from rackstream.invest.statement.earned_revenue import earnings_of

FIRST, SECOND = range(100, 130), range(130, 160)


def payment(day, usd6, ref):
    fields = {"payer": "operator", "amountUsd6": usd6, "ref": ref}
    return day * DAY_SECONDS, SimpleNamespace(fields=fields)


def booking(days, credit_usd6):
    return pack_booking(Booking(b"src", bytes(11), True, credit_usd6), days)


@pytest.mark.parametrize(
    ("officers", "months_usd6"), [({"operator"}, [300 - 99, 500 + 7]), (set(), [300 + 1, 400 + 7])]
)
def test_earnings_of__late_invoices_and_a_credit__count_for_their_own_days(officers, months_usd6):
    """An invoice of 500 is paid less a credit of 99 for the month before, which has moved 1."""
    income = [
        payment(135, 300, pack_line_id(line_id("INV-1"), FIRST)),
        payment(140, 7, bytes(32)),
        payment(165, 1, booking(FIRST, 100)),
        payment(165, 400, booking(SECOND, -100)),
    ]

    earnings = list(earnings_of(income, [], officers))

    def until(day):
        return sum(earning.before_down(day * DAY_SECONDS) for earning in earnings)

    assert [until(days.stop) - until(days.start) for days in (FIRST, SECOND)] == months_usd6
