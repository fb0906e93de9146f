"""Records many hours of readings in one request, with the same result as one post for each hour.

1. Check all rows.
2. Skip the rows that an earlier attempt has recorded.
3. Post the next row as usual. That brings the clock to a full hour.
4. For each day of the other rows, sign the samples, and let `stand_in` store and measure them.
5. Mine one block that moves the clock to that day's end, and carries its reports.

If the process dies between steps 4 and 5, the reporter posts that day from the stored samples.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from itertools import batched
from typing import Final

from pydantic import Field

from rackstream.base.schemas import Model
from rackstream.chain.plan import Step
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict, Unavailable
from rackstream.domain.formatting import counted, utc
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_window_ms
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.samples import SignedBatch
from rackstream.domain.types import ClusterId, EnergySource, Epoch
from rackstream.library.shortcuts.bulk_reports import HOURS_A_BLOCK
from rackstream.library.shortcuts.fast_forward import FastForward, find_obstacle
from rackstream.library.shortcuts.hours import SimulatedAgent, cluster_samples
from rackstream.oracle.agent.sources.posts import Post, PostedGpu
from rackstream.simulate.readings.bookmarks import Bookmarks, Portion
from rackstream.simulate.readings.history_rows import parse_rows, read_rows
from rackstream.simulate.readings.readings import LocalAgent, with_cluster_ids
from rackstream.simulate.readings.stand_in import StandIn, standing_in

_GPU_HOURS_A_BLOCK: Final = 2_000
"""A block's samples are in memory together, so a large cluster gets fewer hours in each."""


class RecordedHistory(Model):
    """A history that is on chain."""

    hours: int = Field(description="The number of rows.")
    epoch: int = Field(description="The last row's hour, in hours since 1970.")
    until: str = Field(description="The end of that hour, in UTC.")
    warnings: list[str]


@dataclass(frozen=True, kw_only=True)
class Histories:
    """`database_url` is the reporter's. It is None if another program has started the reporter."""

    local_agent: LocalAgent
    bookmarks: Bookmarks
    reporters: Sequence[str]
    database_url: str | None
    say: Callable[[str], None]

    async def accept(self, platform: Platform, body: bytes) -> RecordedHistory:
        rows = parse_rows(body)
        database_url = await self._require_possible(platform)
        agent = SimulatedAgent(platform, self.reporters, self.say)
        gpus = await self.local_agent.gpus(platform)
        posts = await asyncio.to_thread(read_rows, await with_cluster_ids(platform, rows), gpus)
        recorded = await self.bookmarks.count_recorded(agent, body, len(posts))
        warnings = []
        if recorded:
            warnings.append(f"An earlier attempt had recorded {counted(recorded, 'hour')}.")
            # That attempt may have stored samples, and then failed to move the clock past them.
            await FastForward.start(platform, self.say, is_running=False)
            gpus = await self.local_agent.gpus(platform)
        if left := posts[recorded:]:
            await _require_unchanged_specs(platform, agent, left, gpus)
            portion = Portion(body, recorded, recorded + 1)
            warnings += await self.local_agent.accept_row(platform, left[0], portion)
            if later := left[1:]:
                await self._record(platform, database_url, _ids_of(gpus), later, portion)
        end_ms = max([await agent.newest_declared_ms(number) for number in _ids_of(gpus)])
        return RecordedHistory(
            hours=len(posts),
            epoch=(end_ms - 1) // EPOCH_MS,
            until=utc(end_ms // 1_000),
            warnings=warnings,
        )

    async def _record(
        self,
        platform: Platform,
        database_url: str,
        cluster_ids: Sequence[ClusterId],
        posts: Sequence[Post],
        recorded: Portion,
    ) -> None:
        """Record the rows that follow the portion `recorded`."""
        forward = await FastForward.start(platform, self.say, is_running=False)
        agent = forward.agent
        async with standing_in(platform, forward.reports.reporter, database_url) as stand_in:
            recording = _Recording(
                forward=forward,
                stand_in=stand_in,
                gpus=[agent.gpus(number, Epoch(forward.epoch)) for number in cluster_ids],
                sequences={
                    number: (await agent.progress(number)).sequence for number in cluster_ids
                },
                bookmarks=self.bookmarks,
            )
            await recording.run(posts, recorded)
        await forward.wait_until_indexed()

    async def _require_possible(self, platform: Platform) -> str:
        """Return the database's URL. Raises Conflict."""
        obstacle = await find_obstacle(platform)
        if obstacle is None and self.database_url is not None:
            return self.database_url
        obstacle = obstacle or "another program has started this chain's reporter"
        raise Conflict(f"a history cannot be recorded, because {obstacle}. Post its hours singly")


@dataclass(frozen=True, kw_only=True)
class _Recording:
    """Records a history's rows in bulk. `gpus` has each cluster with simulated GPUs, and
    `sequences` the number of its last batch."""

    forward: FastForward
    stand_in: StandIn
    gpus: Sequence[GpuSet]
    sequences: dict[ClusterId, int]
    bookmarks: Bookmarks

    async def run(self, posts: Sequence[Post], portion: Portion) -> None:
        """`posts` are the rows after `portion`."""
        first = self.forward.epoch
        by_epoch = {post.epoch or epoch: post for epoch, post in enumerate(posts, first)}
        if min(by_epoch) < first:
            raise Unavailable("another program has moved the chain's clock during this request")
        hours = _GPU_HOURS_A_BLOCK // sum(map(len, self.gpus))
        hours = min(max(hours, 1), HOURS_A_BLOCK)
        for epochs in batched(map(Epoch, range(first, max(by_epoch) + 1)), hours, strict=False):
            day = {epoch: by_epoch[epoch] for epoch in epochs if epoch in by_epoch}
            portion = Portion(portion.body, portion.stop, portion.stop + len(day))
            batches = [batch for epoch, post in day.items() for batch in self._sign(epoch, post)]
            if batches:
                last = batches[-1].batch
                self.bookmarks.save(portion, last.cluster_id, last.through_ms)
            await self.stand_in.store(batches)
            postings = [step for epoch in epochs if (step := await self._posting(epoch))]
            await self.forward.pass_reported(len(epochs), postings)

    def _sign(self, epoch: Epoch, post: Post) -> list[SignedBatch]:
        batches = []
        for gpus in self.gpus:
            own = {gpu.uuid: post.readings[gpu.uuid] for gpu in gpus if gpu.uuid in post.readings}
            if own and epoch in self.forward.clusters[gpus.cluster_id].epochs:
                is_estimated = any(means.is_estimated for means in own.values())
                batches += self.forward.agent.sign(
                    gpus.cluster_id,
                    cluster_samples(gpus, epoch, own),
                    range(*epoch_window_ms(epoch)),
                    last_sequence=self.sequences[gpus.cluster_id],
                    energy_source=EnergySource.MODELLED if is_estimated else EnergySource.METERED,
                    # A reporter shows an agent's progress only up to a gap that lies ahead.
                    is_gapless=True,
                )
                self.sequences[gpus.cluster_id] = batches[-1].batch.sequence
        return batches

    async def _posting(self, epoch: Epoch) -> Step | None:
        """The call that posts an hour's report. The audit reads the metrics from such a call."""
        forward = self.forward
        due = [cluster.id for cluster in forward.clusters.values() if epoch in cluster.epochs]
        if not due:
            return None
        data = forward.reports.call(epoch, await self.stand_in.measure(due, epoch))
        return Step(forward.platform.oracle.address, data, "Post a report.")


async def _require_unchanged_specs(
    platform: Platform, agent: SimulatedAgent, posts: Sequence[Post], gpus: Mapping[str, PostedGpu]
) -> None:
    """The rows were checked against today's GPUs and ratings. Raises Conflict if those change."""
    for cluster_id in _ids_of(gpus):
        first = await agent.next_hour(cluster_id)
        last = posts[-1].epoch or first + len(posts) - 1
        _, since = await platform.registry.spec_at(cluster_id, last)
        if since > first:
            raise Conflict(
                f"the specification of cluster {cluster_id} changes in epoch {since}. Nothing was"
                " recorded: post the hours before that epoch first",
                value=last,
                limit=since,
            )


def _ids_of(gpus: Mapping[str, PostedGpu]) -> list[ClusterId]:
    return sorted({ClusterId(gpu.cluster_id) for gpu in gpus.values()})
