"""The cautious worth of shares, and the rules that keep purchases and transfers out of the gain."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.features.portfolios.holdings.worth import Basis, Holding, Lot, Prices

USD = SHARE = 10**6


def lot(shares, price):
    return Lot(shares * SHARE, round(shares * price * USD))


@pytest.mark.parametrize(
    ("lots", "bids", "dollars", "basis"),
    [
        ([lot(100, 100)], [], 6_500, Basis.BOOK),
        ([lot(100, 50)], [], 5_000, Basis.COST),
        ([lot(100, 100), lot(100, 50)], [], 11_500, Basis.COST_AND_BOOK),
        ([lot(100, 50)], [lot(60, 80), lot(60, 70)], 7_600, Basis.BIDS),
        ([lot(100, 50)], [lot(99, 500)], 5_000, Basis.COST),
        ([lot(101, 100)], [lot(100, 49)], 4_965, Basis.PARTLY_BIDS),
        ([lot(100, 100)], [lot(100, 0.01)], 6_500, Basis.BOOK),
    ],
)
def test_worth_down__book_value_of_65__follows_real_bids_or_else_the_lower(
    lots, bids, dollars, basis
):
    assert Prices(65 * USD, bids).worth_down(lots) == (dollars * USD, basis)


_LOTS = st.builds(lot, st.integers(25, 500), st.integers(50, 150))
_PRICES = st.builds(
    Prices,
    st.integers(0, 200 * USD),
    st.lists(st.builds(lot, st.integers(25, 2_000), st.just(49)), max_size=1),
)


@given(st.lists(_LOTS, max_size=4), _LOTS, _PRICES)
def test_worth_down__purchase_above_the_bid__is_no_gain(lots, bought, prices):
    before, _ = prices.worth_down(lots)
    after, _ = prices.worth_down([*lots, bought])

    assert after - before <= bought.usd6 + len(lots) + 1, "each lot is rounded down"


def test_holding__half_was_a_gift__half_of_a_sale_and_a_transfer_counts():
    holding = Holding([lot(100, 50)])
    holding.receive(100 * SHARE)

    holding.trade(-40 * SHARE, 2_400 * USD)
    holding.send(60 * SHARE, Prices(65 * USD))

    assert (holding.lots, holding.received_units) == ([lot(50, 50)], 50 * SHARE)
    assert holding.sold_usd6 == 1_200 * USD
    assert (holding.sent_usd6, holding.sent_book_usd6) == (30 * 50 * USD, 30 * 65 * USD)
