"""Reads trace files (see `rackstream.base.tables`)."""

import json
from array import array
from collections.abc import Callable
from dataclasses import fields
from pathlib import Path
from typing import Final

from rackstream.base.tables.files import Observer, table_lines
from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.oracle.recordings import gpu_rows, prometheus_json, request_trace
from rackstream.oracle.recordings.gpu_trace import Trace, TraceSeries, read_trace
from rackstream.oracle.recordings.request_trace import LlmTrace, read_llm_trace
from rackstream.oracle.recordings.synthetic import self_made_llm_trace

PARSED_SUFFIX: Final = ".parsed-trace"


def load_trace(
    path: Path, layout: Layout = NO_LAYOUT, progress: Callable[[float], None] = lambda _: None
) -> Trace:
    """Read a GPU trace from a table. Raises TableRefused with the row and the violated rule."""
    if path.suffix == PARSED_SUFFIX:
        return _load_parsed(path)
    observer = Observer(progress=progress, check_size=prometheus_json.check_size)
    return read_trace(table_lines(path, gpu_rows.COLUMNS, layout, observer), path.name, layout)


def load_llm_trace(path: Path | None, layout: Layout = NO_LAYOUT) -> LlmTrace:
    """Read a request trace from a table; without `path`, return the synthetic one.

    Raises TableRefused with the row and the violated rule.
    """
    if path is None:
        return self_made_llm_trace()
    return read_llm_trace(table_lines(path, request_trace.COLUMNS, layout), path.name, layout)


def save_parsed(trace: Trace, folder: Path) -> Path:
    """Write a temporary file that `load_trace` reads much faster than the table. It is meant for
    this program's own subprocesses, so it is not validated again."""
    content = {field.name: getattr(trace, field.name) for field in fields(trace)}
    content["series"] = [
        (
            gpu.identity,
            gpu.at_ms.tobytes().hex(),
            gpu.busy_bps.tobytes().hex(),
            gpu.interval_ms,
            gpu.power_mw.tobytes().hex(),
        )
        for gpu in trace.series
    ]
    path = folder / f"gpus{PARSED_SUFFIX}"
    path.write_text(json.dumps(content), encoding="ascii")
    return path


def _load_parsed(path: Path) -> Trace:
    content = json.loads(path.read_bytes())
    series = tuple(
        TraceSeries(
            identity=identity,
            at_ms=array("q", bytes.fromhex(at_ms)),
            busy_bps=array("H", bytes.fromhex(busy_bps)),
            interval_ms=interval_ms,
            power_mw=array("i", bytes.fromhex(power_mw)),
        )
        for identity, at_ms, busy_bps, interval_ms, power_mw in content.pop("series")
    )
    texts = {name: tuple(content.pop(name)) for name in ("left_out", "doubts", "models")}
    return Trace(series=series, **(content | texts))
