"""Everything that a cluster was paid from outside, as entries that `pay`, `prepay` and `import`
compare a new payment with."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from itertools import takewhile
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.domain.formatting import price
from rackstream.domain.revenue.outside_income import (
    SALES,
    is_sales_line,
    payment_id,
    row_id,
    row_of,
    unpack_booking,
    unpack_line,
)
from rackstream.domain.revenue.prepayments import UNNAMED, Prepayment
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.own.income.ledger.references import DirectPayment, read_past_payments, time_of
from rackstream.own.income.sources import PayerReader
from rackstream.own.income.statements.lines import describe_day, describe_days

CLEARING_DAYS: Final = 5
"""Two dates of one wire can differ this much. Weekly instalments are further apart."""

_MAX_TIMED: Final = 100
"""Only this many payments get their day, because each can take a request."""


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Entry:
    """One payment. It changed the row with the id `row` by `usd6`, which is negative for a credit.

    Attributes:
        days: The days since 1970 that it states, if any.
        paid_on: The day on which it was made; None if that was not looked up.
        source: The source of its import. None for a payment by hand or by a release before 0.16.
        credit_usd6: How much it added to the cluster's open credit.
        is_trusted: Whether the reader or an officer has paid it.
    """

    row: bytes
    usd6: int
    payer: Address
    is_trusted: bool
    days: range | None = None
    paid_on: int | None = None
    source: bytes | None = None
    has_reference: bool = True
    credit_usd6: int = 0
    is_prepaid: bool = False

    @property
    def dates(self) -> set[int]:
        """The days on which a statement may list it. A single stated day is the wire's own."""
        days = self.days or range(0)
        dates = {*days[:1]} if self.is_prepaid else {*days[:1], *days[-1:]}
        if self.paid_on is not None and len(days) != 1:
            dates.add(self.paid_on)
        return dates

    def is_near(self, days: range) -> bool:
        """Whether a payment of the same amount for these days may be the same money."""
        if self.days and min(len(self.days), len(days)) > 1:
            return share_days(self.days, days)
        ends = days[0], days[-1]
        return any(abs(date - end) <= CLEARING_DAYS for date in self.dates for end in ends)

    def describe(self) -> str:
        text = f"{price(self.usd6)} was {'prepaid' if self.is_prepaid else 'paid'}"
        if self.days:
            return f"{text} for {describe_days(self.days)}"
        return text if self.paid_on is None else f"{text} on {describe_day(self.paid_on)}"


def share_days(first: range, second: range) -> bool:
    """Whether two periods are mostly the same. Those of two months can overlap a little."""
    shared = min(first.stop, second.stop) - max(first.start, second.start)
    return 2 * shared > min(len(first), len(second))


class Ledger:
    """A cluster's entries, as one account sees them.

    Attributes:
        credit_usd6: The refunds and credits that later income has yet to cover.
        old: The entries with days that precede the first source. An earlier release may have
            imported them, from any file.
    """

    def __init__(self, entries: Sequence[Entry], *, is_officer: bool = True) -> None:
        self.entries = entries
        self.is_officer = is_officer
        self.credit_usd6 = max(sum(entry.credit_usd6 for entry in entries), 0)
        self.old = [
            entry
            for entry in takewhile(lambda entry: entry.source in (None, SALES), entries)
            if entry.is_trusted and entry.days and not (entry.source or entry.is_prepaid)
        ]
        self._by_row = defaultdict[bytes, list[Entry]](list)
        self._by_amount = defaultdict[int, list[Entry]](list)
        for entry in entries:
            self._by_row[entry.row].append(entry)
            self._by_amount[entry.usd6].append(entry)

    def of_rows(self, rows: Iterable[bytes]) -> list[Entry]:
        return [entry for row in rows for entry in self._by_row.get(row, ())]

    def of_amount(self, usd6: int) -> Sequence[Entry]:
        return self._by_amount.get(usd6, ())


async def read_ledger(
    platform: Platform, cluster_id: int, reader: Address, amounts: Collection[int] = ()
) -> Ledger:
    """Read the ledger. Payments of these `amounts` get their day. Raises MissingEvents."""
    await platform.cluster(cluster_id)
    past = await read_past_payments(platform, cluster_id)
    block = await platform.client.scanned_head()
    officers = await PayerReader(platform).officers(ClusterId(cluster_id), block.number)
    # A cluster's officers forward the same customers' money, so they count as one payer.
    trusted = {reader, *officers}
    by_hand = [paid for paid in past.direct if not unpack_booking(paid.ref)]
    dated = [paid for paid in by_hand if unpack_line(paid.ref)]
    timed = [paid for paid in by_hand if paid.usd6 in amounts][-_MAX_TIMED:] + dated[-1:]
    days = {
        paid.event.position: await time_of(platform, paid.event) // DAY_SECONDS for paid in timed
    }
    entries = [
        _direct_entry(
            paid,
            days.get(paid.event.position),
            is_trusted=paid.payer in trusted,
            is_officer=paid.payer in officers,
        )
        for paid in past.direct
    ]
    entries += [_prepaid_entry(paid, is_trusted=paid.payer in trusted) for paid in past.prepayments]
    return Ledger(entries, is_officer=reader in officers)


def _direct_entry(
    paid: DirectPayment, paid_on: int | None, *, is_trusted: bool, is_officer: bool
) -> Entry:
    """Anybody can write a reference. So a stranger's names no source, and books no credit."""
    _, days = unpack_line(paid.ref) or (None, None)
    booking = unpack_booking(paid.ref) if is_trusted else None
    credit_usd6 = booking.credit_usd6 if booking and is_officer else 0
    source = booking.source if booking else None
    return Entry(
        row=row_of(paid.ref),
        usd6=paid.usd6 - credit_usd6,
        payer=paid.payer,
        is_trusted=is_trusted,
        days=days,
        paid_on=paid_on,
        source=SALES if is_trusted and is_sales_line(payment_id(paid.ref)) else source,
        has_reference=booking.has_reference if booking else row_of(paid.ref) != row_id(""),
        credit_usd6=credit_usd6,
    )


def _prepaid_entry(prepayment: Prepayment, *, is_trusted: bool) -> Entry:
    return Entry(
        row=row_of(prepayment.ref),
        usd6=prepayment.amount_usd6,
        payer=prepayment.payer,
        is_trusted=is_trusted,
        days=prepayment.days,
        paid_on=prepayment.deposited_at // DAY_SECONDS,
        has_reference=not prepayment.ref.startswith(UNNAMED.encode()),
        is_prepaid=True,
    )
