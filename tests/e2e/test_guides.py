"""The examples of the README and the guides, typed as they stand against `rackstream up`.

A block that cannot run follows a line `<!-- not run: REASON -->`.
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from pathlib import Path

from tests.e2e.conftest import ROOT
from tests.support.forked import run_forked
from tests.support.ports import standing_ports

PAGES = [ROOT / "README.md", *sorted((ROOT / "docs" / "guides").glob("*.md"))]

_BLOCK = re.compile(r"^(<!-- not run: .+ -->\n)?```(sh|pycon)\n((?s:.*?))^```$", re.MULTILINE)
_COPIED = {"OFFER": r"offer ([0-9a-f]+):", "PROOF": r"0x[0-9a-f]{130}\b"}
"""The placeholders that a reader fills in from the output of the previous command."""


class Reader:
    """Follows one page in a new terminal, and answers yes. `own` replaces texts of the page."""

    def __init__(self, folder: Path, own: dict[str, str]) -> None:
        self._folder, self._own = folder, own
        self._environment = {**os.environ, "COLUMNS": "200"}
        self._said = [""]

    def follow(self, page: Path) -> str:
        """Run the page's blocks; returns all that they printed."""
        for mark, language, block in _BLOCK.findall(page.read_text()):
            if mark:
                continue
            if language == "pycon":
                calls = "\n".join(re.findall(r"^>>> (.+)", block, re.MULTILINE))
                self._run("rackstream", ["console", "-c", calls], calls)
            else:
                for line in block.replace("\\\n", " ").splitlines():
                    self._type(self._filled_in(line))
        return "".join(self._said)

    def _filled_in(self, line: str) -> str:
        for printed, own in self._own.items():
            line = line.replace(printed, own)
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
            self._run(program, words, command)
            if file:
                (self._folder / file).write_text(self._said[-1])

    def _run(self, program: str, words: list[str], line: str) -> None:
        place = {"cwd": self._folder, "env": self._environment}
        if program == "rackstream":
            # A fork saves the imports, which take longer than most commands.
            done = run_forked(program, *words, typed="y\n" * 9, **place)
        else:
            done = subprocess.run(["sh", "-c", line], capture_output=True, text=True, **place)
        print("$", line, done.stdout, done.stderr, sep="\n")
        assert done.returncode == 0, line
        self._said.append(done.stdout)


def test_guides__followed_on_the_local_system__reach_their_results(start, tmp_path):
    (node,), (reporter, *_), (gateway, _, web) = map(standing_ports, (1, 4, 3))
    ports = {"anvil": node, "reporter": reporter, "gateway": gateway, "web": web}
    options = [f"--{name}-port={port}" for name, port in ports.items()]
    up = start("up", [*options, f"--deployments={tmp_path / 'deployments'}"])
    up.wait_until("everything up", lambda: "everything is running" in up.text())
    up.wait_until("the API key", lambda: bool(re.search(r"rk_\S+\s", up.text())))
    key = re.findall(r"rk_[\w-]+", up.text())[0]
    own = {":8545": f":{node}", ":8201": f":{gateway}", "rk_…": key}

    said = {page.stem: Reader(tmp_path, own).follow(page) for page in PAGES}

    results = {
        "README": "paid to 0xBcd4042DE499D14e55001CcbB24a551F3b954096",
        "customer": " for lease ",
        # The console exits with 0 after an error, so this must be its result.
        "investor": "You sold 200 shares",
        "issuer": "$200,000.00 paid for 2,000 shares",
        "lender": "$5,000.00 lent",
        "operator": "$1,000.00 paid to cluster 1",
        "reporter": "bond $10,000.00",
    }
    assert [page for page, text in said.items() if results[page] not in text] == []
