"""Reads a local platform as its users do."""

import shlex
import subprocess
import sys
import time
from pathlib import Path

import pytest
from click.testing import CliRunner

from rackstream.cli.root import rackstream as root
from tests.support.website.pages import text_of


class Visitor:
    """Reads an aged platform through its web server and its commands."""

    def __init__(self, platform, http):
        self._platform = platform
        self._http = http
        self.place = ["--rpc-url", platform.urls["chain"], f"--deployments={platform.deployments}"]

    def rest(self, path):
        """Ask until the server's caches have the newest block."""
        while True:
            answer = self._http.get(f"/v1{path}")
            is_current = (
                answer.is_success
                and answer.json()["block"]["number"] == self._platform.web3.eth.block_number
            )
            if is_current:
                return answer.json()
            assert answer.status_code in (200, 503), answer.text
            time.sleep(0.2)

    def html(self, path):
        return self._http.get(path).raise_for_status().text

    def page(self, path, part):
        """Reload a page while it leaves out a slow `part`."""
        for _ in range(20):
            text = text_of(self.html(path))
            if part in text and "this page is incomplete" not in text:
                return text
            time.sleep(0.5)
        pytest.fail(f"{part!r} is not in {text}")

    def command(self, line):
        shown = CliRunner().invoke(root, [*shlex.split(line), *self.place])
        assert shown.exit_code == 0, shown.output
        return text_of(shown.stdout)

    def console(self, *calls):
        """Run the calls in one `rackstream console`, which takes seconds to start."""
        options = ["--network", self._platform.urls["chain"], "-c", "\n".join(calls)]
        shown = subprocess.run(
            [sys.executable, "-m", "rackstream", "console", *options],
            cwd=Path(self._platform.deployments).parent,
            capture_output=True,
            check=True,
            text=True,
        )
        return text_of(shown.stdout)
