"""A line that was paid under another reference, as by release 0.4.0, is not paid again."""

import pytest

from rackstream.domain.errors import Conflict
from rackstream.domain.revenue.outside_income import line_id
from rackstream.own.income.statements.comparison import compare
from rackstream.own.income.statements.lines import Line, Paid, stand_in

RENT = 50


def line(reference, day=100, usd6=RENT, alias="Rent"):
    return Line(reference, range(day, day + 1), usd6, aliases=(alias,))


def due(lines, *, paid, **options):
    """Each reference has been paid `RENT` for day 100, on day 110."""
    payments = {line_id(text): Paid(RENT, range(100, 101), 110) for text in paid}
    found = compare(lines, payments, {}, **options)
    return {one.reference: usd6 for one, usd6 in found.due.items()}


@pytest.mark.parametrize("paid_as", ["iNv-9", "INV-9", "inv-9", "Inv-9", "Rent", "RENT", "rent"])
def test_compare__paid_in_any_case_or_column__is_not_due(paid_as):
    assert due([line("iNv-9", alias="Rent")], paid=[paid_as]) == {}


def test_compare__the_other_spelling_is_another_line__is_due():
    assert due([line("ab", day=100), line("AB", day=101)], paid=["ab"]) == {"AB": RENT}


def test_compare__several_lines_match_one_payment__stops_until_the_new_ones_are_named():
    lines = [line("A", alias="Rent"), line("B", alias="Rent")]
    with pytest.raises(Conflict, match="'A' and 'B' both match the payment"):
        due(lines, paid=["Rent"])
    assert due(lines, paid=["Rent"], new=["B"]) == {"B": RENT}
    assert due(lines, paid=["Rent", "B"]) == {}


def test_compare__the_same_text_after_the_payment__is_a_new_line():
    """The rent was paid on day 110, for day 100."""
    lines = [line("A", day=100, alias="Rent"), line("B", day=130, alias="Rent")]

    assert due(lines, paid=["Rent"]) == {"B": RENT}


def test_compare__the_same_text_for_other_days_before_the_payment__is_not_even_topped_up():
    payments = {line_id("Rent"): Paid(usd6=50, days=range(100, 101), on_day=110)}
    found = compare([line("A", day=105, usd6=80, alias="Rent")], payments, {}, top_up=True)
    assert found.due == {}
    assert "add --new 'A'" in found.changed[0]


def test_compare__a_top_up__goes_to_the_reference_that_was_paid():
    lines = [line("A", usd6=80, alias="Rent")]

    assert due(lines, paid=["Rent"], top_up=True) == {"Rent": 80 - RENT}


@pytest.mark.parametrize(
    ("reference", "days", "usd6"),
    [(None, range(100, 101), 40), (None, range(100, 110), 80), ("A", range(100, 101), 80)],
    ids=["a smaller row", "a longer period", "a larger row with a reference"],
)
def test_compare__a_paid_row_has_vanished_in_lesser_doubt__is_doubted(reference, days, usd6):
    """A row of 50 for day 100, without a reference, was paid. The new file lacks it."""
    payments = {line_id(stand_in(day=100, usd6=50, number=1)): Paid(usd6=50, days=range(100, 101))}
    row = Line(
        reference or stand_in(day=days[-1], usd6=usd6, number=1),
        days,
        usd6,
        has_reference=bool(reference),
    )

    found = compare([row], payments, {})

    (doubt,) = found.doubts
    assert found.due == {row: usd6}
    assert "for a row that this file lacks" in doubt


def test_compare__the_days_other_payment_has_a_reference__raises_no_doubt():
    """Day 100 has a paid line A of 50, and a new row of 80 without a reference."""
    row = Line(stand_in(day=100, usd6=80, number=1), range(100, 101), 80, has_reference=False)
    found = compare([row], {line_id("A"): Paid(usd6=50, days=range(100, 101))}, {})
    assert found.due == {row: 80}
    assert found.doubts == []
