"""Times of one column, as people and spreadsheets write them."""

from datetime import UTC, datetime

import pytest

from rackstream.base.tables.layout import Layout
from rackstream.base.tables.times import TIME_UNITS, TimeColumn
from rackstream.domain.errors import TableRefused


@pytest.mark.parametrize(
    "text",
    [
        "1700000000", "1700000000.0", "1,700,000,000", "1700000000000", "1700000000000000",
        "1700000000000000000", "2023-11-14 22:13:20", "2023-11-14T22:13:20Z",
        "2023-11-14T23:13:20.000+01:00", "2023-11-14 22:13:20 UTC", "2023/11/14 22:13:20",
        "14.11.2023 22:13:20", "14/11/2023 22:13:20", "11/14/2023 10:13:20 PM",
        "11-14-2023 22:13:20", "45244.92593", "45244,92593", "45244.925925925927",
        "14.11.23 22:13:20", "11/14/23 22:13:20", "14-Nov-2023 22:13:20", "14-Nov-23 22:13:20",
        "November 14, 2023 10:13:20\u202fPM", "2023-11-14 23:13:20 +0100",
    ],
)  # fmt: skip
def test_parse__any_form__is_the_same_time(text):
    assert TimeColumn("at").parse(text, row=2) == 1_700_000_000 * 10**6


@pytest.mark.parametrize(
    ("text", "layout", "clear"),
    [
        ("03/04/2027 00:00", "dates=day-first", "2027-04-03 00:00"),
        ("03.04.2027 00:00", "dates=month-first", "2027-03-04 00:00"),
        ("27/03/04 00:00", "dates=year-first", "2027-03-04 00:00"),
        ("1,020", "decimal=point", "1020"),
        ("1,020", "decimal=comma", "1.0200"),
    ],
)
def test_parse__two_readings__the_layout_decides(text, layout, clear):
    column = TimeColumn("at", layout=Layout.parse(layout))
    assert column.parse(text, row=2) == TimeColumn("at").parse(clear, row=2)


def test_parse__first_number_is_in_seconds__later_ones_are_too():
    column = TimeColumn("at")
    times_us = [column.parse(text, row=2) for text in ("0", "60", "45244.92593")]
    assert times_us == [0, 60_000_000, 45_244_925_930]


def test_parse__header_says_milliseconds__converts_them_to_microseconds():
    assert TimeColumn("at", TIME_UNITS["ms"]).parse("60", row=2) == 60_000


def test_parse__first_number_is_a_spreadsheet_day__later_ones_are_too():
    column = TimeColumn("at")
    evening_us = column.parse("45244.92593", row=2)
    midnight_us = column.parse("45245", row=3)
    assert midnight_us - evening_us == round((1 - 0.92593) * 86_400) * 10**6


def test_parse__seconds_with_microseconds__are_no_spreadsheet_day():
    assert TimeColumn("at").parse("45000.123456", row=2) == 45_000_123_456


@pytest.mark.parametrize(
    ("separator", "texts"),
    [(",", ("960", "1,020")), (";", ("960", "1,020")), (";", ("960", "1.020"))],
)
def test_parse__thousands_or_decimals__is_refused(separator, texts):
    column = TimeColumn("at", separator=separator)
    column.parse(texts[0], row=2)
    with pytest.raises(TableRefused, match=r"is ambiguous: write 1020 or 1\.0200"):
        column.parse(texts[1], row=3)


@pytest.mark.parametrize(
    ("separator", "texts"),
    [(",", ("60.000", "120.250")), (";", ("0,000", "120,250")), ("\t", ("60.5", "120.250"))],
)
def test_parse__decimals_beyond_doubt__are_decimals(separator, texts):
    column = TimeColumn("at", separator=separator)
    _, last_us = [column.parse(text, row=2) for text in texts]
    assert last_us == 120_250_000


def test_parse__day_and_month__need_a_row_that_shows_their_order():
    column = TimeColumn("at")
    with pytest.raises(TableRefused, match=r"row 2: at '11/12/2023 00:00' is ambiguous: add"):
        column.parse("11/12/2023 00:00", row=2)
    column.parse("11/30/2023 00:00", row=3)
    first_of_december = int(datetime(2023, 12, 1, tzinfo=UTC).timestamp()) * 1_000_000
    assert column.parse("12/1/2023 00:00", row=4) == first_of_december
    with pytest.raises(TableRefused, match="row 5"):
        column.parse("30/11/2023 00:00", row=5)


@pytest.mark.parametrize(
    ("text", "rule"),
    [
        ("", "is not YYYY-MM-DD HH:MM:SS or a Unix time"),
        ("14/11/23 22:13", "ambiguous: add dates=day-first or dates=year-first to --layout"),
        ("2023-02-30 00:00:00", "does not exist"),
        ("14.13.2023 22:13", "does not exist"),
        ("1.7E+12", "was rounded by a spreadsheet"),
        ("-1", "is outside the years 1970 to 3000"),
        ("1e999999", "is outside the years 1970 to 3000"),
        ("9999-01-01 00:00:00", "is outside the years 1970 to 3000"),
    ],
)
def test_parse__no_time__is_refused_with_the_row(text, rule):
    with pytest.raises(TableRefused, match=rule) as refused:
        TimeColumn("at").parse(text, row=7)
    assert refused.value.row == 7
