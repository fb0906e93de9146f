"""Merges all series of one GPU, whatever their pods and scrapers, by the rules of the agent."""

from collections import defaultdict
from collections.abc import Sequence
from functools import cached_property, reduce
from typing import Final

import numpy as np

from rackstream.domain.telemetry.figures import LOOKBACK_MS
from rackstream.domain.types import BPS
from rackstream.oracle.agent.sources.counter_check import MAX_POWER_FACTOR, WINDOW_MS
from rackstream.oracle.agent.sources.energy import MAX_WATTS, STALE_MS, has_restarted
from rackstream.oracle.agent.sources.exporter import STALE_SECONDS
from rackstream.oracle.agent.sources.faults import (
    HARDWARE_SLOWDOWN,
    FaultWatch,
    Vitals,
    gravest_event,
)
from rackstream.oracle.recordings import gpu_metrics as metrics
from rackstream.simulate.backtesting.coverage import Coverage
from rackstream.simulate.backtesting.history import FROZEN, UNHEALTHY, Flags, Floats, Integers
from rackstream.simulate.backtesting.scrapes import Scrapes

_UNKNOWN: Final = -1
_MAX_OFFSET_MS: Final = 60_000


class GpuScrapes:
    """One GPU's series by metric, converted by `gpu_metrics.unit_of`."""

    def __init__(self) -> None:
        self._series: defaultdict[str, list[Scrapes]] = defaultdict(list)

    def add(self, series: Scrapes, unit: metrics.Unit | None = None) -> None:
        """Pass `unit` if more is known of it than the series itself shows."""
        metric = metrics.metric_of(series.labels)
        if metric == metrics.BUSY and series.labels.get(metrics.INSTANCE):
            # DCGM does not measure this for MIG instances, and shows 0.
            return
        unit = unit or metrics.unit_of(series.labels["__name__"], series.values)
        values = series.values * float(unit.scale)
        is_valid = values <= unit.highest
        if metric in metrics.ENERGY_METRICS or metric in metrics.POWER_METRICS:
            # Some devices show 0 instead of no value.
            is_valid &= values > 0
        if is_valid.any():
            self._series[metric].append(series._replace(values=values).where(is_valid))

    def series_of(self, names: Sequence[str]) -> list[Scrapes]:
        return [series for name in names for series in self._series[name]]

    @cached_property
    def times(self) -> Integers:
        """The times at which the GPU's utilisation was scraped. Add all of it first."""
        return np.unique(Scrapes.joined(self.series_of(metrics.BUSY_METRICS)).at_ms)

    def values(self, names: Sequence[str], at_ms: Integers) -> Floats:
        """For each time, the value of the first of these metrics that has one, or NaN."""
        values = np.full(len(at_ms), np.nan)
        for name in filter(self._series.get, names):
            values = np.where(np.isnan(values), _highest(self._aligned(name), at_ms), values)
        return values

    def busy_bps(self, at_ms: Integers) -> Integers:
        """The utilisation at each time. MIG instances add up by their size."""
        instances = defaultdict(list)
        for series in self._series[metrics.ENGINE]:
            if number := series.labels.get(metrics.INSTANCE):
                part = float(metrics.part_of_gpu(series.labels))
                instances[number].append(series._replace(values=series.values * part))
        busy = self.values(metrics.BUSY_METRICS, at_ms)
        named = self._series[metrics.BUSY]
        older = [series for series in named if series.labels["__name__"] == metrics.BUSY]
        if 0 < len(older) < len(named):
            # The unit of the newer name depends on DCGM's version, so the older name comes first.
            certain = _highest(Scrapes.joined(older), at_ms)
            busy = np.where(np.isnan(certain), busy, certain)
        if instances:
            parts = np.array([_highest(Scrapes.joined(own), at_ms) for own in instances.values()])
            busy = np.where(np.isnan(parts).all(axis=0), busy, np.nansum(parts, axis=0))
        return np.asarray(np.rint(np.minimum(busy, BPS)), np.int64)

    def used_mj(self, at_ms: Integers, coverage: Coverage) -> Floats:
        """The energy from each scrape until the next one, by the counter or else by the power.
        NaN where neither is known."""
        counter = self.values(metrics.ENERGY_METRICS, at_ms)
        gaps = np.diff(at_ms, append=at_ms[-1])
        rises = np.diff(counter, append=np.nan)
        for index in _restarts(counter):
            rises[index - 1] = counter[index]
        rises[np.abs(rises) > MAX_WATTS * (gaps + STALE_MS)] = np.nan
        # Before a long outage, the last known power counts instead.
        rises[coverage.is_last & (gaps > LOOKBACK_MS)] = np.nan
        earlier_watts = np.roll(rises / np.maximum(gaps, 1), 1)
        watts = self.values(metrics.POWER_METRICS, at_ms) / 1_000
        by_power = np.where(watts <= MAX_WATTS, watts * coverage.cover_ms, np.nan)
        rises[self._counter_fails_at(at_ms, rises, by_power) :] = np.nan
        watts = np.where(watts <= MAX_WATTS, watts, earlier_watts)
        return np.where(np.isnan(rises), watts * coverage.cover_ms, rises)

    def codes(self, at_ms: Integers, watch: FaultWatch) -> Integers:
        """The code that the agent would have put into each sample's `xid`. `watch` has seen the
        scrapes before these."""
        counter = self.values(metrics.ENERGY_METRICS, at_ms)
        columns = [self._xids(at_ms), *(self.values([name], at_ms) for name in metrics.VITALS)]
        table = np.nan_to_num(np.column_stack(columns), nan=_UNKNOWN).astype(np.int64)
        changes = np.flatnonzero(_may_change_health(table, counter))
        has_counter = not np.isnan(counter).all()
        codes = []
        for index in changes:
            xid, errors, remappings, action, clock_events = (
                None if value == _UNKNOWN else value for value in table[index].tolist()
            )
            vitals = Vitals(errors, remappings, action, clock_events)
            energy_mj = None if np.isnan(counter[index]) else int(counter[index])
            if not has_counter:
                # No reset can be seen. An operator would clear the fault by hand.
                watch.forget_errors()
            codes.append(watch.xid(xid or 0, vitals, energy_mj, int(at_ms[index])))
        return np.repeat(codes, np.diff(changes, append=len(at_ms)))

    def unreadable_codes(self, at_ms: Integers) -> Integers:
        """For each scrape that the agent would not have accepted, the reason. Otherwise 0."""
        moved_at_ms = np.maximum.accumulate(np.where(self._repeats(at_ms), 0, at_ms))
        is_frozen = at_ms - moved_at_ms >= STALE_SECONDS * 1_000
        is_unhealthy = self.values([metrics.AMD_HEALTH], at_ms) == 0
        return np.select([is_unhealthy, is_frozen], [UNHEALTHY, FROZEN])

    def _repeats(self, at_ms: Integers) -> Flags:
        """Whether each scrape is a copy of the one before it, as in `Reading.repeats`."""
        counter = self.values(metrics.ENERGY_METRICS, at_ms)
        power = np.nan_to_num(self.values(metrics.POWER_METRICS, at_ms))
        changes = np.diff([counter, power, self.busy_bps(at_ms)], prepend=np.nan)
        return np.asarray((changes == 0).all(axis=0))

    def _counter_fails_at(self, at_ms: Integers, rises: Floats, by_power: Floats) -> int:
        """The start of the first window in which the counter fails, as in `CounterCheck`. If it
        never does, the number of scrapes."""
        # A frozen exporter is no fault of the counter.
        is_frozen = np.roll(self._repeats(at_ms), -1)
        steps = np.flatnonzero(~(np.isnan(rises + by_power) | is_frozen))
        gaps = np.diff(at_ms, append=at_ms[-1])
        elapsed_ms, counted, integrated = (
            np.append(0, column[steps].cumsum()) for column in (gaps, rises, by_power)
        )
        ends = elapsed_ms.searchsorted(elapsed_ms + WINDOW_MS)
        ends = ends[ends < len(elapsed_ms)]
        starts = np.arange(len(ends))
        counted_mj = counted[ends] - counted[starts]
        has_failed = MAX_POWER_FACTOR * counted_mj < integrated[ends] - integrated[starts]
        return int(steps[has_failed.argmax()]) if has_failed.any() else len(at_ms)

    def _aligned(self, metric: str) -> Scrapes:
        """Join a metric's series. If a collector gave it times of its own, move each to the
        nearest time of the utilisation."""
        joined = Scrapes.joined(self._series[metric])
        middles = (self.times[:-1] + self.times[1:]) // 2
        nearest = self.times[middles.searchsorted(joined.at_ms)]
        offsets = np.abs(nearest - joined.at_ms)
        has_own_times = 0 < np.median(offsets) <= _MAX_OFFSET_MS
        if not has_own_times:
            return joined
        return joined._replace(at_ms=nearest).where(offsets <= _MAX_OFFSET_MS)

    def _xids(self, at_ms: Integers) -> Floats:
        """The most serious XID of each scrape."""
        xids = np.zeros(len(at_ms))
        if not self._series[metrics.XID]:
            return xids
        shown = self._aligned(metrics.XID)
        codes = {int(code) for code in np.unique(shown.values)}
        while codes:
            gravest = reduce(gravest_event, sorted(codes))
            codes.remove(gravest)
            xids[(xids == 0) & np.isin(at_ms, shown.at_ms[shown.values == gravest])] = gravest
        return xids


def _highest(joined: Scrapes, at_ms: Integers) -> Floats:
    """The highest value at each time, or NaN. A pod that shares a GPU shows only its own part."""
    times, firsts = np.unique(joined.at_ms, return_index=True)
    highest = np.maximum.reduceat(joined.values, firsts)
    places = np.minimum(times.searchsorted(at_ms), len(times) - 1)
    return np.where(times[places] == at_ms, highest[places], np.nan)


def _restarts(counter: Floats) -> list[int]:
    """The indexes of an energy counter's first values after a reset."""
    falls = np.flatnonzero(np.diff(counter, prepend=np.nan) < 0).tolist()
    return [index for index in falls if has_restarted(counter[index - 1], counter[index])]


def _may_change_health(table: Integers, counter: Floats) -> Flags:
    """Choose the scrapes that a `FaultWatch` must see. All of a month would take it too long."""
    clock_events = table[:, -1]
    if ((clock_events != _UNKNOWN) & (clock_events & HARDWARE_SLOWDOWN > 0)).any():
        return np.ones(len(table), bool)
    states = np.column_stack([table[:, :-1], np.isnan(counter)])
    is_new = np.ones(len(table), bool)
    is_new[1:] = np.diff(states, axis=0).any(axis=1)
    is_new[_restarts(counter)] = True
    # The watch also needs the counter's last value before each change.
    is_new |= np.roll(is_new, -1)
    return is_new
