"""The exports of known services. Headers follow public parsers, and all values are invented."""

from collections import Counter
from decimal import Decimal
from pathlib import Path

import pytest

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import InvalidInput
from rackstream.own.income.statement_file import read_statement

EXPORTS, TODAY = Path(__file__).with_name("exports"), 20_830
DOLLARS_BY_REFERENCE = {
    "stripe-balance-history.csv": {"txn_1": "1356.2", "txn_2": "795"},
    "stripe-balance-report.csv": {"txn_1": "1400", "txn_2": "567.3"},
    "stripe-payments.csv": {"ch_1": "1356.2", "ch_2": "518.7"},
    "stripe-api.jsonl": {"txn_1": "1400"},
    "stripe-invoices.csv": {"in_1": "1000"},
    "paypal-activity.csv": {"5AB00000CD0000001": "962", "5AB00000CD0000002": "400"},
    "paypal-german.csv": {"7EF00000GH0000001": "1400"},
    "xero-invoices.csv": {"INV-0201": "1000", "CN-0204": "-60"},
    "quickbooks-invoices.csv": {"2001": "1500", "2002": "400", "2004": "250"},
    "mercury.csv": {"N-7": "1500"},
}


@pytest.fixture
def read_export(tmp_path):
    def read_export(name, old="", new="", encoding="utf-8"):
        text = (EXPORTS / name).read_text("utf-8").replace(old, new)
        (tmp_path / name).write_text(text, encoding)
        return read_statement(tmp_path / name, TODAY)

    return read_export


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("name", DOLLARS_BY_REFERENCE)
def test_read_statement__an_export__gives_its_income_and_accounts_for_the_rest(
    read_export, name, encoding
):
    lines, summary = read_export(name, encoding=encoding)
    net = Counter()
    for line in lines:
        net[line.origins[0] if line.origins else line.reference] += Decimal(line.usd6) / 10**6
    assert {
        reference: f"{usd.normalize():f}" for reference, usd in net.items() if usd
    } == DOLLARS_BY_REFERENCE[name]
    assert summary.total_usd6 == sum(max(line.usd6, 0) for line in lines) + summary.left_out.total()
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
    ("name", "old", "new", "paid_as"),
    [
        ("stripe-balance-report.csv", "source_id", "note", "ch_1"),
        ("stripe-payments.csv", "Invoice ID", "Balance Transaction", "in_1"),
        ("stripe-balance-history.csv", "Node 1", "Payment for INV-7", "INV-7"),
    ],
)
def test_read_statement__another_cell_names_a_reference__is_noted(
    read_export, name, old, new, paid_as
):
    lines, _ = read_export(name, old, new)

    assert paid_as in lines[0].other_ids


def test_read_statement__a_charge_with_its_balance_transaction__names_it(tmp_path):
    path = tmp_path / "charges.csv"
    path.write_text(
        "id,object,amount,amount_refunded,created,balance_transaction\n"
        "ch_1,charge,10000,0,1794650000,txn_1\n"
    )

    (line,), _ = read_statement(path, TODAY)

    assert line.whole == "txn_1"


@pytest.mark.parametrize(("other", "day"), [("Shipped", 20_454), ("Paid date", 20_455)])
def test_read_statement__datetime__is_the_date_if_there_is_no_other(tmp_path, other, day):
    """Day 20,454 is 1 January 2026."""
    path = tmp_path / "file"
    path.write_text(f"Datetime,{other},Amount\n2026-01-01T10:00:00,2026-01-02,5\n")
    (line,), _ = read_statement(path, TODAY)
    assert line.days.start == day
