"""A top-up of sales stays within the day's total, whichever names the day was paid under."""

import pytest

from rackstream.domain.revenue.outside_income import line_id, sales_line_id
from rackstream.domain.revenue.sale_note import SaleNote
from rackstream.features.income.statements.lines import Line, Paid, Summary
from rackstream.features.income.statements.paid_days import find_due

DAY = range(100, 101)
LLAMA = Line("llama", DAY, 100, note=SaleNote("llama", input_tokens=1_000))
OTHER = sales_line_id("other")


@pytest.mark.parametrize(
    ("paid_as", "filtered", "is_separate", "usd6"),
    [
        (OTHER, {}, False, 50),
        (line_id("INV-1"), {}, False, 50),
        (OTHER, {}, True, 90),
        (OTHER, {OTHER: 15}, False, 65),
        (OTHER, {OTHER: 500}, False, 90),
        (OTHER, {sales_line_id("never paid"): 500}, False, 50),
        (OTHER, {LLAMA.id: 500}, False, 50),
    ],
)
def test_find_due__another_name_was_paid__lowers_the_top_up(paid_as, filtered, is_separate, usd6):
    """The day sold 100, of which 10 were paid for this model and 40 under `paid_as`. `filtered` has
    the sales that the import's filter hid, which can explain those 40."""
    payments = {LLAMA.id: Paid(10, DAY, periods={DAY}), paid_as: Paid(40, DAY, periods={DAY})}
    summary = Summary("", unfiltered_sales={LLAMA.id: 100} | filtered)

    found = find_due([LLAMA], summary, payments, top_up=True, is_separate_income=is_separate)

    ((line, due),) = found.due.items()
    assert due == usd6
    assert found.left_out.total() == 90 - usd6
    assert line.note.input_tokens == 10 * (10 + usd6)
    assert bool(found.warnings) == (usd6 < 90)


@pytest.mark.parametrize(
    ("days", "is_separate", "warns"),
    [(range(50, 400), False, True), (range(50, 400), True, False), (range(101, 400), False, False)],
)
def test_find_due__sales_during_a_prepayment__are_due_with_a_warning(days, is_separate, warns):
    """The sales are worth 100, and are for day 100."""
    payments = {line_id("YEAR-1"): Paid(36_500, days, is_prepayment=True)}
    summary = Summary("", unfiltered_sales={LLAMA.id: 100})

    found = find_due([LLAMA], summary, payments, is_separate_income=is_separate)

    assert found.due == {LLAMA: 100}
    assert any("prepayment" in warning for warning in found.warnings) == warns


@pytest.mark.parametrize(("all_servers_usd6", "warns"), [(330, True), (100, False)])
def test_find_due__one_import_for_each_server__advises_one_command(all_servers_usd6, warns):
    summary = Summary("", unfiltered_sales={LLAMA.id: all_servers_usd6})

    found = find_due([LLAMA], summary, {LLAMA.id: Paid(100, DAY, periods={DAY})})

    assert any("in one command" in warning for warning in found.warnings) == warns


@pytest.mark.parametrize(
    ("days", "warns"), [(range(110, 111), True), (range(110, 140), False), (range(99, 100), False)]
)
def test_find_due__invoice_without_a_period_after_sales__is_due_with_a_warning(days, warns):
    """Sales of day 100 were paid. A later invoice that names one day may be for the same work."""
    invoice = Line("INV-1", days, 100)

    found = find_due([invoice], Summary(""), {LLAMA.id: Paid(100, DAY, periods={DAY})})

    assert found.due == {invoice: 100}
    assert bool(found.warnings) == warns
