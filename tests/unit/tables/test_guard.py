"""Hidden rows, error cells and statuses, in each kind of list."""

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
    def write(*rows, hidden=()):
        book = openpyxl.Workbook()
        for cells in rows:
            book.active.append(cells)
        for row in hidden:
            book.active.row_dimensions[row].hidden = True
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


@pytest.mark.parametrize(
    ("header", "annas_cell", "toms_cell"),
    [
        ("Status", "Outstanding", "Canceled"),
        ("KYC status", "Approved", ""),
        ("status", "approved", "On hold"),
        ("status", "Approved", "Completed"),
        ("reviewStatus,reviewAnswer", "completed,GREEN", "completed,RED"),
        ("paid", "yes", "no"),
        ("Paid (USD)", "100.00", "0.00"),
        ("Sanctions status", "no match", "Rejected"),
    ],
)
def test_read_allocations__status_is_no_approval__names_the_row(
    list_of_anna_and_tom, header, annas_cell, toms_cell
):
    path = list_of_anna_and_tom(header, annas_cell, toms_cell)

    with pytest.raises(TableRefused, match="no approval in row 3,"):
        read_allocations(path)
    assert list(read_allocations(path, Layout.parse("statuses=ignore"))) == [ANNA, TOM]


@pytest.mark.parametrize(
    ("header", "annas_cell", "toms_cell"),
    [
        ("status", "APPROVED", "Verified"),
        ("status", "", ""),
        ("Marital status", "single", "married"),
        ("State", "TX", "CA"),
        ("paid", "2027-01-04", "TRUE"),
        ("note", "#N/A", "rejected at first"),
    ],
)
def test_read_allocations__harmless_column__is_read_whole(
    list_of_anna_and_tom, header, annas_cell, toms_cell
):
    assert list(read_allocations(list_of_anna_and_tom(header, annas_cell, toms_cell))) == [
        ANNA,
        TOM,
    ]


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
