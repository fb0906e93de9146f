"""Sums a cluster's past by month, by day for 30 days, and by hour since yesterday. All in UTC."""

import asyncio
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from rackstream.chain.views import Block
from rackstream.domain.formatting import UNIT, month_starts
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.work import GpuTime, overlap
from rackstream.domain.revenue.outlook.accounts import MonthAccounts
from rackstream.domain.revenue.track_record import (
    Outage,
    is_disrupted,
    is_down,
    outages,
    rent_trend_bps,
)
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS, ClusterId
from rackstream.invest.history.accounts import month_ends, monthly_accounts
from rackstream.invest.history.books import Books, BooksReader, Sale
from rackstream.invest.history.dated import Dated, in_periods, sum_of
from rackstream.invest.history.origins import Origin, Payouts, income_by_origin
from rackstream.invest.outlooks.delivery import Delivery
from rackstream.invest.outlooks.reader import OutlookReader
from rackstream.kit.caches import cached
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.income.sources import READINGS_KEPT, Lifetime, Payers
from rackstream.sell.leases.reader.curtailments import Curtailment

DAYS: Final = 30


@dataclass(frozen=True, slots=True, kw_only=True)
class Period:
    """A month, a day or an hour, from the Unix time `start`. `schemas.py` describes the figures,
    and `origins.py` their origins. `from_sale_usd6` is the part of a sale price that paid the
    operator's arrears: it is distributed, but is no income."""

    start: int
    gpu_time: GpuTime
    income_usd6: int
    earned_usd6: int
    credits_usd6: int
    rent_usd6: int | None
    costs_usd6: int
    lenders_usd6: int
    reserve_usd6: int
    holders_usd6: int
    per_share_usd6: int
    debt_usd6: int
    from_sale_usd6: int
    origins_usd6: Mapping[Origin, int]


@dataclass(frozen=True, kw_only=True)
class History:
    """A cluster's track record up to `block`, oldest first. It is empty before going live.
    `life` has the Unix times from its first hour until now, or until its last payout."""

    block: Block
    cluster_id: ClusterId
    life: range = range(0)
    months: Sequence[Period] = ()
    accounts: Sequence[MonthAccounts] = ()
    days: Sequence[Period] = ()
    hours: Sequence[Period] = ()
    payouts: Payouts = field(default_factory=Payouts)
    outages: Sequence[Outage] = ()
    disruptions: Sequence[Outage] = ()
    curtailments: Sequence[Curtailment] = ()
    defaults: Sequence[range] = ()
    rent_trend_bps: int | None = None
    is_rough: bool = False
    open_credit_usd6: int = 0
    forecast: Delivery | None = None


class HistoryReader:
    """Reads clusters' track records. Raises UnknownCluster, Unavailable or ChainError."""

    def __init__(self, outlooks: OutlookReader, books: BooksReader) -> None:
        self._outlooks = outlooks
        self._payers = outlooks.notices.payers
        self._books = books
        self._listed: dict[int, tuple[tuple[int, ...], History]] = {}

    async def read(self, reading: BlockReader, cluster_id: int) -> History:
        """The result is as recent as the cluster's payers."""
        known = reading.known(cluster_id)
        return await self._read(await self._payers.read(reading, known), known)

    async def find(self, reading: BlockReader, cluster_id: int) -> History | None:
        """Like `read`, but return None while the history is loading."""
        return await self._payers.unless_slow("track record", self.read(reading, cluster_id))

    async def find_for_list(self, reading: BlockReader, cluster_id: int) -> History | None:
        """Like `find`, but keep the result until an hour ends or becomes final, or money moves."""
        payers = await self._payers.find(reading, cluster_id)
        if payers is None:
            return None
        cluster = await payers.reading.cluster(cluster_id)
        state = epoch_at(payers.reading.block.time), *cluster.progress
        kept_state, history = self._listed.get(cluster_id, (None, None))
        if kept_state != state and (history := await self.find(reading, cluster_id)):
            self._listed[cluster_id] = state, history
        return history

    @cached(READINGS_KEPT)
    async def _read(self, payers: Payers, cluster_id: ClusterId) -> History:
        reading = payers.reading
        block = reading.block
        registered = (await reading.cluster(cluster_id)).registered
        if not registered.first_epoch:
            return History(block=block, cluster_id=cluster_id)
        lifetime, books, sale, prospects = await asyncio.gather(
            self._payers.lifetime(block, cluster_id),
            self._books.read(reading, cluster_id),
            self._books.sale(reading, cluster_id),
            self._outlooks.read(reading, cluster_id),
        )
        ledger = await self._payers.lifetime_ledger(reading, cluster_id)
        paid_at = [payment.epoch * EPOCH_SECONDS for payment in lifetime.payments]
        first = min(registered.first_epoch * EPOCH_SECONDS, block.time, *paid_at)
        last = block.time
        if registered.last_epoch:
            distributed_at = (time for time, _ in (*books.distributions, *sale.proceeds))
            last = max(first, registered.last_epoch * EPOCH_SECONDS, *paid_at, *distributed_at)
        last_day = last // DAY_SECONDS
        midnights = [day * DAY_SECONDS for day in range(last_day - DAYS + 1, last_day + 2)]
        hours = range(midnights[-3], last + EPOCH_SECONDS + 1, EPOCH_SECONDS)
        starts = month_starts(first, last)
        past = _Past(lifetime, ledger, books, sale)
        months = list(past.periods(starts))
        ends = month_ends(starts, block.time)
        accounts = monthly_accounts(
            books,
            ends,
            revenues_usd6=[month.income_usd6 for month in months],
            specs=await self._books.specs_at(reading, cluster_id, ends),
            sale=sale,
        )
        return History(
            block=block,
            cluster_id=cluster_id,
            life=range(first, last + 1),
            months=months,
            accounts=list(accounts),
            days=list(past.periods(midnights)),
            hours=list(past.periods(hours)),
            payouts=Payouts.of(books, past.income[Origin.EXCLUDED]),
            outages=list(outages(lifetime.measured, is_down)),
            disruptions=list(outages(lifetime.measured, is_disrupted)),
            curtailments=await self._outlooks.notices.leases.curtailments_of(block, cluster_id),
            defaults=list(books.defaults(min(registered.last_epoch * EPOCH_SECONDS or last, last))),
            rent_trend_bps=rent_trend_bps(ledger, starts),
            is_rough=ledger.is_rough,
            open_credit_usd6=max(sum(paid.credit_usd6 for paid in lifetime.credits), 0),
            forecast=prospects.delivery,
        )


class _Past:
    def __init__(self, lifetime: Lifetime, ledger: Ledger, books: Books, sale: Sale) -> None:
        self.ledger = ledger
        self.books = books
        self.sale = sale
        self.income = income_by_origin(lifetime, ledger)
        self.credits = Counter[int]()
        for paid in lifetime.credits:
            self.credits[paid.epoch] += max(paid.credit_usd6 - paid.amount_usd6, 0)

    def periods(self, bounds: Sequence[int]) -> Iterator[Period]:
        """Yield the periods between consecutive Unix times, which are on the hour."""
        epochs = [bound // EPOCH_SECONDS for bound in bounds]
        ends = [min(bound - 1, self.books.now) for bound in bounds]
        received = {origin: _by_period(sums, epochs) for origin, sums in self.income.items()}
        last_epoch = self.books.cluster.registered.last_epoch or self.ledger.life.stop
        credits = _by_period(self.credits, epochs)
        debts = self.books.debts_up(ends[1:])
        _earlier, *distributed = in_periods(self.books.distributions, ends)
        _earlier, *arrears = in_periods(self.sale.arrears, ends)
        for index, events in enumerate(distributed):
            hours = range(epochs[index], epochs[index + 1])
            origins_usd6 = {origin: sums[index] for origin, sums in received.items()}
            yield Period(
                start=bounds[index],
                gpu_time=self.ledger.work.gpu_time(hours),
                income_usd6=sum(origins_usd6.values()),
                earned_usd6=self.ledger.earnings.usd6(overlap(hours, range(last_epoch + 1))),
                credits_usd6=credits[index],
                rent_usd6=self.ledger.rent_down_usd6(hours),
                costs_usd6=sum_of(events, "operatorUsd6"),
                lenders_usd6=sum_of(events, "tranchesUsd6"),
                reserve_usd6=sum_of(events, "reserveUsd6"),
                holders_usd6=sum_of(events, "holdersUsd6"),
                per_share_usd6=self._per_share_down(events),
                debt_usd6=debts[index],
                from_sale_usd6=sum_of(arrears[index], "amountUsd6"),
                origins_usd6=origins_usd6,
            )

    def _per_share_down(self, distributions: Sequence[Dated]) -> int:
        """Divide each distribution by the shares that existed then."""
        by_supply = Counter[int]()
        for time, event in distributions:
            by_supply[self.books.supply_at(time)] += event.fields["holdersUsd6"]
        return sum(usd6 * UNIT // supply for supply, usd6 in by_supply.items() if supply)


def _by_period(by_epoch: Mapping[int, int], bounds: Sequence[int]) -> Counter[int]:
    """Sum amounts by the index of the period that contains their epoch."""
    sums = Counter[int]()
    for epoch, amount in by_epoch.items():
        sums[bisect_right(bounds, epoch) - 1] += amount
    return sums
