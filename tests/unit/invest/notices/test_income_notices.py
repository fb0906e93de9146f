"""The two notices of the income check, as programs see them."""

from rackstream.domain.revenue.income_check import IncomeCheck, Result
from rackstream.domain.revenue.ledger.status import IncomeStatus, LateCustomer, State
from rackstream.invest.notices.income_checks import warn_income
from rackstream.invest.notices.schemas import listed_notices


def test_notices__low_and_unchecked_income__differ_in_kind():
    def notices(state, result):
        status = IncomeStatus(state=state, unpaid_days=3, paid_until=1_800_000_000)
        return listed_notices(warn_income(1, status, IncomeCheck(result, None, age_days=45)))

    (low,) = notices(State.LOW, Result.LOW)
    (unchecked,) = notices(State.PAID, Result.UNCHECKED)

    assert low.kind == "unpaid-hours"
    assert unchecked.kind == "unchecked-income"
    assert low.id != unchecked.id
    assert low.weight == "warning"
    assert unchecked.weight == "info"


def test_warn_income__overdue_for_a_week_with_reports__is_lasting():
    def is_lasting(days, unreported_days=0):
        at = 1_800_000_000
        late = LateCustomer(
            sender=None,
            per_day_usd6=1,
            paid_until=at,
            due_at=at,
            unreported_days=unreported_days,
        )
        status = IncomeStatus(
            state=State.OVERDUE, unpaid_days=40, paid_until=at, overdue_days=days, late=late
        )
        (notice,) = warn_income(1, status, IncomeCheck(Result.UNCHECKED, None, age_days=45))
        return notice.is_lasting

    assert not is_lasting(6)
    assert is_lasting(7)
    assert not is_lasting(24, unreported_days=24)
