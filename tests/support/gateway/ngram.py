"""`rackstream ngram` as a process, on its own port."""

import os
import sys
from pathlib import Path

import httpx

from tests.support.servers.forked import ForkedProgram
from tests.support.servers.ports import standing_ports

ROOT = Path(__file__).resolve().parents[3]


class NgramProcess:
    """Settings are keyword arguments: `NgramProcess(folder, tokens_per_second=50)`.

    `url` does not include `/v1`, which OpenAI's clients have in their base URL.
    """

    def __init__(self, folder: Path, **settings: object) -> None:
        port = standing_ports(1)[0]
        self.url = f"http://127.0.0.1:{port}"
        given = {f"RACKSTREAM_NGRAM_{name.upper()}": str(value) for name, value in settings.items()}
        self._program = ForkedProgram(
            "ngram",
            [sys.executable, "-m", "rackstream.sell.ngram"],
            {**os.environ, "RACKSTREAM_NGRAM_PORT": str(port), **given},
            folder / "ngram.log",
            self._answers,
            directory=ROOT,
        )

    def start(self) -> NgramProcess:
        """Start it and wait until it responds. Raises ProcessFailure."""
        self._program.start()
        return self

    def stop(self) -> None:
        self._program.stop()

    def wait(self) -> int:
        """Wait until it exits; returns its exit status."""
        process = self._program._process
        assert process is not None
        return process.wait(60)

    @property
    def pid(self) -> int | None:
        return self._program.pid

    def _answers(self) -> bool:
        try:
            return httpx.get(f"{self.url}/health", timeout=1).status_code == 200
        except httpx.TransportError:
            return False
