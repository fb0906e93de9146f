"""The rules of an import, from a file to the ledger."""

import pytest

from rackstream.own.income.ledger.answers import Saved, Topic
from rackstream.own.income.statement_file import read_statement
from rackstream.own.income.statements.choices import Choices
from rackstream.own.income.statements.payers import payer_of
from tests.support.features.books import Books

USD = 10**6
TODAY = 21_000
JANUARY_5 = range(20_458, 20_459)
INVOICES = "Invoice,Date,Amount"
PLAIN = "Reference,Date,Amount"
BANK = "Date,Description,Amount"
CHARGES = "id,Created (UTC),Converted Amount,Converted Amount Refunded,Converted Currency,Status"
BALANCE = "balance_transaction_id,created,net,currency,reporting_category,source_id"


@pytest.fixture
def books():
    return Books()


@pytest.fixture
def due(books, tmp_path):
    def due(header, *rows, source="", days=1, **options):
        (tmp_path / "file").write_text("\n".join([header, *rows]))
        choices = Choices(days, source=source)
        return books.book(*read_statement(tmp_path / "file", TODAY, choices=choices), **options)

    return due


@pytest.fixture
def send(books, due):
    """Imports rows. Returns the dollars paid, or the topic of the question that stopped it."""

    def send(*rows, **options):
        before_usd6 = books.cash_usd6
        questions = due(*rows, **options).questions
        if questions and "answer" not in options:
            return questions[0].topic
        return (books.cash_usd6 - before_usd6) / USD

    return send


@pytest.mark.parametrize("note", ["INV-1", "CN-1"])
def test_find_due__a_credit_in_a_growing_file__lowers_the_next_invoice(send, note):
    first = "INV-1,2026-01-05,4000"
    send(INVOICES, first)
    rows = first, f"{note},2026-01-15,-2100", "INV-2,2026-01-20,5000"

    assert send(INVOICES, *rows) == 5_000 - 2_100
    assert send(INVOICES, *rows) == 0


def test_find_due__a_credit_alone_in_its_month__carries_forward(send):
    send(INVOICES, "INV-1,2026-01-05,4000")

    assert send(INVOICES, "CN-1,2026-02-15,-2100") == 0.01
    assert send(INVOICES, "INV-2,2026-03-05,2000") == 0.01
    assert send(INVOICES, "INV-3,2026-04-05,500") == 399.98
    assert send(INVOICES, "INV-1,2026-01-05,4000") == 0


def test_find_due__a_credit_above_its_sources_income__asks_and_keeps_the_other_rows(due):
    found = due(INVOICES, "INV-1,2026-01-05,100", "CN-1,2026-01-15,-2100")

    assert [question.topic for question in found.questions] == [Topic.LARGE_CREDIT]
    assert [change.usd6 for change in found.changes] == [100 * USD]


def test_find_due__the_wire_of_an_invoice__asks_once_for_each_payer(send):
    send(INVOICES, "INV-1,2026-01-05,4000")
    wire = "2026-02-03,WIRE TYPE:WIRE IN TRN:2026020311 ORIG:KELVAN LLC ID:12,4000"

    assert send(BANK, wire) == Topic.PAYER
    assert send(BANK, wire, answer=False) == 0
    assert send(BANK, "2026-03-04,WIRE TYPE:WIRE IN TRN:2026030487 ORIG:KELVAN LLC ID:12,90") == 0
    assert send(BANK, "2026-03-05,Transfer from BRUMIR March 88,70") == Topic.PAYER
    assert send(BANK, "2026-03-05,Transfer from BRUMIR March 88,70", answer=True) == 70
    assert send(BANK, "2026-04-05,Transfer from BRUMIR April 93,70") == 70


def test_find_due__an_accepted_payer_starts_to_get_invoices__asks_again(send):
    invoices = f"{INVOICES},Customer"
    send(invoices, "INV-1,2026-01-05,4000,Brumir")
    send(BANK, "2026-01-06,WIRE KELVAN LABS,70", answer=True)

    assert send(BANK, "2026-02-06,ACH CREDIT KELVAN LABS AP TRACE 881,70") == 70
    assert send(invoices, "INV-2,2026-03-03,90,Kelvan Labs LLC") == 90
    assert send(BANK, "2026-03-04,WIRE KELVAN LABS,90") == Topic.PAYER


def test_find_due__money_goes_to_a_payer__asks_whether_it_is_a_refund(send):
    rows = "2026-01-06,WIRE KELVAN GMBH GPU RENT,70", "2026-01-09,WIRE OUT KELVAN GMBH EXCESS,-30"

    assert send(BANK, *rows) == Topic.ROW
    assert send(BANK, *rows, answer=True) == 70 - 30


def test_find_due__charges_after_their_payout__ask_once(send):
    send(BANK, "2026-01-09,STRIPE PAYOUT,97")

    assert send(BALANCE, "txn_1,2026-01-05,97.00,usd,charge,ch_1") == Topic.SOURCE
    assert send(BALANCE, "txn_1,2026-01-05,97.00,usd,charge,ch_1", is_separate_income=True) == 97
    assert send(BALANCE, "txn_2,2026-01-07,97.00,usd,charge,ch_2") == 97


def test_find_due__a_charge_that_another_export_has_paid__is_paid(send):
    send(CHARGES, "ch_1,2026-01-05,100.00,0.00,usd,Paid")

    assert send(BALANCE, "txn_1,2026-01-05,97.00,usd,charge,ch_1") == 0


def test_find_due__two_banks_with_an_equal_row__pay_both_once_one_is_named(send):
    send(BANK, "2026-01-05,WIRE KELVAN,5000")

    assert send(BANK, "2026-01-05,WIRE KELVAN HOLDINGS,5000") == 0
    assert send(BANK, "2026-01-05,WIRE BRUMIR,5000") == Topic.ACCOUNT
    assert send(BANK, "2026-01-05,WIRE BRUMIR,5000", source="b", is_separate_income=True) == 5_000


@pytest.mark.parametrize(
    ("header", "row"),
    [(f"{BANK},Balance", "2026-01-05,KELVAN,50,50"), (f"{BANK},ID", "2026-01-05,KELVAN,50,T-1")],
)
def test_find_due__one_account_with_other_columns__asks_about_its_paid_rows(send, header, row):
    send(BANK, "2026-01-05,WIRE KELVAN,50")

    assert send(header, row, is_separate_income=True) == Topic.ROW


def test_find_due__the_answers_are_lost__asks_and_pays_nothing_again(books, send):
    send(INVOICES, "INV-1,2026-01-05,40")
    rows = BANK, "2026-02-03,KELVAN,40"
    send(*rows, answer=False)
    books.saved = Saved()

    assert send(*rows) == Topic.PAYER


def test_find_due__a_row_changes__is_paid_unasked_only_while_it_grows(send):
    send(INVOICES, "INV-1,2026-01-05,40")

    assert send(INVOICES, "inv-1,2026-01-05,45") == 5
    assert send(INVOICES, "INV-1,2026-01-05,40") == Topic.CHANGE
    assert send(INVOICES, "INV-1,2026-01-05,40", answer=True) == 0.01
    assert send(INVOICES, "INV-1,2026-01-05,45") == Topic.CHANGE


@pytest.mark.parametrize(("cells", "usd"), [("30.00,usd,Paid", 70), ("100.00,usd,Refunded", 0)])
def test_find_due__a_paid_charge_shows_a_refund__deducts_it_unasked(books, send, cells, usd):
    send(CHARGES, "ch_1,2026-01-05,100.00,0.00,usd,Paid")

    assert send(CHARGES, f"ch_1,2026-01-05,100.00,{cells}") == 0.01
    assert books.booked_usd6 == usd * USD


def test_find_due__a_paid_invoice_turns_void__asks(send):
    send(f"{INVOICES},Status", "INV-1,2026-01-05,40,Paid")

    assert send(f"{INVOICES},Status", "INV-1,2026-01-05,40,Void") == Topic.CHANGE


@pytest.mark.parametrize(("answer", "usd"), [(True, 150 - 131), (False, 150)])
def test_find_due__a_row_without_a_reference_is_replaced__asks(send, answer, usd):
    send(BANK, "2026-01-05,KELVAN,131")

    assert send(BANK, "2026-01-05,KELVAN,150") == Topic.CHANGE
    assert send(BANK, "2026-01-05,KELVAN,150", answer=answer) == usd


@pytest.mark.parametrize("days", [1, 31])
def test_find_due__a_reference_returns_each_month__asks_once(send, days):
    rows = [f"Rent,2026-{day},70" for day in ("01-31", "02-28", "03-31")]
    send(PLAIN, rows[0], days=days)

    assert send(PLAIN, rows[1], days=days) == Topic.ROW
    assert send(PLAIN, rows[1], days=days, answer=True) == 70
    assert send(PLAIN, rows[2], days=days) == 70
    assert [send(PLAIN, row, days=days) for row in rows] == [0, 0, 0]


def test_find_due__a_reference_paid_by_hand_last_month__asks(books, send):
    books.pay_by_hand("PO-1", 70 * USD, paid_on=JANUARY_5.start)

    assert send(PLAIN, "PO-1,2026-01-03,70") == 0
    assert send(PLAIN, "PO-1,2026-02-05,70") == Topic.ROW


def test_find_due__equal_amounts_with_their_own_ids__are_all_paid(send):
    assert send(BALANCE, "txn_1,2026-01-30,499.00,usd,charge,ch_1") == 499
    assert send(BALANCE, "txn_2,2026-02-02,499.00,usd,charge,ch_2") == 499


def test_find_due__a_row_names_a_paid_invoice__asks(send):
    send(f"{PLAIN},Memo", "INV-2,2026-01-05,90,Rent")

    assert send(f"{PLAIN},Memo", "7,2026-02-05,90,Payment for INV-2") == Topic.ROW


@pytest.mark.parametrize(("day", "is_named"), [("02-28", False), ("03-01", True)])
def test_find_due__a_month_is_missing__names_it_and_pays(due, day, is_named):
    due(INVOICES, "INV-1,2026-01-31,40")

    found = due(INVOICES, f"INV-2,2026-{day},40")

    assert len(found.changes) == 1
    assert ("from 2026-02-01 to 2026-02-28" in "".join(found.warnings)) == is_named


@pytest.mark.parametrize("paid_as", ["iNv-9", "INV-9", "inv-9", "Inv-9"])
def test_find_due__an_earlier_releases_line__stays_paid_without_a_question(books, send, paid_as):
    books.pay_by_hand(paid_as, 50 * USD, JANUARY_5)

    assert send(INVOICES, "iNv-9,2026-01-05,50", "INV-10,2026-01-05,3") == 3


def test_find_due__an_earlier_release_paid_under_another_column__asks(books, send):
    books.pay_by_hand("Monthly rent", 48 * USD, JANUARY_5)

    assert send(INVOICES, "INV-1,2026-01-05,50", is_separate_income=True) == Topic.ROW


@pytest.mark.parametrize(("paid_usd", "outcome"), [(50 - 20, 0), (50, Topic.ROW)])
def test_find_due__an_earlier_releases_refund__is_not_deducted_twice(
    books, send, paid_usd, outcome
):
    books.pay_by_hand("INV-1", paid_usd * USD, JANUARY_5, paid_on=JANUARY_5.start + 30)

    assert send(INVOICES, "INV-1,2026-01-05,50", "INV-1,2026-01-09,-20") == outcome


@pytest.mark.parametrize(
    "text",
    [
        "ORIG CO NAME:Kelvan, Inc ORIG ID:1800 DESC DATE:260105 CO ENTRY DESCR:RENT SEC:CCD",
        "ORIG CO NAME:KELVAN CO ENTRY DESCR:TRANSFER SEC:CCD IND ID:ST-V9X2",
        "WIRE TYPE:WIRE IN DATE: 260105 TIME:0802 ET ORIG:KELVAN LLC ID:0099 SND BK:FIRST",
        "FEDWIRE CREDIT VIA: SAMPLE BANK/0123 B/O: KELVAN LLC 75001 REF: CHASE NYC/CTR/BNF=RACKS",
        "WT FED#01234 SAMPLE BANK /ORG=KELVAN SRF# 2026010 TRN#2601 RFB# INV 12",
        "KELVAN DES:PAYMENT ID:ST-A1B2 INDN:RACKS CO ID:1800 CCD",
        "Zelle payment from KELVAN Conf# ab12cd34e",
        "Kelvan GmbH invoice 2026-17 January",
    ],
)
def test_payer_of__banks_texts__keeps_only_the_name(text):
    assert payer_of(text) == "kelvan"
