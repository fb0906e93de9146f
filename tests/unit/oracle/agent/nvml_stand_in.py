"""A test double of the module pynvml, with the functions that the meter uses.

Its errors are the real module's, so that the meter catches what the real library raises.
"""

import threading
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

import pynvml


@dataclass
class Gpu:
    """A GPU. A value of None means not supported; an exception is raised when the value is read.

    Reading the utilisation blocks until `answers` is set.
    """

    uuid: str | Exception
    busy_percent: int | Exception | None = 0
    energy_mj: int | Exception | None = 0
    power_mw: int | None = None
    failed_remapping: bool | None = None
    uncorrectable_errors: int | None = None
    recovery_action: int | None = None
    clock_events: int | None = None
    nvlinks: tuple[int, ...] = ()
    handle_error: Exception | None = None
    is_mig: bool = False
    answers: threading.Event = field(default_factory=threading.Event)

    def __post_init__(self) -> None:
        self.answers.set()


def failing(code: int) -> Exception:
    error: Exception = pynvml.NVMLError(code)
    return error


def lost() -> Exception:
    return failing(pynvml.NVML_ERROR_GPU_IS_LOST)


def _supported(value: Any) -> Any:
    if value is None:
        raise pynvml.NVMLError(pynvml.NVML_ERROR_NOT_SUPPORTED)
    if isinstance(value, Exception):
        raise value
    return value


class NvmlStandIn:
    NVMLError = pynvml.NVMLError
    NVMLError_NotSupported = pynvml.NVMLError_NotSupported
    NVMLError_NoPermission = pynvml.NVMLError_NoPermission
    NVMLError_LibraryNotFound = pynvml.NVMLError_LibraryNotFound
    NVMLError_DriverNotLoaded = pynvml.NVMLError_DriverNotLoaded
    NVMLError_FunctionNotFound = pynvml.NVMLError_FunctionNotFound
    nvmlEventTypeXidCriticalError = pynvml.nvmlEventTypeXidCriticalError
    NVML_ERROR_LIB_RM_VERSION_MISMATCH = pynvml.NVML_ERROR_LIB_RM_VERSION_MISMATCH
    NVML_SUCCESS = pynvml.NVML_SUCCESS
    NVML_NVLINK_MAX_LINKS = pynvml.NVML_NVLINK_MAX_LINKS
    NVML_VOLATILE_ECC = pynvml.NVML_VOLATILE_ECC
    NVML_MEMORY_ERROR_TYPE_UNCORRECTED = pynvml.NVML_MEMORY_ERROR_TYPE_UNCORRECTED

    def __init__(self, *gpus: Gpu, has_events: bool = True) -> None:
        self.gpus = list(gpus)
        self.has_events = has_events
        self.xids: list[tuple[Gpu, int]] = []
        self.watched: list[Gpu] = []
        self.starts = self.stops = 0

    def nvmlInit(self) -> None:
        self.starts += 1

    def nvmlShutdown(self) -> None:
        self.stops += 1

    def nvmlDeviceGetCount(self) -> int:
        return len(self.gpus)

    def nvmlDeviceGetHandleByIndex(self, index: int) -> Gpu:
        gpu = self.gpus[index]
        if gpu.handle_error is not None:
            raise gpu.handle_error
        return gpu

    def nvmlDeviceGetUUID(self, gpu: Gpu) -> Any:
        return _supported(gpu.uuid)

    def nvmlDeviceGetHandleByUUID(self, uuid: str) -> Gpu:
        return next(gpu for gpu in self.gpus if str(gpu.uuid).startswith(uuid))

    def nvmlDeviceGetName(self, gpu: Gpu) -> str:
        return "NVIDIA GB200"

    def nvmlDeviceGetPowerManagementLimit(self, gpu: Gpu) -> int:
        return 1_150_000

    def nvmlDeviceGetMigMode(self, gpu: Gpu) -> list[int]:
        return [int(gpu.is_mig)] * 2

    def nvmlDeviceGetUtilizationRates(self, gpu: Gpu) -> SimpleNamespace:
        gpu.answers.wait()
        return SimpleNamespace(gpu=_supported(gpu.busy_percent), memory=0)

    def nvmlDeviceGetTotalEnergyConsumption(self, gpu: Gpu) -> Any:
        return _supported(gpu.energy_mj)

    def nvmlDeviceGetPowerUsage(self, gpu: Gpu) -> Any:
        return _supported(gpu.power_mw)

    def nvmlDeviceGetRemappedRows(self, gpu: Gpu) -> tuple[int, int, bool, Any]:
        return 0, 0, False, _supported(gpu.failed_remapping)

    def nvmlDeviceGetTotalEccErrors(self, gpu: Gpu, kind: int, counter: int) -> Any:
        assert (kind, counter) == (self.NVML_MEMORY_ERROR_TYPE_UNCORRECTED, self.NVML_VOLATILE_ECC)
        return _supported(gpu.uncorrectable_errors)

    def nvmlDeviceGetFieldValues(self, gpu: Gpu, fields: list[int]) -> Any:
        assert fields == [pynvml.NVML_FI_DEV_GET_GPU_RECOVERY_ACTION]
        value = pynvml.c_nvmlFieldValue_t()
        value.nvmlReturn = pynvml.NVML_ERROR_NOT_SUPPORTED if gpu.recovery_action is None else 0
        value.value.uiVal = gpu.recovery_action or 0
        return [value]

    def nvmlDeviceGetCurrentClocksThrottleReasons(self, gpu: Gpu) -> Any:
        return _supported(gpu.clock_events)

    def nvmlDeviceGetNvLinkState(self, gpu: Gpu, link: int) -> Any:
        return _supported(gpu.nvlinks[link] if link < len(gpu.nvlinks) else None)

    def nvmlEventSetCreate(self) -> list[Gpu]:
        if not self.has_events:
            raise failing(pynvml.NVML_ERROR_NOT_SUPPORTED)
        return []

    def nvmlDeviceRegisterEvents(self, gpu: Gpu, kinds: int, events: list[Gpu]) -> None:
        assert kinds == self.nvmlEventTypeXidCriticalError
        events.append(gpu)
        self.watched.append(gpu)

    def nvmlEventSetWait_v2(self, events: list[Gpu], timeout_ms: int) -> SimpleNamespace:
        assert timeout_ms == 0
        for number, (gpu, xid) in enumerate(self.xids):
            if gpu in events:
                del self.xids[number]
                return SimpleNamespace(device=gpu, eventData=xid)
        raise failing(pynvml.NVML_ERROR_TIMEOUT)

    def nvmlEventSetFree(self, events: list[Gpu]) -> None:
        for gpu in events:
            self.watched.remove(gpu)
