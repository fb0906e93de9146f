"""Combines gateways' reports and the payments on chain into sales by day and model.

The result always adds up, whatever a gateway reports:

    sum of the rows + earlier - uncollected - fees - royalties = received by the cluster
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from fractions import Fraction
from math import ceil
from typing import Final, NamedTuple

from rackstream.domain.revenue.outside_income import row_of
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.types import Address

LOOKBACK_DAYS: Final = 3
"""Charges of this many days before a period may explain money that is collected in it."""

_MILLION: Final = 10**6


class SaleSource(StrEnum):
    """Who says what was sold."""

    GATEWAY = "gateway"
    """A gateway, from its receipts."""
    INVOICE = "invoice"
    """An officer of the cluster, in a payment's note."""
    OUTSIDE = "outside"
    """Nobody: this is a direct payment without such a note."""
    UNEXPLAINED = "unexplained"
    """Nobody: a gateway collected it, but has not reported it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Sale:
    """The sales of a model on a `day` since 1970, before fees and royalties. None is unknown."""

    day: int
    source: SaleSource
    income_usd6: int
    model: str | None = None
    requests: int | None = None
    input_tokens: int | None = None
    output_tokens: int | None = None

    @property
    def tokens(self) -> int:
        return (self.input_tokens or 0) + (self.output_tokens or 0)


@dataclass(frozen=True, slots=True)
class Sales:
    """The sales of `days`, oldest first, and how they differ from the cluster's income.

    Attributes:
        earlier_usd6: Collected in these days, for requests before them.
        uncollected_usd6: Charged in these days, but not on chain.
        received_usd6: The cluster's income. It is computed from the chain alone.
    """

    days: range
    rows: Sequence[Sale]
    earlier_usd6: int
    uncollected_usd6: int
    fees_usd6: int
    royalties_usd6: int
    received_usd6: int

    @property
    def income_usd6(self) -> int:
        return sum(row.income_usd6 for row in self.rows)

    @property
    def tokens(self) -> int:
        return sum(row.tokens for row in self.rows)

    @property
    def by_model(self) -> list[Sale]:
        """The totals of each model and source, largest income first."""
        totals = _merged(self.rows, lambda row: (row.model, row.source))
        return sorted(totals, key=lambda row: -row.income_usd6)

    @property
    def income_per_million_tokens_usd6(self) -> int | None:
        """The average price of the sales whose tokens are known, rounded down."""
        usd6 = sum(row.income_usd6 for row in self.rows if row.tokens)
        return usd6 * _MILLION // self.tokens if self.tokens else None


def reconcile(
    days: range,
    payments: Sequence[Payment],
    reported: Sequence[Sale],
    collectors: Collection[Address],
) -> Sales:
    """Compare the `reported` sales of gateways with `payments`. Both should include the lookback.

    Reports explain only the money that `collectors` have collected, oldest charges first.
    """
    collections = [paid for paid in payments if paid.gateway]
    explained = _explain(days, collections, reported, collectors)
    direct = [row for paid in _direct_payments(payments) for row in _spread(paid, days)]
    rows = _merged(explained.rows + direct, lambda row: (row.day, row.model, row.source))
    collected = [paid for paid in collections if paid.day in days]
    deducted = sum(paid.fees_usd6 for paid in collected)
    royalties = sum(paid.royalties_usd6 for paid in collected)
    gross = sum(paid.amount_usd6 for paid in collected) + sum(row.income_usd6 for row in direct)
    return Sales(
        days=days,
        rows=sorted(rows, key=lambda row: (row.day, row.source, row.model or "")),
        earlier_usd6=explained.earlier_usd6,
        uncollected_usd6=explained.uncollected_usd6,
        fees_usd6=deducted - royalties,
        royalties_usd6=royalties,
        received_usd6=gross - deducted,
    )


class _Explained(NamedTuple):
    rows: list[Sale]
    earlier_usd6: int
    uncollected_usd6: int


def _explain(
    days: range,
    collections: Sequence[Payment],
    reported: Sequence[Sale],
    collectors: Collection[Address],
) -> _Explained:
    """Match collections with reported charges. Money that is left over gets its own row."""
    charged = _by_day((row.day, row.income_usd6) for row in reported)
    collected = _by_day((paid.day, paid.amount_usd6) for paid in collections)
    explainable = _by_day(
        (paid.day, paid.amount_usd6) for paid in collections if paid.gateway in collectors
    )

    owed_before = 0
    for day in range(days.start - LOOKBACK_DAYS, days.start):
        owed_before = max(owed_before + charged[day] - explainable[day], 0)

    rows = [row for row in reported if row.day in days]
    earlier = 0
    uncollected = 0
    for day in days:
        for_earlier = min(explainable[day], owed_before - earlier)
        for_period = min(explainable[day] - for_earlier, uncollected + charged[day])
        earlier += for_earlier
        uncollected += charged[day] - for_period
        if rest := collected[day] - for_earlier - for_period:
            rows.append(Sale(day=day, source=SaleSource.UNEXPLAINED, income_usd6=rest))
    return _Explained(rows, earlier, uncollected)


def cost_per_million_tokens_up(
    sales: Sales, payments: Sequence[Payment], costs: Mapping[int, Fraction]
) -> int | None:
    """Divide the running `costs`, given by day, by the tokens of the same days.

    Tokens share the cost with rent and other income, in proportion to their dollars.
    Days after the last known tokens are left out, because their invoice may be still to come.
    """
    counted = [row for row in sales.rows if row.tokens and row.day in costs]
    if not counted:
        return None
    days = {day for day in costs if counted[0].day <= day <= counted[-1].day}
    rent = sum(paid.amount_usd6 for paid in payments if _is_rent(paid) and paid.day in days)
    income = rent + sum(row.income_usd6 for row in sales.rows if row.day in days)
    share = Fraction(sum(row.income_usd6 for row in counted), income) if income else Fraction(1)
    cost = share * sum(costs[day] for day in days)
    return ceil(Fraction(cost * _MILLION, sum(row.tokens for row in counted)))


def _is_rent(paid: Payment) -> bool:
    return paid.source is Source.LEASES and paid.note is None


def _direct_payments(payments: Sequence[Payment]) -> list[Payment]:
    """Select the direct payments that are no rent, and join each line with its top-ups. The note
    of a top-up states the line's new totals."""
    single = []
    lines: dict[tuple[bytes, range | None], Payment] = {}
    for paid in payments:
        if not paid.is_direct or _is_rent(paid):
            continue
        if paid.note and paid.line:
            key = row_of(paid.line), paid.period
            before = lines[key].amount_usd6 if key in lines else 0
            lines[key] = replace(paid, amount_usd6=before + paid.amount_usd6)
        else:
            single.append(paid)
    return [*single, *lines.values()]


def _spread(paid: Payment, days: range) -> Iterator[Sale]:
    """Spread a payment evenly over its period, and yield the parts that fall on `days`. A payment
    without a period counts on the day on which it was made."""
    period = paid.days

    def part(total: int, day: int) -> int:
        if paid.prepaid_in and paid.period:
            return _part_by_hours(total, paid.period, day)
        even, remainder = divmod(total, len(period))
        return even + (period.index(day) < remainder)

    def count(total: int | None, day: int) -> int | None:
        return None if total is None else part(total, day)

    for day in range(max(period.start, days.start), min(period.stop, days.stop)):
        usd6 = part(paid.amount_usd6, day)
        if paid.note is None:
            yield Sale(day=day, source=SaleSource.OUTSIDE, income_usd6=usd6)
            continue
        yield Sale(
            day=day,
            source=SaleSource.INVOICE,
            income_usd6=usd6,
            model=paid.note.model,
            requests=count(paid.note.requests, day),
            input_tokens=count(paid.note.input_tokens, day),
            output_tokens=count(paid.note.output_tokens, day),
        )


def _part_by_hours(usd6: int, epochs: range, day: int) -> int:
    """Return a day's part of an amount for `epochs`. The parts of all days add up exactly."""
    hours_before = max(24 * day - epochs.start, 0)
    hours_by_end = min(24 * (day + 1), epochs.stop) - epochs.start
    return usd6 * hours_by_end // len(epochs) - usd6 * hours_before // len(epochs)


def _by_day(amounts: Iterable[tuple[int, int]]) -> Counter[int]:
    totals: Counter[int] = Counter()
    for day, usd6 in amounts:
        totals[day] += usd6
    return totals


def _merged(rows: Iterable[Sale], key: Callable[[Sale], Hashable]) -> list[Sale]:
    """Add up the rows that have the same key. Rows without tokens stay apart from those with
    tokens, because they would distort the price of a token."""
    groups = defaultdict(list)
    for row in rows:
        has_no_tokens = row.input_tokens is None and row.output_tokens is None
        groups[key(row), has_no_tokens].append(row)
    return [
        replace(
            group[0],
            income_usd6=sum(row.income_usd6 for row in group),
            requests=_known_sum(row.requests for row in group),
            input_tokens=_known_sum(row.input_tokens for row in group),
            output_tokens=_known_sum(row.output_tokens for row in group),
        )
        for group in groups.values()
    ]


def _known_sum(counts: Iterable[int | None]) -> int | None:
    known = [count for count in counts if count is not None]
    return sum(known) if known else None
