"""formatting.py: rounded down, or exact and read back."""

from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.amounts import parse_amount
from rackstream.domain.formatting import (
    dollars,
    exact_dollars,
    limit_dollars,
    percent,
    rounding_down,
    shares,
    units,
)


@given(st.integers(0, 10**30))
def test_exact_dollars__any_amount__reads_back(amount):
    assert parse_amount(exact_dollars(amount), "amount") == amount


def test_dollars__part_of_a_cent__is_rounded_down():
    assert dollars(usd6=1_239_999) == "$1.23"
    assert dollars(usd6=999_999_999_999) == "$999,999.99"
    assert dollars(usd6=-1_239_999) == "-$1.23"


def test_limit_dollars__any_limit__is_rounded_down_without_zero_cents():
    assert limit_dollars(18_500_000_000) == "$18,500"
    assert limit_dollars(18_499_999_999) == "$18,499.99"


def test_units__large_amount__has_thousands_separators():
    assert units(1_234_567) == "1,234,567"


def test_shares__fraction__has_no_trailing_zeros():
    assert shares(1_500_000) == "1.5"
    assert shares(2_000_000_000) == "2,000"
    assert shares(1) == "0.000001"


def test_percent__ratio__is_rounded_down():
    assert percent(part=999_999, whole=1_000_000) == "99.99 %"
    assert percent(part=1, whole=1) == "100.00 %"
    assert percent(part=0, whole=0) == "–"


@given(st.lists(st.integers(0, 10**15)))
def test_rounding_down__any_amounts__makes_the_column_add_up(amounts):
    shown = [amount // 10_000 * 10_000 for amount in amounts]
    assert sum(shown) + rounding_down(amounts) == sum(amounts) // 10_000 * 10_000
