"""Describes the columns that a reader needs, and finds them in a table's header."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Final

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import TableRefused

_MAX_NAME: Final = 300
_FILLING: Final = re.compile(r"[\s_.#:*\ufeff-]+")
_UNIT: Final = re.compile(
    r"\(((?:[^()]|\([^()]*\))*)\)$|\[([^\[\]]*)\]$|(%)$|[_ ](ms|us|ns|s|seconds|pct|percent)$"
)
_BRACKETS: Final = str.maketrans("\uff08\uff09\uff3b\uff3d", "()[]")
"""Maps the full-width brackets of East Asian keyboards to plain ones."""
_POSITION: Final = re.compile(r"#([1-9]\d{0,4})(?: ?[(\[].*)?")


@dataclass(frozen=True, slots=True)
class Column:
    """A column to read from a table, and how to recognise it in the header.

    Attributes:
        key: The name by which the user's layout refers to the column.
        names: Its usual names. The first that occurs exactly once in a header is used.
        pattern: If set, headings are searched for this regular expression, and `names` is ignored.
            `given` may then be just a part of a heading.
        given: The name or position that the user gave, perhaps with a unit.
        shows_currency: Whether to include the currency in a spreadsheet cell's text, if the cell's
            number format has one.
        prefers_visible: Whether a visible column is used before one that a workbook hides.
        may_hold_names: Whether the reader may find it to be a column of names, which it leaves
            unread. Its cells then need not be UTF-8.
    """

    key: str
    names: tuple[str, ...]
    is_required: bool = True
    pattern: re.Pattern[str] | None = None
    given: str | None = None
    shows_currency: bool = False
    prefers_visible: bool = False
    may_hold_names: bool = False

    @property
    def position(self) -> int:
        """The column's position, such as 3 for `#3`; 0 if the user gave no position."""
        found = _POSITION.fullmatch(self.given or "")
        return int(found[1]) if found else 0


@dataclass(frozen=True, slots=True)
class Place:
    """The position of a column in a header.

    Attributes:
        unit: The column's unit, such as "%" for `value (%)`; "" if there is none.
        is_unit_given: Whether the user gave the unit, overriding the unit in the header.
        rank: The index of the matched name in `Column.names`; 0 is the most usual name.
    """

    index: int
    name: str
    unit: str
    is_unit_given: bool = False
    rank: int = 0

    @property
    def label(self) -> str:
        """The header text in which to look for the column's unit or time zone."""
        if self.is_unit_given:
            return self.unit
        return self.name if self.unit in self.name else f"{self.name} {self.unit}"

    def with_unit_from(self, units: Sequence[str]) -> Place:
        unit = units[self.index].strip(" ()[]") if self.index < len(units) else ""
        return replace(self, unit=unit) if unit.strip("-") and not self.is_unit_given else self

    def is_named(self, names: Iterable[str]) -> bool:
        return name_and_unit(self.name)[0] in {name_and_unit(name)[0] for name in names}

    def setting(self, key: str, unit: str) -> str:
        """Return the layout setting that declares this column's unit, such as `time=#1 (ms)`."""
        return f"{key}=#{self.index + 1} ({unit})"


def with_layout(columns: Sequence[Column], layout: Layout) -> list[Column]:
    """Apply the user's layout to `columns`, and add the columns by which it filters rows.

    The layout disables a column by setting it to "-". Raises TableRefused for an unknown key.
    """
    keys = [column.key for column in columns]
    for key in layout.columns:
        if key not in keys:
            raise TableRefused(
                f"{layout.option} has the unknown key {key!r}; the keys for this file's columns are"
                f" {', '.join(keys)}",
                value=key,
                limit=keys,
            )
    named = (replace(column, given=layout.columns.get(column.key)) for column in columns)
    return [
        *(replace(c, names=(), given=None) if c.given == "-" else c for c in named),
        *(Column("only", (), is_required=False, given=name) for name, _ in layout.only),
    ]


class HeaderCells:
    """Finds columns by name, pattern or position in one candidate header row."""

    def __init__(self, cells: Sequence[str]) -> None:
        self._names = [cell.strip().lstrip("\ufeff") for cell in cells]
        self._by_name: dict[str, list[int]] = {}
        # Spreadsheets save empty cells after the last name.
        last = max((index for index, name in enumerate(self._names) if name), default=-1)
        for index, name in enumerate(self._names[: last + 1]):
            self._by_name.setdefault(name_and_unit(name)[0], []).append(index)

    def find(self, column: Column) -> tuple[Place, ...]:
        if column.given is not None:
            return self._given(column, column.given)
        if column.pattern is not None:
            return self._matching(column.pattern)
        several: tuple[Place, ...] = ()
        for rank, name in enumerate(column.names):
            places = self._named(name, rank)
            if len(places) == 1:
                return places
            several = several or places
        return several

    def _given(self, column: Column, given: str) -> tuple[Place, ...]:
        if given in self._names:
            return self._named(given)
        if column.position:
            places = self._places(range(len(self._names))[column.position - 1 : column.position])
        elif column.pattern and (parts := self._matching(re.compile(re.escape(given), re.I))):
            return parts
        else:
            places = self._named(given)
        unit = name_and_unit(given)[1]
        if not unit:
            return places
        same = tuple(place for place in places if place.unit.casefold() == unit.casefold())
        return tuple(replace(place, unit=unit, is_unit_given=True) for place in same or places)

    def _named(self, name: str, rank: int = 0) -> tuple[Place, ...]:
        indexes = self._by_name.get(name_and_unit(name)[0], ())
        # If names differ only in case or unit, prefer the exact match.
        exact = [index for index in indexes if self._names[index] == name]
        return self._places(exact or indexes, rank)

    def _matching(self, pattern: re.Pattern[str]) -> tuple[Place, ...]:
        return self._places(index for index, name in enumerate(self._names) if pattern.search(name))

    def _places(self, indexes: Iterable[int], rank: int = 0) -> tuple[Place, ...]:
        names = self._names
        return tuple(Place(i, names[i], name_and_unit(names[i])[1], rank=rank) for i in indexes)


@lru_cache(maxsize=1_024)
def name_and_unit(text: str) -> tuple[str, str]:
    """Split `Value [%]` into `("value", "%")`. The name is lowercase, without spaces, `_` or
    `-`."""
    name = text.strip()[:_MAX_NAME].translate(_BRACKETS)
    unit = ""
    if found := _UNIT.search(name):
        name = name[: found.start()]
        unit = "".join(filter(None, found.groups()))
    return _FILLING.sub("", name).casefold(), unit.strip()
