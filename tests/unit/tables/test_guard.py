"""Hidden rows, error cells and statuses, in each kind of list."""

import re
from itertools import repeat

import openpyxl
import pytest

from rackstream.errors import TableRefused
from rackstream.features.income.statement_file import read_statement
from rackstream.features.power.price_file import PriceFormat, read_prices
from rackstream.features.shares.allocations import read_allocations
from rackstream.tables.layout import NO_LAYOUT, Layout
from tests.support.features.crowd import crowd_of

ANNA, TOM = crowd_of(2)
TODAY = 21_000


@pytest.fixture
def workbook(tmp_path):
    def write(*rows, hidden=(), hidden_columns=""):
        book = openpyxl.Workbook()
        for cells in rows:
            book.active.append(cells)
        for row in hidden:
            book.active.row_dimensions[row].hidden = True
        for column in hidden_columns:
            book.active.column_dimensions[column].hidden = True
        book.save(tmp_path / "list.xlsx")
        return tmp_path / "list.xlsx"

    return write


@pytest.fixture
def list_of_anna_and_tom(tmp_path):
    def write(header, annas_cell, toms_cell):
        path = tmp_path / "list.csv"
        path.write_text(
            f"wallet,shares,{header}\n{ANNA},1,{annas_cell}\n{TOM},2,{toms_cell}\nTotal,3\n"
        )
        return path

    return write


def test_read_allocations__filtered_workbook__is_refused_until_the_layout_filters_too(workbook):
    rows = ["Closing"], [], ["wallet", "shares", "round"], [ANNA, 1, "A"], [TOM, 2, "B"]
    path = workbook(*rows, hidden=[2, 5])

    with pytest.raises(TableRefused, match=r"hides row 5\."):
        read_allocations(path)
    assert list(read_allocations(path, Layout.parse("only=round=A"))) == [ANNA]


READ = "read"
WARNED = "read with a warning"
TOM_REFUSED = "row 3"
BOTH_REFUSED = "2 rows (2, 3)"

LISTS = [
    # A clear verdict decides under any name.
    ("KYC", "Approved", "Rejected", TOM_REFUSED),
    ("Final decision", "Passed", "", TOM_REFUSED),
    ("State", "Verified", "Abgelehnt", TOM_REFUSED),
    ("Ergebnis", "OK", "REJECTED", TOM_REFUSED),
    ("Ergebnis", "Rejected", "Rejected", BOTH_REFUSED),
    ("Notes", "Approved", "Rejected", TOM_REFUSED),
    ("KYC/AML status", "Approved", "Not approved", TOM_REFUSED),
    ("Investor status", "Approved", "Rejected - sanctions", TOM_REFUSED),
    ("Approved?", "yes", "no", TOM_REFUSED),
    ("Rejected?", "no", "yes", TOM_REFUSED),
    # A status column refuses known rejections, and values that differ from its approvals.
    ("Status", "Outstanding", "Canceled", TOM_REFUSED),
    ("KYC status", "Approved", "", TOM_REFUSED),
    ("status", "approved", "On hold", TOM_REFUSED),
    ("status", "Approved", "Completed", TOM_REFUSED),
    ("Status", "Approved", "Signed", TOM_REFUSED),
    ("Status", "Active", "Sanctioned", TOM_REFUSED),
    ("Status", "Accredited", "Expired", TOM_REFUSED),
    ("Status", "Hyväksytty", "Hylätty", BOTH_REFUSED),
    ("Status", "Expired", "Expired", BOTH_REFUSED),
    ("Status", "Pending review", "Pending review", BOTH_REFUSED),
    ("Approved", "no", "no", BOTH_REFUSED),
    ("Approved", "✓", "X", TOM_REFUSED),
    ("Status", "Accredited", "X", TOM_REFUSED),
    ("KYC", "Approved", "X", TOM_REFUSED),
    ("Verified", "2026-11-03", "", TOM_REFUSED),
    ("Screening result", "No match", "Possible match", TOM_REFUSED),
    ("Screening result", "Match", "Match", BOTH_REFUSED),
    ("reviewStatus,reviewAnswer", "completed,GREEN", "completed,RED", TOM_REFUSED),
    ("paid", "yes", "no", TOM_REFUSED),
    ("Paid (USD)", "100.00", "0.00", TOM_REFUSED),
    ("Paid", "USD 100", "USD 0", TOM_REFUSED),
    ("Sanctions status", "no match", "Rejected", TOM_REFUSED),
    ("Investor status", "Active", "Suspended", TOM_REFUSED),
    ("KYC", "OK", "Declined", TOM_REFUSED),
    # Earlier releases read these.
    ("Status", "Accredited", "Accredited", READ),
    ("Status", "Signed", "Accredited", READ),
    ("Status", "KYC approved", "KYC approved", READ),
    ("Status", "Hyväksytty", "Hyväksytty", READ),
    ("status", "APPROVED", "Verified", READ),
    ("status", "", "", READ),
    ("Verified", "2026-11-03 00:00:00", "4 Nov 2026", READ),
    ("Approved", "x", "X", READ),
    ("Paid", '"USD 1,000"', "USD 20", READ),
    ("paid", "2027-01-04", "TRUE", READ),
    ("Screening result", "No match", "No match", READ),
    ("Marital status", "single", "married", READ),
    ("Employment status", "Active", "Retired", READ),
    ("Investor status", "Accredited", "Not accredited", READ),
    ("PEP status", "no", "no", READ),
    ("Rejected?", "no", "", READ),
    ("Newsletter", "yes", "no", READ),
    ("State", "OK", "CA", READ),
    ("Investor", "Verified Holdings", "Red", READ),
    ("Last name", "Passed", "Green", READ),
    ("note", "#N/A", "rejected at first", READ),
    ("Comments", "verified", "call on Monday", READ),
    ("Status", "Completed", "Completed", WARNED),
    ("Approved", "yes", "x", WARNED),
    ("Wire", "Received", "Pending", WARNED),
    ("Newsletter", "Accepted", "Declined", WARNED),
    ("Email verified", "yes", "no", WARNED),
]


def outcome_of(path):
    try:
        allocations = read_allocations(path)
    except TableRefused as error:
        return re.search("no approval in (.*?), but", error.message)[1]
    assert list(allocations) == [ANNA, TOM]
    return WARNED if "Warning" in str(allocations.terms) else READ


@pytest.mark.parametrize(("header", "annas_cell", "toms_cell", "outcome"), LISTS)
def test_read_allocations__unread_column__is_judged_by_its_values(
    list_of_anna_and_tom, header, annas_cell, toms_cell, outcome
):
    path = list_of_anna_and_tom(header, annas_cell, toms_cell)

    assert outcome_of(path) == outcome
    assert list(read_allocations(path, Layout.parse("statuses=ignore"))) == [ANNA, TOM]


@pytest.mark.parametrize(
    ("header", "values"),
    [("KYC", ["Rejected", "Approved", "approved", "Verified"]), ("Approved", ["X", "✓"])],
)
def test_read_allocations__advised_filter__selects_all_but_the_rejected(workbook, header, values):
    wallets = crowd_of(len(values))
    path = workbook(["wallet", header, "shares"], *zip(wallets, values, repeat(1)))
    with pytest.raises(TableRefused) as refusal:
        read_allocations(path)

    advice = re.search("add '?(.*?)'? to --layout", refusal.value.message)[1]

    assert list(read_allocations(path, Layout.parse(advice))) == list(wallets[1:])


def test_read_allocations__one_cause_in_many_rows__is_named_once(workbook):
    path = workbook(["wallet", "shares"], *zip(crowd_of(30), repeat("many")))

    with pytest.raises(TableRefused, match=r"30 errors.*\n.*The same in 29 rows.*$"):
        read_allocations(path)


@pytest.fixture
def hidden_sheet(workbook):
    def write(visible_name):
        path = workbook(["Wallet", visible_name], [ANNA, 20])
        book = openpyxl.load_workbook(path)
        draft = book.create_sheet("Draft", 0)
        draft.append(["Wallet", "Shares"])
        draft.append([ANNA, 500])
        draft.sheet_state = "hidden"
        book.save(path)
        return path

    return write


def test_read_allocations__hidden_sheet__is_read_only_by_name(hidden_sheet):
    assert read_allocations(hidden_sheet("Shares")) == {ANNA: 20 * 10**6}

    path = hidden_sheet("Final shares")
    with pytest.raises(TableRefused, match="hidden sheet 'Draft'"):
        read_allocations(path)
    assert read_allocations(path, Layout.parse("sheet=Draft")) == {ANNA: 500 * 10**6}


def test_read_allocations__hidden_column__never_supplies_shares_unnoticed(workbook):
    def beside(name, cell):
        return workbook(["Wallet", "Shares", name], [ANNA, 500, cell], hidden_columns="B")

    assert read_allocations(beside("Share count", 20)) == {ANNA: 20 * 10**6}
    assert "hidden column 'Shares'" in read_allocations(beside("Name", "Anna")).terms[0]

    path = beside("After scale-back", 20)
    with pytest.raises(TableRefused, match="'shares=After scale-back'"):
        read_allocations(path)
    assert read_allocations(path, Layout.parse("shares=Shares")) == {ANNA: 500 * 10**6}


@pytest.mark.parametrize("error", ["#REF!", "#NV", "#¡VALOR!", "Err:502"])
def test_read_statement__hidden_row_and_error_cell__warns_and_reads_them(workbook, error):
    path = workbook(
        ["date", "amount", "reference"],
        ["2027-01-04", 10, error],
        ["2027-01-05", 20, "#1002"],
        hidden=[3],
    )

    lines, summary = read_statement(path, TODAY)

    hidden, failed = summary.warnings
    assert len(lines) == 2
    assert "hides row 3." in hidden
    assert f"{error!r} in row 2:" in failed


def test_read_prices__hidden_and_provisional_row__warns_and_reads_it(workbook):
    path = workbook(
        ["start", "price (USD/MWh)", "status"],
        ["2027-01-04T00:00Z", 40, "final"],
        ["2027-01-04T01:00Z", 50, "provisional"],
        hidden=[3],
    )

    prices = read_prices(path, PriceFormat(NO_LAYOUT, None, None, None))

    hidden, unapproved = prices.notes
    assert len(prices.epochs) == 2
    assert "hides row 3." in hidden
    assert "'provisional'" in unapproved
