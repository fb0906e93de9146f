import csv
from pathlib import Path

import pytest

from rackstream.domain.errors import ConfigurationError
from rackstream.domain.telemetry.xids import NVLINK_LOST, RESET_NEEDED, SLOWED, graver_xid
from rackstream.oracle.agent.sources.dcgm import parse_dcgm
from rackstream.oracle.agent.sources.faults import FaultWatch, Vitals
from rackstream.oracle.agent.sources.live import LiveSource
from rackstream.oracle.agent.sources.nvml import NvmlMeter
from tests.unit.oracle.agent.nvml_stand_in import Gpu, NvmlStandIn

COUNTERS = Path(__file__).parents[4] / "docs" / "kubernetes" / "dcgm-counters.csv"


@pytest.mark.parametrize(
    ("vitals", "xid"),
    [
        pytest.param(Vitals(), 0, id="nothing known"),
        pytest.param(
            Vitals(
                uncorrectable_errors=0,
                failed_remappings=0,
                recovery_action=0,
                clock_events=0,
                nvlinks=(True, False),
            ),
            0,
            id="healthy",
        ),
        pytest.param(Vitals(uncorrectable_errors=1), 48, id="memory error"),
        pytest.param(
            Vitals(uncorrectable_errors=1, recovery_action=0),
            0,
            id="memory error that needs no recovery",
        ),
        pytest.param(Vitals(failed_remappings=1), 64, id="row remapping failed"),
        *(
            pytest.param(
                Vitals(recovery_action=action), RESET_NEEDED, id=f"reset or reboot {action}"
            )
            for action in (1, 2, 4, 6, 7)
        ),
        *(
            pytest.param(Vitals(recovery_action=action), 0, id=f"milder action {action}")
            for action in (3, 5)
        ),
        pytest.param(
            Vitals(failed_remappings=1, recovery_action=1),
            64,
            id="a failed remapping outranks a reset",
        ),
    ],
)
def test_xid__one_reading__is_the_gravest_condition(vitals, xid):
    assert FaultWatch().xid(0, vitals, energy_mj=None, now_ms=0) == xid


@pytest.mark.parametrize(
    ("readings", "xids"),
    [
        pytest.param(
            ((100, 48), (110, 45), (120, 79), (130, 0)),
            [48, 48, 79, 79],
            id="serious errors are held",
        ),
        pytest.param(((100, 31), (110, 0)), [31, 0], id="an application's error is not held"),
        pytest.param(
            ((100, 48), (None, 45), (5, 45), (10, 0)),
            [48, 48, 45, 0],
            id="a reset clears the error",
        ),
        # An exporter shows the error until it is restarted.
        pytest.param(
            ((100, 79), (5, 79), (10, 79), (15, 0)), [79, 79, 79, 0], id="shown after the reset"
        ),
        pytest.param(
            ((100, 0), (5, 149), (10, 149)),
            [0, RESET_NEEDED, RESET_NEEDED],
            id="new error after the reset",
        ),
        *(
            pytest.param(
                ((100, xid), (110, 0), (5, 0)),
                [RESET_NEEDED, RESET_NEEDED, 0],
                id=f"Xid {xid} needs a reset",
            )
            for xid in (46, 145, 149, 158)
        ),
    ],
)
def test_xid__error__is_held_until_the_energy_counter_starts_again(readings, xids):
    """Each reading is (energy counter, Xid). A falling counter means that the GPU was reset."""
    watch = FaultWatch()
    assert [watch.xid(xid, Vitals(), energy_mj, now_ms=0) for energy_mj, xid in readings] == xids


@pytest.mark.parametrize("xid", [145, 149])
def test_xid__nvlink_error__is_down_only_if_the_driver_asks_for_a_reset(xid):
    no_action = Vitals(recovery_action=0)
    asks_for_reset = Vitals(recovery_action=1)

    assert FaultWatch().xid(xid, no_action, energy_mj=1, now_ms=0) == xid
    assert FaultWatch().xid(xid, asks_for_reset, energy_mj=1, now_ms=0) == RESET_NEEDED


def test_xid__contained_memory_error__is_up_until_one_is_not_contained():
    """Xid 94 is a contained memory error, 95 an uncontained one, and 63 a row remapping."""
    watch = FaultWatch()
    codes = [
        watch.xid(xid, Vitals(uncorrectable_errors=1), energy_mj=1, now_ms=0)
        for xid in (94, 63, 0, 95, 0)
    ]
    assert codes == [94, 63, 0, 95, 95]


@pytest.mark.parametrize(
    ("xid", "before", "after", "code"),
    [
        pytest.param(74, Vitals(), Vitals(), 74, id="NVLink error"),
        pytest.param(
            94,
            Vitals(uncorrectable_errors=1),
            Vitals(uncorrectable_errors=1),
            0,
            id="contained memory error",
        ),
        pytest.param(
            0,
            Vitals(nvlinks=(True,)),
            Vitals(nvlinks=(False,)),
            NVLINK_LOST,
            id="link lost meanwhile",
        ),
        pytest.param(
            0, Vitals(clock_events=0x40), Vitals(clock_events=0x40), SLOWED, id="long slowdown"
        ),
    ],
)
def test_xid__agent_restarts__keeps_the_gpus_state(tmp_path, xid, before, after, code):
    """The first agent watches for ten minutes, which is long enough for a slowdown to count."""
    watch = FaultWatch(tmp_path / "health" / "gpu.json")
    for minute in range(11):
        watch.xid(xid, before, energy_mj=100, now_ms=minute * 60_000)

    restarted = FaultWatch(tmp_path / "health" / "gpu.json")

    assert restarted.xid(0, after, energy_mj=200, now_ms=700_000) == code


def test_xid__reset_while_the_agent_was_stopped__is_up(tmp_path):
    """Xid 74 is an NVLink error. A falling energy counter means that the GPU was reset."""
    FaultWatch(tmp_path / "gpu.json").xid(74, Vitals(), energy_mj=100, now_ms=0)
    assert FaultWatch(tmp_path / "gpu.json").xid(0, Vitals(), energy_mj=5, now_ms=0) == 0


def test_watch__damaged_file__is_refused_by_name(tmp_path):
    (tmp_path / "gpu.json").write_text("[1, ")
    with pytest.raises(ConfigurationError, match=r"gpu\.json is damaged"):
        FaultWatch(tmp_path / "gpu.json")


async def test_collect__one_gpu_reset_and_one_file_deleted__the_third_stays_down(tmp_path):
    """Xid 74 is an NVLink error. A falling energy counter means that the GPU was reset."""
    nvml = NvmlStandIn(*(Gpu(f"GPU-{name}", energy_mj=100) for name in "abc"))
    source = LiveSource(NvmlMeter(nvml), interval_ms=1_000, after_ms=0, health_folder=tmp_path)
    nvml.xids += [(gpu, 74) for gpu in nvml.gpus]
    assert [sample.xid for sample in (await source.collect(1_000)).samples] == [74, 74, 74]

    await source.release()
    nvml.gpus[0].energy_mj = 1
    (tmp_path / "GPU-b.json").unlink()
    assert [sample.xid for sample in (await source.collect(2_000)).samples] == [0, 0, 74]


def test_xid__link_that_was_active__is_down_while_inactive():
    watch = FaultWatch()

    def xid_with(active_links):
        return watch.xid(0, Vitals(nvlinks=active_links), energy_mj=None, now_ms=0)

    assert xid_with(active_links=(True, False)) == 0  # the second link was never active
    assert xid_with(active_links=(None, False)) == 0  # unknown is not lost
    assert xid_with(active_links=(False, False)) == NVLINK_LOST
    assert xid_with(active_links=(False, True)) == NVLINK_LOST
    assert xid_with(active_links=(True, True)) == 0


@pytest.mark.parametrize(
    ("reason", "slow_of_ten", "xid"),
    [
        pytest.param(0x08, 6, SLOWED, id="hardware slowdown, mostly"),
        pytest.param(0x40, 10, SLOWED, id="thermal slowdown, always"),
        pytest.param(0x80, 6, SLOWED, id="power brake, mostly"),
        pytest.param(0xC8, 5, 0, id="hardware, only half of the time"),
        pytest.param(0x137, 10, 0, id="software, always"),
    ],
)
def test_xid__lower_clocks__count_only_if_hardware_lowers_them_for_long(reason, slow_of_ten, xid):
    """A slowdown counts after ten minutes, which are sixty readings."""
    watch = FaultWatch()
    codes = [
        watch.xid(
            0,
            Vitals(clock_events=reason if n % 10 < slow_of_ten else 0),
            energy_mj=None,
            now_ms=n * 10_000,
        )
        for n in range(120)
    ]
    assert codes == [0] * 60 + [xid] * 60
    assert watch.xid(0, Vitals(clock_events=0), energy_mj=None, now_ms=3_600_000) == 0


def test_graver_xid__reset_needed__ranks_between_harmless_and_draining_errors():
    """Xid 31 is an application's fault. Xids 79 and 119 take a GPU out of service."""
    assert graver_xid(RESET_NEEDED, 0) == RESET_NEEDED
    assert graver_xid(RESET_NEEDED, 31) == RESET_NEEDED
    assert graver_xid(RESET_NEEDED, 79) == 79
    assert graver_xid(RESET_NEEDED, 119) == 119
    assert graver_xid(119, RESET_NEEDED) == 119


async def test_collect__row_remapping_failed__sample_has_xid_64():
    source = LiveSource(
        NvmlMeter(NvmlStandIn(Gpu("GPU-a", failed_remapping=True))), interval_ms=1_000
    )
    await source.collect(500)
    assert [sample.xid for sample in (await source.collect(1_000)).samples] == [64]


def test_parse_dcgm__shipped_counters__give_all_vitals_but_links():
    rows = csv.reader(line for line in COUNTERS.read_text().splitlines() if line[0] != "#")
    text = "\n".join(f'{name}{{UUID="GPU-a"}} 1' for name, _kind, _help in rows)
    assert parse_dcgm(text).gpus[0].vitals == Vitals(
        uncorrectable_errors=1, failed_remappings=1, recovery_action=1, clock_events=1
    )


def test_parse_dcgm__blank_value__is_unknown():
    """2147483634 is one of DCGM's placeholders for a missing value."""
    text = 'DCGM_FI_DEV_GPU_UTIL{UUID="a"} 1\nDCGM_FI_DEV_ROW_REMAP_FAILURE{UUID="a"} 2147483634'
    assert parse_dcgm(text).gpus[0].vitals == Vitals()
