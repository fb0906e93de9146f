"""A holder's income statement for a year: what was earned, and what was paid out.

Income is earned by the second, and paid out when it is claimed. The tables of earnings and payouts
therefore show the same money, and must not be added. A third table lists a borrower's interest.

Days begin at midnight in the holder's time zone. A day's income is the growth of the holder's total
earnings between two midnights. Each total is rounded down as in the contract, so the days add up to
the contract's total exactly.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from enum import StrEnum
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from rackstream.errors import Malformed, OutOfRange
from rackstream.features.portfolios.earnings import Source
from rackstream.features.portfolios.ledger import LedgerEntry
from rackstream.features.portfolios.rates import DailyRates
from rackstream.formatting import counted
from rackstream.types import Address, ClusterId, Digest

FIRST_YEAR = 2020
LAST_YEAR = 9_998


class PaymentKind(StrEnum):
    """The reason for a payout. CAPITAL is the proceeds of a retired cluster, and SALE is the price
    of sold shares. ASSIGNED is income from other owners' shares."""

    INCOME = "income"
    ASSIGNED = "assigned income"
    CAPITAL = "capital"
    SALE = "sale"
    LOAN_INTEREST = "loan interest"
    LOAN_PRINCIPAL = "loan principal"


@dataclass(frozen=True, slots=True)
class Share:
    """Identifies a token that pays income: a cluster's share, or a vault share of its loan."""

    cluster_id: ClusterId
    symbol: str
    address: Address


@dataclass(frozen=True, slots=True)
class EarnedDay:
    """One day's income from a holding of one share token, in 10⁻⁶ dollars."""

    day: date
    share: Share
    source: Source
    amount_usd6: int


@dataclass(frozen=True, slots=True)
class Payout:
    """One payment on a statement, in 10⁻⁶ dollars. `paid_to` is the recipient: the holder, their
    payee or their loan wallet. If the holder paid interest, the recipient is the lender."""

    at: datetime
    share: Share
    kind: PaymentKind
    amount_usd6: int
    paid_to: Address
    tx_hash: Digest


@dataclass(frozen=True, slots=True)
class Trade:
    """A dated trade of the holder: a purchase, sale, subscription, withdrawal, refund or loan."""

    at: datetime
    entry: LedgerEntry


@dataclass(frozen=True, slots=True)
class IncomeStatement:
    """A holder's income, payouts and trades in one year, as of block `block`.

    Attributes:
        wallets: The holder's address, and those of lost wallets that it has replaced.
        block_at: The time of `block`.
        earned: The income earned, by day and then by cluster.
        paid: The payouts, oldest first.
        loan_wallets: The loan wallets that ever held the holder's shares.
        interest_paid: The interest on the holder's loans against shares, oldest first.
        rates: The exchange rates of a second currency, in which each amount is also shown.
        trades: The trades, oldest first, for computing a gain. Sales are also in `paid`.
    """

    holder: Address
    wallets: Sequence[Address]
    year: int
    zone: str
    chain_id: int
    block: int
    block_at: datetime
    earned: Sequence[EarnedDay]
    paid: Sequence[Payout]
    loan_wallets: Sequence[Address] = ()
    interest_paid: Sequence[Payout] = ()
    rates: DailyRates | None = None
    trades: Sequence[Trade] = ()

    @property
    def amounts(self) -> dict[str, list[tuple[date, int]]]:
        """Map each table's title to the (day, amount) pairs of its rows."""
        return {
            "earned": [(row.day, row.amount_usd6) for row in self.earned],
            "paid out": [(row.at.date(), row.amount_usd6) for row in self.paid],
            "interest paid": [(row.at.date(), row.amount_usd6) for row in self.interest_paid],
            "trades": [(row.at.date(), row.entry.usd6) for row in self.trades],
        }

    @property
    def days_without_rate(self) -> list[date]:
        days = {day for rows in self.amounts.values() for day, _ in rows}
        return sorted(day for day in days if self.rates and self.rates.on(day) is None)

    @property
    def rate_note(self) -> str:
        """A note for the reader on the exchange rates' source, and on days without a rate."""
        if self.rates is None:
            return ""
        note = f"Each day at that day’s rate, rounded down. Source: {self.rates.source}."
        if missing := self.days_without_rate:
            note += f" The rate is missing for {counted(len(missing), 'day')}, first {missing[0]}."
        return note

    @property
    def earned_usd6(self) -> int:
        return sum(day.amount_usd6 for day in self.earned)

    @property
    def paid_usd6(self) -> int:
        return sum(payout.amount_usd6 for payout in self.paid)

    @property
    def interest_paid_usd6(self) -> int:
        return sum(payout.amount_usd6 for payout in self.interest_paid)


@dataclass(frozen=True, slots=True)
class Year:
    """A calendar year in a time zone. Raises OutOfRange before FIRST_YEAR or after LAST_YEAR."""

    number: int
    zone: ZoneInfo

    def __post_init__(self) -> None:
        if not FIRST_YEAR <= self.number <= LAST_YEAR:
            raise OutOfRange("year", self.number, FIRST_YEAR, LAST_YEAR)

    def days(self) -> list[date]:
        """Return every day of the year, followed by 1 January of the next year."""
        first = date(self.number, 1, 1)
        count = (date(self.number + 1, 1, 1) - first).days
        return [first + timedelta(days=number) for number in range(count + 1)]

    def begin_of(self, day: date) -> int:
        return int(datetime(day.year, day.month, day.day, tzinfo=self.zone).timestamp())

    def contains(self, at: int) -> bool:
        return self.time(at).year == self.number

    def time(self, at: int) -> datetime:
        return datetime.fromtimestamp(at, self.zone)


def parse_zone(name: str) -> ZoneInfo:
    """Find the time zone that has this name, such as `Europe/Berlin`. Raises Malformed."""
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError):
        raise Malformed("zone", name, "a time zone such as Europe/Berlin or UTC") from None


def days_of(year: Year, share: Share, source: Source, totals: Sequence[int]) -> list[EarnedDay]:
    """Return a row for each day with income. `totals` has the cumulative income at the start of
    each day in `Year.days`, in 10⁻⁶ dollars. For an unfinished year, the list is shorter."""
    return [
        EarnedDay(day, share, source, after - before)
        for day, before, after in zip(year.days(), totals, totals[1:], strict=False)
        if after > before
    ]
