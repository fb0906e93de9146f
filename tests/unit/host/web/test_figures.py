"""Figures of the web pages from readings."""

import re
from fractions import Fraction
from pathlib import Path

import pytest

import rackstream
from rackstream.chain.views import EARNED_SCALE, RATE_SCALE, AccountState, StreamState
from rackstream.domain.formatting import counted, parse_utc, rough_price, rough_share_count
from rackstream.domain.revenue.stream.growing_amount import GrowingAmount, Rate, grown, total
from rackstream.domain.types import Address
from rackstream.kit.web.filters import deadline, moment, price, rates
from rackstream.own.clusters.reader.blocks import ShareReading
from rackstream.own.clusters.reader.figures import (
    IncomeSplit,
    apportion,
    paid_to_holders,
    stream_rates,
)
from rackstream.own.income.reader import claimable

NOW = 1_800_000_000
HOLDER = Address("0x" + "11" * 20)


def _stream(seconds_left: int, per_second: int) -> tuple[int, int]:
    return seconds_left, per_second


def _share(
    *streams: tuple[int, int], paused: int = 0, supply: int = 400, funded: int = 1_000_000
) -> ShareReading:
    """A share with these streams: seconds from now to the end, and units a second. Its stream time
    is `paused` seconds behind Unix time.
    """
    ends = tuple((NOW - paused + left, a_second * RATE_SCALE) for left, a_second in streams)
    unstreamed = sum(left * a_second for left, a_second in streams) * EARNED_SCALE
    state = StreamState(funded, 0, 0, unstreamed, 0, sum(one for _, one in ends))
    return ShareReading(HOLDER, "Cluster 1", "RACK1", supply, state, ends)


def _account(balance: int, earned: Fraction, assigned: int = 0) -> AccountState:
    return AccountState(balance, assigned, 0, assigned, 70, int(earned * EARNED_SCALE), HOLDER)


@pytest.mark.parametrize("paused", [0, 12_345])
def test_stream_rates__several_streams__change_at_each_end(paused):
    share = _share(
        _stream(seconds_left=3_600, per_second=5),
        _stream(seconds_left=18_000, per_second=3),
        paused=paused,
    )

    assert stream_rates(share, NOW) == ((NOW, 5 + 3), (NOW + 3_600, 3), (NOW + 18_000, 0))


def test_stream_rates__nothing_streams__is_zero():
    assert stream_rates(_share(), NOW) == ((NOW, 0),)


def test_claimable__part_of_the_shares__grows_by_that_part():
    share = _share(_stream(seconds_left=3_600, per_second=8), supply=400)
    amount = claimable(share, _account(balance=100, earned=Fraction("418.6")), NOW)

    # A claim pays whole units.
    assert amount.usd6 == 418
    assert amount.a_second == 8 * 100 / 400 == 2
    assert amount.a_day == 2 * 86_400
    assert amount.to_come == 2 * 3_600
    assert amount.rates[-1].since == NOW + 3_600


def test_claimable__assigned_income__belongs_to_others():
    share = _share(_stream(seconds_left=3_600, per_second=8), supply=400)
    amount = claimable(share, _account(balance=100, earned=Fraction(1), assigned=50), NOW)

    assert amount.a_second == 8 * (100 - 50) / 400


def test_paid_to_holders__while_it_streams__leaves_out_the_rest():
    share = _share(_stream(seconds_left=3_600, per_second=8), funded=1_000_000)

    assert paid_to_holders(share, NOW).usd6 == 1_000_000 - 3_600 * 8


@pytest.mark.parametrize(
    ("seconds", "usd6", "to_come"), [(-5, 7, 35), (3, 14, 27), (15, 37, 5), (99, 42, 0)]
)
def test_grown__each_rate__counts_only_until_it_ends(seconds, usd6, to_come):
    rates = Rate(NOW, Fraction(5, 2)), Rate(NOW + 10, Fraction(1)), Rate(NOW + 20, Fraction())

    later = grown(GrowingAmount(7, rates), NOW + seconds)

    assert (later.usd6, later.to_come) == (usd6, to_come)


def test_total__different_ends__adds_each_rate_until_it_ends():
    first = GrowingAmount(10, (Rate(since=0, usd6=Fraction(3)), Rate(since=5, usd6=Fraction())))
    second = GrowingAmount(20, (Rate(since=0, usd6=Fraction(1)), Rate(since=9, usd6=Fraction())))

    assert total([first, second]) == GrowingAmount(10 + 20, ((0, 3 + 1), (5, 1), (9, 0)))


def test_apportion__remainders__go_to_the_largest():
    assert apportion(1_000, parts=[1, 1, 1]) == [334, 333, 333]
    assert apportion(1_000, parts=[0, 2, 4]) == [0, 333, 667]
    assert apportion(1_000, parts=[0, 0]) == [0, 0]


def test_income_split__without_loans__has_no_lenders():
    split = IncomeSplit(operator=100, lenders=0, reserve=50, holders=850)

    assert split.mills == {"operator": 100, "reserve": 50, "holders": 850}
    assert split.total == 1_000


def test_price__millionths_of_a_dollar__has_cents_or_more_decimals():
    assert [price(usd6) for usd6 in (92_900, 250_000, 12_000_000)] == ["$0.0929", "$0.25", "$12.00"]


def test_rough_price__any_size__has_cents_or_four_decimals_and_is_never_zero():
    prices = [rough_price(usd6) for usd6 in (56_623_104, 92_949, 32)]
    assert prices == ["$56.62", "$0.0929", "$0.000032"]


def test_rough_share_count__any_size__is_rounded_down_and_never_zero():
    counts = [rough_share_count(units) for units in (1_229_933_558, 2_129_456, 1_000_001, 7)]
    assert counts == ["1,229 shares", "2.12 shares", "1 share", "0.000007 shares"]


def test_counted__any_number__is_singular_only_for_one():
    counts = [counted(number, "hour") for number in (0, 1, 1_001)]
    assert counts == ["0 hours", "1 hour", "1,001 hours"]


def test_moment__future_time__says_tomorrow_or_the_date():
    assert moment(86_400 * 3 + 3_600, now=86_400 * 2) == "01:00 tomorrow"
    assert moment(86_400 * 9, now=86_400 * 2) == "00:00 on 10 Jan 1970"


@pytest.mark.parametrize(
    ("time", "shown"),
    [
        ("2027-03-05T00:00", "4 Mar 2027, 24:00 UTC"),
        ("2027-01-01T00:00:59", "31 Dec 2026, 24:00 UTC"),
        ("2027-03-05T09:30:59", "5 Mar 2027, 09:30 UTC"),
    ],
)
def test_deadline__any_time__shows_the_last_open_day_and_no_later_minute(time, shown):
    assert deadline(parse_utc(time)) == shown


def test_templates__a_time_that_ends_something__is_shown_as_a_deadline():
    ends = "(closes_at|deliver_by|expires_at|ends_at|due_at|deadline|lend_until|withdraw_until)"
    other_format = re.compile(rf"{ends} \| (day|short_day|moment|clock)|\bat\([\w.]*{ends}\)")
    templates = list(Path(rackstream.__file__).parent.rglob("*.html"))

    assert templates
    assert [path.name for path in templates if other_format.search(path.read_text())] == []


def test_rates__pairs_of_time_and_rate__are_cut_to_nine_decimals():
    assert rates(((5, Fraction(2, 3)), (9, Fraction()))) == "5:0.666666666 9:0.000000000"
