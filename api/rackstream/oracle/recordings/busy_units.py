"""Finds out whether a fleet's DCGM utilisation is in percent or a ratio.

The name does not tell: DCGM 4.6 reports percent under `…_RATIO`, and some collectors divide
`DCGM_FI_DEV_GPU_UTIL` by 100. But DCGM's percentages are whole numbers, so fractions up to 1 are a
ratio. A series of only 0 and 1 fits both units, and follows the other series of its name.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator
from enum import Enum, auto

from rackstream.oracle.recordings.gpu_metrics import BUSY, PERCENT, SHARE, Unit, unit_of


class _Shape(Enum):
    PERCENT = auto()
    RATIO = auto()
    DERIVED = auto()
    """Fractions above 1, as in averages and sums. Fractions then prove nothing."""


class BusyUnits:
    """Judges by all series that were added so far. `values` are a series' distinct raw values."""

    def __init__(self) -> None:
        self._shapes: defaultdict[str, set[_Shape]] = defaultdict(set)
        # The names under which a 1 was read before any series had shown its unit.
        self._guessed: set[str] = set()
        self._is_scaled = False

    def add(self, name: str, values: Collection[float]) -> None:
        if shape := _shape_of(values):
            self._shapes[name].add(shape)

    def unit_of(self, name: str, values: Collection[float]) -> Unit:
        """Return the unit of a series. If none of its name was added, the name decides."""
        if not self._shapes[name] and 1 in values:
            self._guessed.add(name)
        unit = self._shown_unit(name, _shape_of(values)) or unit_of(name, values)
        self._is_scaled |= name == BUSY and unit == SHARE
        return unit

    def assumptions(self) -> Iterator[str]:
        if self._is_scaled:
            yield f"Where {BUSY} has fractions between 0 and 1, a value of 1 means fully busy."

    def warnings(self) -> Iterator[str]:
        for name in sorted(self._guessed):
            if self._shown_unit(name, None) not in (None, unit_of(name, ())):
                yield (
                    f"At first, {name} showed only 0 and 1. Later values show that these were read"
                    " in the wrong unit. Choose a period that begins later."
                )

    def _shown_unit(self, name: str, own: _Shape | None) -> Unit | None:
        shapes = self._shapes[name]
        if not shapes or _Shape.DERIVED in shapes or (own is None and len(shapes) > 1):
            return None
        return SHARE if (own or next(iter(shapes))) is _Shape.RATIO else PERCENT


def _shape_of(values: Collection[float]) -> _Shape | None:
    # Larger numbers stand for "no value".
    readings = [value for value in values if 0 <= value <= 100]
    has_fractions = any(value % 1 for value in readings)
    if max(readings, default=0) <= SHARE.highest / SHARE.scale:
        return _Shape.RATIO if has_fractions else None
    return _Shape.DERIVED if has_fractions else _Shape.PERCENT
