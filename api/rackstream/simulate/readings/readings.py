"""Takes readings for a local chain, by the agent's rules. It moves the clock instead of waiting."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final, NamedTuple

from rackstream.base.clock import SystemClock
from rackstream.chain.contracts.symbols import ClusterNames
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterSpec
from rackstream.domain.errors import Conflict, KeyRefused, PeerUnavailable
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.samples import SignedBatch
from rackstream.domain.telemetry.sequences import Progress
from rackstream.domain.types import CLOSE_SECONDS, ClusterId, Epoch
from rackstream.library.shortcuts.downtime import name_clusters
from rackstream.library.shortcuts.hours import (
    AGENT_SIGNER,
    SimulatedAgent,
    catch_up,
    describe_dispute_window,
)
from rackstream.oracle.agent.sources.coverage import LATE_MS, Coverage, Covered, hour_start
from rackstream.oracle.agent.sources.posts import (
    Post,
    PostedGpu,
    Recorded,
    parse_entries,
    read_post,
)
from rackstream.own.instalments.local_clock import move_clock_releasing
from rackstream.simulate.readings.bookmarks import Bookmarks, Portion
from rackstream.simulate.readings.punctuality import Clocks, describe_lateness

_MAX_SKIPPED_MS: Final = 31 * 24 * EPOCH_MS
"""The clock cannot go back, so a mistyped epoch must not move it by years."""


@dataclass
class _Cluster:
    """A cluster with simulated GPUs. `sent` is the last batch that was signed for it."""

    id: ClusterId
    spec: ClusterSpec
    coverage: Coverage
    sent: Progress

    def sign(self, agent: SimulatedAgent, now_ms: int) -> list[SignedBatch]:
        """Sign the open hour's samples too, because any command can move the clock past it."""
        coverage = self.coverage
        coverage.close_until(now_ms)
        open_until_ms = hour_start(coverage.closed_ms) + EPOCH_MS
        # Reporters refuse the samples of hours for which they no longer wait.
        awaited_ms = hour_start(now_ms - CLOSE_SECONDS * 1_000)
        samples = coverage.samples(range(awaited_ms, open_until_ms))
        coverage.forget(open_until_ms)
        # `report_hour` and a restart continue from the declared time, so it includes all samples.
        period = range(self.sent.through_ms, min(coverage.covered_ms, open_until_ms - 1))
        if not samples and not period:
            return []
        label = coverage.energy_source(samples[0].at_ms if samples else period.stop)
        batches = agent.sign(self.id, samples, period, self.sent.sequence, label)
        self.sent = Progress(batches[-1].batch.sequence, period.stop)
        return batches


class _Step(NamedTuple):
    """The batches to send once the clock has moved to `at_ms`."""

    at_ms: int
    batches: list[SignedBatch]


@dataclass(kw_only=True)
class _Delivery:
    """An accepted post on its way to the chain. `last_closed` is set if it completes an hour."""

    body: bytes
    post: Post
    arrived_ms: int
    end_ms: int
    warnings: list[str]
    steps: list[_Step]
    cluster_ids: list[ClusterId]
    last_closed: Epoch | None

    async def run(self, platform: Platform, agent: SimulatedAgent) -> None:
        """Raises PeerUnavailable. A second call continues where the first one stopped."""
        while self.steps:
            at_ms, batches = self.steps[0]
            # Another block could end the reporters' wait for the rest of these batches.
            if (await platform.client.block()).time * 1_000 < at_ms:
                await move_clock_releasing(platform, AGENT_SIGNER, at_ms // 1_000)
            await agent.deliver(batches)
            del self.steps[0]
        if self.last_closed is not None:
            await agent.wait_until_reported(self.cluster_ids, self.last_closed)


class LocalAgent:
    """The agent of all clusters with simulated GPUs, which share the chain's clock."""

    def __init__(
        self, reporters: Sequence[str], bookmarks: Bookmarks, say: Callable[[str], None]
    ) -> None:
        self._reporters = reporters
        self._bookmarks = bookmarks
        self._say = say
        self._clusters: dict[ClusterId, _Cluster] = {}
        self._unfinished: _Delivery | None = None
        self._answered_at: Clocks | None = None

    async def accept(self, platform: Platform, body: bytes) -> Recorded:
        """Take a post. After PeerUnavailable, the same body finishes it, and counts only once."""
        agent = SimulatedAgent(platform, self._reporters, self._say)
        try:
            delivery = await self._finish(platform, agent)
            if delivery is None or delivery.body != body:
                (entries,) = await with_cluster_ids(platform, [parse_entries(body)])
                post = read_post(entries, await self.gpus(platform))
                if post.end_ms and await self._bookmarks.count_recorded(agent, body, 1):
                    await catch_up(platform, self._say, closes_last_hour=False)
                    return post.answer(post.end_ms, [])
                delivery = await self._plan(platform, agent, post, body)
                # Without an epoch, the same body is the next period's post.
                await self._start(platform, delivery, Portion(body, 0, 1) if post.end_ms else None)
        except PeerUnavailable as error:
            error.reword(f"{error.message}. Send the same post again: it counts only once")
            raise
        return await self._answer(platform, delivery)

    async def gpus(self, platform: Platform) -> dict[str, PostedGpu]:
        """Bring the chain up to date for the next post, and return the GPUs that it can name."""
        agent = SimulatedAgent(platform, self._reporters, self._say)
        await self._finish(platform, agent)
        await agent.skip_backlog(await platform.now())
        clusters = await self._read_clusters(platform, agent)
        return {name: gpu for cluster in clusters for name, gpu in cluster.coverage.gpus.items()}

    async def accept_row(self, platform: Platform, post: Post, portion: Portion) -> list[str]:
        """Take one row of a history, after `gpus`. Returns the warnings."""
        agent = SimulatedAgent(platform, self._reporters, self._say)
        # A history has no time of arrival, so it is never late.
        delivery = await self._plan(platform, agent, post, portion.body, is_timed=False)
        await self._start(platform, delivery, portion)
        return (await self._answer(platform, delivery)).warnings

    async def _start(
        self, platform: Platform, delivery: _Delivery, portion: Portion | None
    ) -> None:
        batches = [signed.batch for signed in delivery.steps[-1].batches]
        complete = [batch for batch in batches if batch.through_ms == delivery.end_ms]
        if portion and complete and not delivery.post.refused:
            self._bookmarks.save(portion, complete[-1].cluster_id, delivery.end_ms)
        self._unfinished = delivery
        await self._finish(platform, SimulatedAgent(platform, self._reporters, self._say))

    async def _answer(self, platform: Platform, delivery: _Delivery) -> Recorded:
        if self._answered_at is None and (window := await describe_dispute_window(platform)):
            delivery.warnings.append(window)
        self._answered_at = await _read_clocks(platform)
        return delivery.post.answer(delivery.end_ms, delivery.warnings)

    async def _finish(self, platform: Platform, agent: SimulatedAgent) -> _Delivery | None:
        """Run the unfinished delivery, unless the chain has been reset since its post."""
        delivery = self._unfinished
        self._unfinished = None
        if delivery is None or await platform.now() * 1_000 < delivery.arrived_ms:
            return None
        try:
            await delivery.run(platform, agent)
        except PeerUnavailable:
            self._unfinished = delivery
            raise
        return delivery

    async def _plan(
        self,
        platform: Platform,
        agent: SimulatedAgent,
        post: Post,
        body: bytes,
        *,
        is_timed: bool = True,
    ) -> _Delivery:
        """Choose a post's period, and sign its samples."""
        clusters = list(self._clusters.values())
        arrival = await _read_clocks(platform)
        for cluster in clusters:
            cluster.coverage.check(post, max(arrival.chain_ms, post.end_ms or 0))
        now_ms = await _monitors_time(platform, post, arrival.chain_ms)
        first_open = _first_open(clusters)
        for cluster in clusters:
            cluster.coverage.close_until(now_ms)
        at_ms, posted = _schedule(post, clusters, now_ms)
        if post.is_hourly and at_ms > now_ms:
            _require_valid(post)
        lateness = describe_lateness(post, arrival, self._answered_at)
        warnings = [lateness] if lateness and is_timed else []
        steps = []
        if early := _running_before_new_cluster(post, posted, now_ms, at_ms):
            start_ms = at_ms - EPOCH_MS
            for cluster in early:
                cluster.coverage.add(replace(post, end_ms=start_ms, refused={}), start_ms)
            steps.append(_sign_step(agent, clusters, start_ms))
            warnings.append(
                f"The readings of {name_clusters([cluster.id for cluster in early])} also cover the"
                " hour before, because a new cluster is measured only from the next full hour."
            )
        warnings += _describe_left_out(clusters, posted, now_ms, at_ms)
        end_ms = at_ms
        for cluster in posted:
            end_ms, said = cluster.coverage.add(post, at_ms)
            warnings += said
        steps.append(_sign_step(agent, clusters, at_ms))
        next_open = _first_open(clusters)
        return _Delivery(
            body=body,
            post=post,
            arrived_ms=now_ms,
            end_ms=end_ms,
            warnings=list(dict.fromkeys(warnings)),
            steps=steps,
            cluster_ids=[cluster.id for cluster in clusters],
            last_closed=Epoch(next_open - 1) if next_open > first_open else None,
        )

    async def _read_clusters(self, platform: Platform, agent: SimulatedAgent) -> list[_Cluster]:
        clusters = {}
        for cluster_id in map(ClusterId, range(1, await platform.registry.cluster_count() + 1)):
            # Clusters that are not live, or that have a real agent, are left out.
            with suppress(Conflict, KeyRefused):
                clusters[cluster_id] = await self._read_cluster(platform, agent, cluster_id)
        if not clusters:
            raise Conflict(
                "there is no live cluster with simulated GPUs: call create_cluster() first"
            )
        self._clusters = clusters
        return list(clusters.values())

    async def _read_cluster(
        self, platform: Platform, agent: SimulatedAgent, cluster_id: ClusterId
    ) -> _Cluster:
        """Continue a cluster's coverage. It starts anew if anything else has reported since."""
        epoch = await agent.next_hour(cluster_id)
        spec, _ = await platform.registry.spec_at(cluster_id, epoch)
        sent = await agent.progress(cluster_id)
        reported_ms = await platform.oracle.next_epoch(cluster_id) * EPOCH_MS
        known = self._clusters.get(cluster_id)
        is_unchanged = known is not None and known.sent == sent and known.spec == spec
        if known and is_unchanged and reported_ms <= known.coverage.closed_ms:
            return known
        records = agent.gpus(cluster_id, epoch)
        rating = PostedGpu(
            cluster_id, spec.gpu_idle_power_watts, spec.gpu_max_power_watts, estimates_power=True
        )
        gpus = {record.uuid: rating for record in records}
        through_ms = max(sent.through_ms, reported_ms)
        interval_ms = min(record.sample_interval_ms for record in records)
        coverage = Coverage(gpus, interval_ms, Covered.after(through_ms))
        return _Cluster(cluster_id, spec, coverage, Progress(sent.sequence, through_ms))


async def with_cluster_ids(
    platform: Platform, posts: Sequence[list[dict[str, Any]]]
) -> list[list[dict[str, Any]]]:
    """Replace the clusters' symbols by their ids. A real agent knows only the id."""
    names = ClusterNames(platform.registry, "GET /v1/clusters")

    async def with_id(entry: dict[str, Any]) -> dict[str, Any]:
        if isinstance(entry.get("cluster"), str):
            return entry | {"cluster": await names.find(entry["cluster"])}
        return entry

    return [[await with_id(entry) for entry in entries] for entries in posts]


async def _read_clocks(platform: Platform) -> Clocks:
    return Clocks(SystemClock().now_ms(), await platform.now() * 1_000)


async def _monitors_time(platform: Platform, post: Post, chain_ms: int) -> int:
    """Return the chain's time. Earlier posts may have moved it ahead of the monitor's, so it goes
    back to the end of a dated post's hour, unless a block has ended that hour."""
    if post.end_ms is None or post.end_ms >= chain_ms or not post.readings:
        return chain_ms
    if (await platform.client.block()).time * 1_000 >= post.end_ms:
        return chain_ms
    await platform.client.request("evm_mine", [post.end_ms // 1_000])
    return post.end_ms


def _schedule(post: Post, clusters: Sequence[_Cluster], now_ms: int) -> tuple[int, list[_Cluster]]:
    """Return the time at which a real agent would get this post, and the clusters that it is for.
    Raises Conflict if that time is too far ahead."""
    dues = [(due, cluster) for cluster in clusters if (due := cluster.coverage.due_ms(post))]
    running = [(due, cluster) for due, cluster in dues if cluster.coverage.closed_ms <= now_ms]
    # Minutes do not skip to a new cluster's first hour while other clusters need them.
    if running and not post.is_hourly:
        dues = running
    at_ms = max([now_ms, *(due for due, _ in dues)])
    if at_ms - now_ms > _MAX_SKIPPED_MS:
        raise Conflict(
            f"that epoch is over a month ahead of the chain's, which is {now_ms // EPOCH_MS}."
            " If it is right, first run `rackstream dev advance`",
            limit=now_ms // EPOCH_MS,
        )
    return at_ms, [cluster for _, cluster in dues]


def _require_valid(post: Post) -> None:
    """Do not end an hour for a faulty post: the corrected one would land in the next hour."""
    for error in post.refused.values():
        error.reword(f"{error.message}. Nothing was recorded: correct that, and post all again")
        raise error


def _running_before_new_cluster(
    post: Post, posted: Sequence[_Cluster], now_ms: int, at_ms: int
) -> list[_Cluster]:
    """List the clusters whose running hour the clock skips to reach a new cluster's first hour."""
    start_ms = at_ms - EPOCH_MS
    has_new = any(now_ms < cluster.coverage.closed_ms == start_ms for cluster in posted)
    if not post.is_hourly or not has_new:
        return []
    return [cluster for cluster in posted if cluster.coverage.covered_ms < start_ms]


def _describe_left_out(
    clusters: Sequence[_Cluster], posted: Sequence[_Cluster], now_ms: int, at_ms: int
) -> Iterator[str]:
    left_out = [
        cluster.id
        for cluster in clusters
        if cluster not in posted
        and at_ms - cluster.coverage.covered_ms > cluster.coverage.interval_ms + LATE_MS
    ]
    if left_out and at_ms > now_ms:
        yield (
            f"This post moved the clock, but left out {name_clusters(left_out)}, which counts as"
            " downtime. All clusters share the clock: send their readings in one list."
        )


def _sign_step(agent: SimulatedAgent, clusters: Sequence[_Cluster], at_ms: int) -> _Step:
    return _Step(at_ms, [batch for cluster in clusters for batch in cluster.sign(agent, at_ms)])


def _first_open(clusters: Sequence[_Cluster]) -> int:
    return min(cluster.coverage.closed_ms for cluster in clusters) // EPOCH_MS
