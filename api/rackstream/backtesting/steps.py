"""Reads a Prometheus query as arrays, with one value for each five minutes."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

import httpx
import numpy as np
from numpy.typing import NDArray

from rackstream.errors import SourceUnavailable, reason_of
from rackstream.recordings.prometheus import Prometheus
from rackstream.types import MAX_SAMPLE_INTERVAL_MS

Floats = NDArray[np.float64]

STEP_MS: Final = MAX_SAMPLE_INTERVAL_MS
WINDOW: Final = f"[{STEP_MS // 1_000}s]"

_ATTEMPTS: Final = 3


def read_steps(
    http: httpx.Client, server: Prometheus, query: str, steps: range
) -> Iterator[tuple[Mapping[str, str], Floats]]:
    """Yield each series' labels, and its value for each step. `steps` has their starts, in Unix
    milliseconds. A missing or negative value is NaN. Raises SourceUnavailable.

    The query runs in each step's last millisecond. So `WINDOW` covers that step alone, whether a
    window includes its start (Prometheus 2) or not (Prometheus 3).
    """
    first_ms = steps[0] + STEP_MS - 1
    request = server.request(
        "query_range",
        query=query,
        start=f"{first_ms / 1_000:.3f}",
        end=f"{(steps[-1] + STEP_MS - 1) / 1_000:.3f}",
        step=STEP_MS // 1_000,
    )
    for labels, points in server.series_in(_get(http, server, request)):
        times, texts = zip(*points, strict=True)
        places = np.rint((np.array(times) * 1_000 - first_ms) / STEP_MS).astype(np.intp)
        found = np.array(texts, np.float64)
        # A query frontend may move the range to whole steps.
        is_valid = (places >= 0) & (places < len(steps)) & np.isfinite(found) & (found >= 0)
        values = np.full(len(steps), np.nan)
        values[places[is_valid]] = found[is_valid]
        yield labels, values


def _get(http: httpx.Client, server: Prometheus, request: Mapping[str, Any]) -> httpx.Response:
    """Send a request, and repeat it after a passing fault: a month needs about a hundred."""
    for attempt in range(1, _ATTEMPTS):
        with suppress(httpx.HTTPError):
            answer = http.get(**request)
            if not answer.is_server_error and answer.status_code != httpx.codes.TOO_MANY_REQUESTS:
                return answer
        time.sleep(attempt / 2)
    try:
        return http.get(**request)
    except httpx.HTTPError as error:
        raise SourceUnavailable(f"{server.name} cannot be reached: {reason_of(error)}") from None
