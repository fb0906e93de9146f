"""Statements as people, spreadsheets and Vast.ai's tool save them."""

import json
import tracemalloc

import pytest

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import InvalidInput
from rackstream.own.income.statement_file import read_statement
from rackstream.own.income.statements.choices import Choices, Condition
from rackstream.own.income.statements.lines import Line, describe_days

USD, TODAY = 10**6, 20_830
TWO_ROW_CSV = "date,amount,reference\n2027-01-05,1200.50,A-1\n2027-01-13,80,17\n"


@pytest.fixture
def read(tmp_path):
    def read(text, encoding="utf-8", layout="", machines=(), **choices):
        (tmp_path / "file").write_text(text, encoding)
        found = Layout.parse(layout), machines, Choices(**choices)
        lines, summary = read_statement(tmp_path / "file", TODAY, *found)
        assert (
            summary.total_usd6
            == sum(max(line.usd6, 0) for line in lines) + summary.left_out.total()
        )
        return lines, summary

    return read


def shown(lines):
    return [(line.reference, describe_days(line.days), line.usd6) for line in lines]


def vast(usd_by_day, usd_by_machine):
    def entries(key, amounts):
        parts = {"sto_earn": 0.25, "bwu_earn": 0.0, "bwd_earn": 1e-9}
        return [{key: n, "gpu_earn": usd - 0.25, **parts} for n, usd in amounts.items()]

    host = {"fullname": "Ada Host", "address1": "1 Secret Lane"}
    sums = {
        "per_day": entries("day", usd_by_day),
        "per_machine": entries("machine_id", usd_by_machine),
    }
    return json.dumps(host | sums, indent=1, sort_keys=True)


@pytest.mark.parametrize(
    "text",
    [
        TWO_ROW_CSV,
        TWO_ROW_CSV.replace("date", "Completed Date"),
        TWO_ROW_CSV.replace("reference\n", 'reference\n"Settled items"\n')
        + "Printed on 2027-02-01\n",
        "Date,ID,From,To,Amount\n2027-01-05,A-1,Alder,12345,1200.50\n2027-01-13,17,3M,12345,80\n",
        "date,amount,reference\n46392.375,1200.50,A-1\n46400,80,17\n",
        TWO_ROW_CSV + "2027-01-13,80,17\nTotal,1360.50,\n",
        "Invoices\n\nInvoice No.;Date;Total\nA-1;05.01.2027;1.200,50 USD\n0017;13.01.2027;80,00\n",
        'Ref,Date,Amount (USD)\nA-1,1/5/2027,"$1,200.50"\n17.0,1/13/2027,$80\n',
        "id,Created date (UTC),Amount,Amount Refunded,Currency,Status\n"
        "A-1,2027-01-05 23:10:00,1200.50,0.00,usd,Paid\n17,2027-01-13 08:00:00,100,20,usd,Paid\n"
        "B,2027-01-14 08:00:00,5.00,0.00,usd,Failed\n",
    ],
)
def test_read_statement__usual_spellings__are_the_same_lines(read, text):
    lines, _ = read(text)

    assert shown(lines) == [("A-1", "2027-01-05", 1_200_500_000), ("17", "2027-01-13", 80 * USD)]


def test_read_statement__periods__come_from_the_columns_or_else_end_on_the_rows_date(read):
    text = "date,amount,ref,from,to\n2027-02-03,5,A,2027-01-01,2027-01-31\n2027-01-30,5,B,,\n"

    (with_period, without_period), _ = read(text, days=30)

    assert describe_days(with_period.days) == "2027-01-01 to 2027-01-31"
    assert describe_days(without_period.days) == "2027-01-01 to 2027-01-30"


@pytest.mark.parametrize(
    ("headings", "cells"),
    [
        ("Service Start Date,Service End Date", "2027-01-01,2027-01-31"),
        ("BillingPeriodStart,BillingPeriodEnd", "2027-01-01T00:00:00Z,2027-02-01T00:00:00Z"),
        ("service_period_from,service_period_to", "2027-01-01,2027-02-01"),
        ("Start Date,Service End", "2027-01-01,2027-01-31"),
        ("Billing period", "2027-01-01 - 2027-01-31"),
        ("Period", "January 2027"),
    ],
)
def test_read_statement__a_period_under_an_ordinary_heading__is_read(read, headings, cells):
    (line,), _ = read(f"date,amount,{headings}\n2027-01-05,5,{cells}\n")

    assert describe_days(line.days) == "2027-01-01 to 2027-01-31"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (TWO_ROW_CSV.replace("amount", "amount (EUR)"), "currency 'EUR'"),
        (TWO_ROW_CSV.replace(",80", ",€80"), "row 3: the amount names the currency"),
        (TWO_ROW_CSV.replace(",80", ",CA$80"), "row 3: the amount names the currency"),
        ("date,amount,ref,currency\n2027-01-05,5,A,thb\n", "'thb' is not US dollars"),
        (TWO_ROW_CSV + "2027-01-13,81,17\n", "row 4: reference '17' has another amount"),
        (TWO_ROW_CSV.replace("A-1", "1.23457E+15"), "is rounded"),
        (TWO_ROW_CSV + "2027-01-31,1280.50,\n", "row 4: the row has no reference, and is the sum"),
        (TWO_ROW_CSV + "2027-01-1", "complete the row"),
        (TWO_ROW_CSV + "B;2027-01-14;5\n", "complete the row"),
        (TWO_ROW_CSV + "Pending items\n2027-01-14,5,B\n", "row 4"),
        ("date,amount,ref,from\n2027-01-05,5,A,2027-13-01\n", "2027-13-01"),
        ("date,amount,ref\n1/2/2027,5,A\n", "ambiguous"),
        (
            vast(usd_by_day={20_800: 3, 20_801: 4}, usd_by_machine={1: 2, 2: 5}),
            "name the cluster's machines with --machine",
        ),
        (
            vast(usd_by_day={20_800: 3, 20_801: 4}, usd_by_machine={1: 2}),
            "$7.00 by day, but to $2.00 by machine",
        ),
        (vast(usd_by_day={20_800: 3}, usd_by_machine={1: 3})[:-9], "damaged"),
        (vast(usd_by_day={20_800: 3}, usd_by_machine={1: 3})[:40], "damaged"),
    ],
)
def test_read_statement__another_currency_or_a_doubt__is_refused(read, text, words):
    with pytest.raises(InvalidInput) as refusal:
        read(text)
    assert words in str(refusal.value)
    assert "Secret" not in str(refusal.value), "the host's street address must not be quoted"


def test_read_statement__a_workbook_formatted_in_euros__is_refused(tmp_path):
    from openpyxl import Workbook

    book = Workbook()
    book.active.append(["date", "amount", "reference"])
    book.active.append(["2027-01-05", 80, "A"])
    book.active["B2"].number_format = "#,##0.00 [$€-407]"
    book.save(tmp_path / "a.xlsx")
    with pytest.raises(InvalidInput, match="currency '€'"):
        read_statement(tmp_path / "a.xlsx", TODAY)


def test_read_statement__vast_export__leaves_out_today_and_yesterday(read):
    day = TODAY - 2
    export = vast(usd_by_day={day: 3, TODAY - 1: 4, TODAY: 1}, usd_by_machine={7: 8})

    lines, summary = read(export, encoding="utf-16")

    assert lines == [Line(f"vast.ai/7/{day}", range(day, day + 1), 3 * USD, whole=f"vast.ai/{day}")]
    assert +summary.left_out == {"today and yesterday, which can still change": (4 + 1) * USD}


def test_read_statement__one_of_two_machines_is_chosen__needs_a_file_of_a_single_day(read):
    with pytest.raises(InvalidInput, match="one file for each day"):
        read(vast(usd_by_day={20_800: 3, 20_801: 4}, usd_by_machine={1: 2, 2: 5}), machines=[1])
    (line,), _ = read(vast(usd_by_day={20_800: 7}, usd_by_machine={1: 2, 2: 5}), machines=[2])
    assert line.reference == "vast.ai/2/20800"
    assert line.usd6 == 5 * USD


def test_read_statement__one_machine_of_a_larger_host__is_read_from_single_days(read):
    with pytest.raises(InvalidInput, match="one file for each day"):
        read(vast(usd_by_day={20_800: 30, 20_801: 40}, usd_by_machine={2: 5}), machines=[2])
    (line,), _ = read(vast(usd_by_day={20_800: 30}, usd_by_machine={2: 5}), machines=[2])
    assert line.reference == "vast.ai/2/20800"
    assert line.usd6 == 5 * USD


def test_read_statement__penalties_at_vast__lower_their_day_or_become_a_credit(read):
    export = json.loads(
        vast(usd_by_day={20_800: 10, 20_801: 10, 20_802: 10}, usd_by_machine={1: 30})
    )
    for day, adjustment_usd in zip(export["per_day"], (1, -4, -12), strict=True):
        day["sla_earn"] = adjustment_usd
    export["per_machine"][0]["sla_earn"] = 1 - 4 - 12

    lines, _ = read(json.dumps(export))

    assert [line.usd6 / USD for line in lines] == [10 + 1, 10 - 4, 10 - 12]


def test_read_statement__a_total_at_vast__is_compared_and_not_added(read):
    export = vast(usd_by_day={20_800: 10}, usd_by_machine={1: 10})
    right_total = export.replace('"sto_earn"', '"total_earn": 10, "sto_earn"')
    wrong_total = export.replace('"sto_earn"', '"total_earn": 8, "sto_earn"')

    (line,), _ = read(right_total)

    assert line.usd6 == 10 * USD
    with pytest.raises(InvalidInput, match="total_earn looks like a total, but 8 is not the sum"):
        read(wrong_total)


def test_read_statement__no_references__names_rows_by_day_amount_and_number(read):
    lines, _ = read("Date,Amount\n2027-01-05,80\n2027-01-05,80.00\n2027-01-05,0.125\n")
    references = ["2027-01-05/80.00/1", "2027-01-05/80.00/2", "2027-01-05/0.125/1"]
    assert [line.reference for line in lines] == references


def table(header, *rows):
    """A table with the usual three columns and `header`; each row has an amount and those cells."""
    body = (f"2027-01-05,R-{number},{row}\n" for number, row in enumerate(rows))
    return f"Date,Reference,{header}\n{''.join(body)}"


@pytest.mark.parametrize(
    "text",
    [
        table("Amount,Credit Debit Indicator", "9,Credit", "70,Debit"),
        table("Amount,Dr/Cr", "9,C", "70,D"),
        table("Amount,Type", "9,Invoice", "70,Bill", "-5,Transfer"),
        table("Amount,Type", "4,Direct debit", "5,Wire transfer"),
        table("Amount,Amount Paid", "70,9", "70,"),
        table("Amount,Balance Due", "70,61"),
        table("Amount Paid,Balance Due", "9,61"),
        table("Amount,Fee", "10,1"),
        table("Amount,Amount captured", "70,9", "70,0"),
        table("Withdrawal,Deposit", "70,", ",9"),
        table("Amount,Type,Memo", "79,Invoice,", "70,Credit note,Write-off of R-0"),
        table("Amount,Memo", "9,", "-7,Power for R-0"),
        table("Amount,Status,Bank Description,Note", "9,Sent,WIRE,"),
        table(
            "amount,account_id,transaction_id,iso_currency_code,pending",
            "-9,a,1,USD,False",
            "70,a,2,USD,False",
        ),
        table("Gross,Fee,Amount", "10,1,9"),
        table("Total,VAT", "12,3"),
        table("Amount,Tax,Total", "9,3,12"),
        table("Amount (cents)", "900"),
        table("Amount,Status", "9,Cleared", "70,Failed"),
        table("Amount,Text", "70,Opening balance", "9,Rent"),
        table("Amount,Text", "4,Rent", "5,Rent", "9,Total January"),
        table("Amount,Name", "4.5,Acme", "4.5,Total Gas"),
        table("Amount", "4", "5") + "2027-01-31,Total January,9\n",
        table("Amount", "12", "70") + "2027-01-06,R-0,($3)\n2027-01-07,R-1,-70\n",
        table("Amount", "9") + "2027-01-05,r-0,9\n",
    ],
)
def test_read_statement__nine_dollars_among_debits_fees_and_totals__counts_only_those(read, text):
    lines, _ = read(text)

    assert sum(line.usd6 for line in lines) == 9 * USD


def where(*texts):
    return {"conditions": list(map(Condition.parse, texts))}


API = '{"id": "a", "amount": 900, "currency": "usd", "created": 1799150000}'


@pytest.mark.parametrize(
    ("text", "words", "options"),
    [
        (
            table("Amount,Type", "9,Sale", "70,Owner deposit"),
            "'Owner deposit' in row 3",
            {"verdicts": {"owner deposit": False}},
        ),
        (table("Amount,Stage", "9,Paid", "70,Void"), "'Void'", {"verdicts": {"void": False}}),
        (table("Amount,Received", "9,yes", "70,no"), "'no' in row 3", where("Received!=no")),
        (table("Amount,In/Out", "9,In", "70,Out"), "'Out' in row 3", where("in/out=IN")),
        (table("Amount,State", "9,Paid", "70,Chased"), "'Chased'", where("State!=Chased")),
        (table("Amount,Zahlstatus", "9,bezahlt", "70,offen"), "offen", where("Zahlstatus=bezahlt")),
        (table("Amount,Status", "9,Paid", "70,"), "nothing in row 3", where("Status=Paid")),
        (table("Amount,Paid on", "9,2027-01-06", "2,"), "nothing in row 3", where("Paid on!=")),
        (table("Amount,Memo", "9,Rent", "2,From savings"), "savings", where("Memo!=From savings")),
        (table("Amount,Type", "9,Spot"), "ignore=Type=Spot", {"layout": "ignore=Type=Spot"}),
        (table("Amount,Type", "9,Payout"), "ignore=Type=Payout", {"layout": "ignore=Type"}),
        (table("Amount,Tax", "11,2"), "To deduct a column", {"layout": "tax=Tax"}),
        (table("Amount,Gebühr", "11.00,2.00"), "'ignore=Gebühr=*'", {"layout": "fee=Gebühr"}),
        (table("Credit,Debit", "9,2"), "column 'Debit'", {"layout": "ignore=Debit"}),
        (
            table("Debit,Credit,Balance", "4,,4", ",1,3", "5,,8"),
            "falls with each credit",
            {"layout": "amount=Debit,debit=Credit"},
        ),
        (table("Amount,Mode", "9,Test"), "'Test' in row 2", {"verdicts": {"test": True}}),
        (table("Amount,Cut,Net amount", "12,3,9"), "only $9.00", {"layout": "amount=Net amount"}),
        (table("Amount,Zu,Balance", "9,a,9", "2,b,7"), "falls by $2.00", where("Zu=a")),
        (table("Amount,Zu", "4,a", "2,b", "5,c") + "Total,,7,\n", "'Zu!=b'", where("Zu=a", "Zu=c")),
        (table("Amount,Payer,Bank", "9,A,X", "-70,Y,X", "70,X,Y"), "transfer", where("Payer=A")),
        (
            "Date,Ref,Amount,Balance\n2027-01-05,A,4.5,4.5\n2027-01-05,A,4.5,9\n",
            "the running balance includes both",
            {"adds_instalments": True},
        ),
        (
            "id,created,amount,currency\npi_1,2027-01-05,900,usd\n",
            "may be cents",
            {"layout": "amount=#3 (cents)"},
        ),
        (table("Amount,Status", "9,Booked"), "'Booked' in row 2", {"verdicts": {"booked": True}}),
        (table("Amount,Status", "4,Paid", "5,Sent"), "'Sent'", {"layout": "ignore=Status=Sent"}),
        (table("Amount,Status", "9,Paid", "5,Held"), "'Held' in row 3", where("Status!=Held")),
        (table("Amount,Voided", "9,", "5,2027-01-06"), "'2027-01-06' in row 3", where("Voided=")),
        (table("Amount,From,To", "9,Al,Us", "5,Us,Bo"), "'Us' in row 3", where("From!=Us")),
        (
            table("Amount,Subscription End", "9,2027-12-31"),
            "until=COLUMN",
            {"layout": "until=Subscription End"},
        ),
        (table("Amount,Ccy", "9,USD", "70,TRY"), "--where 'Ccy!=TRY'", where("Ccy!=TRY")),
        (table("Amount (actual)", "9"), "'amount=#3 (USD)'", {"layout": "amount=#3 (USD)"}),
        (table("Amount,Commission", "9,10%"), "add fee=- to", {"layout": "fee=-"}),
        (API, "'amount=#2 (cents)'", {"layout": "amount=#2 (cents)"}),
        (table("Amount", "4") + "2027-01-09,R-0,5\n", "--instalments", {"adds_instalments": True}),
        (
            table("Amount", "9") + "2027-01-31,Total 2026,70\n",
            "looks like a total",
            {"verdicts": {"total 2026": False}},
        ),
        (
            "Date,Reference,Order No,Amount\n2027-01-05,Rent,1,4.5\n2027-01-05,Rent,2,4.5\n",
            "'reference=Order No'",
            {"layout": "reference=Order No"},
        ),
        (table("Amount,Currency", "900,usd"), "may be cents", {"layout": "amount=Amount (cents)"}),
    ],
)
def test_read_statement__a_doubt__is_refused_until_an_option_settles_it(read, text, words, options):
    """Each file has $9 of income, once `options` say how to read it."""
    with pytest.raises(InvalidInput) as refusal:
        read(text)
    assert words in str(refusal.value)

    lines, _ = read(text, **options)
    assert sum(line.usd6 for line in lines) == 9 * USD


@pytest.mark.parametrize(
    ("text", "layout", "words"),
    [
        (TWO_ROW_CSV.replace("2027-01-13", "2072-01-13"), "", "in the future, first in row 3"),
        (table("Amount,Balance", "9,109", "2,500"), "", "does not rise by the amount"),
        (table("Amount,Balance", "9,91", "2,89", "3,86"), "", "does not rise by the amount"),
        (table("Amount", "9") + "Total,,70\n", "", "the total is $70.00"),
    ],
)
def test_read_statement__a_risk_in_a_file_that_may_be_right__is_a_doubt(read, text, layout, words):
    lines, summary = read(text, layout=layout)
    assert lines[0].usd6 >= 9 * USD
    assert words in " ".join(summary.doubts)


def test_read_statement__gaps_in_the_balance__are_accepted_by_the_advised_layout(read):
    text = table("Amount,Balance", "9,109", "2,500")
    _, summary = read(text)
    layout = "balance=-,ignore=Balance"
    assert layout in summary.doubts[0]

    _, summary = read(text, layout=layout)
    assert summary.doubts == []


def test_read_statement__many_rows_with_one_doubt__give_one_sentence(read):
    _, summary = read(table("Amount", "900") + "Total,,70\n" * 100)
    (doubt,) = summary.doubts
    assert doubt.endswith("row 7, row 8, and 94 more.")


@pytest.mark.parametrize(
    "options",
    [{}, {"layout": "ignore=Ccy"}, {"verdicts": {"try": True}}, where("Ccy=TRY", "Ccy=USD")],
)
def test_read_statement__another_currency_in_an_unread_column__cannot_be_accepted(read, options):
    with pytest.raises(InvalidInput, match="row 3: column 'Ccy' has 'TRY', but only US dollars"):
        read(table("Amount,Ccy", "9,USD", "70,TRY"), **options)


def test_read_statement__a_code_page_in_names__gives_the_lines_that_0_14_paid(read):
    rows = "2027-01-05,,Zoë,Müller AG,80\n2027-01-05,A-1,René,Café,9\n"

    lines, _ = read(f"Date,Reference,From,Description,Amount\n{rows}", "cp1252")

    assert [line.reference for line in lines] == ["2027-01-05/80.00/1", "A-1"]


@pytest.mark.parametrize(
    ("text", "options", "row"),
    [
        (table("Amount (¥)", "9"), {}, 1),
        (TWO_ROW_CSV.replace("A-1", "A\N{NO-BREAK SPACE}1"), {}, 2),
        (table("Amount,Statut", "9,Paid", "9,Refusé"), {}, 3),
        (table("Amount,Name", "9,Zoë"), where("Name!=Zoë"), 2),
        (table("Amount,Name", "9,Zoë"), {"verdicts": {"zoë": False}}, 2),
        (table("Amount,Name", "9,Ann", "9,Zoë"), {"layout": "only=Name=Ann,only=Name=Zoë"}, 3),
    ],
    ids=["heading", "reference", "judged", "where", "not-income", "only"],
)
def test_read_statement__a_code_page_in_a_text_that_matters__is_refused(read, text, options, row):
    with pytest.raises(InvalidInput, match=f'row {row}: .* is not UTF-8: save the file as "CSV'):
        read(text, "cp1252", **options)


def test_read_statement__groups_counts_and_expenses__are_notes(read):
    rows = "9,C,8,1.10", "2,D,1,2.00", "3,D,2,1.50", "-4,Power,,"
    _, summary = read(table("Amount,Rack,Hours,Rate", *rows), layout="ignore=Rack")
    assert summary.warnings == summary.doubts == []
    assert summary.notes == [
        "Rows left out:\n       1  negative rows",
        "Income by group (--where 'COLUMN!=VALUE' leaves one out):\n  'Rack'  'C' $9.00, 'D' $5.00",
    ]


def test_read_statement__only_a_debit_shows_that_months_come_first__reads_all_dates_so(read):
    (line,), _ = read("Date,Debit,Credit\n11/03/2026,,9\npending,1,\n11/25/2026,3,\n")
    assert describe_days(line.days) == "2026-11-03"


def test_read_statement__the_limit_of_rows__counts_no_header_or_total(read, monkeypatch):
    monkeypatch.setattr("rackstream.own.income.statements.table.MAX_ROWS", 2)

    lines, _ = read(f"Invoices\n\n{TWO_ROW_CSV}Total,1280.50,\n")

    assert shown(lines) == [("A-1", "2027-01-05", 1_200_500_000), ("17", "2027-01-13", 80 * USD)]
    with pytest.raises(InvalidInput, match="more than 2 rows"):
        read(TWO_ROW_CSV + "2027-01-14,5,B\n")


def test_read_statement__long_notes__are_not_kept(tmp_path):
    path = tmp_path / "file"
    path.write_text(table("Amount,Memo", *[f"9,{'x' * 20_000}"] * 1_000))
    tracemalloc.start()
    try:
        lines, _ = read_statement(path, TODAY)
        _, peak_bytes = tracemalloc.get_traced_memory()
        assert peak_bytes < path.stat().st_size / 2
    finally:
        tracemalloc.stop()
    assert len(lines) == 1_000
