"""Builds energy counters from what was measured, and models the rest."""

import numpy as np

from rackstream.domain.types import BPS
from rackstream.oracle.recordings.replay import PowerModel
from rackstream.simulate.backtesting.history import Floats, Integers


class EnergyUse:
    """Each `used_mj` has the energy of a GPU's samples, with NaN where it was not measured."""

    def __init__(self, power: PowerModel) -> None:
        self._power = power
        self._samples = 0
        self._modelled = 0

    def counter_mj(self, used_mj: Floats, busy_bps: Integers, cover_ms: Integers) -> Integers:
        """Return the counter at each sample, and at the end of the last one."""
        idle_watts = self._power.idle_watts
        watts = idle_watts + (self._power.peak_watts - idle_watts) * busy_bps / BPS
        sums = np.where(np.isnan(used_mj), watts * cover_ms, used_mj).cumsum()
        # The rules would take a small step back for a reset.
        return np.asarray(np.maximum.accumulate(np.append(0, np.rint(sums))), np.int64)

    def count(self, used_mj: Floats) -> None:
        self._samples += len(used_mj)
        self._modelled += int(np.isnan(used_mj).sum())

    @property
    def measured(self) -> str:
        if self._modelled < self._samples:
            return "Availability, utilisation and energy"
        return "Availability and utilisation"

    @property
    def assumed(self) -> list[str]:
        part = ""
        if self._modelled < self._samples:
            part = f" for {self._modelled:,} of {self._samples:,} samples"
        return [f"Energy is modelled{part}: {self._power}."] if self._modelled else []
