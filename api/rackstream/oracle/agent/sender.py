"""Sends the outbox to all reporters in parallel. Each reporter gets the batches in sequence order.

The reporter's answer decides what happens to a batch:

| answer                                  | action                                                |
|-----------------------------------------|-------------------------------------------------------|
| 200, 202                                | done: the reporter has stored it                      |
| any with the code `not-measured-yet`    | done: it is from before the cluster's first epoch     |
| 409 with the code `sequence-reused`     | a new outbox renumbers its batches, once              |
| 400, 409, 413, 422                      | rejected: record the reason, send the next batch      |
| 401, 403, 404 and other 4xx             | retry slowly: the agent or the GPU may be registered  |
|                                         | later; after MAX_TRIES, send the later batches first, |
|                                         | with one try each                                     |
| 408, 425, 429, 5xx, others, no answer   | retry with exponential backoff                        |
| any with the code `in-the-future`       | retry with exponential backoff: the clocks differ     |
| any with `unknown-gpu`, `wrong-agent`   | if most reporters agree, replace the batch by one     |
|                                         | without this GPU (see `unregistered_gpus.py`);        |
|                                         | otherwise retry slowly                                |

The agents of a large cluster all sample at the same moment. To spread the load, reporters return a
duration (`spreadMs`). Each agent delays its new batches by a random fraction of that duration.
"""

import asyncio
import json
import random
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from enum import Enum, auto

import httpx
import structlog

from rackstream.base.clock import SystemClock
from rackstream.base.concurrency import cancel
from rackstream.domain.errors import (
    InTheFuture,
    Malformed,
    NotMeasuredYet,
    UnknownGpu,
    WrongAgent,
    reason_of,
)
from rackstream.domain.signing.codec import parse_hex
from rackstream.domain.telemetry.samples import SignedBatch, parse_batch, sign_batch
from rackstream.domain.types import MAX_SPREAD_MS, GpuId
from rackstream.oracle.agent.errors import OutboxUnavailable
from rackstream.oracle.agent.outbox import Delivery, Outbox
from rackstream.oracle.agent.unregistered_gpus import UnregisteredGpus

_log = structlog.get_logger(__name__)

SAMPLES_PATH = "/v1/samples"

_ACCEPTED = frozenset({200, 202})
_FINAL = frozenset({400, 409, 413, 422})
_SOON = frozenset({408, 425, 429})

FIRST_WAIT_SECONDS = 0.2
MAX_TRIES = 5
_SLOW_FACTOR = 10


class Verdict(Enum):
    """The action to take on a batch after a reporter's answer. See the module's table."""

    DONE = auto()
    NOT_NEEDED = auto()
    REFUSED = auto()
    REPLACED = auto()
    SOON = auto()
    LATER = auto()


_SETTLED = frozenset({Verdict.DONE, Verdict.NOT_NEEDED, Verdict.REFUSED, Verdict.REPLACED})


@dataclass(frozen=True, slots=True)
class BatchReply:
    """A reporter's response to a batch, and what the agent should do next.

    Attributes:
        status: The HTTP status; 0 if there was no answer.
        reason: A message for people.
        unregistered: The unregistered GPU that caused the refusal, if any.
        spread_ms: The time over which the reporter asks agents to spread their requests.
        is_reused: Whether the reporter has another batch with this sequence number.
    """

    verdict: Verdict
    status: int
    reason: str
    unregistered: GpuId | None = None
    spread_ms: int = 0
    is_reused: bool = False


def read_answer(status: int, body: bytes) -> BatchReply:
    """Decide from a reporter's HTTP response whether a batch is done, refused or retried."""
    problem = _problem(body)
    if status in _ACCEPTED:
        spread = problem.get("spreadMs")
        spread_ms = min(max(spread, 0), MAX_SPREAD_MS) if isinstance(spread, int) else 0
        return BatchReply(Verdict.DONE, status, "", spread_ms=spread_ms)
    reason = str(
        problem.get("detail") or problem.get("title") or body[:200].decode(errors="replace")
    )
    if problem.get("code") == NotMeasuredYet.code:
        return BatchReply(Verdict.NOT_NEEDED, status, reason)
    if problem.get("code") == InTheFuture.code or status in _SOON:
        return BatchReply(Verdict.SOON, status, reason)
    if status in _FINAL:
        is_reused = problem.get("code") == "sequence-reused"
        return BatchReply(Verdict.REFUSED, status, reason, is_reused=is_reused)
    verdict = Verdict.LATER if 400 <= status < 500 else Verdict.SOON
    return BatchReply(verdict, status, reason, _unregistered(problem))


def _problem(body: bytes) -> Mapping[str, object]:
    """The receipt or problem document (RFC 9457) in a response; empty if there is none."""
    try:
        value = json.loads(body)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}


def _unregistered(problem: Mapping[str, object]) -> GpuId | None:
    """Return the GPU that a reporter rejected as not registered for this agent, or None."""
    value = problem.get("value")
    if problem.get("code") == WrongAgent.code and isinstance(value, dict):
        value = value.get("gpu")
    elif problem.get("code") != UnknownGpu.code:
        return None
    try:
        return GpuId(parse_hex(value, "gpu", 32))
    except Malformed:
        return None  # the agent has no registered GPU at all


@dataclass(eq=False, repr=False)
class Sender:
    """Sends the outbox's batches to each reporter separately, so a slow one delays no other."""

    outbox: Outbox
    client: httpx.AsyncClient
    reporters: Sequence[str]
    unregistered_gpus: UnregisteredGpus
    _: KW_ONLY
    retry_max_s: float
    before_sending: Callable[[], Awaitable[None]] | None = None

    def __post_init__(self) -> None:
        self._early: set[str] = set()
        self._has_changed = asyncio.Event()
        self._new_batch = {reporter: asyncio.Event() for reporter in self.reporters}

    def wake(self) -> None:
        """Start sending at once, because the outbox has a new batch."""
        for event in self._new_batch.values():
            event.set()

    async def update(self) -> None:
        """Adopt a changed list of `reporters`. Raises OutboxUnavailable."""
        if set(self.reporters) != self._new_batch.keys():
            self.outbox.deliver_to(self.reporters)
            self._new_batch = {reporter: asyncio.Event() for reporter in self.reporters}
            self._has_changed.set()

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._has_changed.clear()
                running = [
                    tasks.create_task(self._deliver_to(*to)) for to in self._new_batch.items()
                ]
                await self._has_changed.wait()
                await cancel(*running)

    async def _deliver_to(self, reporter: str, new_batch: asyncio.Event) -> None:
        tries = skipped = spread_ms = 0
        own_part = random.random()  # noqa: S311 - spreads requests, nothing secret
        while True:
            new_batch.clear()
            delivery = self.outbox.next_for(reporter, skipped)
            if delivery is None:
                if skipped:
                    # Try the skipped batches again, after the longest pause.
                    skipped = 0
                    await asyncio.sleep(self.retry_max_s)
                else:
                    await new_batch.wait()
                    await asyncio.sleep(own_part * spread_ms / 1_000)
                continue
            if self.before_sending is not None:
                await self.before_sending()
            answer = await self._send(delivery)
            if answer.verdict is Verdict.DONE:
                spread_ms = answer.spread_ms
            if answer.unregistered is not None:
                answer = await self._replace(delivery, answer, answer.unregistered)
            elif answer.verdict in _SETTLED:
                answer = self._settle(delivery, answer)
            if answer.verdict in _SETTLED:
                tries = 0
                continue
            tries += 1
            wait = self._wait_seconds(answer.verdict, tries)
            self._log_failure(delivery, answer, tries)
            if answer.verdict is Verdict.LATER and (skipped or tries >= MAX_TRIES):
                tries = 0
                skipped = delivery.sequence
            await asyncio.sleep(wait)

    def _log_failure(self, delivery: Delivery, answer: BatchReply, tries: int) -> None:
        """Log after 1, 2, 4, 8, … tries, so that a failed reporter does not fill the log."""
        if tries & (tries - 1) == 0:
            _log.warning(
                "batch not delivered",
                reporter=delivery.reporter,
                sequence=delivery.sequence,
                status=answer.status,
                reason=answer.reason,
                tries=tries,
                undelivered=self.outbox.undelivered(delivery.reporter),
            )

    async def _send(self, delivery: Delivery) -> BatchReply:
        try:
            response = await self.client.post(
                delivery.reporter + SAMPLES_PATH,
                content=delivery.body,
                headers={"Content-Type": "application/json"},
            )
        except httpx.HTTPError as error:
            return BatchReply(Verdict.SOON, 0, reason_of(error))
        return read_answer(response.status_code, response.content)

    async def _replace(self, delivery: Delivery, answer: BatchReply, gpu: GpuId) -> BatchReply:
        """Replace the batch by one without `gpu`, if most reporters reject that GPU."""
        try:
            is_replaced = await self.unregistered_gpus.leave_out(gpu, delivery)
        except OutboxUnavailable as error:
            return BatchReply(Verdict.SOON, answer.status, error.message)
        return replace(answer, verdict=Verdict.REPLACED) if is_replaced else answer

    def _settle(self, delivery: Delivery, answer: BatchReply) -> BatchReply:
        """Record the answer in the outbox. If that fails, return an answer that causes a retry."""
        try:
            if answer.verdict in (Verdict.DONE, Verdict.NOT_NEEDED):
                self.outbox.acknowledged(delivery.reporter, delivery.sequence)
                self._log_start(delivery, answer)
                return answer
            if answer.is_reused and self._renumber(delivery):
                return replace(answer, verdict=Verdict.REPLACED)
            self.outbox.refused(delivery.reporter, delivery.sequence, answer.status, answer.reason)
        except OutboxUnavailable as error:
            return BatchReply(Verdict.SOON, answer.status, error.message)
        _log.error(
            "batch rejected",
            reporter=delivery.reporter,
            sequence=delivery.sequence,
            status=answer.status,
            reason=answer.reason,
        )
        return answer

    def _renumber(self, delivery: Delivery) -> bool:
        """Go on above all numbers of a lost outbox: an agent signs less than a batch per ms."""

        def sign_again(body: bytes, sequence: int) -> SignedBatch:
            batch = replace(parse_batch(body).batch, sequence=sequence)
            return sign_batch(batch, self.unregistered_gpus.signer, self.unregistered_gpus.domain)

        is_replaced = self.outbox.renumber(delivery.sequence, SystemClock().now_ms(), sign_again)
        if is_replaced:
            _log.warning(
                "batches renumbered",
                reporter=delivery.reporter,
                reason="an earlier outbox was lost, or another agent uses this key",
            )
        return is_replaced

    def _log_start(self, delivery: Delivery, answer: BatchReply) -> None:
        """Log once that a reporter does not need samples yet."""
        if answer.verdict is Verdict.DONE:
            self._early.discard(delivery.reporter)
        elif delivery.reporter not in self._early:
            self._early.add(delivery.reporter)
            _log.info(
                "samples are not needed yet", reporter=delivery.reporter, reason=answer.reason
            )

    def _wait_seconds(self, verdict: Verdict, tries: int) -> float:
        """Return an exponential backoff of at most `retry_max_s`, randomly cut by up to half."""
        first = FIRST_WAIT_SECONDS * (_SLOW_FACTOR if verdict is Verdict.LATER else 1)
        longest = min(first * 2.0 ** min(tries - 1, 20), self.retry_max_s)
        return longest * random.uniform(0.5, 1.0)  # noqa: S311 - spreads retries, nothing secret
