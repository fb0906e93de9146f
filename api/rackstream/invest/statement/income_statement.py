"""A holder's income statement for a period: what was earned, and what was paid out.

Income is earned by the second, and paid out when it is claimed. The tables of earnings and payouts
therefore show the same money, and must not be added. A third table lists a borrower's interest.

Days begin at midnight in the holder's time zone. A day's income is the growth of the holder's total
earnings between two midnights. Each total is rounded down as in the contract, so the days add up to
the contract's total exactly.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime, timedelta
from enum import StrEnum
from typing import Final, Self
from zoneinfo import ZoneInfo

from rackstream.base.tables.zones import find_zone
from rackstream.domain.errors import InvalidInput, Malformed, OutOfRange
from rackstream.domain.formatting import ceil_cent, counted, floor_cent, nearest_cent
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.invest.portfolios.earnings import Source
from rackstream.invest.portfolios.holdings.movements import Movement
from rackstream.invest.portfolios.ledger import EntryKind, LedgerEntry
from rackstream.invest.portfolios.rates import DailyRates
from rackstream.invest.statement.cluster_months import Figures

FIRST_YEAR = 2020
LAST_YEAR = 9_998
MAX_DAYS = 20 * 366

Amounts = list[tuple[date, int]]
"""Amounts in 10⁻⁶ dollars, each with its day."""

_TRADE_TOTALS: Final = {
    EntryKind.PURCHASE: "Purchases",
    EntryKind.SALE: "Sales",
    EntryKind.SUBSCRIPTION: "Subscriptions",
    EntryKind.WITHDRAWAL: "Withdrawals",
    EntryKind.REFUND: "Refunds",
    EntryKind.LOAN: "Loans to clusters",
    EntryKind.SUPPORT: "Debt payments",
}
_INTEREST_PAID: Final = "Interest paid"
_CAPITAL_LOST: Final = "Capital lost"
_ROUNDINGS: Final = {_INTEREST_PAID: ceil_cent, _CAPITAL_LOST: nearest_cent}
"""All other totals are received, or are payments with a minus sign."""


def total_in_cents(label: str, amounts: Amounts) -> int:
    """Add up one of a statement's `income` or `capital`, and round it as its kind is."""
    rounded = _ROUNDINGS.get(label, floor_cent)
    return rounded(sum(usd6 for _, usd6 in amounts))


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

    @property
    def is_claim(self) -> bool:
        """Whether it pays out income that shares have earned."""
        return self.kind in (PaymentKind.INCOME, PaymentKind.ASSIGNED)


@dataclass(frozen=True, slots=True)
class Trade:
    """A dated trade of the holder: a purchase, sale, subscription, withdrawal, refund or loan."""

    at: datetime
    entry: LedgerEntry
    symbol: str = ""


@dataclass(frozen=True, slots=True)
class Transfer:
    """Shares that came or went without a price."""

    at: datetime
    share: Share
    movement: Movement


@dataclass(frozen=True, slots=True, kw_only=True)
class Balance:
    """A holding's shares and unclaimed income at both ends of the period, and their changes."""

    share: Share
    opening_units: int
    traded_units: int
    transferred_units: int
    opening_usd6: int
    earned_usd6: int
    claimed_usd6: int

    @property
    def closing_units(self) -> int:
        return self.opening_units + self.traded_units + self.transferred_units

    @property
    def closing_usd6(self) -> int:
        return self.opening_usd6 + self.earned_usd6 - self.claimed_usd6

    @property
    def is_empty(self) -> bool:
        """Whether it had no shares at either end of the period, and no income in it."""
        shares = self.opening_units, self.closing_units
        return not any((*shares, self.opening_usd6, self.earned_usd6))


@dataclass(frozen=True, slots=True)
class Loss:
    """Capital that a retired cluster did not return, or an advance for GPUs that never came."""

    day: date
    cluster_id: ClusterId
    kind: str
    amount_usd6: int


@dataclass(frozen=True, slots=True)
class MonthTotal:
    """The sums of one token's rows in a month, such as "2027-03"."""

    month: str
    share: Share
    earned_usd6: int
    income_paid_usd6: int
    other_paid_usd6: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterMonths:
    """A cluster's figures for one holder: by month, such as "2027-03", and for the whole period."""

    share: Share
    months: Mapping[str, Figures]
    total: Figures


@dataclass(frozen=True, slots=True)
class IncomeStatement:
    """A holder's income, payouts and trades in one period, as of block `block`.

    Attributes:
        year: The year of the first day.
        days: The first and the last day. The default is all of `year`.
        wallets: The holder's address, and those of lost wallets that it has replaced.
        block_at: The time of `block`.
        earned: The income earned, by day and then by cluster.
        paid: The payouts, oldest first.
        loan_wallets: The loan wallets that ever held the holder's shares.
        interest_paid: The interest on the holder's loans against shares, oldest first.
        rates: The exchange rates of a second currency, in which each amount is also shown.
        trades: The trades, oldest first, for computing a gain. Sales are also in `paid`.
        clusters: The clusters in which the holder had shares or income in the period.
        name: The holder's name, if the issuer's list has it.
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
    days: tuple[date, date] | None = None
    transfers: Sequence[Transfer] = ()
    balances: Sequence[Balance] = ()
    months: Sequence[MonthTotal] = ()
    losses: Sequence[Loss] = ()
    clusters: Sequence[ClusterMonths] = ()
    name: str = ""

    def named(self, names: Mapping[Address, str]) -> Self:
        """Add the holder's name. A list may still have it under a lost wallet."""
        known = (names[wallet] for wallet in self.wallets if wallet in names)
        return replace(self, name=next(known, ""))

    @property
    def period(self) -> Period:
        zone = ZoneInfo(self.zone)
        return Period(*self.days, zone) if self.days else Year(self.year, zone)

    @property
    def until(self) -> datetime:
        """The period's last second, or the block's time if the period is not over."""
        return min(self.period.time(self.period.seconds[-1]), self.block_at)

    @property
    def amounts(self) -> dict[str, Amounts]:
        """Map each table's title to the (day, amount) pairs of its rows."""
        return {
            "earned": [(row.day, row.amount_usd6) for row in self.earned],
            "paid out": [(row.at.date(), row.amount_usd6) for row in self.paid],
            "interest paid": [(row.at.date(), row.amount_usd6) for row in self.interest_paid],
            "trades": [(row.at.date(), row.entry.usd6) for row in self.trades],
            "losses": [(row.day, row.amount_usd6) for row in self.losses],
        }

    @property
    def income(self) -> dict[str, Amounts]:
        """The amounts behind each total of income, by label: earned, claimed, and any interest."""
        tables = self.amounts
        interest = {
            "Interest claimed": self._paid_as(PaymentKind.LOAN_INTEREST),
            _INTEREST_PAID: tables["interest paid"],
        }
        return {
            "Earned": tables["earned"],
            "Claimed": [(row.at.date(), row.amount_usd6) for row in self.paid if row.is_claim],
            **{label: amounts for label, amounts in interest.items() if amounts},
        }

    @property
    def capital(self) -> dict[str, Amounts]:
        """The amounts that are not income, by label. What was paid or lost is negative."""
        found = {
            label: [
                (row.at.date(), row.entry.usd6) for row in self.trades if row.entry.kind is kind
            ]
            for kind, label in _TRADE_TOTALS.items()
        }
        found["Principal repaid"] = self._paid_as(PaymentKind.LOAN_PRINCIPAL)
        found["Proceeds of GPUs"] = self._paid_as(PaymentKind.CAPITAL)
        found[_CAPITAL_LOST] = [(day, -usd6) for day, usd6 in self.amounts["losses"]]
        return {label: amounts for label, amounts in found.items() if amounts}

    def _paid_as(self, kind: PaymentKind) -> Amounts:
        return [(row.at.date(), row.amount_usd6) for row in self.paid if row.kind is kind]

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
    def claimed_usd6(self) -> int:
        return sum(payout.amount_usd6 for payout in self.paid if payout.is_claim)

    @property
    def to_stream_usd6(self) -> int:
        """The income that was paid in by the period's end, and is still to stream on the shares."""
        return sum(cluster.total.own_to_stream_usd6 for cluster in self.clusters)

    def traded_usd6(self, kind: EntryKind) -> int:
        return sum(trade.entry.usd6 for trade in self.trades if trade.entry.kind is kind)

    @property
    def lost_usd6(self) -> int:
        return sum(loss.amount_usd6 for loss in self.losses)

    @property
    def interest_paid_usd6(self) -> int:
        return sum(payout.amount_usd6 for payout in self.interest_paid)


@dataclass(frozen=True)
class Period:
    """The days from `first` to `last`, inclusive, in a time zone. Raises InvalidInput."""

    first: date
    last: date
    zone: ZoneInfo

    def __post_init__(self) -> None:
        _check_year(self.first.year)
        _check_year(self.last.year)
        if self.last < self.first:
            message = f"the last day, {self.last}, is before the first, {self.first}"
            raise InvalidInput(message, value=str(self.last), limit=str(self.first))
        if self._length > MAX_DAYS:
            raise OutOfRange("the number of days", self._length, 1, MAX_DAYS)

    @property
    def _length(self) -> int:
        return (self.last - self.first).days + 1

    @property
    def is_year(self) -> bool:
        year = self.first.year
        return (self.first, self.last) == (date(year, 1, 1), date(year, 12, 31))

    @property
    def name(self) -> str:
        return str(self.first.year) if self.is_year else f"{self.first} to {self.last}"

    @property
    def seconds(self) -> range:
        return range(self.begin_of(self.first), self.begin_of(self.last + timedelta(days=1)))

    def file_name(self, holder: Address, kind: str) -> str:
        return f"statement-{self.name.replace(' ', '-')}-{holder[:10]}.{kind}"

    def days(self) -> list[date]:
        """Return every day of the period, followed by the next day."""
        return [self.first + timedelta(days=number) for number in range(self._length + 1)]

    def month_starts(self) -> list[date]:
        """Return the period's first day in each month, followed by the day after the period."""
        first, *others, after = self.days()
        return [first, *(day for day in others if day.day == 1), after]

    def begin_of(self, day: date) -> int:
        return int(datetime(day.year, day.month, day.day, tzinfo=self.zone).timestamp())

    def contains(self, at: int) -> bool:
        return at in self.seconds

    def time(self, at: int) -> datetime:
        return datetime.fromtimestamp(at, self.zone)


class Year(Period):
    """A calendar year. Raises OutOfRange before FIRST_YEAR or after LAST_YEAR."""

    def __init__(self, number: int, zone: ZoneInfo) -> None:
        _check_year(number)
        super().__init__(date(number, 1, 1), date(number, 12, 31), zone)


def _check_year(number: int) -> None:
    if not FIRST_YEAR <= number <= LAST_YEAR:
        raise OutOfRange("year", number, FIRST_YEAR, LAST_YEAR)


def parse_period(year: int | None, first: str | None, last: str | None, zone: str) -> Period:
    """Choose a calendar year, or the days between two ISO dates. Raises InvalidInput."""
    if year is not None and not (first or last):
        return Year(year, parse_zone(zone))
    if year is None and first and last:
        return Period(
            _parse_day("first day", first), _parse_day("last day", last), parse_zone(zone)
        )
    raise InvalidInput("a statement needs either a year, or both a first and a last day")


def _parse_day(field: str, text: str) -> date:
    try:
        return date.fromisoformat(text.strip().removesuffix(" 00:00:00"))
    except ValueError:
        raise Malformed(field, text, "a date such as 2027-04-06") from None


def parse_zone(name: str) -> ZoneInfo:
    """Find the time zone that has this name, such as `Europe/Berlin`. Raises Malformed."""
    if zone := find_zone(name):
        return zone
    raise Malformed("zone", name, "a time zone such as Europe/Berlin or UTC")


def days_of(period: Period, share: Share, source: Source, totals: Sequence[int]) -> list[EarnedDay]:
    """Return a row for each day with income. `totals` has the cumulative income at the start of
    each day in `Period.days`, in 10⁻⁶ dollars. For an unfinished period, the list is shorter."""
    return [
        EarnedDay(day, share, source, after - before)
        for day, before, after in zip(period.days(), totals, totals[1:], strict=False)
        if after > before
    ]
