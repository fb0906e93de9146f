"""Tracks an agent's progress, and which of its sequence numbers a reporter has stored."""

from dataclasses import dataclass, field
from itertools import pairwise, starmap
from struct import Struct
from typing import Final, NamedTuple

MEMORY_MS: Final = 4 * 3_600_000
"""How long a missing batch is remembered. No reporter waits longer than this for one."""

_MAX_RUNS: Final = 64

_RUN: Final = Struct(">qqqq")
RUN_BYTES: Final = _RUN.size


class Progress(NamedTuple):
    """How much of an agent's data a reporter has received. The batches are complete up to the
    number `sequence`, and the samples are complete up to the time `through_ms`."""

    sequence: int
    through_ms: int


class Run(NamedTuple):
    """A range of consecutive batch numbers. Each batch declares a time up to which the agent has
    sent all samples. `first_through_ms` is the time that the first batch declares. `through_ms` is
    the latest time that any batch declares."""

    first: int
    first_through_ms: int
    last: int
    through_ms: int


@dataclass(slots=True)
class Sequences:
    """Tracks which of an agent's batch numbers are stored, as ranges of consecutive numbers.
    Numbers up to `forgotten` are no longer tracked."""

    runs: list[Run] = field(default_factory=list)
    forgotten: int = 0

    @classmethod
    def unpack(cls, runs: bytes, forgotten: int) -> Sequences:
        return cls(list(map(Run._make, _RUN.iter_unpack(runs))), forgotten)

    def pack(self) -> bytes:
        return b"".join(starmap(_RUN.pack, self.runs))

    @property
    def through_ms(self) -> int:
        """The time up to which the agent has sent all samples. Some may not have arrived yet."""
        return max((run.through_ms for run in self.runs), default=0)

    def has(self, sequence: int) -> bool | None:
        """Whether a batch with this number is stored; None if the number is too old to tell."""
        if sequence <= self.forgotten:
            return None
        return any(run.first <= sequence <= run.last for run in self.runs)

    def through_before(self, sequence: int) -> int:
        """Return `through_ms` of the last stored run that ends before `sequence`, or 0 if none."""
        return next((run.through_ms for run in reversed(self.runs) if run.last < sequence), 0)

    def add(self, sequence: int, through_ms: int) -> None:
        if sequence <= self.forgotten:
            return
        runs: list[Run] = []
        new = Run(first=sequence, first_through_ms=through_ms, last=sequence, through_ms=through_ms)
        for run in sorted([*self.runs, new]):
            if runs and run.first <= runs[-1].last + 1:
                previous = runs[-1]
                runs[-1] = previous._replace(
                    last=max(previous.last, run.last),
                    through_ms=max(previous.through_ms, run.through_ms),
                )
            else:
                runs.append(run)
        while len(runs) > _MAX_RUNS or runs[0].through_ms < runs[-1].through_ms - MEMORY_MS:
            self.forgotten = runs.pop(0).last
        self.runs = runs

    def progress(self, from_ms: int) -> Progress:
        """Return how far the agent's batches are complete, ignoring gaps before `from_ms`.

        Batches can arrive out of order, so a batch's `throughMs` counts only once all earlier
        batches have arrived. Do not call this before a batch is stored.
        """
        for before_gap, after_gap in pairwise(self.runs):
            if after_gap.first_through_ms >= from_ms:
                return Progress(before_gap.last, before_gap.through_ms)
        newest = self.runs[-1]
        return Progress(newest.last, newest.through_ms)
