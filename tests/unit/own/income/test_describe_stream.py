"""The sentence about a stream: its rates and times multiply to its amount."""

from fractions import Fraction

import pytest

from rackstream.domain.revenue.stream.growing_amount import GrowingAmount, Rate
from rackstream.own.income.tables import describe_stream

HOUR = 3_600


@pytest.mark.parametrize(
    ("usd6_by_hour", "sentence"),
    [
        ({0: 1_000, 20: 0}, "$0.001 a second; $72.00 still to stream, until 1970-01-01 20:00 UTC"),
        (
            {0: 2_000, 2: 1_000, 20: 0},
            "$0.002 a second until 1970-01-01 02:00 UTC, then $0.001; $79.20 still to stream, until"
            " 1970-01-01 20:00 UTC",
        ),
        (
            {0: 3_000, 2: 2_000, 6: 1_000, 10: 0},
            "$0.003 a second until 1970-01-01 02:00 UTC, then $0.0015 on average; $64.80 still"
            " to stream, until 1970-01-01 10:00 UTC",
        ),
        (
            {0: 1_000, 72: 0},
            "$0.001 a second ($86.40 a day); $259.20 still to stream, until 1970-01-04 00:00 UTC",
        ),
        # A rate that falls soon has no daily amount.
        (
            {0: 2_000, 24: 1_000, 72: 0},
            "$0.002 a second until 1970-01-02 00:00 UTC, then $0.001; $345.60 still to stream,"
            " until 1970-01-04 00:00 UTC",
        ),
        # A cluster whose shares the account has sold adds steps that change nothing.
        (
            {0: 1_000, 4: 1_000, 20: 0, 23: 0},
            "$0.001 a second; $72.00 still to stream, until 1970-01-01 20:00 UTC",
        ),
    ],
)
def test_describe_stream__payments_that_end_in_turn__names_each_rate(usd6_by_hour, sentence):
    rates = tuple(Rate(hour * HOUR, Fraction(usd6)) for hour, usd6 in usd6_by_hour.items())

    assert describe_stream(GrowingAmount(0, rates)) == sentence
