"""Stops at each value that nothing reads, unless it is harmless or the user accepts it."""

import re
import shlex
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Final

from rackstream.base.tables.harmless import Content, content_of, fits, is_figure, is_id, spoken
from rackstream.base.tables.header import require_decoded, shown
from rackstream.base.tables.layout import Layout, label
from rackstream.base.tables.questions import Question, TableUnclear
from rackstream.domain.formatting import abridged, counted

_MAX_EXAMPLES: Final = 4
_MAX_WORDS: Final = 30
_MAX_CHARS: Final = 200
_ANY_FIGURE: Final = "*"
"""In `ignore=COLUMN=*`, it stands for any date, id or number except zero."""


@dataclass
class _Column:
    """The rows of a column's doubtful cells, by their text.

    Attributes:
        figures: The first dates and numbers.
        ids: The first ids. They are doubtful beside empty cells, as under "Replaced by".
        approvals: The words that say that a row counts, or that the user accepts.
        is_free: Whether it has other harmless cells, such as descriptions.
        example: A harmless cell that is not empty.
    """

    words: dict[str, list[int]] = field(default_factory=dict)
    figures: dict[str, list[int]] = field(default_factory=dict)
    ids: dict[str, list[int]] = field(default_factory=dict)
    approvals: dict[str, None] = field(default_factory=dict)
    is_free: bool = False
    example: str = ""
    has_empty_cells: bool = False

    @property
    def unclear(self) -> dict[str, list[int]]:
        values = self.figures | (self.ids if self.has_empty_cells else {}) | self.words
        # An empty cell says something only beside filled ones.
        return values if any(values) or self.example else {}

    @property
    def is_unlisted(self) -> bool:
        """Whether its words are too many or too long for an option."""
        return len(self.words) >= _MAX_WORDS or any(len(text) >= _MAX_CHARS for text in self.words)

    @property
    def is_abridged(self) -> bool:
        examples = self.unclear.keys() - self.words.keys()
        return len(examples) >= _MAX_EXAMPLES or len(self.words) >= _MAX_WORDS


Filter = Callable[[str, str], str]
"""Spells the option that keeps, or drops, the rows with a value in a column."""


class UnreadColumns:
    """Collects the doubtful cells of the rows that count.

    `approvals` matches, as `spoken` spells them, the words that say that a row counts, and the
    harmless pairs "heading=cell".
    """

    def __init__(self, layout: Layout, approvals: str) -> None:
        self._layout = layout
        self._ignored = {
            "=".join(map(label, setting.casefold().split("=", 1))) for setting in layout.ignored
        }
        self._approvals = re.compile(approvals)
        self._columns: defaultdict[str, _Column] = defaultdict(_Column)
        self._rows: set[int] = set()

    def add(
        self,
        row: int,
        name: str,
        text: str,
        is_harmless: bool | None = None,
        content: Content | None = None,
    ) -> None:
        """Judge one cell, unless the caller knows whether it `is_harmless`. `content` overrides
        what the heading says. Raises TableRefused if a doubtful cell cannot be decoded."""
        column = self._columns[name]
        content = content or content_of(name)
        column.has_empty_cells |= not text
        self._rows.add(row)
        is_plain = self._is_plain(name, text, content) if is_harmless is None else is_harmless
        if is_plain or self._is_ignored(name, text, content):
            column.example = column.example or text
            if not column.is_free and text not in column.approvals:
                is_approval = self._approves(name, text) if is_plain else not _varies(text, content)
                column.is_free = not is_approval or len(column.approvals) >= _MAX_WORDS
                column.approvals[text] = None
        elif is_harmless is None and is_id(text, content):
            _note(column.ids, text, row, is_example=True)
        else:
            require_decoded(text, row)
            is_example = _varies(text, content)
            _note(column.figures if is_example else column.words, text, row, is_example)

    def refusal(
        self, other_way: str, *, keep: Filter | None = None, drop: Filter | None = None
    ) -> TableUnclear | None:
        """Show all doubtful columns at once. `other_way` says how to leave rows out.

        Users paste the first option that they see, so the one that accepts all rows comes last.
        """
        names = [name for name, column in self._columns.items() if column.unclear]
        if not names:
            return None
        settings = ",".join(f"ignore={text}" for name in names for text in self._settings(name))
        remedies = [
            *self._ready_filter(names, keep, drop),
            f"To choose the rows yourself, delete the others, or {other_way}",
            f"If all these rows count, add {self._layout.option} {shlex.quote(settings)}",
        ]
        return TableUnclear(
            "the file does not show whether all its rows count, because of these values:"
            + "".join(map(self._describe, names)),
            "\n".join(remedies),
            [Question("Do all these rows count in full?", {"yes": settings, "no": None})],
            value=names,
        )

    def _ready_filter(
        self, names: Collection[str], keep: Filter | None, drop: Filter | None
    ) -> Iterator[str]:
        """Advise on leaving out the rows whose doubtful cells stand beside harmless ones."""
        options: list[str] = []
        dropped: set[int] = set()
        for name in names:
            rows = {row for rows in self._columns[name].unclear.values() for row in rows}
            if (filters := self._filters(name, keep, drop)) and not rows <= dropped:
                options += filters
                dropped |= rows
        kept = self._rows - dropped
        if not (options and kept):
            return
        # A word that only some kept rows have may reject them, so it is asked about again.
        shared = [f"ignore={text}" for name in names if (text := self._shared_setting(name, kept))]
        if shared:
            options.append(f"{self._layout.option} {shlex.quote(','.join(shared))}")
        yield f"To leave out {listed_rows(dropped, 5)} and accept the rest, add {' '.join(options)}"

    def _filters(self, name: str, keep: Filter | None, drop: Filter | None) -> list[str]:
        column = self._columns[name]
        if keep and not column.is_free:
            fit = all(label(text) == text for text in (name, *column.approvals))
            return [keep(name, text) for text in column.approvals] if fit else []
        is_listed = column.unclear.keys() == column.words.keys() and not column.is_unlisted
        return [drop(name, text) for text in column.words] if drop and is_listed else []

    def _shared_setting(self, name: str, kept: set[int]) -> str | None:
        """Return the setting that accepts a column, if the kept rows share one word in it, or if it
        has only figures."""
        column = self._columns[name]
        words = {text: rows for text, rows in column.words.items() if kept.intersection(rows)}
        if column.is_unlisted:
            return None
        if not words:
            is_figures = not (column.words or column.example)
            return f"{label(name)}={_ANY_FIGURE}" if is_figures else None
        text, rows = words.popitem()
        # Empty cells alone raise no question.
        return f"{label(name)}={label(text)}" if text and kept <= set(rows) else None

    def _is_plain(self, name: str, text: str, content: Content) -> bool:
        return fits(text, content) or self._approves(name, text)

    def _approves(self, name: str, text: str) -> bool:
        heading = spoken(name)
        # "Paid: yes" says "paid".
        said = heading if text.casefold() in ("yes", "true") else spoken(text)
        return any(map(self._approvals.fullmatch, (said, f"{heading}={spoken(text)}")))

    def _is_ignored(self, name: str, text: str, content: Content) -> bool:
        if not self._ignored:
            return False
        column = label(name).casefold()
        if not self._ignored.isdisjoint((column, f"{column}={label(text).casefold()}")):
            return True
        return f"{column}={_ANY_FIGURE}" in self._ignored and _varies(text, content)

    def _describe(self, name: str) -> str:
        column = self._columns[name]
        values = [
            f"{shown(text) if text else 'nothing'} in {listed_rows(rows, 5)}"
            for text, rows in column.unclear.items()
        ]
        if column.is_abridged:
            values.append("and perhaps more")
        if column.example:
            values.append(f"elsewhere {shown(column.example)} or the like")
        return f"\n    column {shown(name)}: {'; '.join(values)}"

    def _settings(self, name: str) -> Iterator[str]:
        """Name each value, so that the option, if it is used again, still stops at a new one."""
        column = self._columns[name]
        if column.is_unlisted:
            yield label(name)
            return
        values = (label(text) if text in column.words else _ANY_FIGURE for text in column.unclear)
        yield from (f"{label(name)}={text}" for text in dict.fromkeys(values))


def _note(rows: dict[str, list[int]], text: str, row: int, is_example: bool) -> None:
    if text in rows or len(rows) < (_MAX_EXAMPLES if is_example else _MAX_WORDS):
        rows.setdefault(text, []).append(row)


def _varies(text: str, content: Content) -> bool:
    return is_figure(text) or is_id(text, content)


def listed_rows(rows: Iterable[int], limit: int = 20) -> str:
    numbers = list(map(str, sorted(rows)))
    if len(numbers) == 1:
        return f"row {numbers[0]}"
    return f"{counted(len(numbers), 'row')} ({', '.join(abridged(numbers, limit))})"
