import asyncio
import threading
from unittest.mock import Mock

import pynvml
import pytest

from rackstream.domain.errors import ConfigurationError, SourceUnavailable
from rackstream.oracle.agent.errors import DriverReplaced
from rackstream.oracle.agent.sources.faults import Vitals
from rackstream.oracle.agent.sources.meter import Reading
from rackstream.oracle.agent.sources.nvml import NvmlMeter
from tests.unit.oracle.agent.nvml_stand_in import Gpu, NvmlStandIn, failing, lost


def wait_for_thread(name: str) -> None:
    for thread in threading.enumerate():
        if thread.name == name:
            thread.join()


async def test_read__gpus_with_a_counter__are_their_readings():
    nvml = NvmlStandIn(
        Gpu("GPU-a", busy_percent=37, energy_mj=123_456), Gpu("GPU-b", busy_percent=0, energy_mj=7)
    )
    meter = NvmlMeter(nvml)
    readings = await meter.read()
    assert readings.gpus == (
        Reading("GPU-a", busy_bps=3_700, energy_mj=123_456, power_mw=None, xid=0),
        Reading("GPU-b", busy_bps=0, energy_mj=7, power_mw=None, xid=0),
    )
    assert readings.missing == ()


async def test_close__after_a_reading__has_started_and_stopped_nvml_once():
    nvml = NvmlStandIn(Gpu("GPU-a"), Gpu("GPU-b"))
    meter = NvmlMeter(nvml)
    await meter.read()

    await meter.close()

    assert nvml.starts == 1
    assert nvml.stops == 1


async def test_read__gpu_with_a_counter__also_gives_power_to_check_it():
    meter = NvmlMeter(NvmlStandIn(Gpu("GPU-a", energy_mj=7, power_mw=250_000)))
    assert (await meter.read()).gpus == (
        Reading("GPU-a", busy_bps=0, energy_mj=7, power_mw=250_000, xid=0),
    )


async def test_read__no_counter__gives_power_instead():
    meter = NvmlMeter(NvmlStandIn(Gpu("GPU-a", busy_percent=1, energy_mj=None, power_mw=250_000)))
    assert (await meter.read()).gpus == (
        Reading("GPU-a", busy_bps=100, energy_mj=None, power_mw=250_000, xid=0),
    )


async def test_read__neither_counter_nor_power__has_only_the_utilisation():
    meter = NvmlMeter(NvmlStandIn(Gpu("GPU-a", busy_percent=1, energy_mj=None)))
    assert (await meter.read()).gpus == (
        Reading("GPU-a", busy_bps=100, energy_mj=None, power_mw=None, xid=0),
    )


async def test_read__error_of_the_application__is_shown_once():
    nvml = NvmlStandIn(Gpu("GPU-a"), Gpu("GPU-b"))
    meter = NvmlMeter(nvml)
    nvml.xids.append((nvml.gpus[1], 31))
    assert [gpu.xid for gpu in (await meter.read()).gpus] == [0, 31]
    assert [gpu.xid for gpu in (await meter.read()).gpus] == [0, 0]


@pytest.mark.parametrize("gravest", [79, 149, 145, 94])
async def test_read__several_errors__shows_the_gravest(gravest):
    """Xids 31 and 63 are harmless: an application's fault, and a row remapping."""
    nvml = NvmlStandIn(Gpu("GPU-a"))
    nvml.xids += [(nvml.gpus[0], xid) for xid in (31, gravest, 63)]
    assert [gpu.xid for gpu in (await NvmlMeter(nvml).read()).gpus] == [gravest]


@pytest.mark.parametrize("query", ["uncorrectable_errors", "failed_remapping", "clock_events"])
async def test_read__query_demands_a_reset__is_the_recovery_action(query):
    """NVML's recovery action 1 is a reset of the GPU."""
    gpu = Gpu("GPU-a", **{query: failing(pynvml.NVML_ERROR_RESET_REQUIRED)})
    meter = NvmlMeter(NvmlStandIn(gpu))
    assert (await meter.read()).gpus[0].vitals.recovery_action == 1
    setattr(gpu, query, 0)
    assert (await meter.read()).gpus[0].vitals.recovery_action is None


async def test_read__vitals__are_those_that_the_gpu_supports():
    values = {"uncorrectable_errors": 2, "recovery_action": 4, "clock_events": 0x48}
    sick = Gpu("GPU-a", failed_remapping=True, nvlinks=(1, 0), **values)
    readings = await NvmlMeter(NvmlStandIn(sick, Gpu("GPU-b"))).read()
    assert [gpu.vitals for gpu in readings.gpus] == [
        Vitals(
            uncorrectable_errors=2,
            failed_remappings=1,
            recovery_action=4,
            clock_events=0x48,
            nvlinks=(True, False),
        ),
        Vitals(),
    ]


async def test_read__platform_without_events__still_reads():
    meter = NvmlMeter(NvmlStandIn(Gpu("GPU-a", busy_percent=5), has_events=False))
    assert [gpu.busy_bps for gpu in (await meter.read()).gpus] == [500]


async def test_read__gpu_in_mig_mode__is_missing_with_the_remedy():
    nvml = NvmlStandIn(
        Gpu("GPU-a", busy_percent=None, is_mig=True),
        Gpu("GPU-b", busy_percent=5),
        Gpu("GPU-c", busy_percent=None),
    )
    meter = NvmlMeter(nvml, reopen_seconds=0)
    readings = await meter.read()
    assert [gpu.uuid for gpu in readings.gpus] == ["GPU-b"]
    assert readings.missing == (
        "GPU GPU-a is in MIG mode, which NVML cannot measure: use a dcgm-exporter",
        "GPU GPU-c: Not Supported",
    )


@pytest.mark.parametrize("code", [pynvml.NVML_ERROR_UNKNOWN, pynvml.NVML_ERROR_GPU_IS_LOST])
@pytest.mark.parametrize("call", ["handle_error", "uuid", "busy_percent"])
async def test_read__any_call_fails_on_one_gpu__the_others_are_read(call, code):
    faulty = Gpu("GPU-a")
    setattr(faulty, call, failing(code))
    readings = await NvmlMeter(NvmlStandIn(faulty, Gpu("GPU-b", busy_percent=5))).read()

    assert [gpu.uuid for gpu in readings.gpus] == ["GPU-b"]
    (reason,) = readings.missing
    assert str(failing(code)) in reason


async def test_read__gpu_of_another_container__is_left_out():
    hidden = Gpu("GPU-a", handle_error=failing(pynvml.NVML_ERROR_NO_PERMISSION))
    nvml = NvmlStandIn(hidden, Gpu("GPU-b", busy_percent=5))
    meter = NvmlMeter(nvml, reopen_seconds=0)
    for _ in range(2):
        readings = await meter.read()
        assert [gpu.uuid for gpu in readings.gpus] == ["GPU-b"]
        assert readings.missing == ()
    assert nvml.starts == 1


async def test_read__energy_fails_once__drops_that_value_alone():
    unknown = failing(pynvml.NVML_ERROR_UNKNOWN)
    meter = NvmlMeter(NvmlStandIn(Gpu("GPU-a", busy_percent=7, energy_mj=unknown, power_mw=90)))
    assert (await meter.read()).gpus == (
        Reading("GPU-a", busy_bps=700, energy_mj=None, power_mw=90, xid=0),
    )


async def test_read__gpu_hangs__is_skipped_and_blocks_one_thread_until_it_answers():
    nvml = NvmlStandIn(Gpu("GPU-a", busy_percent=1), Gpu("GPU-b", busy_percent=5))
    nvml.gpus[0].answers.clear()  # the GPU hangs
    meter = NvmlMeter(nvml, deadline_seconds=4, reopen_seconds=0)
    before = set(threading.enumerate())
    reasons = []
    for _ in range(5):
        readings = await meter.read()
        assert [gpu.uuid for gpu in readings.gpus] == ["GPU-b"]
        reasons += readings.missing
    assert reasons == [
        "GPU GPU-a: the GPU driver did not answer within 4 s",
        *["GPU GPU-a: an earlier call to the GPU driver has not returned"] * 4,
    ]
    assert [it.name for it in set(threading.enumerate()) - before].count("GPU 0") == 1
    assert nvml.stops == 0
    with pytest.raises(SourceUnavailable, match="NVML cannot be closed: a call to GPU GPU-a hangs"):
        await meter.release()

    nvml.gpus[0].answers.set()
    wait_for_thread("GPU 0")
    assert [gpu.uuid for gpu in (await meter.read()).gpus] == ["GPU-a", "GPU-b"]
    assert nvml.stops == 0


async def test_read__error_in_a_reading_that_came_too_late__is_in_the_next_one():
    nvml = NvmlStandIn(Gpu("GPU-a"))
    meter = NvmlMeter(nvml)
    await meter.read()
    nvml.xids.append((nvml.gpus[0], 119))
    nvml.gpus[0].answers.clear()  # the GPU hangs
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(meter.read(), 0.05)

    nvml.gpus[0].answers.set()
    wait_for_thread("GPU 0")
    assert [(await meter.read()).gpus[0].xid for _ in range(2)] == [119, 0]


async def test_release__then_read__opens_nvml_again():
    nvml = NvmlStandIn(Gpu("GPU-a", energy_mj=9))
    meter = NvmlMeter(nvml)
    await meter.read()
    await meter.release()

    assert nvml.starts == 1
    assert nvml.stops == 1
    assert nvml.watched == []
    assert len((await meter.read()).gpus) == 1
    assert nvml.starts == 2
    assert nvml.stops == 1


async def test_read__gpu_lost_and_reset__comes_back_under_a_new_handle():
    nvml = NvmlStandIn(Gpu("GPU-a", lost(), energy_mj=500), Gpu("GPU-b", busy_percent=5))
    meter = NvmlMeter(nvml, reopen_seconds=0)
    nvml.xids.append((nvml.gpus[0], 79))
    readings = await meter.read()

    assert [gpu.uuid for gpu in readings.gpus] == ["GPU-b"]
    assert readings.missing == ("GPU GPU-a: GPU is lost",)

    # After the reset, the meter reopens NVML. It still reports the error from before.
    nvml.gpus[0] = Gpu("GPU-a", busy_percent=60, energy_mj=600)
    assert (await meter.read()).gpus[0] == Reading(
        "GPU-a", busy_bps=6_000, energy_mj=600, power_mw=None, xid=79
    )
    assert nvml.starts == 2
    assert nvml.watched == nvml.gpus


async def test_read__no_gpu__is_a_clear_error():
    nvml = NvmlStandIn()
    with pytest.raises(SourceUnavailable, match="the NVIDIA driver lists no GPU"):
        await NvmlMeter(nvml).read()
    assert nvml.stops == nvml.starts


async def test_read__real_library_without_a_driver__is_a_clear_error():
    try:
        pynvml.nvmlInit()
    except pynvml.NVMLError:
        with pytest.raises(ConfigurationError, match="NVML cannot be initialised"):
            await NvmlMeter(pynvml).read()
    else:
        pynvml.nvmlShutdown()
        pytest.skip("this machine has an NVIDIA driver")


def test_stand_in__everything_it_offers__is_in_the_real_module():
    offered = [name for name in dir(NvmlStandIn) if name.startswith(("nvml", "NVML"))]
    assert len(offered) >= 18
    assert all(hasattr(pynvml, name) for name in offered)


async def test_read__counter_at_0__has_the_power_from_then_on():
    nvml = NvmlStandIn(Gpu("GPU-a", energy_mj=0, power_mw=500_000))
    meter = NvmlMeter(nvml)
    assert (await meter.read()).gpus[0].power_mw == 500_000
    nvml.gpus[0].energy_mj = 7
    assert (await meter.read()).gpus[0].power_mw == 500_000


async def test_read__event_that_names_another_gpu__counts_for_the_named_gpu():
    """The driver delivers the faulty GPU's error through the healthy GPU's event set."""
    healthy = Gpu("GPU-a")
    faulty = Gpu("GPU-b")
    nvml = NvmlStandIn(healthy, faulty)
    meter = NvmlMeter(nvml, deadline_seconds=60)
    await meter.read()
    wait = nvml.nvmlEventSetWait_v2
    nvml.nvmlEventSetWait_v2 = lambda events, _: wait([faulty] if healthy in events else [], 0)
    nvml.xids.append((faulty, 48))

    readings = [*(await meter.read()).gpus, *(await meter.read()).gpus]
    await meter.close()

    assert [(gpu.uuid, gpu.xid) for gpu in readings if gpu.xid] == [("GPU-b", 48)]


async def test_read__nvlinks__keep_their_values_until_the_next_sample(monkeypatch):
    clock = Mock()
    monkeypatch.setattr("rackstream.oracle.agent.sources.nvml.time", clock)
    gpu = Gpu("GPU-a", nvlinks=(1, 1))
    meter = NvmlMeter(NvmlStandIn(gpu), links_seconds=60)
    links = {}
    for second in (0, 59, 60, 61):
        clock.monotonic.return_value = second
        links[second] = (await meter.read()).gpus[0].vitals.nvlinks
        gpu.nvlinks = (1, 0)

    assert links == {0: (True, True), 59: (True, True), 60: (True, False), 61: (True, False)}


async def test_read__version_mismatch__ends_only_an_agent_that_has_the_old_library():
    nvml = NvmlStandIn(Gpu("GPU-a"))
    running = NvmlMeter(nvml)
    await running.read()
    await running.release()
    nvml.nvmlInit = Mock(side_effect=failing(pynvml.NVML_ERROR_LIB_RM_VERSION_MISMATCH))

    with pytest.raises(DriverReplaced):
        await running.read()
    with pytest.raises(SourceUnavailable, match="mismatch"):
        await NvmlMeter(nvml).read()


async def test_read__an_unsupported_query__is_made_once():
    nvml = NvmlStandIn(Gpu("GPU-a", failed_remapping=None))
    nvml.nvmlDeviceGetRemappedRows = Mock(wraps=nvml.nvmlDeviceGetRemappedRows)
    meter = NvmlMeter(nvml)

    for _ in range(3):
        await meter.read()

    assert nvml.nvmlDeviceGetRemappedRows.call_count == 1
