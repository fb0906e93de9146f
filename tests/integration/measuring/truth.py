"""What really happened to a few GPUs, second by second, and when monitoring looked at them."""

import os
import random
from dataclasses import dataclass

import numpy as np

from rackstream.domain.formatting import parse_utc

IS_LONG = "RACKSTREAM_MEASURING_SEED" in os.environ
_FIRST_SEED = int(os.environ.get("RACKSTREAM_MEASURING_SEED", 1))

START = parse_utc("2026-11-10")
HOUR = 3_600
MARGIN = 900
"""The history begins this many seconds before `START`, and goes on after the measured period."""
GPUS = 4
HARMLESS_XID = 13


def seeds(short, long):
    return range(_FIRST_SEED, _FIRST_SEED + (long if IS_LONG else short))


def unix(second):
    return START - MARGIN + second


@dataclass(frozen=True)
class Metrics:
    """Uptime and utilisation in percent of all GPU time, and energy in watt-hours."""

    uptime: float
    utilisation: float
    energy_wh: float

    @classmethod
    def of(cls, totals):
        contracted = totals.contracted_gpu_seconds
        return cls(
            uptime=100 * totals.available_gpu_seconds / contracted,
            utilisation=100 * totals.busy_gpu_seconds / contracted,
            energy_wh=totals.energy_wh,
        )


class Gpu:
    """Each array has a value for each second. A GPU that does not answer draws no power."""

    def __init__(self, dice, index, seconds, shortest_outage):
        self.index = index
        self.uuid = f"GPU-0a0a0a0a-1111-2222-3333-{index:012}"
        self.percent = np.zeros(seconds, int)
        self.pod = np.zeros(seconds, int)
        self.xid = np.zeros(seconds, int)
        self.answers = np.ones(seconds, bool)
        self._draw_jobs(dice)
        resets = self._draw_incidents(dice, shortest_outage)
        self.is_up = self.answers & np.isin(self.xid, (0, HARMLESS_XID))
        self.watts = (70 + self.percent * dice.randint(3, 5)) * self.answers
        self.energy_mj = 10**12 + 1_000 * self.watts.cumsum()
        for second in resets:
            self.energy_mj[second:] -= self.energy_mj[second - 1]

    def _draw_jobs(self, dice):
        second = 0
        while second < len(self.pod):
            end = second + dice.choice((180, 600, 3_600)) + dice.randrange(60)
            self.percent[second:end] = dice.randint(40, 100)
            self.pod[second:end] = second + 1
            second = end + dice.randrange(1_200)

    def _draw_incidents(self, dice, shortest):
        """Return the seconds at which the GPU was reset."""
        kinds = ("flapping", "fault", "outage", "harmless")
        kind = kinds[self.index % len(kinds)]
        resets = []
        second = MARGIN + dice.randrange(600)
        while second < len(self.pod) - HOUR:
            end = second + dice.randint(900, 2_400)
            if kind == "flapping":
                while second < end:
                    back = second + shortest + dice.randrange(20)
                    self.answers[second:back] = False
                    second = back + shortest + dice.randrange(20)
            elif kind == "fault":
                self.xid[second:end] = dice.choice((48, 62, 109, 119))
                self.answers[end - 300 : end] = False
                resets.append(end)
            elif kind == "outage":
                self.answers[second:end] = False
            else:
                self.xid[second:end] = HARMLESS_XID
            kind = dice.choice(kinds)
            second = end + dice.randint(900, 2 * HOUR)
        return resets


class Truth:
    """A cluster's history. Each outage is long enough to differ from one failed scrape."""

    def __init__(self, seed, hours, intervals=(15, 30, 60)):
        self.dice = random.Random(seed)
        self.interval = self.dice.choice(intervals)
        self.seconds = hours * HOUR + 2 * MARGIN
        self.period = range(MARGIN, MARGIN + hours * HOUR)
        shortest = max(50, int(2.6 * self.interval))
        self.gpus = [Gpu(self.dice, index, self.seconds, shortest) for index in range(GPUS)]
        self.tokens = sum(10 * gpu.percent * gpu.is_up for gpu in self.gpus)

    def scrapes(self):
        """Draw one scraper's times, with a random phase and jitter."""
        ticks = range(self.dice.randrange(self.interval), self.seconds, self.interval)
        return [tick + self.dice.randrange(300) / 1_000 for tick in ticks]

    def check(self, measured, scrapes=None, *, has_energy=True):
        """Assert that the metrics are near the truth, or near what the scrapes showed of it."""
        true = self._metrics_at(self.period)
        shown = self._metrics_at(scrapes or self.period)
        print(f"\nevery {self.interval} s\n{measured=}\n    {true=}\n   {shown=}")
        tolerances = {"uptime": 1, "utilisation": 1}
        if has_energy:
            tolerances["energy_wh"] = 0.02 * true.energy_wh
        for name, tolerance in tolerances.items():
            low, high = sorted((getattr(true, name), getattr(shown, name)))
            assert low - tolerance <= getattr(measured, name) <= high + tolerance, name

    def without_fault_codes(self):
        """For a source that has no XIDs: a faulty GPU gives no reading."""
        for gpu in self.gpus:
            gpu.answers = gpu.is_up
            gpu.watts = gpu.watts * gpu.is_up
            gpu.energy_mj = 10**12 + 1_000 * gpu.watts.cumsum()
        return self

    def _metrics_at(self, times):
        seconds = [int(at) for at in times if int(at) in self.period]
        watts = sum(gpu.watts[seconds].mean() for gpu in self.gpus)
        return Metrics(
            uptime=100 * np.mean([gpu.is_up[seconds] for gpu in self.gpus]),
            utilisation=np.mean([(gpu.percent * gpu.is_up)[seconds] for gpu in self.gpus]),
            energy_wh=watts * len(self.period) / HOUR,
        )
