"""Finds the rows that a spreadsheet hides, and those with an error cell."""

import re
from collections.abc import Iterator
from typing import Final

from rackstream.base.tables.header import shown
from rackstream.base.tables.rows import Rows
from rackstream.base.tables.unread import listed_rows
from rackstream.domain.errors import TableRefused
from rackstream.domain.formatting import abridged
from rackstream.domain.terms import grave_risk

FORMULA_ERROR: Final = re.compile(r"#(?:N/?[A-Z]|[¡¿]?[A-ZÀ-Ý][A-ZÀ-Ý/0]+[!?]|##+)|Err:\d{3}")
"""Matches a formula's error in any language, such as #N/A, #REF!, #NV or LibreOffice's Err:502."""

_NUMBER: Final = re.compile(r"\d[\d.,' ]*")


class RowGuard:
    """Checks the rows that a reader uses."""

    def __init__(self, rows: Rows) -> None:
        self._rows = rows
        self._others = rows.other_columns()
        self._numeric: set[int] = set()
        self._hidden: list[int] = []
        self._errors: dict[int, str] = {}

    def check(self, row: int) -> None:
        """Examine the current row."""
        rows = self._rows
        if row in rows.hidden:
            self._hidden.append(row)
        if error := next(filter(FORMULA_ERROR.fullmatch, map(str.strip, rows.cells)), None):
            self._errors[row] = error
        if rows.hidden_parts.columns:
            self._numeric |= {i for i in self._others if _NUMBER.fullmatch(rows.fields[i].strip())}

    def findings(self) -> list[TableRefused]:
        """Return one error for each kind of fault, with its rows and its remedy."""
        remedy = self._rows.layout.remedy
        found = [TableRefused(text) for text, has_rival in self._hidden_sources() if has_rival]
        if hidden := self._hidden:
            text = (
                f"the workbook hides {listed_rows(hidden)}. If they count, unhide them. Otherwise"
                f" delete them, or {remedy('only=COLUMN=VALUE')}"
            )
            found.append(TableRefused(text, value=len(hidden)))
        if errors := self._errors:
            cells = ", ".join(abridged([shown(cell) for cell in dict.fromkeys(errors.values())]))
            text = (
                f"a formula has failed with {cells} in {listed_rows(errors)}: correct these cells"
            )
            found.append(TableRefused(text, value=len(errors)))
        return found

    def warnings(self) -> list[str]:
        """Name the hidden sheets and columns that are read, in a file without findings."""
        texts = [text for text, has_rival in self._hidden_sources() if not has_rival]
        return [f"The file is read whole, but {text}." for text in texts]

    def terms(self) -> list[str]:
        """Describe a list without findings to its signer."""
        return [grave_risk(f"{text}.") for text, _ in self._hidden_sources()]

    def _hidden_sources(self) -> Iterator[tuple[str, bool]]:
        """Describe each hidden sheet or column that is read although the layout does not name it.
        Also say whether a visible one may be meant instead."""
        rows = self._rows
        hidden = rows.hidden_parts
        if hidden.sheet:
            choices = [f"sheet={title}" for title in (hidden.rival, hidden.sheet) if title]
            text = f"the rows come from the hidden sheet {shown(hidden.sheet)}"
            yield f"{text}. To choose, {rows.layout.remedy(*choices)}", bool(hidden.rival)
        for column in rows.columns:
            key = column.key
            if key in rows and not column.given and hidden.has_column(rows.place(key).index):
                name = rows.place(key).name
                rivals = self._visible_numbers() if column.prefers_visible else []
                choices = [f"{key}={choice}" for choice in (*rivals, name)]
                text = f"the hidden column {shown(name)} supplies the {key}"
                yield f"{text}. To choose, {rows.layout.remedy(*choices)}", bool(rivals)

    def _visible_numbers(self) -> list[str]:
        is_hidden = self._rows.hidden_parts.has_column
        return [self._others[index] for index in sorted(self._numeric) if not is_hidden(index)]
