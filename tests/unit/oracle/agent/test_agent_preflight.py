import time
from collections.abc import Iterator
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread

import httpx
import pytest

from rackstream.__main__ import main
from rackstream.base.settings import AgentSettings
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import STILL_IN_SERVICE_MS, Address, ClusterId
from rackstream.oracle.agent.preflight import Setup, examine
from rackstream.oracle.agent.sources.nvml import NvmlMeter
from tests.unit.oracle.agent.batches import SIGNER
from tests.unit.oracle.agent.nvml_stand_in import Gpu, NvmlStandIn, lost

OTHER_AGENT = Address("0x90F79bf6EB2c4f870365E785982E1f101E93b906")


def registered_gpu(
    uuid: str,
    agent: Address = SIGNER.address,
    interval_ms: int = 60_000,
    until_ms: int = STILL_IN_SERVICE_MS,
) -> GpuRecord:
    return GpuRecord(uuid, agent, 0, until_ms, interval_ms)


async def findings_for(
    answer: httpx.Response | Exception,
    *gpus: Gpu,
    only: str = "",
    scheduled: httpx.Response | None = None,
) -> list[str]:
    """The findings with one reporter, without those about the account and health."""

    def handle(request: httpx.Request) -> httpx.Response:
        assert request.url.path == "/v1/clusters/1/gpus"
        if isinstance(answer, Exception):
            raise answer
        return scheduled if scheduled and "epoch" in request.url.params else answer

    settings = AgentSettings.model_construct(
        source="nvml",
        data_dir=Path("unused"),
        cluster_id=1,
        gpus=only.split(),
        reporters=("https://reporter",),
    )
    plan = Setup(settings, SIGNER.address, NvmlMeter(NvmlStandIn(*gpus)))
    async with httpx.AsyncClient(transport=httpx.MockTransport(handle)) as http:
        lines = [str(finding) async for finding in examine(plan, http)]
    return [line for line in lines[1:] if line.split()[1] != "health"]


def gpu_list_response(*gpus: GpuRecord) -> httpx.Response:
    return httpx.Response(200, text=GpuSet(ClusterId(1), gpus).to_manifest())


async def test_examine__all_as_registered__is_good():
    others = registered_gpu("GPU-b", OTHER_AGENT), registered_gpu("GPU-retired", until_ms=5)
    assert await findings_for(
        gpu_list_response(registered_gpu("GPU-a"), *others), Gpu("GPU-a")
    ) == [
        "✓ gpus       1 read",
        "✓ reporter   reporter: 1 GPUs are registered for this agent",
    ]


async def test_examine__registration_differs__names_gpus_and_settings():
    answer = gpu_list_response(
        registered_gpu("GPU-a", OTHER_AGENT), registered_gpu("GPU-b", interval_ms=10_000)
    )
    assert await findings_for(answer, Gpu("GPU-a"), Gpu("GPU-b", lost())) == [
        "✓ gpus       1 read",
        "✗ gpus       GPU GPU-b: GPU is lost",
        "✓ reporter   reporter: 1 GPUs are registered for this agent",
        "✗ reporter   reporter: GPUs that are not registered for this agent are left out: GPU-a",
        "✗ reporter   reporter expects samples of GPUs that are not read: GPU-b. They count as"
        " down. Install them, and add them to RACKSTREAM_AGENT_GPUS if it is set",
        "✗ reporter   reporter expects a sample every 10000 ms, not 60000 ms: set"
        " RACKSTREAM_AGENT_SAMPLE_INTERVAL_MS=10000",
    ]


async def test_examine__no_gpu_of_this_agent__names_its_account():
    _gpus_read, problem = await findings_for(
        gpu_list_response(registered_gpu("GPU-a", OTHER_AGENT)), Gpu("GPU-a")
    )
    assert problem.startswith("✗ reporter   reporter: no GPU of cluster 1 is registered")
    assert SIGNER.address in problem


@pytest.mark.parametrize("agent", [OTHER_AGENT, SIGNER.address], ids=["new node", "replaced GPU"])
async def test_examine__change_is_scheduled__says_so_and_finds_no_problem(agent):
    in_force = gpu_list_response(registered_gpu("GPU-a", agent))
    scheduled = gpu_list_response(registered_gpu("GPU-b"))

    lines = await findings_for(in_force, Gpu("GPU-b"), scheduled=scheduled)

    assert "a scheduled change adds GPU-b" in lines[1]
    assert not any(line.startswith("✗") for line in lines)


@pytest.mark.parametrize(("ahead_seconds", "is_named"), [(5, False), (1_800, True), (-1_800, True)])
async def test_examine__reporters_clock_differs__names_the_clock(ahead_seconds, is_named):
    answer = gpu_list_response(registered_gpu("GPU-a"))
    answer.headers["date"] = formatdate(time.time() + ahead_seconds, usegmt=True)

    findings = await findings_for(answer, Gpu("GPU-a"))

    assert any(line.startswith("✗ clock") for line in findings) == is_named


async def test_examine__no_driver__compares_no_gpus():
    failure, registration = await findings_for(gpu_list_response(registered_gpu("GPU-a")))
    assert failure == "✗ gpus       the NVIDIA driver lists no GPU"
    assert registration.startswith("✓ reporter")


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        (httpx.ConnectError("refused"), "✗ reporter   reporter cannot be reached: ConnectError"),
        (
            httpx.Response(503, json={"detail": "the manifest is not uploaded yet"}),
            "– reporter   reporter answers with HTTP status 503: the manifest is not uploaded yet",
        ),
        (
            httpx.Response(404, json={"detail": "cluster 1 is not known"}),
            "✗ reporter   reporter answers with HTTP status 404: cluster 1 is not known",
        ),
        (
            httpx.Response(200, text="<html>"),
            "✗ reporter   reporter does not answer like a reporter: manifest is ",
        ),
    ],
)
async def test_examine__reporter_without_the_gpus__is_reported(answer, expected):
    _gpus_read, finding = await findings_for(answer, Gpu("GPU-a"))
    assert finding.startswith(expected)


async def test_examine__gpu_of_the_settings_missing__is_reported():
    findings = await findings_for(
        gpu_list_response(registered_gpu("GPU-a")), Gpu("GPU-a"), Gpu("GPU-b"), only="GPU-a GPU-c"
    )
    assert findings == [
        "✓ gpus       1 read",
        "✗ gpus       not found: GPU-c (RACKSTREAM_AGENT_GPUS)",
        "✓ reporter   reporter: 1 GPUs are registered for this agent",
    ]


@pytest.fixture
def reporter() -> Iterator[str]:
    """The URL of a reporter with one GPU of this agent."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(gpu_list_response(registered_gpu("GPU-a")).content)

        def log_message(self, format: str, *args: object) -> None:
            """Quiet."""

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


def test_check__environment__passes_until_a_variable_is_missing(reporter, monkeypatch, capsys):
    for name, value in {
        "KEY": "0x" + "07" * 32,
        "REPORTERS": reporter,
        "CHAIN_ID": "31337",
        "ORACLE": OTHER_AGENT,
        "CLUSTER_ID": "1",
        "SOURCE": "self-made",
        "DATA_DIR": "unused",
    }.items():
        monkeypatch.setenv(f"RACKSTREAM_AGENT_{name}", value)
    assert main(["agent", "check"]) == 0
    assert capsys.readouterr().out.splitlines() == [
        f"✓ key        the agent signs as {SIGNER.address}",
        "– gpus       the source is a recording; its GPUs are not checked",
        f"✓ reporter   {reporter.removeprefix('http://')}: 1 GPUs are registered for this agent",
        "no problems found",
    ]

    monkeypatch.delenv("RACKSTREAM_AGENT_REPORTERS")
    assert main(["agent", "check"]) == 1
    assert "RACKSTREAM_AGENT_REPORTERS is not set" in capsys.readouterr().out
