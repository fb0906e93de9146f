"""Assigns partitions of payers to processes, so that all processes have about the same load.

A partition's load is its number of recent requests. With little traffic, all partitions count as
equal. Processes above the mean load release partitions, which go to the least loaded processes.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from math import sqrt
from typing import Final

from rackstream.base.store.processes import PAYER_PARTITIONS

HALF_LIFE_SECONDS: Final = 30.0
"""The time after which a past request counts half as much towards the load."""

_MIN_REQUESTS: Final = 1_000
"""With fewer recent requests in total (about 23 a second), differences in load are ignored."""

# A process's load may exceed the mean by this share, or by this many standard deviations.
_TOLERATED_SHARE: Final = 0.04
_TOLERATED_DEVIATIONS: Final = 3


class RecentRequests:
    """Counts the requests that clients sent to this process, by partition."""

    def __init__(self) -> None:
        self.counts = [0.0] * (PAYER_PARTITIONS + 1)
        self._aged_at: float | None = None

    def report(self, now: float) -> list[int]:
        """Return the request count of each partition. Older requests have less weight."""
        seconds = 0.0 if self._aged_at is None else now - self._aged_at
        factor = 0.5 ** (seconds / HALF_LIFE_SECONDS)
        self._aged_at = now
        self.counts = [count * factor for count in self.counts]
        return [int(count) for count in self.counts[:PAYER_PARTITIONS]]


class Balance:
    """Decides which partitions each process releases or claims, to even out the load. All processes
    compute this from the same database rows."""

    def __init__(
        self,
        owned: Mapping[int, Collection[int]],
        free: Collection[int],
        reports: Iterable[Sequence[int]],
    ) -> None:
        """`owned` lists the payer partitions of each process. `reports` holds the request counts
        from `RecentRequests.report`."""
        requests = Counter[int]()
        for report in reports:
            requests.update(dict(enumerate(report)))
        is_busy = requests.total() >= _MIN_REQUESTS
        if not is_busy:
            requests.clear()
        self._weights = [1 + requests[number] for number in range(PAYER_PARTITIONS)]
        self._free = free
        self._work = {process: self._weight_of(numbers) for process, numbers in owned.items()}
        self._mean = (sum(self._work.values()) + self._weight_of(free)) / len(owned)
        self._tolerated = 0.0
        if is_busy:
            self._tolerated = max(
                self._mean * _TOLERATED_SHARE, _TOLERATED_DEVIATIONS * sqrt(self._mean)
            )

    def to_release(self, process: int, movable: Callable[[], Iterable[int]]) -> set[int]:
        """Choose which of the `movable` partitions to release. The process keeps at least the mean
        load."""
        excess = self._work[process] - self._mean
        chosen = set[int]()
        if excess < max(self._tolerated, 1):
            return chosen
        for number in self._heaviest_first(movable()):
            # Skip very light partitions: moving them would change almost nothing.
            if self._tolerated / 10 <= self._weights[number] <= excess:
                chosen.add(number)
                excess -= self._weights[number]
        return chosen

    def to_claim(self, process: int) -> set[int]:
        """Choose the free partitions that a process should claim."""
        work = dict(self._work)
        chosen = set[int]()
        for number in self._heaviest_first(self._free):
            _, least_loaded = min((weight, member) for member, weight in work.items())
            work[least_loaded] += self._weights[number]
            if least_loaded == process:
                chosen.add(number)
        return chosen

    def _weight_of(self, numbers: Iterable[int]) -> int:
        return sum(self._weights[number] for number in numbers)

    def _heaviest_first(self, numbers: Iterable[int]) -> list[int]:
        return sorted(numbers, key=lambda number: (-self._weights[number], number))
