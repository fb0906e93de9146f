"""Finds the time that each scrape of a GPU stands for, and so the GPU's outages."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view

from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.oracle.recordings.prometheus import LATE_INTERVALS
from rackstream.simulate.backtesting.history import Flags, Integers
from rackstream.simulate.backtesting.scrapes import Scrapes

DEFAULT_INTERVAL_MS: Final = 60_000
"""Prometheus's default. It applies to a GPU whose scrapes reveal no interval."""

_MAX_INTERVAL_MS: Final = EPOCH_MS + DEFAULT_INTERVAL_MS
_NEIGHBOURS: Final = 8


@dataclass(frozen=True, kw_only=True)
class Coverage:
    """Each array has one entry for each scrape.

    Attributes:
        interval_ms: The scrape interval at that time.
        cover_ms: The time that the scrape stands for.
        bridged_ms: The part of that time which belongs to a failed scrape.
        is_last: Whether an outage follows.
    """

    interval_ms: Integers
    cover_ms: Integers
    bridged_ms: Integers
    is_last: Flags


def coverage_of(at_ms: Integers, series: Sequence[Scrapes]) -> Coverage:
    """`at_ms` has the distinct times of all `series`, which are one GPU's utilisation."""
    interval_ms = _intervals(at_ms, series)
    gaps = np.diff(at_ms, append=at_ms[-1] + 3 * _MAX_INTERVAL_MS)
    is_regular = gaps <= LATE_INTERVALS * interval_ms
    # With several scrapers, a scrape stands for only a part of the interval.
    regular = gaps[is_regular]
    part = np.average(regular / interval_ms[is_regular], weights=regular) if len(regular) else 1
    usual_ms = np.maximum(np.rint(part * interval_ms).astype(np.int64), 1)
    is_last = gaps > usual_ms + LATE_INTERVALS * interval_ms
    return Coverage(
        interval_ms=interval_ms,
        cover_ms=np.where(is_last, usual_ms, gaps),
        bridged_ms=np.where(is_last | is_regular, 0, gaps - usual_ms),
        is_last=is_last,
    )


def _intervals(at_ms: Integers, series: Sequence[Scrapes]) -> Integers:
    """Follow the scrape interval over time.

    Gaps are taken within each series, as two scrapers can be any time apart. Outages only lengthen
    gaps, so the shortest gap nearby is the interval. It is found before and after each scrape, and
    the longer of the two counts, so that a change of the interval is no outage.
    """
    starts = np.concatenate([own.at_ms[:-1] for own in series])
    gaps = np.concatenate([np.diff(own.at_ms) for own in series])
    if 2 * len(gaps) < len(at_ms):
        # Most pods were scraped only once.
        starts = at_ms[:-1]
        gaps = np.diff(at_ms)
    is_possible = (gaps > 0) & (gaps <= _MAX_INTERVAL_MS)
    starts, firsts = np.unique(starts[is_possible], return_index=True)
    if len(starts) < 2:
        return np.full(len(at_ms), DEFAULT_INTERVAL_MS)
    padded = np.pad(gaps[is_possible][firsts], _NEIGHBOURS - 1, mode="reflect")
    shortest = sliding_window_view(padded, _NEIGHBOURS).min(axis=1)
    local: Integers = np.maximum(shortest[: len(starts)], shortest[-len(starts) :])
    places: Integers = np.maximum(starts.searchsorted(at_ms, side="right") - 1, 0)
    return local[places]
