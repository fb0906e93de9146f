"""Decides when an alarm becomes a message, and remembers which destinations have received it.

1. An alarm is sent when it has lasted its `grace_seconds`, and again when its `level` rises or it
   names a new `step`.
2. It ends when checks have found it absent for a while. Each relapse within a day makes that time
   four times as long, so an alarm that flaps stays open.
3. Each alarm keeps only its newest message, until every recipient has accepted it.
4. Each destination gets new messages first, and then those that have waited longest for a retry.
"""

import asyncio
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, Literal, NamedTuple

from pydantic import TypeAdapter, ValidationError

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.presence import exists
from rackstream.domain.types import DAY_SECONDS
from rackstream.host.notify.destinations import Destination

GRACE_SECONDS: Final = 60
"""How long a technical fault must last to be worth a message."""

_CALM_SECONDS: Final = 60
_MAX_CALM_SECONDS: Final = 6 * 3_600
_WASTED_ATTEMPTS_PER_ROUND: Final = 3
"""An attempt that reaches nobody can take half a minute."""

Tone = Literal["info", "warning", "failure", "success"]


class Message(NamedTuple):
    title: str
    text: str
    tone: Tone


@dataclass(frozen=True, kw_only=True)
class Alarm:
    """A condition that holds now. With `tells_end`, its end is a message too."""

    id: str
    message: Message
    level: int = 0
    step: str = ""
    deadline: int = 0
    grace_seconds: int = 0
    tells_end: bool = False


@dataclass(kw_only=True)
class _Entry:
    """An alarm's history. `told` is the alarm as of its last message, or None if it is not open.

    `received_by` has the ids of the destinations that have the message, and marks of their single
    recipients. `refused_at` has the Unix time of each destination's last failure.
    """

    present_since: int | None = None
    absent_since: int | None = None
    relapses: int = 0
    told: Alarm | None = None
    message: Message | None = None
    received_by: list[str] = field(default_factory=list)
    refused_at: dict[str, float] = field(default_factory=dict)

    def see(self, alarm: Alarm, now: int) -> None:
        self.absent_since = None
        if self.present_since is None:
            self.present_since = now
        if self.told is None:
            if now - self.present_since >= alarm.grace_seconds:
                self._tell(alarm, alarm.message)
        elif alarm.step and alarm.step != self.told.step:
            self._tell(alarm, alarm.message)
        elif alarm.level > self.told.level:
            prefix = "Reminder: " if alarm.deadline else ""
            self._tell(alarm, alarm.message._replace(title=prefix + alarm.message.title))
        elif alarm.deadline > self.told.deadline + DAY_SECONDS:
            # A postponed deadline gets its reminders again.
            self.told = alarm

    def miss(self, now: int) -> None:
        if self.absent_since is None:
            self.absent_since = now
        if self.told and not self.told.tells_end and not self.received_by:
            # Nobody needs a late message about a duty that is done.
            self._tell(None, None)
        if now - self.absent_since < min(_CALM_SECONDS * 4**self.relapses, _MAX_CALM_SECONDS):
            return
        self.present_since = None
        if self.told is not None:
            title, text, _ = self.told.message
            resolved = Message(f"Resolved: {title}", f"This has ended:\n{text}", "success")
            self._tell(None, resolved if self.told.tells_end else None)
            self.relapses += 1

    def _tell(self, alarm: Alarm | None, message: Message | None) -> None:
        self.told = alarm
        self.message = message
        self.received_by = []
        self.refused_at = {}

    def is_due_at(self, destination: Destination) -> bool:
        return self.message is not None and destination.id not in self.received_by


_ENTRIES: Final = TypeAdapter(dict[str, _Entry])


class Notifier:
    """Turns alarms into messages. Its state is in the file `path`, which has one user at a time."""

    def __init__(
        self, destinations: Sequence[Destination], path: Path, say: Callable[[str], None]
    ) -> None:
        self._destinations = destinations
        self._path = path
        self._say = say
        self._entries: dict[str, _Entry] = {}
        self._saved = b""
        # A clock that is set while the process runs must not shorten a grace period.
        self._clock_offset = time.time() - time.monotonic()
        try:
            self._entries = _ENTRIES.validate_json(path.read_bytes())
        except FileNotFoundError:
            pass
        except OSError, ValidationError:
            say(f"warning: {path} cannot be read, so messages may be repeated")

    def adopt(self, paths: Iterable[Path], prefixes: Iterable[str]) -> None:
        """Take over the alarms with these id prefixes from state files newer than its own."""
        saved_at = self._path.stat().st_mtime_ns if exists(self._path) else 0
        wanted = tuple(prefixes)
        for changed_at, path in sorted((path.stat().st_mtime_ns, path) for path in paths):
            if changed_at > saved_at:
                with suppress(OSError, ValidationError):
                    found = _ENTRIES.validate_json(path.read_bytes())
                    self._entries |= {key: found[key] for key in found if key.startswith(wanted)}

    def now(self) -> int:
        return int(self._clock_offset + time.monotonic())

    def update(self, alarms: Iterable[Alarm], checked: Iterable[str]) -> None:
        """Record a check's result. Only alarms whose id begins with one of `checked` can end."""
        now = self.now()
        present = {alarm.id: alarm for alarm in alarms}
        prefixes = tuple(checked)
        for alarm in present.values():
            self._entries.setdefault(alarm.id, _Entry()).see(alarm, now)
        for key, entry in list(self._entries.items()):
            if key not in present and key.startswith(prefixes):
                entry.miss(now)
                is_old = now - (entry.absent_since or now) > DAY_SECONDS
                if is_old and not any(map(entry.is_due_at, self._destinations)):
                    del self._entries[key]
        self._save()

    def failing(self) -> list[str]:
        """Name the destinations that still lack a message whose delivery has failed."""
        return [
            destination.name
            for destination in self._destinations
            if any(destination.id in entry.refused_at for entry in self._due_at(destination))
        ]

    async def deliver(self) -> bool:
        """Send the messages that are due. Returns False if one of them must be tried again."""
        return all(await asyncio.gather(*map(self._deliver_to, self._destinations)))

    def _due_at(self, destination: Destination) -> list[_Entry]:
        due = (entry for entry in self._entries.values() if entry.is_due_at(destination))
        return sorted(due, key=lambda entry: entry.refused_at.get(destination.id, 0))

    async def _deliver_to(self, destination: Destination) -> bool:
        failures: list[str] = []
        wasted_attempts = 0
        for entry in self._due_at(destination):
            message = entry.message
            if message is None:
                continue
            # `update` may replace the message and its records during the delivery.
            received_by = entry.received_by
            refused_at = entry.refused_at
            marks_before = len(received_by)
            failure = await asyncio.to_thread(destination.send, *message, received_by)
            if failure is None:
                received_by.append(destination.id)
                self._say(f"Sent to {destination.name}: {message.title}")
            else:
                refused_at[destination.id] = time.time()
                failures.append(failure)
            self._save()
            if len(received_by) == marks_before:
                wasted_attempts += 1
            if wasted_attempts == _WASTED_ATTEMPTS_PER_ROUND:
                break
        if failures:
            self._say(
                f"warning: {destination.name} did not accept a message: {failures[-1]}."
                " It will be retried"
            )
        return not failures

    def _save(self) -> None:
        content = _ENTRIES.dump_json(self._entries)
        if content == self._saved:
            return
        try:
            write_atomically(self._path, content, 0o600)
            self._saved = content
        except OSError as error:
            # A full disk must not stop the message about it.
            self._say(f"warning: a restart may repeat messages: {self._path}: {error.strerror}")
