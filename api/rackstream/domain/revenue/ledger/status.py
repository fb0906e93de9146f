"""Sums up a cluster's income in one status."""

from dataclasses import dataclass
from enum import StrEnum

from rackstream.domain.revenue.ledger.awaited import Awaited
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.thresholds import STARTING_DAYS, WINDOW_HOURS
from rackstream.domain.types import DAY_HOURS, EPOCH_SECONDS, Address


class State(StrEnum):
    STARTING = "starting"
    PAID = "paid"
    PREPAID = "prepaid"
    OVERDUE = "overdue"
    LOW = "low"
    NO_INCOME = "no-income"


@dataclass(frozen=True, slots=True, kw_only=True)
class LateCustomer:
    """The customer whose payment is overdue. The chain knows it only by its payments.

    Attributes:
        sender: The account that sent its last payment. Often the operator passes payments on.
        per_day_usd6: Its usual rent.
        paid_until, due_at: The end of its paid period, and when its next payment was due.
        unreported_days: The days since `paid_until` that have no final reports.
    """

    sender: Address | None
    per_day_usd6: int
    paid_until: int
    due_at: int
    unreported_days: int


@dataclass(frozen=True, slots=True, kw_only=True)
class IncomeStatus:
    """Times are Unix seconds. `paid_until` is exclusive, and lies ahead if the cluster is prepaid.
    Before the first payment, `unpaid_days` counts only days with work. `gaps` has the earlier
    epochs that were worked but never paid. `is_tiny` says that money has arrived, but too little to
    count."""

    state: State
    unpaid_days: int
    paid_until: int | None = None
    expected_by: int | None = None
    overdue_days: int = 0
    gaps: tuple[range, ...] = ()
    is_rough: bool = False
    is_tiny: bool = False
    late: LateCustomer | None = None

    @property
    def is_warning(self) -> bool:
        return self.state in (State.OVERDUE, State.LOW, State.NO_INCOME)


def is_starting(ledger: Ledger) -> bool:
    return len(ledger.life) < STARTING_DAYS * DAY_HOURS


def income_status(ledger: Ledger, *, is_low: bool) -> IncomeStatus:
    """`is_low` is the income check's verdict."""
    now = ledger.life.stop
    if not ledger.has_income:
        state = State.STARTING if is_starting(ledger) and not is_low else State.NO_INCOME
        return IncomeStatus(
            state=state, unpaid_days=_days_of_work(ledger), is_tiny=bool(ledger.payments)
        )
    slowest = ledger.slowest
    overdue = ledger.overdue
    paid_until = min((slowest or ledger.earnings.entries[-1]).hours.stop, now)
    state = State.PAID
    if overdue:
        state = State.OVERDUE
    elif is_low:
        state = State.LOW
    elif paid_until == now and (prepaid_until := _prepaid_until(ledger)):
        state = State.PREPAID
        paid_until = prepaid_until
    unpaid_hours = set(range(max(paid_until, ledger.life.start), now)).union(*ledger.gaps)
    return IncomeStatus(
        state=state,
        unpaid_days=len(unpaid_hours) // DAY_HOURS,
        paid_until=paid_until * EPOCH_SECONDS,
        expected_by=slowest.deadline * EPOCH_SECONDS if slowest and not overdue else None,
        overdue_days=(now - overdue.due_in) // DAY_HOURS if overdue else 0,
        gaps=tuple(ledger.gaps),
        is_rough=ledger.is_rough,
        late=_late_customer(ledger, overdue) if overdue else None,
    )


def _late_customer(ledger: Ledger, overdue: Awaited) -> LateCustomer:
    arrived = [
        paid
        for paid in ledger.payments
        if not paid.is_automatic and (paid.prepaid_in or paid.epoch) == overdue.last_paid_in
    ]
    dated = [paid for paid in arrived if paid.period and paid.period.stop == overdue.hours.stop]
    senders = {paid.payer for paid in dated or arrived}
    unpaid = range(overdue.hours.stop, ledger.life.stop)
    return LateCustomer(
        sender=senders.pop() if len(senders) == 1 else None,
        per_day_usd6=int(overdue.rate * DAY_HOURS),
        paid_until=overdue.hours.stop * EPOCH_SECONDS,
        due_at=overdue.due_in * EPOCH_SECONDS,
        unreported_days=(len(unpaid) - len(ledger.work.reports(unpaid))) // DAY_HOURS,
    )


def _days_of_work(ledger: Ledger) -> int:
    """Count the days with work, but no more than the whole days since the cluster went live."""
    busy = (epoch for epoch, hour in ledger.measured.items() if hour.busy_gpu_seconds)
    days = {(epoch - ledger.life.start) // DAY_HOURS for epoch in busy}
    return min(len(days), len(ledger.life) // DAY_HOURS)


def _prepaid_until(ledger: Ledger) -> int | None:
    """Return the epoch up to which most of the revenue is paid in advance."""
    now = ledger.life.stop
    ahead = ledger.earnings.only(lambda entry: entry.hours.stop > now + DAY_HOURS)
    today = range(now, now + DAY_HOURS)
    rate = max(ledger.earnings.rate(ledger.life[-WINDOW_HOURS:]), ahead.rate(today))
    if 2 * ahead.rate(today) <= rate:
        return None
    ends = (entry.hours.stop for entry in ahead.entries)
    return next(end for end in ends if 2 * ahead.rate(range(end, end + 2 * DAY_HOURS)) < rate)
