"""The examples of the README, the guides and the library, typed as they stand against `up`.

They run on a wheel that is installed without the lock file, as users get it. A block that cannot
run follows a line `<!-- not run: REASON -->`. In a `console` or `pycon` block, the lines below a
prompt must appear in its output, with any numbers. "…" stands for text that is left out.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.conftest import ROOT
from tests.e2e.installations import installed, newest_python
from tests.support.cli.real_terminal import PROMPT, RealTerminal
from tests.support.servers.ports import standing_ports

DOCS = ROOT / "docs"
# tests/chaos runs the guides that need a public chain.
GUIDES = sorted(
    set(DOCS.glob("guides/*.md")) - {DOCS / "guides/launch.md", DOCS / "guides/owner.md"}
)
PAGES = [ROOT / "README.md", DOCS / "library.md", *GUIDES]

_BLOCK = re.compile(
    r"^(<!-- not run: .+ -->\n)?```(sh|console|pycon|python)\n((?s:.*?))^```$", re.MULTILINE
)
_COPIED = {"OFFER": r"offer ([0-9a-f]+):"}
"""The placeholders that a reader fills in from the output of the previous command."""


class Reader:
    """Follows one page in a new terminal, and answers yes. `own` replaces texts of the page.

    `plain` and `with_ape` are the folders of programs of two installations.
    """

    def __init__(self, folder: Path, own: dict[str, str], plain: Path, with_ape: Path) -> None:
        self._folder, self._own, self._plain, self._with_ape = folder, own, plain, with_ape
        self._environment = {**os.environ, "COLUMNS": "200"}
        for name in ("PYTHONPATH", "PYTHONDONTWRITEBYTECODE"):
            self._environment.pop(name, None)
        self._said = [""]

    def follow(self, page: Path) -> str:
        """Run the page's blocks; returns all that they printed."""
        for mark, language, text in _BLOCK.findall(page.read_text()):
            if mark:
                continue
            block = text.replace("\\\n", " ")
            first = len(self._said)
            for printed, own in self._own.items():
                block = block.replace(printed, own)
            if language == "python":
                self._run([self._plain / "python", "-c", block])
            elif language == "pycon":
                calls = "\n".join(re.findall(r"^>>> (.+)", block, re.MULTILINE))
                self._run([self._with_ape / "rackstream", "console", "-c", calls])
            else:
                for line in re.findall(r"^\$ (.+)" if language == "console" else ".+", block, re.M):
                    self._type(self._filled_in(line))
            if language in ("console", "pycon"):
                check_output(block, "".join(self._said[first:]))
        return "".join(self._said)

    def _filled_in(self, line: str) -> str:
        for name, pattern in _COPIED.items():
            if name in line:
                line = line.replace(name, re.findall(pattern, self._said[-1])[0])
        return line

    def _type(self, line: str) -> None:
        command, _, file = line.partition(" > ")
        program, *words = shlex.split(command, comments=True)
        if program == "export":
            self._environment.update(word.split("=", 1) for word in words)
        elif program == "unset":
            del self._environment[words[0]]
        else:
            folder = {"rackstream": self._plain, "ape": self._with_ape}.get(program)
            self._run([folder / program, *words] if folder else ["sh", "-c", command])
            if file:
                (self._folder / file).write_text(self._said[-1])

    def _run(self, command: list) -> None:
        place = {"cwd": self._folder, "env": self._environment}
        done = subprocess.run(command, input="y\n" * 9, capture_output=True, text=True, **place)
        print("$", command, done.stdout, done.stderr, sep="\n")
        assert done.returncode == 0, command
        self._said.append(done.stdout)


def check_output(block: str, printed: str) -> None:
    def masked(text: str) -> str:
        return " ".join(re.sub(r"0x[0-9a-fA-F]*|\d([\d,.]*\d)?", "#", text).split())

    shown = [line for line in block.splitlines() if not line.startswith(("$ ", ">>> "))]
    parts = [masked(part) for line in shown for part in line.split("…")]
    assert [part for part in parts if part not in masked(printed)] == []


@pytest.fixture
def programs(wheel, tmp_path_factory):
    """Without extras on the newest Python, and with ape, which holds some dependencies back."""
    plain = installed(tmp_path_factory.mktemp("plain"), wheel, python=newest_python())
    if sys.version_info >= (3, 13):
        # pip installs no ape there.
        return plain.environment / "bin", Path(sys.executable).parent
    with_ape = installed(tmp_path_factory.mktemp("ape"), wheel, extras="[operations]")
    return plain.environment / "bin", with_ape.environment / "bin"


def check_console_screens(programs, folder):
    """Each answer fits 80 × 24, with the next prompt. TEST::12 has three holdings."""
    command = (programs / "rackstream", "console", "--account", "TEST::12")
    with RealTerminal(*command, cwd=folder) as terminal:
        screens = [terminal.wait_for(PROMPT)]
        for call in ("help()", "clusters()", "cluster(1)", "uptime(1)", "offers(1)", "portfolio()"):
            screens.append(terminal.enter(call).partition("\n")[2])
        screens.append(terminal.enter("buy(1, '$500', 'TEST::10')", until=r"Sign\?"))

    assert [screen for screen in screens if len(screen.splitlines()) > 24] == []
    assert re.search(r"RACK1.* up\n.*RACK2.* up\n.*RACK3.* funding\n", screens[-2])
    assert "9 promises: `offering(1)`" in screens[-1]


@pytest.mark.timeout(1_800)
def test_guides__followed_on_the_local_system__reach_their_results(start, programs, tmp_path):
    (node, rehearsal), (reporter, *_), (gateway, _, web) = map(standing_ports, (2, 4, 3))
    ports = {"anvil": node, "reporter": reporter, "gateway": gateway, "web": web}
    options = [f"--{name}-port={port}" for name, port in ports.items()]
    up = start("up", [*options, f"--deployments={tmp_path / 'deployments'}"])
    up.wait_until("everything up", lambda: "everything is running" in up.text())
    up.wait_until("the API key", lambda: bool(re.search(r"rk_\S+\s", up.text())))
    key = re.findall(r"rk_[\w-]+", up.text())[0]
    own = {":8545": f":{node}", ":8101": f":{reporter}", ":8201": f":{gateway}", "rk_…": key}
    # `ape run deploy` needs these two files of a checkout.
    (tmp_path / "scripts").mkdir()
    shutil.copy(ROOT / "scripts/deploy.py", tmp_path / "scripts")
    # Ape picks Anvil's port without checking it, and other tests' connections occupy many.
    settings = (ROOT / "ape-config.yaml").read_text()
    (tmp_path / "ape-config.yaml").write_text(
        settings.replace("host: auto", f"host: http://127.0.0.1:{rehearsal}")
    )

    check_console_screens(programs[1], tmp_path)
    outputs = {page.stem: Reader(tmp_path, own, *programs).follow(page) for page in PAGES}

    results = {
        "README": "Prepayments\nclusters: 0\nNext, start a chain",
        "library": "0xBcd4042DE499D14e55001CcbB24a551F3b954096 has $",
        "customer": " for lease ",
        # The console exits with 0 after an error, so this must be its result.
        "investor": "You sold 200 shares",
        "issuer": "$200,000.00 paid for 2,000 shares",
        "kyc-provider": "can mint test dollars",
        "lender": "$5,000.00 lent",
        "operator": "$1,000.00 paid to cluster 1",
    }
    assert [page for page, text in outputs.items() if results[page] not in text] == []
