"""The agent as a separate process, with reporters that listen on real ports."""

import json
import os
import resource
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import TextIO

import httpx
import pytest

from rackstream.domain.signing.codec import parse_address
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.telemetry.samples import Sample, parse_batch
from rackstream.domain.types import EnergySource
from rackstream.oracle.recordings.files import load_trace
from rackstream.oracle.recordings.replay import PowerModel, Replay
from rackstream.oracle.recordings.synthetic import self_made_rows
from tests.support.servers.ports import standing_ports

ROOT = Path(__file__).parents[2]
PRIVATE_KEY = "0x59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d"
ORACLE = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed"
DOMAIN = agent_domain(31337, parse_address(ORACLE, "oracle"))
PATIENCE_SECONDS = 60


class Reporter:
    """Listens on a free port, and records all requests."""

    def __init__(self) -> None:
        self.by_sequence: dict[int, set[bytes]] = {}
        self.through_ms = 0
        self.requests = 0
        self.status = 202
        reporter = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                value = json.loads(body)
                reporter.requests += 1
                reporter.by_sequence.setdefault(value["sequence"], set()).add(body)
                if reporter.status == 202:
                    reporter.through_ms = max(reporter.through_ms, value["throughMs"])
                self.send_response(reporter.status)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, format: str, *args: object) -> None:
                """Quiet."""

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self._server.daemon_threads = True
        self._thread = threading.Thread(target=self._server.serve_forever, daemon=True)
        self._thread.start()
        self.url = f"http://127.0.0.1:{self._server.server_address[1]}"

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()


@pytest.fixture
def reporters() -> Iterator[tuple[Reporter, Reporter]]:
    two = (Reporter(), Reporter())
    yield two
    for reporter in two:
        reporter.close()


@pytest.fixture
def trace(tmp_path: Path) -> Path:
    path = tmp_path / "trace.csv"
    path.write_text("".join(self_made_rows(gpus=6, hours=4)), encoding="utf-8")
    return path


@pytest.fixture
def start_agent(
    tmp_path: Path, trace: Path, reporters: tuple[Reporter, Reporter]
) -> Iterator[Callable[..., subprocess.Popen[str]]]:
    """Starts agents, and kills those that still run at the end of the test."""
    processes: list[subprocess.Popen[str]] = []

    def start_it(log: int | TextIO = subprocess.PIPE, **change: str) -> subprocess.Popen[str]:
        given = {
            "KEY": PRIVATE_KEY,
            "REPORTERS": ",".join(reporter.url for reporter in reporters),
            "CHAIN_ID": "31337",
            "ORACLE": ORACLE,
            "CLUSTER_ID": "1",
            "SOURCE": "trace",
            "TRACE": str(trace),
            "DATA_DIR": str(tmp_path / "data"),
            "MAX_BATCH_SAMPLES": "20",
            "RETRY_MAX_S": "0.2",
            **change,
        }
        environment = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith("RACKSTREAM_") and "proxy" not in name.lower()
        }
        process = subprocess.Popen(
            [sys.executable, "-m", "rackstream.oracle.agent"],
            cwd=ROOT,
            env=environment | {f"RACKSTREAM_AGENT_{k}": v for k, v in given.items()},
            stderr=log,
            text=True,
        )
        processes.append(process)
        return process

    yield start_it
    for process in processes:
        if process.poll() is None:
            process.kill()
        process.communicate()


def wait_until(is_so: Callable[[], bool]) -> None:
    until = time.monotonic() + PATIENCE_SECONDS
    while not is_so():
        assert time.monotonic() < until, "waited in vain"
        time.sleep(0.005)


def samples_received_by(reporter: Reporter) -> set[Sample]:
    return {
        sample
        for bodies in reporter.by_sequence.copy().values()
        for body in bodies
        for sample in parse_batch(body).batch.samples
    }


def samples_in_trace(trace: Path) -> set[Sample]:
    replay = Replay(load_trace(trace), PowerModel(100, 700))
    return set(replay.between(0, 10**15))


@pytest.mark.chaos
def test_main__killed_repeatedly__loses_and_repeats_nothing(start_agent, reporters, trace):
    steady, failing = reporters
    failing.status = 503

    # The agent is killed three times while one reporter refuses every batch.
    for batches in (3, 20, 40):
        process = start_agent()
        wait_until(lambda count=batches: len(steady.by_sequence) >= count)
        process.send_signal(signal.SIGKILL)
        process.wait()
    assert len(failing.by_sequence) >= 1

    # That reporter recovers, and a fourth run finishes the trace.
    failing.status = 202
    expected = samples_in_trace(trace)
    end_ms = max(sample.at_ms for sample in expected)
    process = start_agent()
    wait_until(lambda: min(steady.through_ms, failing.through_ms) >= end_ms)
    process.terminate()
    _, log = process.communicate(timeout=PATIENCE_SECONDS)
    assert process.returncode == 0, log
    for reporter in reporters:
        assert samples_received_by(reporter) == expected
        sequences = reporter.by_sequence
        assert sorted(sequences) == list(range(1, len(sequences) + 1))
        for sequence, bodies in sequences.items():
            assert len(bodies) == 1, f"sequence {sequence} has several contents"
            batch = parse_batch(next(iter(bodies)))
            batch.verify(DOMAIN)
            assert batch.batch.energy_source is EnergySource.MODELLED
    assert steady.by_sequence.items() >= failing.by_sequence.items()
    assert PRIVATE_KEY[2:] not in log


def test_main__disk_full__continues_and_loses_nothing(start_agent, reporters, trace, tmp_path):
    steady, failing = reporters
    failing.status = 503
    expected = samples_in_trace(trace)
    end_ms = max(sample.at_ms for sample in expected)
    with (tmp_path / "log").open("w") as log:
        process = start_agent(log)
        wait_until(lambda: failing.requests >= 1)
        # From here on the kernel refuses every byte that would make a file longer.
        _, hard = resource.prlimit(process.pid, resource.RLIMIT_FSIZE)
        resource.prlimit(process.pid, resource.RLIMIT_FSIZE, (0, hard))
        before = failing.requests
        # Enough failures that the agent tries to log some of them.
        wait_until(lambda: failing.requests >= before + 40 or process.poll() is not None)
        assert process.poll() is None
        resource.prlimit(process.pid, resource.RLIMIT_FSIZE, (hard, hard))
        failing.status = 202
        wait_until(lambda: min(steady.through_ms, failing.through_ms) >= end_ms)
        process.terminate()
        assert process.wait(PATIENCE_SECONDS) == 0
    for reporter in reporters:
        assert samples_received_by(reporter) == expected
        assert all(len(bodies) == 1 for bodies in reporter.by_sequence.values())


def test_main__started_with_a_full_disk__waits_and_loses_nothing(start_agent, reporters, trace):
    # The agent inherits a file size limit of zero, which stands in for a full disk.
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, hard))
    try:
        process = start_agent()
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    assert process.stderr is not None
    line = process.stderr.readline()
    assert json.loads(line)["event"] == "start is delayed", line
    resource.prlimit(process.pid, resource.RLIMIT_FSIZE, (hard, hard))
    expected = samples_in_trace(trace)
    end_ms = max(sample.at_ms for sample in expected)
    wait_until(lambda: min(reporter.through_ms for reporter in reporters) >= end_ms)
    assert samples_received_by(reporters[0]) == expected


def test_main__no_gpu_for_too_long__exits_with_1_and_is_not_ready_before(start_agent):
    port, no_exporter = standing_ports(2)
    url = f"http://127.0.0.1:{no_exporter}/metrics"
    process = start_agent(SOURCE="dcgm", DCGM_URL=url, EXIT_AFTER_S="10", PORT=str(port))
    answer = None

    def answers() -> bool:
        nonlocal answer
        with suppress(httpx.ConnectError):
            answer = httpx.get(f"http://127.0.0.1:{port}/readyz")
        return answer is not None

    wait_until(answers)
    assert answer is not None
    assert answer.status_code == 503
    assert answer.json()["isReady"] is False
    assert httpx.get(f"http://127.0.0.1:{port}/livez").status_code == 200
    _, log = process.communicate(timeout=PATIENCE_SECONDS)
    assert process.returncode == 1, log
    last = json.loads(log.splitlines()[-1])
    assert last["event"] == "ended"
    assert last["code"] == "source-unavailable"


def test_main__sigint__exits_with_0(start_agent, reporters):
    process = start_agent(FLUSH_MS="60000")
    wait_until(lambda: len(reporters[0].by_sequence) >= 5)
    process.send_signal(signal.SIGINT)
    _, log = process.communicate(timeout=PATIENCE_SECONDS)
    assert process.returncode == 0, log
    events = [json.loads(line)["event"] for line in log.splitlines()]
    assert events[-1] == "agent stopped"


def test_main__sigusr1__releases_the_gpus_for_a_while(start_agent, reporters, trace, tmp_path):
    log = tmp_path / "agent.log"
    with log.open("w") as file:
        process = start_agent(file, RELEASE_S="1")
    wait_until(lambda: len(reporters[0].by_sequence) >= 1)
    process.send_signal(signal.SIGUSR1)
    end_ms = max(sample.at_ms for sample in samples_in_trace(trace))
    wait_until(lambda: reporters[0].through_ms >= end_ms)
    wait_until(lambda: "GPUs in use again" in log.read_text())
    process.send_signal(signal.SIGTERM)
    assert process.wait(PATIENCE_SECONDS) == 0, log.read_text()
    events = [json.loads(line)["event"] for line in log.read_text().splitlines()]
    assert events.index("GPUs released") < events.index("GPUs in use again")


def test_main__two_partitions__cover_all_containers_once(start_agent, reporters, trace, tmp_path):
    expected = samples_in_trace(trace)
    for part in (0, 1):
        start_agent(
            PARTITION=str(part),
            PARTITIONS="2",
            DATA_DIR=str(tmp_path / f"data-{part}"),
            REPORTERS=reporters[part].url,
        )
    end_ms = max(sample.at_ms for sample in expected)
    wait_until(lambda: min(reporter.through_ms for reporter in reporters) >= end_ms)
    assert samples_received_by(reporters[0]) | samples_received_by(reporters[1]) == expected
    assert not samples_received_by(reporters[0]) & samples_received_by(reporters[1])


def test_main__anchored_in_the_future__waits_for_the_clock(start_agent, reporters):
    anchor_ms = time.time_ns() // 1_000_000 + 1_500
    start_agent(ANCHOR_MS=str(anchor_ms), FLUSH_MS="0", POLL_MS="20")
    wait_until(lambda: reporters[0].through_ms > 0)
    assert time.time_ns() // 1_000_000 >= anchor_ms
    assert {sample.at_ms for sample in samples_received_by(reporters[0])} == {anchor_ms}


def test_main__silent_until_an_instant__leaves_out_what_was_before(start_agent, reporters, trace):
    expected = samples_in_trace(trace)
    end_ms = max(sample.at_ms for sample in expected)
    silent_ms = end_ms - 2 * 3_600_000
    start_agent(SILENT_UNTIL_MS=str(silent_ms))
    wait_until(lambda: min(reporter.through_ms for reporter in reporters) >= end_ms)
    for reporter in reporters:
        assert samples_received_by(reporter) == {
            sample for sample in expected if sample.at_ms > silent_ms
        }


@pytest.mark.parametrize(
    ("change", "code", "message"),
    [
        (
            {"CHAIN_ID": "1"},
            "key-refused",
            "an unencrypted private key is accepted on the local chain 31337 only",
        ),
        ({"TRACE": "/nowhere.csv"}, "trace-refused", "/nowhere.csv cannot be read"),
        ({"TRACE_LAYOUT": "gpu=card"}, "trace-refused", "column 'card' is missing"),
        ({"SOURCE": "nvml"}, "configuration", "NVML cannot be initialised"),
    ],
)
def test_main__cannot_start__reports_the_cause_and_exits_with_2(start_agent, change, code, message):
    process = start_agent(**change)
    _, log = process.communicate(timeout=PATIENCE_SECONDS)
    assert process.returncode == 2, log
    last = json.loads(log.splitlines()[-1])
    assert last["event"] == "cannot start"
    assert last["code"] == code
    assert message in last["error"]
    assert PRIVATE_KEY[2:] not in log


def test_main__outbox_in_use__reports_it_and_exits_with_2(start_agent, reporters):
    start_agent()
    wait_until(lambda: len(reporters[0].by_sequence) >= 1)
    second = start_agent()
    _, log = second.communicate(timeout=PATIENCE_SECONDS)
    assert second.returncode == 2, log
    assert "another agent is using" in log
