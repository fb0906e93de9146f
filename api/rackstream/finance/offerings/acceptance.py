"""Works out when the GPUs that a live cluster's offering still awaits can be accepted.

A test counts only the GPUs of its first hour, and the next test begins when it is evaluated. So a
later batch waits for the registry's notice, then for the running test, and then for its own.
"""

import asyncio
from dataclasses import dataclass, replace
from typing import Final

from rackstream.chain.plan import SENDING_SECONDS
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import Unavailable
from rackstream.domain.formatting import counted, utc
from rackstream.domain.telemetry.epochs import epoch_at, epoch_end, epoch_start
from rackstream.domain.terms import Risk, grave_risk
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS, ClusterId, Epoch
from rackstream.finance.offerings.delivery_risks import describe_postponement
from rackstream.finance.offerings.reader.offerings import (
    OfferingReader,
    OfferingReading,
    unless_broken,
)
from rackstream.own.clusters.spec_changes import Change

SPEC_NOTICE_SECONDS: Final = 7 * DAY_SECONDS
"""The notice before more GPUs join. Mirrors ClusterRegistry.SPEC_NOTICE_SECONDS."""

EVALUATION_SECONDS: Final = 14 * DAY_SECONDS
"""A test that is evaluated later than this after its end fails. See Vehicle.MAX_EXTRA_EPOCHS."""


@dataclass(frozen=True, kw_only=True)
class Acceptance:
    """The running acceptance test at the Unix time `now`.

    Attributes:
        is_over: Whether its last hour is final, so that it can be evaluated.
        finality_seconds: How long an hour can be disputed.
        tested_gpus: The GPUs that it counts.
        running_gpus: The GPUs that the next test would count, if it began now.
        joining: The number of GPUs and the Unix time of an increase that no test can count yet.
    """

    offering: OfferingReading
    now: int
    is_over: bool
    test_seconds: int
    finality_seconds: int
    tested_gpus: int
    running_gpus: int
    joining: tuple[int, int] | None

    @property
    def ends_at(self) -> int:
        return epoch_end(Epoch(self.offering.test_ends_with))

    @property
    def needs_evaluation(self) -> bool:
        """Whether an evaluation would accept more GPUs, or begin their test."""
        return self.is_over and self.running_gpus > self.offering.totals.accepted_gpus

    @property
    def _is_idle(self) -> bool:
        """Whether the test is over, and no keeper has begun the next. That can then begin at any
        time, instead of a whole number of tests from now."""
        is_overdue = self.now > self.ends_at + self.finality_seconds + EPOCH_SECONDS
        return self.is_over and is_overdue and not self.needs_evaluation

    @property
    def _next_start(self) -> int:
        """When the next test begins, if this one is evaluated as soon as possible. It begins with
        the first hour that is not final."""
        return max(self.ends_at, epoch_start(epoch_at(self.now - self.finality_seconds)))

    @property
    def _last_start(self) -> int:
        """The last time at which a test can begin, and still be final before the delivery date."""
        needed_seconds = self.test_seconds + self.finality_seconds
        return epoch_start(epoch_at(self.offering.terms.deliver_by - needed_seconds - 1))

    @property
    def evaluate_by(self) -> int:
        """The last time at which an evaluation still leads to a payment."""
        deliver_by = self.offering.terms.deliver_by
        limits = []
        if self.tested_gpus > self.offering.totals.accepted_gpus:
            limits.append(self.ends_at + EVALUATION_SECONDS)
        if self.running_gpus > self.tested_gpus:
            last_at = self._last_start + EPOCH_SECONDS + self.finality_seconds
            # Leave a day for the last evaluation, while that is possible.
            limits += [last_at - DAY_SECONDS, last_at]
        return min([deliver_by, *(limit for limit in limits if limit > self.now)])

    @property
    def unregistered_gpus(self) -> int:
        registered = self.joining[0] if self.joining else self.running_gpus
        return max(self.offering.totals.planned_gpus - registered, 0)

    @property
    def register_by(self) -> int:
        """The last time at which the trustee can register GPUs that are accepted in time."""
        start = self._last_start
        if not self._is_idle:
            start -= (start - self._next_start) % self.test_seconds
        return start - SPEC_NOTICE_SECONDS - SENDING_SECONDS

    @property
    def earliest_at(self) -> int:
        """When all planned GPUs can be accepted, if each test is evaluated as soon as it ends."""
        planned = self.offering.totals.planned_gpus
        ends_at = self._next_start
        if self.tested_gpus >= planned and ends_at <= self.ends_at + EVALUATION_SECONDS:
            return ends_at + self.finality_seconds
        joins_at = self.joining[1] if self.joining else ends_at
        if self.unregistered_gpus:
            joins_at = epoch_end(epoch_at(self.now + SENDING_SECONDS + SPEC_NOTICE_SECONDS))
        if self._is_idle:
            ends_at = max(ends_at, joins_at)
        tests_between = max(-((ends_at - joins_at) // self.test_seconds), 0)
        return ends_at + (tests_between + 1) * self.test_seconds + self.finality_seconds

    @property
    def is_late(self) -> bool:
        return self.earliest_at >= self.offering.terms.deliver_by

    @property
    def late_risk(self) -> Risk | None:
        return grave_risk(self.describe()) if self.is_late else None

    def describe(self) -> str:
        offering = self.offering
        text = f"The last GPUs can be accepted on {utc(self.earliest_at)} at the earliest"
        if self.unregistered_gpus:
            text += f", if the trustee registers {counted(self.unregistered_gpus, 'more GPU')} now"
        rule = f"GPUs are only paid for if they pass their test by {utc(offering.terms.deliver_by)}"
        if self.is_late:
            return f"{text}. That is too late: {rule}. {describe_postponement(offering, self.now)}"
        if self.unregistered_gpus:
            return f"{text}. {rule}, so they must be registered by {utc(self.register_by)}."
        return f"{text}. {rule}."


async def read_acceptance(
    platform: Platform, reader: OfferingReader, offering: OfferingReading, block: Block
) -> Acceptance | None:
    """Return None unless the cluster is live, and its offering awaits GPUs."""
    if not (offering.awaits_gpus and offering.test_ends_with):
        return None
    cluster_id = offering.cluster_id
    at = block.number
    registry = platform.registry
    test_epochs = (await reader.constitution(cluster_id, at)).fields["charter"].testEpochs
    first_epoch = offering.test_ends_with - test_epochs + 1
    (tested, _), present, scheduled, meters, finality_seconds = await asyncio.gather(
        registry.spec_at(cluster_id, first_epoch, block=at),
        registry.spec_at(cluster_id, max(epoch_at(block.time), first_epoch), block=at),
        registry.scheduled_spec(cluster_id, block=at),
        platform.oracle.reading(cluster_id, block=at),
        platform.oracle.dispute_window_seconds(),
    )
    # The next test begins after the newest final hour, so GPUs that have just joined would miss it.
    running, _ = await registry.spec_at(cluster_id, max(meters.epoch + 1, first_epoch), block=at)
    newest, from_epoch = scheduled or present
    joining = None
    if newest.gpu_count > running.gpu_count:
        joining = newest.gpu_count, epoch_start(Epoch(from_epoch))
    return Acceptance(
        offering=offering,
        now=block.time,
        is_over=meters.epoch >= offering.test_ends_with,
        test_seconds=test_epochs * EPOCH_SECONDS,
        finality_seconds=finality_seconds,
        tested_gpus=tested.gpu_count,
        running_gpus=running.gpu_count,
        joining=joining,
    )


async def read_acceptance_now(platform: Platform, cluster_id: int) -> Acceptance | None:
    """For an order's advice. The order must also work on a node that omits the charter's event."""
    reader = OfferingReader(platform)
    known = ClusterId(cluster_id)
    block = await platform.client.scanned_head()
    offering = await unless_broken(reader.read(known, block.number), known)
    try:
        return await read_acceptance(platform, reader, offering, block) if offering else None
    except Unavailable:
        return None


async def later_batch_terms(platform: Platform, change: Change) -> list[str]:
    """If a change adds GPUs that an offering awaits, say when they can be accepted."""
    gpus = int(change.after["gpuCount"])
    is_increase = gpus > int(change.before["gpuCount"])
    acceptance = await read_acceptance_now(platform, change.cluster_id) if is_increase else None
    if acceptance is None:
        return []
    acceptance = replace(acceptance, joining=(gpus, epoch_start(change.from_epoch)))
    return [acceptance.late_risk or acceptance.describe()]
