"""`agent check` judges a GPU as the agent does."""

import pytest

from rackstream.base.settings import AgentSettings
from rackstream.kit.service.preflight.findings import Verdict
from rackstream.oracle.agent.gpu_check import check_gpus
from rackstream.oracle.agent.sources.faults import FaultWatch, Vitals
from rackstream.oracle.agent.sources.live import LiveSource
from rackstream.oracle.agent.sources.nvml import NvmlMeter
from tests.unit.oracle.agent.nvml_stand_in import Gpu, NvmlStandIn


@pytest.fixture
def settings(tmp_path):
    return AgentSettings.model_construct(source="nvml", data_dir=tmp_path)


@pytest.fixture
def file(settings):
    return settings.health_folder / "GPU-a.json"


async def problems_of(gpu, settings):
    _, findings = await check_gpus(NvmlMeter(NvmlStandIn(gpu)), settings)
    return [finding for finding in findings if finding.verdict is Verdict.BAD]


async def test_check_gpus__sick_gpu_and_missing_fields__names_both(settings):
    """The driver asks for a reset (code 60001), and shows no clock events, NVLinks or power."""
    gpu = Gpu("GPU-a", failed_remapping=False, uncorrectable_errors=0, recovery_action=1)

    _, (_read, fault, note) = await check_gpus(NvmlMeter(NvmlStandIn(gpu)), settings)

    assert fault.text == "GPU GPU-a counts as down, with the code 60001"
    assert "delete" not in fault.remedy
    assert "show: hardware slowdown (1 GPU); a lost NVLink (1 GPU); energy" in note.text


async def test_check_gpus__error_that_only_the_agent_saw__is_named_until_the_reset(settings, file):
    gpu = Gpu("GPU-a", energy_mj=1_000)
    nvml = NvmlStandIn(gpu)
    nvml.xids.append((gpu, 119))
    agent = LiveSource(NvmlMeter(nvml), 1_000, after_ms=0, health_folder=settings.health_folder)
    await agent.collect(1_000)
    stored = {path: path.read_bytes() for path in settings.data_dir.rglob("*.json")}

    (fault,) = await problems_of(gpu, settings)
    gpu.energy_mj = 1
    after_reset = await problems_of(gpu, settings)

    assert fault.text == "GPU GPU-a counts as down, with the code 119"
    assert fault.remedy.endswith(f"delete {file}")
    assert after_reset == []
    assert {path: path.read_bytes() for path in settings.data_dir.rglob("*.json")} == stored


@pytest.mark.parametrize(
    ("earlier", "code", "remedy"),
    [(Vitals(nvlinks=(True,)), 60003, "NVLink"), (Vitals(clock_events=0x40), 60002, "cooling")],
)
async def test_check_gpus__fault_that_needs_a_history__is_named(
    settings, file, earlier, code, remedy
):
    watch = FaultWatch(file)
    for minute in range(11):
        watch.xid(0, earlier, energy_mj=None, now_ms=minute * 60_000)

    (fault,) = await problems_of(Gpu("GPU-a", nvlinks=(0,), clock_events=0), settings)

    assert str(code) in fault.text
    assert remedy in fault.remedy


async def test_check_gpus__damaged_health_file__names_it(settings, file):
    file.parent.mkdir()
    file.write_text("[1, ")

    (problem,) = await problems_of(Gpu("GPU-a"), settings)

    assert f"{file} is damaged" in problem.text
