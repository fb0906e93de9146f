"""Recorded traces of language-model requests. Rows and columns may be in any order.

Rows with a missing or zero token count are skipped and counted. An invalid or out-of-range field
rejects the whole trace; the error names the row and the rule. Requests with equal times keep the
file's order.
"""

from array import array
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from operator import gt
from typing import Final, overload

from rackstream.base.tables.columns import Column
from rackstream.base.tables.header import bad_cell
from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.base.tables.numbers import ambiguous_mark, has_no_reading, parse_count
from rackstream.base.tables.rows import Rows
from rackstream.base.tables.times import DATE, TIME_NAMES, TimedRows
from rackstream.domain.errors import TableRefused
from rackstream.domain.types import DAY_SECONDS
from rackstream.oracle.recordings.saved_logs import without_cut_row

COLUMNS: Final = (
    Column("time", ("TIMESTAMP", *TIME_NAMES)),
    DATE,
    Column(
        "input",
        (
            "ContextTokens",
            "prompt tokens",
            "input tokens",
            "tokens prompt",
            "request tokens",
            "input length",
            "num prefill tokens",
        ),
    ),
    Column(
        "output",
        (
            "GeneratedTokens",
            "completion tokens",
            "output tokens",
            "tokens completion",
            "response tokens",
            "output length",
            "num decode tokens",
        ),
    ),
    Column(
        "count",
        (
            "num model requests",
            "api requests",
            "num requests",
            "request count",
            "total requests",
            "number of requests",
            "requests",
        ),
        is_required=False,
    ),
    Column("cache_read", ("cache read input tokens",), is_required=False),
    Column("cache_write", ("cache creation input tokens",), is_required=False),
)

MAX_TOKENS: Final = 1_000_000
"""The maximum number of tokens in a prompt, and also in a response. No model supports more."""

MAX_SPAN_US: Final = 31 * DAY_SECONDS * 1_000_000
"""The maximum time from a trace's first request to its last: 31 days, in microseconds."""

_MILLION: Final = 1_000_000

_FIRST_UNIX_TIME_US: Final = 10**9 * _MILLION
"""A smaller timestamp is taken as an offset, not a Unix time. An offset's unit can be misread."""


@dataclass(frozen=True, slots=True)
class LlmRequest:
    """One inference request in a trace.

    Attributes:
        at_us: Microseconds after the trace's first request, rounded down.
        context_tokens: The prompt's tokens, at least 1.
        generated_tokens: The response's tokens, at least 1.
    """

    at_us: int
    context_tokens: int
    generated_tokens: int


class CompactRequests(Sequence[LlmRequest]):
    """Requests in time order, stored as integer arrays because a trace can have millions."""

    def __init__(self, at_us: array[int], context: array[int], generated: array[int]) -> None:
        self._at_us = at_us
        self._context = context
        self._generated = generated

    def __len__(self) -> int:
        return len(self._at_us)

    @overload
    def __getitem__(self, index: int) -> LlmRequest: ...
    @overload
    def __getitem__(self, index: slice) -> CompactRequests: ...
    def __getitem__(self, index: int | slice) -> LlmRequest | CompactRequests:
        columns = (self._at_us, self._context, self._generated)
        if isinstance(index, slice):
            return CompactRequests(*(column[index] for column in columns))
        return LlmRequest(*(column[index] for column in columns))

    def __iter__(self) -> Iterator[LlmRequest]:
        return map(LlmRequest, self._at_us, self._context, self._generated, strict=True)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Sequence) and tuple(self) == tuple(other)


@dataclass(frozen=True, slots=True)
class LlmTrace:
    """A trace of one or more inference requests, in order of time.

    Attributes:
        name: The file's name, or `self-made`.
        rows_without_tokens: The number of rows skipped for a missing or zero token count.
        doubts: Warnings about other skipped rows, and about units that may have been misread.
    """

    name: str
    requests: Sequence[LlmRequest]
    rows_without_tokens: int = 0
    doubts: tuple[str, ...] = ()

    @property
    def span_us(self) -> int:
        return self.requests[-1].at_us

    @property
    def context_tokens(self) -> int:
        return sum(request.context_tokens for request in self.requests)

    @property
    def generated_tokens(self) -> int:
        return sum(request.generated_tokens for request in self.requests)


def read_llm_trace(lines: Iterable[str], name: str, layout: Layout = NO_LAYOUT) -> LlmTrace:
    """Parse and validate a trace of inference requests from the lines of a CSV file.

    Raises:
        TableRefused: With the row (lines count from 1, including the header) and the violated rule.
    """
    notes: list[str] = []
    rows = Rows(without_cut_row(lines, notes), COLUMNS, layout)
    timed = TimedRows(rows)
    columns, without_tokens = _read_requests(rows, timed, layout)
    at_us, context, generated = _sorted_by_time(columns)
    first = at_us[0]
    span_us = at_us[-1] - first
    advice = ""
    if first < _FIRST_UNIX_TIME_US and timed.milliseconds_remedy:
        advice = f" If the times are milliseconds, {timed.milliseconds_remedy}."
        seconds = span_us // _MILLION
        notes.append(f"The requests' times were read as seconds: {seconds:,} in all.{advice}")
    if span_us > MAX_SPAN_US:
        raise TableRefused(
            f"the trace spans {span_us // _MILLION} seconds, but the limit is"
            f" {MAX_SPAN_US // _MILLION}: split the file.{advice}",
            value=span_us,
            limit=MAX_SPAN_US,
        )
    since_first = array("q", (at - first for at in at_us))
    requests = CompactRequests(since_first, context, generated)
    return LlmTrace(name, requests, without_tokens, (*rows.notes(), *notes))


def _read_requests(rows: Rows, timed: TimedRows, layout: Layout) -> tuple[list[array[int]], int]:
    """Return the columns time, input tokens and output tokens, and the number of rows that were
    skipped because they lack tokens. Raises TableRefused if no row remains."""
    at_us = array("q")
    context = array("i")
    generated = array("i")
    without_tokens = 0
    inputs = _Tokens(rows, "input")
    outputs = _Tokens(rows, "output")
    # Anthropic's `input_tokens` leaves the cached ones out. OpenAI's `prompt_tokens` has them.
    adds_cached = rows.place("input").is_named(["input tokens"])
    for row, at, (_, _, prompt, response, count, *cached) in timed:
        if count and (parse_count(count, ",") or 0) > 1:
            rule = (
                "counts several requests: use a log with one row per request. If each row is"
                f" already a single request, {layout.remedy('count=-')}"
            )
            raise bad_cell(rows.place("count").name, count, row, rule)
        read = inputs.parse(prompt, row)
        if adds_cached and any(cached):
            read = (read or 0) + sum(inputs.parse(cell, row) or 0 for cell in cached)
        written = outputs.parse(response, row)
        if not read or not written:
            without_tokens += 1
            continue
        at_us.append(at)
        context.append(read)
        generated.append(written)
    if at_us:
        return [at_us, context, generated], without_tokens
    if without_tokens:
        raise TableRefused("no row has both input and output tokens", row=2)
    raise TableRefused("there is no row of data", row=2)


def _sorted_by_time(columns: list[array[int]]) -> list[array[int]]:
    """Sort the columns by the first one, which has the times."""
    at_us = columns[0]
    if not any(map(gt, at_us, islice(at_us, 1, None), strict=False)):
        return columns
    order = sorted(range(len(at_us)), key=at_us.__getitem__)
    return [array(column.typecode, map(column.__getitem__, order)) for column in columns]


class _Tokens:
    """Parses the token counts of one column, and caches the results."""

    def __init__(self, rows: Rows, key: str) -> None:
        rows.unit_of(key, {"": None, "tokens": None})
        self._column = rows.place(key).name
        self._separator = rows.separator
        self._layout = rows.layout
        self._known: dict[str, int | None] = {}

    def parse(self, text: str, row: int) -> int | None:
        """Parse a cell's token count. Return None if the cell has no value."""
        if text not in self._known:
            self._known[text] = self._parse(text, row)
        return self._known[text]

    def _parse(self, text: str, row: int) -> int | None:
        if has_no_reading(text):
            return None
        number = parse_count(text, self._separator, self._layout.decimal_mark)
        if number is None:
            remedy = self._layout.remedy("decimal=point", "decimal=comma")
            is_open = ambiguous_mark(text) and self._layout.decimal_mark is None
            hint = f": {remedy}" if is_open else ""
            raise bad_cell(self._column, text, row, f"is not an integer without separators{hint}")
        if number > MAX_TOKENS:
            rule = f"{self._column} {number} is outside 0 to {MAX_TOKENS}"
            raise TableRefused(rule, row=row, value=number, limit=[0, MAX_TOKENS])
        return number
