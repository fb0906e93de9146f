"""Hidden rows and error cells in each kind of table, and the statuses of prices."""

from itertools import repeat

import openpyxl
import pytest

from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.domain.errors import TableRefused
from rackstream.own.income.statement_file import read_statement
from rackstream.own.shares.allocations import read_allocations
from rackstream.sell.power.price_file import PriceFormat, read_prices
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


def test_read_allocations__filtered_workbook__is_refused_until_the_layout_filters_too(workbook):
    rows = ["Closing"], [], ["wallet", "shares", "round"], [ANNA, 1, "A"], [TOM, 2, "B"]
    path = workbook(*rows, hidden=[2, 5])

    with pytest.raises(TableRefused, match=r"hides row 5\."):
        read_allocations(path)
    assert list(read_allocations(path, Layout.parse("only=round=A"))) == [ANNA]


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
    assert read_allocations(path, Layout.parse("shares=Shares,statuses=ignore")) == {
        ANNA: 500 * 10**6
    }


@pytest.mark.parametrize("error", ["#REF!", "#NV", "#¡VALOR!", "Err:502"])
def test_read_statement__hidden_row_or_error_cell__is_refused(workbook, error):
    rows = ["date", "amount", "reference"], ["2027-01-04", 10, error], ["2027-01-05", 20, "#1002"]

    with pytest.raises(TableRefused, match=r"hides row 3\."):
        read_statement(workbook(*rows, hidden=[3]), TODAY)
    with pytest.raises(TableRefused, match="in row 2: correct these cells"):
        read_statement(workbook(*rows), TODAY)


PRICES = (
    ["start", "price (USD/MWh)", "status"],
    ["2027-01-04T00:00Z", 40, "final"],
    ["2027-01-04T01:00Z", 50, "provisional"],
)


@pytest.mark.parametrize(("hidden", "cause"), [([3], r"hides row 3\."), ([], "'provisional'")])
def test_read_prices__hidden_or_provisional_row__is_refused(workbook, hidden, cause):
    with pytest.raises(TableRefused, match=cause):
        read_prices(workbook(*PRICES, hidden=hidden), PriceFormat(NO_LAYOUT))


@pytest.mark.parametrize(
    ("layout", "hours"), [("only=status=final", 1), ("ignore=status=provisional", 2)]
)
def test_read_prices__layout_decides_on_a_provisional_row__is_read(workbook, layout, hours):
    prices = read_prices(workbook(*PRICES), PriceFormat(Layout.parse(layout)))

    assert len(prices.epochs) == hours
