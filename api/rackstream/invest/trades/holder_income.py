"""Measures what a cluster has recently paid its holders. The yield and expected income use it.

The income is what the waterfall assigned to holders in the last 30 days, or since the start of a
younger cluster. That misleads if payments are for other days than those on which they arrive: 30
days can contain no monthly invoice, or two, or a year's rent. The income is then accrued instead:
the ledger's estimate for 30 days, less running costs, loan payments and the reserve's part.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from math import ceil
from typing import Final

from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.views import Block, ClusterStatus
from rackstream.domain.revenue.ledger.ledger import Estimate
from rackstream.domain.revenue.ledger.thresholds import WINDOW_HOURS
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import BPS, DAY_HOURS, DAY_SECONDS, EPOCH_SECONDS
from rackstream.finance.loans.reader.cache import LoanCache
from rackstream.finance.loans.reader.loans import LoansReading
from rackstream.own.clusters.outlook import cost_terms
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading
from rackstream.own.income.sources import Payers

PERIOD_SECONDS: Final = WINDOW_HOURS * EPOCH_SECONDS

_TOLERANCE_BPS: Final = 100
"""Income is accrued if earnings and payments differ by more than this part of the earnings."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HolderIncome:
    """The income of all holders in the `seconds` before the Unix time `until`.

    Attributes:
        lasting_usd6: The part that counts for the yield: without related parties and prepayments.
        last_paid_at: If the income is accrued, the hour of the latest payment from outside.
        is_rough: Whether it is accrued from payments that do not state their periods.
    """

    usd6: int
    lasting_usd6: int
    seconds: int
    until: int
    last_paid_at: int | None = None
    is_rough: bool = False

    @property
    def per_day_usd6(self) -> int | None:
        """The expected income per day, rounded down. None in a cluster's first day of income."""
        if self.seconds < DAY_SECONDS:
            return None if self.usd6 else 0
        return self.usd6 * DAY_SECONDS // self.seconds

    def for_at_most(self, seconds: int) -> HolderIncome:
        """Scale the accrued amounts down to a younger cluster's age."""
        seconds = min(seconds, self.seconds)
        return replace(
            self,
            usd6=self.usd6 * seconds // self.seconds,
            lasting_usd6=self.lasting_usd6 * seconds // self.seconds,
            seconds=seconds,
        )


def operating_seconds(cluster: ClusterReading, now: int) -> int:
    """Return the seconds since the cluster went live; 0 if it is not yet live or is retired."""
    if not _is_operating(cluster):
        return 0
    return max(now - cluster.registered.first_epoch * EPOCH_SECONDS, 0)


def _is_operating(cluster: ClusterReading) -> bool:
    return cluster.registered.status in (ClusterStatus.LIVE, ClusterStatus.SUSPENDED)


async def read_holder_income(
    reading: BlockReader, cluster: ClusterReading, payers: Payers | None, loans: LoanCache | None
) -> HolderIncome | None:
    """Read the holders' recent income. It is unknown without `payers`. After the first 30 days, it
    is also unknown without `loans`, or if the node omits distributions."""
    now = reading.block.time
    if not _is_operating(cluster):
        return HolderIncome(usd6=0, lasting_usd6=0, seconds=0, until=now)
    if payers is None:
        return None
    income = payers.income
    age = operating_seconds(cluster, now)
    usd6 = cluster.income.holders_assigned
    has_excess_cash = income.direct_usd6 > income.direct_rate_usd6 or income.one_off_usd6 > 0
    if age > PERIOD_SECONDS or (has_excess_cash and loans and payers.ledger.estimate):
        if loans is None:
            return None
        try:
            assigned = await _recently_assigned(loans.distributions(cluster.id), reading.block)
        except MissingEvents:
            return None
        usd6 = assigned["holdersUsd6"]
        estimate = payers.ledger.estimate
        if estimate and not _is_cash_typical(payers, estimate):
            debts = await loans.loans(reading, cluster.id)
            lenders_usd6 = _debt_service_up(debts, now) if debts else assigned["tranchesUsd6"]
            month = _accrued(cluster, payers, estimate, lenders_usd6=lenders_usd6)
            return month.for_at_most(age)
    return HolderIncome(
        usd6=max(usd6 - income.one_off_usd6, 0),
        lasting_usd6=max(usd6 - income.excluded_usd6, 0),
        seconds=min(age, PERIOD_SECONDS),
        until=now,
    )


def _is_cash_typical(payers: Payers, estimate: Estimate) -> bool:
    """Whether the cash of the last 30 days is what these days have earned."""
    income = payers.income
    gap_usd6 = abs(income.direct_usd6 - income.direct_rate_usd6) + abs(income.lease_gap_usd6)
    is_current = payers.ledger.life.stop - estimate.hours.stop <= 2 * DAY_HOURS
    return is_current and gap_usd6 * BPS <= estimate.rate * WINDOW_HOURS * _TOLERANCE_BPS


async def _recently_assigned(distributions: FollowedEvents, block: Block) -> Counter[str]:
    """Sum the fields of the last 30 days' distributions. The period begins on the hour, so that it
    has 30 daily payments even if their seconds vary."""
    sums = Counter[str]()
    for event in reversed(await distributions.until(block.number)):
        if epoch_at(await distributions.time_of(event)) <= epoch_at(block.time) - WINDOW_HOURS:
            break
        sums.update(event.fields)
    return sums


def _debt_service_up(debts: LoansReading, now: int) -> int:
    """Return what lenders can take of 30 days' income: their instalments, and in a default their
    arrears. A cash sweep takes the whole debt."""
    usd6 = 0
    for loan in debts.loans:
        service = loan.service
        start = max(now - PERIOD_SECONDS, service.starts_at)
        due = service.due_up(start, start + PERIOD_SECONDS)
        if loan.is_in_default:
            due += loan.debt_usd6 - service.scheduled_down(now)
        usd6 += loan.debt_usd6 if loan.state.is_swept else min(due, loan.debt_usd6)
    return usd6


def _accrued(
    cluster: ClusterReading,
    payers: Payers,
    estimate: Estimate,
    *,
    lenders_usd6: int,
) -> HolderIncome:
    income = payers.income
    spec = cluster.spec
    reserve_usd6 = cluster.income.reserve_assigned - cluster.income.reserve_drawn
    room_usd6 = max(spec.reserve_target_usd6 - reserve_usd6, 0)

    def after_reserve(usd6: int) -> int:
        return max(usd6 - min(usd6 * spec.reserve_share_bps // BPS, room_usd6), 0)

    cost_usd6 = _running_cost_up(cluster, payers.ledger.work.reports(estimate.work_hours))
    surplus_usd6 = int(estimate.rate * WINDOW_HOURS) - cost_usd6 - lenders_usd6
    last_paid = max((entry.paid_in for entry in payers.ledger.outside.entries), default=None)
    return HolderIncome(
        usd6=after_reserve(surplus_usd6 + income.related_usd6),
        lasting_usd6=after_reserve(surplus_usd6),
        seconds=PERIOD_SECONDS,
        until=estimate.hours.stop * EPOCH_SECONDS,
        last_paid_at=last_paid and last_paid * EPOCH_SECONDS,
        is_rough=payers.ledger.is_rough,
    )


def _running_cost_up(cluster: ClusterReading, hours: Sequence[ClusterFigures]) -> int:
    """Compute the cost of 30 days that are like these hours, at today's terms."""
    terms = cost_terms(cluster.spec)
    if not hours:
        return ceil(terms.max_cost(PERIOD_SECONDS))
    energy_wh = sum(hour.energy_wh for hour in hours)
    gpu_seconds = sum(hour.available_gpu_seconds for hour in hours)
    return ceil(terms.cost(len(hours), energy_wh, gpu_seconds) * WINDOW_HOURS / len(hours))
