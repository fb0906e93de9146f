"""Accepts signed batches of samples: validates, stores and then acknowledges them.

A batch from an agent is validated in this order:

1. It has at most 2 MiB and 10,000 samples, spans at most 48 hours, and all fields are in range.
2. The agent that it names signed it.
3. If the same batch is already stored, the answer is the same as before. A different batch with the
   same sequence number is rejected.
4. Its samples and `throughMs` are at most 60 s ahead of the clock.
5. Its last sample is in an open epoch: one that is not on chain, that this reporter has not signed,
   and that the agent has not declared complete. A batch that ends before the cluster's first epoch
   is rejected.
6. The agent is registered on chain for every GPU in the batch. For an empty batch, the agent must
   have at least one registered GPU, in the batch's hour or now.
7. The agent has not sent far more in this epoch than its GPUs can produce.

A batch from a peer reporter gets only checks 1, 2 and 6; the peer ran the others earlier. Two
different batches with one sequence number can therefore both be stored. If their samples conflict,
every reporter uses the sample with the smaller leaf hash, so that all compute the same metrics.

Batches that arrive during a commit wait for the next commit. If too many wait, in total or from one
agent, further batches get Overloaded, and their agents send them again.

Large requests run checks 1 and 2 in `workers`, which use extra processes for large clusters. All
state is in the database, so several processes can accept batches.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Sequence
from contextvars import Context
from dataclasses import dataclass, field
from typing import Final

from rackstream.base.clock import Clock
from rackstream.base.store.samples.commits import AgentKey, AgentState, Commit, CommitStore, key_of
from rackstream.domain.errors import NotMeasuredYet, Overloaded, RackstreamError
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_at_ms
from rackstream.domain.telemetry.packed_batches import PackedBatch
from rackstream.domain.telemetry.verification import Verified, verify_batches
from rackstream.domain.types import MIN_SAMPLE_INTERVAL_MS, ClusterId, Digest, Epoch
from rackstream.oracle.server.errors import Backdated, SequenceReused
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from rackstream.oracle.server.samples.batch_checks import ChainChecks
from rackstream.oracle.server.samples.manifests import Manifests
from rackstream.oracle.server.samples.workers import Workers

MAX_WAITING_BYTES: Final = 32 * 1024 * 1024
"""The maximum total size of unanswered batches: what a million GPUs send in ten seconds."""

MAX_WAITING_OF_AGENT: Final = 256
"""The most batches of one agent that may wait at once. An agent normally sends one at a time."""

# An agent's limit per epoch, in samples and batches: twice what its GPUs produce at the shortest
# interval, plus a reserve.
_LOAD_PER_GPU: Final = 2 * EPOCH_MS // MIN_SAMPLE_INTERVAL_MS
_LOAD_RESERVE: Final = 30_000

_MAX_GROUP: Final = 2_000

# A later time could overflow the database's 64-bit integers.
_MAX_QUERIED_MS: Final = 2**62

# Under load, a pause puts more batches into each commit, which makes each batch cheaper.
_BUSY_GROUP: Final = 16
_PAUSE_SECONDS: Final = 0.05

# A request up to this size is verified on the event loop, in some 10 ms.
_SMALL_BYTES: Final = 64 * 1024


@dataclass(frozen=True, slots=True)
class Accepted:
    """The result of accepting a batch. `is_new` is false for a duplicate. `cluster_gpus` is the
    cluster's size, or 0 if unknown."""

    batch: PackedBatch
    received_at_ms: int
    is_new: bool
    cluster_gpus: int

    @property
    def id(self) -> Digest:
        return self.batch.id


Outcome = Accepted | RackstreamError


@dataclass(slots=True)
class _Entry:
    """A batch waiting to be committed. `too_early` and `unregistered` hold the errors of failed
    checks. They are ignored if the batch is a duplicate, which must get its original answer."""

    batch: PackedBatch
    key: AgentKey
    is_from_peer: bool
    too_early: RackstreamError | None = None
    unregistered: RackstreamError | None = None
    agent_gpus: int = 0
    cluster_gpus: int = 0
    outcome: asyncio.Future[Outcome] = field(default_factory=asyncio.Future)


@dataclass(kw_only=True, eq=False, repr=False)
class Ingest:
    """Validates incoming sample batches, and stores them in group commits. `domain` comes from
    `agent_domain`."""

    watch: ChainWatch
    clock: Clock
    manifests: Manifests
    store: CommitStore
    domain: Eip712Domain
    workers: Workers

    def __post_init__(self) -> None:
        self._cluster_gpus: dict[ClusterId, int] = {}
        self._queue: list[_Entry] = []
        self._waiting_bytes = 0
        self._waiting: Counter[AgentKey] = Counter()
        self._committing: asyncio.Task[None] | None = None
        self._listeners: list[Callable[[], None]] = []

    def on_accepted(self, listener: Callable[[], None]) -> None:
        """Call `listener` after every commit with new batches."""
        self._listeners.append(listener)

    async def close(self, clusters: Collection[ClusterId], epoch: Epoch) -> None:
        """Stop accepting samples up to `epoch`, because this reporter is signing its report."""
        await self.store.close(clusters, epoch)

    async def submit(self, bodies: Sequence[bytes]) -> list[Outcome]:
        """Accept batches from their agents, and return one result for each. A result is a receipt,
        the error of the first failed check (see the module docstring), or Unavailable.

        Raises Overloaded if too many batches wait, and Unavailable if a worker process ended.
        """
        size = sum(map(len, bodies))
        if self._waiting_bytes + size > MAX_WAITING_BYTES:
            raise Overloaded(
                "bytes of sample batches in its queue", self._waiting_bytes, MAX_WAITING_BYTES
            )
        self._waiting_bytes += size
        try:
            return await self._accept(bodies, is_from_peer=False)
        finally:
            self._waiting_bytes -= size

    async def accept_from_peer(self, bodies: Sequence[bytes]) -> list[Outcome]:
        """Accept a peer's batches. Returns a receipt or an error for each. Raises Unavailable."""
        return await self._accept(bodies, is_from_peer=True)

    async def _accept(self, bodies: Sequence[bytes], *, is_from_peer: bool) -> list[Outcome]:
        checks = ChainChecks(self.watch, self.clock, self.manifests)
        entries: list[_Entry | RackstreamError] = []
        for found in await self._verify(bodies):
            if isinstance(found, RackstreamError):
                entries.append(found)
                continue
            try:
                entries.append(await self._checked(found, checks, is_from_peer))
            except RackstreamError as error:
                entries.append(error)
        for entry in entries:
            if isinstance(entry, _Entry):
                self._enqueue(entry)
        outcomes: list[Outcome] = []
        for entry in entries:
            if isinstance(entry, _Entry):
                outcomes.append(await self._outcome(entry))
            else:
                outcomes.append(entry)
        return outcomes

    async def _verify(self, bodies: Sequence[bytes]) -> list[Verified]:
        if sum(map(len, bodies)) <= _SMALL_BYTES:
            return verify_batches(bodies, self.domain)
        gpus = sum(self._cluster_gpus.values())
        return await self.workers.run(gpus, verify_batches, bodies, self.domain)

    async def _checked(self, batch: PackedBatch, checks: ChainChecks, is_from_peer: bool) -> _Entry:
        entry = _Entry(batch, (batch.cluster_id, batch.account), is_from_peer)
        try:
            if not is_from_peer:
                await checks.check_future(batch)
        except RackstreamError as error:
            entry.too_early = error
            return entry
        try:
            entry.agent_gpus, entry.cluster_gpus = await checks.check_registered(batch)
            self._cluster_gpus[batch.cluster_id] = entry.cluster_gpus
        except RackstreamError as error:
            if is_from_peer:
                raise
            entry.unregistered = error
        return entry

    def _enqueue(self, entry: _Entry) -> None:
        waiting = self._waiting[entry.key]
        if waiting >= MAX_WAITING_OF_AGENT and not entry.is_from_peer:
            entry.outcome.set_result(
                Overloaded("batches from this agent in its queue", waiting, MAX_WAITING_OF_AGENT)
            )
            return
        self._waiting[entry.key] += 1
        self._queue.append(entry)
        if self._committing is None or self._committing.done():
            # Use a new context, or this request's id would appear in the task's log lines.
            self._committing = asyncio.create_task(self._commit_queue(), context=Context())

    async def _outcome(self, entry: _Entry) -> Outcome:
        """Wait for a batch's result. Backdated becomes NotMeasuredYet for a cluster that is new."""
        outcome = await entry.outcome
        if not isinstance(outcome, Backdated):
            return outcome
        batch = entry.batch
        try:
            first_epoch = (await self.watch.cluster(batch.cluster_id)).first_epoch
        except RackstreamError as error:
            return error
        # After the first epoch, such an old sample means that the agent's clock is wrong.
        is_beginning = epoch_at_ms(self.clock.now_ms()) <= first_epoch
        if is_beginning and batch.last_at_ms < first_epoch * EPOCH_MS:
            return NotMeasuredYet(
                "the time of the batch's last sample", batch.last_at_ms, first_epoch * EPOCH_MS
            )
        return outcome

    async def _commit_queue(self) -> None:
        while self._queue:
            group = self._queue[:_MAX_GROUP]
            self._queue = self._queue[_MAX_GROUP:]
            outcomes: Sequence[Outcome | Exception]
            try:
                outcomes = await self._commit(group)
            except Exception as error:  # noqa: BLE001 - each waiting request gets it
                outcomes = [error] * len(group)
            self._waiting -= Counter(entry.key for entry in group)
            _deliver(group, outcomes)
            if any(isinstance(outcome, Accepted) and outcome.is_new for outcome in outcomes):
                for listener in self._listeners:
                    listener()
            if len(group) >= _BUSY_GROUP and len(self._queue) < _MAX_GROUP:
                await asyncio.sleep(_PAUSE_SECONDS)

    async def _commit(self, group: Sequence[_Entry]) -> list[Outcome]:
        async with self.store.commit() as commit:
            valid_agents = {
                entry.key
                for entry in group
                if entry.too_early is None and entry.unregistered is None
            }
            await commit.lock({entry.key for entry in group}, create=valid_agents)
            repeated = _possibly_stored(group, commit)
            # The time of arrival of each stored batch, by agent, sequence number and id.
            stored: defaultdict[tuple[AgentKey, int], dict[Digest, int]] = defaultdict(dict)
            for signed, _, received_at_ms in await commit.with_same_sequence(repeated):
                batch = signed.batch
                stored[key_of(batch), batch.sequence][batch.digest(self.domain)] = received_at_ms
            return [
                self._decide(commit, entry, stored[entry.key, entry.batch.sequence])
                for entry in group
            ]

    def _decide(self, commit: Commit, entry: _Entry, same_sequence: dict[Digest, int]) -> Outcome:
        """Add a batch to the commit, unless it is a duplicate or is refused. `same_sequence` has
        the arrival time, by id, of the agent's stored batches with this sequence number."""
        batch = entry.batch
        is_new = batch.id not in same_sequence
        if is_new:
            if not entry.is_from_peer:
                agent = commit.agents.get(entry.key) or AgentState()
                if same_sequence or agent.sequences.has(batch.sequence):
                    known = next(map(to_hex, same_sequence), "from another time")
                    return SequenceReused(batch.sequence, known)
                refusal = (
                    entry.too_early
                    or self._backdated(batch, agent)
                    or entry.unregistered
                    or _count_load(batch, agent, entry.agent_gpus)
                )
                if refusal is not None:
                    return refusal
            same_sequence[batch.id] = self.clock.now_ms()
            commit.add(batch, same_sequence[batch.id])
        return Accepted(batch, same_sequence[batch.id], is_new, entry.cluster_gpus)

    def _backdated(self, batch: PackedBatch, agent: AgentState) -> Backdated | None:
        first_unsigned = 0 if agent.signed_epoch is None else agent.signed_epoch + 1
        open_from = max(
            self.watch.snapshot.next_epochs.get(batch.cluster_id, 0),
            first_unsigned,
            epoch_at_ms(agent.sequences.through_before(batch.sequence)),
        )
        if batch.sample_count and batch.last_at_ms < open_from * EPOCH_MS:
            return Backdated(
                "the time of the batch's last sample", batch.last_at_ms, open_from * EPOCH_MS
            )
        return None


def _possibly_stored(group: Sequence[_Entry], commit: Commit) -> list[PackedBatch]:
    """Select the batches whose sequence number is already used, or is too old to tell."""
    batches = []
    for entry in group:
        agent = commit.agents.get(entry.key)
        if agent is None or agent.sequences.has(entry.batch.sequence) is False:
            continue
        if entry.batch.last_at_ms < _MAX_QUERIED_MS:
            batches.append(entry.batch)
    return batches


def _deliver(group: Sequence[_Entry], outcomes: Sequence[Outcome | Exception]) -> None:
    """Pass each batch's outcome to its waiting request."""
    for entry, outcome in zip(group, outcomes, strict=True):
        if entry.outcome.cancelled():
            continue
        if isinstance(outcome, Outcome):
            entry.outcome.set_result(outcome)
        else:
            entry.outcome.set_exception(outcome)


def _count_load(batch: PackedBatch, agent: AgentState, gpus: int) -> Overloaded | None:
    """Count the batch towards the agent's limit per epoch, or return Overloaded at the limit."""
    epoch = epoch_at_ms(max(batch.through_ms, batch.last_at_ms))
    if epoch > agent.epoch:
        agent.epoch = epoch
        agent.load = 0
    limit = gpus * _LOAD_PER_GPU + _LOAD_RESERVE
    if agent.load >= limit:
        return Overloaded("samples and batches from this agent for one hour", agent.load, limit)
    agent.load += 1 + batch.sample_count
    return None
