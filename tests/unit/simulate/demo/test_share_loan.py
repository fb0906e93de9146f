"""The demo's loan against shares: its size, and its equations."""

from dataclasses import replace

import pytest

from rackstream.domain.types import Address
from rackstream.simulate.demo.share_loan import principal_down
from rackstream.simulate.demo.share_loan_result import ShareLoanResult

USD, YEAR = 10**6, 365 * 86_400
SUPPLY = 10**12

# $1,000 at 11 %: $110 for the first year, and $55 for the second on the half that is left.
REPAID_LOAN = ShareLoanResult(
    wallet=Address("0x" + "6" * 40),
    principal_usd6=1_000 * USD,
    borrowed_at=0,
    payments=((YEAR, 610 * USD), (2 * YEAR, 555 * USD)),
    interest_usd6=165 * USD,
    surplus_usd6=35 * USD,
    debt_usd6=0,
    released=200_000 * 10**6,
    lender_gain_usd6=165 * USD,
    held_usd6=0,
)


@pytest.mark.parametrize(
    ("streaming", "principal"),
    [
        pytest.param(0, 0, id="no income"),
        # A cent is 3/4 of 13,334 units, which is a fifth of 66,670.
        pytest.param(66_669, 0, id="just below a cent"),
        pytest.param(66_670, 10_000, id="one cent"),
        pytest.param(100 * USD, 15 * USD, id="15 % of the income"),
        pytest.param(10**8 * USD, 200_000 * USD, id="capped"),
    ],
)
def test_principal_down__any_income__whole_cents_within_the_limit(streaming, principal):
    """A fifth of all shares is pledged. The loan is 3/4 of their income, up to $200,000."""
    assert principal_down(streaming, SUPPLY, share_price_usd6=2 * USD) == principal


@pytest.mark.parametrize(
    ("paid", "second_year"),
    [
        pytest.param(40, 110, id="part of the interest"),
        pytest.param(110, 110, id="all interest"),
        pytest.param(610, 55, id="interest and half the principal"),
    ],
)
def test_exact_interest__a_payment__covers_interest_first(paid, second_year):
    """The loan is $1,000 at 11 %. A payment above the first year's $110 repays principal."""
    loan = replace(REPAID_LOAN, payments=((YEAR, paid * USD), (2 * YEAR, USD)))
    assert loan.exact_interest == (110 + second_year) * USD


@pytest.mark.parametrize(
    "field",
    [
        "principal_usd6",
        "interest_usd6",
        "surplus_usd6",
        "debt_usd6",
        "released",
        "lender_gain_usd6",
        "held_usd6",
    ],
)
def test_equations__one_unit_wrong__fails(field):
    wrong = replace(REPAID_LOAN, **{field: getattr(REPAID_LOAN, field) + 1})
    assert all(equation.holds for equation in REPAID_LOAN.equations(income_usd6=1_200 * USD))
    assert not all(equation.holds for equation in wrong.equations(income_usd6=1_200 * USD))
