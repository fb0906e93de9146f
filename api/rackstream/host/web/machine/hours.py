"""Draws a cluster's energy use in the most recent hours that have final metrics."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from math import ceil
from typing import Final

from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import EPOCH_SECONDS, Epoch
from rackstream.kit.web import charts
from rackstream.kit.web.filters import clock, day, kwh

HOURS: Final = 24

ZOOMS: Final = {6: "6 hours", HOURS: "A day", 168: "A week"}

_HEIGHT: Final = 56


@dataclass(frozen=True)
class MachineHours:
    """A cluster's consecutive hours."""

    figures: Mapping[Epoch, ClusterFigures]

    @property
    def until(self) -> int:
        """The Unix time at which the last hour ends."""
        return epoch_end(max(self.figures))

    def energy(self) -> str:
        hours = len(self.figures)
        start = self.until - hours * EPOCH_SECONDS
        slots = range(hours, -1, -ceil(hours / 4))
        words = clock
        if hours > HOURS:
            first_midnight = -(start // EPOCH_SECONDS) % 24
            slots = range(first_midnight, hours + 1, 24)
            words = _weekday
        return charts.steps(
            [hour.energy_wh for hour in self.figures.values()],
            [(slot, words(start + slot * EPOCH_SECONDS)) for slot in slots],
            "Energy by hour in kWh, as in the table.",
            tips=self._tips(kwh(hour.energy_wh) for hour in self.figures.values()),
            words=lambda wh: charts.brief(wh, 3),
            height=_HEIGHT,
        )

    def _tips(self, values: Iterable[str]) -> list[tuple[str, str]]:
        hours = (f"{day(start)}, {clock(start)}" for start in map(epoch_start, self.figures))
        return list(zip(hours, values, strict=True))


def _weekday(second: int) -> str:
    return f"{datetime.fromtimestamp(second, UTC):%a}"
