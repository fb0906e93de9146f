"""Numbers, as people and spreadsheets write them."""

import pytest

from rackstream.base.tables.layout import Layout
from rackstream.base.tables.numbers import parse_amounts, parse_count
from rackstream.domain.errors import Malformed


@pytest.mark.parametrize(
    ("text", "csv_separator", "count"),
    [
        ("2000", ";", 2_000),
        ("2,000", ",", 2_000),
        ("2.000", ",", 2),
        ("2.0", ";", 2),
        ("2.000", ";", None),
        ("2,000", ";", None),
        ("12.000", "\t", None),
    ],
)
def test_parse_count__one_mark__is_read_only_if_it_is_clear(text, csv_separator, count):
    assert parse_count(text, csv_separator) == count


@pytest.mark.parametrize(
    ("texts", "csv_separator", "layout", "last_millionths"),
    [
        (("1,500,000", "7,500"), ",", "", 7_500_000_000),
        (("1.500.000", "7.500"), ";", "", 7_500_000_000),
        (("7,500",), ",", "decimal=point", 7_500_000_000),
        (("7,500",), ",", "decimal=comma", 7_500_000),
        (("7.500",), ";", "decimal=comma", 7_500_000_000),
        (("\uff17\uff0e\uff15",), ",", "", 7_500_000),
        (("7'500.50",), ";", "", 7_500_500_000),
        (("0.30000000000000004",), ",", "", 300_000),
    ],
)
def test_parse_amounts__column_or_layout_shows_the_mark__is_read(
    texts, csv_separator, layout, last_millionths
):
    amounts = parse_amounts(list(enumerate(texts)), "shares", csv_separator, Layout.parse(layout))
    assert amounts[-1] == last_millionths


@pytest.mark.parametrize(
    ("text", "layout", "words"),
    [
        ("7,500", "", "ambiguous; add decimal=point or decimal=comma to --layout"),
        ("7.5", "decimal=comma", "a number such as 1234,50"),
        ("33.333333333333336", "", "at most six decimals"),
        ("123456789012.1234567", "", "at most six decimals"),
    ],
)
def test_parse_amounts__unclear_or_inexact__is_refused(text, layout, words):
    with pytest.raises(Malformed, match=words):
        parse_amounts([(2, text)], "shares", ",", Layout.parse(layout))
