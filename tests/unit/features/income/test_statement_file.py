"""Statements as people, spreadsheets and Vast.ai's tool save them."""

import json

import pytest

from rackstream.errors import InvalidInput
from rackstream.features.income.statement_file import Line, describe_days, read_statement

USD, TODAY = 10**6, 20_830
PLAIN = "date,amount,reference\n2027-01-05,1200.50,A-1\n2027-01-13,80,17\n"
LINES = [("A-1", "2027-01-05", 1_200_500_000), ("17", "2027-01-13", 80 * USD)]


@pytest.fixture
def read(tmp_path):
    def read(text, encoding="utf-8", **options):
        (tmp_path / "file").write_text(text, encoding)
        return read_statement(tmp_path / "file", TODAY, **options)

    return read


def shown(lines):
    return [(line.reference, describe_days(line.days), line.usd6) for line in lines]


def vast(days, machines):
    def entries(key, amounts):
        parts = {"sto_earn": 0.25, "bwu_earn": 0.0, "bwd_earn": 1e-9}
        return [{key: n, "gpu_earn": usd - 0.25, **parts} for n, usd in amounts.items()]

    host = {"fullname": "Ada Host", "address1": "1 Secret Lane"}
    sums = {"per_day": entries("day", days), "per_machine": entries("machine_id", machines)}
    return json.dumps(host | sums, indent=1, sort_keys=True)


@pytest.mark.parametrize(
    "text",
    [
        PLAIN,
        PLAIN + "2027-01-13,80,17\nTotal,1360.50,\n",
        "Invoices\n\nInvoice No.;Date;Total\nA-1;05.01.2027;1.200,50 USD\n0017;13.01.2027;80,00\n",
        'Ref,Date,Amount (USD)\nA-1,1/5/2027,"$1,200.50"\n17.0,1/13/2027,$80\nB,1/14/2027,($5)\n',
        "id,Created date (UTC),Amount,Amount Refunded,Currency,Status\n"
        "A-1,2027-01-05 23:10:00,1200.50,0.00,usd,Paid\n17,2027-01-13 08:00:00,100,20,usd,Paid\n"
        "B,2027-01-14 08:00:00,5.00,0.00,usd,Failed\n",
    ],
)
def test_read_statement__usual_spellings__are_the_same_lines(read, text):
    assert shown(read(text)[0]) == LINES


def test_read_statement__periods__come_from_columns_or_the_option(read):
    text = "date,amount,ref,from,to\n2027-02-03,5,A,2027-01-01,2027-01-31\n2027-01-30,5,B,,\n"
    days = [days for _, days, _ in shown(read(text, days=30)[0])]
    assert days == ["2027-01-01 to 2027-01-31", "2027-01-01 to 2027-01-30"]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (PLAIN.replace("amount", "amount (EUR)"), "currency 'EUR'"),
        (PLAIN.replace(",80", ",€80"), "row 3: the amount names the currency"),
        (PLAIN.replace(",80", ",CA$80"), "row 3: the amount names the currency"),
        ("date,amount,ref,currency\n2027-01-05,5,A,thb\n", "'thb' is not US dollars"),
        (PLAIN + "2027-01-13,81,17\n", "row 4: reference '17' has another amount"),
        (PLAIN.replace("A-1", "1.23457E+15"), "is rounded"),
        (PLAIN.replace("A-1", ""), "row 2: the row has no reference"),
        ("date,amount,ref\n1/2/2027,5,A\n", "ambiguous"),
        (vast({20_800: 3, 20_801: 4}, {1: 2, 2: 5}), "name the cluster's with --machine"),
        (vast({20_800: 3, 20_801: 4}, {1: 2}), "days add up to $7.00, the machines to $2.00"),
        (vast({20_800: 3}, {1: 3})[:-9], "damaged"),
        (vast({20_800: 3}, {1: 3})[:40], "damaged"),
    ],
)
def test_read_statement__another_currency_or_a_doubt__is_refused(read, text, words):
    with pytest.raises(InvalidInput) as refusal:
        read(text)
    assert words in str(refusal.value)
    assert "Secret" not in str(refusal.value)


def test_read_statement__a_workbook_formatted_in_euros__is_refused(tmp_path):
    from openpyxl import Workbook

    book = Workbook()
    book.active.append(["date", "amount", "reference"])
    book.active.append(["2027-01-05", 80, "A"])
    book.active["B2"].number_format = "#,##0.00 [$€-407]"
    book.save(tmp_path / "a.xlsx")
    with pytest.raises(InvalidInput, match="currency '€'"):
        read_statement(tmp_path / "a.xlsx", TODAY)


def test_read_statement__one_machine_at_vast__has_its_days_until_before_yesterday(read):
    lines, notes = read(vast({TODAY - 2: 3, TODAY - 1: 4, TODAY: 1}, {7: 8}), "utf-16")
    assert lines == [Line("vast.ai/7/20828", range(20_828, 20_829), 3 * USD, whole="vast.ai/20828")]
    assert notes == ["Lines of today or yesterday, which can still change: 2."]


def test_read_statement__machines_of_two_clusters__assigns_only_what_the_file_says(read):
    with pytest.raises(InvalidInput, match="one file for each"):
        read(vast({20_800: 3, 20_801: 4}, {1: 2, 2: 5}), machines=[1])
    (line,), _ = read(vast({20_800: 7}, {1: 2, 2: 5}), machines=[2])
    assert (line.reference, line.usd6) == ("vast.ai/2/20800", 5 * USD)
