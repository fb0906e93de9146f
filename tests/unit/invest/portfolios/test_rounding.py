"""Generated portfolios, checked as a reader with a calculator would."""

import re
from decimal import ROUND_CEILING, ROUND_FLOOR, ROUND_HALF_UP, Decimal

from hypothesis import given
from hypothesis import strategies as st

from rackstream.invest.portfolios.gain_causes import Cause, explain_gain
from rackstream.invest.portfolios.positions import Position, PositionKind, total_of
from rackstream.invest.portfolios.tables import amount_rows

USD = 10**6
CENT = Decimal("0.01")

_USD6 = st.integers(0, 90 * USD) | st.integers(0, 10**12)
_HOLDINGS = st.builds(
    Position,
    kind=st.sampled_from([PositionKind.SHARES, PositionKind.LOAN]),
    cluster_id=st.just(1),
    paid_usd6=_USD6.filter(bool),
    returned_usd6=_USD6,
    income_usd6=_USD6,
    waiting_usd6=_USD6,
    worth_usd6=_USD6,
    bid_usd6=_USD6,
    transferred_usd6=st.just(0) | st.integers(-(10**9), 10**9),
)
_DEBTS = st.builds(
    lambda borrowed, repaid, debt: Position(
        kind=PositionKind.BORROWED,
        cluster_id=1,
        paid_usd6=repaid,
        repaid_usd6=repaid,
        returned_usd6=borrowed,
        borrowed_usd6=borrowed,
        worth_usd6=-debt,
        bid_usd6=-debt,
    ),
    _USD6,
    _USD6,
    _USD6,
)
_PORTFOLIOS = st.lists(_HOLDINGS | _DEBTS, min_size=2, max_size=6)


def rounded(usd6, rounding):
    return (Decimal(usd6) / USD).quantize(CENT, rounding)


def read(cell):
    """A reader adds up the cents, and ignores further digits."""
    return Decimal(re.sub(r"[$,+]", "", cell or "0")).quantize(CENT, ROUND_FLOOR)


@given(_PORTFOLIOS)
def test_amount_rows__any_portfolio__each_column_adds_up(positions):
    *rows, total = ([read(cell) for cell in cells] for _, cells in amount_rows(positions))

    assert [sum(column) for column in zip(*rows, strict=True)] == total
    for rounding in rows[len(positions) :]:
        assert 0 < max(map(abs, rounding)) <= len(positions) * CENT


@given(_PORTFOLIOS)
def test_amount_rows__any_portfolio__rounds_each_figure_as_its_kind_is(positions):
    for position, (_, cells) in zip(positions, amount_rows(positions), strict=False):
        is_debt = position.kind is PositionKind.BORROWED
        assert list(map(read, cells)) == [
            rounded(position.invested_usd6, ROUND_CEILING),
            rounded(position.sold_or_repaid_usd6, ROUND_FLOOR),
            rounded(position.income_usd6, ROUND_FLOOR),
            rounded(position.worth_usd6, ROUND_FLOOR if is_debt else ROUND_HALF_UP),
            rounded(position.bid_usd6, ROUND_FLOOR),
            rounded(position.current_gain_usd6, ROUND_HALF_UP),
        ]


@given(_HOLDINGS, _PORTFOLIOS)
def test_terms__any_portfolio__lead_from_the_value_to_the_gain(holding, others):
    shown = total_of([holding, *others]).shown

    signed = {label: usd6 if label[0] == "+" else -usd6 for label, usd6 in shown.terms.items()}
    assert shown.value_usd6 + sum(signed.values()) == shown.gain_usd6
    assert shown.terms.get("+ Rounding", shown.terms.get("− Rounding", 0)) <= USD // 20


@given(_HOLDINGS)
def test_shown__any_holding__has_the_value_of_its_worth_and_its_claims(holding):
    parts = rounded(holding.worth_usd6, ROUND_HALF_UP), rounded(holding.waiting_usd6, ROUND_FLOOR)

    assert holding.shown.value_usd6 == sum(parts) * USD


@given(st.integers(USD, 90 * USD), st.integers(0, 90 * USD))
def test_explain_gain__any_income__says_earned_as_the_table_does(income_usd6, worth_usd6):
    position = Position(
        kind=PositionKind.SHARES,
        cluster_id=1,
        paid_usd6=90 * USD,
        income_usd6=income_usd6,
        worth_usd6=worth_usd6,
    )

    causes = explain_gain([position]).causes

    assert causes[Cause.EARNED] == position.shown.income_usd6
    assert sum(causes.values()) == position.shown.gain_usd6
