"""Replays a cluster's money events, to give its debt, shares and book value at any past time.

Times are Unix seconds. A figure at a time includes the events of that second.
"""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from heapq import merge
from itertools import accumulate
from operator import attrgetter
from typing import Final, NamedTuple

from rackstream.chain.contracts import ZERO_ADDRESS, DecodedEvent, totals
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.concurrency import map_concurrently
from rackstream.domain.revenue.debt_replay import DebtReplay
from rackstream.domain.revenue.debt_service import hardware_value_down
from rackstream.domain.revenue.earned_income import IncomeIndex
from rackstream.features.clusters.reader.blocks import BlockReader, ClusterReading
from rackstream.features.loans.contract import Facility
from rackstream.features.loans.reader.cache import LoanCache
from rackstream.features.loans.reader.loans import LoansReading
from rackstream.formatting import UNIT
from rackstream.types import EPOCH_SECONDS, Address, ClusterId

_PARALLEL: Final = 8
_TIME: Final = attrgetter("time")


class Dated(NamedTuple):
    time: int
    event: DecodedEvent


def in_periods(events: Sequence[Dated], ends: Sequence[int]) -> Iterator[Sequence[Dated]]:
    """Yield, for each of the ascending times, the events up to it that were not yielded before."""
    start = 0
    for end in ends:
        stop = bisect_right(events, end, key=_TIME)
        yield events[start:stop]
        start = stop


def sum_of(events: Sequence[Dated], field: str) -> int:
    return sum(event.fields[field] for _, event in events)


@dataclass(frozen=True, kw_only=True)
class Books:
    """A cluster's money events, oldest first. `debts` has each loan's rate and events."""

    cluster: ClusterReading
    loans: LoansReading | None
    distributions: Sequence[Dated]
    transfers: Sequence[Dated]
    reserve_draws: Sequence[Dated]
    debts: Sequence[tuple[int, Sequence[Dated]]]

    def supply_at(self, time: int) -> int:
        return self._supplies[bisect_right(self.transfers, time, key=_TIME)]

    @cached_property
    def _supplies(self) -> list[int]:
        return [0, *accumulate(_issued(event) for _, event in self.transfers)]

    def debts_up(self, times: Sequence[int]) -> list[int]:
        """Return the principal and interest owed at each of the ascending times."""
        if not self.debts:
            return [0] * len(times)
        assigned = accumulate(
            sum_of(period, "tranchesUsd6") for period in in_periods(self.distributions, times)
        )
        loans = (_due_from_waterfall(rate_bps, events, times) for rate_bps, events in self.debts)
        return [sum(due) - paid for paid, *due in zip(assigned, *loans, strict=True)]

    def book_values_down(self, times: Sequence[int]) -> Iterator[int]:
        """Yield a whole share's book value at each of the ascending times."""
        reserve_usd6 = 0
        undrawn_usd6 = self.loans.undrawn_usd6 if self.loans else 0
        for time, debt_usd6, distributed, drawn in zip(
            times,
            self.debts_up(times),
            in_periods(self.distributions, times),
            in_periods(self.reserve_draws, times),
            strict=True,
        ):
            reserve_usd6 += sum_of(distributed, "reserveUsd6") - sum_of(drawn, "amountUsd6")
            equity_usd6 = self._hardware_down(time) + reserve_usd6 - debt_usd6 - undrawn_usd6
            yield max(equity_usd6, 0) * UNIT // (self.supply_at(time) or 1)

    def income_indexes(self, times: Sequence[int]) -> Iterator[int]:
        """Yield the `IncomeIndex` of a share unit at each of the ascending times."""
        index = IncomeIndex()
        events = merge(self.distributions, self.transfers, key=lambda dated: dated.event.position)
        for end, period in zip(times, in_periods(list(events), times), strict=True):
            for time, event in period:
                if usd6 := event.fields.get("holdersUsd6"):
                    index.fund(time, usd6)
                elif event.name == "Transfer" and (units := _issued(event)):
                    index.change_supply(time, units)
            yield index.at(end)

    def _hardware_down(self, time: int) -> int:
        spec = self.cluster.spec
        first = self.cluster.registered.first_epoch
        hardware = self.loans.hardware if self.loans else None
        return hardware_value_down(
            (hardware or spec).price_paid_usd6,
            accepted=min(hardware.accepted_gpus, spec.gpu_count) if hardware else 1,
            planned=hardware.planned_gpus if hardware else 1,
            age_seconds=time - first * EPOCH_SECONDS if first else 0,
            life_seconds=spec.depreciation_life_seconds,
        )


def _issued(transfer: DecodedEvent) -> int:
    """Return the change of the supply."""
    fields = transfer.fields
    sign = (fields["from"] == ZERO_ADDRESS) - (fields["to"] == ZERO_ADDRESS)
    return int(sign * fields["value"])


def _due_from_waterfall(
    rate_bps: int, events: Sequence[Dated], times: Sequence[int]
) -> Iterator[int]:
    """Yield a loan's debt plus what it has booked from the waterfall. Income reduces the debt when
    it is assigned, which can be before it is booked."""
    debt = DebtReplay(rate_bps)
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
        yield debt.owed_up + booked_usd6


class BooksReader:
    """Follows clusters' money events, and checks them against the contracts' totals."""

    def __init__(self, platform: Platform, loans: LoanCache) -> None:
        self._platform = platform
        self._loans = loans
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
            share = self._platform.contract("ClusterShare", cluster.share.address)
            transfers = await self._events(totals.share_supply(share, self._start), at)
        draws = []
        if cluster.income.reserve_drawn:
            draws = await self._events(totals.reserve_draws(self._platform, cluster_id), at)
        return Books(
            cluster=cluster,
            loans=loans,
            distributions=distributions,
            transfers=transfers,
            reserve_draws=draws,
            debts=[
                (loan.state.terms.rate_bps, await self._events(self._turnover(loan.address), at))
                for loan in (loans.loans if loans else ())
                if loan.state.lent_usd6
            ],
        )

    async def loan(self, address: Address, block: int) -> tuple[int, list[Dated]]:
        """Read a loan's rate, and its payouts, repayments and transfers in their order."""
        facility = Facility(self._platform.client, address)
        state, turnover, transfers = await asyncio.gather(
            facility.loan(block=block),
            self._events(self._turnover(address), block),
            self._events(totals.share_supply(facility, self._start), block),
        )
        events = merge(turnover, transfers, key=lambda dated: dated.event.position)
        return state.terms.rate_bps, list(events)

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
        )

    async def _events(self, total: totals.Total, block: int) -> list[Dated]:
        key = total.contract.address, total.cluster_id, total.what
        return await _dated(self._followed.setdefault(key, FollowedEvents.of(total)), block)


async def _dated(followed: FollowedEvents, block: int) -> list[Dated]:
    events = await followed.until(block)
    return list(map(Dated, await map_concurrently(followed.time_of, events, _PARALLEL), events))
