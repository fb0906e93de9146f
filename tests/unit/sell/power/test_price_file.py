"""Price files in the layouts of exchanges and suppliers. The prices are made up."""

from datetime import date, datetime, time
from fractions import Fraction
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest
from openpyxl import Workbook

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import parse_utc
from rackstream.sell.power.price_columns import PriceFormat
from rackstream.sell.power.price_file import MAX_PRICES, read_prices

BERLIN = ZoneInfo("Europe/Berlin")
CHICAGO = {"zone": ZoneInfo("America/Chicago")}
LOCAL = "start,$/MWh\n"
HOURS = "date,hour ending,$/MWh\n"
PERIODS = "date,settlement period,$/MWh\n"
PLAIN = "start (UTC),price (USD/MWh)\n"


def _read_hourly(path: Path, layout: str = "", **options: object) -> tuple[int, list[Fraction]]:
    """The first hour's start, and dollars a MWh."""
    prices = read_prices(path, PriceFormat(Layout.parse(layout), **options))
    hourly = prices.hourly(prices.epochs)
    return prices.epochs.start * 3_600, [price / 1_000 for price in hourly.values()]


def _day(row: str, labels) -> str:
    """A row for each label, with its number from 1 as the price."""
    return "".join(f"{row.format(label)},{n}\n" for n, label in enumerate(labels, 1))


HALF_DAYS = [f"{time(hour % 24):%I:%M %p}" for hour in range(1, 25)]
EURO = {"usd_rate": 10**6}

LAYOUTS = {
    "Nord Pool's portal, the currency alone": (
        "Delivery Start (CET);Delivery End (CET);FI Price (EUR)\n"
        "01.07.2027 00:00:00;01.07.2027 01:00:00;10.5\n",
        {"unit": "EUR/MWh", "zone": ZoneInfo("Europe/Helsinki"), **EURO},
        "2027-06-30T22:00", [10.5],
    ),
    "SMARD in English": (
        "Start date;End date;A [€/MWh]\nMar 15, 2027 12:00 AM;Mar 15, 2027 1:00 AM;10.50\n",
        {"zone": BERLIN, **EURO}, "2027-03-14T23:00", [10.5],
    ),
    "MISO, a title states the zone and the ends": (
        ",,All Hours-Ending are Eastern Standard Time (EST)\nDate,Hour,$/MWh\n2027-07-01,1,7\n",
        CHICAGO, "2027-07-01T05:00", [7],
    ),
    "titles state the unit, a fee, and when the file was made": (
        "In EUR/MWh\nFee: 2 ct/kWh\nHours as of 09:30 UTC\nstart,price\n2027-07-01 00:00,7\n",
        {"zone": BERLIN, **EURO}, "2027-06-30T22:00", [7],
    ),
    "NYISO, a column of zones tells the hours apart": (
        "Time Stamp,Time Zone,$/MWh\n2027-11-07 01:00,EST,2\n2027-11-07 01:00,EDT,1\n",
        {}, "2027-11-07T05:00", [1, 2],
    ),
    "a zone in the first row alone": (
        "Time,Time Zone,Price ($/MWh)\n2027-07-01 00:00,UTC,1\n2027-07-01 01:00,,2\n",
        CHICAGO, "2027-07-01T00:00", [1, 2],
    ),
    "NYISO, an extra dispatch counts for its 162 seconds": (
        "End (UTC),$/MWh\n2027-03-13 00:37:42,210\n2027-03-13 01:00,10\n"
        + "".join(f"2027-03-13 00:{minute:02},10\n" for minute in range(5, 60, 5)),
        {}, "2027-03-13T00:00", [19],
    ),
    "aWATTar, a column of units": (
        '{"start":1800000000000,"marketprice":41.5,"unit":"Eur/MWh"}\n',
        EURO, "2027-01-15T08:00", [41.5],
    ),
    "Octopus, the column of ends": (
        "valid_from,valid_to,p/kWh\n2027-03-15T00:00Z,2027-03-15T01:00Z,9\n",
        {"layout": "time=valid_to", **EURO}, "2027-03-15T00:00", [90],
    ),
    "a day ends at 12:00 AM": (
        HOURS + _day("3/20/2027,{}", HALF_DAYS) + _day("3/21/2027,{}", HALF_DAYS),
        CHICAGO, "2027-03-20T05:00", [*range(1, 25)] * 2,
    ),
    "a day ends at 12:00 AM, in one cell, newest first": (
        "hour ending,$/MWh\n" + _day("3/20/2027 {}", HALF_DAYS[::-1]),
        CHICAGO, "2027-03-20T05:00", [*range(24, 0, -1)],
    ),
    "a day of 25 hours ends at 00:00": (
        HOURS + _day("2027-11-07,{:02}:00", [1, 2, *range(2, 24), 0]),
        CHICAGO, "2027-11-07T05:00", [*range(1, 26)],
    ),
    "a day ends at 00:00 of the next": (
        HOURS + "2027-01-05,23:00,1\n2027-01-06,00:00,2\n2027-01-06,01:00,3\n",
        CHICAGO, "2027-01-06T04:00", [1, 2, 3],
    ),
    "Elexon, 50 periods when the clocks go back": (
        "Settlement Date,Settlement Period,£/MWh\n" + _day("2027-10-31,{}", range(1, 51)),
        {"zone": ZoneInfo("Europe/London"), **EURO},
        "2027-10-30T23:00", [1.5 + 2 * hour for hour in range(25)],
    ),
    "New Zealand, the first periods of a day": (
        "TradingDate,TradingPeriod,DollarsPerMegawattHour\n" + _day("2027-07-01,{}", (1, 2)),
        {"layout": "price=Dollars", "unit": "NZD/MWh", "zone": ZoneInfo("Pacific/Auckland"),
         **EURO}, "2027-06-30T12:00", [1.5],
    ),
    "periods that the layout calls hours": (
        PERIODS + _day("2027-01-05,{}", range(1, 25)),
        {"layout": "stamps=end", **CHICAGO}, "2027-01-05T06:00", list(range(1, 25)),
    ),
    "92 quarter hours when the clocks go forward": (
        "Date,MTU,$/MWh\n" + _day("2027-03-28,{}", range(1, 93)),
        {"zone": BERLIN}, "2027-03-27T23:00", [2.5 + 4 * hour for hour in range(23)],
    ),
    "ENTSO-E, clocks go forward": (
        '"MTU (CET/CEST)","Day-ahead Price [EUR/MWh]","Currency"\n'
        '"28.03.2027 01:00 - 28.03.2027 02:00","50.00","EUR"\n'
        '"28.03.2027 02:00 - 28.03.2027 03:00","",""\n'
        '"28.03.2027 03:00 - 28.03.2027 04:00","-10.00","EUR"\n',
        {"usd_rate": 1_100_000}, "2027-03-28T00:00", [55, -11],
    ),
    "ENTSO-E, a later row shows that days come first": (
        '"MTU (UTC)","Day-ahead Price (EUR/MWh)","Intraday Price (EUR/MWh)"\n'
        '"12/01/2027 23:00:00 - 13/01/2027 00:00:00","18",""\n'
        '"13/01/2027 00:00:00 - 13/01/2027 01:00:00","19",""\n',
        {"usd_rate": 10**6, "layout": "price=day-ahead"}, "2027-01-12T23:00", [18, 19],
    ),
    "SMARD, quarter hours": (
        "Datum von;Datum bis;Deutschland/Luxemburg [€/MWh] Originalauflösungen\n"
        "01.07.2027 00:00;01.07.2027 00:15;1.000,50\n01.07.2027 00:15;01.07.2027 00:30;-0,5\n"
        "01.07.2027 00:30;01.07.2027 00:45;0\n01.07.2027 00:45;01.07.2027 01:00;1\n"
        "01.07.2027 01:00;01.07.2027 01:15;-\n",
        {"usd_rate": 10**6, "zone": BERLIN}, "2027-06-30T22:00", [Fraction(1_001, 4)],
    ),
    "ERCOT, hours by their end": (
        "DeliveryDate,HourEnding,SettlementPoint,SettlementPointPrice,DSTFlag\n"
        "08/27/2027,24:00,HB_NORTH, 42,N\n08/27/2027,24:00,HB_WEST, 9,N\n"
        "08/28/2027,01:00,HB_NORTH, 38,N\n",
        {"unit": "$/MWh", "zone": ZoneInfo("America/Chicago"),
         "layout": "only=SettlementPoint=HB_NORTH"}, "2027-08-28T04:00", [42, 38],
    ),
    "a title, units below, offsets, accountants' signs, a total": (
        "Your tariff\n\nTime\tPrice\n\tct/kWh\n2027-01-05T00:00-05:00\t(1.5)\n"
        "2027-01-05T06:00Z\t9.2\nTotal\t7.7\n",
        {"usd_rate": 10**6, "zone": BERLIN}, "2027-01-05T05:00", [-15, 92],
    ),
    "Unix times, joined files": (
        "at,usd_per_kwh\n1800000000000,0.05\nat,usd_per_kwh\n1800000000000,0.05\n",
        {"layout": "time=at,price=usd"}, "2027-01-15T08:00", [50],
    ),
    "PJM, the column's zone counts": (
        "datetime_beginning_utc,datetime_beginning_ept,total_lmp_da\n"
        "7/20/2027 4:00:00 AM,7/20/2027 12:00:00 AM,20.5\n",
        {"unit": "USD/MWh", **CHICAGO}, "2027-07-20T04:00", [20.5],
    ),
    "the column's zone is wrong": (
        PLAIN + "2027-07-20 00:00,1\n",
        {"layout": "time=start (local)", **CHICAGO}, "2027-07-20T05:00", [1],
    ),
    "AEMO, times end their intervals": (
        "REGION,SETTLEMENTDATE,RRP\nA,2027/03/15 00:30:00,10\nA,2027/03/15 01:00:00,30\n"
        "A,2027/03/15 01:30:00,50\nA,2027/03/15 02:00:00,70\n",
        {"unit": "AUD/MWh", "usd_rate": 10**6, "zone": ZoneInfo("Australia/Brisbane")},
        "2027-03-14T14:00", [20, 60],
    ),
    "ends by the layout, a day ends at 24:00 or 00:00": (
        "Date,Time,$/MWh\n2027-01-14,23:30,1\n2027-01-14,00:00,3\n2027-01-14,24:00,3\n",
        {"layout": "stamps=end", **CHICAGO}, "2027-01-15T05:00", [2],
    ),
    "ERCOT, a flag marks the repeated hour": (
        "DeliveryDate,HourEnding,$/MWh,DSTFlag\n2027-11-07,01:00,10,N\n2027-11-07,02:00,30,Y\n"
        "2027-11-07,02:00,20,N\n2027-11-07,03:00,40,N\n",
        CHICAGO, "2027-11-07T05:00", [10, 20, 30, 40],
    ),
    "a flag marks summer time": (
        "Start,$/MWh,DST flag\n2027-11-07 00:00,1,Y\n2027-11-07 01:00,2,Y\n2027-11-07 01:00,3,N\n",
        CHICAGO, "2027-11-07T05:00", [1, 2, 3],
    ),
    "ENTSO-E, names of zones tell the hours apart": (
        "MTU (CET/CEST),$/MWh\n31/10/2027 02:00 (CET) - 31/10/2027 03:00,2\n"
        "31/10/2027 02:00 (CEST) - 31/10/2027 02:00 (CET),1\n",
        {}, "2027-10-31T00:00", [1, 2],
    ),
    "ERCOT, hour and interval, a date whose order is open": (
        "DeliveryDate,DeliveryHour,DeliveryInterval,$/MWh\n"
        + "".join(f"03/04/2027,1,{n},{n}0\n" for n in (1, 2, 3, 4)),
        {"layout": "dates=month-first", **CHICAGO}, "2027-03-04T06:00", [25],
    ),
    "25 hours": (
        HOURS + "".join(f"2027-11-07,{n},{n}\n" for n in range(1, 26)),
        CHICAGO, "2027-11-07T05:00", list(range(1, 26)),
    ),
    "hour 25 stands where the repeated hour is": (
        HOURS + "".join(f"2027-11-07,{n},{n}\n" for n in (1, 2, 25, *range(3, 25))),
        CHICAGO, "2027-11-07T05:00", [1, 2, 25, *range(3, 25)],
    ),
    "hours as decimals, a total that adds them up": (
        HOURS + "2027-01-05,1.0,7\n2027-01-05,2.0,8\nTotal,3,15\n",
        CHICAGO, "2027-01-05T06:00", [7, 8],
    ),
    "23 hours": (
        HOURS + "".join(f"2027-03-14,{n},{n}\n" for n in range(1, 24)),
        CHICAGO, "2027-03-14T06:00", list(range(1, 24)),
    ),
    "CAISO, two filters": (
        "INTERVALSTARTTIME_GMT,NODE,TYPE,MW\n2027-03-15T07:00:00-00:00,A,Total,37\n"
        "2027-03-15T07:00:00-00:00,A,MCC,9\n2027-03-15T07:00:00-00:00,B,Total,47\n",
        {"layout": "price=MW (USD/MWh),only=NODE=A,only=TYPE=Total"}, "2027-03-15T07:00", [37],
    ),
    "Nord Pool, ranges of hours, dates without a name, an average": (
        "Prices in EUR/MWh;;\n;Hours;NO1\n15-03-2027;00\xa0-\xa001;10,5\n;Average;10,5\n",
        {"layout": "price=NO1", "unit": "EUR/MWh", "usd_rate": 10**6, "zone": BERLIN},
        "2027-03-14T23:00", [10.5],
    ),
    "ranges without spaces": (
        "Date,Time,$/MWh\n2027-03-15,00:00-01:00,10\n2027-03-15,01:00-02:00,20\n",
        {"zone": BERLIN}, "2027-03-14T23:00", [10, 20],
    ),
    "offsets that look like ranges": (
        LOCAL + "2027-01-15 04:00-05:00,10\n2027-01-15 05:00-05:00,20\n",
        {"zone": BERLIN}, "2027-01-15T09:00", [10, 20],
    ),
    "three decimals, a price that is not expected": (
        "Von;Preis (ct/kWh)\n15.03.2027 00:00;8,512\n15.03.2027 01:00;n/e\n",
        {"usd_rate": 10**6, "zone": BERLIN}, "2027-03-14T23:00", [Fraction("85.12")],
    ),
    "floats, currency signs": (
        "start,EUR/MWh\n2027-03-15T00:00Z,61.199999999999996\n"
        "2027-03-15T01:00Z,-€40.333333333333336\n",
        {"usd_rate": 10**6}, "2027-03-15T00:00", [Fraction("61.2"), Fraction("-40.333333")],
    ),
    "no header": (
        "2027-03-15T00:00:00Z,00:00,Z,11.5\n2027-03-15T00:30:00Z,00:30,Z,12.5\n",
        {"layout": "time=#1,price=#4", "unit": "p/kWh", "usd_rate": 10**6},
        "2027-03-15T00:00", [120],
    ),
}  # fmt: skip


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_read_prices__as_suppliers_send_them__are_dollars_by_utc_hour(tmp_path, layout, encoding):
    text, options, first, expected = LAYOUTS[layout]
    path = tmp_path / "prices.csv"
    path.write_text(text, encoding, newline="\r\n")

    starts_at, usd_per_mwh = _read_hourly(path, **options)

    assert starts_at == parse_utc(first)
    assert usd_per_mwh == expected


@pytest.mark.parametrize("order", [1, -1], ids=["oldest first", "newest first"])
@pytest.mark.parametrize(
    ("zone", "day"),
    [
        *(("Europe/Berlin", day) for day in ("2027-03-26", "2027-10-29")),
        *(("America/Chicago", day) for day in ("2027-03-12", "2027-10-31")),
        *(("Australia/Adelaide", day) for day in ("2027-03-31", "2027-09-30")),
    ],
)
def test_read_prices__clock_change_in_half_hours__each_hour_keeps_its_price(
    tmp_path, zone, day, order
):
    """Prices rise by 2 each half hour, so an hour's average is 4 × hour + 1."""
    first = parse_utc(day)
    hours = 9 * 24
    local = ZoneInfo(zone)
    start, end = (datetime.fromtimestamp(at, local) for at in (first, first + hours * 3_600))
    assert start.utcoffset() != end.utcoffset()
    rows = [
        f"{datetime.fromtimestamp(first + 1_800 * half, local):%m/%d/%Y %I:%M %p},{2 * half}"
        for half in range(2 * hours)
    ]
    path = tmp_path / "prices.csv"
    path.write_text("\n".join(["Start,$/MWh", *rows[::order]]))

    starts_at, usd_per_mwh = _read_hourly(path, zone=local)

    assert starts_at == first
    assert usd_per_mwh == [4 * hour + 1 for hour in range(hours)]


@pytest.mark.parametrize("price", [-12.5, "−12,50"])
def test_read_prices__workbook_with_date_and_time_apart__joins_them(tmp_path, price):
    book = Workbook()
    book.active.append(["Date", "Start", "Price (USD/MWh)"])
    book.active.append([date(2027, 1, 5), time(7), price])
    book.save(path := tmp_path / "prices.xlsx")

    starts_at, usd_per_mwh = _read_hourly(path, zone=BERLIN)

    assert starts_at == parse_utc("2027-01-05T06:00")
    assert usd_per_mwh == [-12.5]


@pytest.mark.parametrize(
    ("header", "suffix", "zone", "hours_behind"),
    [
        ("Start (UTC+01:00)", "", "Europe/Berlin", -1),
        ("Start (GMT-5)", "", None, 5),
        ("Start (CET)", "", None, -2),
        ("Start (CET)", "", "Etc/GMT-1", -1),
        ("Start (MEZ/MESZ)", "", "UTC", -2),
        ("Start (UTC+1/UTC+2)", "", "Europe/Berlin", -2),
        ("Start (Europe/Helsinki)", "", "Europe/Berlin", -3),
        ("Start (Pacific Prevailing Time)", "", None, 7),
        ("Start (AEST)", "", "Australia/Adelaide", -10),
        ("datetime_beginning_ept", "", "America/Chicago", 4),
        ("Start", " EST", "America/New_York", 5),
        ("Start", " - 2027-07-01 01:00 EDT", "UTC", 4),
        ("Start", " CST", "Asia/Shanghai", -8),
        ("Start", " CST", "America/New_York", 6),
        ("Start", " GST", "Asia/Dubai", -4),
        ("Start,Time Zone", ",UTC", "America/New_York", 0),
        ("Start,TZ", ",+02:00", None, -2),
        ("Start (UTC),Time Zone", ",Europe/Berlin", None, 0),
    ],
)
def test_read_prices__file_names_its_zone__overrides_the_zone_option(
    tmp_path, header, suffix, zone, hours_behind
):
    path = tmp_path / "a.csv"
    path.write_text(f"{header},$/MWh\n2027-07-01 00:00{suffix},1\n")
    first, _ = _read_hourly(path, "time=" + header.split(",")[0], zone=zone and ZoneInfo(zone))
    assert first == parse_utc("2027-07-01") + 3_600 * hours_behind


@pytest.mark.parametrize(
    ("text", "layout", "notes"),
    [
        (
            "End (UTC),$/MWh\n1800000000,1\n1800000000,1\n1800003600,n/a\nTotal,1\n",
            "",
            "The file's time zone is UTC, so --zone does not apply."
            " The times in column 'End (UTC)' were read as the ends of intervals."
            " Rows without a price: 1. Rows with a total or a remark: 1."
            " Rows that repeat another: 1.",
        ),
        (
            "End (EST),area,$/MWh\n2027-01-05 00:30,A,1\n2027-01-05 00:30,B,1\n",
            "time=End (local),stamps=start,only=area=A",
            "stamps=start replaces what the file says."
            " Column 'End (EST)' was read as 'local', as the layout says."
            " Rows that only= leaves out: 1. Rows before the first whole hour: 1.",
        ),
        (
            "Start,tz,$/MWh\n2027-01-05 00:00,UTC,1\n2027-01-05 01:00,EST,1\n",
            "",
            "The time zone 'EST, UTC' is unclear, so --zone applies.",
        ),
        (
            LOCAL + "2027-01-05 01:00,1\n2027-01-05 01:37:42,1\n",
            "",
            "Prices between the usual times, weighted by their seconds: 1, the first at"
            " 2027-01-05 00:37:42 UTC.",
        ),
    ],
)
def test_read_prices__choices_and_skipped_rows__are_noted(tmp_path, text, layout, notes):
    path = tmp_path / "a.csv"
    path.write_text(text)
    prices = read_prices(path, PriceFormat(Layout.parse(layout), zone=BERLIN))
    assert " ".join(prices.notes) == notes


def test_describe__half_hours_in_euros__shows_zone_unit_and_prices(tmp_path):
    """The four prices are 1 to 4 euro cents per kWh, and a euro is $1.10."""
    rows = _day("2027-07-01 {}", ("00:00", "00:30", "01:00", "01:30"))
    path = tmp_path / "a.csv"
    path.write_text(f"Start (CET),ct/kWh\n{rows}")
    prices = read_prices(path, PriceFormat(usd_rate=1_100_000))
    assert list(prices.describe(prices.epochs)) == [
        "First hour: 2027-06-30 22:00 UTC, $0.0165 per kWh, from row 2"
        " (2027-07-01 00:00 in Europe/Brussels: 1 ct/kWh) and 1 more.",
        "Last hour: 2027-06-30 23:00 UTC, $0.0385 per kWh, from row 4"
        " (2027-07-01 01:00 in Europe/Brussels: 3 ct/kWh) and 1 more.",
    ]


def test_read_prices__a_sheet_for_each_month__reads_all_unless_they_disagree(tmp_path):
    book = Workbook()
    book.active.append(["Date", "2027-03-01"])  # A cover sheet without prices.
    for title, row in (("Jan", ["01/31/2027", 24, 20]), ("Feb", ["02/01/2027", 1, 90])):
        book.create_sheet(title).append(["date", "hour ending", "$/MWh"])
        book[title].append(row)
    book.save(path := tmp_path / "prices.xlsx")

    starts_at, usd_per_mwh = _read_hourly(path, **CHICAGO)

    # Hour 24 of 31 January starts at 23:00 in Chicago, which is six hours behind UTC.
    assert starts_at == parse_utc("2027-02-01T05:00")
    assert usd_per_mwh == [20, 90]

    # The second sheet now gives that hour another price.
    book["Feb"].append(["2027-01-31", 24, 21])
    book.save(path)
    with pytest.raises(InvalidInput, match=r"sheet 'Feb': row 3: .* different price.*sheet=NAME"):
        _read_hourly(path, **CHICAGO)


@pytest.mark.parametrize(
    ("text", "options", "words"),
    [
        ("", {}, "the file is empty"),
        (PLAIN, {}, "has no prices"),
        ("a,b\n1,2", {}, "add time=NAME to --layout"),
        ("start,net price,gross price\n", {}, "'net price', 'gross price'.*price=NAME"),
        ("start,price\n2027-01-05 00:00,1", {}, "--unit"),
        ("start,EUR/MWh\n2027-01-05 00:00,1", {}, "--usd-rate"),
        ("start,Price\uff08JPY/kWh\uff09\n1800000000,1", {}, "in 'JPY/kWh': --usd-rate"),
        ("start,GBp/kWh\n2027-01-05 00:00Z,9", {"usd_rate": 1_300_000}, "--unit"),
        (PLAIN, {"usd_rate": 1_080_000}, "--usd-rate"),
        ("start,$/MWh\n2027-01-05 00:00,1", {}, "row 2: .*--zone"),
        ("start (CST),$/MWh\n2027-01-05 00:00,1", {}, "row 2: .*--zone"),
        ("start,DayAheadPriceDKK\n1800000000,1", {"unit": "EUR/MWh"}, "says 'DayAheadPriceDKK'"),
        ("start,Price ($)\n1800000000,1", {"unit": "EUR/MWh"}, "the file says 'Price"),
        ("start,Preis (ct)\n1800000000,1", {"unit": "EUR/kWh"}, "the file says 'Preis"),
        ("start,price_per_kwh\n1800000000,1", {"unit": "$/MWh"}, "says 'price_per_kwh'"),
        ("start,EUR/MWh,Currency\n1800000000,1,GBP", EURO, "the file says 'GBP'"),
        ("start,$/MWh,Currency\n1800000000,1,CAD", {}, "in 'CAD/MWh': --usd-rate"),
        ("start,AUD/MWh\n1800000000,1", {"unit": "$/MWh"}, "in 'AUD/MWh': --usd-rate"),
        ("In NOK/MWh\nstart,price\n1800000000,1", {"unit": "EUR/MWh"}, "says 'NOK/MWh'"),
        ("date,time,$/MWh\n" + _day("2027-01-05,{}", HALF_DAYS), CHICAGO, "stamps=end or"),
        (
            "date,trading period,$/MWh\n" + _day("2027-01-05,{}", range(1, 51)),
            CHICAGO,
            "row 50: .*1 to 48",
        ),
        (PERIODS + _day("2027-01-05,{}", range(1, 25)), CHICAGO, "or half hours.*stamps=end"),
        (LOCAL + "2027-03-28 02:00,1", {"zone": BERLIN}, "row 2: .*clocks skip it"),
        (PLAIN + "01/02/2027 00:00,1", {}, "row 2: .*ambiguous"),
        (PLAIN + "46392,1", {}, "row 2: .*format the column"),
        (PLAIN + "2027-01-05 00:00,cheap", {}, "price in row 2"),
        (PLAIN + "2027-01-05 00:00,1\n2027-01-05 00:00,2", {}, "row 3: .*only=COLUMN=VALUE"),
        (PLAIN + "2027-01-05 00:00,1\n2027-01-05 02:00,2", {}, "60 minutes from .* 01:00"),
        (PLAIN + "2027-01-05 00:00,1\n2027-01-05 00:15,2", {}, "15 minutes from .* 00:30"),
        (HOURS + "2027-11-08,25,1", CHICAGO, "row 2: .*1 to 24"),
        ("date,hour,$/MWh\n2027-01-05,1,1", CHICAGO, "stamps=start or stamps=end"),
        ("time,$/MWh\n2027-01-05 00:30,1\n2027-01-05 01:00,1", CHICAGO, "stamps=end or"),
        ("date,hour,delivery interval,$/MWh\n2027-01-05,1,1,1", CHICAGO, "1 to 4, or 1 to 12"),
        ("time,$/MWh\n07:00,1", CHICAGO, "row 2: .*no date: add date=NAME"),
        ("start,part,$/MWh\n1800000000,Energy,1\n1800000000,Total,2", {}, "different price"),
        (PLAIN + "2027-01-05 00:00,1", {"unit": "USD/kWh"}, "the file says 'USD/MWh'"),
        ("start,€/MWh\n1800000000,1", {"unit": "USD/MWh"}, "the file says '€/MWh'"),
        (PLAIN + "2027-01-05 00:00,€1", {}, "price in row 2"),
        (
            LOCAL + "".join(f"2027-11-07 0{n}:00,{i}\n" for i, n in enumerate((0, 2, 1, 1, 3))),
            CHICAGO,
            "occurs twice .* not in order of time",
        ),
        (
            PLAIN + "".join(f"2027-01-05 {at},1\n" for at in ("00:00", "01:00", "01:30")),
            {},
            "two lengths, 60 minutes until 2027-01-05 01:00.* and then 30",
        ),
        pytest.param(PLAIN + "0,1\n" * (MAX_PRICES + 1), {}, "split the file", id="long"),
    ],
)
def test_read_prices__unclear_or_incomplete__names_the_cause(tmp_path, text, options, words):
    path = tmp_path / "prices.csv"
    path.write_text(text)
    with pytest.raises(InvalidInput, match=words):
        _read_hourly(path, **options)


def test_read_prices__two_series__names_the_column_that_tells_them_apart(tmp_path):
    path = tmp_path / "prices.csv"
    path.write_text(
        "start (UTC),loss,Point Name,Point Type,price (USD/MWh)\n"
        "2027-03-01 00:00,0.1,NORTH,LZ,20\n"
        "2027-03-01 00:00,0.2,NORTH,LZEW,21\n"
        "2027-03-01 01:00,0.3,NORTH,LZ,30\n"
        "2027-03-01 01:00,0.4,NORTH,LZEW,31\n"
    )

    with pytest.raises(InvalidInput, match="add 'only=Point Type=LZ' or 'only=Point Type=LZEW' to"):
        _read_hourly(path)
    assert _read_hourly(path, "only=Point Type=LZEW")[1] == [21, 31]
