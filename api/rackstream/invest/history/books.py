"""Replays a cluster's money events, to give its debt, shares and book value at any past time.

Times are Unix seconds. A figure at a time includes the events of that second.
"""

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from itertools import accumulate, groupby
from typing import Final, NamedTuple

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import ZERO_ADDRESS, DecodedEvent, totals
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterSpec
from rackstream.domain.revenue.balance_sheet import AccruedIncome, BalanceSheet
from rackstream.domain.revenue.debt_replay import DebtReplay
from rackstream.domain.revenue.debt_service import first_floor_up
from rackstream.domain.revenue.ledger.accruals import Accruals
from rackstream.domain.revenue.ledger.thresholds import CYCLE_HOURS, MEMORY_DAYS
from rackstream.domain.revenue.outside_income import is_arrears
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.types import DAY_HOURS, DAY_SECONDS, Address, ClusterId, Epoch
from rackstream.finance.loans.contract import Facility
from rackstream.finance.loans.reader.loans import LoanReading, LoansReading, depreciated_down
from rackstream.invest.history.dated import Dated, count_until, in_periods, sum_of
from rackstream.invest.history.past_income import PastIncome
from rackstream.invest.notices.accrued import deductions_of
from rackstream.invest.notices.reader import NoticeReader
from rackstream.kit.caches import BLOCKS_KEPT, cached
from rackstream.own.clusters.governance import governance_of
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading
from rackstream.own.clusters.reader.registry import find_vehicle

_PARALLEL: Final = 8


class Sale(NamedTuple):
    """Where the price of a cluster's GPUs went.

    Attributes:
        proceeds: The holders' part.
        seller: The contract that repaid the lenders.
        arrears: The part that paid the operator's unpaid costs. It goes through the waterfall.
    """

    proceeds: Sequence[Dated] = ()
    seller: Address | None = None
    arrears: Sequence[Dated] = ()


@dataclass(frozen=True, kw_only=True)
class Books:
    """A cluster's money events until `now`, oldest first. `debts` has each loan's events."""

    now: int
    cluster: ClusterReading
    loans: LoansReading | None
    distributions: Sequence[Dated]
    transfers: Sequence[Dated]
    reserve_draws: Sequence[Dated]
    debts: Sequence[tuple[LoanReading, Sequence[Dated]]]

    def supply_at(self, time: int) -> int:
        return self._supplies[count_until(self.transfers, time)]

    @cached_property
    def _supplies(self) -> list[int]:
        return [0, *accumulate(_issued(event) for _, event in self.transfers)]

    def debts_up(self, times: Sequence[int]) -> list[int]:
        """Return the principal and interest owed at each of the ascending times."""
        return [sum(debts) for debts in self._debts_by_loan(times)]

    def _debts_by_loan(self, times: Sequence[int]) -> Iterator[list[int]]:
        """Income reduces the debts when it is assigned, which can be before a loan books it. Until
        then, it counts for the most senior loan."""
        assigned = accumulate(
            sum_of(period, "tranchesUsd6") for period in in_periods(self.distributions, times)
        )
        replays = [_owed_and_booked(loan, events, times) for loan, events in self.debts]
        for assigned_usd6 in assigned:
            loans = [next(replay) for replay in replays]
            unbooked_usd6 = assigned_usd6 - sum(booked for _, booked in loans)
            debts = []
            for owed_usd6, _ in loans:
                debts.append(max(owed_usd6 - unbooked_usd6, 0))
                unbooked_usd6 = max(unbooked_usd6 - owed_usd6, 0)
            yield debts

    def balance_sheets(
        self, times: Sequence[int], specs: Sequence[ClusterSpec], income: PastIncome | None = None
    ) -> Iterator[BalanceSheet]:
        """Yield the balance sheet at each of the ascending times, given the specification then.

        Past auctions are not replayed: a forced sale counts at the first auction's floor.
        """
        cluster = self.cluster.registered
        hardware = self.loans.hardware if self.loans else None
        reserve_usd6 = 0
        for time, spec, debts_usd6, distributed, drawn in zip(
            times,
            specs,
            self._debts_by_loan(times),
            in_periods(self.distributions, times),
            in_periods(self.reserve_draws, times),
            strict=True,
        ):
            if 0 < cluster.last_epoch < epoch_at(time):
                yield BalanceSheet(hardware_usd6=0, debts_usd6=debts_usd6, forced_sale_usd6=0)
                continue
            reserve_usd6 += sum_of(distributed, "reserveUsd6") - sum_of(drawn, "amountUsd6")
            hardware_usd6 = depreciated_down(cluster, spec, hardware, time)
            floor_usd6 = first_floor_up(hardware_usd6, (hardware or spec).price_paid_usd6)
            is_in_default = any(
                loan.service.late_seconds(debt_usd6, time) > loan.state.terms.grace_seconds
                for (loan, _), debt_usd6 in zip(self.debts, debts_usd6, strict=True)
            )
            costs_usd6 = self._unpaid_costs_usd6(time)
            accrued = AccruedIncome()
            if income is not None:
                deductions = deductions_of(
                    spec,
                    costs_usd6=costs_usd6,
                    lenders_usd6=self._arrears_usd6(debts_usd6, time),
                    reserve_usd6=reserve_usd6,
                )
                accrued = income.at(time, deductions)
            yield BalanceSheet(
                hardware_usd6=hardware_usd6,
                reserve_usd6=reserve_usd6,
                debts_usd6=debts_usd6,
                undrawn_usd6=self._undrawn_usd6(time),
                unpaid_costs_usd6=costs_usd6,
                accrued=accrued,
                supply=self.supply_at(time),
                time=time,
                live_since=epoch_start(Epoch(cluster.first_epoch)),
                forced_sale_usd6=floor_usd6 if is_in_default else None,
            )

    def defaults(self, until: int) -> Iterator[range]:
        """Yield the Unix times during which a loan was in default, to the day."""
        if not self._payouts:
            return
        first = min(time for time, _ in self._payouts)
        first_day_end = (first // DAY_SECONDS + 1) * DAY_SECONDS - 1
        times = [*range(first_day_end, until, DAY_SECONDS), until]
        sheets = self.balance_sheets(times, [self.cluster.spec] * len(times))
        days = zip(times, sheets, strict=True)
        for is_in_default, run in groupby(days, lambda day: day[1].is_in_default):
            if is_in_default:
                seen = [time for time, _ in run]
                yield range(seen[0], seen[-1] + 1)

    def _arrears_usd6(self, debts_usd6: Sequence[int], time: int) -> int:
        """Add up the debt above what each loan's schedule allowed."""
        return sum(
            max(debt_usd6 - loan.service.scheduled_down(time), 0)
            for (loan, _), debt_usd6 in zip(self.debts, debts_usd6, strict=True)
        )

    def _unpaid_costs_usd6(self, time: int) -> int:
        """Only distributions record the unpaid running costs, so interpolate between them."""
        index = count_until(self.distributions, time)
        start: int = epoch_start(Epoch(self.cluster.registered.first_epoch))
        start_usd6 = 0
        if index:
            start, previous = self.distributions[index - 1]
            start_usd6 = previous.fields["shortfallUsd6"]
        if time <= start:
            return start_usd6
        end = max(self.now, time)
        end_usd6 = self.cluster.income.unpaid_costs
        if index < len(self.distributions):
            end, following = self.distributions[index]
            end_usd6 = max(following.fields["operatorUsd6"] + following.fields["shortfallUsd6"], 0)
        return start_usd6 + (end_usd6 - start_usd6) * (time - start) // (end - start)

    def _undrawn_usd6(self, time: int) -> int:
        if self.loans is None:
            return 0
        lent_usd6 = sum_of([lent for lent in self._payouts if lent.time <= time], "amountUsd6")
        lent_later_usd6 = max(self.loans.financing.lent_usd6 - lent_usd6, 0)
        lapsed_later_usd6 = sum(usd6 for until, usd6 in self.loans.lapsed if time < until)
        return self.loans.undrawn_usd6 + lent_later_usd6 + lapsed_later_usd6

    @cached_property
    def _payouts(self) -> list[Dated]:
        return [dated for _, events in self.debts for dated in events if dated.event.name == "Lent"]


def _issued(transfer: DecodedEvent) -> int:
    """Return the change of the supply."""
    fields = transfer.fields
    sign = (fields["from"] == ZERO_ADDRESS) - (fields["to"] == ZERO_ADDRESS)
    return int(sign * fields["value"])


def _owed_and_booked(
    loan: LoanReading, events: Sequence[Dated], times: Sequence[int]
) -> Iterator[tuple[int, int]]:
    """Yield a loan's debt, and the total that it has booked from the waterfall."""
    debt = DebtReplay(loan.state.terms.rate_bps)
    booked_usd6 = 0
    for end, period in zip(times, in_periods(events, times), strict=True):
        for time, event in period:
            usd6 = event.fields["amountUsd6"]
            debt.advance(time)
            if event.name == "Lent":
                debt.principal += usd6
            else:
                debt.repay(usd6)
            if event.name == "ServiceBooked":
                booked_usd6 += usd6
        debt.advance(end)
        yield debt.owed_up, booked_usd6


class BooksReader:
    """Follows clusters' money events, and checks them against the contracts' totals."""

    def __init__(self, platform: Platform, notices: NoticeReader) -> None:
        self._platform = platform
        self._loans = notices.loans
        self._payers = notices.payers
        self._start = platform.block_of("ClusterRegistry")
        self._followed: dict[tuple[Address, int | None, str], FollowedEvents] = {}

    async def read(self, reading: BlockReader, cluster_id: ClusterId) -> Books:
        """Raises UnknownCluster, Unavailable or ChainError."""
        at = reading.block.number
        cluster, loans, distributions = await asyncio.gather(
            reading.cluster(cluster_id),
            self._loans.loans(reading, cluster_id),
            _dated(self._loans.distributions(cluster_id), at),
        )
        transfers = []
        if cluster.share:
            transfers = await _dated(self._transfers(cluster.share.address), at)
        draws = []
        if cluster.income.reserve_drawn:
            draws = await self._events(totals.reserve_draws(self._platform, cluster_id), at)
        return Books(
            now=reading.block.time,
            cluster=cluster,
            loans=loans,
            distributions=distributions,
            transfers=transfers,
            reserve_draws=draws,
            debts=[
                (loan, await self._events(self._turnover(loan.address), at))
                if loan.state.lent_usd6
                else (loan, [])
                for loan in (loans.loans if loans else ())
            ],
        )

    async def balance_sheets(
        self, reading: BlockReader, cluster_id: ClusterId, times: Iterable[int]
    ) -> dict[int, BalanceSheet]:
        """Map each of these times to the cluster's balance sheet then."""
        ascending = sorted(set(times))
        if not ascending:
            return {}
        specs = await self.specs_at(reading, cluster_id, ascending)
        books = await self.read(reading, cluster_id)
        income = await self._past_income(reading, books, ascending)
        return dict(zip(ascending, books.balance_sheets(ascending, specs, income), strict=True))

    async def _past_income(
        self, reading: BlockReader, books: Books, ascending: Sequence[int]
    ) -> PastIncome | None:
        """Return None if the cluster earned nothing at any of these times."""
        cluster_id = books.cluster.id
        first = books.cluster.registered.first_epoch
        epochs = [epoch for epoch in map(epoch_at, ascending) if 0 < first <= epoch]
        if not epochs:
            return None
        if epoch_at(books.now) - epochs[0] < MEMORY_DAYS * DAY_HOURS - CYCLE_HOURS:
            accruals = (await self._payers.read(reading, cluster_id)).accruals
        else:
            accruals = Accruals(await self._payers.lifetime_ledger(reading, cluster_id))
        share = await self._platform.share(cluster_id)
        fundings = totals.stream_fundings(share, self._platform.block_of("ClusterRegistry"))
        return PastIncome(
            accruals, books.distributions, await self._events(fundings, reading.block.number)
        )

    async def specs_at(
        self, reading: BlockReader, cluster_id: ClusterId, ascending: Sequence[int]
    ) -> list[ClusterSpec]:
        spec_at = partial(self._platform.registry.spec_at, cluster_id, block=reading.block.number)
        cluster = await reading.cluster(cluster_id)
        spec, since = cluster.spec, cluster.spec_since
        specs = []
        for epoch in map(epoch_at, reversed(ascending)):
            if epoch < since:
                spec, since = await spec_at(epoch)
            specs.append(spec)
        return specs[::-1]

    async def sale(self, reading: BlockReader, cluster_id: ClusterId) -> Sale:
        if not (await reading.cluster(cluster_id)).registered.last_epoch:
            return Sale()
        at = reading.block.number
        proceeds = await self._events(totals.proceeds(self._platform, cluster_id), at)
        vehicle = await find_vehicle(self._platform, cluster_id)
        seller = None
        if vehicle is not None:
            governance = await governance_of(vehicle)
            seller = (governance.auction if governance else vehicle).address
        income = self._follow(totals.income(self._platform, cluster_id))
        arrears = [
            event
            for event in await income.until(at)
            if event.fields["payer"] == seller or is_arrears(event.fields["ref"])
        ]
        return Sale(proceeds, seller, [Dated(await income.time_of(one), one) for one in arrears])

    async def transfers_of(
        self, share: Address, wallets: set[Address], block: Block
    ) -> list[Dated]:
        """Read a share's transfers from or to these wallets."""
        time_of = self._transfers(share).time_of
        by_wallet = await self._transfers_by_wallet(share, block)
        own = {event.position: event for wallet in wallets for event in by_wallet.get(wallet, ())}
        return [Dated(await time_of(own[position]), own[position]) for position in sorted(own)]

    @cached(4 * BLOCKS_KEPT)
    async def _transfers_by_wallet(
        self, share: Address, block: Block
    ) -> dict[Address, list[DecodedEvent]]:
        found = defaultdict(list)
        for event in await self._transfers(share).until(block.number):
            found[event.fields["from"]].append(event)
            found[event.fields["to"]].append(event)
        return found

    def _transfers(self, share: Address) -> FollowedEvents:
        contract = self._platform.contract("ClusterShare", share)
        return self._follow(totals.share_supply(contract, self._start))

    def _turnover(self, loan: Address) -> totals.Total:
        facility = Facility(self._platform.client, loan)

        async def lent_and_repaid(block: int) -> int:
            state = await facility.loan(block=block)
            return state.lent_usd6 + state.booked_usd6 + state.repaid_usd6

        return totals.Total(
            what="money lent and repaid",
            contract=facility,
            names=["Lent", "ServiceBooked", "Repaid"],
            start=self._start,
            change=lambda event: event.fields["amountUsd6"],
            state=lent_and_repaid,
            show=totals.IN_DOLLARS,
        )

    async def _events(self, total: totals.Total, block: int) -> list[Dated]:
        return await _dated(self._follow(total), block)

    def _follow(self, total: totals.Total) -> FollowedEvents:
        key = total.contract.address, total.cluster_id, total.what
        return self._followed.setdefault(key, FollowedEvents.of(total))


async def _dated(followed: FollowedEvents, block: int) -> list[Dated]:
    events = await followed.until(block)
    return list(
        map(Dated, await map_concurrently(followed.time_of, events, _PARALLEL), events, strict=True)
    )
