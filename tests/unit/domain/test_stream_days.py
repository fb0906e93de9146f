"""The days for which a payment streams."""

from datetime import date

import pytest

from rackstream.domain.revenue.stream.stream_days import span_of, stream_days


def days(first, last):
    zero = date(1970, 1, 1)
    return range(
        (date.fromisoformat(first) - zero).days, (date.fromisoformat(last) - zero).days + 1
    )


@pytest.mark.parametrize(
    ("first", "last", "count"),
    [
        ("2027-02-01", "2027-02-28", 31),
        ("2027-04-01", "2027-04-30", 31),
        ("2027-02-15", "2027-03-14", 31),
        ("2026-12-01", "2026-12-31", 31),
        ("2027-02-01", "2027-03-31", 62),
        ("2027-01-01", "2027-03-31", 92),
        ("2026-01-01", "2026-12-31", 92),
        ("2027-03-01", "2027-03-28", 28),
        ("2027-03-01", "2027-03-07", 7),
        ("2027-03-01", "2027-03-01", 1),
    ],
)
def test_stream_days__stated_days__counts_them_and_a_whole_month_as_31(first, last, count):
    assert stream_days(days(first, last), age_days=400) == count


@pytest.mark.parametrize(("age_days", "count"), [(-1, 1), (0, 1), (9, 9), (31, 31), (400, 31)])
def test_stream_days__no_stated_days__is_the_age_up_to_a_month(age_days, count):
    assert stream_days(None, age_days=age_days) == count


def test_stream_days__lines_of_one_statement__stream_for_its_span_up_to_a_month():
    weeks = [days("2027-03-01", "2027-03-07"), days("2027-03-08", "2027-03-14")]
    months = [days("2027-01-01", "2027-01-31"), days("2027-03-01", "2027-03-31")]

    assert stream_days(weeks[0], age_days=0, span=span_of(weeks)) == 14
    assert stream_days(months[0], age_days=0, span=span_of(months)) == 31
