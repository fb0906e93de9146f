"""The demo's market: GPUs are leased, and shares sold, through the market's contracts.

1. Before the first hour, customers rent GPUs for the whole demo, and pay in advance.
2. After each hour, the reporters sign each lease's downtime. Gaps in the trace count as downtime.
   The contract refunds the rent for that time, and the rest goes to the waterfall.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import astuple
from functools import partial

import httpx

from rackstream.base.deadline import Deadline
from rackstream.chain.contracts import ZERO_ADDRESS, ClusterShare
from rackstream.chain.leases.book import LeaseReader
from rackstream.chain.leases.contract import LeaseOffer, Leases
from rackstream.domain.errors import NoStatement
from rackstream.domain.formatting import UNIT
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.leases.lease_statement import leases_domain
from rackstream.domain.types import DAY_SECONDS, Epoch
from rackstream.invest.trades.contract import ShareMarket, ShareOffer
from rackstream.oracle.recordings.gpu_trace import Trace, TraceSeries
from rackstream.sell.leases.reader.statements import AgreedStatement, StatementCollector
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import LocalCluster
from rackstream.simulate.localnet.setup.actors import Actors

SELLER = dev_accounts.HOLDERS[0]
BUYER = dev_accounts.HOLDERS[4]
TRADED_SHARES = 50_000
"""The number of whole shares that are traded, at the offering's price."""

_MAX_GPUS_PER_LEASE = 1_000
"""A lease must list its GPUs in one transaction."""
_PATIENCE_SECONDS = 180.0
_POLL_SECONDS = 0.05


def leased_gpus(trace: Trace, gpu_count: int, *, has_wholesale: bool) -> list[list[TraceSeries]]:
    """Choose the GPUs of each lease, from those that run at the start.

    Beside a wholesale customer, one lease takes a sixth of the cluster. Otherwise, up to three
    leases take all GPUs but one, which serves the gateway.
    """
    start_ms = trace.start_ms
    customers = 1 if has_wholesale else len(dev_accounts.CUSTOMERS)
    wanted = gpu_count // 6 if has_wholesale else gpu_count - 1
    running = [series for series in trace.series if series.from_ms <= start_ms + series.interval_ms]
    leased = running[: min(wanted, customers * _MAX_GPUS_PER_LEASE)]
    return [leased[first::customers] for first in range(min(customers, len(leased)))]


class DemoMarket:
    """Sends the transactions of operator, lessees, keeper, seller and buyer. `rent_usd6` is the
    price of a GPU-hour, and `gpus` has the GPUs of each lease."""

    def __init__(
        self,
        opened: LocalCluster,
        actors: Actors,
        trace: Trace,
        gpus: Sequence[Sequence[TraceSeries]],
        rent_usd6: int,
        http: httpx.AsyncClient,
        reporter_urls: Sequence[str],
    ) -> None:
        self.trace = trace
        self.rent_usd6 = rent_usd6
        self.gpus = gpus
        self.paid_usd6 = 0
        """The rent that was passed to the waterfall."""
        self._opened = opened
        self._chain = actors.chain
        platform = actors.platform
        self._reader = LeaseReader(platform)
        self._stablecoin = platform.stablecoin
        self.contract = platform.get(Leases)
        self._shares = platform.get(ShareMarket)
        domain = leases_domain(opened.chain_id, self.contract.address)
        self._collector = StatementCollector(http, reporter_urls, domain)

    async def rent(self, hours: int) -> None:
        """Offer the GPUs, rent them, and assign them to the leases. Call this before the first
        hour."""
        if not self.gpus:
            return
        operator = dev_accounts.operator()
        first = self._opened.first_epoch
        offer = LeaseOffer(
            maker=operator.address,
            taker=ZERO_ADDRESS,
            cluster_id=self._opened.cluster_id,
            gpus=sum(map(len, self.gpus)),
            price_usd6_per_gpu_hour=self.rent_usd6,
            from_epoch=Epoch(first),
            until_epoch=Epoch(first + hours),
            min_hours=hours,
            end_fee_bps=0,
            terms_hash=bytes(32),
            expires_at=await self._chain.now() + DAY_SECONDS,
            salt=0,
        )
        await self._chain.call(operator, self.contract, "post", offer)
        for number, gpus in enumerate(self.gpus):
            lessee = dev_accounts.CUSTOMERS[number].signer
            price = len(gpus) * hours * self.rent_usd6
            await self._chain.call(
                lessee, self._stablecoin, "approve", self.contract.address, price
            )
            await self._chain.call(
                lessee, self.contract, "rent", offer, len(gpus), first, first + hours
            )
            ids = sorted(gpu.gpu_id for gpu in gpus)
            await self._chain.call(operator, self.contract, "place", number + 1, ids, b"")
        await self._chain.checkpoint()

    async def statements(self, leases: Sequence[GpuLease], epoch: int) -> list[AgreedStatement]:
        """Fetch each lease's statement of missing GPU time for a final hour. Raises NoStatement."""
        until_epoch = Epoch(epoch + 1)
        return await asyncio.gather(*(self._statement(lease, until_epoch) for lease in leases))

    async def settle(self, statements: Sequence[AgreedStatement]) -> None:
        """Settle one hour of every lease, and forward the rent to the waterfall."""
        keeper = dev_accounts.keeper()
        cluster_id = self._opened.cluster_id
        for agreed in statements:
            await self._chain.call(
                keeper, self.contract, "settle", agreed.statement, agreed.signatures
            )
        if due := await self._chain.retry(partial(self.contract.read, "dueUsd6", cluster_id)):
            await self._chain.call(keeper, self.contract, "passRent", cluster_id)
            self.paid_usd6 += due

    async def leases(self) -> list[GpuLease]:
        return list((await self._reader.book()).leases.values())

    async def trade(self, price_usd6: int) -> None:
        """Sell TRADED_SHARES from SELLER to BUYER through the share market."""
        market = self._shares
        units = TRADED_SHARES * UNIT
        offer = ShareOffer(
            maker=SELLER.address,
            taker=ZERO_ADDRESS,
            cluster_id=self._opened.cluster_id,
            is_sale=True,
            shares=units,
            min_shares=units,
            price_usd6=price_usd6,
            expires_at=await self._chain.now() + DAY_SECONDS,
            salt=0,
        )
        share = ClusterShare(market.client, self._opened.share)
        amount = TRADED_SHARES * price_usd6
        await self._chain.call(SELLER.signer, share, "approve", market.address, units)
        await self._chain.send(SELLER.signer, market.address, market.encode("post", astuple(offer)))
        await self._chain.call(BUYER.signer, self._stablecoin, "approve", market.address, amount)
        await self._chain.send(
            BUYER.signer, market.address, market.encode("take", astuple(offer), units)
        )

    async def _statement(self, lease: GpuLease, until_epoch: Epoch) -> AgreedStatement:
        """Fetch the reporters' statement of a lease's downtime. Reporters can lag or restart, so
        retry until a quorum of them has seen the hour's report."""
        deadline = Deadline(_PATIENCE_SECONDS)
        reporters = [reporter.address for reporter in dev_accounts.REPORTERS]
        while True:
            try:
                return await self._collector.collect(lease, until_epoch, reporters)
            except NoStatement:
                if deadline.has_passed():
                    raise
            await asyncio.sleep(_POLL_SECONDS)
