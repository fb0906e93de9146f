"""A log of one GPU, read straight from NVML. It shares no code with the agent."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import NamedTuple

import numpy as np
import pynvml
from pydantic import BaseModel

ENTRY_SECONDS = 0.1


class Entry(NamedTuple):
    """NVML's answers at one time. None is a value that the GPU does not support."""

    at_ms: int
    busy_percent: int
    power_mw: int | None
    energy_mj: int | None
    clock_events: int | None


class NvmlLog(BaseModel):
    """A GPU's health at the start, and its entries. It has nothing that identifies the GPU."""

    model: str
    driver: str
    uncorrectable_errors: int | None
    failed_remapping: bool | None
    recovery_action: int | None
    nvlinks: list[int | None]
    entries: list[Entry] = []

    def busy_percent(self, start_ms, end_ms):
        """The mean utilisation."""
        return self._integral("busy_percent", start_ms, end_ms) / (end_ms - start_ms)

    def energy_mj(self, start_ms, end_ms):
        """The counter's rise. For a GPU without a counter, the integral of its power."""
        if self.entries[0].energy_mj is None:
            return self.integrated_power_mj(start_ms, end_ms)
        start_mj, end_mj = self._interpolated("energy_mj", [start_ms, end_ms])
        return end_mj - start_mj

    def integrated_power_mj(self, start_ms, end_ms):
        return self._integral("power_mw", start_ms, end_ms) / 1_000

    def _integral(self, field, start_ms, end_ms):
        return self._interpolated(field, np.arange(start_ms, end_ms)).sum()

    def _interpolated(self, field, times_ms):
        # The log may be growing.
        entries = self.entries.copy()
        logged_ms = [entry.at_ms for entry in entries]
        assert logged_ms[0] <= times_ms[0] <= times_ms[-1] <= logged_ms[-1]
        values = [getattr(entry, field) for entry in entries]
        return np.interp(times_ms, logged_ms, np.array(values, float))


@contextmanager
def logging_gpu(handle):
    """Yield a log that grows until the block ends."""
    log = _empty_log(handle)
    has_ended = threading.Event()

    def add_entries():
        while not has_ended.wait(ENTRY_SECONDS):
            log.entries.append(_entry(handle))

    with ThreadPoolExecutor() as thread:
        adding = thread.submit(add_entries)
        try:
            yield log
        finally:
            has_ended.set()
        adding.result()


def _empty_log(handle):
    uncorrected = pynvml.NVML_MEMORY_ERROR_TYPE_UNCORRECTED, pynvml.NVML_VOLATILE_ECC
    rows = _optional(pynvml.nvmlDeviceGetRemappedRows, handle)
    (action,) = pynvml.nvmlDeviceGetFieldValues(
        handle, [pynvml.NVML_FI_DEV_GET_GPU_RECOVERY_ACTION]
    )
    return NvmlLog(
        model=pynvml.nvmlDeviceGetName(handle),
        driver=pynvml.nvmlSystemGetDriverVersion(),
        uncorrectable_errors=_optional(pynvml.nvmlDeviceGetTotalEccErrors, handle, *uncorrected),
        failed_remapping=None if rows is None else rows[3],
        recovery_action=action.value.uiVal if action.nvmlReturn == pynvml.NVML_SUCCESS else None,
        nvlinks=[
            _optional(pynvml.nvmlDeviceGetNvLinkState, handle, link)
            for link in range(pynvml.NVML_NVLINK_MAX_LINKS)
        ],
    )


def _entry(handle):
    return Entry(
        at_ms=time.time_ns() // 1_000_000,
        busy_percent=pynvml.nvmlDeviceGetUtilizationRates(handle).gpu,
        power_mw=_optional(pynvml.nvmlDeviceGetPowerUsage, handle),
        energy_mj=_optional(pynvml.nvmlDeviceGetTotalEnergyConsumption, handle),
        clock_events=_optional(pynvml.nvmlDeviceGetCurrentClocksThrottleReasons, handle),
    )


def _optional(query, *arguments):
    try:
        return query(*arguments)
    except pynvml.NVMLError:
        return None
