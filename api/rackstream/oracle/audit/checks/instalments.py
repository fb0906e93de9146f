"""Replays the daily instalments in which a Waterfall of contract release 0.9.0 passes a long
payment to the share. No other release has them."""

from collections import Counter
from dataclasses import dataclass, field
from typing import Final

from rackstream.chain.abi import record_of
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import utc
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS
from rackstream.oracle.audit.checks.event_stream import TimedEvent
from rackstream.oracle.audit.checks.finding import AuditFinding, Line, Section, Unit

_CATCH_UP_COUNT: Final = 2
_MAX_LATE_SECONDS: Final = 31 * DAY_SECONDS


@dataclass(frozen=True, slots=True)
class Schedule:
    """One payment's instalments that are held back. They are a day apart."""

    daily_usd6: int
    first_due_at: int
    last_due_at: int

    @property
    def due_times(self) -> range:
        return range(self.first_due_at, self.last_due_at + 1, DAY_SECONDS)

    @property
    def total_usd6(self) -> int:
        return self.daily_usd6 * len(self.due_times)


@dataclass(slots=True)
class InstalmentCheck:
    """Recomputes one cluster's instalments. Unlike the contract, it lists every due time."""

    cluster_id: int
    _held_usd6: Counter[int] = field(default_factory=Counter)
    _last_due_at: int = 0
    _releasable_at: int = 0

    @property
    def held_usd6(self) -> int:
        return self._held_usd6.total()

    def schedule(self, event: TimedEvent, holders_usd6: int) -> AuditFinding:
        """Replay an `InstalmentsScheduled` event. The payer chooses only the number of days.
        Amounts and times follow from `holders_usd6`, the holders' part of the payment."""
        made = record_of(Schedule, event.event.fields)
        hour = event.time - event.time % EPOCH_SECONDS
        is_first_passed_on = made.first_due_at == hour + DAY_SECONDS
        day_count = len(made.due_times) + is_first_passed_on
        expected = self._expected(event.time, holders_usd6, day_count)
        if not self._held_usd6:
            self._releasable_at = made.first_due_at
        self._held_usd6.update(dict.fromkeys(made.due_times, made.daily_usd6))
        self._last_due_at = max(self._last_due_at, made.last_due_at)
        return AuditFinding(
            Section.WATERFALL,
            f"cluster {self.cluster_id}, instalments for {day_count} days from {utc(event.time)}",
            event.place,
            [
                Line("per day", expected.daily_usd6, made.daily_usd6),
                Line("first due time", expected.first_due_at, made.first_due_at, Unit.NUMBER),
                Line("last due time", expected.last_due_at, made.last_due_at, Unit.NUMBER),
            ],
        )

    def release(self, event: TimedEvent, assigned_usd6: int, *, is_retired: bool) -> AuditFinding:
        """Replay a `HoldersStreamed` event. It passes on all that was ever assigned to the
        holders, except the instalments that are left."""
        if is_retired:
            self._held_usd6.clear()
        else:
            self._release_due(event.time)
        expected_usd6 = assigned_usd6 - self.held_usd6
        return AuditFinding(
            Section.WATERFALL,
            f"cluster {self.cluster_id}, release of {utc(event.time)}",
            event.place,
            [Line("passed to the stream so far", expected_usd6, event.event.fields["totalUsd6"])],
        )

    async def total_lines(self, platform: Platform, block: int) -> list[Line]:
        """Compare the replayed total with the contract's, on a platform that has instalments."""
        if not platform.deployment.has_instalments:
            return []
        plan = await platform.waterfall.read("instalments", self.cluster_id, block=block)
        return [Line("held in instalments", self.held_usd6, plan.heldUsd6)]

    def _expected(self, now: int, holders_usd6: int, day_count: int) -> Schedule:
        hour = now - now % EPOCH_SECONDS
        is_running = bool(self._held_usd6) or now < self._last_due_at + DAY_SECONDS
        first = hour + (self._last_due_at - hour) % DAY_SECONDS if is_running else hour
        last = first + (day_count - 1) * DAY_SECONDS
        # This hour's instalment is passed on at once.
        first_held = first + DAY_SECONDS if first == hour else first
        return Schedule(holders_usd6 // day_count, first_held, last)

    def _release_due(self, now: int) -> None:
        """Release two instalments that are due, and all that are very late, once a day."""
        if now < self._releasable_at:
            return
        due = sorted(due_at for due_at in self._held_usd6 if due_at <= now)
        for place, due_at in enumerate(due):
            if place < _CATCH_UP_COUNT or now - due_at >= _MAX_LATE_SECONDS:
                del self._held_usd6[due_at]
        self._releasable_at = now + DAY_SECONDS - (now - self._last_due_at) % DAY_SECONDS
