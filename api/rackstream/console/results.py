"""Defines the results of console commands. They match `--json`, except that amounts are
integers."""

import builtins
import sys
from typing import Any

from rackstream.library.results import Printout, with_integers


class Shown:
    """A mixin for results that print as tables. A console command prints its result itself, so this
    stops IPython from printing the same result again in that cell."""

    def keep(self, printout: Printout) -> None:
        self._printout, self._cell = printout, _cell()

    def __str__(self) -> str:
        return str(self._printout)

    def _ipython_display_(self) -> None:
        if self._cell != _cell():
            print(self)
        elif is_at_terminal():
            # Erase the prompt `Out[n]:`, which IPython has written already.
            print("\r\x1b[K", end="")


class Rows(Shown, list[dict[str, Any]]):
    """A list of rows that can be passed to `pandas.DataFrame`."""


class Record(Shown, dict[str, Any]):
    """A single result, as a dictionary of its fields."""


def result_of(printout: Printout) -> Rows | Record:
    data = with_integers(printout.document)
    result = Rows(data) if isinstance(data, list) else Record(data)
    result.keep(printout)
    return result


def is_at_terminal() -> bool:
    """Whether the console is interactive. Returns False when run as `console -c`."""
    shell = getattr(builtins, "get_ipython", None)
    return shell is not None and hasattr(shell(), "prompt_for_code") and sys.stdin.isatty()


def _cell() -> int | None:
    """Return IPython's number for the current input, or None outside IPython."""
    shell = getattr(builtins, "get_ipython", None)
    return None if shell is None else int(shell().execution_count)
