"""The data that the console's verbs return: that of `--json`, with amounts as integers."""

from __future__ import annotations

import builtins
from typing import Any


class Shown:
    """Prints as the verb's tables. A verb has printed them itself, so that scripts show them too.
    The console therefore does not echo its result again."""

    def keep(self, text: str) -> None:
        self._text, self._cell = text, _cell()

    def __str__(self) -> str:
        return self._text

    def _ipython_display_(self) -> None:
        if self._cell != _cell():
            print(self)


class Rows(Shown, list[dict[str, Any]]):
    """A list of rows, as `pandas.DataFrame` takes it."""


class Record(Shown, dict[str, Any]):
    """One thing, by its fields."""


def result_of(document: Any, text: str) -> Rows | Record:
    """`document` is plain JSON data, and `text` is what the verb printed."""
    data = _with_integers(document)
    result = Rows(data) if isinstance(data, list) else Record(data)
    result.keep(text.rstrip("\n"))
    return result


def _with_integers(value: Any, key: str = "") -> Any:
    """JSON has amounts as text, because JavaScript cannot count that far."""
    if isinstance(value, dict):
        return {name: _with_integers(item, name) for name, item in value.items()}
    if isinstance(value, list):
        return [_with_integers(item, key) for item in value]
    is_amount = isinstance(value, str) and key.lower().endswith(("usd6", "units", "bps"))
    return int(value) if is_amount else value


def _cell() -> int | None:
    """The number of the console's present input. IPython adds this built-in while it runs."""
    shell = getattr(builtins, "get_ipython", None)
    return None if shell is None else int(shell().execution_count)
