"""Turns one GPU's readings into samples that cover exactly the time in which it was up.

Reporters let a sample count until the next one, for up to 1.5 intervals. So silence would hide a
short outage. Instead, an outage begins with a sample that has the code `UNAVAILABLE`, and each
change between healthy and down gets a sample of its own.
"""

from collections import deque

from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.samples import Sample, checked_sample
from rackstream.domain.telemetry.xids import UNAVAILABLE, graver_xid, is_draining
from rackstream.domain.types import BPS, UINT64_MAX
from rackstream.oracle.agent.sources.energy import EnergyCounter
from rackstream.oracle.agent.sources.faults import FaultWatch
from rackstream.oracle.agent.sources.meter import Reading


class _MovingMean:
    """The mean of the last `window_ms` of readings. Time without readings does not count.

    Readings are unevenly spaced, so each is weighted by the time that it stands for.
    """

    def __init__(self, window_ms: int) -> None:
        self._window_ms = window_ms
        self._elapsed_ms = 0
        self._values: deque[tuple[int, int]] = deque()
        """Each reading's end on the scale of `_elapsed_ms`, and its value."""

    @property
    def _start_ms(self) -> int:
        return max(self._elapsed_ms - self._window_ms, 0)

    def add(self, value: int, duration_ms: int) -> None:
        self._elapsed_ms += duration_ms
        self._values.append((self._elapsed_ms, value))
        while self._values[0][0] <= self._start_ms:
            self._values.popleft()

    def mean_down(self) -> int:
        total = 0
        from_ms = self._start_ms
        for until_ms, value in self._values:
            total += value * (until_ms - from_ms)
            from_ms = until_ms
        return total // (self._elapsed_ms - self._start_ms)


class LiveGpu:
    """One GPU's state between its samples.

    Attributes:
        is_due: Whether the next successful reading gives a sample.
        missed_at_ms: The time of the first failed reading since the last successful one.
        is_unavailable: Whether an outage has begun, and not ended yet.
    """

    def __init__(
        self,
        uuid: str,
        faults: FaultWatch,
        energy: EnergyCounter,
        *,
        interval_ms: int,
        poll_ms: int,
        deadline_ms: int,
    ) -> None:
        self.is_due = False
        self.missed_at_ms: int | None = None
        self.is_unavailable = False
        self._id = gpu_id_of(uuid)
        self._faults = faults
        self._energy = energy
        # Slow readings follow each other as far apart as the meter waits.
        self._longest_gap_ms = 3 * max(poll_ms, deadline_ms)
        self._poll_ms = poll_ms
        self._reading: Reading | None = None
        self._read_at_ms: int | None = None
        self._xid = 0
        self._is_faulty = False
        # Older rules count some faults as uptime, so a faulty GPU's utilisation matters too.
        self._busy_while_healthy = _MovingMean(interval_ms)
        self._busy_while_faulty = _MovingMean(interval_ms)

    @property
    def _busy(self) -> _MovingMean:
        return self._busy_while_faulty if self._is_faulty else self._busy_while_healthy

    @property
    def is_in_doubt(self) -> bool:
        """Whether a reading has failed, but no outage has begun."""
        return self.missed_at_ms is not None and not self.is_unavailable

    def add(self, reading: Reading, now_ms: int) -> None:
        plausible_mj = self._energy.add_counter(reading.energy_mj, now_ms)
        self._energy.add_power(reading.power_mw, now_ms, self._longest_gap_ms)
        # A frozen exporter is no fault of the counter.
        if not reading.repeats(self._reading):
            self._energy.check_counter()
        self._reading = reading
        xid = self._faults.xid(reading.xid, reading.vitals, plausible_mj, now_ms)
        duration_ms = self._poll_ms
        if self.is_unavailable or is_draining(xid) != self._is_faulty:
            self.is_due |= self._read_at_ms is not None
            self._xid = 0
        elif self._read_at_ms is not None:
            duration_ms = max(now_ms - self._read_at_ms, 0)
        self._xid = graver_xid(self._xid, xid)
        self._is_faulty = is_draining(xid)
        self._busy.add(reading.busy_bps, duration_ms)
        self._read_at_ms = now_ms
        self.missed_at_ms = None
        self.is_unavailable = False

    def take_sample(self, now_ms: int, *, is_billable: bool) -> Sample:
        busy_bps = min(self._busy.mean_down(), BPS)
        sample = self._sample(now_ms, self._xid)._replace(
            busy_bps=busy_bps, billable_bps=busy_bps if is_billable else 0
        )
        self._xid = 0
        self.is_due = False
        return checked_sample(sample)

    def begin_outage(self, at_ms: int) -> Sample:
        """Return the sample that ends the previous sample's uptime."""
        self.is_unavailable = True
        self._energy.end_power(at_ms, self._longest_gap_ms)
        return checked_sample(self._sample(at_ms, UNAVAILABLE))

    def _sample(self, at_ms: int, xid: int) -> Sample:
        return Sample(
            gpu=self._id,
            at_ms=at_ms,
            busy_bps=0,
            billable_bps=0,
            energy_mj=self._energy.sample_mj() & UINT64_MAX,
            xid=xid,
        )
