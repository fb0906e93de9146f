"""Price files in the layouts of exchanges and suppliers. The prices are made up."""

from __future__ import annotations

from datetime import date, datetime, time
from fractions import Fraction
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest
from openpyxl import Workbook

from rackstream.errors import InvalidInput
from rackstream.formatting import parse_utc
from rackstream.operations.power.price_columns import PriceFormat
from rackstream.operations.power.price_file import MAX_PRICES, read_prices

BERLIN = ZoneInfo("Europe/Berlin")
PLAIN = "start (UTC),price (USD/MWh)\n"


def _hourly(path: Path, **given: object) -> tuple[int, list[Fraction]]:
    """The first hour's start, and dollars a MWh."""
    prices = read_prices(path, PriceFormat(**given))
    hourly = prices.hourly(prices.epochs)
    return prices.epochs.start * 3_600, [one / 1_000 for one in hourly.values()]


LAYOUTS = {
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
        {"usd_rate": 10**6, "price_column": "day-ahead"}, "2027-01-12T23:00", [18, 19],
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
         "only": ("SettlementPoint", "HB_NORTH")}, "2027-08-28T04:00", [42, 38],
    ),
    "a title, units below, offsets, accountants' signs, a total": (
        "Your tariff\n\nTime\tPrice\n\tct/kWh\n2027-01-05T00:00-05:00\t(1.5)\n"
        "2027-01-05T06:00Z\t9.2\nTotal\t7.7\n",
        {"usd_rate": 10**6, "zone": BERLIN}, "2027-01-05T05:00", [-15, 92],
    ),
    "Unix times, joined files": (
        "at,usd_per_kwh\n1800000000000,0.05\nat,usd_per_kwh\n1800000000000,0.05\n",
        {"time_column": "at", "price_column": "usd"}, "2027-01-15T08:00", [50],
    ),
}  # fmt: skip


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_read_prices__as_suppliers_send_them__are_dollars_by_utc_hour(
    tmp_path: Path, layout: str, encoding: str
) -> None:
    text, given, first, expected = LAYOUTS[layout]
    (path := tmp_path / "prices.csv").write_text(text, encoding, newline="\r\n")
    assert _hourly(path, **given) == (parse_utc(first), expected)


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("zone", ["Europe/Berlin", "America/Chicago", "Australia/Adelaide"])
def test_read_prices__both_clock_changes_in_half_hours__each_hour_keeps_its_price(
    tmp_path: Path, zone: str, order: int
) -> None:
    first, hours, local = parse_utc("2027-03-01"), 260 * 24, ZoneInfo(zone)
    rows = [
        f"{datetime.fromtimestamp(first + 1_800 * half, local):%m/%d/%Y %I:%M %p},{2 * half}"
        for half in range(2 * hours)
    ]
    (path := tmp_path / "prices.csv").write_text("\n".join(["Start,$/MWh", *rows[::order]]))
    assert _hourly(path, zone=local) == (first, [4 * hour + 1 for hour in range(hours)])


@pytest.mark.parametrize("price", [-12.5, "−12,50"])
def test_read_prices__workbook_with_date_and_time_apart__joins_them(
    tmp_path: Path, price: object
) -> None:
    book = Workbook()
    book.active.append(["Date", "Start", "Price (USD/MWh)"])
    book.active.append([date(2027, 1, 5), time(7), price])
    book.save(path := tmp_path / "prices.xlsx")
    assert _hourly(path, zone=BERLIN) == (parse_utc("2027-01-05T06:00"), [-12.5])


@pytest.mark.parametrize(
    ("text", "given", "words"),
    [
        ("", {}, "the file is empty"),
        (PLAIN, {}, "has no prices"),
        ("a,b\n1,2", {}, "--time-column"),
        ("start,net price,gross price\n", {}, "'net price', 'gross price'.*--price-column"),
        ("start,price\n2027-01-05 00:00,1", {}, "--unit"),
        ("start,EUR/MWh\n2027-01-05 00:00,1", {}, "--usd-rate"),
        ("start,GBp/kWh\n2027-01-05 00:00Z,9", {"usd_rate": 1_300_000}, "--unit"),
        (PLAIN, {"usd_rate": 1_080_000}, "--usd-rate"),
        ("start,$/MWh\n2027-01-05 00:00,1", {}, "row 2: .*--zone"),
        ("start (UTC+1),$/MWh\n2027-01-05 00:00,1", {}, "row 2: .*--zone"),
        (PLAIN + "2027-03-28 02:00,1", {"zone": BERLIN}, "row 2: .*clocks skip it"),
        (PLAIN + "01/02/2027 00:00,1", {}, "row 2: .*ambiguous"),
        (PLAIN + "46392,1", {}, "row 2: .*format the column"),
        (PLAIN + "2027-01-05 00:00,cheap", {}, "price in row 2"),
        (PLAIN + "2027-01-05 00:00,1\n2027-01-05 00:00,2", {}, "row 3: .*--only"),
        (PLAIN + "2027-01-05 00:00,1\n2027-01-05 02:00,2", {}, "60 minutes from .* 01:00"),
        (PLAIN + "2027-01-05 00:00,1\n2027-01-05 00:15,2", {}, "15 minutes from .* 00:30"),
        ("date,hour ending,$/MWh\n2027-11-07,25,1", {}, "row 2: .*1 to 24"),
        pytest.param(PLAIN + "0,1\n" * (MAX_PRICES + 1), {}, "split the file", id="long"),
    ],
)
def test_read_prices__unclear_or_incomplete__names_the_cause(
    tmp_path: Path, text: str, given: dict[str, object], words: str
) -> None:
    (path := tmp_path / "prices.csv").write_text(text)
    with pytest.raises(InvalidInput, match=words):
        _hourly(path, **given)
