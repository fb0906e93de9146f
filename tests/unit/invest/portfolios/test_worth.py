"""The cautious worth of shares, and the rules that keep purchases and transfers out of the gain."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.revenue.balance_sheet import AccruedIncome, BalanceSheet
from rackstream.invest.portfolios.holdings.worth import Basis, Holding, Lot
from rackstream.invest.portfolios.positions import Position, total_of

USD = SHARE = 10**6


def lot(shares, price):
    return Lot(shares * SHARE, round(shares * price * USD))


def sheet_of(book, forced_sale=None):
    """A cluster with a single share, and a debt of $35."""
    return BalanceSheet(
        hardware_usd6=(book + 35) * USD,
        debts_usd6=[35 * USD],
        supply=SHARE,
        forced_sale_usd6=forced_sale and forced_sale * USD,
    )


@pytest.mark.parametrize(
    ("lots", "forced_sale", "dollars", "basis"),
    [
        ([lot(shares=100, price=100)], None, 100 * 65, Basis.BOOK),
        ([lot(shares=100, price=50)], None, 100 * 50, Basis.COST),
        (
            [lot(shares=100, price=100), lot(shares=100, price=50)],
            None,
            100 * 65 + 100 * 50,
            Basis.COST_AND_BOOK,
        ),
        ([lot(shares=100, price=100)], 75, 100 * (75 - 35), Basis.BOOK),
        ([lot(shares=100, price=100)], 30, 0, Basis.BOOK),
        ([lot(shares=100, price=100)], 900, 100 * 65, Basis.BOOK),
    ],
)
def test_worth_down__book_value_of_65__is_the_lowest_of_cost_book_and_forced_sale(
    lots, forced_sale, dollars, basis
):
    """A forced sale first repays $35 of debt per share, so a sale at $75 leaves $40."""
    assert Holding(lots).worth_down(sheet_of(65, forced_sale)) == (dollars * USD, basis)


_LOTS = st.builds(lot, st.integers(25, 500), st.integers(50, 150))
_SHEETS = st.builds(sheet_of, st.integers(0, 200), st.none() | st.integers(1, 200))


@given(st.lists(_LOTS, max_size=4), _LOTS, _SHEETS)
def test_worth_down__purchase__adds_at_most_its_cost(lots, bought, sheet):
    before, _ = Holding(lots).worth_down(sheet)
    after, _ = Holding([*lots, bought]).worth_down(sheet)

    assert after - before <= bought.usd6


@given(st.lists(_LOTS, min_size=1, max_size=4), st.lists(st.integers(-5, 99), max_size=5), _SHEETS)
def test_transfer__in_or_out__is_no_gain_and_no_loss(lots, moves, sheet):
    holding = Holding(list(lots))
    before, _ = holding.worth_down(sheet)

    for shares in moves:
        holding.transfer(time=0, units=shares * SHARE, sheet=sheet)

    after, _ = holding.worth_down(sheet)
    assert after - sum(transfer.usd6 for transfer in holding.transfers) == before


@pytest.mark.parametrize(
    ("forced_sale", "covered"), [(50, 0), (150, 12), (300, 45), (999, 45), (None, 50)]
)
def test_covered_down__quarter_of_a_junior_loan__gets_its_part_of_what_the_senior_leaves(
    forced_sale, covered
):
    """The senior loan takes the first 100. The lender holds 50 of the junior loan's 200, so a sale
    at 150 covers (150 - 100) // 4. A sale counts for at most the hardware's 280."""
    sheet = BalanceSheet(hardware_usd6=280, debts_usd6=[100, 200], forced_sale_usd6=forced_sale)

    assert sheet.impaired().covered_down(index=1, owed_usd6=50) == covered


def test_total_of__a_holding_of_unknown_cost__changes_no_gain_and_no_percentage():
    amounts = {"kind": "shares", "income_usd6": 30, "worth_usd6": 80}
    bought = Position(cluster_id=1, paid_usd6=100, **amounts)
    given = Position(cluster_id=2, paid_usd6=0, is_cost_known=False, **amounts).with_transfers([])

    total = total_of([bought, given])

    assert total.current_gain_usd6 == 80 + 30 - 100
    assert total.stake_usd6 == 100
    assert total.paid_back_bps == 10_000 * 30 // 100


def gain_usd6(holding, cash_usd6, sheet):
    worth_usd6, _ = holding.worth_down(sheet)
    return worth_usd6 + cash_usd6 - sum(transfer.usd6 for transfer in holding.transfers)


_ACTIONS = st.tuples(
    st.sampled_from(["buy", "sell", "send", "return"]),
    st.integers(1, 300 * SHARE),
    st.integers(1, 200),
    _SHEETS,
)


@given(_LOTS, st.lists(_ACTIONS, max_size=12), _SHEETS)
def test_transfer__all_have_returned_and_are_sold__gain_is_the_net_cash(first, actions, last_sheet):
    """After any trades and transfers, the shares that are away return, and all are sold at $70."""
    holding = Holding([first])
    cash_usd6 = -first.usd6
    away = 0

    for action, units, price, sheet in actions:
        limits = {"buy": units, "sell": holding.units, "send": holding.units, "return": away}
        sign = 1 if action in ("buy", "return") else -1
        units = sign * min(units, limits[action])
        if action in ("buy", "sell"):
            holding.trade(0, units, -units * price)
            cash_usd6 -= units * price
        else:
            holding.transfer(time=0, units=units, sheet=sheet)
            away -= units
    holding.transfer(time=0, units=away, sheet=last_sheet)
    cash_usd6 += 70 * holding.units
    holding.trade(0, -holding.units, 70 * holding.units)

    assert gain_usd6(holding, cash_usd6, last_sheet) == cash_usd6


def test_transfer__more_return_than_left__only_the_excess_counts_at_book_value():
    holding = Holding([lot(shares=100, price=60)])

    holding.transfer(time=0, units=-100 * SHARE, sheet=sheet_of(book=100))
    holding.transfer(time=1, units=130 * SHARE, sheet=sheet_of(book=90))

    assert holding.cost_usd6 == (100 * 60 + 30 * 90) * USD


def test_transfer__received_shares_leave_again__the_purchases_keep_their_cost():
    """100 more shares arrive and leave again. Then the shares bought for $6,000 sell for $7,000."""
    holding = Holding([lot(shares=100, price=60)])

    holding.transfer(time=0, units=100 * SHARE, sheet=sheet_of(book=100))
    holding.transfer(time=1, units=-100 * SHARE, sheet=sheet_of(book=100))
    holding.trade(0, -100 * SHARE, 7_000 * USD)

    assert gain_usd6(holding, (7_000 - 6_000) * USD, sheet_of(book=100)) == 1_000 * USD


@pytest.mark.parametrize(("held_days", "dollars"), [(0, 60), (10, 61), (31, 63.1), (90, 63.1)])
def test_worth__bought_below_book_value__adds_only_the_income_earned_since(held_days, dollars):
    """A share has $65 of hardware, and $3.10 of accrued income: ten cents for each of 31 days."""
    day = 86_400
    accrued = AccruedIncome(unstreamed_usd6=3_100_000)
    sheet = BalanceSheet(hardware_usd6=65 * USD, accrued=accrued, supply=SHARE, time=100 * day)
    holding = Holding([Lot(SHARE, 60 * USD, since=(100 - held_days) * day)])

    assert holding.worth_down(sheet) == (round(dollars * USD), Basis.COST)
