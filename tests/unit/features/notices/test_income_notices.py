"""The two warnings of the income check, as programs see them."""

from rackstream.domain.revenue.income_check import IncomeCheck, Result
from rackstream.features.notices.messages import warn_unpaid_hours
from rackstream.features.notices.schemas import listed_notices


def test_notices__low_and_unchecked_income__share_a_kind_and_differ_in_subkind():
    (low,), (unchecked,) = (
        listed_notices(warn_unpaid_hours(1, IncomeCheck(result, None, age_days=45)))
        for result in (Result.LOW, Result.UNCHECKED)
    )

    assert low.kind == unchecked.kind == "unpaid-hours"
    assert (low.subkind, unchecked.subkind) == ("unpaid-hours", "unchecked-income")
    assert low.id != unchecked.id
