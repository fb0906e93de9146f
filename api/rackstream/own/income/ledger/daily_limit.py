"""Decides what an import of sales adds to the ledger. All sales are one source.

Two files can name a day's models differently. So besides each line, each day is limited: its past
and new payments together never exceed the file's total for that day.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from rackstream.domain.formatting import price
from rackstream.domain.revenue.outside_income import SALES, sales_row_id
from rackstream.own.income.ledger.answers import Answers, Question, Topic
from rackstream.own.income.ledger.bookings import Change, Due
from rackstream.own.income.ledger.doubts import paid_elsewhere
from rackstream.own.income.ledger.entries import Entry, Ledger
from rackstream.own.income.ledger.rows import Row
from rackstream.own.income.ledger.rules import source_question
from rackstream.own.income.statements.findings import Findings
from rackstream.own.income.statements.lines import Line, Summary, describe_day


def find_due_sales(
    lines: Sequence[Line],
    summary: Summary,
    ledger: Ledger,
    answers: Answers,
    elsewhere: Mapping[int, Ledger],
) -> Due:
    answers.open.clear()
    due = Due()
    ids = [sales_row_id(line.reference) for line in lines]
    rows = [Row(line, key, ledger.of_rows([key])) for line, key in zip(lines, ids, strict=True)]
    for row in rows:
        rest_usd6 = row.line.usd6 - row.booked_usd6
        due.paid_usd6 += min(row.booked_usd6, row.line.usd6)
        if rest_usd6 <= 0:
            due.paid += 1
        elif _is_this_clusters(row, elsewhere, answers):
            due.changes.append(Change(row.line, row.id, rest_usd6))
        else:
            due.left_out["by your answers"] += rest_usd6
    sources = {entry.source for entry in ledger.entries} - {None}
    if due.changes and sources and SALES not in sources:
        answers.to(source_question(SALES))
    days = {change.line.days.start for change in due.changes}
    paid = _by_day(_same_money(ledger, days, answers))
    _limit(due, _day_totals(rows, ledger, summary.unfiltered_sales), paid)
    due.warnings += _split_imports(rows, summary.unfiltered_sales)
    due.questions = list(answers.open.values())
    return due


def _is_this_clusters(row: Row, elsewhere: Mapping[int, Ledger], answers: Answers) -> bool | None:
    other = next(paid_elsewhere(row, SALES, elsewhere), None)
    if other is None:
        return True
    line = row.line
    text = f"Cluster {other} was paid {price(line.usd6)} for {line.label}. Did each earn that much?"
    return answers.to(Question(Topic.SOURCE, f"sales {row.id.hex()}", line.reference, text))


def _same_money(ledger: Ledger, days: set[int], answers: Answers) -> Iterator[Entry]:
    """Yield the sales of these days, and the payments for them that the log lists too."""
    for entry in ledger.entries:
        if not entry.days or days.isdisjoint(entry.days):
            continue
        if entry.source == SALES:
            yield entry
        elif entry.source is None and (entry.is_trusted or entry.is_prepaid):
            subject = f"{describe_day(entry.days.start)}/{price(entry.usd6)}".replace("$", "")
            text = f"{entry.describe()}. Are these sales other money than that?"
            question = Question(Topic.SOURCE, f"sales beside {subject}", subject, text)
            if answers.to(question) is False:
                yield entry


def _split_imports(rows: Sequence[Row], sales: Mapping[bytes, int]) -> Iterator[str]:
    """A line is known by day and model, so a second server's sales look like the first one's."""
    unpaid_usd6 = sum(
        max(sales[row.id] - max(row.booked_usd6, row.line.usd6), 0) for row in rows if row.past
    )
    # A daily import of a growing log has new lines, and needs no warning.
    if unpaid_usd6 and all(row.past for row in rows):
        yield (
            f"These days and models were paid before, but {price(unpaid_usd6)} of their sales in"
            " the file stay unpaid. Separate imports for each server do not add up. If the cluster"
            " has several servers, give a --where for each in one command."
        )


def _by_day(entries: Iterable[Entry]) -> Counter[int]:
    """Spread each entry evenly over its days. The first days get the remainder."""
    sums: Counter[int] = Counter()
    for entry in entries:
        days = entry.days or ()
        for index, day in enumerate(days):
            share, remainder = divmod(entry.usd6, len(days))
            sums[day] += share + (index < remainder)
    return sums


def _day_totals(rows: Sequence[Row], ledger: Ledger, sales: Mapping[bytes, int]) -> Counter[int]:
    """Add up the file's sales by day. Rows that a filter leaves out count only as far as they were
    paid under their own name."""
    totals: Counter[int] = Counter()
    for row in rows:
        totals[row.line.days.start] += row.line.usd6
    kept = {row.id: row.line.usd6 for row in rows}
    for key, unfiltered_usd6 in sales.items():
        past = ledger.of_rows([key])
        if past and past[0].days:
            listed_usd6 = min(sum(entry.usd6 for entry in past), unfiltered_usd6)
            totals[past[0].days.start] += max(listed_usd6 - kept.get(key, 0), 0)
    return totals


def _limit(due: Due, totals: Counter[int], paid: Counter[int]) -> None:
    """Lower the changes until no day is paid more than its total."""
    room = totals - paid
    changes = []
    excess: Counter[int] = Counter()
    for line, row, usd6 in due.changes:
        day = line.days.start
        allowed = min(usd6, room[day])
        room[day] -= allowed
        excess[day] += usd6 - allowed
        if allowed:
            changes.append(Change(_lowered(line, usd6 - allowed), row, allowed))
    findings = Findings()
    for day, usd6 in (+excess).items():
        due.left_out["above the day's total"] += usd6
        findings.warn(
            "excess",
            f"Left out {price(usd6)} for {describe_day(day)}: {price(paid[day])} was paid for that"
            f" day, and its total in the file is {price(totals[day])}. If the day has other files,"
            " name them all in one import.",
            describe_day(day),
        )
    due.changes = changes
    due.warnings += findings.warnings


def _lowered(line: Line, by_usd6: int) -> Line:
    """Lower a line and its tokens in proportion. An earlier payment has published the rest."""
    usd6 = line.usd6 - by_usd6
    return replace(line, usd6=usd6, note=line.note and line.note.scaled_down(usd6, line.usd6))
