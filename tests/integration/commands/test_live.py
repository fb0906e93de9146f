"""docs/live.md: its commands, as they stand there, on a chain with the id of a test network.

One operator is its own platform. A second one joins it.
"""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from subprocess import PIPE, STDOUT
from threading import Thread
from typing import ClassVar

import httpx
import psutil
import pytest

from rackstream.kit.processes import Program, is_answering, service_environment
from tests.support.chain.own_node import Node
from tests.support.servers.forked import ForkedProgram, run_forked
from tests.support.servers.ports import standing_ports

ROOT = Path(__file__).resolve().parents[3]
CHAIN_ID = 84_532
METRICS = 'DCGM_FI_DEV_GPU_UTIL{gpu="0",UUID="GPU-a"} 5\nDCGM_FI_DEV_POWER_USAGE{UUID="GPU-a"} 90\n'

PAGE = (ROOT / "docs" / "live.md").read_text().partition("## Duties and messages")[0]
"""The steps that take a machine live. The last section is for any account."""
COMMANDS = "".join(re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)).replace("\\\n", "").splitlines()
INSTALL, INIT, APPLY, SERVE, JOIN, SYSTEMD, *_ = COMMANDS

ONLY_THE_SERVER_EXTRA = "import sys\nsys.modules.update(dict.fromkeys(['ape', 'matplotlib']))\n"


class Site(SimpleHTTPRequestHandler):
    """The published record, and a dcgm-exporter with one GPU."""

    def log_message(self, format: str, *args: object) -> None:
        """Quiet."""


class Operator:
    """Somebody who follows the page in an empty folder, with a new home. `given` replaces the
    page's example URLs."""

    tried: ClassVar[set[str]] = set()

    def __init__(self, folder: Path, node: Node, given: dict[str, str]) -> None:
        self.folder, self.node, self.given = folder, node, given
        home = folder / "home"
        home.mkdir(parents=True)
        (home / "sitecustomize.py").write_text(ONLY_THE_SERVER_EXTRA)
        self.environment = service_environment(
            HOME=str(home),
            XDG_CONFIG_HOME=str(home),
            XDG_DATA_HOME=str(home),
            PYTHONPATH=os.pathsep.join([str(home), *sys.path]),
        )

    def words(self, line: str) -> list[str]:
        for example, value in self.given.items():
            line = line.replace(example, value)
        return [sys.executable, "-m", *shlex.split(line)]

    def run(self, line: str, status: int = 0) -> str:
        """Without ape and matplotlib the first time that the command is used, then forked."""
        python, _, *words = self.words(line)
        place = {"cwd": self.folder, "env": self.environment}
        typed = "y\n" * 9
        if words[1] in self.tried:
            done = run_forked(*words, typed=typed, **place)
        else:
            command = [python, "-m", *words]
            done = subprocess.run(
                command, input=typed, stdout=PIPE, stderr=STDOUT, text=True, **place
            )
        self.tried.add(words[1])
        said = (done.stderr or "") + done.stdout
        print("$", line, said, sep="\n")
        assert done.returncode == status
        return said

    def init(self, line: str) -> str:
        """Returns the owner's address, which gets as many coins as `init` asks for."""
        ((coins, owner),) = re.findall(r"Send ([\d.]+) coins .* to (0x\w+)", self.run(line))
        self.node.rpc("anvil_setBalance", owner, hex(int(float(coins) * 10**18)))
        for port in re.findall(r"port = \d+\n", (self.folder / "rackstream.toml").read_text()):
            self.edit(port, f"port = {standing_ports(1)[0]}\n")
        return owner

    def edit(self, old: str, new: str) -> None:
        path = self.folder / "rackstream.toml"
        assert old in path.read_text()
        path.write_text(path.read_text().replace(old, new))

    @contextmanager
    def serving(self) -> Iterator[Program]:
        log = self.folder / "serve.log"
        serve = Program("serve", self.words(SERVE), self.environment, log, bool, 0, self.folder)
        serve.launch()
        try:
            yield serve
        finally:
            serve.stop()
            print(log.read_text())

    def until(self, serve: Program, found: Callable[[], object]):
        """Blocks are confirmed only if further ones are mined."""
        deadline = time.monotonic() + 180
        while not (result := found()):
            assert serve.is_alive()
            assert time.monotonic() < deadline
            self.node.rpc("evm_mine")
            time.sleep(0.3)
        return result

    def printed(self, serve: Program, pattern: str) -> str:
        return self.until(serve, lambda: re.findall(pattern, serve.log.read_text()))[0]


@pytest.fixture
def node() -> Iterator[Node]:
    node = Node()
    node.start(CHAIN_ID)
    yield node
    node.kill()


@pytest.fixture
def site(tmp_path: Path) -> Iterator[str]:
    (tmp_path / "metrics").write_text(METRICS)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Site, directory=str(tmp_path))) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def model_server(tmp_path: Path) -> Iterator[str]:
    (port,) = standing_ports(1)
    url = f"http://127.0.0.1:{port}"
    command = [sys.executable, "-m", "rackstream.sell.ngram"]
    environment = service_environment(RACKSTREAM_NGRAM_PORT=str(port))
    is_ready = partial(is_answering, f"{url}/health")
    program = ForkedProgram("ngram", command, environment, tmp_path / "ngram.log", is_ready)
    program.start()
    yield url
    program.stop()


def test_live_page__commands__need_no_variables_or_addresses():
    assert "rackstream[server]" in INSTALL
    assert "RACKSTREAM_" not in PAGE
    assert not [line for line in COMMANDS if "0x" in line or "$" in line]


def test_live_page__followed_on_another_chain__sells_and_can_be_joined(
    node, site, model_server, tmp_path
):
    given = {"https://rpc.example": node.url, "http://127.0.0.1:8080": model_server}
    first = Operator(tmp_path / "first", node, given)
    owner = first.init(INIT)

    # `apply` asks once, after its estimate. Repeating it sends nothing.
    applied = first.run(APPLY)
    assert applied.count("Sign?") == 1
    assert applied.index("would earn") < applied.index("Sign?")
    assert "Transaction" not in first.run(APPLY)
    assert f'"serve" "--file" "{first.folder}/rackstream.toml"' in first.run(SYSTEMD.split(">")[0])

    with first.serving() as serve:
        request = first.printed(serve, r"(?s)curl .*?}'\n")
        first.printed(serve, "The reporter has the list of GPUs")
        first.until(serve, lambda: _is_paid(request))
        assert httpx.get(first.printed(serve, r"web +(\S+)") + "/cluster/1").status_code == 200

        # A killed agent is restarted.
        children = psutil.Process(serve.pid).children()
        next(
            process for process in children if "rackstream.oracle.agent" in process.cmdline()
        ).kill()
        first.printed(serve, "agent is running again")

        # A second operator joins the platform.
        reporter = first.printed(serve, r"reporter +(http\S+)")
        _join(first, site, reporter)

        # Only the agent ever died. SIGTERM stops every process.
        assert serve.log.read_text().count("died") == 1
        started = psutil.Process(serve.pid).children()
        os.kill(serve.pid, signal.SIGTERM)
        assert not psutil.wait_procs([psutil.Process(serve.pid), *started], timeout=60)[1]
    assert not (first.folder / "var" / "postgres" / "postmaster.pid").exists()

    # A new tariff needs a transaction. A new token price only changes the quote.
    first.edit('"$0.10/kWh"', '"$0.12/kWh"')
    first.edit('output = "$0.80"', 'output = "$0.90"')
    changed = first.run(APPLY)
    assert "tariff: $0.10/kWh → $0.12/kWh" in changed
    assert changed.count("Transaction") == 1
    (quote,) = json.loads((first.folder / "var" / "fleet.json").read_text())["quotes"]
    assert quote["clusterId"] == 1
    assert quote["operator"] == owner
    assert quote["outputFloor"] == 900_000


def _is_paid(request: str) -> bool:
    """The gateway knows the deposit only once its block is confirmed."""
    with_headers = request.replace("curl ", "curl --include ")
    answer = subprocess.run(["sh", "-c", with_headers], capture_output=True, text=True, check=True)
    print(answer.stdout)
    return " 200 " in answer.stdout.splitlines()[0] and "receipt" in answer.stdout.lower()


def _join(platform: Operator, site: str, reporter: str) -> None:
    given = platform.given | {
        "https://platform.example": f"{site}/first/deployments",
        "https://reporter.example": reporter,
    }
    second = Operator(platform.folder.with_name("second"), platform.node, given)
    second.init(f"{JOIN} --dcgm-url {site}/metrics --gpu H100")

    waiting = second.run(APPLY, status=1)
    assert "Transaction" not in waiting
    platform.given |= {
        "registration.json": str(second.folder / "registration.json"),
        "COUNTRY": "NL",
        "CLASS": "professional",
    }
    register, admit = re.findall(r"(?m)^  (rackstream .*)", waiting)
    platform.run(register)
    platform.run(admit)
    platform.node.rpc("anvil_mine", hex(100), hex(0))

    assert "Cluster 2 matches rackstream.toml" in second.run(APPLY)
    assert httpx.get(f"{reporter}/v1/clusters/2").json()["gpusKnown"] == 1
    second.edit("[keeper]\nport", "# port")
    second.edit("[web]\nport", "# port")
    with second.serving() as serve:
        gateway = second.printed(serve, r"selling at (\S+)\.")
        assert httpx.get(f"{gateway}/models").json()["data"][0]["id"] == "rackstream-ngram"
        assert "died" not in serve.log.read_text()
