"""What readings cost on ten clusters with a year of history, beside another release."""

import json
import os
import random
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import date, timedelta
from pathlib import Path
from statistics import median

import httpx
import pytest

from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.kit.processes import Program, is_listening, service_environment
from rackstream.simulate.localnet.anvil import Anvil
from tests.bench.bench_requests import idle_rate
from tests.bench.environments import package_source
from tests.bench.readings.history import HOLDERS
from tests.bench.readings.measured import RESULT
from tests.bench.readings.proxy import RecordingProxy
from tests.bench.tables import FOLDER, Aim, Table, publish
from tests.support.servers.older_python import python_for
from tests.support.servers.ports import standing_ports

ROOT = Path(__file__).resolve().parents[2]
RECORD = f"deployments/{LOCAL_CHAIN_ID}.json"
STATE = "chain.json"
MEASURED = "import tests.bench.readings.measured as measured; measured."
ROUNDS = 5
ROWS = 190_000

# Each figure's name, its format and its aim.
FIGURES = {
    "library repeats": ("exact repeats among one `portfolio()`'s requests", "{:.1%}", 0.05),
    "console repeats": ("the same in the console", "{:.1%}", 0.05),
    "library second": ("download of a second `portfolio()`, after one payment", "{:.1%}", 0.1),
    "console second": ("the same in the console", "{:.1%}", 0.1),
    "returns": (f"requests of `/returns` for {HOLDERS} holders, at a new block", "{:.0f}", 50),
    "only": (f"`only=` on {ROWS:,} rows", "{:.2f} s", 2),
    "prompt": ("the console's first prompt, beside bare ape", "× {:.2f}", 1.4),
    "idle": ("an idle machine's requests a second, with a lag of two blocks", "{:.2f}", 2),
}


@dataclass(frozen=True)
class Release:
    """Runs programs with the package in `source`. `folder` is outside of any checkout, whose
    contracts the package would otherwise compile."""

    source: Path
    folder: Path

    @property
    def python(self) -> str:
        return python_for(self.source)

    def environment(self, **variables: str) -> dict[str, str]:
        path = os.pathsep.join(map(str, (self.source, ROOT)))
        return service_environment(PYTHONPATH=path, RACKSTREAM_CHAIN_ID="31337", **variables)

    def run(self, *command: str, **variables: str) -> None:
        environment = self.environment(**variables)
        done = subprocess.run(
            command, cwd=self.folder, env=environment, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stdout + done.stderr

    def console(self, url: str, code: str, **variables: str) -> None:
        network = f"ethereum:local:{url}"
        ape = str(Path(self.python).with_name("ape"))
        self.run(ape, "console", "--network", network, "-c", code, **variables)

    def prompt_seconds(self, url: str, name: str) -> float:
        """Return the CPU seconds until the console knows `name`. Its exit does not count."""
        seconds = "str(__import__('time').process_time())"
        self.console(url, f"{name}; open({str(RESULT)!r}, 'w').write({seconds})")
        return self.result()

    def result(self):
        result = json.loads((self.folder / RESULT).read_text())
        (self.folder / RESULT).unlink()
        return result


@contextmanager
def saved_chain(folder: Path, port: int) -> Iterator[Anvil]:
    """Run the folder's chain. Only a checkpoint changes the folder."""
    anvil = Anvil(port, folder / STATE, folder / "anvil.log", genesis_time=int(time.time()))
    anvil.options = ("--prune-history", "500")
    anvil.start()
    try:
        yield anvil
    finally:
        anvil.stop()


def kept_history(peer: Release) -> Path:
    """Return the folder of the year-old chain. The peer builds it once."""
    folder = FOLDER / "readings" / "chain"
    if not (folder / STATE).exists():
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        (port,) = standing_ports(1)
        with saved_chain(folder, port) as anvil:
            peer.run(peer.python, "-m", "tests.bench.readings.history", str(folder), anvil.url)
            anvil.checkpoint()
    return folder


@contextmanager
def proxied_chain(history: Path):
    node_port, proxy_port = standing_ports(2)
    with (
        saved_chain(history, node_port) as anvil,
        closing(RecordingProxy(proxy_port, node_port)) as proxy,
    ):
        yield anvil, proxy


def portfolios(release: Release, anvil, proxy) -> dict[str, float]:
    figures = {}
    for interface in ("library", "console"):
        if interface == "library":
            code = f"{MEASURED}in_library({proxy.url!r})"
            release.run(release.python, "-c", code, RACKSTREAM_RPC_URL=anvil.url)
        else:
            code = f"{MEASURED}two_portfolios(portfolio, {proxy.url!r})"
            release.console(proxy.url, code, RACKSTREAM_RPC_URL=anvil.url)
        readings = release.result()
        downloads = []
        repeats = []
        for reading in readings:
            calls, sizes = zip(*reading["requests"], strict=True)
            downloads.append(sum(sizes))
            repeats.append(1 - len(set(calls)) / len(calls))
            print(
                f"{release.folder.name}, {interface}: {len(calls)} requests,"
                f" {repeats[-1]:.1%} repeats, {sum(sizes) / 1e6:.2f} MB,"
                f" {reading['seconds']:.2f} CPU s"
            )
        figures[f"{interface} repeats"] = max(repeats)
        figures[f"{interface} second"] = downloads[1] / downloads[0]
    return figures


def returns(release: Release, anvil, proxy) -> int:
    """Count the requests of the second answer. The web service has no index, so it is idle."""
    (port,) = standing_ports(1)
    environment = release.environment(
        RACKSTREAM_RPC_URL=proxy.url,
        RACKSTREAM_DEPLOYMENTS_DIR=str(release.folder / "deployments"),
        RACKSTREAM_WEB_PORT=str(port),
        RACKSTREAM_WEB_CACHE_MS="0",
        RACKSTREAM_WEB_CONFIRMATIONS="0",
    )
    command = [release.python, "-m", "rackstream", "web"]
    log = release.folder / "web.log"
    web = Program(
        "web", command, environment, log, lambda: is_listening(port), directory=release.folder
    )
    web.start()
    try:
        for _ in range(2):
            anvil.mine(1)
            proxy.take()
            answer = httpx.get(f"http://127.0.0.1:{port}/v1/clusters/1/returns", timeout=600)
            assert len(answer.json()["rows"]) == HOLDERS, answer.text[:500]
        return len(proxy.take())
    finally:
        web.stop()


def write_statement(path: Path) -> None:
    """Write the payments of 200 clusters. One row in a hundred is a refund."""
    draw = random.Random(1)
    rows = ["date,amount,reference,type,status,customer,cluster"]
    for number in range(ROWS):
        day = date(2025, 1, 1) + timedelta(days=number * 365 // ROWS)
        usd = f"{draw.randint(100, 99_999) / 100:.2f}"
        row = f"{day},{usd},INV-{number},payment"
        if number >= 200 and draw.random() < 0.01 and "refund" not in rows[number - 199]:
            row = f"{day},-1.00,INV-{number - 200},refund"
        rows.append(f"{row},paid,Customer {draw.randrange(500)},{number % 200}")
    path.write_text("\n".join(rows) + "\n")


def filter_seconds(releases: list[Release], statement: Path) -> list[float]:
    write_statement(statement)
    results = {release: [] for release in releases}
    for release in releases * ROUNDS:
        release.run(release.python, "-c", f"{MEASURED}filtered_statement({str(statement)!r})")
        results[release].append(release.result())
    assert len({result["usd6"] for own in results.values() for result in own}) == 1
    return [median(result["seconds"] for result in own) for own in results.values()]


def prompt_ratios(releases: list[Release], url: str, bare: Release) -> list[float]:
    ratios = {release: [] for release in releases}
    for _ in range(ROUNDS + 1):
        bare_seconds = bare.prompt_seconds(url, "chain")
        for release in releases:
            ratios[release].append(release.prompt_seconds(url, "portfolio") / bare_seconds)
    # The first round compiles the modules.
    return [median(own[1:]) for own in ratios.values()]


@pytest.mark.timeout(7_200)
def test_readings__year_of_ten_clusters__are_measured_beside_a_peer(request, tmp_path):
    peer_name = request.config.getoption("--peer")
    parts = request.config.getoption("--readings").split(",")
    peer = Release(package_source(peer_name), tmp_path / "peer")
    releases = [peer, Release(ROOT / "api", tmp_path / "this")]
    bare = Release(ROOT / "api", tmp_path / "bare")
    for release in (*releases, bare):
        release.folder.mkdir()
    history = kept_history(peer)
    for release in releases:
        (release.folder / "deployments").mkdir()
        shutil.copy(history / RECORD, release.folder / RECORD)
        shutil.copy(ROOT / "ape_console_extras.py", release.folder)

    found = {}
    with proxied_chain(history) as (anvil, proxy):
        if "portfolio" in parts:
            both = [portfolios(release, anvil, proxy) for release in releases]
            found |= {key: [figures[key] for figures in both] for key in both[0]}
        if "returns" in parts:
            found["returns"] = [returns(release, anvil, proxy) for release in releases]
        if "prompt" in parts:
            found["prompt"] = prompt_ratios(releases, anvil.url, bare)
    if "only" in parts:
        found["only"] = filter_seconds(releases, tmp_path / "statement.csv")
    if "idle" in parts:
        found["idle"] = [idle_rate(release.folder / "idle", release.source) for release in releases]

    lines = []
    aims = []
    for key, (name, form, aim) in FIGURES.items():
        if key in found:
            lines.append([name, *map(form.format, [*found[key], aim])])
            aims.append(Aim(key, found[key][-1] <= aim, form.format(found[key][-1])))
    headings = ["", Path(peer_name).name, "this", "aim"]
    publish("readings", Table("Readings", headings, lines), *aims)
