"""Collects samples from the source and writes them to the outbox as signed batches.

A batch is written when it is full, when its samples have waited long enough, or when an epoch ends.
Its `throughMs` declares that no more samples up to that time will follow. Reporters wait for this
declaration at the end of each epoch, so even an epoch without samples gets an empty batch.
"""

import asyncio
import time
from bisect import bisect_left
from collections.abc import Callable, Iterator
from dataclasses import KW_ONLY, dataclass
from functools import partial
from operator import itemgetter

import structlog

from rackstream.base.clock import Clock, SystemClock
from rackstream.domain.errors import SourceUnavailable, Unavailable
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_at_ms
from rackstream.domain.telemetry.samples import Sample, SampleBatch, SignedBatch, sign_batch
from rackstream.domain.telemetry.xids import is_draining
from rackstream.domain.types import ClusterId, GpuId
from rackstream.oracle.agent.errors import ClockSetBack, OutboxUnavailable
from rackstream.oracle.agent.outbox import Outbox
from rackstream.oracle.agent.sources.source import Collected, Source
from rackstream.oracle.agent.unregistered_gpus import UnregisteredGpus

_log = structlog.get_logger(__name__)

MAX_PENDING_SAMPLES = 100_000
"""The most samples that are kept in memory while the disk cannot be written. At this limit sampling
pauses, and the pause counts as downtime."""

_FIRST_PAUSE_SECONDS = 0.25
_LONGEST_PAUSE_SECONDS = 5.0


@dataclass(eq=False, repr=False)
class Sampler:
    """Collects GPU samples, signs them in batches, and stores the batches in the outbox.

    Attributes:
        source: Yields the samples. It must start after the time of the outbox's last batch.
        domain: The EIP-712 domain of the signatures, from `agent_domain`.
        on_stored: Called after each stored batch.
        max_batch_samples: Maximum number of samples in a batch.
        flush_ms: Maximum real time that a sample waits before it is stored in a batch.
        poll_ms: Pause between two iterations.
        retention_ms: Maximum time that a batch is kept in the outbox.
        exit_after_seconds: `run` raises an error if no GPU could be read for this long.
        exits_after_reading: Whether `exit_after_seconds` still applies once a GPU has been read.
            It is false for a metrics exporter, whose values can freeze. After a restart, the agent
            would take frozen values for new ones, and would count the GPUs as available.
    """

    source: Source
    outbox: Outbox
    clock: Clock
    signer: Signer
    domain: Eip712Domain
    cluster_id: ClusterId
    unregistered_gpus: UnregisteredGpus
    _: KW_ONLY
    on_stored: Callable[[], None]
    max_batch_samples: int
    flush_ms: int
    poll_ms: int
    retention_ms: int
    exit_after_seconds: float
    exits_after_reading: bool = True

    def __post_init__(self) -> None:
        self._flush_seconds = self.flush_ms / 1_000
        self._poll_seconds = self.poll_ms / 1_000
        self._pending: list[Sample] = []
        self._waiting_since: float | None = None
        self._stored_through_ms = self.outbox.through_ms
        self._through_ms = self._stored_through_ms
        # Waits use real time, because a replay's clock can advance by days within seconds.
        self._machine_clock = SystemClock()
        self._expired_at_ms = 0
        self._release_seconds = 0.0
        self.failure: str | None = "no GPU has been read yet"
        """The reason why the sampler cannot collect or store samples now; None if it works."""
        self.missing: tuple[str, ...] = ()
        """Messages about GPUs that have no samples because they are unreadable or unregistered."""
        self.unregistered: dict[str, str] = {}
        """The message in `missing` about each unregistered GPU, by the GPU's name."""
        self.faulty: set[GpuId] = set()
        """The GPUs that count as down because of a fault in their newest sample."""

    async def run(self) -> None:
        """Sample until cancelled. Temporary errors are logged and retried.

        Raises:
            SourceUnavailable: No GPU could be read for a long time. A restart may help.
            ConfigurationError: The source can never work on this machine.
        """
        failures = 0
        read_at = time.monotonic()
        can_exit = True
        while True:
            if self._release_seconds:
                await self._release_gpus()
                read_at = time.monotonic()
            try:
                is_behind = await self.step()
            except Unavailable as error:
                self.failure = error.message
                if not isinstance(error, SourceUnavailable):
                    read_at = time.monotonic()
                elif can_exit and time.monotonic() - read_at >= self.exit_after_seconds:
                    raise
                failures += 1
                # Logged after 1, 2, 4, 8, … failures, so that the log does not fill up.
                if failures & (failures - 1) == 0:
                    _log.error(
                        "cannot sample", code=error.code, error=error.message, times=failures
                    )
                pause = _FIRST_PAUSE_SECONDS * 2 ** min(failures - 1, 10)
                if isinstance(error, SourceUnavailable | OutboxUnavailable):
                    # The source paces its own readings. A longer pause loses uptime or energy.
                    pause = _FIRST_PAUSE_SECONDS
                await asyncio.sleep(min(pause, _LONGEST_PAUSE_SECONDS))
                continue
            self.failure = None
            read_at = time.monotonic()
            can_exit = self.exits_after_reading
            if failures:
                _log.info("sampling resumed", after_failures=failures)
                failures = 0
            # While catching up, let other tasks run after each step.
            await asyncio.sleep(0 if is_behind else self._poll_seconds)

    def release_gpus(self, seconds: float) -> None:
        """Request that the GPUs be closed for `seconds`, so that they can be reset."""
        self._release_seconds = seconds

    async def step(self) -> bool:
        """Collect samples, and store a batch if one is due. Returns True if more samples are ready.

        Raises:
            SourceUnavailable: No GPU can be read. Samples collected earlier are still stored.
            ClockSetBack: The clock is far behind the last sample. Earlier samples are still stored.
            ChainUnavailable: The chain's clock cannot be read.
            OutboxUnavailable: The disk cannot be written; the samples stay in memory.
        """
        await self.unregistered_gpus.refresh(self.clock.now_ms())
        now_ms = self.clock.now_ms()
        collected: Collected | None = None
        try:
            if len(self._pending) < MAX_PENDING_SAMPLES:
                collected = await self.source.collect(now_ms)
        except SourceUnavailable, ClockSetBack:
            self.store_due()
            raise
        if collected is not None:
            self._add(collected)
        self.store_due()
        return collected is not None and collected.through_ms < now_ms

    def store_due(self) -> None:
        """Store the collected samples if a batch is due. Raises OutboxUnavailable."""
        if self._is_due():
            self.store_all()

    def store_all(self) -> None:
        """Store all collected samples now. Raises OutboxUnavailable."""
        if self._through_ms is None or self._through_ms == self._stored_through_ms:
            return
        for samples, through_ms in self._portions(self._through_ms):
            signed = self.outbox.append(
                partial(self._sign, through_ms, samples), self._machine_clock.now_ms()
            )
            # Remove them after each portion, so that a later failure does not store them twice.
            del self._pending[: len(samples)]
            self._stored_through_ms = through_ms
            self.on_stored()
            _log.info(
                "batch stored",
                sequence=signed.batch.sequence,
                samples=len(samples),
                through_ms=through_ms,
            )
        self._waiting_since = None
        self._expire_old()

    async def _release_gpus(self) -> None:
        seconds = self._release_seconds
        self._release_seconds = 0.0
        try:
            await self.source.release()
        except SourceUnavailable as error:
            _log.error("GPUs cannot be released", error=error.message)
            return
        self.failure = "the GPUs are released for a reset"
        _log.info("GPUs released", seconds=seconds)
        await asyncio.sleep(seconds)
        _log.info("GPUs in use again")

    def _add(self, collected: Collected) -> None:
        if self._through_ms is None:
            # Nothing was declared before: start with the epoch of the first sample.
            self._stored_through_ms = (
                collected.samples[0].at_ms - 1 if collected.samples else collected.through_ms
            )
        self._through_ms = collected.through_ms
        left_out = self.unregistered_gpus.left_out
        self._pending.extend(sample for sample in collected.samples if sample.gpu not in left_out)
        for sample in collected.samples:
            if sample.gpu in collected.unavailable:
                continue
            if is_draining(sample.xid) and sample.gpu not in left_out:
                self.faulty.add(sample.gpu)
            else:
                self.faulty.discard(sample.gpu)
        if self._pending and self._waiting_since is None:
            self._waiting_since = time.monotonic()
        names = sorted(map(self.source.name_of, left_out))
        self.unregistered = {name: f"GPU {name} is not registered for this agent" for name in names}
        missing = (*collected.missing, *self.unregistered.values())
        if missing != self.missing:
            self.missing = missing
            _log.warning("GPUs without samples", missing=list(missing))

    def _is_due(self) -> bool:
        if self._through_ms is None or self._stored_through_ms is None:
            return False
        return (
            epoch_at_ms(self._through_ms) > epoch_at_ms(self._stored_through_ms)
            or len(self._pending) >= self.max_batch_samples
            or (
                self._waiting_since is not None
                and time.monotonic() - self._waiting_since >= self._flush_seconds
            )
        )

    def _portions(self, through_ms: int) -> Iterator[tuple[list[Sample], int]]:
        """Split the pending samples into batches, and yield each with its `throughMs`."""
        pending = self._pending.copy()
        start = 0
        while start < len(pending):
            # A batch covers at most one epoch. After a disk failure, more can be pending.
            longest = bisect_left(pending, pending[start].at_ms + EPOCH_MS, key=itemgetter(1))
            end = min(start + self.max_batch_samples, longest)
            # Samples with the same time can be split: only the last portion declares that time.
            declared_ms = pending[end].at_ms - 1 if end < len(pending) else through_ms
            yield pending[start:end], declared_ms
            start = end
        if not pending:
            yield [], through_ms

    def _sign(self, through_ms: int, samples: list[Sample], sequence: int) -> SignedBatch:
        batch = SampleBatch.of(
            self.cluster_id,
            self.signer.address,
            sequence,
            through_ms,
            self.source.energy_source,
            samples,
        )
        return sign_batch(batch, self.signer, self.domain)

    def _expire_old(self) -> None:
        now_ms = self._machine_clock.now_ms()
        if now_ms - self._expired_at_ms < EPOCH_MS:
            return
        self._expired_at_ms = now_ms
        expired = self.outbox.expire(now_ms - self.retention_ms)
        if expired:
            _log.error("deliveries expired", deliveries=expired)
