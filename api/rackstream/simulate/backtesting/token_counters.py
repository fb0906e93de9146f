"""Recognises the series that show one and the same counter of a model server.

Two Prometheus replicas, or two jobs, store a counter twice. Their labels can have any name, so the
values decide: each scrape of a copy lies between the neighbouring scrapes of the original.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from itertools import pairwise
from typing import Final

import numpy as np

from rackstream.simulate.backtesting.history import Flags, Integers
from rackstream.simulate.backtesting.scrapes import Scrapes

_ENGINE_LABELS: Final = ("model_name", "engine", "engine_type", "dp_rank", "is_streaming")
_PROCESS_LABELS: Final = ("pod", "namespace")
_REPLICA_LABELS: Final = frozenset({"prometheus_replica", "__replica__"})

_SAME_MOMENT_MS: Final = 2_000
"""Scrapes this close may have read the counter in either order."""

_CONVINCING_VALUES: Final = 30


def distinct_counters(series: Iterable[Scrapes]) -> list[Scrapes]:
    """Merge the copies of each counter. One copy fills the gaps of another."""
    by_target: defaultdict[tuple[str | None, ...], list[Scrapes]] = defaultdict(list)
    for own in sorted(series, key=lambda own: -len(own.at_ms)):
        counters = by_target[own.labels.get("instance"), *_engine(own.labels)]
        for number, counter in enumerate(counters):
            if _is_copy(own, counter):
                before, after = _neighbours(own, counter)
                counters[number] = Scrapes.joined([counter, own.where(after - before == 1)])
                break
        else:
            counters.append(own)
    return [counter for counters in by_target.values() for counter in counters]


def suspected_copies(counters: Iterable[Scrapes]) -> Iterator[str]:
    """Yield the labels that tell apart counters with the same values. They may be one server that
    is scraped under two addresses."""
    active = (own for own in counters if len(np.unique(own.values)) >= _CONVINCING_VALUES)
    ranked = sorted(active, key=lambda own: (_engine(own.labels), own.values[-1]))
    for first, second in pairwise(ranked):
        overlap = first.at_ms.searchsorted(second.at_ms[[0, -1]])
        is_comparable = overlap[1] - overlap[0] >= _CONVINCING_VALUES
        if (
            is_comparable
            and _engine(first.labels) == _engine(second.labels)
            and _fits(second, first)
        ):
            yield from _differences(first.labels, second.labels)


def _engine(labels: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(labels.get(name, "") for name in _ENGINE_LABELS)


def _differences(first: Mapping[str, str], second: Mapping[str, str]) -> set[str]:
    return {name for name, _ in first.items() ^ second.items()}


def _is_copy(copy: Scrapes, original: Scrapes) -> bool:
    differences = _differences(copy.labels, original.labels)
    if differences.intersection(_PROCESS_LABELS, copy.labels, original.labels):
        return False
    return differences <= _REPLICA_LABELS or _fits(copy, original)


def _neighbours(copy: Scrapes, original: Scrapes) -> tuple[Integers, Integers]:
    """For each scrape of a copy, the indexes of the original's scrapes clearly before and after
    it. They can be one beyond the ends."""
    before = original.at_ms.searchsorted(copy.at_ms - _SAME_MOMENT_MS) - 1
    return before, original.at_ms.searchsorted(copy.at_ms + _SAME_MOMENT_MS)


def _fits(copy: Scrapes, original: Scrapes) -> bool:
    """Whether the two series together fall only where one of them shows a restart."""
    before, after = _neighbours(copy, original)
    is_apart = after - before == 1
    together = Scrapes.joined([original, copy.where(is_apart)])
    falls_ms = together.at_ms[1:][np.diff(together.values) < 0]
    if not (_is_restarting(copy, falls_ms) | _is_restarting(original, falls_ms)).all():
        return False
    # Simultaneous scrapes have no order, so they are compared with their neighbours.
    lows = np.append(original.values, 0)[before]
    highs = np.append(original.values, np.inf)[after]
    is_between = (lows <= copy.values) & (copy.values <= highs)
    is_restart = _is_restarting(original, copy.at_ms - _SAME_MOMENT_MS)
    is_restart |= _is_restarting(original, copy.at_ms + _SAME_MOMENT_MS)
    return bool((is_apart | is_between | is_restart).all())


def _is_restarting(series: Scrapes, at_ms: Integers) -> Flags:
    """Whether each time lies between two scrapes of which the later has the lower value."""
    has_fallen = np.diff(series.values, prepend=0, append=np.inf) < 0
    return np.asarray(has_fallen[series.at_ms.searchsorted(at_ms)])
