"""Counts the tokens that vLLM has served, from its counters in Prometheus.

PromQL's `increase` extrapolates, and drops what was served while nothing was scraped. So each
series' rises are added up here.
"""

from __future__ import annotations

from typing import Final

import httpx
import numpy as np

from rackstream.backtesting.steps import STEP_MS, WINDOW, read_steps
from rackstream.errors import NotFound
from rackstream.formatting import SECONDS_A_DAY
from rackstream.recordings.prometheus import Prometheus

INPUT: Final = "vllm:prompt_tokens_total"
OUTPUT: Final = "vllm:generation_tokens_total"

_DAY_MS: Final = SECONDS_A_DAY * 1_000


def tokens_by_day(
    http: httpx.Client, server: Prometheus, metric: str, period_ms: range
) -> list[int]:
    """Count each day's tokens. A series' first value is not counted, because it may be from before
    the period. Raises NotFound if there is no series."""
    query = f"last_over_time({server.select(metric)}{WINDOW})"
    last_values: dict[frozenset[tuple[str, str]], int] = {}
    days = []
    for start_ms in range(period_ms.start, period_ms.stop, _DAY_MS):
        steps = range(start_ms - STEP_MS, start_ms + _DAY_MS, STEP_MS)
        total = 0
        for labels, values in read_steps(http, server, query, steps):
            counts = values[~np.isnan(values)].astype(np.int64)
            if not len(counts):
                continue
            series = frozenset(labels.items())
            rises = np.diff(counts, prepend=last_values.get(series, counts[0]))
            # A counter falls only when its server has restarted.
            total += int(np.where(rises < 0, counts, rises).sum())
            last_values[series] = counts[-1]
        days.append(total)
    if not last_values:
        raise NotFound(f"{server.name} has no {server.select(metric)} in this period")
    return days
