"""gpu_manifests.py: how `cluster register` and `go-live` give a reporter the GPU manifest."""

import json
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest

from rackstream.domain.errors import Incoherent, InvalidInput, PeerUnavailable
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import STILL_IN_SERVICE_MS, Address, ClusterId
from rackstream.own.clusters import gpu_manifests
from tests.support.features.cluster_files import CLUSTER

GPUS_OF_CLUSTER_1 = GpuSet(
    ClusterId(1), [GpuRecord("GPU-1", Address("0x" + "11" * 20), 0, STILL_IN_SERVICE_MS, 60_000)]
)


class Reporter(ThreadingHTTPServer):
    """Answers as a reporter does; `refusals` are the answers to the next submissions."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.refusals: list[int] = []
        self.manifest: bytes | None = None


class Handler(BaseHTTPRequestHandler):
    server: Reporter

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.server.refusals:
            return self._answer(self.server.refusals.pop(0), {"detail": "the reason"})
        self.server.manifest = body
        return self._answer(200, {"gpus": 1})

    def do_GET(self) -> None:
        self._answer(200, {"gpusKnown": None if self.server.manifest is None else 1})

    def _answer(self, status: int, fields: dict[str, object]) -> None:
        content = json.dumps(fields).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, format: str, *arguments: object) -> None:
        """Silent."""


@pytest.fixture
def reporter(monkeypatch: pytest.MonkeyPatch) -> Iterator[Reporter]:
    monkeypatch.setattr(gpu_manifests, "_RETRY_SECONDS", 0)
    with Reporter() as server:
        Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server
        server.shutdown()


def test_submit__reporter_does_not_know_the_cluster_yet__retries(reporter):
    reporter.refusals = [404, 503]
    gpu_manifests.submit(reporter.url + "/", GPUS_OF_CLUSTER_1)
    assert reporter.manifest == GPUS_OF_CLUSTER_1.to_manifest().encode()


def test_submit__reporter_refuses__raises_with_its_reason(reporter):
    reporter.refusals = [422]
    with pytest.raises(InvalidInput, match=r"refused the GPU manifest: the reason"):
        gpu_manifests.submit(reporter.url, GPUS_OF_CLUSTER_1)


def test_submit__no_answer_in_time__unavailable(reporter):
    reporter.refusals = [503, 503]
    with pytest.raises(PeerUnavailable, match="the reason"):
        gpu_manifests.submit(reporter.url, GPUS_OF_CLUSTER_1, patience_seconds=0)


def test_require__no_manifest_anywhere__names_the_option(reporter):
    with pytest.raises(InvalidInput, match=r"cluster 1: add --gpus gpus\.json"):
        gpu_manifests.require(reporter.url, cluster_id=1)


def test_read__file_of_another_cluster__refused(tmp_path):
    path = tmp_path / "gpus.json"
    path.write_text(GPUS_OF_CLUSTER_1.to_manifest())
    with pytest.raises(Incoherent, match="is the manifest of cluster 1, not 2"):
        gpu_manifests.read(path, cluster_id=2)


def test_go_live__with_a_manifest__submits_it_only_after_confirmation(
    reporter, terminal, registrar, kyc_provider, issuer, holder, tmp_path
):
    (tmp_path / "gpus.json").write_text(GPUS_OF_CLUSTER_1.to_manifest())
    (tmp_path / "cluster.toml").write_text(CLUSTER)
    terminal.ok(f"cluster register --file {tmp_path}/cluster.toml --issuer {issuer}", registrar)
    investor = "--reference a --salt b --country 528 --class retail"
    terminal.ok(f"investor admit --wallet {holder} {investor}", kyc_provider)
    terminal.ok(f"share issue 1 --to {holder} --shares 10", issuer)
    line = f"cluster go-live 1 --reporter {reporter.url} --gpus {tmp_path}/gpus.json"

    # Neither a declined prompt nor a dry run submits the manifest.
    assert terminal.run(line, issuer, answer="n").exit_code == 1
    terminal.ok(f"{line} --dry-run", issuer)
    assert reporter.manifest is None

    # The reporter refuses it once. The second attempt succeeds.
    reporter.refusals = [422]
    assert "refused the GPU manifest" in terminal.refused(line, issuer)
    assert "is now live" in terminal.ok(line, issuer)
    assert reporter.manifest == GPUS_OF_CLUSTER_1.to_manifest().encode()
    gpu_manifests.require(reporter.url, cluster_id=1)  # Does not raise.
