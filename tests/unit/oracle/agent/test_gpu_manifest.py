import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from rackstream.__main__ import main
from rackstream.domain.errors import SourceUnavailable
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.oracle.agent.gpu_manifest import listed_by
from rackstream.oracle.agent.sources.nvml import NvmlMeter
from tests.unit.oracle.agent.nvml_stand_in import Gpu, NvmlStandIn, lost

AGENT = "0x90F79bf6EB2c4f870365E785982E1f101E93b906"
OTHER_AGENT = "0x15d34AAf54267DB7D7c367839AAf71A00a2C6A65"
NVIDIA_SMI = """\
GPU 0: NVIDIA H100 80GB HBM3 (UUID: GPU-604ac76c-d9cf-fef3-62e9-d92044ab6e52)
  MIG 3g.40gb     Device  0: (UUID: MIG-GPU-604ac76c-d9cf-fef3-62e9-d92044ab6e52/1/0)
  MIG 1g.10gb     Device  1: (UUID: MIG-2c8f3f0a-5d0e-7c5b-93e7-0b7a6a4bd0f1)
GPU 1: NVIDIA H100 80GB HBM3 (UUID: GPU-2c8f3f0a-5d0e-7c5b-93e7-0b7a6a4bd0f1)
"""


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "two-gpus.txt").write_text(NVIDIA_SMI)
    return tmp_path


@pytest.fixture
def exporter_of_gpu_a() -> Iterator[str]:
    """The URL of an exporter with one GPU."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b'DCGM_FI_DEV_GPU_UTIL{gpu="0",UUID="GPU-a"} 5\n')

        def log_message(self, format: str, *args: object) -> None:
            """Quiet."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        yield f"http://127.0.0.1:{server.server_address[1]}/metrics"
        server.shutdown()
        thread.join()


def run_manifest(*options: str, agent: str = AGENT, cluster: int = 1) -> int | str | None:
    given = ["--cluster", str(cluster), "--agent", agent, *options]
    return main(["agent", "manifest", *given])


def test_manifest__output_of_nvidia_smi__lists_the_gpus(folder, capsys):
    """two-gpus.txt has the output of `nvidia-smi -L`: two GPUs, and two MIG devices."""
    assert run_manifest("--list", "two-gpus.txt", "--since", "2026-01-01") == 0
    gpus = GpuSet.from_manifest((folder / "gpus.json").read_bytes())
    assert {gpu.uuid for gpu in gpus} == {
        "GPU-604ac76c-d9cf-fef3-62e9-d92044ab6e52",
        "GPU-2c8f3f0a-5d0e-7c5b-93e7-0b7a6a4bd0f1",
    }
    for gpu in gpus:
        assert gpu.agent == AGENT
        assert gpu.from_ms == 1_767_225_600_000  # 2026-01-01
        assert gpu.until_ms == 2**64 - 1  # still in service
        assert gpu.sample_interval_ms == 60_000
    assert capsys.readouterr().err == (
        f"gpus.json: 2 GPUs of cluster 1, 2 of them new; gpuSetRoot {to_hex(gpus.root)}\n"
    )


def test_manifest__standard_output__has_the_manifest_alone(folder, capsys):
    assert run_manifest("--list", "two-gpus.txt", "--file", "-") == 0
    assert len(GpuSet.from_manifest(capsys.readouterr().out)) == 2
    assert [path.name for path in folder.iterdir()] == ["two-gpus.txt"]


def test_manifest__add__keeps_the_other_nodes_gpus(folder):
    (folder / "second.txt").write_text("GPU-b\n\nGPU-c\n")
    assert run_manifest("--list", "two-gpus.txt") == 0
    assert run_manifest("--list", "second.txt", "--add", agent=OTHER_AGENT) == 0
    gpus = json.loads((folder / "gpus.json").read_text())["gpus"]
    assert sorted(gpu["agent"] for gpu in gpus) == [OTHER_AGENT, OTHER_AGENT, AGENT, AGENT]


@pytest.mark.parametrize(
    ("options", "cluster", "message"),
    [
        pytest.param((), 1, "gpus.json exists: use --add to extend it", id="file exists"),
        pytest.param(("--add",), 1, "occurs twice", id="same GPUs again"),
        pytest.param(
            ("--add",), 2, "gpus.json belongs to cluster 1, not 2", id="another cluster's file"
        ),
        pytest.param(
            ("--file", "new.json", "--sample-interval-ms", "5"),
            1,
            "must be between 1000 and 300000",
            id="interval too short",
        ),
        pytest.param(("--file", "new.json"), 0, "clusterId is 0", id="cluster 0"),
    ],
)
def test_manifest__mistake__is_refused_and_changes_nothing(
    folder, capsys, options, cluster, message
):
    assert run_manifest("--list", "two-gpus.txt") == 0
    before = (folder / "gpus.json").read_bytes()

    assert run_manifest("--list", "two-gpus.txt", *options, cluster=cluster) == 2
    assert message in capsys.readouterr().err
    assert (folder / "gpus.json").read_bytes() == before
    assert not (folder / "new.json").exists()


def test_manifest__exporters__lists_their_gpus(folder, exporter_of_gpu_a):
    assert run_manifest("--dcgm-url", exporter_of_gpu_a) == 0
    gpus = GpuSet.from_manifest((folder / "gpus.json").read_bytes())
    assert [gpu.uuid for gpu in gpus] == ["GPU-a"]


async def test_listed_by__all_gpus_readable__are_their_uuids():
    nvml = NvmlStandIn(Gpu("GPU-a"), Gpu("GPU-b"))
    assert await listed_by(NvmlMeter(nvml)) == ["GPU-a", "GPU-b"]
    assert nvml.starts == 1
    assert nvml.stops == 1


async def test_listed_by__one_gpu_unreadable__is_refused():
    meter = NvmlMeter(NvmlStandIn(Gpu("GPU-a"), Gpu("GPU-b", lost())))
    with pytest.raises(SourceUnavailable, match=r"incomplete: GPU GPU-b: GPU is lost"):
        await listed_by(meter)
