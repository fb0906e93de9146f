"""A form's field accepts numbers as the pages print them."""

import pytest

from rackstream.domain.errors import Malformed
from rackstream.domain.formatting import dollars, percent, price, shares
from rackstream.invest.trades.messages import share_count
from rackstream.kit.web.fields import (
    parse_dollars,
    parse_price,
    parse_rate,
    parse_shares,
    parse_whole,
)


@pytest.mark.parametrize("amount", [1, 10**6, 1_005_000, 10**9, 999_999 * 10**6, 10**12 + 1])
def test_parse__as_printed__is_the_same_amount(amount):
    assert parse_shares(shares(amount), "shares") == amount
    assert parse_shares(share_count(amount), "shares") == amount
    assert parse_dollars(price(amount), "price") == amount
    whole = dollars(amount, decimals=0)
    assert parse_dollars(whole, "price", allows_zero=True) == amount - amount % 10**6


@pytest.mark.parametrize("parse", [parse_dollars, parse_shares])
def test_parse__zero__is_refused(parse):
    with pytest.raises(Malformed, match="more than 0"):
        parse("0.00", "amount")


def test_parse__with_the_unit__is_accepted():
    assert parse_rate(percent(1_250, 10_000)) == parse_rate("12.5% a year") == 1_250
    assert parse_whole("30 days", "notice", "day") == 30


@pytest.mark.parametrize("text", ["1,0000", "1.000,5", "5 days"])
def test_parse_shares__never_printed__is_refused(text):
    with pytest.raises(Malformed):
        parse_shares(text, "shares")


def test_parse_shares__dollars__are_refused():
    with pytest.raises(Malformed, match="not dollars"):
        parse_shares(" $500", "shares")


def test_parse_price__one_comma__is_ambiguous():
    assert parse_price("$1,050.00 a share", "price") == 1_050 * 10**6
    for text in ("1,050", "$1,050 each"):
        with pytest.raises(Malformed, match=r"1\.05 or 1050"):
            parse_price(text, "price")
