"""Sales stay within the day's total, whichever names the day was paid under."""

from dataclasses import replace

import pytest

from rackstream.domain.revenue.outside_income import SALES, sales_row_id
from rackstream.domain.revenue.sale_note import SaleNote
from rackstream.own.income.ledger.daily_limit import find_due_sales
from rackstream.own.income.statements.lines import Line, Summary
from tests.support.features.books import Books

DAY = range(100, 101)
LLAMA = Line("llama", DAY, 100, note=SaleNote("llama", input_tokens=1_000))


def summary(**unfiltered):
    sales = {sales_row_id(model): usd6 for model, usd6 in ({"llama": 100} | unfiltered).items()}
    return Summary("", SALES, unfiltered_sales=sales)


@pytest.mark.parametrize(
    ("filtered", "usd6"),
    [
        pytest.param({}, 90 - 40, id="no filter"),
        pytest.param({"other": 15}, 90 - 40 + 15, id="the filter explains 15"),
        pytest.param({"other": 500}, 90, id="the filter explains all"),
        pytest.param({"never_paid": 500}, 90 - 40, id="unpaid model filtered"),
        pytest.param({"llama": 500}, 90 - 40, id="this model filtered"),
    ],
)
def test_find_due_sales__another_name_was_paid__lowers_the_top_up(filtered, usd6):
    """The day sold 100, of which 10 were paid for this model and 40 for another. `filtered` has the
    sales that the import's filter hid, which can explain those 40."""
    books = Books(find_due_sales)
    books.book([replace(LLAMA, usd6=10), replace(LLAMA, reference="other", usd6=40)], summary())

    due = books.book([LLAMA], summary(**filtered))

    ((line, _, due_usd6),) = due.changes
    assert due_usd6 == usd6
    assert due.left_out.total() == 90 - usd6
    assert line.note.input_tokens == 10 * (10 + usd6)
    assert any("Left out" in warning for warning in due.warnings) == (usd6 < 90)


@pytest.mark.parametrize(
    ("days", "answer", "usd6"),
    [
        (range(91, 101), None, 0),
        (range(91, 101), True, 100),
        (range(91, 101), False, 100 - 30),
        (range(101, 111), None, 100),
    ],
)
def test_find_due_sales__a_prepayment_for_the_day__asks_whether_the_log_lists_it(
    days, answer, usd6
):
    books = Books(find_due_sales)
    books.pay_by_hand("TEN-DAYS", 300, days, is_prepaid=True)

    books.book([LLAMA], summary(), answer=answer)

    assert books.booked_usd6 == 300 + usd6


@pytest.mark.parametrize(("all_servers_usd6", "warns"), [(330, True), (100, False)])
def test_find_due_sales__one_import_for_each_server__advises_one_command(all_servers_usd6, warns):
    books = Books(find_due_sales)
    books.book([LLAMA], summary())

    due = books.book([LLAMA], summary(llama=all_servers_usd6))

    assert any("in one command" in warning for warning in due.warnings) == warns
