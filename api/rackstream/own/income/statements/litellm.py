"""Reads the rows of one of LiteLLM's files. `sales.py` adds them up.

The request log is the table `LiteLLM_SpendLogs`, with a row for each request. A usage export comes
from the dashboard. It has a row for each day and entity, such as a team or a tag, and may split
that row by key, user or model. Its header has `entity_id`, or `Team ID` and the like in older
versions.
"""

import re
from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass
from decimal import Decimal
from hashlib import sha256
from pathlib import Path
from typing import Final, NamedTuple

from rackstream.base.tables.columns import Column
from rackstream.base.tables.files import table_lines
from rackstream.base.tables.guard import RowGuard
from rackstream.base.tables.header import require_decoded, shown
from rackstream.base.tables.json_lines import unwrapped
from rackstream.base.tables.layout import Layout
from rackstream.base.tables.numbers import ambiguous_mark, decimal_mark, parse_amounts, parse_count
from rackstream.base.tables.rows import Rows, is_total
from rackstream.base.tables.times import TimedRows, parse_days
from rackstream.domain.errors import TableRefused
from rackstream.domain.types import DAY_SECONDS
from rackstream.own.income.statements.choices import Condition, passes
from rackstream.own.income.statements.formats import words
from rackstream.own.income.statements.lines import EPOCH

MAX_REQUESTS: Final = 10_000_000
MAX_EXPORT_ROWS: Final = 500_000

_FLOAT: Final = re.compile(r"[0-9]{1,9}([.,][0-9]{1,30})?([eE]-[0-9]{1,2})?")
_ENTITIES: Final = ("tag", "team", "organization", "customer", "agent", "user")
_HEALTH_ACCOUNT: Final = "litellm-internal-health-check"
_HEALTH_NAMES: Final = frozenset({_HEALTH_ACCOUNT, sha256(_HEALTH_ACCOUNT.encode()).hexdigest()})

_COLUMNS: Final = (
    Column("time", ("startTime", "date", "datetime")),
    Column("amount", ("spend",)),
    Column("model", ("model",), is_required=False),
    Column("group", ("model_group",), is_required=False),
    Column("requests", ("successful requests", "successful", "requests"), is_required=False),
    Column("input", ("prompt tokens",), is_required=False),
    Column("output", ("completion tokens",), is_required=False),
    Column("total", ("total tokens",), is_required=False),
    Column("reference", ("request_id",), is_required=False),
    Column("status", ("status",), is_required=False),
    Column("entity", tuple(f"{name} id" for name in ("entity", *_ENTITIES)), is_required=False),
    Column("key", ("api_key", "key id"), is_required=False),
    Column("cached", ("cache_hit",), is_required=False),
    Column("server", ("api_base",), is_required=False),
    Column("provider", ("custom_llm_provider",), is_required=False),
)


class Cells(NamedTuple):
    """A row's cells, in the order of `_COLUMNS`."""

    time: str
    amount: str
    model: str
    group: str
    requests: str
    input: str
    output: str
    total: str
    reference: str
    status: str
    entity: str
    key: str
    cached: str
    server: str
    provider: str


@dataclass(slots=True)
class Spend:
    """One row: a request, or an entity's total for a day.

    Attributes:
        time: Unix time in seconds. In an export, it is the start of the day.
        identity: Equal in two rows that list the same requests; None if the file has no ids.
        is_chosen: Whether the row meets the user's conditions.
    """

    row: int
    time: int
    dollars: Decimal
    cells: Cells
    identity: Hashable | None
    is_chosen: bool

    @property
    def day(self) -> int:
        return self.time // DAY_SECONDS

    @property
    def is_health_check(self) -> bool:
        return self.cells.key in _HEALTH_NAMES or self.cells.entity in _HEALTH_NAMES


def is_litellm(start: Sequence[str]) -> bool:
    """Whether a file that begins with these lines has LiteLLM's column names."""
    names = set(words(" ".join(line[:2_000] for line in start)).split())
    return {"spend", "tokens"} <= names


def require_at_most(count: int, limit: int, what: str) -> None:
    if count > limit:
        raise TableRefused(
            f"the import has more than {limit:,} {what}: export fewer days", limit=limit
        )


class SpendFile:
    """A request log or a usage export. Iterate over it once. Raises InvalidInput.

    Attributes:
        entity: The kind of entity in an export, such as "team"; None if unknown.
        breakdown: Equal in two files whose rows are either the same or share no request. None if
            that cannot be known.
    """

    def __init__(self, path: Path, layout: Layout, conditions: Sequence[Condition]) -> None:
        rows = Rows(
            unwrapped(table_lines(path, _COLUMNS, layout)), _COLUMNS, layout, is_guarded=True
        )
        rows.unit_of("amount", dict.fromkeys(("", "$", "usd")))
        self._rows = rows
        self.guard = RowGuard(rows)
        self._conditions = _by_column(rows.names, conditions)
        self._mark = layout.decimal_mark or ("." if rows.separator == "," else None)
        self.name = path.name
        self.columns = {key: rows.place(key).name for key in Cells._fields if key in rows}
        self.is_log = "reference" in rows or rows.place("time").is_named(["startTime"])
        self.has_models = "model" in rows or "group" in rows
        self.entity: str | None = None
        self.breakdown: Hashable | None = "requests" if "reference" in rows else None
        self._spends = self._requests() if self.is_log else iter(self._read_export())

    def __iter__(self) -> Iterator[Spend]:
        return self._spends

    @property
    def format(self) -> str:
        return "LiteLLM's request log" if self.is_log else "LiteLLM's usage export"

    def notes(self) -> list[str]:
        return self._rows.notes()

    def counts(self, spend: Spend) -> dict[str, int]:
        """Parse those of a row's `requests`, `input` and `output` that the file states."""
        cells = spend.cells
        counts = {}
        if self.is_log:
            counts["requests"] = 1
        elif "requests" in self.columns:
            counts["requests"] = self._count(cells.requests, spend.row)
        # No GPU worked for the tokens of an answer from LiteLLM's cache.
        is_cached = cells.cached.casefold() == "true"
        for key, text in (("input", cells.input), ("output", cells.output)):
            if key in self.columns:
                counts[key] = 0 if is_cached else self._count(text, spend.row)
        return counts

    def _requests(self) -> Iterator[Spend]:
        for row, at_us, texts in TimedRows(self._rows):
            require_at_most(row, MAX_REQUESTS, "rows")
            self.guard.check(row)
            cells = Cells._make(map(str.strip, texts))
            yield Spend(
                row=row,
                time=at_us // 10**6,
                dollars=self._dollars(cells.amount, row),
                cells=cells,
                identity=cells.reference or None,
                is_chosen=self._is_chosen(self._rows.fields, row),
            )

    def _read_export(self) -> list[Spend]:
        """Read all rows, and set `has_models`, `entity` and `breakdown`. Every export has the same
        header, so only the columns that have values show how its rows are split."""
        rows = self._rows
        table = []
        for row, texts in rows:
            require_at_most(row, MAX_EXPORT_ROWS, "rows")
            if not is_total(texts[0]):
                self.guard.check(row)
                table.append((row, Cells._make(map(str.strip, texts)), rows.fields))
        dates = parse_days(
            [(row, cells.time) for row, cells, _ in table], rows.separator, rows.layout
        )
        headings = enumerate(map(words, rows.names))
        ids = {i: name for i, name in headings if name.endswith(" id") or name == "api key"}
        spends = []
        models_by_usage: dict[Hashable, str] = {}
        for (row, cells, fields), date in zip(table, dates, strict=True):
            owner = (date, *(fields[index].strip() for index in ids))
            spend = Spend(
                row=row,
                time=(date - EPOCH).days * DAY_SECONDS,
                dollars=self._dollars(cells.amount, row),
                cells=cells,
                identity=(owner, cells.model, cells.group) if ids else None,
                is_chosen=self._is_chosen(fields, row),
            )
            _require_own_total(spend, owner, models_by_usage)
            spends.append(spend)
        self.has_models = any(spend.cells.model or spend.cells.group for spend in spends)
        self.entity = self._entity_of(spends)
        if self.entity and ids:
            filled = {name for i, name in ids.items() if any(fields[i] for *_, fields in table)}
            splits = frozenset(filled - {"entity id"})
            self.breakdown = (self.entity, tuple(ids.values()), splits, self.has_models)
        return spends

    def _entity_of(self, spends: Sequence[Spend]) -> str | None:
        """Find the kind of entity. With `entity_id`, only the file's name says it, as in
        `team-usage-….csv`, and the tags that LiteLLM gives to every request."""
        if any(spend.cells.entity.startswith("User-Agent:") for spend in spends):
            return "tag"
        name = words(self.name)
        prefix, _, _ = name.partition(" usage")
        for text in (words(self.columns.get("entity", "")), prefix, name):
            named = [entity for entity in _ENTITIES if entity in text.split()]
            if len(named) == 1:
                return named[0]
        return None

    def _is_chosen(self, fields: Sequence[str], row: int) -> bool:
        for index in self._conditions:
            require_decoded(fields[index], row)
        return all(passes(fields[index].strip(), own) for index, own in self._conditions.items())

    def _dollars(self, text: str, row: int) -> Decimal:
        """Parse a spend with all its digits. A request can cost less than 10⁻⁶ dollars."""
        self._mark = self._mark or decimal_mark(text)
        if _FLOAT.fullmatch(text) and ambiguous_mark(text) in (None, self._mark):
            return Decimal(text.replace(",", "."))
        rows = self._rows
        (usd6,) = parse_amounts([(row, text)], "spend", rows.separator, rows.layout)
        return Decimal(usd6).scaleb(-6)

    def _count(self, text: str, row: int) -> int:
        count = parse_count(text or "0", self._rows.separator, self._mark)
        if count is None:
            message = f"{shown(text)} is not a whole number of tokens or requests"
            raise TableRefused(message, row=row, value=text)
        return count


def _require_own_total(spend: Spend, owner: Hashable, models_by_usage: dict[Hashable, str]) -> None:
    """Remember a row's numbers. Refuse it if another model of its owner and day has the same."""
    cells = spend.cells
    usage = (owner, cells.amount, cells.requests, cells.total)
    twin = models_by_usage.setdefault(usage, cells.model)
    if twin != cells.model and cells.total and spend.dollars:
        raise TableRefused(
            f"the models {shown(twin)} and {shown(cells.model)} have the same spend and tokens,"
            " perhaps because some versions of LiteLLM repeat a team's total for every model."
            " Import the request log, or the export without models",
            row=spend.row,
        )


def _by_column(names: Sequence[str], conditions: Sequence[Condition]) -> dict[int, list[Condition]]:
    indexes = {name.strip().casefold(): index for index, name in enumerate(names)}
    found = defaultdict(list)
    for condition in conditions:
        if condition.column.casefold() not in indexes:
            raise TableRefused(f"{condition}: the file has no such column", value=condition.column)
        found[indexes[condition.column.casefold()]].append(condition)
    return found
