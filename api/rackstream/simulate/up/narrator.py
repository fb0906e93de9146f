"""Prints the messages of `rackstream up`, and names the current step whenever its start is slow."""

import threading
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, Self

from rich.console import Console
from rich.markup import escape

_SILENCE_SECONDS: Final = 20.0


class Narrator:
    """In its `with` block, it breaks every long silence until `end_start` is called. It uses a
    thread, so this also works while a step blocks."""

    def __init__(self, output: Console, logs: Path) -> None:
        self._output = output
        self._logs = logs
        self._step = "preparing"
        self._said_at = time.monotonic()
        self._has_started = threading.Event()

    def say(self, words: str) -> None:
        self._said_at = time.monotonic()
        now = datetime.now(UTC).strftime("%H:%M:%S")
        self._output.print(f"[dim]{now}[/]  {escape(words)}", highlight=False, soft_wrap=True)

    def note_step(self, words: str) -> None:
        """Record what the start is doing. It is printed only after a long silence."""
        self._step = words

    def end_start(self) -> None:
        self._has_started.set()

    def _break_silences(self) -> None:
        while not self._has_started.wait(self._said_at + _SILENCE_SECONDS - time.monotonic()):
            if time.monotonic() >= self._said_at + _SILENCE_SECONDS:
                self.say(f"still starting: {self._step} (logs: {self._logs})")

    def __enter__(self) -> Self:
        threading.Thread(target=self._break_silences, name="narrator", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.end_start()
