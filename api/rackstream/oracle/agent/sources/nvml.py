"""Reads GPUs through NVIDIA's management library (NVML), with nvidia-ml-py.

- **Utilisation** is `nvmlDeviceGetUtilizationRates().gpu`: the percentage of the last sample period
  (a sixth of a second to a second, depending on the model) in which a kernel ran. It does not say
  whether the work was useful. GPUs in MIG mode lack this value and cannot be read; use a
  dcgm-exporter for them.
- **Energy** is `nvmlDeviceGetTotalEnergyConsumption`: millijoules since the driver was loaded. GPUs
  before Volta lack this counter. `energy.py` checks it against `nvmlDeviceGetPowerUsage`, which
  also replaces a missing or failed counter.
- **XID errors** are the driver's error events. They arrive only while this process has NVML open.
  `faults.py` remembers the errors that take a GPU out of service.
- **Vitals** are health readings. Unlike events, they can be queried at any time. So they also work
  after a restart, and on platforms without events (virtual GPUs, Windows).
- **Faulty GPUs.** Each GPU is opened and read by itself, with its own deadline. A GPU that fails or
  hangs counts as down, and does not affect the others.
"""

import asyncio
import math
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from rackstream.domain.attestation.promise import name_with_pdi, split_name
from rackstream.domain.errors import ConfigurationError, SourceUnavailable
from rackstream.domain.types import BPS
from rackstream.oracle.agent.errors import DriverReplaced
from rackstream.oracle.agent.sources.driver_calls import CallHangs, DriverCalls
from rackstream.oracle.agent.sources.faults import Vitals, gravest_event
from rackstream.oracle.agent.sources.meter import ONE_OFF_SECONDS, Reading, Readings

REOPEN_SECONDS = 30.0
"""The minimum time between two attempts to find lost GPUs again."""

_RECOVERY_ACTION_FIELD = 230
"""The value of NVML_FI_DEV_GET_GPU_RECOVERY_ACTION, which older nvidia-ml-py versions lack."""
_RECOVERY_BY_RESET = 1
_RESET_REQUIRED = 16
"""The error code NVML_ERROR_RESET_REQUIRED. Any query can fail with it."""


@dataclass(slots=True)
class _GpuHistory:
    """A GPU's state that is kept when NVML is closed. `xid` is an unreported error code, or 0."""

    xid: int = 0


class _Gpu:
    """Reads one GPU through NVML. Its methods block, so run them through `calls`."""

    def __init__(
        self,
        nvml: Any,
        index: int,
        histories: dict[str, _GpuHistory],
        *,
        with_pdi: bool,
        links_seconds: float,
    ) -> None:
        self.calls: DriverCalls[Reading | None] = DriverCalls(f"GPU {index}")
        self.name = f"GPU number {index}"
        self.events: Any = None
        self.has_failed = False
        self._nvml = nvml
        self._index = index
        self._with_pdi = with_pdi
        self._histories = histories
        self._handle: Any = None
        self._uuid = ""
        self._links: tuple[bool | None, ...] = (None,) * nvml.NVML_NVLINK_MAX_LINKS
        self._links_seconds = links_seconds
        self._links_read_at: float | None = None
        self._needs_reset = False
        self._unsupported: set[tuple[Callable[..., Any], str]] = set()

    def read(self) -> Reading | None:
        """Read the GPU, or return None if this container may not use it. Raises NVMLError."""
        if self._handle is None and not self._open():
            return None
        nvml = self._nvml
        handle = self._handle
        state = self._histories[self._uuid]
        self._take_events()
        self._needs_reset = False
        try:
            busy_percent = int(nvml.nvmlDeviceGetUtilizationRates(handle).gpu)
        except nvml.NVMLError_NotSupported:
            if (self._ask(nvml.nvmlDeviceGetMigMode) or (0, 0))[0]:
                raise SourceUnavailable(
                    "is in MIG mode, which NVML cannot measure: use a dcgm-exporter"
                ) from None
            raise
        energy_mj = self._ask(nvml.nvmlDeviceGetTotalEnergyConsumption)
        power_mw = self._ask(nvml.nvmlDeviceGetPowerUsage)
        busy_bps = busy_percent * (BPS // 100)
        return Reading(
            uuid=self._uuid,
            busy_bps=busy_bps,
            energy_mj=energy_mj,
            power_mw=power_mw,
            xid=state.xid,
            vitals=self._vitals(),
        )

    def _vitals(self) -> Vitals:
        nvml = self._nvml
        uncorrected = nvml.NVML_MEMORY_ERROR_TYPE_UNCORRECTED, nvml.NVML_VOLATILE_ECC
        rows = self._ask(nvml.nvmlDeviceGetRemappedRows)
        fields = self._ask(nvml.nvmlDeviceGetFieldValues, [_RECOVERY_ACTION_FIELD])
        # The older name of the function, which all drivers have.
        clock_events = self._ask(nvml.nvmlDeviceGetCurrentClocksThrottleReasons)
        links = self._nvlinks()
        errors = self._ask(nvml.nvmlDeviceGetTotalEccErrors, *uncorrected)
        action = None
        if self._needs_reset or (fields and fields[0].nvmlReturn == _RESET_REQUIRED):
            action = _RECOVERY_BY_RESET
        elif fields and fields[0].nvmlReturn == nvml.NVML_SUCCESS:
            action = int(fields[0].value.uiVal)
        return Vitals(
            errors,
            None if rows is None else int(rows[3]),
            action,
            clock_events,
            links,
        )

    def _nvlinks(self) -> tuple[bool | None, ...]:
        """Return the links' last states, and renew them when due. Each costs a driver call."""
        now = time.monotonic()
        read_at = self._links_read_at
        if read_at is not None and now - read_at < self._links_seconds:
            return self._links
        query = self._nvml.nvmlDeviceGetNvLinkState
        states = [self._ask(query, link) for link in range(len(self._links))]
        # The first reading shows how many links this GPU has.
        while read_at is None and states and states[-1] is None:
            states.pop()
        self._links = tuple(None if state is None else bool(state) for state in states)
        # A link's demand for a reset must show in every reading.
        self._links_read_at = -math.inf if self._needs_reset else now
        return self._links

    def _open(self) -> bool:
        nvml = self._nvml
        try:
            handle = nvml.nvmlDeviceGetHandleByIndex(self._index)
        except nvml.NVMLError_NoPermission:
            return False
        self._uuid = _text(nvml.nvmlDeviceGetUUID(handle))
        if self._with_pdi:
            try:
                self._uuid = name_with_pdi(self._uuid, nvml.nvmlDeviceGetPdi(handle))
            except nvml.NVMLError_NotSupported, nvml.NVMLError_FunctionNotFound:
                raise SourceUnavailable(
                    "has no PDI (chip id), so it cannot attest: the GPU or its driver is too old"
                ) from None
        self.name = f"GPU {self._uuid}"
        self._histories.setdefault(self._uuid, _GpuHistory())
        try:
            self.events = nvml.nvmlEventSetCreate()
            nvml.nvmlDeviceRegisterEvents(handle, nvml.nvmlEventTypeXidCriticalError, self.events)
        except nvml.NVMLError:
            pass  # this GPU has no events; see the module's docstring
        self._handle = handle
        return True

    def _ask(self, function: Callable[..., Any], *arguments: object) -> Any:
        """Query an optional value. Returns None if this GPU does not have it. An unsupported query
        is not repeated, because each one can add a line to the log of a virtual GPU's host."""
        query = function, repr(arguments)
        if query in self._unsupported:
            return None
        try:
            return function(self._handle, *arguments)
        except self._nvml.NVMLError_NotSupported:
            self._unsupported.add(query)
            return None
        except self._nvml.NVMLError as error:
            self._needs_reset |= error.value == _RESET_REQUIRED
            return None

    def _take_events(self) -> None:
        while self.events is not None:
            try:
                event = self._nvml.nvmlEventSetWait_v2(self.events, 0)
            except self._nvml.NVMLError:
                return  # none is left, or the GPU is gone, which its next value shows
            if (history := self._history_of(event.device)) is not None:
                history.xid = gravest_event(history.xid, int(event.eventData))

    def _history_of(self, device: Any) -> _GpuHistory | None:
        """Find the GPU that an event names. None if it is not one of this agent's."""
        try:
            uuid = _text(self._nvml.nvmlDeviceGetUUID(device))
        except self._nvml.NVMLError:
            # The event's GPU is lost. It is this one only if this one has no UUID either.
            is_lost = self._ask(self._nvml.nvmlDeviceGetUUID) is None
            return self._histories[self._uuid] if is_lost else None
        known = list(self._histories.items())
        return next((history for name, history in known if split_name(name).base == uuid), None)


def _text(value: str | bytes) -> str:
    """Older versions of nvidia-ml-py return bytes."""
    return value.decode() if isinstance(value, bytes) else value


class NvmlMeter:
    """Reads all GPUs that the driver lists. `nvml`: the module pynvml, or a test double."""

    poll_ms = 1_000

    def __init__(
        self,
        nvml: Any,
        *,
        deadline_seconds: float = ONE_OFF_SECONDS,
        reopen_seconds: float = REOPEN_SECONDS,
        links_seconds: float = 0,
        with_pdi: bool = False,
    ) -> None:
        """Create the meter. `with_pdi` appends the chip's device id (PDI) to each GPU's name.
        `links_seconds` is the time between two readings of the NVLinks."""
        self._links_seconds = links_seconds
        self._with_pdi = with_pdi
        self._nvml = nvml
        self.deadline_seconds = deadline_seconds
        self._reopen_seconds = reopen_seconds
        self._library: DriverCalls[None] = DriverCalls("NVML")
        self._histories: dict[str, _GpuHistory] = {}
        self._gpus: list[_Gpu] = []
        self._is_open = False
        self._opened_at = 0.0

    async def read(self) -> Readings:
        """Read all GPUs.

        Raises:
            SourceUnavailable: The driver is not available, or lists no GPU.
            ConfigurationError: This machine does not have NVIDIA's driver.
            DriverReplaced: The driver has changed since an earlier reading.
        """
        if not self._is_open:
            await self._call_library(self._open)
        found = await asyncio.gather(*map(self._read_gpu, self._gpus))
        missing = tuple(result for result in found if isinstance(result, str))
        is_open_for = time.monotonic() - self._opened_at
        if is_open_for >= self._reopen_seconds and any(gpu.has_failed for gpu in self._gpus):
            # The handle of a lost GPU stays invalid after its reset. After closing NVML, the next
            # reading gets a new one.
            await self._close_if_possible()
        return Readings(tuple(result for result in found if isinstance(result, Reading)), missing)

    async def release(self) -> None:
        """Close NVML, so that a GPU can be reset.

        Raises SourceUnavailable if a function of NVML hangs.
        """
        if not await self._close_if_possible():
            hanging = ", ".join(gpu.name for gpu in self._gpus if gpu.calls.hangs)
            raise SourceUnavailable(
                f"NVML cannot be closed: a call to {hanging or 'the driver'} hangs"
            )

    async def close(self) -> None:
        await self._close_if_possible()

    async def _read_gpu(self, gpu: _Gpu) -> Reading | str | None:
        """Return the GPU's reading or an error message. Return None if this container may not use
        the GPU."""
        gpu.has_failed = False
        try:
            reading = await gpu.calls.run(gpu.read, self.deadline_seconds)
        except SourceUnavailable as error:
            return f"{gpu.name} {error.message}"
        except (self._nvml.NVMLError, CallHangs) as error:
            gpu.has_failed = True
            return f"{gpu.name}: {error}"
        if reading is not None and self._histories[reading.uuid].xid == reading.xid:
            # Clear the error only now: a reading that missed its deadline must not lose it.
            self._histories[reading.uuid].xid = 0
        return reading

    async def _close_if_possible(self) -> bool:
        """Close NVML, unless a call to it is still running. Closing it then could cause a crash."""
        if any(gpu.calls.hangs for gpu in self._gpus):
            return False
        if not self._is_open:
            return not self._library.hangs
        try:
            await self._call_library(self._shut)
        except SourceUnavailable:
            return False
        return True

    async def _call_library(self, call: Callable[[], None]) -> None:
        try:
            await self._library.run(call, self.deadline_seconds)
        except CallHangs as error:
            raise SourceUnavailable(f"NVML: {error}") from None

    def _open(self) -> None:
        nvml = self._nvml
        self._opened_at = time.monotonic()
        try:
            nvml.nvmlInit()
        except nvml.NVMLError_LibraryNotFound as error:
            raise ConfigurationError(f"NVML cannot be initialised: {error}") from None
        except nvml.NVMLError as error:
            if self._histories and error.value == nvml.NVML_ERROR_LIB_RM_VERSION_MISMATCH:
                raise DriverReplaced("NVIDIA's driver has changed: restart the agent") from None
            raise SourceUnavailable(f"NVML cannot be initialised: {error}") from None
        try:
            count = nvml.nvmlDeviceGetCount()
        except nvml.NVMLError as error:
            self._shut()
            raise SourceUnavailable(f"NVML cannot list the GPUs: {error}") from None
        if not count:
            self._shut()
            raise SourceUnavailable("the NVIDIA driver lists no GPU")
        self._gpus = [
            _Gpu(
                nvml,
                index,
                self._histories,
                with_pdi=self._with_pdi,
                links_seconds=self._links_seconds,
            )
            for index in range(count)
        ]
        self._is_open = True

    def _shut(self) -> None:
        gpus = self._gpus
        self._gpus = []
        self._is_open = False
        # Errors mean that the driver is gone, so there is nothing to free.
        for gpu in gpus:
            if gpu.events is not None:
                with suppress(self._nvml.NVMLError):
                    self._nvml.nvmlEventSetFree(gpu.events)
        with suppress(self._nvml.NVMLError):
            self._nvml.nvmlShutdown()
