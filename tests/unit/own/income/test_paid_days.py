"""A top-up of sales stays within the day's total, whichever names the day was paid under."""

import pytest

from rackstream.domain.revenue.outside_income import line_id, sales_line_id
from rackstream.domain.revenue.sale_note import SaleNote
from rackstream.own.income.statements.lines import Line, Paid, Summary
from rackstream.own.income.statements.paid_days import find_due

DAY = range(100, 101)
LLAMA_SALES = Line("llama", DAY, 100, note=SaleNote("llama", input_tokens=1_000))
OTHER = sales_line_id("other")


@pytest.mark.parametrize(
    ("paid_as", "filtered", "is_separate", "usd6"),
    [
        pytest.param(OTHER, {}, False, 90 - 40, id="another model"),
        pytest.param(line_id("INV-1"), {}, False, 90 - 40, id="an invoice"),
        pytest.param(OTHER, {}, True, 90, id="separate income"),
        pytest.param(OTHER, {OTHER: 15}, False, 90 - 40 + 15, id="the filter explains 15"),
        pytest.param(OTHER, {OTHER: 500}, False, 90, id="the filter explains all"),
        pytest.param(
            OTHER, {sales_line_id("never paid"): 500}, False, 90 - 40, id="unpaid model filtered"
        ),
        pytest.param(OTHER, {LLAMA_SALES.id: 500}, False, 90 - 40, id="this model filtered"),
    ],
)
def test_find_due__another_name_was_paid__lowers_the_top_up(paid_as, filtered, is_separate, usd6):
    """The day sold 100, of which 10 were paid for this model and 40 under `paid_as`. `filtered` has
    the sales that the import's filter hid, which can explain those 40."""
    payments = {
        LLAMA_SALES.id: Paid(usd6=10, days=DAY, periods={DAY}),
        paid_as: Paid(usd6=40, days=DAY, periods={DAY}),
    }
    summary = Summary("", unfiltered_sales={LLAMA_SALES.id: 100} | filtered)

    found = find_due([LLAMA_SALES], summary, payments, top_up=True, is_separate_income=is_separate)

    ((line, due),) = found.due.items()
    assert due == usd6
    assert found.left_out.total() == 90 - usd6
    tokens_per_usd6 = LLAMA_SALES.note.input_tokens // LLAMA_SALES.usd6
    assert line.note.input_tokens == tokens_per_usd6 * (10 + usd6)
    assert bool(found.warnings) == (usd6 < 90)


@pytest.mark.parametrize(
    ("days", "is_separate", "selects_customers", "is_doubted"),
    [
        pytest.param(range(50, 400), False, False, True, id="during"),
        pytest.param(range(50, 400), False, True, False, id="customers selected"),
        pytest.param(range(50, 400), True, False, False, id="separate income"),
        pytest.param(range(101, 400), False, False, False, id="prepaid for later"),
    ],
)
def test_find_due__sales_during_a_prepayment__are_doubted(
    days, is_separate, selects_customers, is_doubted
):
    """The sales are worth 100, and are for day 100."""
    payments = {line_id("YEAR-1"): Paid(usd6=36_500, days=days, is_prepayment=True)}
    summary = Summary(
        "", unfiltered_sales={LLAMA_SALES.id: 100}, selects_customers=selects_customers
    )

    found = find_due([LLAMA_SALES], summary, payments, is_separate_income=is_separate)

    assert found.due == {LLAMA_SALES: 100}
    assert any("prepayment" in doubt for doubt in found.doubts) == is_doubted


@pytest.mark.parametrize(("all_servers_usd6", "warns"), [(330, True), (100, False)])
def test_find_due__one_import_for_each_server__advises_one_command(all_servers_usd6, warns):
    summary = Summary("", unfiltered_sales={LLAMA_SALES.id: all_servers_usd6})

    found = find_due(
        [LLAMA_SALES], summary, {LLAMA_SALES.id: Paid(usd6=100, days=DAY, periods={DAY})}
    )

    assert any("in one command" in warning for warning in found.warnings) == warns


@pytest.mark.parametrize(
    ("days", "is_doubted"),
    [
        pytest.param(range(110, 111), True, id="one later day"),
        pytest.param(range(110, 140), False, id="a later period"),
        pytest.param(range(99, 100), False, id="an earlier day"),
    ],
)
def test_find_due__invoice_without_a_period_after_sales__is_doubted(days, is_doubted):
    """Sales of day 100 were paid. A later invoice that names one day may be for the same work."""
    invoice = Line("INV-1", days, 100)

    found = find_due(
        [invoice], Summary(""), {LLAMA_SALES.id: Paid(usd6=100, days=DAY, periods={DAY})}
    )

    assert found.due == {invoice: 100}
    assert bool(found.doubts) == is_doubted
