"""Moves a local chain forward by up to a day in one block, which also has that day's reports.

The reporter's clock is the newest block. So it never sees an hour that has ended without a report,
and never posts one of its own. It keeps running, and indexes the reports as they come.
"""

import asyncio
import itertools
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from fractions import Fraction
from typing import Final, NamedTuple

from rackstream.base.keys import well_known_key
from rackstream.chain.plan import Step
from rackstream.chain.platform import Platform
from rackstream.chain.simulation import simulate
from rackstream.chain.transactions import SignedTransaction, Transaction, sign_transaction
from rackstream.chain.views import Block, ClusterSpec, Log
from rackstream.domain.errors import ConfigurationError, Conflict, TransactionRefused
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import EPOCH_SECONDS, UINT32_MAX, Address, ClusterId, Epoch
from rackstream.kit.local_node import give_gas, require_shortcuts
from rackstream.kit.processes import signals_deferred
from rackstream.library.shortcuts.bulk_reports import (
    HOURS_A_BLOCK,
    REPORTS_GAS,
    BulkReports,
    fees_after,
    find_chain_obstacle,
)
from rackstream.library.shortcuts.hours import (
    AGENT,
    AGENT_INDEX,
    DOWN,
    GpuHour,
    SimulatedAgent,
    local_reporters,
)
from rackstream.own.instalments.local_clock import releases_until
from rackstream.own.instalments.reader import release_times

_CALL_GAS: Final = 3_000_000

_LAST_SECONDS: Final = 120
"""An hour that ends this soon is left to the reporter, because any block could end it."""


@dataclass(frozen=True, kw_only=True)
class MeasuredCluster:
    """A cluster that needs a report for each of `epochs`. `specs` is keyed by first epoch."""

    id: ClusterId
    epochs: range
    specs: Mapping[int, ClusterSpec]

    def spec_at(self, epoch: int) -> ClusterSpec:
        return self.specs[max(since for since in self.specs if since <= epoch)]

    def metrics(self, epochs: range, hours: Sequence[GpuHour]) -> dict[int, ClusterFigures]:
        """The metrics of those `epochs` that need a report. Every GPU spends them as `hours`, which
        repeat if they are fewer."""

        def inputs_of(epoch: int) -> tuple[ClusterSpec, GpuHour]:
            return self.spec_at(epoch), hours[(epoch - epochs.start) % len(hours)]

        found: dict[int, ClusterFigures] = {}
        reported = (epoch for epoch in epochs if epoch in self.epochs)
        for (spec, hour), alike in itertools.groupby(reported, inputs_of):
            found |= dict.fromkeys(alike, _metrics_of(self.id, spec, hour))
        return found


def _metrics_of(cluster_id: ClusterId, spec: ClusterSpec, hour: GpuHour) -> ClusterFigures:
    """Each figure is rounded to nearest."""
    contracted = spec.gpu_count * EPOCH_SECONDS
    busy = round(contracted * hour.utilisation)
    return ClusterFigures(
        cluster_id=cluster_id,
        energy_wh=round(spec.gpu_count * min(hour.watts, Fraction(spec.gpu_max_power_watts))),
        contracted_gpu_seconds=contracted,
        available_gpu_seconds=round(contracted * hour.uptime),
        busy_gpu_seconds=busy,
        billable_gpu_seconds=busy,
    )


class Call(NamedTuple):
    """A step, and the key that signs it."""

    step: Step
    signer: Signer = Signer(well_known_key(AGENT_INDEX))


async def require_fast_forward(platform: Platform, action: str) -> None:
    """Raise NotLocal or ConfigurationError unless this chain can be fast-forwarded."""
    require_shortcuts(platform, action)
    if obstacle := await find_obstacle(platform):
        raise ConfigurationError(f"days cannot be simulated, because {obstacle}")


async def find_obstacle(platform: Platform) -> str | None:
    """Say why this chain cannot be fast-forwarded. Returns None if it can."""
    if not local_reporters(platform):
        return "no reporter runs for this chain: `rackstream.local(node=URL)` starts one"
    return await find_chain_obstacle(platform)


@dataclass(kw_only=True)
class FastForward:
    """`epoch` is the next hour to report."""

    platform: Platform
    agent: SimulatedAgent
    clusters: Mapping[int, MeasuredCluster]
    reports: BulkReports
    dispute_window_seconds: int
    epoch: int
    _release_times: dict[int, int]
    _mined_block: bytes = b""
    _nonces: dict[Address, Iterator[int]] = field(default_factory=dict)
    """The senders' next nonces, for as long as `_mined_block` is the newest block."""

    @classmethod
    async def start(
        cls, platform: Platform, say: Callable[[str], None], *, is_running: bool = True
    ) -> FastForward:
        """Let the reporter finish all past hours, and the running one if it has samples.

        If the GPUs keep running, they idle for the rest of that hour. Otherwise they are down.
        """
        agent = SimulatedAgent(platform, local_reporters(platform), say)
        ids = await agent.measured_clusters()
        for cluster_id in ids if is_running else ():
            await agent.idle_through_begun_hour(cluster_id)
        epoch = epoch_at(await platform.now() + _LAST_SECONDS)
        while any([await agent.has_samples(cluster_id, epoch) for cluster_id in ids]):
            epoch = Epoch(epoch + 1)
        await agent.finish(ids, Epoch(epoch - 1))
        await give_gas(platform.client, AGENT)
        return cls(
            platform=platform,
            agent=agent,
            clusters={number: await _read_cluster(platform, number, epoch) for number in ids},
            reports=await BulkReports.of(platform),
            dispute_window_seconds=await platform.oracle.dispute_window_seconds(),
            epoch=epoch,
            _release_times=await release_times(platform),
        )

    async def skip_to(self, epoch: int) -> None:
        """Report all hours before `epoch` as downtime."""
        while self.epoch < epoch:
            await self.pass_hours(min(epoch - self.epoch, HOURS_A_BLOCK), {})

    async def idle_until(self, epoch: int) -> None:
        """Report all hours before `epoch` as available, but not busy."""
        hours = {
            number: [GpuHour.idle(cluster.spec_at(self.epoch))]
            for number, cluster in self.clusters.items()
        }
        while self.epoch < epoch:
            await self.pass_hours(min(epoch - self.epoch, HOURS_A_BLOCK), hours)

    async def idle_until_final(self, cluster_id: int, epoch: int) -> None:
        """Like `idle_until`, but continue until the dispute window of `epoch` has passed."""
        while (await self.platform.oracle.reading(cluster_id)).epoch < epoch:
            if self.epoch > epoch + 2 + self.dispute_window_seconds // EPOCH_SECONDS:
                raise Conflict(
                    f"the simulation stopped, because an hourly report of cluster {cluster_id}"
                    f" (epoch {epoch}) did not become final",
                    value=epoch,
                )
            await self.idle_until(self.epoch + 1)

    async def pass_hours(
        self, count: int, hours: Mapping[int, Sequence[GpuHour]], calls: Sequence[Call] = ()
    ) -> list[Log]:
        """Report `count` hours, send `calls` at their end, and return the events.

        `hours` is keyed by cluster; the others are down.
        """
        metrics = self._metrics(range(self.epoch, self.epoch + count), hours)
        posting = Step(None, self.reports.creation_code(self.epoch, metrics), "Post reports.")
        return await self.pass_reported(count, [posting], calls)

    async def pass_reported(
        self, count: int, postings: Sequence[Step], calls: Sequence[Call] = ()
    ) -> list[Log]:
        """Like `pass_hours`, with steps that post the reports. An interruption lets the block
        finish."""
        newest = await self.platform.client.block()
        if epoch_at(newest.time) > self.epoch:
            raise Conflict("another program has moved the chain's clock during the simulation")
        reporting = list(postings)
        if self.dispute_window_seconds:
            reporting += [
                self.platform.oracle.step("finalize", number, 2 * HOURS_A_BLOCK, text="Finalise.")
                for number in self.clusters
            ]
        self.epoch += count
        if self._release_times:
            self._release_times = await release_times(self.platform)
        now = epoch_start(Epoch(self.epoch))
        releases = releases_until(self.platform, self._release_times, now)
        mining = asyncio.create_task(self._mine([*map(Call, reporting + releases), *calls], newest))
        # Ctrl-C reaches the main thread as a signal, and a notebook's thread as a cancellation.
        is_main = threading.current_thread() is threading.main_thread()
        with signals_deferred() if is_main else nullcontext():
            try:
                return await asyncio.shield(mining)
            finally:
                await asyncio.wait([mining])

    async def wait_until_indexed(self) -> None:
        await self.agent.wait_until_served(list(self.clusters), Epoch(self.epoch - 1))

    def _metrics(
        self, epochs: range, hours: Mapping[int, Sequence[GpuHour]]
    ) -> list[list[ClusterFigures]]:
        by_cluster = [
            cluster.metrics(epochs, hours.get(cluster.id, [DOWN]))
            for cluster in self.clusters.values()
        ]
        return [[own[epoch] for own in by_cluster if epoch in own] for epoch in epochs]

    async def _mine(self, calls: Sequence[Call], newest: Block) -> list[Log]:
        client = self.platform.client
        signed = await self._sign(calls, newest)
        await client.request("evm_setAutomine", [False])
        try:
            for batch in _batches(calls, signed):
                await client.send_raw_batch(batch)
            await client.request("evm_mine", [epoch_start(Epoch(self.epoch))])
        finally:
            await client.request("evm_setAutomine", [True])
        receipts = await client.newest_receipts()
        logs: list[Log] = []
        for (step, signer), transaction in zip(calls, signed, strict=True):
            receipt = receipts.get(transaction.hash) or await client.receipt(transaction.hash)
            if receipt is None or not receipt.succeeded:
                # The same call now raises the contract's own reason.
                await simulate(self.platform, [step], signer.address)
                raise TransactionRefused(f"this step of a simulated day has failed: {step.text}")
            logs += receipt.logs
            self._mined_block = receipt.block_hash
        return logs

    async def _sign(self, calls: Sequence[Call], newest: Block) -> list[SignedTransaction]:
        client = self.platform.client
        # With equal fees, Anvil mines the transactions in the order in which they arrive.
        fees = fees_after(newest)
        if newest.hash != self._mined_block:
            self._nonces.clear()
        for sender in {call.signer.address for call in calls} - self._nonces.keys():
            self._nonces[sender] = itertools.count(await client.nonce_of(sender))
        signed = []
        for step, signer in calls:
            transaction = Transaction(
                chain_id=client.chain_id,
                nonce=next(self._nonces[signer.address]),
                to=step.to,
                data=step.data,
                gas_limit=_CALL_GAS if step.to else REPORTS_GAS,
                fees=fees,
            )
            signed.append(sign_transaction(signer, transaction))
        return signed


def _batches(calls: Sequence[Call], signed: Sequence[SignedTransaction]) -> Iterator[list[bytes]]:
    """Group consecutive transactions of the same sender. Anvil runs a batch in no fixed order, but
    nonces keep one sender's transactions in sequence."""
    pairs = zip(calls, signed, strict=True)
    for _, own in itertools.groupby(pairs, lambda pair: pair[0].signer.address):
        yield [transaction.raw for _, transaction in own]


async def _read_cluster(platform: Platform, cluster_id: int, epoch: int) -> MeasuredCluster:
    first, last = await platform.registry.epoch_range(cluster_id)
    spec, _ = await platform.registry.spec_at(cluster_id, max(epoch, first))
    specs = {0: spec}
    if scheduled := await platform.registry.scheduled_spec(cluster_id):
        later, since = scheduled
        specs[since] = later
    epochs = range(first, (last or UINT32_MAX) + 1)
    return MeasuredCluster(id=ClusterId(cluster_id), epochs=epochs, specs=specs)
