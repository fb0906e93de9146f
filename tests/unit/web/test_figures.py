"""Figures of the web pages from readings."""

from __future__ import annotations

from fractions import Fraction

import pytest

from rackstream.chain.views import EARNED_SCALE, RATE_SCALE, AccountState, StreamState
from rackstream.features.clusters.reader.blocks import ShareReading
from rackstream.features.clusters.reader.figures import (
    GrowingAmount,
    IncomeSplit,
    Rate,
    apportion,
    paid_to_holders,
    stream_rates,
)
from rackstream.features.income.reader import claimable, total
from rackstream.kit.web.filters import moment, price, rates
from rackstream.types import Address

NOW = 1_800_000_000
HOLDER = Address("0x" + "11" * 20)


def _share(*streams: tuple[int, int], paused: int = 0, supply: int = 400) -> ShareReading:
    """A share with these streams: seconds from now to the end, and units a second. Its stream time
    is `paused` seconds behind Unix time.
    """
    ends = tuple((NOW - paused + left, a_second * RATE_SCALE) for left, a_second in streams)
    unstreamed = sum(left * a_second for left, a_second in streams) * EARNED_SCALE
    state = StreamState(1_000_000, 0, 0, unstreamed, 0, sum(one for _, one in ends))
    return ShareReading(HOLDER, "Cluster 1", "RACK1", supply, state, ends)


def _account(balance: int, earned: Fraction, assigned: int = 0) -> AccountState:
    return AccountState(balance, assigned, 0, assigned, 70, int(earned * EARNED_SCALE), HOLDER)


@pytest.mark.parametrize("paused", [0, 12_345])
def test_stream_rates__several_streams__change_at_each_end(paused):
    share = _share((3_600, 5), (18_000, 3), paused=paused)

    assert stream_rates(share, NOW) == ((NOW, 8), (NOW + 3_600, 3), (NOW + 18_000, 0))


def test_stream_rates__nothing_streams__is_zero():
    assert stream_rates(_share(), NOW) == ((NOW, 0),)


def test_claimable__part_of_the_shares__grows_by_that_part():
    amount = claimable(_share((3_600, 8)), _account(100, Fraction(4_186, 10)), NOW)

    # A claim pays whole units.
    assert amount.usd6 == 418
    assert amount.a_second == 2
    assert amount.a_day == 172_800
    assert amount.to_come == 7_200
    assert amount.rates[-1].since == NOW + 3_600


def test_claimable__assigned_income__belongs_to_others():
    amount = claimable(_share((3_600, 8)), _account(100, Fraction(1), assigned=50), NOW)

    assert amount.a_second == 1


def test_paid_to_holders__while_it_streams__leaves_out_the_rest():
    assert paid_to_holders(_share((3_600, 8)), NOW).usd6 == 1_000_000 - 28_800


def test_total__different_ends__adds_each_rate_until_it_ends():
    first = GrowingAmount(10, (Rate(0, Fraction(3)), Rate(5, Fraction())))
    second = GrowingAmount(20, (Rate(0, Fraction(1)), Rate(9, Fraction())))

    assert total([first, second]) == GrowingAmount(30, ((0, 4), (5, 1), (9, 0)))


def test_apportion__remainders__go_to_the_largest():
    assert apportion(1_000, [1, 1, 1]) == [334, 333, 333]
    assert apportion(1_000, [0, 2, 4]) == [0, 333, 667]
    assert apportion(1_000, [0, 0]) == [0, 0]


def test_income_split__without_loans__has_no_lenders():
    split = IncomeSplit(operator=100, lenders=0, reserve=50, holders=850)

    assert split.mills == {"operator": 100, "reserve": 50, "holders": 850}
    assert split.total == 1_000


def test_wording__amounts_and_times__are_short_and_exact():
    assert [price(one) for one in (92_900, 250_000, 12_000_000)] == ["$0.0929", "$0.25", "$12.00"]
    assert moment(86_400 * 3 + 3_600, 86_400 * 2) == "01:00 tomorrow"
    assert moment(86_400 * 9, 86_400 * 2) == "00:00 on 10 Jan 1970"
    assert rates(((5, Fraction(2, 3)), (9, Fraction()))) == "5:0.666666666 9:0.000000000"
