"""A machine that is set up and run by the commands of docs/live.md."""

import json
import os
import re
import shlex
import subprocess
import sys
import sysconfig
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import httpx
import psutil

from rackstream.kit.processes import Program, is_listening, service_environment
from tests.support.gateway.ngram import NgramProcess
from tests.support.operating import ordinary_user
from tests.support.operating.hosted import Hosted
from tests.support.servers.forked import ForkedProgram, run_forked
from tests.support.servers.older_python import older_python
from tests.support.servers.ports import standing_ports

HERE = Path(__file__).parent
_PAGE = (HERE.parents[2] / "docs" / "live.md").read_text()
_COMMANDS = "".join(re.findall(r"```sh\n(.*?)```", _PAGE, re.DOTALL)).splitlines()
INSTALL, INIT, APPLY, SERVE = _COMMANDS[:4]
_FORKED = "tests.support.operating.command"
_YES = "y\n" * 9
_BLOCKS_WITH_STATE = 128
"""Blocks that Hardhat mines in bulk have no state, and services read some blocks below the head."""


class Machine(ExitStack):
    """Hardhat, a provider in front of it, a model server, and the operator's `folder`. If it
    `forks`, commands save their imports. Only the `chain_type` "l1" can mine a month at once."""

    def __init__(self, root: Path, *, forks: bool = False, chain_type: str = "op") -> None:
        super().__init__()
        self.root, self.folder = root, root / "rack"
        self.folder.mkdir(parents=True)
        self.forks, self.python = forks, sys.executable
        self.seconds_ahead, self._chain_type = 0, chain_type
        self.serve: Program | None = None
        self._as_user: tuple[str, dict[str, str]] | None = None

    def __enter__(self) -> Machine:
        (port,) = standing_ports(1)
        command = ["node", str(HERE / "hardhat.mjs"), str(port), str(self.root), self._chain_type]
        quiet = service_environment(HARDHAT_DISABLE_TELEMETRY="true", HOME=str(self.root))
        log = self.root / "hardhat.log"
        hardhat = Program("hardhat", command, quiet, log, lambda: is_listening(port))
        self.callback(hardhat.stop)
        hardhat.start()
        self.node_url = f"http://127.0.0.1:{port}"
        self.http = self.enter_context(httpx.Client(timeout=30))
        self.provider = Hosted(self.node_url, self.root)
        self.callback(self.provider.close)
        self.model_server = NgramProcess(self.root).start()
        self.callback(self.model_server.stop)
        self.callback(self.stop)
        (self.root / "clock").write_bytes(bytes(8))
        self.environment = service_environment(
            HOME=str(self.root),
            XDG_CONFIG_HOME=str(self.root),
            XDG_CACHE_HOME=str(self.root / "cache"),
            XDG_DATA_HOME=str(self.root / "share"),
            SSL_CERT_FILE=str(self.provider.ca),
            TEST_CLOCK=str(self.root / "clock"),
            PYTHONPATH=os.pathsep.join(map(str, (HERE, HERE.parents[2] / "api"))),
        )
        return self

    # -- the chain --------------------------------------------------------------------------------

    def rpc(self, method: str, *parameters: object):
        call = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
        answer = self.http.post(self.node_url, json=call).json()
        assert "error" not in answer, answer
        return answer["result"]

    def head(self) -> int:
        return int(self.rpc("eth_blockNumber"), 16)

    def now(self) -> int:
        return int(time.time()) + self.seconds_ahead

    def pass_time(self, seconds: int) -> None:
        """Move the clocks of the chain and of all processes."""
        self.seconds_ahead += seconds
        self.rpc("evm_mine", self.now())
        # A provider that lags by a few blocks must not lag by the whole jump.
        for _ in range(self.provider.lag):
            self.rpc("evm_mine")
        with (self.root / "clock").open("r+b") as clock:
            clock.write(self.seconds_ahead.to_bytes(8))

    def age(self, blocks: int) -> None:
        """Mine two-second blocks, and move the clocks along."""
        self.rpc("hardhat_mine", hex(blocks - _BLOCKS_WITH_STATE), hex(2))
        mined_at = int(self.rpc("eth_getBlockByNumber", "latest", False)["timestamp"], 16)
        for _ in range(_BLOCKS_WITH_STATE):
            mined_at += 2
            self.rpc("evm_mine", mined_at)
        self.pass_time(mined_at + 2 - self.now())

    def address(self, name: str) -> str:
        return "0x" + json.loads((self.folder / f"keys/{name}.json").read_text())["address"].lower()

    def balance(self, address: str) -> int:
        return int(self.rpc("eth_getBalance", address, "latest"), 16)

    # -- the operator -----------------------------------------------------------------------------

    def run(self, line: str, statuses: tuple[int, ...] = (0,)) -> str:
        """Run a command, and answer its questions with yes."""
        words, place = shlex.split(line), {"cwd": self.folder, "env": self.environment}
        started = time.monotonic()
        if self.forks:
            done = run_forked(_FORKED, *words[1:], typed=_YES, **place)
        else:
            command = [self.python, "-m", *words]
            done = subprocess.run(command, input=_YES, capture_output=True, text=True, **place)
        said = done.stderr + done.stdout
        self._note(f"$ {line}", started, said)
        assert done.returncode in statuses, f"{line}\n{said}"
        return done.stdout if "--json" in line else said

    def init(self, options: str = "", line: str = INIT) -> str:
        """`init` as on the page, and as many coins as it asks for. Returns what it printed."""
        line = line.replace("https://rpc.example", self.provider.url)
        said = self.run(f"{line.replace('http://127.0.0.1:8080', self.model_server.url)} {options}")
        ((coins, owner),) = re.findall(r"Send ([\d.]+) coins .* to (0x\w+)", said)
        self.rpc("hardhat_setBalance", owner, hex(int(float(coins) * 10**18)))
        self.edit(r"port = \d+", lambda _: f"port = {standing_ports(1)[0]}")
        return said

    def edit(self, pattern: str, replacement) -> None:
        path = self.folder / "rackstream.toml"
        text, count = re.subn(pattern, replacement, path.read_text())
        assert count, pattern
        path.write_text(text)

    def url(self, service: str) -> str:
        text = (self.folder / "rackstream.toml").read_text()
        return "http://127.0.0.1:" + re.findall(rf"(?s)\[{service}\].*?port = (\d+)", text)[0]

    def start(self) -> None:
        program, *arguments = SERVE.split()
        command = [self.python, "-m", _FORKED if self.forks else program, *arguments]
        kind = ForkedProgram if self.forks else Program
        if self._as_user and self.folder.stat().st_uid == ordinary_user.NOBODY:
            python, environment = self._as_user
            self._launch(Program, [python, *command[1:]], environment, self.folder)
        else:
            self._launch(kind, command, self.environment, self.folder)

    def give_to_user(self) -> bool:
        """From the next start on, an ordinary user runs `serve`, and root the other commands.
        Return False if the tests do not run as root, or if no other user can run Python."""
        if not ordinary_user.IS_ROOT or (python := ordinary_user.find_python()) is None:
            return False
        home = self.root / "user"
        home.mkdir()
        ordinary_user.hand_over(home)
        ordinary_user.hand_over(self.folder)
        code = (HERE.parents[2] / "api", HERE.parents[1], Path(sysconfig.get_path("purelib")))
        api, tests, packages = (ordinary_user.readable(part, home / part.name) for part in code)
        paths = (tests / HERE.relative_to(HERE.parents[1]), tests.parent, api, packages)
        environment = {
            name: value for name, value in self.environment.items() if not name.startswith("XDG_")
        }
        environment["HOME"] = str(home)
        environment["PYTHONPATH"] = os.pathsep.join(map(str, paths))
        environment["TEST_USER"] = str(ordinary_user.NOBODY)
        self._as_user = python, environment
        return True

    def power_off(self) -> None:
        """Kill `serve`, its services and its database at once."""
        database = int((self.folder / "var/postgres/postmaster.pid").read_text().split()[0])
        parents = [psutil.Process(self.serve.pid), psutil.Process(database)]
        processes = [*parents, *(child for each in parents for child in each.children(True))]
        for process in processes:
            with suppress(psutil.NoSuchProcess):
                process.kill()
        self.stop()
        psutil.wait_procs(processes, 60)

    def _launch(self, kind: type[Program], command: list, environment: dict, folder: Path) -> None:
        self.serve = kind("serve", command, environment, self.root / "serve.log", bool, 0, folder)
        self.serve.launch()

    def install(self, commit: str) -> None:
        """Use an older commit that pip has installed, with the dependencies of 0.14.0."""
        self._make_environment(older_python(), "older-venv")
        self._pip(f"{INSTALL} --no-deps", commit)

    def _make_environment(self, python: str, name: str) -> None:
        """Use a new environment, which also has the packages of `python`."""
        folder = self.root / name
        subprocess.run([python, "-m", "venv", "--without-pip", folder], check=True)
        (packages,) = folder.glob("lib/python*/site-packages")
        (locked,) = Path(python).parents[1].glob(f"lib/{packages.parent.name}/site-packages")
        (packages / "locked.pth").write_text(str(locked))
        self.python, self.environment["PYTHONPATH"] = str(folder / "bin/python"), str(HERE)

    def _pip(self, line: str, commit: str) -> None:
        # Older versions of pip refuse a URL without a host.
        url = HERE.parents[2].as_uri().replace("file://", "file://localhost")
        words = shlex.split(line.replace("git+URL", f"git+{url}@{commit}"))
        subprocess.run([self.python, "-m", *words, "--quiet"], check=True)

    def upgrade(self) -> None:
        """The changelog's step for an old machine, and the page's section "Upgrade". They lead to
        the checkout's newest commit."""
        section = _PAGE[_PAGE.index("## Upgrade") : _PAGE.index("## The file")]
        changelog = (HERE.parents[2] / "CHANGELOG.md").read_text()
        (gas,) = re.findall(r"`(weeklyCap = [^`]+)`", changelog)
        self.edit(r"\Z", f"\n[gas]\n{gas}\n")
        self.edit(r"\[agent\]", f"[agent]\nport = {standing_ports(1)[0]}")
        for line in "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL)).splitlines():
            command, _, file = line.partition(" > ")
            if " -m venv " in line:
                self._make_environment(sys.executable, "venv")
            elif line.startswith("pip"):
                head = ["git", "-C", HERE, "rev-parse", "HEAD"]
                self._pip(line, subprocess.check_output(head, text=True).strip())
            elif file:
                (self.folder / file).write_text(self.run(command))
            elif line.startswith("rackstream"):
                self.run(line)
            elif line == "sudo systemctl stop rackstream":
                self.stop()
            elif line == "sudo systemctl start rackstream":
                self._start_unit(self.folder / "rackstream.service")

    def _start_unit(self, path: Path) -> None:
        """As systemd does: with only the unit's environment, and not in the machine's folder."""
        unit = dict(re.findall(r"(?m)^(\w+)=(.*)", path.read_text()))
        variables = shlex.split(Path(unit["EnvironmentFile"]).read_text())
        environment = dict(variable.split("=", 1) for variable in variables)
        environment["HOME"] = str(self.root)
        self._launch(Program, shlex.split(unit["ExecStart"]), environment, self.root)

    def stop(self) -> None:
        if self.serve is not None:
            self.serve.ask_to_stop()
            deadline = time.monotonic() + 60
            while self.serve.is_alive() and time.monotonic() < deadline:
                time.sleep(0.1)
            self.serve.stop()
            self.serve = None

    def printed(self) -> str:
        return (self.root / "serve.log").read_text()

    def until(self, found, what: str, seconds: float = 180, pause: float = 0.2):
        started = time.monotonic()
        deadline = started + seconds
        while not (result := found()):
            assert self.serve is None or self.serve.is_alive(), self.printed()
            assert time.monotonic() < deadline, f"no {what} within {seconds} s: see {self.root}"
            time.sleep(pause)
        self._note(f"# {what}", started)
        return result

    def _note(self, step: str, started: float, said: str = "") -> None:
        """Add a step to `commands.log`, which shows where the time goes."""
        with (self.root / "commands.log").open("a") as log:
            seconds, asked = time.monotonic() - started, self.provider.counts
            log.write(
                f"{step}  [{seconds:.1f} s; {asked.total()} requests, {asked[429]} refused]\n"
            )
            log.write(said)

    def get(self, service: str, path: str) -> httpx.Response | None:
        with suppress(httpx.TransportError):
            return self.http.get(self.url(service) + path)
        return None

    def is_ready(self, *services: str) -> bool:
        return all((answer := self.get(one, "/readyz")) and answer.is_success for one in services)

    def problems(self) -> dict[str, str]:
        """The problems that `status` names, by subject."""
        return {one["subject"]: one["text"] for one in self._checks() if one["remedy"]}

    def remedies(self) -> dict[str, str]:
        return {one["subject"]: one["remedy"] for one in self._checks() if one["remedy"]}

    def _checks(self) -> list[dict]:
        return json.loads(self.run("rackstream status --json", (0, 1)))["checks"]

    def buy(self, key: str | None = None) -> httpx.Response | None:
        """A paid request; None if the gateway or the API key is not there."""
        with suppress(httpx.TransportError, FileNotFoundError):
            key = key or (self.folder / "keys/api-key").read_text().strip()
            return self.http.post(
                self.url("gateway") + "/v1/completions",
                json={"model": "rackstream-ngram", "prompt": "A rack", "max_tokens": 5},
                headers={"Authorization": f"Bearer {key}"},
            )
        return None

    def sells(self) -> bool:
        return (answer := self.buy()) is not None and answer.is_success

    def requests(self, service: str) -> int:
        """The requests to nodes that a service has counted."""
        counts = re.findall(
            r"(?m)^\w+_rpc_requests_total\S* (\S+)", self.get(service, "/metrics").text
        )
        return round(sum(map(float, counts)))
