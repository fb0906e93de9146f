"""The exports of known services. Headers follow public parsers, and all values are invented."""

from decimal import Decimal
from pathlib import Path

import pytest

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import Conflict, InvalidInput
from rackstream.domain.revenue.outside_income import line_id
from rackstream.own.income.statement_file import read_statement
from rackstream.own.income.statements.comparison import compare
from rackstream.own.income.statements.lines import Paid
from rackstream.own.income.statements.paid_days import find_due

EXPORTS, TODAY = Path(__file__).with_name("exports"), 20_830
DOLLARS_BY_REFERENCE = {
    "stripe-balance-history.csv": {"txn_1": "1356.2", "txn_2": "795"},
    "stripe-balance-report.csv": {"txn_1": "1400", "txn_2": "567.3"},
    "stripe-payments.csv": {"ch_1": "1356.2", "ch_2": "518.7"},
    "stripe-api.jsonl": {"txn_1": "1400"},
    "stripe-invoices.csv": {"in_1": "1000"},
    "paypal-activity.csv": {"5AB00000CD0000001": "962", "5AB00000CD0000002": "400"},
    "paypal-german.csv": {"7EF00000GH0000001": "1400"},
    "xero-invoices.csv": {"INV-0201": "940"},
    "quickbooks-invoices.csv": {"2001": "1500", "2002": "400", "2004": "250"},
    "mercury.csv": {"N-7": "1500"},
}
# Xero's credit note names no invoice.
LAYOUTS = {"xero-invoices.csv": "refund=17/11/2026 60.0000=INV-0201"}


@pytest.fixture
def read_export(tmp_path):
    def read_export(name, old="", new="", encoding="utf-8"):
        text = (EXPORTS / name).read_text("utf-8").replace(old, new)
        (tmp_path / name).write_text(text, encoding)
        return read_statement(tmp_path / name, TODAY, Layout.parse(LAYOUTS.get(name, "")))

    return read_export


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("name", DOLLARS_BY_REFERENCE)
def test_read_statement__an_export__gives_its_income_and_accounts_for_the_rest(
    read_export, name, encoding
):
    lines, summary = read_export(name, encoding=encoding)
    assert {
        line.reference: str(Decimal(line.usd6) / 10**6) for line in lines
    } == DOLLARS_BY_REFERENCE[name]
    assert summary.total_usd6 == sum(line.usd6 for line in lines) + summary.left_out.total()
    assert summary.warnings == summary.doubts == []


@pytest.mark.parametrize("name", ["mercury.csv", "stripe-payments.csv", "paypal-activity.csv"])
def test_read_statement__a_column_added_to_an_export__is_judged(tmp_path, name):
    header, first, *others = (EXPORTS / name).read_text("utf-8").splitlines()
    rows = [f"Checked,{header}", f"not ours,{first}", *(f",{row}" for row in others)]
    (tmp_path / name).write_text("\n".join(rows), "utf-8")

    with pytest.raises(InvalidInput, match="column 'Checked': 'not ours' in row 2"):
        read_statement(tmp_path / name, TODAY)


@pytest.mark.parametrize(
    ("name", "old", "new", "words"),
    [
        (
            "stripe-balance-history.csv",
            "topup",
            "bonus",
            "row 8: kind 'bonus' is not a known transaction type in Stripe",
        ),
        (
            "paypal-activity.csv",
            "Website Payment",
            "Gift",
            "add --income 'Gift' to import such rows, or --not-income",
        ),
        ("paypal-german.csv", "USD", "EUR", "'EUR' is not US dollars"),
        ("quickbooks-invoices.csv", "Open balance", "Memo", "kind 'Invoice' is not a known"),
    ],
)
def test_read_statement__an_unknown_kind_or_currency__stops(read_export, name, old, new, words):
    with pytest.raises(InvalidInput, match=words):
        read_export(name, old, new)


@pytest.mark.parametrize("unit", ["zł", "kr", "Fr.", "円", "pounds", "$000"])
@pytest.mark.parametrize("layout", ["", "amount=#2 (USD)"])
def test_read_statement__a_heading_with_another_unit__stops(tmp_path, unit, layout):
    path = tmp_path / "income.csv"
    path.write_text(f"date,Amount ({unit}),reference\n2026-11-03,4200,N-1\n", "utf-8")
    with pytest.raises(InvalidInput, match="only US dollars"):
        read_statement(path, TODAY, Layout.parse(layout))


@pytest.mark.parametrize(
    ("name", "alias"),
    [
        ("paypal-activity.csv", "N-7"),
        ("xero-invoices.csv", "GPUs"),
        ("stripe-payments.csv", "in_1"),
        ("stripe-balance-report.csv", "ch_1"),
    ],
)
def test_read_statement__another_column_names_the_line__is_an_alias(read_export, name, alias):
    lines, _ = read_export(name)

    assert alias in lines[0].aliases


def test_find_due__stripes_payouts__are_doubted_once_another_file_was_imported(tmp_path):
    path = tmp_path / "payouts.csv"
    path.write_text(
        "id,Amount,Created (UTC),Currency,Arrival Date (UTC),Source Type,Destination,Status,Type\n"
        "po_5,2000.00,2026-11-21 00:10,usd,2026-11-23 00:00,card,ba_5,paid,bank_account\n"
    )
    (line,), summary = read_statement(path, TODAY)
    assert line.usd6 == 2_000 * 10**6
    assert find_due([line], summary, {}).doubts == []

    days = range(line.days.start - 9, line.days.start - 8)
    charges = {line_id("ch_1"): Paid(10**6, days, periods={days})}
    (doubt,) = find_due([line], summary, charges).doubts
    assert "pays that money again" in doubt


@pytest.mark.parametrize(
    "name", ["stripe-balance-report.csv", "stripe-balance-history.csv", "stripe-payments.csv"]
)
@pytest.mark.parametrize(("days_later", "is_doubted"), [(-1, False), (2, True), (60, False)])
def test_find_due__stripes_charges__are_doubted_if_a_payout_may_have_followed(
    read_export, name, days_later, is_doubted
):
    """Last month's charges, or a payment long after these, are no payout of them."""
    (line, *_), summary = read_export(name)
    days = range(line.days.start + days_later, line.days.start + days_later + 1)
    payout = {line_id("po_9"): Paid(10**6, days, periods={days})}

    doubts = find_due([line], summary, payout).doubts

    assert any("Stripe’s payouts" in doubt for doubt in doubts) == is_doubted


@pytest.mark.parametrize(
    ("name", "old", "new", "paid_as"),
    [
        ("stripe-balance-report.csv", "source_id", "note", "ch_1"),
        ("stripe-payments.csv", "Invoice ID", "Balance Transaction", "in_1"),
        ("stripe-balance-history.csv", "Node 1", "Payment for INV-7", "INV-7"),
    ],
)
def test_compare__another_cell_names_a_paid_reference__stops(read_export, name, old, new, paid_as):
    lines, _ = read_export(name, old, new)

    with pytest.raises(Conflict, match=rf"names '{paid_as}', for which \$1.00 was paid"):
        compare(lines, {line_id(paid_as): Paid(10**6)}, {})


@pytest.mark.parametrize("top_up", [False, True])
def test_compare__a_charge_whose_balance_transaction_was_paid__is_that_payment(tmp_path, top_up):
    """Amounts are in cents. The charge of $100 was already paid as txn_1, less a fee of $3."""
    path = tmp_path / "charges.csv"
    path.write_text(
        "id,object,amount,amount_refunded,created,balance_transaction\n"
        "ch_1,charge,10000,0,1794650000,txn_1\nch_2,charge,500,0,1794650000,txn_2\n"
    )
    lines, _ = read_statement(path, TODAY)

    found = compare(lines, {line_id("txn_1"): Paid(97 * 10**6)}, {}, top_up=top_up)

    assert [line.reference for line in found.due] == ["ch_2"]
    assert found.renamed == {"ch_1": "txn_1"}
    assert found.changed == []
    assert found.warnings == found.doubts == []
    assert found.paid_usd6 == 97 * 10**6
    assert found.left_out.total() == 3 * 10**6


@pytest.mark.parametrize(("other", "day"), [("Shipped", 20_454), ("Paid date", 20_455)])
def test_read_statement__datetime__is_the_date_if_there_is_no_other(tmp_path, other, day):
    """Day 20,454 is 1 January 2026."""
    path = tmp_path / "file"
    path.write_text(f"Datetime,{other},Amount\n2026-01-01T10:00:00,2026-01-02,5\n")
    (line,), _ = read_statement(path, TODAY)
    assert line.days.start == day
