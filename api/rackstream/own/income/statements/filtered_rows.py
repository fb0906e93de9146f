"""Decides whether a row that `--where` or `only=` leaves out still changes a line that they keep.

A refund seldom repeats its payment's labels, so it follows the line that it names. That is safe
only if the name means nothing else. An invoice that is split over clusters has rows on both sides
of the filter, and so has a booking in a double-entry ledger.

`only=` may leave out most of a long file. Such a row is classified only if it may be a refund, or
if a refund names its reference.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from itertools import chain

from rackstream.base.tables.rows import ExcludedRow
from rackstream.own.income.statements.entries import Entries, Entry
from rackstream.own.income.statements.formats import CHANGES, Kind
from rackstream.own.income.statements.lines import Line
from rackstream.own.income.statements.periods import day_text
from rackstream.own.income.statements.row_texts import spelled


class FilteredRows:
    """The rows that fail a filter. Rows that the user has left out by name are not among them.

    Attributes:
        changes: The rows that may change a line, with the kind that they have without a filter.
        amounts: Their amounts by row number, as far as `parse` can read them.
    """

    def __init__(
        self,
        found: Iterable[Entry],
        entries: Entries,
        *,
        income: Sequence[Entry],
        parse: Callable[[Entry], int | None],
    ) -> None:
        self._entries = entries
        self._unclassified: defaultdict[str, list[ExcludedRow]] = defaultdict(list)
        suspects = []
        for row in entries.excluded:
            if entries.may_be_change(row):
                suspects.append(entries.classified(row))
            elif reference := spelled(entries.cell_of(row, "reference")):
                self._unclassified[reference].append(row)
        self.changes: list[Entry] = []
        # The labels under which each reference is booked outside the filter.
        self._elsewhere: defaultdict[str, set[tuple[str, ...]]] = defaultdict(set)
        kept = {(spelled(entry.cells["reference"]), day_text(entry)) for entry in income}
        for entry in chain(found, suspects):
            kind = entry.kind_if_kept
            if kind is None:
                continue
            reference = spelled(entry.cells["reference"])
            is_other_side = (reference, day_text(entry)) in kept and not _is_marked(entry)
            if kind in CHANGES and not is_other_side:
                self.changes.append(replace(entry, kind=kind))
            elif reference and kind in (*CHANGES, Kind.INCOME, Kind.UNKNOWN):
                self._elsewhere[reference].add(entry.labels)
        self.amounts = {e.row: usd6 for e in self.changes if (usd6 := parse(e)) is not None}

    def follows(self, change: Entry, line: Line, names: Sequence[str]) -> bool | None:
        """Whether a row changes the kept line that it names, by one of `names`. None if it reads
        like that line's refund, but may be for a row that is left out, or is not in dollars."""
        shared = set[tuple[str, ...]]().union(*map(self._labels_of, {line.reference, *names}))
        if not shared and change.row in self.amounts:
            return True
        is_theirs = change.labels in shared
        return None if change.sign < 0 and _is_marked(change) and not is_theirs else False

    def _labels_of(self, reference: str) -> set[tuple[str, ...]]:
        for entry in map(self._entries.classified, self._unclassified.pop(reference, ())):
            if entry.kind_if_kept in (Kind.INCOME, Kind.UNKNOWN):
                self._elsewhere[reference].add(entry.labels)
        return self._elsewhere[reference]


def _is_marked(entry: Entry) -> bool:
    """Whether a row reads like a refund, or has no label that assigns it elsewhere."""
    return entry.reads_like_refund or not any(entry.labels)
