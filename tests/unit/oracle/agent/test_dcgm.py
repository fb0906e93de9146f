import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.errors import SourceUnavailable
from rackstream.domain.types import BPS, UINT16_MAX, UINT64_MAX
from rackstream.oracle.agent.sources.dcgm import parse_dcgm
from rackstream.oracle.agent.sources.meter import Reading
from tests.support.mangled import mangled_text
from tests.support.search import searched

# As dcgm-exporter 3.3 answers with its default counters on a node with two H100, abridged.
EXPORTER_OUTPUT = """\
# HELP DCGM_FI_DEV_SM_CLOCK SM clock frequency (in MHz).
# TYPE DCGM_FI_DEV_SM_CLOCK gauge
DCGM_FI_DEV_SM_CLOCK{gpu="0",UUID="GPU-604ac76c-d9cf-fef3-62e9-d92044ab6e52",pci_bus_id="00000000:1B:00.0",device="nvidia0",modelName="NVIDIA H100 80GB HBM3",Hostname="node-7",DCGM_FI_DRIVER_VERSION="535.129.03"} 1980
# HELP DCGM_FI_DEV_POWER_USAGE Power draw (in W).
# TYPE DCGM_FI_DEV_POWER_USAGE gauge
DCGM_FI_DEV_POWER_USAGE{gpu="0",UUID="GPU-604ac76c-d9cf-fef3-62e9-d92044ab6e52",device="nvidia0",modelName="NVIDIA H100 80GB HBM3",Hostname="node-7"} 412.573000
DCGM_FI_DEV_POWER_USAGE{gpu="1",UUID="GPU-2c8f3f0a-5d0e-7c5b-93e7-0b7a6a4bd0f1",device="nvidia1",modelName="NVIDIA H100 80GB HBM3",Hostname="node-7"} 69.101000
# HELP DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION Total energy consumption since boot (in mJ).
# TYPE DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION counter
DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION{gpu="0",UUID="GPU-604ac76c-d9cf-fef3-62e9-d92044ab6e52",device="nvidia0",modelName="NVIDIA H100 80GB HBM3",Hostname="node-7"} 1846723954123
DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION{gpu="1",UUID="GPU-2c8f3f0a-5d0e-7c5b-93e7-0b7a6a4bd0f1",device="nvidia1",modelName="NVIDIA H100 80GB HBM3",Hostname="node-7"} 990113021
# HELP DCGM_FI_DEV_GPU_UTIL GPU utilization (in %).
# TYPE DCGM_FI_DEV_GPU_UTIL gauge
DCGM_FI_DEV_GPU_UTIL{gpu="0",UUID="GPU-604ac76c-d9cf-fef3-62e9-d92044ab6e52",device="nvidia0",modelName="NVIDIA H100 80GB HBM3",Hostname="node-7"} 97
DCGM_FI_DEV_GPU_UTIL{gpu="1",UUID="GPU-2c8f3f0a-5d0e-7c5b-93e7-0b7a6a4bd0f1",device="nvidia1",modelName="NVIDIA H100 80GB HBM3",Hostname="node-7"} 0
# HELP DCGM_FI_DEV_XID_ERRORS Value of the last XID error encountered.
# TYPE DCGM_FI_DEV_XID_ERRORS gauge
DCGM_FI_DEV_XID_ERRORS{gpu="0",UUID="GPU-604ac76c-d9cf-fef3-62e9-d92044ab6e52",device="nvidia0",modelName="NVIDIA H100 80GB HBM3",Hostname="node-7",err_code="0",err_msg="No Error"} 0
DCGM_FI_DEV_XID_ERRORS{gpu="1",UUID="GPU-2c8f3f0a-5d0e-7c5b-93e7-0b7a6a4bd0f1",device="nvidia1",modelName="NVIDIA H100 80GB HBM3",Hostname="node-7",err_code="79",err_msg="GPU has fallen off the bus"} 79
# HELP DCGM_FI_PROF_GR_ENGINE_ACTIVE Ratio of time the graphics engine is active.
# TYPE DCGM_FI_PROF_GR_ENGINE_ACTIVE gauge
DCGM_FI_PROF_GR_ENGINE_ACTIVE{gpu="0",UUID="GPU-604ac76c-d9cf-fef3-62e9-d92044ab6e52",device="nvidia0",modelName="NVIDIA H100 80GB HBM3",Hostname="node-7"} 0.961245
"""  # noqa: E501 - as it comes
BUSY_GPU = "GPU-604ac76c-d9cf-fef3-62e9-d92044ab6e52"
IDLE_GPU = "GPU-2c8f3f0a-5d0e-7c5b-93e7-0b7a6a4bd0f1"


def output_without(*metrics: str, text: str = EXPORTER_OUTPUT) -> str:
    return "".join(line for line in text.splitlines(keepends=True) if not line.startswith(metrics))


def test_parse_dcgm__default_counters__are_the_readings():
    """The expected values are those of the two GPUs in `EXPORTER_OUTPUT`."""
    readings = parse_dcgm(EXPORTER_OUTPUT)
    assert readings.gpus == (
        Reading(IDLE_GPU, busy_bps=0, energy_mj=990_113_021, power_mw=69_101, xid=79),
        Reading(BUSY_GPU, busy_bps=9_700, energy_mj=1_846_723_954_123, power_mw=412_573, xid=0),
    )
    assert readings.missing == ()


def test_parse_dcgm__no_energy_counter__still_reads_the_power():
    """In the recorded output, the busy GPU draws 412.573 W."""
    _idle, busy = parse_dcgm(output_without("DCGM_FI_DEV_TOTAL_ENERGY")).gpus
    assert busy.energy_mj is None
    assert busy.power_mw == 412_573


def test_parse_dcgm__no_xid_metric__is_no_error():
    assert [gpu.xid for gpu in parse_dcgm(output_without("DCGM_FI_DEV_XID")).gpus] == [0, 0]


def test_parse_dcgm__no_utilisation_but_engine_activity__uses_the_engine_activity():
    """In the recorded output, only the busy GPU has an engine activity: 0.961245."""
    readings = parse_dcgm(output_without("DCGM_FI_DEV_GPU_UTIL"))
    assert [(gpu.uuid, gpu.busy_bps) for gpu in readings.gpus] == [(BUSY_GPU, 9_612)]
    assert readings.missing == (
        f"GPU {IDLE_GPU} has neither DCGM_FI_DEV_GPU_UTIL nor DCGM_FI_PROF_GR_ENGINE_ACTIVE",
    )


def test_parse_dcgm__no_utilisation_at_all__is_unavailable():
    with pytest.raises(SourceUnavailable, match=f"GPU {BUSY_GPU} has neither DCGM_FI_DEV_GPU_UTIL"):
        parse_dcgm(output_without("DCGM_FI_DEV_GPU_UTIL", "DCGM_FI_PROF"))


def test_parse_dcgm__no_gpu__is_unavailable():
    with pytest.raises(SourceUnavailable, match="no GPU has"):
        parse_dcgm("# HELP up x\n# TYPE up gauge\nup 1\n")


@pytest.mark.parametrize("value", ["NaN", "+Inf", "-1"])
def test_parse_dcgm__impossible_value__is_missing_with_the_reason(value):
    """The value replaces the busy GPU's utilisation of 97 %."""
    text = EXPORTER_OUTPUT.replace('"} 97\n', f'"}} {value}\n')
    text = output_without("DCGM_FI_PROF", text=text)
    readings = parse_dcgm(text)
    assert [gpu.uuid for gpu in readings.gpus] == [IDLE_GPU]
    assert readings.missing[0].startswith('invalid metric: DCGM_FI_DEV_GPU_UTIL{gpu="0",')


def test_parse_dcgm__one_bad_value__drops_that_value_alone():
    """GPU-b and GPU-d have no other value, so they get no reading."""
    readings = parse_dcgm(
        'DCGM_FI_DEV_GPU_UTIL{gpu="0",UUID="GPU-a"} 40\n'
        'DCGM_FI_DEV_GPU_UTIL{gpu="0",UUID="GPU-b"} 2619\n'
        'DCGM_FI_DEV_GPU_UTIL{gpu="0",UUID="GPU-c"} 55\n'
        'DCGM_FI_DEV_GPU_UTIL{gpu="0",UUID="GPU-d"} x/3/0\n'
        'DCGM_FI_DEV_XID_ERRORS{gpu="2",UUID="GPU-c",err_msg="none"} MIG-GPU-a/3/0\n'
        'DCGM_FI_DEV_POWER_USAGE{gpu="0",UUID="GPU-a"} 140737488355328\n'
    )

    assert readings.gpus == (
        Reading("GPU-a", busy_bps=4_000, energy_mj=None, power_mw=None, xid=0),
        Reading("GPU-c", busy_bps=5_500, energy_mj=None, power_mw=None, xid=0),
    )
    assert [reason.split()[-1] for reason in readings.missing] == [
        "2619",
        "x/3/0",
        "MIG-GPU-a/3/0",
        "140737488355328",
    ]
    assert all(reason.startswith("invalid metric: DCGM_FI_DEV_") for reason in readings.missing)


def mig_metric(number: int, profile: str, metric: str, value: float) -> str:
    return (
        f'{metric}{{gpu="0",UUID="GPU-m",GPU_I_ID="{number}",GPU_I_PROFILE="{profile}"}} {value}\n'
    )


def test_parse_dcgm__busy_mig_instance__is_busy_although_gpu_util_is_0():
    """The instance has 3 of the GPU's 7 slices."""
    text = mig_metric(number=1, profile="3g.40gb", metric="DCGM_FI_DEV_GPU_UTIL", value=0)
    text += mig_metric(
        number=1, profile="3g.40gb", metric="DCGM_FI_PROF_GR_ENGINE_ACTIVE", value=0.98
    )
    text += 'DCGM_FI_DEV_POWER_USAGE{gpu="0",UUID="GPU-m"} 412.5\n'
    assert parse_dcgm(text).gpus == (
        Reading("GPU-m", busy_bps=9_800 * 3 // 7, energy_mj=None, power_mw=412_500, xid=0),
    )


def test_parse_dcgm__mig_instances_of_different_size__weigh_by_their_slices():
    """The busy instance has 3 slices. A GPU has 7, but an A30 only 4."""
    text = mig_metric(number=1, profile="3g.40gb", metric="DCGM_FI_PROF_GR_ENGINE_ACTIVE", value=1)
    text += mig_metric(
        number=7, profile="1g.10gb+me", metric="DCGM_FI_PROF_GR_ENGINE_ACTIVE", value=0
    )
    assert [gpu.busy_bps for gpu in parse_dcgm(text).gpus] == [BPS * 3 // 7]
    a30 = text.replace("}", ',modelName="NVIDIA A30"}')
    assert [gpu.busy_bps for gpu in parse_dcgm(a30).gpus] == [BPS * 3 // 4]


def test_parse_dcgm__mig_without_profiling_metrics__is_missing_not_idle():
    text = mig_metric(number=1, profile="3g.40gb", metric="DCGM_FI_DEV_GPU_UTIL", value=0)
    with pytest.raises(SourceUnavailable, match="GPU-m is in MIG mode and has no DCGM_FI_PROF_GR"):
        parse_dcgm(text)


def test_parse_dcgm__instances_of_one_gpu__add_up_and_leave_other_slices_idle():
    """Without a profile, each instance counts as one of the GPU's 7 slices."""
    mig = "".join(
        f'DCGM_FI_PROF_GR_ENGINE_ACTIVE{{gpu="0",UUID="GPU-m",GPU_I_ID="{number}"}} {busy}\n'
        f'DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION{{gpu="0",UUID="GPU-m",GPU_I_ID="{number}"}} 500\n'
        f'DCGM_FI_DEV_XID_ERRORS{{gpu="0",UUID="GPU-m",GPU_I_ID="{number}"}} {xid}\n'
        for number, busy, xid in ((1, 0.5, 13), (2, 0.1, 48))
    )
    assert parse_dcgm(mig).gpus == (
        Reading("GPU-m", busy_bps=(5_000 + 1_000) // 7, energy_mj=500, power_mw=None, xid=48),
    )


@pytest.mark.parametrize("text", ["<html>502</html>\n", 'a{b="c} 1\n', "a b c d\n"])
def test_parse_dcgm__no_prometheus_text__is_unavailable(text):
    with pytest.raises(SourceUnavailable):
        parse_dcgm(text)


METRICS = (
    "DCGM_FI_DEV_GPU_UTIL",
    "DCGM_FI_PROF_GR_ENGINE_ACTIVE",
    "DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION",
    "DCGM_FI_DEV_POWER_USAGE",
    "DCGM_FI_DEV_XID_ERRORS",
)
_NUMBERS = st.sampled_from(
    [
        "0",
        "-0",
        "1",
        "97.5",
        "1e400",
        "-1e-400",
        "2e19",
        "1_0",
        "0x1",
        "NaN",
        "-Inf",
        "",
        "1 -1",
        "é",
    ]
)


@st.composite
def expositions(draw: st.DrawFn) -> str:
    """Lines that an exporter could write, with any number and label value."""
    lines = []
    for _ in range(draw(st.integers(0, 6))):
        metric = draw(st.sampled_from([*METRICS, "up"]))
        uuid = draw(st.sampled_from([BUSY_GPU, IDLE_GPU, "", r"\"", "\\"]) | st.text(max_size=8))
        lines.append(f'{metric}{{gpu="0",UUID="{uuid}"}} {draw(_NUMBERS)}')
        if draw(st.booleans()):
            kind = draw(st.sampled_from(["gauge", "counter", "histogram", "summary", "x", ""]))
            lines.append(f"# TYPE {metric} {kind}")
    return "\n".join(lines) + draw(st.sampled_from(["\n", ""]))


@pytest.mark.property
@searched(300)
@given(
    mangled_text(EXPORTER_OUTPUT.encode()).map(lambda text: text.decode(errors="replace"))
    | expositions()
    | st.text(max_size=200)
)
def test_parse_dcgm__any_text__gives_valid_readings_or_is_unavailable(text):
    try:
        readings = parse_dcgm(text)
    except SourceUnavailable:
        return
    assert readings.gpus
    assert len({gpu.uuid for gpu in readings.gpus}) == len(readings.gpus)
    for gpu in readings.gpus:
        assert gpu.uuid
        assert 0 <= gpu.busy_bps <= BPS
        assert 0 <= gpu.xid <= UINT16_MAX
        assert gpu.energy_mj is None or 0 <= gpu.energy_mj <= UINT64_MAX
        assert gpu.power_mw is None or gpu.power_mw >= 0


@pytest.mark.parametrize(("uuid", "pod"), [("UUID", "pod"), ("uuid", "pod_name")])
def test_parse_dcgm__lines_for_each_pod__uses_the_line_of_the_whole_gpu(uuid, pod):
    # Measured over different periods, a pod's part can exceed the whole.
    text = f'DCGM_FI_DEV_GPU_UTIL{{{uuid}="GPU-a"}} 90\n'
    text += f'DCGM_FI_DEV_GPU_UTIL{{{uuid}="GPU-a",{pod}="a"}} 95\n'
    text += f'DCGM_FI_DEV_GPU_UTIL{{{uuid}="GPU-a",{pod}="b"}} 0\n'
    assert parse_dcgm(text).gpus == (
        Reading("GPU-a", busy_bps=9_000, energy_mj=None, power_mw=None, xid=0),
    )


def test_parse_dcgm__mig_instance_repeated_for_each_pod__counts_once():
    """The busy instance has 3 of the GPU's 7 slices."""
    busy = mig_metric(number=1, profile="3g.40gb", metric="DCGM_FI_PROF_GR_ENGINE_ACTIVE", value=1)
    text = "".join(busy.replace("}", f',pod="{pod}"}}') for pod in "abc")
    text += mig_metric(number=2, profile="3g.40gb", metric="DCGM_FI_PROF_GR_ENGINE_ACTIVE", value=0)
    assert [gpu.busy_bps for gpu in parse_dcgm(text).gpus] == [BPS * 3 // 7]


@pytest.mark.parametrize(
    "other",
    ['DCGM_FI_DEV_GPU_UTIL{UUID="a"} 1', 'DCGM_FI_PROF_GR_ENGINE_UTIL_RATIO{UUID="a"} 0.01'],
)
def test_parse_dcgm__another_metric_beside_the_ratio__counts(other):
    """With DCGM 4.6, the newer name is in percent."""
    (gpu,) = parse_dcgm(f'DCGM_FI_DEV_GPU_UTIL_RATIO{{UUID="a"}} 1\n{other}').gpus

    assert gpu.busy_bps == 100


def test_parse_dcgm__only_the_ratio__names_the_counter_to_add():
    with pytest.raises(SourceUnavailable, match="add DCGM_FI_DEV_GPU_UTIL to the exporter's"):
        parse_dcgm('DCGM_FI_DEV_GPU_UTIL_RATIO{UUID="a"} 1')


def test_parse_dcgm__no_uuid__names_the_label():
    with pytest.raises(
        SourceUnavailable, match="none of the exporter's metrics has the label UUID"
    ):
        parse_dcgm('DCGM_FI_DEV_GPU_UTIL{gpu="0"} 90')


@pytest.mark.parametrize(
    "busy",
    [
        pytest.param('DCGM_FI_DEV_GPU_UTIL{UUID="a"} 97', id="older"),
        pytest.param('DCGM_FI_PROF_GR_ENGINE_UTIL_RATIO{UUID="a"} 0.97', id="profiling"),
    ],
)
def test_parse_dcgm__newer_names__are_read_in_their_own_units(busy):
    lines = [
        busy,
        'DCGM_FI_DEV_GPU_ENERGY_JOULES_TOTAL{UUID="a"} 1500',
        'DCGM_FI_DEV_BOARD_POWER_WATTS{UUID="a"} 412.5',
        'DCGM_FI_DEV_XID_ERROR{UUID="a"} 79',
    ]
    assert parse_dcgm("\n".join(lines)).gpus == (
        Reading("a", busy_bps=9_700, energy_mj=1_500_000, power_mw=412_500, xid=79),
    )
