"""Says why a single new row may have been paid under another name."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence

from rackstream.domain.formatting import price
from rackstream.domain.revenue.outside_income import row_ids
from rackstream.own.income.ledger.answers import Saved
from rackstream.own.income.ledger.entries import Entry, Ledger
from rackstream.own.income.ledger.rows import Row
from rackstream.own.income.statements.payers import are_different_payers


def payer_key(source: bytes, row: bytes) -> str:
    return f"{source.hex()} {row.hex()}"


class Doubts:
    """Compares new rows with the entries that no row of the file accounts for, the `unlisted` ones.
    `elsewhere` has the ledgers of the importer's other clusters.

    Attributes:
        twins: The entries that a new row may be, because they have its day and amount.
    """

    def __init__(
        self,
        rows: Sequence[Row],
        source: bytes,
        ledger: Ledger,
        *,
        unlisted: Collection[Entry],
        saved: Saved,
        elsewhere: Mapping[int, Ledger],
    ) -> None:
        self._source = source
        self._ledger = ledger
        self._unlisted = unlisted
        self._saved = saved
        self._elsewhere = elsewhere
        # Two columns of running numbers overlap by chance.
        self._references = {row.line.reference for row in rows if not row.line.reference.isdigit()}
        old_days = [entry.days[-1] for entry in ledger.old if entry.days and entry in unlisted]
        self._last_unlisted_day = max(old_days, default=-1)
        self.last_old_day = max((day for entry in ledger.old for day in entry.dates), default=-1)
        self._last_old_payment = max((entry.paid_on or -1 for entry in ledger.old), default=-1)
        self._imported = defaultdict[tuple[int, int], list[Entry]](list)
        self._by_hand = defaultdict[int, list[Entry]](list)
        for entry in unlisted:
            if entry.source and entry.days:
                self._imported[entry.days[-1], entry.usd6].append(entry)
            else:
                self._by_hand[entry.usd6].append(entry)
        self.twins: set[Entry] = set()

    def about(self, row: Row) -> Iterator[tuple[str, str | None]]:
        """Yield each reason. It comes with a text that the row cites, if a yes holds for all later
        rows that cite it."""
        line = row.line
        for entry in self._imported.get((line.days[-1], line.usd6), ()):
            if self._may_be(entry, row):
                self.twins.add(entry)
                yield f"{entry.describe()} from another file", None
        for entry in self._by_hand.get(line.usd6, ()):
            if entry.is_near(line.days):
                yield entry.describe(), None
        if row.namesake:
            cited = None if row.namesake.is_near(line.days) else line.reference
            yield f"{row.namesake.describe()} with the same reference", cited
        for text in line.other_ids:
            if any(entry in self._unlisted for entry in self._ledger.of_rows(row_ids(text))):
                yield f"it names {text!r}, which was paid", text
            elif text in self._references and text != line.reference:
                yield f"it names {text!r}, which is another line of this file", text
        if line.usd6 < 0 and line.first_day <= max(self.last_old_day, self._last_old_payment):
            yield "an earlier payment may have been net of it", None
        elif line.first_day <= self._last_unlisted_day:
            yield "payments that this file lacks were made for its days, or for later ones", None
        for cluster_id in paid_elsewhere(row, self._source, self._elsewhere):
            yield f"cluster {cluster_id} was paid {price(line.usd6)} for the same row", None

    def _may_be(self, entry: Entry, row: Row) -> bool:
        """References tell two rows apart, and so do their count in one source and their payers."""
        if entry.has_reference and row.line.has_reference:
            return False
        if entry.source == self._source and entry.has_reference == row.line.has_reference:
            return False
        payer = self._saved.payers.get(payer_key(entry.source or b"", entry.row), "")
        return not are_different_payers(payer, row.line.payer)


def paid_elsewhere(row: Row, source: bytes, elsewhere: Mapping[int, Ledger]) -> Iterator[int]:
    """Yield the other clusters that were paid the same row, with the same amount."""
    for cluster_id, ledger in elsewhere.items():
        entries = ledger.of_rows({row.id, *row_ids(row.line.reference)})
        same = [paid for paid in entries if row.line.has_reference or paid.source in (source, None)]
        if sum(paid.usd6 for paid in same) == row.line.usd6:
            yield cluster_id
