"""stream.py: the claimable amount that counts up."""

from fractions import Fraction

from rackstream.domain.revenue.stream.growing_amount import GrowingAmount, Rate
from rackstream.invest.portfolios.stream import Counter


def growing(usd6, since, until=10_000):
    """Grows by 2.5 units a second."""
    return GrowingAmount(usd6, (Rate(since, Fraction(5, 2)), Rate(until, Fraction())))


def test_counter__between_reads__counts_up_and_rounds_down():
    counter = Counter(growing(100, since=1_000), read_at=50.0)

    assert [counter.at(now).usd6 for now in (50.0, 51.2, 53.9)] == [100, 100 + 2, 100 + 7]


def test_counter__node_silent_for_over_ten_seconds__stops_and_says_so():
    counter = Counter(growing(100, since=1_000), read_at=50.0)

    assert counter.at(60.0).usd6 == counter.at(500.0).usd6 == 100 + 25
    assert "Paused" not in counter.status(60.0)
    assert "Paused" in counter.status(61.0)


def test_counter__stream_ends__stops_there():
    counter = Counter(growing(100, since=1_000, until=1_002), read_at=50.0)

    assert counter.at(59.0).usd6 == 100 + 5


def test_counter__new_read__follows_a_claim_but_never_goes_back_in_time():
    counter = Counter(growing(100, since=1_000), read_at=50.0)
    counter.at(56.0)

    counter.claimable = growing(0, since=1_004)
    counter.read_at = 56.0

    assert counter.at(56.0).usd6 == 5
