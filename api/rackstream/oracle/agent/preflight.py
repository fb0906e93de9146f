"""`rackstream agent check`: finds problems that would make reporters ignore an agent's samples.

It reads the GPUs, and asks each reporter which GPUs are registered. It neither signs nor
stores anything.
"""

from collections.abc import AsyncIterator, Iterable, Iterator, Set
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from typing import Final

import httpx

from rackstream.base.clock import SystemClock
from rackstream.base.settings import AgentSettings, ClockKind
from rackstream.domain.errors import InvalidInput, reason_of
from rackstream.domain.redaction import host_of
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import UINT32_MAX, Address, ClusterId, Epoch
from rackstream.kit.service.preflight.findings import Finding, bad, good, noted
from rackstream.oracle.agent.gpu_check import check_gpus
from rackstream.oracle.agent.sender import read_answer
from rackstream.oracle.agent.sources.meter import Meter
from rackstream.oracle.agent.unregistered_gpus import request_gpus

_MAX_CLOCK_ERROR_SECONDS: Final = 60


@dataclass(frozen=True, slots=True)
class Setup:
    """The agent to check. `agent` signs the samples. `meter` is None if it reads no GPU itself."""

    settings: AgentSettings
    agent: Address
    meter: Meter | None


async def examine(setup: Setup, http: httpx.AsyncClient) -> AsyncIterator[Finding]:
    """Run all checks, and yield the findings in the order in which they should be fixed."""
    yield good("key", f"the agent signs as {setup.agent}")
    sampled: frozenset[str] | None = None
    if setup.settings.source == "push":
        sampled = frozenset(setup.settings.gpus)
        yield noted("gpus", "posted readings are not checked; the agent's /readyz shows them")
    elif setup.meter is None:
        yield noted("gpus", "the source is a recording; its GPUs are not checked")
    else:
        sampled, findings = await check_gpus(setup.meter, setup.settings)
        for finding in findings:
            yield finding
    if not setup.settings.reporters:
        yield bad("reporters", "none is known: check PLATFORM_URL and RPC_URL")
    for url in setup.settings.reporters:
        async for finding in _registration(setup, sampled, url, http):
            yield finding


async def _registration(
    setup: Setup, sampled: Set[str] | None, url: str, http: httpx.AsyncClient
) -> AsyncIterator[Finding]:
    """Compare the GPUs that are sampled with those that a reporter has registered."""
    host = host_of(url)
    cluster_id = ClusterId(setup.settings.cluster_id)
    try:
        answer = await request_gpus(http, url, cluster_id, setup.agent)
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        yield bad("reporter", f"{host} cannot be reached: {reason_of(error)}")
        return
    for finding in _clock(setup.settings, host, answer):
        yield finding
    if answer.status_code != httpx.codes.OK:
        # A reporter answers 503 until it is ready. The agent keeps its samples meanwhile.
        is_early = answer.status_code == httpx.codes.SERVICE_UNAVAILABLE
        reason = read_answer(answer.status_code, answer.content).reason
        text = f"{host} answers with HTTP status {answer.status_code}: {reason}"
        yield noted("reporter", text) if is_early else bad("reporter", text)
        return
    try:
        gpus = GpuSet.from_manifest(answer.content)
    except InvalidInput as error:
        yield bad("reporter", f"{host} does not answer like a reporter: {error.message}")
        return

    newest = await _newest_gpus(setup, url, http)
    for finding in _compare(
        setup, sampled, host, gpus=gpus, newest=gpus if newest is None else newest
    ):
        yield finding


def _clock(settings: AgentSettings, host: str, answer: httpx.Response) -> Iterator[Finding]:
    """Compare this machine's clock with the `Date` of a reporter's answer."""
    try:
        ahead = SystemClock().now() - int(parsedate_to_datetime(answer.headers["date"]).timestamp())
    except KeyError, ValueError:
        return
    if abs(ahead) > _MAX_CLOCK_ERROR_SECONDS and settings.clock is not ClockKind.CHAIN:
        yield bad(
            "clock",
            f"{abs(ahead):,} s {'ahead of' if ahead > 0 else 'behind'} that of {host}, which then"
            " rejects samples: set this machine's clock (NTP)",
        )


async def _newest_gpus(setup: Setup, url: str, http: httpx.AsyncClient) -> GpuSet | None:
    """Ask for the agent's GPUs after any scheduled change; None if the reporter cannot tell."""
    cluster_id = ClusterId(setup.settings.cluster_id)
    try:
        answer = await request_gpus(http, url, cluster_id, setup.agent, Epoch(UINT32_MAX))
        return GpuSet.from_manifest(answer.raise_for_status().content)
    except httpx.HTTPError, InvalidInput:
        return None


def _compare(
    setup: Setup, sampled: Set[str] | None, host: str, *, gpus: GpuSet, newest: GpuSet
) -> Iterator[Finding]:
    now_ms = SystemClock().now_ms()
    registered = gpus.agent_gpus(setup.agent)
    current = [gpu for gpu in registered if gpu.in_service(now_ms, now_ms + 1)]
    in_force = {gpu.uuid for gpu in registered}
    scheduled = {gpu.uuid for gpu in newest.agent_gpus(setup.agent)}
    for uuids, verb in ((scheduled - in_force, "adds"), (in_force - scheduled, "removes")):
        if uuids:
            yield noted(
                "reporter",
                f"{host}: a scheduled change {verb} {_names(uuids)}. `rackstream cluster spec view"
                f" {gpus.cluster_id}` shows when",
            )
    if not current:
        if scheduled <= in_force:
            yield bad(
                "reporter",
                f"{host}: no GPU of cluster {gpus.cluster_id} is registered for {setup.agent}; have"
                " this machine's gpus.json registered, or use the key of the agent that it names",
            )
        return
    yield good("reporter", f"{host}: {len(current)} GPUs are registered for this agent")
    if sampled is None:
        return
    if unregistered := sampled - in_force - scheduled:
        yield bad(
            "reporter",
            f"{host}: GPUs that are not registered for this agent are left out:"
            f" {_names(unregistered)}",
        )
    if silent := ({gpu.uuid for gpu in current} & scheduled) - sampled:
        yield bad(
            "reporter",
            f"{host} expects samples of GPUs that are not read: {_names(silent)}. They count as"
            " down. Install them, and add them to RACKSTREAM_AGENT_GPUS if it is set",
        )
    interval_ms = min(gpu.sample_interval_ms for gpu in current)
    if (configured_ms := setup.settings.sample_interval_ms) > interval_ms:
        yield bad(
            "reporter",
            f"{host} expects a sample every {interval_ms} ms, not {configured_ms} ms: set"
            f" RACKSTREAM_AGENT_SAMPLE_INTERVAL_MS={interval_ms}",
        )


def _names(uuids: Iterable[str]) -> str:
    return ", ".join(sorted(uuids))
