"""Statements as files: types that spreadsheets understand, and texts that stay texts."""

import csv
import io
import json
from dataclasses import replace
from datetime import date, datetime
from fractions import Fraction
from itertools import pairwise
from zoneinfo import ZoneInfo

import pytest
from openpyxl import load_workbook

from rackstream.domain.errors import InvalidInput, Malformed, OutOfRange
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.invest.portfolios.rates import DailyRates
from rackstream.invest.statement.files import to_json, write_csv, write_json
from rackstream.invest.statement.income_statement import (
    EarnedDay,
    IncomeStatement,
    PaymentKind,
    Payout,
    Share,
    Source,
    Year,
    days_of,
    parse_period,
    parse_zone,
)
from rackstream.invest.statement.workbook import write_workbook

BERLIN = ZoneInfo("Europe/Berlin")
HOLDER, LOST = Address("0x" + "1" * 40), Address("0x" + "2" * 40)
FORMULA = '=HYPERLINK("http://example.org")\x07'
SHARE = Share(ClusterId(7), FORMULA, Address("0x" + "3" * 40))
STATEMENT = IncomeStatement(
    holder=HOLDER,
    wallets=(HOLDER, LOST),
    year=2026,
    zone="Europe/Berlin",
    chain_id=8453,
    block=12,
    block_at=datetime(2026, 12, 24, 18, tzinfo=BERLIN),
    earned=(
        EarnedDay(date(2026, 3, 29), SHARE, Source.SHARES, 1_500_001),
        EarnedDay(date(2026, 3, 30), SHARE, Source.ASSIGNED, 10**15),
    ),
    paid=(
        Payout(
            datetime(2026, 3, 30, 9, 30, tzinfo=BERLIN),
            SHARE,
            PaymentKind.INCOME,
            1_500_000,
            HOLDER,
            Digest(b"\xab" * 32),
        ),
    ),
)


def test_write_workbook__any_text__has_dates_numbers_and_no_formulas(tmp_path):
    """STATEMENT earns $1.500001 and $1 billion on two days, and pays out $1.50. Its share's symbol
    is FORMULA. The list of names has only the lost wallet."""
    path = tmp_path / "statement.xlsx"
    write_workbook(STATEMENT.named({LOST: "=1+1"}), path)
    workbook = load_workbook(path)

    assert workbook.sheetnames == ["Summary", "Earned", "Paid out"]
    first, second = workbook["Earned"].iter_rows(min_row=2)
    day, _, symbol, _, usd, units, *_ = first
    assert day.value == datetime(2026, 3, 29)  # noqa: DTZ001 - a spreadsheet has no zones
    assert day.is_date
    assert usd.value == 1.500001
    assert units.value == 1_500_001
    assert second[5].value == 10**15
    assert symbol.data_type == "s"
    assert symbol.value == FORMULA.replace("\x07", "\ufffd")
    (paid,) = workbook["Paid out"].iter_rows(min_row=2)
    assert paid[0].value == datetime(2026, 3, 30, 9, 30)  # noqa: DTZ001
    assert all(cell.data_type != "f" for sheet in workbook for row in sheet for cell in row)
    summary = {row[0].value: row[1].value for row in workbook["Summary"].iter_rows()}
    assert summary["With the lost wallet"] == LOST
    assert summary["Earned by your shares"] == 1_000_000_001.50
    assert summary["less claimed"] == 1.50
    assert summary["Name"] == "=1+1"
    assert all(sheet.sheet_properties.pageSetUpPr.fitToPage for sheet in workbook)


def test_write_csv__both_tables__have_iso_dates_and_exact_amounts(tmp_path):
    """STATEMENT earns $1.500001 on 29 March, and has one payout the next morning in Berlin."""
    earned, paid = write_csv(STATEMENT, tmp_path / "mine.csv")

    assert earned.name == "mine-earned.csv"
    assert paid.name == "mine-paid.csv"
    rows = list(csv.DictReader(io.StringIO(earned.read_text(encoding="utf-8"))))
    assert sum(int(row["units"]) for row in rows) == STATEMENT.earned_usd6
    assert rows[0]["day"] == "2026-03-29"
    assert rows[0]["usd"] == "1.500001"
    (payout,) = csv.DictReader(io.StringIO(paid.read_text(encoding="utf-8")))
    assert payout["paid_at"] == "2026-03-30T09:30:00+02:00"
    assert payout["transaction"] == "0x" + "ab" * 32


def test_write_json__amounts__are_exact_texts():
    """STATEMENT earns $1.500001 and $1 billion from cluster 7."""
    file = io.StringIO()
    write_json(STATEMENT, file)
    content = json.loads(file.getvalue())
    assert content["earned"]["usd6"] == "1000000001500001"
    assert content["earned"]["rows"][1]["usd"] == "1000000000.000000"
    assert content["paid"]["rows"][0]["cluster"] == 7


def test_write__interest_paid__is_a_table_of_its_own(tmp_path):
    interest = replace(STATEMENT.paid[0], kind=PaymentKind.LOAN_INTEREST, amount_usd6=250_000)
    statement = replace(STATEMENT, loan_wallets=[LOST], interest_paid=[interest])
    content = to_json(statement)
    assert content["paid"] == to_json(STATEMENT)["paid"]
    assert content["interestPaid"]["usd6"] == "250000"
    assert content["loanWallets"] == [LOST]

    write_workbook(statement, tmp_path / "mine.xlsx")
    assert load_workbook(tmp_path / "mine.xlsx")["Interest paid"]["E2"].value == 0.25

    *_, interest_file = write_csv(statement, tmp_path / "mine.csv")
    assert interest_file.name == "mine-interest-paid.csv"
    assert "loan interest,0.250000" in interest_file.read_text()

    # A statement without interest leaves no stale rows in that file.
    write_csv(STATEMENT, tmp_path / "mine.csv")
    assert "loan interest" not in interest_file.read_text()


def test_year__with_summer_time__has_days_of_23_to_25_hours():
    year = Year(2026, BERLIN)
    midnights = [year.begin_of(day) for day in year.days()]
    hours = {(after - before) // 3_600 for before, after in pairwise(midnights)}
    assert len(midnights) == 366
    assert hours == {23, 24, 25}


def test_days_of__totals_at_each_midnight__lists_the_days_with_an_increase():
    totals_usd6 = [5, 5, 8, 20]
    found = days_of(Year(2026, BERLIN), SHARE, Source.SHARES, totals_usd6)
    assert [(row.day.day, row.amount_usd6) for row in found] == [(2, 8 - 5), (3, 20 - 8)]


def test_year__two_digits__is_refused():
    with pytest.raises(OutOfRange):
        Year(26, BERLIN)


def test_parse_zone__lower_case__finds_the_zone():
    assert parse_zone(" europe/berlin").key == "Europe/Berlin"


@pytest.mark.parametrize("name", ["Berlin", "../etc/passwd", ""])
def test_parse_zone__no_iana_name__is_refused(name):
    with pytest.raises(Malformed):
        parse_zone(name)


@pytest.mark.parametrize(
    ("symbol", "cell"),
    [
        ("RACK-1", "RACK-1"),
        ("=1+1", "'=1+1"),
        (" @SUM(A1)", "' @SUM(A1)"),
        ("A;-1+1;", "A;'-1+1;"),
        ("A\r=1+1", "A\ufffd=1+1"),
    ],
)
def test_write_csv__any_symbol__is_no_formula(tmp_path, symbol, cell):
    day = replace(STATEMENT.earned[0], share=replace(SHARE, symbol=symbol))
    earned, _ = write_csv(replace(STATEMENT, earned=(day,)), tmp_path / "mine.csv")

    _, row = csv.reader(io.StringIO(earned.read_text(encoding="utf-8")))
    assert row[2] == cell


def test_write__a_day_without_a_rate__shows_it_and_its_total_as_missing(tmp_path):
    """STATEMENT earns $1.500001 on 29 March, and more on 30 March."""
    rates = DailyRates("BTC", "=BTC-USD.csv", {date(2026, 3, 29): Fraction(1, 70_000)}, False)
    statement = replace(STATEMENT, rates=rates)

    document = to_json(statement)
    assert [row["amount"] for row in document["earned"]["rows"]] == ["0.00002142", None]
    assert document["earned"]["amount"] is None
    assert document["daysWithoutRate"] == ["2026-03-30"]

    earned = write_csv(statement, tmp_path / "s.csv")[0].read_text().splitlines()
    assert earned[1].endswith(",BTC,0.00002142,2026-03-29,'=BTC-USD.csv")
    assert ",BTC,missing,missing," in earned[2]

    write_workbook(statement, tmp_path / "s.xlsx")
    workbook = load_workbook(tmp_path / "s.xlsx")
    in_btc = {label: cell for label, _, cell, _ in workbook["Summary"].values if label}
    assert in_btc["Your income"] == "BTC"
    assert in_btc["Earned by your shares"] == "missing"
    assert any(label.endswith(statement.rate_note) for label in in_btc)
    assert workbook["Earned"]["H2"].number_format == "#,##0.00000000"


def test_until__finished_year__is_its_last_second():
    """STATEMENT is for 2026, in Berlin time."""
    late = replace(STATEMENT, block_at=STATEMENT.block_at.replace(year=2029))

    assert late.until.isoformat() == "2026-12-31T23:59:59+01:00"
    assert to_json(late)["lastDay"] == "2026-12-31"
    assert to_json(late)["until"] == late.block_at.isoformat()


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ((2027, "2027-04-06", "2028-04-05"), "either a year"),
        ((None, "2027-04-06", None), "both a first and a last day"),
        ((None, "6/4/2027", "2028-04-05"), "a date such as"),
        ((None, "2028-04-06", "2028-04-05"), "before the first"),
        ((None, "2027-04-06", "9000-04-05"), "number of days"),
    ],
)
def test_parse_period__unclear_or_impossible__names_the_cause(given, words):
    with pytest.raises(InvalidInput, match=words):
        parse_period(*given, "UTC")
