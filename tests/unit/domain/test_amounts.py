"""Typed amounts are parsed exactly, or rejected with a correction."""

from decimal import Decimal

import pytest

from rackstream.domain.amounts import parse_amount, parse_millionths, parse_quantity
from rackstream.domain.errors import Malformed


@pytest.mark.parametrize(
    ("value", "amount"),
    [
        ("0", 0),
        ("1", 10**6),
        (" 2.75 ", 2_750_000),
        ("0.000001", 1),
        ("5.125", 5_125_000),
        ("1_000", 10**9),
        ("1e3", 10**9),
        ("$7,654.5", 7_654_500_000),
        ("7,654,321", 7_654_321_000_000),
        ("7 654", 7_654_000_000),
        ("7 654 321.5", 7_654_321_500_000),
        ("7\u00a0654.5", 7_654_500_000),
        ("7\u2009654.5", 7_654_500_000),
        ("7\u202f654.5", 7_654_500_000),
        (250, 250_000_000),
        (2.75, 2_750_000),
        (1e16, 10**22),
        (Decimal("2.750"), 2_750_000),
        (Decimal("12345678901.123456"), 12_345_678_901_123_456),
    ],
)
def test_parse_millionths__unambiguous_number__is_exact(value, amount):
    assert parse_millionths(value, "amount") == amount


@pytest.mark.parametrize(
    ("text", "readings"),
    [
        ("2,75", "2.75 or 275"),
        ("$2,75", "2.75 or 275"),
        ("0,5", "0.5 or 5"),
        ("1,000", "1 or 1000"),
        ("100,000", "100 or 100000"),
        ("1,500", "1.5 or 1500"),
        ("7,654", "7.6540 or 7654"),
        ("7654,321", "7654.321 or 7654321"),
    ],
)
def test_parse_millionths__single_comma__is_refused_with_both_readings(text, readings):
    with pytest.raises(Malformed) as caught:
        parse_millionths(text, "shares in line 2")

    expected = f"shares in line 2 is {text!r}, expected {readings}: the comma is ambiguous"
    assert caught.value.message == expected


@pytest.mark.parametrize(
    ("text", "form"),
    [
        ("7.654,32", "7654.32"),
        ("7.654.321", "7654321"),
        ("7.654.321,5", "7654321.5"),
        ("7 654,32", "7654.32"),
        ("7\u00a0654,321", "7654.321"),
    ],
)
def test_parse_millionths__decimal_comma__is_refused_with_the_correction(text, form):
    with pytest.raises(Malformed, match=f"expected {form}: the decimal point is a dot"):
        parse_millionths(text, "amount")


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("", "a number such as"),
        ("abc", "a number such as"),
        (None, "a number such as"),
        (True, "a number such as"),
        ("$2.5k", "a number such as"),
        ("7,65.4", "a number such as"),
        ("7,65,432", "a number such as"),
        ("7 65", "a number such as"),
        ("7,654 321", "a number such as"),
        ("-1", "0 or more"),
        ("nan", "0 or more"),
        ("Infinity", "0 or more"),
        ("0.0000001", "at most six decimals"),
        ("1e-999999999", "at most six decimals"),
        ("1e78", "less than"),
        (0.1 + 0.2, "a float is exact to 15 digits only"),
        (12345678901.123456, "a float is exact to 15 digits only"),
    ],
)
def test_parse_millionths__invalid__is_refused(value, expected):
    with pytest.raises(Malformed, match=expected):
        parse_millionths(value, "amount")


@pytest.mark.parametrize(
    ("text", "dollars"),
    [
        ("12,50", 12.5),
        ("$ 12,5", 12.5),
        ("0,125", 0.125),
        ("$1,000", 1_000),
        ("200$", 200),
        ("200 USDC", 200),
        ("12,50 Dollars", 12.5),
        ("1.000", 1),
    ],
)
def test_parse_amount__as_people_type_it__is_read(text, dollars):
    assert parse_amount(text, "amount") == dollars * 10**6


@pytest.mark.parametrize("text", ["1,000", "1,000$", "200 EUR", "5 shares", "1,2,3", "USD"])
def test_parse_amount__uncertain_or_another_unit__is_refused(text):
    with pytest.raises(Malformed):
        parse_amount(text, "amount")


def test_parse_amount__price_that_may_be_a_thousand_times_less__is_refused():
    with pytest.raises(Malformed, match="ambiguous"):
        parse_amount("$1,050", "price", is_price=True)


def test_parse_quantity__with_a_unit__takes_only_shares():
    assert parse_quantity("2,5 Shares", "shares") == 2_500_000
    with pytest.raises(Malformed, match="not dollars"):
        parse_quantity("200 USDC", "shares")


def test_parse_amount__computed_float__is_the_nearest_millionth():
    gpu_hours = 8 * 24 * 0.7  # 134.4, which no float holds exactly.
    for cents in range(1, 500):
        assert parse_amount(gpu_hours * (cents / 100), "dollars") == 1_344_000 * cents
    assert parse_amount(200 / 3, "shares") == 66_666_667


@pytest.mark.parametrize("value", [float("nan"), float("inf"), -0.1, 1e11 / 3])
def test_parse_amount__float_without_millionths__is_refused(value):
    with pytest.raises(Malformed):
        parse_amount(value, "dollars")
