"""Runs a program in a real terminal, and reads what a person would see there."""

import os
import re
import signal
import time

import pexpect
import psutil
import pyte

PROMPT = r"In \[\d+\]: *$"

_UNSET = ("COLUMNS", "LINES", "APE_TESTING")


class RealTerminal:
    def __init__(self, *command, columns=80, rows=24, env=None, **options):
        inherited = {
            name: value for name, value in (env or os.environ).items() if name not in _UNSET
        }
        options["env"] = inherited | {"TERM": "xterm"}
        self._screen = pyte.HistoryScreen(columns, rows, history=10_000)
        self._stream = pyte.Stream(self._screen)
        self.program = pexpect.spawn(
            str(command[0]),
            list(command[1:]),
            dimensions=(rows, columns),
            encoding="utf-8",
            **options,
        )
        # IPython asks the terminal where the cursor is.
        self._screen.write_process_input = self.program.send
        self._mark = 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        # `close` alone gives the program only a tenth of a second to die, and then raises an error.
        self.program.kill(signal.SIGKILL)
        self.program.wait()
        self.program.close()

    @property
    def lines(self):
        """The lines since the last input, with those that have scrolled off."""
        screen = self._screen
        columns = range(screen.columns)
        rows = ("".join(row[column].data for column in columns) for row in screen.history.top)
        shown = [*rows, *screen.display[: screen.cursor.y + 1]]
        return [line.rstrip() for line in shown[self._mark :]]

    def wait_for(self, pattern):
        """Wait until the screen matches, and return its text since the last input."""
        deadline = time.monotonic() + 180
        while not re.search(pattern, text := "\n".join(self.lines)):
            assert time.monotonic() < deadline, f"{pattern} is not in:\n{text}"
            try:
                self._stream.feed(self.program.read_nonblocking(65_536, timeout=1))
            except pexpect.TIMEOUT:
                continue
            except pexpect.EOF:
                raise AssertionError(f"The program has ended without {pattern}:\n{text}") from None
        return text

    def enter(self, line, until=PROMPT):
        """Type a line, and return the screen once it shows `until` on a later line."""
        self._mark = len(self._screen.history.top) + self._screen.cursor.y
        self.program.send(f"{line}\r")
        return self.wait_for(rf"(?s)\n.*{until}")

    def press_ctrl_c(self):
        """Return the screen once the console prompts again."""
        self._mark = len(self._screen.history.top) + self._screen.cursor.y
        # Python overlooks a signal that comes between a question and the wait for its answer.
        deadline = time.monotonic() + 180
        while (status := psutil.Process(self.program.pid).status()) != psutil.STATUS_SLEEPING:
            assert time.monotonic() < deadline, f"The program does not wait: it is {status}"
            time.sleep(0.01)
        self.program.sendintr()
        return self.wait_for(rf"(?s)\n.*{PROMPT}")

    def leave(self):
        """Leave the console, and return its exit status."""
        self.program.send("exit\r")
        self.program.expect(pexpect.EOF, timeout=180)
        return self.program.wait()
