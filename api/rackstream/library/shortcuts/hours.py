"""Plays a cluster's agent for one hour of a local chain. Everything after the agent is real.

1. Move the clock to the hour's last minute, because reporters refuse samples from the future.
2. Sign samples that give the wanted metrics, and post them to every reporter.
3. Move the clock to the hour's end, and wait until the reporters have put the hour on chain.

Nothing is remembered between two hours: each has its own sequence numbers, and its energy counters
start at zero. So any connection can report the next hour, also after a restart.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from fractions import Fraction
from itertools import product
from typing import Final

import httpx

from rackstream.base.deadline import Deadline
from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.base.keys import WELL_KNOWN_ACCOUNTS, well_known_key
from rackstream.chain.platform import Platform
from rackstream.chain.signer import KeySigner
from rackstream.chain.views import ClusterSpec
from rackstream.domain.errors import (
    ConfigurationError,
    Conflict,
    Incoherent,
    KeyRefused,
    Malformed,
    PeerUnavailable,
    reason_of,
)
from rackstream.domain.formatting import duration
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import (
    EPOCH_MS,
    epoch_at,
    epoch_at_ms,
    epoch_end,
    epoch_window_ms,
)
from rackstream.domain.telemetry.figures import LOOKBACK_MS
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.samples import Sample, SampleBatch, SignedBatch, sign_batch
from rackstream.domain.telemetry.sequences import Progress
from rackstream.domain.types import CLOSE_SECONDS, Address, ClusterId, EnergySource, Epoch
from rackstream.kit.local_node import local_system, move_clock
from rackstream.kit.processes import is_answering
from rackstream.library.shortcuts.backlog import MAX_REPORTED_HOURS, report_downtime
from rackstream.library.shortcuts.bulk_reports import find_chain_obstacle
from rackstream.oracle.recordings.means import Means, period_samples, rounded_up
from rackstream.own.clusters import gpu_manifests
from rackstream.own.instalments.local_clock import move_clock_releasing

AGENT_INDEX: Final = 18
AGENT: Final = Address(WELL_KNOWN_ACCOUNTS[AGENT_INDEX])
"""The test account that signs for simulated GPUs. It sends no transactions for that."""

AGENT_SIGNER: Final = KeySigner(AGENT, lambda: well_known_key(AGENT_INDEX))
"""It also sends the calls that a keeper would send."""

_BATCH_SAMPLES: Final = 5_000
_SEQUENCES_AN_HOUR: Final = 100_000
_BEFORE_END_SECONDS: Final = 55
_OTHER_AGENTS_SECONDS: Final = 2
_SLOW_REPORTER_SECONDS: Final = 20
_PATIENCE_SECONDS: Final = 60
_POLL_SECONDS: Final = 0.03
_HOURS_A_MESSAGE: Final = 200


class GpuHour(Means):
    """One GPU's means over an hour."""

    @classmethod
    def of(
        cls, spec: ClusterSpec, *, uptime: Fraction, utilisation: Fraction, watts: Fraction | None
    ) -> GpuHour:
        """Check a user's values. Without `watts`, the power follows the utilisation."""
        if utilisation > uptime:
            raise Incoherent(
                f"utilisation is {float(utilisation):g}, above the uptime of {float(uptime):g}."
                f" Both are fractions of all GPU time, and a GPU cannot be busy while it is down",
                value=float(utilisation),
                limit=float(uptime),
            )
        peak = spec.gpu_max_power_watts
        if watts is None:
            watts = spec.gpu_idle_power_watts * (uptime - utilisation) + peak * utilisation
        if watts > peak:
            raise Malformed("watts of one GPU", float(watts), f"a number from 0 to {peak:,}")
        hour = cls(uptime, utilisation, watts)
        hour.check_power("watts of one GPU", spec.gpu_idle_power_watts)
        return hour

    @classmethod
    def idle(cls, spec: ClusterSpec) -> GpuHour:
        return cls(Fraction(1), Fraction(), Fraction(spec.gpu_idle_power_watts))


DOWN: Final = GpuHour(Fraction(), Fraction(), Fraction())


def cluster_samples(
    gpus: GpuSet, epoch: Epoch, hours: Mapping[str, Means], from_ms: int = 0
) -> list[Sample]:
    """Build the samples of the GPUs that `hours` names, for the hour's time from `from_ms` on."""
    start_ms, end_ms = epoch_window_ms(epoch)
    period = range(max(start_ms, from_ms), end_ms)
    means = rounded_up(hours)
    return [
        sample
        for gpu in gpus
        if gpu.uuid in means
        for sample in period_samples(gpu.gpu_id, gpu.sample_interval_ms, period, means[gpu.uuid])
    ]


def local_reporters(platform: Platform) -> list[str]:
    """Return the reporters of the local system that runs this chain, if there is one."""
    urls = local_system(platform)
    return [url for url in urls.reporters if is_answering(f"{url}/livez")] if urls else []


class SimulatedAgent:
    """Reports hours to `reporters`. `say` shows the progress of a long wait."""

    def __init__(
        self, platform: Platform, reporters: Sequence[str], say: Callable[[str], None]
    ) -> None:
        if not reporters:
            raise ConfigurationError(
                "no reporter runs for this chain: `rackstream.local(node=URL)` starts one"
            )
        self._platform = platform
        self._reporters = reporters
        self._say = say

    async def next_hour(self, cluster_id: int) -> Epoch:
        """Return the running hour, or the cluster's first measured one if that is later."""
        await self._platform.cluster(cluster_id)
        expected = await self._platform.oracle.next_epoch(cluster_id)
        if not expected:
            raise Conflict(
                f"cluster {cluster_id} is not live, so it is not measured", value=cluster_id
            )
        return Epoch(max(expected, epoch_at(await self._platform.now())))

    def gpus(self, cluster_id: int, epoch: Epoch) -> GpuSet:
        """Fetch a cluster's GPUs. Raises KeyRefused if they have an agent of their own."""
        gpus = gpu_manifests.download(self._reporters[0], cluster_id, epoch)
        if others := {gpu.agent for gpu in gpus} - {AGENT}:
            raise KeyRefused(
                f"only the agent {min(others)} can sign for the GPUs of cluster {cluster_id}. To"
                f" simulate a cluster's hours, create it with agent='TEST::{AGENT_INDEX}'",
                value=min(others),
            )
        return gpus

    async def post(self, gpus: GpuSet, epoch: Epoch, hours: Mapping[str, GpuHour]) -> None:
        """Post an hour's samples. `hours` is keyed by GPU name; the other GPUs count as down.

        If posted readings have covered the hour's first minutes, these samples cover the rest.
        """
        start_ms, end_ms = epoch_window_ms(epoch)
        sent = await self.progress(gpus.cluster_id)
        if not start_ms < sent.through_ms < end_ms:
            sent = Progress(0, start_ms)
        samples = cluster_samples(gpus, epoch, hours, sent.through_ms)
        period = range(sent.through_ms, end_ms)
        batches = self.sign(gpus.cluster_id, samples, period, sent.sequence, EnergySource.MODELLED)
        await move_clock(self._platform, epoch_end(epoch) - _BEFORE_END_SECONDS)
        await self.deliver(batches)

    async def idle_through_begun_hour(self, cluster_id: int) -> None:
        """If posted readings cover a part of the running hour, report the rest as idle."""
        epoch = epoch_at(await self._platform.now())
        start_ms, end_ms = epoch_window_ms(epoch)
        if start_ms < (await self.progress(cluster_id)).through_ms < end_ms:
            # A cluster with a real agent completes its own hour.
            with suppress(KeyRefused):
                gpus = self.gpus(cluster_id, epoch)
                spec, _ = await self._platform.registry.spec_at(cluster_id, epoch)
                await self.post(gpus, epoch, {gpu.uuid: GpuHour.idle(spec) for gpu in gpus})

    async def progress(self, cluster_id: int) -> Progress:
        """Return the number of a cluster's last batch, and the time that it declared."""
        return max(await _progress(self._reporters[0], cluster_id), default=Progress(0, 0))

    def sign(
        self,
        cluster_id: ClusterId,
        samples: list[Sample],
        period: range,
        last_sequence: int,
        energy_source: EnergySource,
        *,
        is_gapless: bool = False,
    ) -> list[SignedBatch]:
        """Sign samples in batches, of which the last one declares the period complete.

        An hour begins with sequence numbers of its own, unless `is_gapless` is set.
        """
        firsts = range(0, len(samples), _BATCH_SAMPLES)
        portions = [samples[first : first + _BATCH_SAMPLES] for first in firsts] or [[]]
        first_sequence = last_sequence + 1
        epoch, offset_ms = divmod(period.start, EPOCH_MS)
        if not (offset_ms or is_gapless) and first_sequence < epoch * _SEQUENCES_AN_HOUR:
            first_sequence = epoch * _SEQUENCES_AN_HOUR
            # The empty first batch shows that the gap in the sequence lies before this hour.
            portions.insert(0, [])
        domain = agent_domain(self._platform.chain_id, self._platform.oracle.address)
        signer = Signer(well_known_key(AGENT_INDEX))
        batches = []
        for index, portion in enumerate(portions):
            batch = SampleBatch.of(
                cluster_id=cluster_id,
                agent=signer.address,
                sequence=first_sequence + index,
                through_ms=period.stop if index == len(portions) - 1 else period.start - 1,
                energy_source=energy_source,
                samples=portion,
            )
            batches.append(sign_batch(batch, signer, domain))
        return batches

    async def deliver(self, batches: Sequence[SignedBatch]) -> None:
        """Post batches to every reporter. A repeated batch changes nothing."""
        # After these batches, the hours before them would no longer be known to have no samples.
        await self.skip_backlog((await self._platform.client.block()).time)
        async with _http_client() as http:
            for batch, url in product(batches, self._reporters):
                await _post_batch(http, url, batch)

    async def skip_backlog(self, now: int) -> None:
        """If the clock has jumped to `now` over days without samples, report them in bulk."""
        platform = self._platform
        until = epoch_at(now - CLOSE_SECONDS)
        all_ids = range(1, await platform.registry.cluster_count() + 1)
        due = [await platform.oracle.next_epoch(cluster_id) for cluster_id in all_ids]
        first = min(filter(None, due), default=until)
        if until - first <= MAX_REPORTED_HOURS or await find_chain_obstacle(platform):
            return
        cluster_ids = await self.measured_clusters()
        for cluster_id in cluster_ids:
            # A sample also counts in the first minutes of the next hour.
            through_ms = (await self.newest_declared_ms(cluster_id)) + LOOKBACK_MS
            first = max(first, epoch_at_ms(through_ms) + 1)
        if until - first <= MAX_REPORTED_HOURS:
            return
        # The reporter's clock is the newest block.
        if (await platform.client.block()).time < now:
            await move_clock(platform, now)
        for cluster_id in cluster_ids:
            await self.wait_for(cluster_id, Epoch(first - 1))
        await report_downtime(platform, cluster_ids, until)

    async def newest_declared_ms(self, cluster_id: int) -> int:
        """Return the latest time that any of a cluster's agents has declared, or 0."""
        sent = await _progress(self._reporters[0], cluster_id)
        return max((agent.through_ms for agent in sent), default=0)

    async def measured_clusters(self) -> list[int]:
        """List the clusters for which the reporters post hours."""
        return [
            cluster_id
            for cluster_id in range(1, await self._platform.registry.cluster_count() + 1)
            if await self._platform.oracle.next_epoch(cluster_id)
            and gpu_manifests.is_submitted(self._reporters[0], cluster_id)
        ]

    async def has_samples(self, cluster_id: int, epoch: Epoch) -> bool:
        return await has_samples(self._reporters[0], cluster_id, epoch)

    async def has_all_samples(self, cluster_ids: Sequence[int], epoch: Epoch) -> bool:
        """Whether every agent of these clusters has sent the whole hour."""
        _, end_ms = epoch_window_ms(epoch)
        sent = [await _progress(self._reporters[0], number) for number in cluster_ids]
        return all(
            min((agent.through_ms for agent in agents), default=0) >= end_ms for agents in sent
        )

    async def finish(self, cluster_ids: Sequence[int], epoch: Epoch) -> None:
        """End an hour, and wait until chain and reporters show it. Raises PeerUnavailable."""
        await move_clock_releasing(self._platform, AGENT_SIGNER, epoch_end(epoch))
        await self.wait_until_reported(cluster_ids, epoch)

    async def wait_until_reported(self, cluster_ids: Sequence[int], epoch: Epoch) -> None:
        """Wait until chain and reporters show an hour that has ended. Raises PeerUnavailable."""
        await self.skip_backlog(epoch_end(epoch))
        for cluster_id in cluster_ids:
            await self.wait_for(cluster_id, epoch)
        await self.wait_until_served(cluster_ids, epoch)

    async def wait_until_served(self, cluster_ids: Sequence[int], epoch: Epoch) -> None:
        """Wait until the reporters have indexed these clusters' reports up to `epoch`."""
        async with _http_client() as http:
            for cluster_id, url in product(cluster_ids, self._reporters):
                first, last = await self._platform.registry.epoch_range(cluster_id)
                if first <= epoch <= (last or epoch):
                    await _wait_until_served(http, url, cluster_id=cluster_id, epoch=epoch)

    async def wait_for(self, cluster_id: int, epoch: Epoch) -> None:
        """Wait until an hour that has ended is on chain, for as long as reports keep coming."""
        platform = self._platform
        seen = 0
        deadline = Deadline(_PATIENCE_SECONDS)
        while 0 < (expected := await platform.oracle.next_epoch(cluster_id)) <= epoch:
            if expected != seen:
                if (
                    epoch - expected >= _HOURS_A_MESSAGE
                    and expected // _HOURS_A_MESSAGE != seen // _HOURS_A_MESSAGE
                ):
                    self._say(f"{epoch - expected:,} skipped hours are still to be reported")
                seen = expected
                deadline = Deadline(_PATIENCE_SECONDS)
            if deadline.has_passed():
                reason = (
                    f"the simulated hour of cluster {cluster_id} (epoch {expected}) was not"
                    " reported: see /readyz on the reporter"
                )
                raise PeerUnavailable(self._reporters[0], reason)
            if await self._may_close(epoch, deadline.waited_seconds):
                # Reporters wait for silent agents until this time, which they see in a block.
                await move_clock(platform, epoch_end(epoch) + CLOSE_SECONDS)
                await asyncio.sleep(10 * _POLL_SECONDS)
            await asyncio.sleep(_POLL_SECONDS)

    async def _may_close(self, epoch: Epoch, waited_seconds: float) -> bool:
        """Whether to move the clock past the reporters' wait. That takes two minutes from the next
        hour's readings, so a reporter that has all samples gets more time first."""
        if not _OTHER_AGENTS_SECONDS < waited_seconds < _SLOW_REPORTER_SECONDS:
            return waited_seconds >= _SLOW_REPORTER_SECONDS
        with suppress(PeerUnavailable):
            if not await self.has_all_samples(await self.measured_clusters(), epoch):
                return True
        await asyncio.sleep(10 * _POLL_SECONDS)
        return False


async def has_samples(reporter: str, cluster_id: int, epoch: Epoch) -> bool:
    """Whether any agent has sent samples of this hour, or of a later one."""
    start_ms, _ = epoch_window_ms(epoch)
    return any(agent.through_ms > start_ms for agent in await _progress(reporter, cluster_id))


async def _progress(reporter: str, cluster_id: int) -> list[Progress]:
    """List the last batch of each of a cluster's agents: its number, and its declared time."""
    try:
        async with _http_client() as http:
            answer = await http.get(f"{reporter}/v1/clusters/{cluster_id}")
        agents = answer.raise_for_status().json()["agents"]
    except httpx.HTTPError as error:
        raise PeerUnavailable(reporter, reason_of(error)) from error
    return [Progress(int(agent["sequence"]), agent["throughMs"]) for agent in agents]


async def catch_up(
    platform: Platform, say: Callable[[str], None], *, closes_last_hour: bool = True
) -> None:
    """Wait until the reporter of `rackstream.local` has posted and finalised all past hours, so
    that a script's results do not depend on its speed. On other chains, this does nothing.

    The reporter waits two minutes for an hour's samples. `closes_last_hour` moves the clock past
    them. Without it, such an hour stays open. Raises PeerUnavailable.
    """
    reporters = local_reporters(platform)
    if len(reporters) != 1:
        return
    agent = SimulatedAgent(platform, reporters, say)
    cluster_ids = await agent.measured_clusters()
    await agent.skip_backlog(await platform.now())
    now = await platform.now()
    last = Epoch(epoch_at(now) - 1)
    is_open = now < epoch_end(last) + CLOSE_SECONDS and not closes_last_hour
    if is_open and not await agent.has_all_samples(cluster_ids, last):
        last = Epoch(last - 1)
    for cluster_id in cluster_ids:
        await agent.wait_for(cluster_id, last)
        deadline = Deadline(_PATIENCE_SECONDS)
        while await platform.oracle.finalizable(cluster_id, 1):
            if deadline.has_passed():
                raise PeerUnavailable(
                    reporters[0], "past hours were not finalised: see /readyz on the reporter"
                )
            await asyncio.sleep(_POLL_SECONDS)


async def describe_dispute_window(platform: Platform) -> str | None:
    """Say why an hour that was just reported is not final yet. None if it is."""
    seconds = await platform.oracle.dispute_window_seconds()
    if not seconds:
        return None
    return (
        f"Reported hours count only after this platform's dispute window of {duration(seconds)}."
        " It passes as you report the following hours."
    )


def _http_client() -> httpx.AsyncClient:
    return AsyncLimitedClient(max_bytes=BULK_MAX_BYTES, timeout=_PATIENCE_SECONDS, trust_env=False)


async def _wait_until_served(
    http: httpx.AsyncClient, url: str, *, cluster_id: int, epoch: Epoch
) -> None:
    """Wait until a reporter's API shows an hour. A reporter indexes a report after it is mined."""
    deadline = Deadline(_PATIENCE_SECONDS)
    pause = _POLL_SECONDS
    while not deadline.has_passed():
        with suppress(httpx.HTTPError):
            answer = await http.get(f"{url}/v1/clusters/{cluster_id}")
            newest = answer.raise_for_status().json()["lastEpoch"]
            if newest is not None and newest["epoch"] >= epoch:
                return
        await asyncio.sleep(pause)
        pause = min(2 * pause, 5 * _POLL_SECONDS)
    raise PeerUnavailable(
        url, f"the simulated hour (epoch {epoch}) is on chain, but the reporter does not show it"
    )


async def _post_until_answered(
    http: httpx.AsyncClient, url: str, batch: SignedBatch
) -> httpx.Response:
    """Wait for a reporter that restarts: it would report the hour from the batches so far."""
    deadline = Deadline(_PATIENCE_SECONDS)
    headers = {"Content-Type": "application/json"}
    while True:
        try:
            answer = await http.post(f"{url}/v1/samples", content=batch.to_json(), headers=headers)
            if answer.status_code != httpx.codes.SERVICE_UNAVAILABLE or deadline.has_passed():
                return answer
        except httpx.HTTPError as error:
            if deadline.has_passed():
                raise PeerUnavailable(url, reason_of(error)) from error
        await asyncio.sleep(10 * _POLL_SECONDS)


async def _post_batch(http: httpx.AsyncClient, url: str, batch: SignedBatch) -> None:
    answer = await _post_until_answered(http, url, batch)
    cluster_id = batch.batch.cluster_id
    if answer.status_code == httpx.codes.CONFLICT:
        raise Conflict(
            f"cluster {cluster_id} already has other samples for this hour: the reporter is ahead"
            " of the chain, as after evm_revert. Restart `rackstream local`, which moves the"
            " chain's clock past those samples",
            value=cluster_id,
        )
    if answer.status_code == httpx.codes.UNPROCESSABLE_ENTITY:
        # The hour has closed meanwhile, for example. Sending the batch again cannot help.
        raise Conflict(
            f"the reporter refused samples of cluster {cluster_id}: {answer.json()['detail']}."
            " Their time counts as downtime. Go on with the next hour",
            value=cluster_id,
        )
    if not answer.is_success:
        raise PeerUnavailable(url, answer.text)
