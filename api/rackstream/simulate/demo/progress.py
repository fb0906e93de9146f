"""Shows a long command's progress, as bars in a terminal and as lines of text elsewhere."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from rich.console import Console
from rich.markup import escape
from rich.progress import (
    BarColumn,
    MofNCompleteColumn,
    Progress,
    TaskID,
    TextColumn,
    TimeElapsedColumn,
)
from rich.table import Column

from rackstream.base.logs import redact_libraries
from rackstream.kit.cli.failures import describe_failure
from rackstream.kit.processes import stopped_by_signals

LINE_SECONDS = 15.0
"""The minimum time between two progress lines, if the output is not a terminal."""


class ProgressDisplay:
    """Displays progress on a console. Run the steps inside `with display.progress`."""

    def __init__(self, output: Console) -> None:
        self._output = output
        self._has_bars = output.is_terminal and not output.is_dumb_terminal
        self._started = self._line_at = time.monotonic()
        self.progress = Progress(
            TextColumn("{task.description}", table_column=Column(min_width=27, no_wrap=True)),
            BarColumn(bar_width=10, table_column=Column(min_width=10)),
            MofNCompleteColumn(table_column=Column(min_width=5, no_wrap=True)),
            TimeElapsedColumn(table_column=Column(min_width=7, no_wrap=True)),
            TextColumn(
                "[dim]{task.fields[note]}",
                table_column=Column(ratio=1, no_wrap=True, overflow="ellipsis"),
            ),
            console=output,
            expand=True,
            disable=not self._has_bars,
        )

    def task(self, words: str, total: int) -> TaskID:
        self._print_line(words)
        return self.progress.add_task(words, total=total, note="")

    def step(self, task: TaskID, note: str = "", advance: int = 1) -> None:
        self.progress.update(task, advance=advance, note=escape(note))
        if time.monotonic() >= self._line_at + LINE_SECONDS:
            now = next(shown for shown in self.progress.tasks if shown.id == task)
            self._print_line(f"{now.description}: {now.completed:.0f}/{now.total:.0f}  {note}")

    def say(self, words: str) -> None:
        """Print a message above the bars."""
        if self._has_bars:
            self.progress.console.print(f"[yellow]{escape(words)}[/]", highlight=False)
        else:
            self._print_line(words)

    def _print_line(self, words: str) -> None:
        if self._has_bars:
            return
        self._line_at = time.monotonic()
        minutes, seconds = divmod(int(self._line_at - self._started), 60)
        line = f"{minutes:3}:{seconds:02}  {words.rstrip()}"
        self._output.print(line, markup=False, highlight=False, soft_wrap=True)


@contextmanager
def long_command() -> Iterator[None]:
    """Exit with status 130 if a signal interrupts the `with` body, or 1 on an expected error."""
    redact_libraries()
    errors = Console(stderr=True, soft_wrap=True)
    try:
        with stopped_by_signals():
            yield
    except KeyboardInterrupt:
        errors.print("interrupted; all processes have ended", highlight=False)
        raise SystemExit(130) from None
    except Exception as error:
        if (words := describe_failure(error)) is None:
            raise
        errors.print(escape(words), style="bold red", highlight=False)
        raise SystemExit(1) from None
