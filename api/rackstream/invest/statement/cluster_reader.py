"""Reads a cluster's months once, for the statements of all its holders."""

import asyncio
from collections.abc import Sequence
from itertools import accumulate, pairwise
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import totals
from rackstream.chain.contracts.prepayments import read_prepaid
from rackstream.chain.event_reader import EventReader
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.revenue.ledger.work import Work
from rackstream.domain.revenue.outside_income import unpack_booking
from rackstream.domain.types import EPOCH_SECONDS, Address, ClusterId
from rackstream.invest.history.books import BooksReader
from rackstream.invest.history.dated import Dated, in_periods, sum_of
from rackstream.invest.portfolios.earnings import HolderWallets, ShareLedger
from rackstream.invest.statement.cluster_months import ClusterTotals, Figures, Moment
from rackstream.invest.statement.earned_revenue import Earning, earnings_of
from rackstream.invest.statement.income_statement import ClusterMonths, Payout, Period, Share
from rackstream.kit.caches import cached
from rackstream.oracle.audit.revenue_auditor import measured_in
from rackstream.own.clusters.reader.blocks import MAX_CLUSTERS
from rackstream.own.income.reader import newest_block
from rackstream.own.income.sources import PayerReader

_PARALLEL: Final = 8


class ClusterMonthsReader(EventReader):
    """Covers the months of a period that have begun by the block `to`."""

    def __init__(self, platform: Platform, books: BooksReader, period: Period, to: Block) -> None:
        super().__init__(platform.client)
        self._platform = platform
        self._books = books
        self._to = to
        first_days = period.month_starts()
        begun = [day for day in first_days[:-1] if period.begin_of(day) <= to.time]
        self._months = [f"{day:%Y-%m}" for day in begun]
        self._bounds = [period.begin_of(day) for day in first_days[: len(begun) + 1]]

    async def read(
        self, share: Share, ledger: ShareLedger, wallets: HolderWallets, payouts: Sequence[Payout]
    ) -> ClusterMonths:
        """`payouts` are the holder's, of all time. Raises MissingEvents."""
        claims = [(paid.at.timestamp(), paid.amount_usd6) for paid in payouts if paid.is_claim]
        moments = [
            Moment(cluster, holder, sum(usd6 for time, usd6 in claims if time < bound))
            for bound, cluster, holder in zip(
                self._bounds,
                await self._totals(share.cluster_id, ledger),
                await ledger.holder_positions(wallets, self._bounds),
                strict=True,
            )
        ]
        months = (Figures.between(opening, closing) for opening, closing in pairwise(moments))
        return ClusterMonths(
            share=share,
            months=dict(zip(self._months, months, strict=True)),
            total=Figures.between(moments[0], moments[-1]),
        )

    @cached(MAX_CLUSTERS)
    async def _totals(self, cluster_id: ClusterId, ledger: ShareLedger) -> list[ClusterTotals]:
        platform = self._platform
        hours, income, distributions, fundings, arrears = await asyncio.gather(
            totals.final_hours(platform, cluster_id).events(self._to.number),
            self._dated(totals.income(platform, cluster_id)),
            self._dated(totals.distributions(platform, cluster_id)),
            self._dated(totals.fundings(platform, cluster_id)),
            self._arrears_from_sale(cluster_id),
        )
        work = Work(measured_in(hours))
        sums = {
            "received_usd6": self._running(income, "amountUsd6"),
            "from_sale_usd6": self._running(arrears, "amountUsd6"),
            "costs_usd6": self._running(distributions, "operatorUsd6"),
            "lenders_usd6": self._running(distributions, "tranchesUsd6"),
            "reserve_usd6": self._running(distributions, "reserveUsd6"),
            "holders_usd6": self._running(distributions, "holdersUsd6"),
            "passed_on_usd6": self._running(fundings, "amountUsd6"),
        }
        earnings = await self._earnings(cluster_id, income, arrears)
        found = []
        for index, bound in enumerate(self._bounds):
            # An hour belongs to the month in which it begins.
            begun = range(-(-bound // EPOCH_SECONDS))
            # Days to come are not earned yet, even if they are paid.
            until = min(bound, self._to.time + 1)
            found.append(
                ClusterTotals(
                    final_hours=len(work.reports(begun)),
                    gpu_time=work.gpu_time(begun),
                    revenue_earned_usd6=sum(earning.before_down(until) for earning in earnings),
                    stream=await ledger.stream_position(bound),
                    **{name: running[index] for name, running in sums.items()},
                )
            )
        return found

    async def _earnings(
        self, cluster_id: ClusterId, income: Sequence[Dated], arrears: Sequence[Dated]
    ) -> list[Earning]:
        from_sale = {event.position for _, event in arrears}
        revenue = [dated for dated in income if dated.event.position not in from_sale]
        prepaid = await read_prepaid(self._platform, cluster_id, self._to)
        officers: set[Address] = set()
        if any(unpack_booking(event.fields["ref"]) for _, event in revenue):
            officers = await PayerReader(self._platform).officers(cluster_id, self._to.number)
        return list(earnings_of(revenue, prepaid.prepayments, officers))

    def _running(self, events: Sequence[Dated], field: str) -> list[int]:
        """Sum a field over the events before each bound."""
        ends = [min(bound - 1, self._to.time) for bound in self._bounds]
        return list(accumulate(sum_of(part, field) for part in in_periods(events, ends)))

    async def _dated(self, total: totals.Total) -> list[Dated]:
        events = await total.events(self._to.number)
        return list(
            map(
                Dated, await map_concurrently(self._time_of, events, _PARALLEL), events, strict=True
            )
        )

    async def _arrears_from_sale(self, cluster_id: ClusterId) -> Sequence[Dated]:
        cluster = await self._platform.registry.cluster(cluster_id, block=self._to.number)
        if not cluster.last_epoch:
            return ()
        return (await self._books.sale(await newest_block(self._platform), cluster_id)).arrears
