"""Sums up a cluster's income in one status."""

from dataclasses import dataclass
from enum import StrEnum

from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.thresholds import STARTING_DAYS, WINDOW_HOURS
from rackstream.domain.types import DAY_HOURS, EPOCH_SECONDS


class State(StrEnum):
    STARTING = "starting"
    PAID = "paid"
    PREPAID = "prepaid"
    OVERDUE = "overdue"
    LOW = "low"
    NO_INCOME = "no-income"


@dataclass(frozen=True, slots=True, kw_only=True)
class IncomeStatus:
    """Times are Unix seconds. `paid_until` is exclusive, and lies ahead if the cluster is prepaid.
    Before the first payment, `unpaid_days` counts only days with work. `gaps` has the earlier
    epochs that were worked but never paid."""

    state: State
    unpaid_days: int
    paid_until: int | None = None
    expected_by: int | None = None
    overdue_days: int = 0
    gaps: tuple[range, ...] = ()
    is_rough: bool = False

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
        return IncomeStatus(state=state, unpaid_days=_days_of_work(ledger))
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
