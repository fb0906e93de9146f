"""docs/raise.md: its commands, as they stand there, on a local chain.

Ape takes seconds to start, so one process runs all commands.
"""

import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from tests.support.chain.own_node import Node

ROOT = Path(__file__).resolve().parents[3]

TERMINAL = """
import contextlib, io, json, sys
from rackstream.__main__ import main
lines = sys.stdin
for line in lines:
    sys.stdin = io.StringIO("y\\n" * 9)
    said, status = io.StringIO(), 0
    with contextlib.redirect_stdout(said), contextlib.redirect_stderr(said):
        try:
            status = main(json.loads(line))
        except SystemExit as done:
            status = done.code
    print(json.dumps([status or 0, said.getvalue()]), file=sys.__stdout__, flush=True)
"""


class Follower:
    """Somebody who types the page's commands in an empty folder."""

    def __init__(self, folder: Path, node: Node) -> None:
        self._node = node
        environment = {
            name: value for name, value in os.environ.items() if not name.startswith("RACKSTREAM_")
        }
        self._terminal = subprocess.Popen(
            [sys.executable, "-c", TERMINAL],
            cwd=folder,
            env={
                **environment,
                "PYTHONPATH": os.pathsep.join(sys.path),
                "COLUMNS": "200",
                "XDG_CONFIG_HOME": str(folder),
            },
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def type(self, line: str) -> str:
        """Run a line of the page; returns what it says."""
        line = line.replace("http://127.0.0.1:8545", self._node.url)
        words = shlex.split(line)
        if words[0] == "curl":
            request = json.loads(words[-1])
            self._node.rpc(request["method"], *request["params"])
        elif words[0] == "rackstream":
            return self._run(words[1:])
        return ""

    def _run(self, words: list[str]) -> str:
        assert self._terminal.stdin is not None
        assert self._terminal.stdout is not None
        print("$", *words)
        self._terminal.stdin.write(json.dumps(words) + "\n")
        self._terminal.stdin.flush()
        status, said = json.loads(self._terminal.stdout.readline())
        print(said)
        assert status == 0, said
        return str(said)

    def leave(self) -> None:
        self._terminal.communicate()


@pytest.fixture
def node() -> Iterator[Node]:
    node = Node()
    node.start()
    yield node
    node.kill()


def test_raise_page__followed_on_a_local_chain__sells_and_goes_live(node, tmp_path):
    """Runs every shell block of the page. The amounts and the address are those of its example."""
    page = (ROOT / "docs" / "raise.md").read_text()
    toml = re.search(r"```toml\n(.*?)```", page, re.DOTALL)
    assert toml is not None
    text = toml[1]
    today = datetime.now(UTC)
    for field, days in (("closesAt", 59), ("deliverBy", 240)):
        day = today + timedelta(days=days)
        text, count = re.subn(rf'{field} = "YYYY-MM-DD"', f'{field} = "{day:%Y-%m-%d}"', text)
        assert count == 1
    (tmp_path / "cluster.toml").write_text(text)
    (tmp_path / "prospectus.pdf").write_bytes(b"the prospectus")
    (tmp_path / "uuids.txt").write_text("".join(f"GPU-{number}\n" for number in range(8)))
    reader = Follower(tmp_path, node)
    outputs = []
    try:
        for block in re.findall(r"```sh\n(.*?)```", page, re.DOTALL):
            outputs += [reader.type(line) for line in block.replace("\\\n", " ").splitlines()]
        refunded = reader.type("rackstream offering refund 1 --all")
    finally:
        reader.leave()

    all_output = "".join(outputs)
    assert "The funding is open" in all_output
    assert "$100,000.00 paid for 1,000 shares, reserved for 0x" in all_output
    assert "1,000 shares issued to 0x" in all_output
    assert "$50,000.00 paid to 0x15d34AAf54267DB7D7c367839AAf71A00a2C6A65" in all_output
    assert "cluster 1 is now live" in outputs[-1]
    assert refunded.endswith("nothing sent: nobody is owed money now\n")
