"""Reads GPU samples from a table that has either one sample per row or one column per GPU."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import cache
from itertools import chain, islice
from typing import Final

from rackstream.errors import TableRefused
from rackstream.recordings import gpu_columns
from rackstream.recordings.saved_logs import plain_table
from rackstream.tables.columns import Column
from rackstream.tables.header import HEADER_ROWS, bad_cell, shown
from rackstream.tables.layout import Layout
from rackstream.tables.numbers import has_no_reading, is_placeholder, plain_number
from rackstream.tables.rows import Rows
from rackstream.tables.times import DATE, TIME_NAMES, TimedRows
from rackstream.types import BPS

_UNIQUE_NAMES: Final = ("container_ip", "uuid", "gpu uuid", "serial", "serial number")
"""The names of the columns that identify a GPU uniquely, even across hosts."""

_TIME: Final = Column("time", ("timestamp_anon", *TIME_NAMES))
_VALUE: Final = Column(
    "value",
    (
        "value",
        "utilization.gpu",
        "DCGM_FI_DEV_GPU_UTIL",
        "gpu_gfx_activity",
        "gpu utilization",
        "gpu utilisation",
        "gpu util",
        "gpu use",
        "gpu usage",
        "utilization",
        "utilisation",
        "util",
    ),
)
_INDEX: Final = Column(
    "index", ("gpu", "gpu id", "gpu index", "pci.bus_id", "device", "index"), is_required=False
)
_GPU: Final = Column("gpu", (*_UNIQUE_NAMES, *_INDEX.names))
_HOST: Final = Column(
    "host", ("hostname", "host", "node", "machine", "instance"), is_required=False
)
COLUMNS: Final = (_TIME, DATE, _VALUE, _GPU, _HOST, _INDEX)

_WITHOUT_GPU: Final = (_TIME, DATE, _VALUE, _HOST)
_SAME_MOMENT_US: Final = 400_000

_WHOLES: Final = {"": 100, "%": 100, "percent": 100, "pct": 100, "ratio": 1}
"""The utilisation value that means "fully busy", for each unit."""

_SHOWN_COLUMNS: Final = 4
_CACHED_NUMBERS: Final = 100_000


class GpuRows:
    """Reads the table of a GPU trace. Each item is a row number, a time in milliseconds, the
    utilisation in basis points (None if the cell has no reading), and the GPU.

    Raises:
        TableRefused: The table is invalid. The error names the row and the rule that it breaks.
    """

    def __init__(self, lines: Iterable[str], layout: Layout) -> None:
        self._notes: list[str] = []
        self._lacks_gpu: TableRefused | None = None
        rest = plain_table(lines, self._notes)
        start = list(islice(rest, HEADER_ROWS))
        wide_layout = _wide_layout(start, layout)
        self._gpus: list[tuple[str, list[_Values]]] = []
        self._pattern, self._unit = _pattern_and_unit(layout.columns.get("gpu", "*"))
        if wide_layout is None:
            self._rows = self._long_rows(start, rest, layout)
        else:
            self._rows = Rows(chain(start, rest), [_TIME, DATE], wide_layout)
            self._select_gpus()
        self.timed = TimedRows(self._rows)

    def notes(self) -> list[str]:
        """Say what was skipped or assumed, once all rows are read."""
        return [*self._rows.notes(), *self._notes]

    @property
    def ratio_remedy(self) -> str:
        """Advice on how to declare that the file's values are ratios, where 1 means fully busy."""
        rows = self._rows
        if self._gpus:
            return rows.layout.remedy(f"gpu={self._pattern} (ratio)")
        return rows.layout.remedy(rows.place("value").setting("value", "ratio"))

    def __iter__(self) -> Iterator[tuple[int, int, int | None, str]]:
        if self._lacks_gpu is not None:
            return self._single(self._lacks_gpu)
        return self._wide() if self._gpus else self._long()

    def _long_rows(self, start: list[str], rest: Iterator[str], layout: Layout) -> Rows:
        try:
            return Rows(chain(start, rest), COLUMNS, layout)
        except TableRefused as error:
            if error.rule.startswith("column gpu is missing"):
                self._lacks_gpu = error
                self._notes.append("No column names the GPUs, so each host counts as one GPU.")
                return Rows(chain(start, rest), _WITHOUT_GPU, layout)
            if not error.rule.startswith("column value is missing"):
                raise
            remedy = layout.remedy("gpu=*", "gpu=PREFIX*")
            rule = f"{error.rule}. If each GPU has a column, {remedy}"
            raise TableRefused(rule, row=error.row) from None

    def _single(self, refusal: TableRefused) -> Iterator[tuple[int, int, int | None, str]]:
        """Read the log of one GPU. Two rows of one moment show that it is of several."""
        rows = self._rows
        parse = _Values(rows.unit_of("value", _WHOLES), rows.place("value").name).parse
        last_times: dict[str, int] = {}
        for row, at_us, (_, _, busy, host) in self.timed:
            identity = host.strip() or "GPU"
            if identity in last_times and at_us - last_times[identity] < _SAME_MOMENT_US:
                raise refusal
            last_times[identity] = at_us
            yield row, (at_us + 500) // 1_000, parse(busy, row), identity

    def _long(self) -> Iterator[tuple[int, int, int | None, str]]:
        rows = self._rows
        parse = _Values(rows.unit_of("value", _WHOLES), rows.place("value").name).parse
        is_unique = rows.place("gpu").is_named(_UNIQUE_NAMES)
        has_host = "host" in rows.layout.columns or not is_unique
        has_index = is_unique and "index" in rows
        is_absent = cache(lambda gpu: is_placeholder(gpu) or (has_index and not gpu.strip("0")))
        for row, at_us, (_, _, busy, gpu, host, index) in self.timed:
            busy_bps = parse(busy, row)
            identity = gpu.strip()
            needs_host = has_host
            if busy_bps is not None and is_absent(identity):
                # A GPU without a serial number is known by its host and index.
                identity = index.strip()
                needs_host = True
                if gpu.strip() and is_placeholder(identity):
                    rule = f"names no GPU: {rows.layout.remedy('gpu=NAME')}"
                    raise bad_cell(rows.place("gpu").name, gpu, row, rule)
            if needs_host and host and identity:
                identity = f"{host.strip()}/{identity}"
            yield row, (at_us + 500) // 1_000, busy_bps, identity

    def _wide(self) -> Iterator[tuple[int, int, int | None, str]]:
        for row, at_us, (_, _, *cells) in self.timed:
            unread = iter(cells)
            for identity, columns in self._gpus:
                found = [values.parse(next(unread), row) for values in columns]
                busy_bps = max((bps for bps in found if bps is not None), default=None)
                yield row, (at_us + 500) // 1_000, busy_bps, identity

    def _select_gpus(self) -> None:
        others = self._rows.other_columns()
        pattern = self._pattern.casefold()
        names = {i: name for i, name in others.items() if fnmatchcase(name.casefold(), pattern)}
        if not names:
            raise TableRefused(f"no column besides the time matches {shown(self._pattern)}")
        measured = gpu_columns.without_derived(names)
        self._rows.left_out["Columns derived from others"] = len(names) - len(measured)
        measured = self._without_other_metrics(measured)
        counts = Counter(name for name in measured.values() if not gpu_columns.unique_name(name))
        name, count = next(iter(counts.most_common(1)), ("", 0))
        if count > 1:
            raise TableRefused(
                f"{count} columns are called {shown(name)}: give each GPU its own name, for"
                " example with its host"
            )
        unit = self._unit
        if unit not in _WHOLES:
            raise TableRefused(f"the GPUs' unit is {shown(unit)}, expected % or ratio", value=unit)
        known: dict[int, dict[str, int | None]] = {whole: {} for whole in _WHOLES.values()}

        def values_of(name: str) -> _Values:
            whole = 1 if gpu_columns.is_ratio(name) else _WHOLES[unit]
            return _Values(whole, name, known[whole])

        for identity, indexes in gpu_columns.by_gpu(measured).items():
            self._gpus.append((identity, [values_of(measured[index]) for index in indexes]))
            self._rows.select(indexes)

    def _without_other_metrics(self, names: Mapping[int, str]) -> dict[int, str]:
        kept = gpu_columns.without_other_metrics(names)
        dropped = [shown(name) for index, name in names.items() if index not in kept]
        listed = ", ".join(dropped[:_SHOWN_COLUMNS])
        if not kept:
            raise TableRefused(f"no column is a GPU's utilisation: {listed} hold something else")
        if dropped:
            self._notes.append(f"Columns that are no GPU: {len(dropped):,}, such as {listed}.")
        return kept


def _pattern_and_unit(given: str) -> tuple[str, str]:
    """Split a column pattern from its unit: `GPU* (ratio)` gives `("GPU*", "ratio")`."""
    pattern, _, unit = given.partition(" (")
    return pattern, unit.removesuffix(")").casefold()


def _wide_layout(start: list[str], layout: Layout) -> Layout | None:
    """Detect a table with one column per GPU, as from Grafana. Return its layout, or else None."""
    columns = dict(layout.columns)
    gpu = columns.pop("gpu", None)
    wide = replace(layout, columns=columns)
    if gpu is not None:
        return wide if "*" in gpu else None
    try:
        others = Rows(start, [_TIME, DATE], wide).other_columns()
    except TableRefused:
        return None
    names = gpu_columns.without_other_metrics(gpu_columns.without_derived(others)).values()
    is_wide = all(map(gpu_columns.is_gpu_name, names))
    return wide if names and is_wide else None


class _Values:
    """Parses utilisation cells into basis points. `whole` is the value that means fully busy."""

    def __init__(self, whole: int, name: str, known: dict[str, int | None] | None = None) -> None:
        self._whole = whole
        self._name = name
        self._known = {} if known is None else known

    def parse(self, text: str, row: int) -> int | None:
        """Parse a cell; None if it has no reading."""
        if text in self._known:
            return self._known[text]
        number = self._parse(text.strip(), row)
        if len(self._known) >= _CACHED_NUMBERS:
            self._known.clear()
        self._known[text] = number
        return number

    def _parse(self, text: str, row: int) -> int | None:
        if has_no_reading(text):
            return None
        whole = 100 if text.endswith("%") else self._whole
        exact = plain_number(text.removesuffix("%"))
        if exact is None:
            raise bad_cell(self._name, text, row, "is not a number")
        # Rounded first: exporters write 100.00000000000001.
        bps = int((exact * BPS / whole).to_integral_value()) if abs(exact) <= BPS else -1
        if not 0 <= bps <= BPS:
            raise bad_cell(self._name, text, row, f"is outside 0 to {whole}", [0, whole])
        return bps
