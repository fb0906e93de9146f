"""`make verify KIND=gpu`: the agent measures this machine's first GPU, and reporters post it.

The agent runs on the machine's clock. Only the chain's clock jumps, to the end of the hour.
"""

import asyncio
import os
import shlex
import subprocess
import sys
import time
from contextlib import contextmanager

import pynvml
import pytest

from rackstream.domain.telemetry.epochs import epoch_at, epoch_end, epoch_start
from rackstream.domain.telemetry.figures import MJ_PER_WH
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import BPS, CLOSE_SECONDS, LOCAL_CHAIN_ID, STILL_IN_SERVICE_MS
from rackstream.kit.processes import service_environment
from tests.gpu.nvml_log import logging_gpu
from tests.support.contracts.scenario import SHARE
from tests.support.deployments.chain_state import make_chain_state
from tests.support.measuring.agent import AgentProcess
from tests.support.measuring.reporting import AGENTS, CLUSTER, ROOT, opened

INTERVAL_SECONDS = 10
"""At the default of a minute, the load would get only three samples."""

LOAD_SECONDS = 180
MAX_WATTS = 2_000
"""Reporters cap the energy at the cluster's rating, so it must be above that of any GPU."""

LOG_FILE = ROOT / "out" / "gpu" / "nvml_log.json"


@pytest.fixture(scope="session")
def gpu():
    """NVML's handle of the first GPU."""
    try:
        pynvml.nvmlInit()
    except (pynvml.NVMLError_LibraryNotFound, pynvml.NVMLError_DriverNotLoaded) as error:
        pytest.skip(f"this machine has no NVIDIA GPU: {error}")
    if not pynvml.nvmlDeviceGetCount():
        pytest.skip("this machine has no NVIDIA GPU: the driver lists none")
    yield pynvml.nvmlDeviceGetHandleByIndex(0)
    pynvml.nvmlShutdown()


@pytest.fixture(scope="session")
def uuid(gpu):
    return pynvml.nvmlDeviceGetUUID(gpu)


@pytest.fixture
def chain_state(uuid, tmp_path_factory):
    """A cluster of that GPU. It went live in the last hour, so the current one is measured."""
    epoch = epoch_at(int(time.time()))
    record = GpuRecord(
        uuid=uuid,
        agent=AGENTS[0].address,
        from_ms=epoch_start(epoch) * 1_000,
        until_ms=STILL_IN_SERVICE_MS,
        sample_interval_ms=INTERVAL_SECONDS * 1_000,
    )
    gpus = GpuSet(CLUSTER, [record])

    def open_cluster(scenario, _):
        spec = {"gpuSetRoot": gpus.root, "gpuCount": 1, "gpuMaxPowerWatts": MAX_WATTS}
        scenario.live_cluster([scenario.issuer], [SHARE], **spec)

    folder = tmp_path_factory.mktemp("chain")
    return make_chain_state(folder, {CLUSTER: gpus}, open_cluster, genesis=epoch_start(epoch - 1))


@pytest.fixture
async def network(chain_state, postgres, tmp_path):
    async with opened(chain_state, postgres, tmp_path) as network:
        await network.move_to(int(time.time()))
        await network.up()
        yield network


@pytest.fixture
def agent(network, uuid):
    environment = service_environment(
        RACKSTREAM_AGENT_CHAIN_ID=str(LOCAL_CHAIN_ID),
        RACKSTREAM_AGENT_ORACLE=network.stage.oracle,
        RACKSTREAM_AGENT_CLUSTER_ID=str(CLUSTER),
        RACKSTREAM_AGENT_REPORTERS=",".join(reporter.url for reporter in network.reporters),
        RACKSTREAM_AGENT_KEY="0x" + AGENTS[0].key.hex(),
        RACKSTREAM_AGENT_SOURCE="nvml",
        RACKSTREAM_AGENT_GPUS=uuid,
        RACKSTREAM_AGENT_SAMPLE_INTERVAL_MS=str(INTERVAL_SECONDS * 1_000),
    )
    agent = AgentProcess(AGENTS[0], environment, network.folder)
    yield agent
    agent.kill()


@pytest.fixture
def log(gpu):
    with logging_gpu(gpu) as log:
        yield log
    LOG_FILE.parent.mkdir(parents=True, exist_ok=True)
    LOG_FILE.write_text(log.model_dump_json() + "\n")


@contextmanager
def running_load(uuid):
    command = shlex.split(os.environ.get("LOAD", ""))
    load = subprocess.Popen(
        command or [sys.executable, "-m", "tests.gpu.cuda_load"],
        cwd=ROOT,
        env=os.environ | {"CUDA_VISIBLE_DEVICES": uuid},
    )
    try:
        yield load
    finally:
        load.terminate()
        load.wait()


async def let_pass(seconds, network, agent):
    """Wait, while the chain's clock follows the machine's."""
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        assert agent.is_alive, agent.log()
        await network.move_to(int(time.time()))
        await asyncio.sleep(1)


async def measure_under_load(network, agent, uuid):
    """The load starts after the first sample."""
    await let_pass(INTERVAL_SECONDS + 3, network, agent)
    with running_load(uuid) as load:
        for _ in range(LOAD_SECONDS):
            await let_pass(1, network, agent)
            assert not load.poll(), "the load has failed"


async def posted_reports(network, uuid, first_epoch):
    """End the hour. Return its report, and that of the hour before if the run began in it."""
    last_epoch = epoch_at(int(time.time()) + INTERVAL_SECONDS + 1)
    await network.move_to(epoch_end(last_epoch) + CLOSE_SECONDS)
    await network.reported(last_epoch)
    return [await report_of(network, uuid, epoch) for epoch in range(first_epoch, last_epoch + 1)]


async def report_of(network, uuid, epoch):
    """The hour's figures on chain, with the GPU's first and last sample if the hour has any."""
    path = f"/v1/clusters/{CLUSTER}/reports/{epoch}"
    reporter = network.reporters[0]

    async def knows_samples():
        return (await network.get(reporter, path)).json().get("sampleRoot") is not None

    await network.until(knows_samples, f"the samples of epoch {epoch}")
    response = await network.get(reporter, path, gpu=uuid)
    if response.status_code == 404:
        response = await network.get(reporter, path)
    return response.raise_for_status().json()


async def test_agent__real_gpu_under_load__is_reported_as_nvml_logged_it(uuid, network, agent, log):
    first_epoch = await network.oracle.next_epoch(CLUSTER)
    agent.start()
    await measure_under_load(network, agent, uuid)
    agent.kill()
    reports = await posted_reports(network, uuid, first_epoch)

    first, *_, last = (proof["sample"] for report in reports for proof in report["samples"] or ())
    energy_wh, available_seconds, busy_seconds = (
        sum(report["figures"][name] for report in reports)
        for name in ("energyWh", "availableGpuSeconds", "busyGpuSeconds")
    )
    period_ms = first["atMs"], last["atMs"]
    period_seconds = (last["atMs"] - first["atMs"]) / 1_000
    # A sample has the mean of the interval before it, and counts for the interval after it. So the
    # first one's utilisation is from before the period, and the last one's uptime is from after it.
    busy_seconds -= INTERVAL_SECONDS * first["busyBps"] / BPS
    available_seconds -= INTERVAL_SECONDS
    busy_percent = 100 * busy_seconds / period_seconds
    logged_percent = log.busy_percent(*period_ms)
    signed_wh = (last["energyMj"] - first["energyMj"]) / MJ_PER_WH
    logged_wh = log.energy_mj(*period_ms) / MJ_PER_WH
    integrated_wh = log.integrated_power_mj(*period_ms) / MJ_PER_WH
    print(
        f"\n{log.model}, driver {log.driver}"
        f"\nuptime       {available_seconds} s on chain, of {period_seconds:.1f} s"
        f"\nutilisation  {busy_percent:.2f} % on chain, {logged_percent:.2f} % in the log"
        f"\nenergy       {energy_wh} Wh on chain, {signed_wh:.3f} Wh signed,"
        f" {logged_wh:.3f} Wh in the log, {integrated_wh:.3f} Wh by its power readings"
    )

    assert period_seconds > LOAD_SECONDS - 2 * INTERVAL_SECONDS, agent.log()
    assert logged_percent > 10, "the load has hardly used the GPU"
    # Each report rounds down to whole seconds and watt-hours. One of those can exceed 1 %.
    assert 0 <= period_seconds - available_seconds < len(reports), agent.log()
    assert 0 <= signed_wh - energy_wh < len(reports)
    assert signed_wh == pytest.approx(logged_wh, rel=0.01)
    assert busy_percent == pytest.approx(logged_percent, abs=2)
