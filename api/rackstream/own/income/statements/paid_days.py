"""Decides what an import pays. It checks whole days before and after the lines are matched.

1. A day is paid in one way only. Sales and a statement's lines have different references, so only
   their days show that they may be the same money. The same holds for two files of sales that name
   a day's models differently.
2. `comparison.py` matches the remaining lines with past payments.
3. For sales, a day's past and new payments together never exceed the file's total for that day.
   This holds whatever the first two steps have found.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from rackstream.domain.formatting import counted, price
from rackstream.domain.revenue.outside_income import is_sales_line
from rackstream.own.income.statements.comparison import Comparison, compare
from rackstream.own.income.statements.findings import Findings
from rackstream.own.income.statements.lines import (
    Line,
    Paid,
    Summary,
    describe_day,
    describe_days,
)

_INVOICE_DAYS: Final = 62
"""An invoice for a month's sales is usually paid within this time."""

_PAYOUT_DAYS: Final = 45
"""A monthly payout reaches the bank within this time after the first charge that it holds."""


def find_due(
    lines: Sequence[Line],
    summary: Summary,
    payments: Mapping[bytes, Paid],
    *,
    top_up: bool = False,
    new: Collection[str] = (),
    is_separate_income: bool = False,
) -> Comparison:
    """Find the amount to pay for each line. `is_separate_income` skips steps 1 and 3. For the other
    options, see `compare`. Raises Conflict."""
    sales = summary.unfiltered_sales
    other_way = set() if is_separate_income else _paid_another_way(lines, payments, sales)
    found = compare(
        [line for line in lines if line not in other_way],
        payments,
        summary.withdrawn,
        top_up=top_up,
        new=new,
        skipped=summary.skipped,
    )
    if other_way:
        found.left_out["the days were paid another way"] = sum(line.usd6 for line in other_way)
        found.warnings.append(_other_way_warning(other_way))
    if sales and not is_separate_income:
        _limit_to_totals(found, _day_totals(lines, payments, sales), _by_day(payments.values()))
        if not summary.selects_customers:
            _doubt_prepaid_days(found)
        _warn_of_split_imports(found, lines, payments, sales)
    elif not is_separate_income:
        _doubt_invoiced_sales(found, payments)
        if summary.payouts:
            _doubt_payouts(found, summary.payouts)
    if found.shares_days and summary.overlap_doubt:
        found.doubts.append(summary.overlap_doubt)
    if summary.repeat_doubt and any(paid.periods for paid in found.unlisted.values()):
        found.doubts.append(summary.repeat_doubt)
    by_others = _by_day(found.unlisted.values())
    due_days = {day for days in {line.days for line in found.due} for day in days}
    found.other_lines_usd6 = sum(by_others[day] for day in due_days)
    return found


def _paid_another_way(
    lines: Sequence[Line], payments: Mapping[bytes, Paid], sales: Mapping[bytes, int]
) -> set[Line]:
    """Select unpaid lines whose days were paid another way. `sales` is empty for a statement."""
    days: set[int] = set()
    for key, paid in payments.items():
        if not sales:
            is_another_way = is_sales_line(key)
        else:
            # If $40 was paid for "llama" and the file shows $10, $30 may be under other names.
            listed_usd6 = sales.get(key, 0)
            is_another_way = listed_usd6 < paid.usd6
        if is_another_way:
            days.update(*paid.periods)
    return {line for line in lines if line.id not in payments and not days.isdisjoint(line.days)}


def _other_way_warning(lines: Collection[Line]) -> str:
    days = range(min(line.days.start for line in lines), max(line.days.stop for line in lines))
    return (
        f"Left out {counted(len(lines), 'line')} ({describe_days(days)}), whose days were paid"
        " another way: with or without --sales, or from a file with other models or requests. If"
        " this is different money, add --separate-income."
    )


def _doubt_prepaid_days(found: Comparison) -> None:
    """A log also lists the requests of customers who have prepaid."""
    periods = [paid.days for paid in found.unlisted.values() if paid.days and paid.is_prepayment]
    due_days = {line.days.start for line in found.due}
    prepaid_days = [day for day in due_days if any(day in period for period in periods)]
    if prepaid_days:
        found.doubts.append(
            f"A prepayment covers {counted(len(prepaid_days), 'day')} of these sales. If the file"
            " lists that customer's requests, they would be paid twice: leave them out with"
            " --where. If it lists none, add --separate-income."
        )


def _warn_of_split_imports(
    found: Comparison,
    lines: Sequence[Line],
    payments: Mapping[bytes, Paid],
    sales: Mapping[bytes, int],
) -> None:
    """A line is known by day and model, so a second server's sales look like the first one's."""
    unpaid_usd6 = sum(
        max(sales[line.id] - payments[line.id].usd6 - found.due.get(line, 0), 0)
        for line in lines
        if line.id in payments and sales.get(line.id, 0) > line.usd6
    )
    # A daily import of a growing log has new lines, and needs no warning.
    if unpaid_usd6 and all(line.id in payments for line in lines):
        found.warnings.append(
            f"These days and models were paid before, but {price(unpaid_usd6)} of their sales in"
            " the file stay unpaid. Separate imports for each server do not add up. If the cluster"
            " has several servers, give a --where for each in one command, and add --top-up."
        )


def _doubt_invoiced_sales(found: Comparison, payments: Mapping[bytes, Paid]) -> None:
    """A line without a period may be the invoice for sales that were paid on earlier days."""
    sold = {paid.days.start for key, paid in payments.items() if paid.days and is_sales_line(key)}
    invoice_days = {day + delay for day in sold for delay in range(_INVOICE_DAYS + 1)}
    findings = Findings()
    for line in found.due:
        if len(line.days) == 1 and line.days.start in invoice_days:
            findings.doubt(
                "invoice",
                f"{line.reference} has no period, and follows days that were paid with --sales. If"
                f" it is the invoice for those sales, add --not-income {line.reference!r}.",
                line.reference,
            )
    found.doubts += findings.doubts


def _doubt_payouts(found: Comparison, payouts: str) -> None:
    """A payment that the file lacks may be the later payout of its charges. One of the same day
    does not count, because the exports of two months can share a day."""
    due_days = {line.days[-1] for line in found.due}
    payout_days = {day + delay for day in due_days for delay in range(1, _PAYOUT_DAYS + 1)}
    later_usd6 = sum(
        paid.usd6
        for key, paid in found.unlisted.items()
        if not is_sales_line(key) and any(period[-1] in payout_days for period in paid.periods)
    )
    if later_usd6:
        found.doubts.append(
            f"{price(later_usd6)} was paid for later lines that this file lacks. If those were"
            f" {payouts}, this file pays that money again. If they were other income, add"
            " --separate-income."
        )


def _by_day(payments: Iterable[Paid]) -> Counter[int]:
    """Spread each payment evenly over its days. The first days get the remainder."""
    sums: Counter[int] = Counter()
    for paid in payments:
        days = sorted({day for period in paid.periods for day in period})
        for index, day in enumerate(days):
            share, remainder = divmod(paid.usd6, len(days))
            sums[day] += share + (index < remainder)
    return sums


def _day_totals(
    lines: Sequence[Line], payments: Mapping[bytes, Paid], sales: Mapping[bytes, int]
) -> Counter[int]:
    """Add up the file's sales by day. Rows that a filter leaves out count only as far as they were
    paid under their own name."""
    totals: Counter[int] = Counter()
    for line in lines:
        totals[line.days.start] += line.usd6
    kept = {line.id: line.usd6 for line in lines}
    for key, unfiltered_usd6 in sales.items():
        paid = payments.get(key)
        if paid and paid.days:
            paid_and_listed_usd6 = min(paid.usd6, unfiltered_usd6)
            totals[paid.days.start] += max(paid_and_listed_usd6 - kept.get(key, 0), 0)
    return totals


def _limit_to_totals(found: Comparison, totals: Counter[int], paid: Counter[int]) -> None:
    """Lower the due amounts until no day is paid more than its total."""
    room = totals - paid
    due = {}
    excess: Counter[int] = Counter()
    for line, usd6 in found.due.items():
        day = line.days.start
        allowed = min(usd6, room[day])
        room[day] -= allowed
        excess[day] += usd6 - allowed
        if allowed:
            due[_lowered(line, usd6 - allowed)] = allowed
    findings = Findings()
    for day, usd6 in (+excess).items():
        found.left_out["above the day's total"] += usd6
        findings.warn(
            "excess",
            f"Left out {price(usd6)} for {describe_day(day)}: {price(paid[day])} was paid for that"
            f" day, and its total in the file is {price(totals[day])}. If this is different money,"
            " add --separate-income.",
            describe_day(day),
        )
    found.due = due
    found.warnings += findings.warnings


def _lowered(line: Line, by_usd6: int) -> Line:
    """Lower a line and its tokens in proportion. An earlier payment has published the rest."""
    usd6 = line.usd6 - by_usd6
    return replace(line, usd6=usd6, note=line.note and line.note.scaled_down(usd6, line.usd6))
