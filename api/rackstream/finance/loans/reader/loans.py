"""Reads the loans of clusters that have a Vehicle, and how well they are covered."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from rackstream.chain.contracts import At, totals
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, Cluster, ClusterSpec, ClusterStatus
from rackstream.domain.errors import ChainError
from rackstream.domain.revenue.debt_service import (
    PERIOD_SECONDS,
    DebtService,
    coverage_down,
    hardware_value_down,
    loan_to_value_up,
)
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId, Epoch
from rackstream.finance.loans.contract import MIN_DEFAULT_USD6, Facility, LendingLimit, LoanState
from rackstream.finance.loans.usual_wait import (
    MAX_WAIT_SECONDS,
    RHYTHM_SECONDS,
    can_be_monthly,
    usual_wait_seconds,
)
from rackstream.finance.offerings.contract import (
    Financing,
    Hardware,
    Vehicle,
    first_block,
    offered_by,
)
from rackstream.finance.offerings.reader.offerings import OfferingReader
from rackstream.finance.offerings.terms import Term
from rackstream.own.clusters.spec_changes import Change, scheduled
from rackstream.own.platform.known_issues import blocks_everywhere

_INDEX_FRACTION_BITS: Final = 72
"""The number of fractional bits in a lender's earnings. Mirrors Facility.INDEX_FRACTION_BITS."""

_MIN_SECONDS: Final = DAY_SECONDS
"""The shortest period for which the debt service coverage ratio is computed."""


@dataclass(frozen=True, slots=True)
class LoanReading:
    """One loan's state at a block.

    `assigned_usd6` is the total that the waterfall has paid towards the loan. `next_due_usd6` is
    the amount still to be paid by the Unix time `next_due_at`. Both are 0 if no further payment is
    due.
    """

    address: Address
    name: str
    state: LoanState
    service: DebtService
    debt_usd6: int
    late_seconds: int
    is_in_default: bool
    lendable_usd6: int
    limit: LendingLimit
    min_deposit_usd6: int
    assigned_usd6: int
    next_due_at: int
    next_due_usd6: int
    agent_stake_usd6: int
    arrears_usd6: int
    """The debt above what the schedule allows now."""

    @property
    def claim_usd6(self) -> int:
        """The most that this loan would take from a distribution now."""
        return self.debt_usd6 if self.state.is_swept else self.arrears_usd6

    @property
    def paid_usd6(self) -> int:
        """The total paid to the lenders so far, by the waterfall and by others."""
        return self.assigned_usd6 + self.state.repaid_usd6

    @property
    def unbooked_usd6(self) -> int:
        """Distributed income that the loan has not booked. Until then, it saves no interest."""
        return max(self.assigned_usd6 - self.state.booked_usd6, 0)

    @property
    def unpaid_principal_usd6(self) -> int:
        return min(self.state.principal_usd6, self.debt_usd6)

    @property
    def late_days(self) -> int:
        """How late the loan is, in whole days. Less than a day is normal: interest falls due every
        second, but is paid only when income is distributed. A debt that is too small to be enforced
        is never late."""
        return self.late_seconds // DAY_SECONDS if self.debt_usd6 >= MIN_DEFAULT_USD6 else 0


@dataclass(frozen=True, slots=True)
class Coverage:
    """A cluster's earnings and the loan payments due in a period. Times are in Unix seconds."""

    since: int
    until: int
    earned_usd6: int
    due_usd6: int

    @property
    def ratio_bps(self) -> int | None:
        """The debt service coverage ratio (DSCR), in basis points."""
        return coverage_down(self.earned_usd6, self.due_usd6)

    @property
    def is_full_period(self) -> bool:
        """Whether the figures span 30 days. The minimum coverage ratio is checked only if they
        do."""
        return self.until - self.since >= PERIOD_SECONDS


@dataclass(frozen=True, slots=True)
class OldRisks:
    """Risks for the lenders of a Vehicle before release 0.4.0.

    Attributes:
        change: A scheduled, non-routine change of the cluster's specification. Such a Vehicle still
            takes lenders' deposits while the change is pending.
        lost_agents: The loans whose lenders' agent is a blocked wallet that was not replaced yet.
    """

    change: Change | None
    lost_agents: frozenset[Address]


class Lapsed(NamedTuple):
    """Loan money that the supplier was owed until the lending ended, and that nobody lent."""

    until: int
    usd6: int


@dataclass(frozen=True, slots=True)
class LoansReading:
    """A cluster's loans by seniority. `value_usd6` is the accepted GPUs' depreciated value.

    `coverage` is None until a day after the first loan's repayment schedule has started, or if the
    node `omits_distributions`.
    `old_risks` is None for Vehicles of release 0.4.0 or later.
    """

    cluster_id: ClusterId
    vehicle: Address
    hardware: Hardware
    financing: Financing
    value_usd6: int
    loans: tuple[LoanReading, ...]
    coverage: Coverage | None
    omits_distributions: bool
    old_risks: OldRisks | None
    promises: tuple[Term, ...]
    undrawn_usd6: int
    """The loan money that the supplier is still owed for accepted GPUs."""
    lapsed: tuple[Lapsed, ...]
    is_retired: bool
    awaits_income: bool
    """Whether the loans are behind only by the cluster's usual wait for income."""

    @property
    def why_no_coverage(self) -> str:
        if self.omits_distributions:
            return "unknown: the node omits events"
        return "known a day after repayment begins"

    @property
    def is_in_default(self) -> bool:
        return any(loan.is_in_default for loan in self.loans)

    @property
    def overdue_usd6(self) -> int:
        """The arrears of the loans that are at least a day late. The DSCR does not count them."""
        return sum(loan.arrears_usd6 for loan in self.loans if loan.late_days)

    @property
    def unfinanced_usd6(self) -> int:
        """The part of all planned GPUs' price that neither shares nor loans have raised."""
        raised_usd6 = self.financing.shares_sold_usd6 + self.financing.lent_usd6
        return self.hardware.price_paid_usd6 - raised_usd6

    @property
    def claims_usd6(self) -> int:
        """The most that the loans would take from a distribution now."""
        return sum(loan.claim_usd6 for loan in self.loans)

    @property
    def debts_usd6(self) -> dict[Address, int]:
        return {loan.address: loan.debt_usd6 for loan in self.loans}

    @property
    def loan_to_value_bps(self) -> int | None:
        """The total debt divided by the GPUs' value, in basis points. None without GPUs."""
        if self.is_retired:
            return None
        return loan_to_value_up(self.financing.debt_usd6, self.value_usd6)


class LoanReader:
    """Reads the loans of offered clusters. There are none without an Offering contract."""

    def __init__(self, platform: Platform) -> None:
        self._registry = platform.registry
        self._waterfall = platform.waterfall
        self._platform = platform
        self._offerings = OfferingReader(platform)
        self._start = first_block(platform)
        self._opened: dict[Address, FollowedEvents] = {}
        self._distributed: dict[ClusterId, FollowedEvents] = {}

    async def facilities(self, cluster_id: ClusterId, block: int) -> tuple[Facility, ...]:
        """List a cluster's loan contracts, the most senior first, including unopened ones."""
        vehicle = await offered_by(self._platform, cluster_id, block)
        if vehicle is None:
            return ()
        found = await vehicle.facilities(block=block)
        return tuple(Facility(self._platform.client, address) for address in found)

    async def read(self, cluster_id: ClusterId, block: Block) -> LoansReading | None:
        """Read a cluster's loans. Returns None if it has no Vehicle."""
        at = block.number
        vehicle = await offered_by(self._platform, cluster_id, at)
        if vehicle is None:
            return None
        addresses, hardware, financing, cluster, (spec, _), tranches = await asyncio.gather(
            vehicle.facilities(block=at),
            vehicle.hardware(block=at),
            vehicle.financing(block=at),
            self._registry.cluster(cluster_id, block=at),
            self._registry.spec_at(cluster_id, epoch_at(block.time), block=at),
            self._waterfall.tranches(cluster_id, block=at),
        )
        assigned = {tranche.address: tranche.assigned_usd6 for tranche in tranches}
        loans = tuple(
            await asyncio.gather(
                *(self._read_loan(loan, assigned.get(loan, 0), block) for loan in addresses)
            )
        )
        accepted = min(hardware.accepted_gpus, spec.gpu_count)
        # The same calculation as `Collateral.lendableDown`.
        unsold = hardware.price_paid_usd6 - financing.shares_sold_usd6
        unpaid = unsold * accepted // (hardware.planned_gpus or 1) - financing.lent_usd6
        has_vote, promises = await self._offerings.rules(vehicle, at)
        coverage = None
        omits_distributions = False
        awaits_income = False
        is_retired = cluster.status is ClusterStatus.RETIRED
        try:
            coverage = await self._coverage(cluster_id, loans, block)
            late_seconds = max((loan.late_seconds for loan in loans), default=0)
            if DAY_SECONDS <= late_seconds < MAX_WAIT_SECONDS and not is_retired:
                awaits_income = await self._awaits_income(cluster_id, cluster, block)
        except totals.MissingEvents:
            # Claims, repayments and warnings of a default need the rest of this reading.
            omits_distributions = True
        undrawn_usd6, lapsed = await self._undrawn(vehicle, loans, max(unpaid, 0), block.time)
        return LoansReading(
            cluster_id=cluster_id,
            vehicle=vehicle.address,
            hardware=hardware,
            financing=financing,
            value_usd6=depreciated_down(cluster, spec, hardware, block.time),
            loans=loans,
            coverage=coverage,
            omits_distributions=omits_distributions,
            old_risks=None if has_vote else await self._old_risks(cluster_id, hardware, loans, at),
            promises=promises.lenders,
            is_retired=is_retired,
            awaits_income=awaits_income,
            undrawn_usd6=undrawn_usd6,
            lapsed=lapsed,
        )

    async def _undrawn(
        self, vehicle: Vehicle, loans: Sequence[LoanReading], unpaid_usd6: int, now: int
    ) -> tuple[int, tuple[Lapsed, ...]]:
        """Return how much of the unpaid hardware can still be lent, and how much could be until a
        loan closed. Loans that are reserved for refinancing do not count."""
        limits = await self._offerings.loan_limits(vehicle.address)
        lendable_usd6 = 0
        closed = []
        for loan in (loan for loan in loans if not limits[loan.address].is_spare):
            state = loan.state
            room_usd6 = state.terms.principal_usd6 - state.lent_usd6
            if now < state.starts_at:
                lendable_usd6 += room_usd6
            elif not state.lent_usd6:
                lendable_usd6 += limits[loan.address].principal_usd6
            else:
                closed.append(Lapsed(state.starts_at, room_usd6))
        undrawn_usd6 = min(unpaid_usd6, lendable_usd6)
        left_usd6 = unpaid_usd6 - undrawn_usd6
        lapsed = []
        for until, room_usd6 in sorted(closed, reverse=True):
            if usd6 := min(left_usd6, room_usd6):
                lapsed.append(Lapsed(until, usd6))
                left_usd6 -= usd6
        return undrawn_usd6, tuple(lapsed)

    async def _old_risks(
        self, cluster_id: ClusterId, hardware: Hardware, loans: tuple[LoanReading, ...], at: int
    ) -> OldRisks:
        if change := await scheduled(self._platform, cluster_id, at):
            charter = (await self._offerings.constitution(cluster_id, at)).fields["charter"]
            ceilings = {
                "gpuCount": hardware.planned_gpus,
                "tariffUsd6PerKwh": charter.maxTariffUsd6PerKwh,
                "contractedRateUsd6PerGpuHour": charter.maxContractedRateUsd6PerGpuHour,
            }
            change = None if change.is_routine(ceilings) else change
        lost_agents = [
            loan.address
            for loan in loans
            if blocks_everywhere(self._platform)
            and (loan.debt_usd6 or loan.limit is not LendingLimit.CLOSED)
            and not await self._platform.identity.read("canSend", loan.state.terms.agent, block=at)
        ]
        return OldRisks(change, frozenset(lost_agents))

    async def _read_loan(self, address: Address, assigned_usd6: int, block: Block) -> LoanReading:
        facility = Facility(self._platform.client, address)
        at = block.number
        name, state, debt, is_in_default, (lendable, limit), table = await asyncio.gather(
            facility.name(block=at),
            facility.loan(block=at),
            facility.debt_usd6(block=at),
            facility.is_in_default(block=at),
            facility.lendable(block=at),
            self._table_of(facility, at),
        )
        if state.terms.lend_until and not table:
            table = await self._omitted_table_of(facility, at)
        service = DebtService(state.lent_usd6, state.terms.rate_bps, state.starts_at, table)
        next_due_at = next(
            (part.due_at for part in service.instalments() if part.due_at > block.time), 0
        )
        next_due = 0
        if state.lent_usd6 and next_due_at:
            due = await facility.service_due_usd6(next_due_at, block=at)
            next_due = max(due - assigned_usd6, 0)
        min_deposit = 0 if state.lent_usd6 else await facility.min_mint(block=at)
        agent_stake = 0
        if debt:
            agent_shares, supply = await asyncio.gather(
                facility.balance_of(state.terms.agent, block=at),
                facility.read("totalSupply", block=at),
            )
            # The vault's own conversion would still count income that is assigned, but not booked.
            agent_stake = debt * agent_shares // supply if supply else 0
        return LoanReading(
            address=address,
            name=name,
            state=state,
            service=service,
            debt_usd6=debt,
            late_seconds=service.late_seconds(debt, block.time),
            is_in_default=is_in_default,
            lendable_usd6=lendable,
            limit=limit,
            min_deposit_usd6=min_deposit,
            assigned_usd6=assigned_usd6,
            next_due_at=next_due_at if next_due else 0,
            next_due_usd6=next_due,
            agent_stake_usd6=agent_stake,
            arrears_usd6=max(debt - service.scheduled_down(block.time), 0),
        )

    async def _table_of(self, facility: Facility, at: int) -> tuple[int, ...]:
        """Read a loan's repayment schedule from its events. Empty if the loan was never opened."""
        events = self._opened.setdefault(
            facility.address, FollowedEvents(facility, ["LoanOpened"], self._start)
        )
        found = await events.until(at)
        return tuple(found[-1].fields["table"]) if found else ()

    async def _omitted_table_of(self, facility: Facility, at: int) -> tuple[int, ...]:
        """Ask again for the schedule of an open loan. Raises ChainError if it is still missing."""
        await self._opened[facility.address].read_again()
        if table := await self._table_of(facility, at):
            return table
        raise ChainError(
            f"the RPC node did not return the schedule of the loan {facility.address}: try"
            f" another node",
            value=facility.address,
        )

    async def _coverage(
        self, cluster_id: ClusterId, loans: tuple[LoanReading, ...], block: Block
    ) -> Coverage | None:
        now = block.time
        services = [loan.service for loan in loans if loan.debt_usd6]
        first_start = min((service.starts_at for service in services), default=now)
        addresses = {loan.address for loan in loans}
        # Income from before a refinancing paid the old loan, whose instalments no longer count.
        refinanced_at = (
            loan.service.starts_at
            for loan in loans
            if loan.debt_usd6 and loan.state.terms.payee in addresses
        )
        since = max(first_start, now - PERIOD_SECONDS, *(at for at in refinanced_at if at <= now))
        if now - since < _MIN_SECONDS:
            return None
        due = sum(
            service.due_up(max(since, service.starts_at), max(now, service.starts_at))
            for service in services
        )
        return Coverage(since, now, await self.earned_usd6(cluster_id, since, block), due)

    async def _awaits_income(self, cluster_id: ClusterId, cluster: Cluster, block: Block) -> bool:
        """Whether the last surplus is more recent than the cluster's usual wait for one."""
        surpluses = await self._recent_payments(cluster_id, block, "reserveUsd6", "holdersUsd6")
        if not surpluses:
            # The first month's invoices may have come in part, or not at all.
            paid = await self._recent_payments(cluster_id, block, "operatorUsd6", "tranchesUsd6")
            return can_be_monthly(paid)
        live_at = epoch_start(Epoch(cluster.first_epoch))
        return block.time - surpluses[0] < usual_wait_seconds(surpluses, live_at)

    async def _recent_payments(self, cluster_id: ClusterId, block: Block, *parts: str) -> list[int]:
        """Find the times of the last distributions that had any of these parts, newest first."""
        followed = self.distributions(cluster_id)
        times: list[int] = []
        for event in reversed(await followed.until(block.number)):
            if any(event.fields[part] for part in parts):
                times.append(await followed.time_of(event))
                if times[-1] < times[0] - RHYTHM_SECONDS:
                    break
        return times

    def distributions(self, cluster_id: ClusterId) -> FollowedEvents:
        """Follow a cluster's `IncomeDistributed` events."""
        return self._distributed.setdefault(
            cluster_id, FollowedEvents.of(totals.distributions(self._platform, cluster_id))
        )

    async def earned_usd6(self, cluster_id: ClusterId, since: int, block: Block) -> int:
        """Sum the income distributed after the Unix time `since`, net of running cost."""
        events = self.distributions(cluster_id)
        earned = 0
        for event in reversed(await events.until(block.number)):
            if await events.time_of(event) < since:
                break
            earned += totals.after_costs_usd6(event)
        return earned


def depreciated_down(
    cluster: Cluster, spec: ClusterSpec, hardware: Hardware | None, time: int
) -> int:
    """Return the hardware's book value at a Unix time. `hardware` is None without an offering."""
    first = cluster.first_epoch
    return hardware_value_down(
        (hardware or spec).price_paid_usd6,
        # GPUs can have been removed since the test.
        accepted=min(hardware.accepted_gpus, spec.gpu_count) if hardware else 1,
        planned=hardware.planned_gpus if hardware else 1,
        age_seconds=time - epoch_start(Epoch(first)) if first else 0,
        life_seconds=spec.depreciation_life_seconds,
    )


async def read_loans(platform: Platform, cluster_id: int, block: Block) -> LoansReading | None:
    return await LoanReader(platform).read(ClusterId(cluster_id), block)


async def read_all_loans(
    platform: Platform, block: Block
) -> tuple[list[LoansReading], dict[int, str]]:
    """Read the loans of all clusters. Also returns an error message for each unreadable cluster."""
    readings = []
    failures = {}
    for cluster_id in range(1, await platform.registry.cluster_count(block=block.number) + 1):
        try:
            if reading := await read_loans(platform, cluster_id, block):
                readings.append(reading)
        except ChainError as error:
            failures[cluster_id] = error.message
    return readings, failures


@dataclass(frozen=True, slots=True)
class LentReading:
    """One lender's part of a loan's debt and repayments. `unbooked_usd6` is income that the loan
    has not yet divided among its lenders. This lender's part of that income is already included in
    `claimable_usd6`."""

    cluster_id: ClusterId
    loan: Address
    lender: Address
    name: str
    owed_usd6: int
    claimable_usd6: int
    claimed_usd6: int
    vault_shares: int
    unbooked_usd6: int


async def read_lent(
    platform: Platform, cluster_id: ClusterId, loan: Address, lender: Address, at: At
) -> LentReading:
    facility = Facility(platform.client, loan)
    (shares, supply, earned, claimed), state, tranches, name = await asyncio.gather(
        asyncio.gather(
            facility.balance_of(lender, block=at),
            facility.read("totalSupply", block=at),
            facility.read("earned", lender, block=at),
            facility.claimed_usd6(lender, block=at),
        ),
        facility.loan(block=at),
        platform.waterfall.tranches(cluster_id, block=at),
        facility.name(block=at),
    )
    assigned = sum(tranche.assigned_usd6 for tranche in tranches if tranche.address == loan)
    if unbooked := max(assigned - state.booked_usd6, 0):
        # The same calculation as `Facility._divide`.
        earned += shares * (((unbooked << _INDEX_FRACTION_BITS) + state.remainder) // supply)
        # The vault's own conversion would count that income as still owed.
        owed = await facility.debt_usd6(block=at) * shares // supply
    else:
        owed = await facility.owed_usd6(shares, block=at)
    claimable = earned >> _INDEX_FRACTION_BITS
    return LentReading(
        cluster_id=cluster_id,
        loan=loan,
        lender=lender,
        name=name,
        owed_usd6=owed,
        claimable_usd6=claimable,
        claimed_usd6=claimed,
        vault_shares=shares,
        unbooked_usd6=unbooked,
    )
