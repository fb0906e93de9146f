"""Reads GPU samples from a table that has either one sample per row or one column per GPU."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import cached_property
from itertools import chain, islice
from typing import Final

from rackstream.base.tables.columns import Column
from rackstream.base.tables.header import HEADER_ROWS, bad_cell, shown
from rackstream.base.tables.layout import Layout
from rackstream.base.tables.numbers import is_placeholder
from rackstream.base.tables.rows import Rows
from rackstream.base.tables.times import DATE, TIME_NAMES, TimedRows
from rackstream.domain.errors import TableRefused
from rackstream.oracle.recordings import gpu_columns, gpu_metrics
from rackstream.oracle.recordings.gpu_cells import MILLIWATTS, NO_POWER, BusyCells, parse_power
from rackstream.oracle.recordings.saved_logs import plain_table

_UNIQUE_NAMES: Final = ("container_ip", "uuid", "gpu uuid", "serial", "serial number")
"""The names of the columns that identify a GPU uniquely, even across hosts."""

_TIME: Final = Column("time", ("timestamp_anon", *TIME_NAMES))
_VALUE: Final = Column(
    "value",
    (
        "value",
        "utilization.gpu",
        gpu_metrics.BUSY,
        gpu_metrics.AMD_BUSY,
        "gpu utilization",
        "gpu utilisation",
        "gpu util",
        "gpu use",
        "gpu usage",
        "utilization",
        "utilisation",
        "util",
        "gfx_activity",
        "gfx",
        gpu_metrics.BUSY_RATIO,
    ),
)
_INDEX: Final = Column(
    "index", ("gpu", "gpu id", "gpu index", "pci.bus_id", "device", "index"), is_required=False
)
_GPU: Final = Column("gpu", (*_UNIQUE_NAMES, *_INDEX.names))
_HOST: Final = Column(
    "host", ("hostname", "host", "node", "machine", "instance"), is_required=False
)
_POWER: Final = Column(
    "power",
    (
        "power.draw",
        "power.draw.average",
        "power.draw.instant",
        "socket_power",
        "power_usage",
        *gpu_metrics.names_of(gpu_metrics.POWER_METRICS),
        "gpu power",
        "power",
        "watts",
    ),
    is_required=False,
)
_MODEL: Final = Column("model", ("modelName", "gpu model", "name"), is_required=False)
COLUMNS: Final = (_TIME, DATE, _VALUE, _GPU, _HOST, _INDEX, _POWER, _MODEL)

_WITHOUT_GPU: Final = (_TIME, DATE, _VALUE, _HOST, _POWER, _MODEL)
_SAME_MOMENT_US: Final = 400_000

_WHOLES: Final = {"": 100, "%": 100, "percent": 100, "pct": 100, "ratio": 1}
"""The utilisation value that means "fully busy", for each unit."""

_SHOWN_COLUMNS: Final = 4
_CACHED_NAMES: Final = 100_000
_BRAND: Final = re.compile(r"(?:NVIDIA|Tesla|GeForce|Quadro|AMD|Instinct) ")
_MAX_MODELS: Final = 8

GpuRow = tuple[int, int, int, int, str]
"""A row number, a time in milliseconds, the utilisation and power (see `gpu_cells`), and a GPU."""


class GpuRows:
    """Reads the table of a GPU trace.

    Attributes:
        models: The first GPU models that the table names.

    Raises:
        TableRefused: The table is invalid. The error names the row and the rule that it breaks.
    """

    def __init__(self, lines: Iterable[str], layout: Layout) -> None:
        self._notes: list[str] = []
        self.models: set[str] = set()
        self._shared_names: dict[str, int] = {}
        self._lacks_gpu: TableRefused | None = None
        rest = plain_table(lines, self._notes)
        start = list(islice(rest, HEADER_ROWS))
        wide_layout = _wide_layout(start, layout)
        self._gpus: list[tuple[str, list[BusyCells]]] = []
        self._pattern, self._unit = _pattern_and_unit(layout.columns.get("gpu", "*"))
        if wide_layout is None:
            self._rows = self._long_rows(start, rest, layout)
        else:
            self._rows = Rows(chain(start, rest), [_TIME, DATE], wide_layout)
            self._select_gpus()
        self._rows.skips_messages = True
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

    def __iter__(self) -> Iterator[GpuRow]:
        if self._lacks_gpu is not None:
            return self._single(self._lacks_gpu)
        return self._wide() if self._gpus else self._long()

    def _long_rows(self, start: list[str], rest: Iterator[str], layout: Layout) -> Rows:
        try:
            return Rows(chain(start, rest), COLUMNS, layout)
        except TableRefused as error:
            if error.missing_key == "gpu":
                self._lacks_gpu = error
                self._notes.append("No column names the GPUs, so each host counts as one GPU.")
                return Rows(chain(start, rest), _WITHOUT_GPU, layout)
            if error.missing_key != "value":
                raise
            remedy = layout.remedy("gpu=*", "gpu=PREFIX*")
            rule = f"{error.rule}. If each GPU has a column, {remedy}"
            raise TableRefused(rule, row=error.row) from None

    def _single(self, refusal: TableRefused) -> Iterator[GpuRow]:
        """Read the log of one GPU. Two rows of one moment show that it is of several."""
        parse = self._busy_cells().parse
        unit_mw = self._power_unit_mw()
        last_times: dict[str, int] = {}
        for row, at_us, (_, _, busy, host, power, model) in self.timed:
            self._add_model(model)
            identity = host.strip() or "GPU"
            if identity in last_times and at_us - last_times[identity] < _SAME_MOMENT_US:
                raise refusal
            last_times[identity] = at_us
            yield (
                row,
                (at_us + 500) // 1_000,
                parse(busy, row),
                parse_power(power, unit_mw),
                identity,
            )

    def _long(self) -> Iterator[GpuRow]:
        rows = self._rows
        parse = self._busy_cells().parse
        unit_mw = self._power_unit_mw()
        identities: dict[tuple[str, str, str], str] = {}
        for row, at_us, (_, _, busy, gpu, host, index, power, model) in self.timed:
            busy_bps = parse(busy, row)
            identity = identities.get((gpu, host, index))
            if identity is None:
                identity = self._identity(gpu, host, index)
                if identity is None and busy_bps >= 0:
                    rule = f"names no GPU: {rows.layout.remedy('gpu=NAME')}"
                    raise bad_cell(rows.place("gpu").name, gpu, row, rule)
                if identity and len(identities) < _CACHED_NAMES:
                    identities[gpu, host, index] = identity
                self._add_model(model)
            power_mw = parse_power(power, unit_mw) if power else NO_POWER
            yield row, (at_us + 500) // 1_000, busy_bps, power_mw, identity or ""

    def _busy_cells(self) -> BusyCells:
        """A column that the layout names is in percent, unless the layout gives its unit."""
        rows = self._rows
        place = rows.place("value")
        has_unit = place.unit or "value" in rows.layout.columns
        if has_unit or not place.is_named([gpu_metrics.BUSY_RATIO]):
            return BusyCells(rows.unit_of("value", _WHOLES), place.name)
        remedy = rows.layout.remedy(place.setting("value", "%"))
        return BusyCells(1, place.name, advice=f". If the values are in percent, {remedy}")

    def _identity(self, gpu: str, host: str, index: str) -> str | None:
        """Name a row's GPU. None if the row has only placeholders."""
        identity = gpu.strip()
        needs_host = "host" in self._rows.layout.columns or not self.has_unique_names
        has_index = self.has_unique_names and "index" in self._rows
        if is_placeholder(identity) or (has_index and not identity.strip("0")):
            # A GPU without a serial number is known by its host and index.
            identity = index.strip()
            needs_host = True
            if gpu.strip() and is_placeholder(identity):
                return None
        return f"{host.strip()}/{identity}" if needs_host and host and identity else identity

    @cached_property
    def has_unique_names(self) -> bool:
        """Whether the GPUs' names differ even between hosts."""
        return "gpu" in self._rows and self._rows.place("gpu").is_named(_UNIQUE_NAMES)

    def _power_unit_mw(self) -> int:
        """The milliwatts in one unit of the column of power. 0 if there is no usable column."""
        if "power" not in self._rows:
            return 0
        return MILLIWATTS.get(self._rows.place("power").unit.casefold(), 0)

    def _add_model(self, name: str) -> None:
        # A column `name` can also hold the names of jobs.
        if name not in self.models and len(self.models) < _MAX_MODELS and _BRAND.match(name):
            self.models.add(name)

    def _wide(self) -> Iterator[GpuRow]:
        filled: Counter[str] = Counter()
        overlapping: Counter[str] = Counter()
        for row, at_us, (_, _, *cells) in self.timed:
            unread = iter(cells)
            for identity, columns in self._gpus:
                found = [values.parse(next(unread), row) for values in columns]
                if identity in self._shared_names:
                    readings = sum(bps >= 0 for bps in found)
                    filled[identity] += readings > 0
                    overlapping[identity] += readings > 1
                yield row, (at_us + 500) // 1_000, max(found), NO_POWER, identity
        # One GPU's pods follow each other, but GPUs of different hosts have values at once.
        for name, count in self._shared_names.items():
            if 2 * overlapping[name] >= filled[name]:
                raise TableRefused(
                    f"{count} columns are called {shown(name)}: give each GPU its own name, for"
                    " example with its host"
                )
        if overlapping.total():
            self._notes.append(
                f"Columns of the same name count as one GPU. In {overlapping.total():,} cases"
                " several have a value, and the highest counts."
            )

    def _select_gpus(self) -> None:
        others = self._rows.other_columns()
        pattern = self._pattern.casefold()
        names = {i: name for i, name in others.items() if fnmatchcase(name.casefold(), pattern)}
        if not names:
            raise TableRefused(f"no GPU column matches the pattern {shown(self._pattern)}")
        measured = gpu_columns.without_derived(names)
        self._rows.left_out["Columns derived from others"] = len(names) - len(measured)
        measured = self._without_other_metrics(measured)
        counts = Counter(name for name in measured.values() if not gpu_columns.unique_name(name))
        self._shared_names = {name: count for name, count in counts.items() if count > 1}
        unit = self._unit
        if unit not in _WHOLES:
            raise TableRefused(
                f"the unit of GPU utilisation is {shown(unit)}, expected % or ratio", value=unit
            )
        known: dict[int, dict[str, int]] = {whole: {} for whole in _WHOLES.values()}

        def values_of(name: str) -> BusyCells:
            whole = 1 if gpu_columns.is_ratio(name) else _WHOLES[unit]
            return BusyCells(whole, name, known[whole])

        for identity, indexes in gpu_columns.by_gpu(measured).items():
            self._gpus.append((identity, [values_of(measured[index]) for index in indexes]))
            self._rows.select(indexes)

    def _without_other_metrics(self, names: Mapping[int, str]) -> dict[int, str]:
        kept = gpu_columns.without_other_metrics(names)
        dropped = [shown(name) for index, name in names.items() if index not in kept]
        listed = ", ".join(dropped[:_SHOWN_COLUMNS])
        if not kept:
            raise TableRefused(
                f"no column is a GPU's utilisation: the file has only other metrics ({listed})"
            )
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
