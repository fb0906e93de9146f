"""The source `push`: any monitoring posts plain readings, and the agent samples and signs them.

    [{"gpu": "*", "utilisation": 0.75, "watts": 500}, {"gpu": "MINE-7", "up": false}]

A reading holds until the next one, but only for a short time. After that the GPU counts as down,
unless only one post was lost.
"""

from __future__ import annotations

import time
from codecs import BOM_UTF8
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from fractions import Fraction
from typing import Any, Final

from pydantic_core import from_json

from rackstream.agent.sources.meter import Reading, Readings
from rackstream.errors import (
    Duplicated,
    InvalidInput,
    Malformed,
    NotFound,
    SourceUnavailable,
    short_repr,
)
from rackstream.types import BPS

ALL_OTHERS: Final = "*"
"""The name that stands for every GPU that the same post does not name."""

_FIELDS: Final = ("gpu", "utilisation", "utilization", "watts", "up", "uptime")
_EXAMPLE: Final = '{"gpu": "*", "utilisation": 0.75, "watts": 500}'

_SPIKE: Final = Fraction(5, 4)
"""A GPU can exceed its rated power for a moment. Reporters still cap each hour at the rating."""


class UnknownGpuName(NotFound):
    code = "unknown-gpu"

    def __init__(self, name: str, known: Collection[str]) -> None:
        examples = ", ".join(sorted(known)[:3])
        message = f"there is no GPU {short_repr(name)}. The {len(known):,} GPUs include {examples}"
        super().__init__(message, value=name[:100])


@dataclass(frozen=True, slots=True)
class Pushed:
    """One GPU's state, as posted. `uptime` and `utilisation` are shares of all its time."""

    uptime: Fraction
    utilisation: Fraction
    watts: Fraction


def parse_readings(body: bytes, max_watts: Mapping[str, int]) -> dict[str, Pushed]:
    """Parse a post: one reading, or a list. `max_watts` has each known GPU's limit by its name.

    Raises InvalidInput or UnknownGpuName for the first bad reading.
    """
    entries = _entries_by_gpu(body)
    default = entries.pop(ALL_OTHERS, None)
    for name in entries:
        if name not in max_watts:
            raise UnknownGpuName(name, max_watts)
    readings = {name: _reading(name, entry, max_watts[name]) for name, entry in entries.items()}
    if default is not None:
        others = (name for name in max_watts if name not in entries)
        readings |= {name: _reading(f'"{ALL_OTHERS}"', default, max_watts[name]) for name in others}
    return readings


def _entries_by_gpu(body: bytes) -> dict[str, dict[str, Any]]:
    try:
        # Unlike the standard parser, this one limits the nesting.
        document = from_json(body.removeprefix(BOM_UTF8))
    except ValueError:
        start = body[:60].decode(errors="replace")
        raise Malformed("the body", start, f"JSON such as {_EXAMPLE}") from None
    entries = {}
    for entry in document if isinstance(document, list) and document else [document]:
        if not isinstance(entry, dict):
            raise Malformed("a reading", entry, f"an object such as {_EXAMPLE}")
        if not isinstance(entry.get("gpu"), str):
            expected = f'a GPU\'s name in quotes, or "*" for all, as in {_EXAMPLE}'
            raise Malformed("the field gpu", entry.get("gpu"), expected)
        if "cluster" in entry:
            raise Malformed(
                "a field name",
                "cluster",
                "gpu, utilisation, watts, up or uptime. Remove it: a GPU's name implies its"
                " cluster",
            )
        if unknown := entry.keys() - _FIELDS:
            raise Malformed("a field name", min(unknown), "gpu, utilisation, watts, up or uptime")
        if entry["gpu"] in entries:
            raise Duplicated("GPU", short_repr(entry["gpu"]))
        entries[entry["gpu"]] = entry
    return entries


def _reading(name: str, entry: Mapping[str, Any], max_watts: int) -> Pushed:
    is_up = entry.get("up", True)
    # Prometheus writes 1 and 0, which equal True and False.
    if is_up not in (True, False):
        raise Malformed(f"the field up of {name}", is_up, "true or false")
    if "utilisation" in entry and "utilization" in entry:
        raise Duplicated("the utilisation of", name)
    uptime = _number(f"uptime of {name}", entry.get("uptime", int(is_up)), 1)
    if "up" in entry and bool(uptime) != is_up:
        raise InvalidInput(
            f"the fields up and uptime of {name} contradict each other: give only one"
        )
    if not uptime:
        return Pushed(uptime=uptime, utilisation=Fraction(), watts=Fraction())
    given = entry.get("utilisation", entry.get("utilization"))
    utilisation = _number(f"utilisation of {name}", given, 1)
    if utilisation > uptime:
        message = (
            f"utilisation of {name} is {given}, above its uptime. Both are fractions of the whole"
            f" period, and a GPU cannot be busy while it is down"
        )
        raise InvalidInput(message, value=given, limit=entry["uptime"])
    return Pushed(
        uptime=uptime,
        utilisation=utilisation,
        watts=_number(f"watts of {name}", entry.get("watts"), max_watts),
    )


def _number(field: str, value: object, maximum: int) -> Fraction:
    unit = "such as 0.75 for 75 %" if maximum == 1 else "for one GPU"
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise Malformed(field, value, f"a number from 0 to {maximum}, {unit}")
    if not 0 <= value <= maximum:
        message = f"{field} is {short_repr(value)}, but must be between 0 and {maximum}, {unit}"
        raise InvalidInput(message, value=value, limit=maximum)
    return Fraction(str(value))


class PushMeter:
    """A meter that shows each GPU's newest posted reading, for up to 1.5 sampling intervals."""

    poll_ms = 1_000

    def __init__(
        self,
        gpus: Collection[str],
        peak_watts: int,
        interval_ms: int,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._max_watts = dict.fromkeys(gpus, int(peak_watts * _SPIKE))
        self._hold_seconds = 1.5 * interval_ms / 1_000
        # After one lost post, the next is due half an interval after the reading has expired.
        self._grace_seconds = 0.6 * interval_ms / 1_000
        self._clock = clock
        self._newest: dict[str, tuple[float, Reading]] = {}

    async def accept(self, body: bytes) -> dict[str, object]:
        """Keep all readings of a post, or none if one is bad. Returns the answer to the post."""
        readings = parse_readings(body, self._max_watts)
        for name, pushed in readings.items():
            if 0 < pushed.uptime < 1:
                raise InvalidInput(
                    f"uptime of {name} must be 0 or 1: post whether the GPU is up right now, and"
                    f" post again when that changes. The agent computes the uptime itself",
                    value=float(pushed.uptime),
                )
        expires_at = self._clock() + self._hold_seconds
        for name, pushed in readings.items():
            self._newest.pop(name, None)
            if pushed.uptime:
                reading = Reading(
                    name,
                    busy_bps=int(pushed.utilisation * BPS),
                    energy_mj=None,
                    power_mw=int(pushed.watts * 1_000),
                    xid=0,
                )
                self._newest[name] = (expires_at, reading)
        return {"gpus": len(readings), "holdsSeconds": self._hold_seconds}

    async def read(self) -> Readings:
        now = self._clock()
        fresh = tuple(reading for expires_at, reading in self._newest.values() if now < expires_at)
        awaited = frozenset(
            name
            for name, (expires_at, _) in self._newest.items()
            if 0 <= now - expires_at < self._grace_seconds
        )
        silence = f"no GPU was posted as up in the last {self._hold_seconds:g} seconds"
        if not fresh and not awaited:
            raise SourceUnavailable(silence)
        return Readings(fresh, () if fresh else (silence,), awaited)

    async def release(self) -> None:
        """Do nothing: this meter has no GPU open."""

    async def close(self) -> None:
        """Do nothing: this meter has no GPU open."""
