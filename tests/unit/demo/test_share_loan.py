"""The demo's loan against shares: its size, and its equations."""

from __future__ import annotations

from dataclasses import replace

import pytest

from rackstream.dev.demo.share_loan import principal_down
from rackstream.dev.demo.share_loan_result import ShareLoanResult
from rackstream.types import Address

USD, YEAR = 10**6, 365 * 86_400
SUPPLY = 10**12

# $1,000 at 11 %: $110 for the first year, and $55 for the second on the half that is left.
SOUND = ShareLoanResult(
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
    [(0, 0), (66_669, 0), (66_670, 10_000), (100 * USD, 15 * USD), (10**8 * USD, 200_000 * USD)],
)
def test_principal_down__any_income__whole_cents_within_the_limit(streaming, principal):
    assert principal_down(streaming, SUPPLY, 2 * USD) == principal


@pytest.mark.parametrize(("paid", "second_year"), [(40, 110), (110, 110), (610, 55)])
def test_exact_interest__a_payment__covers_interest_first(paid, second_year):
    """The loan is $1,000 at 11 %. A payment above the first year's $110 repays principal."""
    loan = replace(SOUND, payments=((YEAR, paid * USD), (2 * YEAR, USD)))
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
    wrong = replace(SOUND, **{field: getattr(SOUND, field) + 1})
    assert all(equation.holds for equation in SOUND.equations(1_200 * USD))
    assert not all(equation.holds for equation in wrong.equations(1_200 * USD))
