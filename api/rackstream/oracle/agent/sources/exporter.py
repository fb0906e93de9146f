"""Reads GPUs by requesting metrics from Prometheus exporters and parsing the responses."""

import asyncio
import socket
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from decimal import Decimal
from math import isfinite
from typing import NamedTuple

import httpx
from prometheus_client.parser import text_string_to_metric_families

from rackstream.base.http.limited import AsyncLimitedClient, at_most
from rackstream.domain.errors import ConfigurationError, SourceUnavailable, reason_of
from rackstream.oracle.agent.sources.meter import ONE_OFF_SECONDS, Reading, Readings
from rackstream.oracle.recordings.gpu_metrics import ALIASES, BUSY, metric_named, names_of, unit_of

MAX_BYTES = 16 * 1024 * 1024

STALE_SECONDS = 300.0
"""A GPU counts as unreadable if its reading has been repeated for this long. An exporter repeats
its last values for ever if the driver hangs."""

POD_LABELS = ("pod", "pod_name")

_SHOWN_CHARS = 300
_MAX_POD_SUM = 10_000
"""Larger numbers stand for "no value"."""


class Metric(NamedTuple):
    """One parsed line of an exporter's metrics, with its value converted to an integer unit.
    `is_alias` says whether the line has another version's name for the metric."""

    name: str
    labels: Mapping[str, str]
    value: int
    is_alias: bool = False


def metrics_in(text: str, names: Collection[str]) -> tuple[list[Metric], list[str]]:
    """Parse the metrics with these names. Returns the metrics and a message per invalid line."""
    metrics: list[Metric] = []
    invalid: list[str] = []
    wanted = set(names_of(names))
    for line in text.split("\n"):
        name = line.partition("{")[0]
        if name not in wanted:
            continue
        try:
            # Each line is parsed by itself, so that an invalid one does not affect the others.
            ((sample,),) = (family.samples for family in text_string_to_metric_families(line))
        except ValueError, KeyError, IndexError:
            sample = None
        metric = None if sample is None else convert(name, sample.labels, sample.value)
        if metric is not None:
            metrics.append(metric)
        elif sample is None or not _is_sum_of_pod(name, sample.labels, sample.value):
            invalid.append(f"invalid metric: {line[:_SHOWN_CHARS]}")
    return metrics, invalid


def _is_sum_of_pod(name: str, labels: Mapping[str, str], value: float) -> bool:
    """On a shared GPU, a pod's utilisation is a sum over its processes, and can exceed 100 %."""
    has_pod = any(map(labels.get, POD_LABELS))
    return metric_named(name) == BUSY and has_pod and 1 < value < _MAX_POD_SUM


def convert(name: str, labels: Mapping[str, str], value: float) -> Metric | None:
    """Convert a value to whole units. None if it is not a number or out of range."""
    if not isfinite(value) or value < 0:
        return None
    unit = unit_of(name, [value])
    number = int(Decimal(repr(value)) * unit.scale)
    if number > unit.highest:
        return None
    return Metric(metric_named(name), labels, number, is_alias=name in ALIASES)


Resolve = Callable[[str], Awaitable[Sequence[str]]]


async def addresses_of(host: str) -> Sequence[str]:
    """Resolve a host to its IP addresses, either all IPv4 or all IPv6. Raises OSError."""
    found = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
    return sorted({str(address[0]) for family, *_, address in found if family == found[0][0]})


class ExporterMeter:
    """Reads GPUs from all exporters at `urls`. A failing exporter does not affect the others.

    A host name can have several IP addresses, as a headless Kubernetes service does. Each address
    is then read as a separate exporter. Requests to these addresses never use a proxy, because
    `no_proxy` lists host names and could not exempt them.
    """

    poll_ms = 10_000

    def __init__(
        self,
        urls: Sequence[str],
        parse: Callable[[str], Readings],
        client: httpx.AsyncClient | None = None,
        resolve: Resolve = addresses_of,
        stale_seconds: float = STALE_SECONDS,
        *,
        deadline_seconds: float = ONE_OFF_SECONDS,
    ) -> None:
        """Create the meter. Raises ConfigurationError if a URL is invalid.

        `parse` reads an exporter's text, and raises SourceUnavailable if the text has no GPU.
        """
        try:
            self._urls = [httpx.URL(url) for url in urls]
        except httpx.InvalidURL as error:
            raise ConfigurationError(f"the URL of an exporter is invalid: {error}") from None
        self.deadline_seconds = deadline_seconds
        self._parse = parse
        self._client = client or AsyncLimitedClient(timeout=None)
        self._direct_client = client or AsyncLimitedClient(
            timeout=None, mounts={"http://": None, "https://": None}
        )
        self._resolve = resolve
        self._stale_seconds = stale_seconds
        # By GPU: its values, and the time since when the exporter shows them.
        self._first_shown: dict[str, tuple[Reading, float]] = {}

    async def read(self) -> Readings:
        answers = await self._read_all()
        stale = {gpu.uuid for gpu in answers.gpus if self._is_stale(gpu)}
        gpus = tuple(gpu for gpu in answers.gpus if gpu.uuid not in stale)
        reasons = (f"GPU {uuid}: the exporter's values do not change" for uuid in sorted(stale))
        missing = (*answers.missing, *reasons)
        if not gpus:
            raise SourceUnavailable("; ".join(missing))
        return Readings(gpus, missing)

    async def release(self) -> None:
        """Do nothing. This process holds no GPU handles: only the exporters do."""

    async def close(self) -> None:
        await self._client.aclose()
        await self._direct_client.aclose()

    def _is_stale(self, gpu: Reading) -> bool:
        now = time.monotonic()
        earlier, since = self._first_shown.get(gpu.uuid, (None, now))
        if not gpu.repeats(earlier):
            self._first_shown[gpu.uuid] = gpu, now
            return False
        return now - since >= self._stale_seconds

    async def _read_all(self) -> Readings:
        return await _together(map(self._read_host, self._urls))

    async def _read_host(self, url: httpx.URL) -> Readings:
        # The name server and the exporter share one deadline, because all other GPUs wait too.
        until = asyncio.get_running_loop().time() + self.deadline_seconds
        try:
            async with asyncio.timeout_at(until):
                addresses = await self._resolve(url.host)
        except OSError as error:
            return Readings((), (f"{url} cannot be reached: {reason_of(error)}",))
        if len(addresses) < 2:
            return await self._read_one(url, until)
        return await _together(self._read_one(url, until, address) for address in addresses)

    async def _read_one(self, url: httpx.URL, until: float, address: str | None = None) -> Readings:
        """Read one exporter's GPUs. On failure, return no readings and an error message."""
        shown = str(url) if address is None else f"{url} at {address}"
        client = self._client if address is None else self._direct_client
        request = client.build_request("GET", url, extensions=at_most(MAX_BYTES))
        if address is not None:
            # The request, with its Host header, goes to this address; TLS expects the host's name.
            request.url = url.copy_with(host=address)
            request.extensions["sni_hostname"] = url.host
        try:
            async with asyncio.timeout_at(until):
                answer = await client.send(request)
        except (httpx.HTTPError, TimeoutError) as error:
            return Readings((), (f"{shown} {self._failure(error)}",))
        if answer.status_code != httpx.codes.OK:
            return Readings((), (f"{shown} answered with HTTP status {answer.status_code}",))
        try:
            return self._parse(answer.text)
        except SourceUnavailable as error:
            return Readings((), (f"{shown}: {error.message}",))

    def _failure(self, error: Exception) -> str:
        if isinstance(error, TimeoutError):
            return f"did not answer within {self.deadline_seconds:.3g} s"
        return f"cannot be reached: {reason_of(error)}"


async def _together(readings: Iterable[Awaitable[Readings]]) -> Readings:
    """Merge the exporters' readings. A GPU that two exporters show counts once."""
    parts = await asyncio.gather(*readings)
    gpus = {gpu.uuid: gpu for part in reversed(parts) for gpu in part.gpus}
    missing = tuple(message for part in parts for message in part.missing)
    return Readings(tuple(gpus[uuid] for uuid in sorted(gpus)), missing)
