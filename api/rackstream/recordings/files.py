"""Reads trace files (see `rackstream.tables`)."""

from __future__ import annotations

from pathlib import Path

from rackstream.recordings import gpu_rows, request_trace
from rackstream.recordings.gpu_trace import Trace, read_trace
from rackstream.recordings.request_trace import LlmTrace, read_llm_trace
from rackstream.recordings.synthetic import self_made_llm_trace
from rackstream.tables.files import table_lines
from rackstream.tables.layout import NO_LAYOUT, Layout


def load_trace(path: Path, layout: Layout = NO_LAYOUT) -> Trace:
    """Read a GPU trace from a table. Raises TableRefused with the row and the violated rule."""
    return read_trace(table_lines(path, gpu_rows.COLUMNS, layout), path.name, layout)


def load_llm_trace(path: Path | None, layout: Layout = NO_LAYOUT) -> LlmTrace:
    """Read a request trace from a table; without `path`, return the synthetic one.

    Raises TableRefused with the row and the violated rule.
    """
    if path is None:
        return self_made_llm_trace()
    return read_llm_trace(table_lines(path, request_trace.COLUMNS, layout), path.name, layout)
