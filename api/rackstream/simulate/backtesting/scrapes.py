"""Reads the raw scrapes of a Prometheus as arrays, in requests that the server can bear."""

import re
import time
from array import array
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from email.utils import parsedate_to_datetime
from operator import itemgetter
from typing import Final, NamedTuple

import httpx
import numpy as np

from rackstream.base.tables.garbage_collection import without_garbage_collection
from rackstream.domain.errors import SourceUnavailable, reason_of
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.oracle.recordings.prometheus import (
    ExactNameNeeded,
    Prometheus,
    QueryTooLarge,
    Series,
)
from rackstream.simulate.backtesting.history import Flags, Floats, Integers

_ATTEMPTS: Final = 3
_MAX_PAUSE_SECONDS: Final = 60
_MINUTE_MS: Final = 60_000

_REQUEST_GPU_MINUTES: Final = 60_000
"""A request covers an hour of 1,000 GPUs, or more time of fewer. That bounds the memory."""


class Scrapes(NamedTuple):
    """One series, in the order of time."""

    labels: Mapping[str, str]
    at_ms: Integers
    values: Floats

    @classmethod
    def joined(cls, parts: list[Scrapes]) -> Scrapes:
        """Join one or more series under the labels of the first."""
        at_ms = np.concatenate([part.at_ms for part in parts])
        values = np.concatenate([part.values for part in parts])
        order = at_ms.argsort(kind="stable")
        return cls(parts[0].labels, at_ms[order], values[order])

    def where(self, chosen: Flags | slice) -> Scrapes:
        return Scrapes(self.labels, self.at_ms[chosen], self.values[chosen])


class _Points:
    """Collects one series from consecutive answers. With many GPUs, an answer has only a few points
    of each series, so NumPy gets them all at once."""

    def __init__(self) -> None:
        self._seconds = array("d")
        self._values = array("d")
        self._counts: list[int] = []
        self._spans_ms: list[tuple[int, int]] = []

    def add(self, series: Series, span_ms: range) -> None:
        self._seconds.extend(map(itemgetter(0), series.points))
        self._values.extend(map(float, map(itemgetter(1), series.points)))
        self._counts.append(len(series.points))
        self._spans_ms.append((span_ms.start, span_ms.stop))

    def valid(self, labels: Mapping[str, str]) -> Scrapes:
        at_ms = np.rint(np.asarray(self._seconds) * 1_000).astype(np.int64)
        values = np.asarray(self._values)
        starts_ms, ends_ms = np.repeat(self._spans_ms, self._counts, axis=0).T
        # Prometheus 2 includes a window's start, and Prometheus 3 does not.
        is_inside = (at_ms > starts_ms) & (at_ms <= ends_ms)
        is_valid = is_inside & np.isfinite(values) & (values >= 0)
        return Scrapes.joined([Scrapes(labels, at_ms, values).where(is_valid)])


class ScrapeReader:
    """Queries a server. Periods are in Unix milliseconds. Methods raise SourceUnavailable."""

    def __init__(self, http: httpx.Client, server: Prometheus, gpu_count: int) -> None:
        self.server = server
        self._http = http
        self._request_minutes = max(_REQUEST_GPU_MINUTES // gpu_count, 1)
        # All of the server's metrics, once it has refused a pattern for their names.
        self._names: list[str] | None = None

    @without_garbage_collection()
    def read(self, period_ms: range, name_pattern: str, *matchers: str) -> list[Scrapes]:
        """Read the matching series, without values that are negative or no number."""
        server = self.server
        if self._names is None:
            try:
                return self._read(period_ms, server.select_any(name_pattern, *matchers))
            except ExactNameNeeded:
                self._names = server.data_in(self._get("label/__name__/values")) or []
        names = filter(re.compile(name_pattern).fullmatch, self._names)
        selectors = (server.select(name, *matchers) for name in names)
        return [series for selector in selectors for series in self._read(period_ms, selector)]

    def _read(self, period_ms: range, selector: str) -> list[Scrapes]:
        found: defaultdict[frozenset[tuple[str, str]], _Points] = defaultdict(_Points)
        for span_ms, series in self.query(period_ms, lambda window: selector + window):
            found[frozenset(series.labels.items())].add(series, span_ms)
        joined = (points.valid(dict(labels)) for labels, points in found.items())
        return [scrapes for scrapes in joined if len(scrapes.at_ms)]

    def query(
        self, period_ms: range, promql: Callable[[str], str]
    ) -> Iterator[tuple[range, Series]]:
        """Query each part of a period. `promql` writes the query for a window such as `[60s]`."""
        start_ms = period_ms.start
        while start_ms < period_ms.stop:
            minutes = min(self._request_minutes, -((start_ms - period_ms.stop) // _MINUTE_MS))
            end_ms = start_ms + minutes * _MINUTE_MS
            answer = self._get("query", query=promql(f"[{minutes}m]"), time=str(end_ms / 1_000))
            try:
                found = self.server.series_in(answer)
            except QueryTooLarge:
                if minutes == 1:
                    raise
                self._request_minutes = minutes // 2
                continue
            for series in found:
                yield range(start_ms, end_ms), series
            start_ms = end_ms

    def retained(self, period_ms: range) -> range:
        """Leave out the first hours of a period if the server holds no data at all for them."""

        def has_begun(hour_ms: int) -> bool:
            # An outage of Prometheus at the period's start is told from retention by older data.
            since = max(period_ms.start - len(period_ms), 0) // 1_000
            answer = self._get("labels", start=since, end=(hour_ms + _MINUTE_MS) // 1_000)
            return bool(self.server.data_in(answer))

        hours = period_ms[::EPOCH_MS]
        # Some proxies allow only queries. The whole period is then read, and its gap is named.
        with suppress(SourceUnavailable):
            if not has_begun(hours[0]) and has_begun(hours[-1]):
                return range(hours[bisect_left(hours, True, key=has_begun)], period_ms.stop)
        return period_ms

    def _get(self, endpoint: str, **parameters: str | int) -> httpx.Response:
        """Send a request, and repeat it after a passing fault: a month needs hundreds."""
        request = self.server.request(endpoint, **parameters)
        for attempt in range(1, _ATTEMPTS):
            pause = attempt / 2
            with suppress(httpx.HTTPError):
                answer = self._http.get(**request)
                is_limited = answer.status_code == httpx.codes.TOO_MANY_REQUESTS
                pause = max(pause, _retry_after_seconds(answer))
                if not (answer.is_server_error or is_limited) or pause > _MAX_PAUSE_SECONDS:
                    return answer
            time.sleep(pause)
        try:
            return self._http.get(**request)
        except httpx.HTTPError as error:
            reason = reason_of(error)
            raise SourceUnavailable(f"{self.server.name} cannot be reached: {reason}") from None


def _retry_after_seconds(answer: httpx.Response) -> float:
    """Read the header Retry-After, which has seconds or a date. 0 if there is none."""
    text: str = answer.headers.get("Retry-After", "")
    if text.isdecimal():
        return float(text)
    try:
        return parsedate_to_datetime(text).timestamp() - time.time()
    except ValueError:
        return 0
