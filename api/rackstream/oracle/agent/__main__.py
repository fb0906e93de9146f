"""`rackstream agent`: the agent of one node or rack, configured by RACKSTREAM_AGENT_…

1. Read the settings, open the key and the outbox, and continue sampling where the outbox ends.
2. Write signed batches to the outbox, and send them from there to every reporter. In an attested
   cluster, also send the chips' proofs (`prover.py`).
3. On SIGTERM or SIGINT, store the collected samples and stop. Unsent batches are sent after the
   next start.
4. On SIGUSR1, let go of the GPUs for a while, so that the operator can reset them.

The exit status is 0 after a signal, 1 if a restart may help, and 2 for invalid settings or input.

There are two one-off subcommands. `rackstream agent manifest` writes the list of a cluster's GPUs
(`gpu_manifest.py`), and `rackstream agent check` looks for problems (`preflight.py`).
"""

import asyncio
import math
import shlex
import signal
import sys
import time
from argparse import Namespace
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

import httpx
import structlog

from rackstream.base.clock import Clock, SystemClock
from rackstream.base.concurrency import task_group
from rackstream.base.files.atomic import set_aside
from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.base.logs import log_as_json, redact_libraries
from rackstream.base.settings import AgentSettings, BillableKind, ClockKind, SourceKind, load
from rackstream.base.tables.layout import Layout
from rackstream.chain.clock import CACHE_SECONDS, ChainClock
from rackstream.domain.errors import ConfigurationError, InvalidInput, RackstreamError
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.types import Address, ClusterId
from rackstream.kit.service.command import exit_status, load_settings, service_parser
from rackstream.kit.service.preflight import findings
from rackstream.oracle.agent import gpu_list, gpu_manifest, preflight
from rackstream.oracle.agent.errors import OutboxDamaged, OutboxUnavailable
from rackstream.oracle.agent.health import serving_health
from rackstream.oracle.agent.meters import deadline_of, meter_of
from rackstream.oracle.agent.outbox import Outbox
from rackstream.oracle.agent.sampler import Sampler
from rackstream.oracle.agent.sender import Sender
from rackstream.oracle.agent.sources.amd import parse_amd
from rackstream.oracle.agent.sources.dcgm import parse_dcgm
from rackstream.oracle.agent.sources.energy import EnergyCounters
from rackstream.oracle.agent.sources.exporter import ExporterMeter
from rackstream.oracle.agent.sources.live import LiveSource
from rackstream.oracle.agent.sources.meter import ONE_OFF_SECONDS, Meter
from rackstream.oracle.agent.sources.nvml import NvmlMeter
from rackstream.oracle.agent.sources.posts import PostedGpu
from rackstream.oracle.agent.sources.prometheus import PrometheusMeter
from rackstream.oracle.agent.sources.push import PushSource
from rackstream.oracle.agent.sources.source import Source
from rackstream.oracle.agent.sources.trace import TraceSource
from rackstream.oracle.agent.unregistered_gpus import UnregisteredGpus
from rackstream.oracle.recordings.files import load_trace
from rackstream.oracle.recordings.prometheus import Prometheus
from rackstream.oracle.recordings.replay import PowerModel, Replay
from rackstream.oracle.recordings.synthetic import self_made_trace

if TYPE_CHECKING:
    from aiohttp.web import RouteDef

    from rackstream.chain.record.directory import Directory
    from rackstream.oracle.agent.prover import Prover

_log = structlog.get_logger("rackstream.agent")

_EXPORTED = (SourceKind.DCGM, SourceKind.AMD, SourceKind.PROMETHEUS)
_OUTBOX_PAUSE_SECONDS = 1.0


def main() -> int:
    parser = service_parser("agent", AgentSettings)
    commands = parser.add_subparsers(dest="command", title="commands", metavar="")
    gpu_manifest.add_arguments(
        commands.add_parser("manifest", help="write the list of a cluster's GPUs and exit")
    )
    commands.add_parser("check", help="check for problems that would invalidate the samples")
    arguments = parser.parse_args()
    if arguments.command == "manifest":
        return _write_manifest(arguments)
    if arguments.command == "check":
        return asyncio.run(_check())
    settings = load_settings(parser, AgentSettings)
    log_as_json()
    return exit_status(lambda: asyncio.run(_run_until_signal(settings)))


async def _check() -> int:
    redact_libraries()
    try:
        settings = load(AgentSettings)
        agent = settings.signer(settings.chain_id).address
        settings.push_token()
        can_read = not _is_recorded(settings) and settings.source is not SourceKind.PUSH
        deadline_seconds = max(deadline_of(settings), ONE_OFF_SECONDS)
        meter = meter_of(settings, deadline_seconds) if can_read else None
    except ConfigurationError as error:
        return findings.report_invalid_settings(error)
    except InvalidInput as error:
        return findings.report_invalid_settings(ConfigurationError(error.message))
    async with (
        AsyncLimitedClient(max_bytes=BULK_MAX_BYTES, timeout=settings.request_timeout_s) as http,
        _with_published_reporters(settings) as (settings, directory),
    ):
        if directory:
            with suppress(RackstreamError):
                await directory.refresh()
        return await findings.report(
            preflight.examine(preflight.Setup(settings, agent, meter), http)
        )


def _write_manifest(arguments: Namespace) -> int:
    redact_libraries()
    try:
        if arguments.list is not None:
            uuids = gpu_list.listed_in(arguments.list)
        else:
            uuids = asyncio.run(gpu_manifest.listed_by(_listing_meter(arguments)))
        print(gpu_manifest.write(arguments, uuids), file=sys.stderr)
    except RackstreamError as error:
        print(f"{error.code}: {error.message}", file=sys.stderr)
        return 2 if isinstance(error, ConfigurationError | InvalidInput) else 1
    return 0


def _listing_meter(arguments: Namespace) -> Meter:
    if arguments.prometheus is not None:
        server = Prometheus.with_token_file(
            arguments.prometheus, arguments.selector, arguments.token_file
        )
        return PrometheusMeter(server)
    if arguments.dcgm_url is not None:
        return ExporterMeter(arguments.dcgm_url.split(","), parse_dcgm)
    if arguments.amd_url is not None:
        return ExporterMeter(arguments.amd_url.split(","), parse_amd)
    # Imported here because only nodes with NVIDIA's driver need it.
    import pynvml

    return NvmlMeter(pynvml, with_pdi=arguments.attested)


async def _run_until_signal(settings: AgentSettings) -> int:
    work = asyncio.create_task(_run(settings))
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, work.cancel)
    with suppress(asyncio.CancelledError):
        await work
    _log.info("agent stopped")
    return 0


async def _run(settings: AgentSettings) -> None:
    signer = settings.signer(settings.chain_id)
    async with _with_published_reporters(settings) as (settings, directory):
        outbox = await _open_outbox(settings, signer.address)
        try:
            source = _source(settings, outbox)
            try:
                await _sample_and_send(
                    settings,
                    signer=signer,
                    outbox=outbox,
                    source=source,
                    routes=_routes(settings, source),
                    directory=directory,
                )
            finally:
                await source.close()
        finally:
            outbox.close()


@asynccontextmanager
async def _with_published_reporters(
    settings: AgentSettings,
) -> AsyncIterator[tuple[AgentSettings, Directory | None]]:
    """Yield the settings, with the platform's published reporters filled in if none are set. Also
    yield the `Directory` that listed those reporters, or None if it was not needed."""
    if settings.reporters or settings.rpc_url is None:
        yield settings, None
        return
    # Imported here because other agents need no contracts.
    from rackstream.chain.client import ChainClient
    from rackstream.chain.record.directory import Directory

    urls = map(str.strip, settings.rpc_url.split(","))
    client = ChainClient(*urls, chain_id=settings.chain_id)
    directory = Directory(client, settings.oracle, settings.platform_url)
    try:
        yield settings.model_copy(update={"reporters": directory.reporter_urls}), directory
    finally:
        await client.close()


async def _open_outbox(settings: AgentSettings, agent: Address) -> Outbox:
    """Open the outbox, and retry while the disk is full or failing. Set a damaged one aside.

    Raises ConfigurationError if the outbox is in use or belongs to another agent. Raises
    OutboxUnavailable after retrying for `settings.exit_after_s` seconds.
    """
    path = settings.data_dir / "outbox.sqlite"
    give_up_at = time.monotonic() + settings.exit_after_s
    tries = 0
    while True:
        try:
            return Outbox(
                path,
                agent=agent,
                cluster_id=ClusterId(settings.cluster_id),
                chain_id=settings.chain_id,
                oracle=settings.oracle,
                reporters=settings.reporters,
                first_sequence=settings.first_sequence,
            )
        except OutboxDamaged as error:
            kept = set_aside(path)
            _log.warning("unsent samples are lost", error=error.message, kept_as=str(kept))
        except OutboxUnavailable as error:
            if time.monotonic() >= give_up_at:
                raise
            tries += 1
            if tries & (tries - 1) == 0:
                _log.error("start is delayed", code=error.code, error=error.message, tries=tries)
        await asyncio.sleep(_OUTBOX_PAUSE_SECONDS)


async def _sample_and_send(
    settings: AgentSettings,
    *,
    signer: Signer,
    outbox: Outbox,
    source: Source,
    routes: list[RouteDef],
    directory: Directory | None,
) -> None:
    """Sample the GPUs and send batches until cancelled. Then store the remaining samples."""
    async with AsyncLimitedClient(
        max_bytes=BULK_MAX_BYTES, timeout=settings.request_timeout_s
    ) as client:
        cluster_id = ClusterId(settings.cluster_id)
        domain = agent_domain(settings.chain_id, settings.oracle)
        unregistered_gpus = UnregisteredGpus(
            outbox=outbox,
            client=client,
            reporters=settings.reporters,
            cluster_id=cluster_id,
            signer=signer,
            domain=domain,
        )
        prover = _prover(settings, signer, source, client) if settings.attested else None
        sender = Sender(
            outbox,
            client,
            settings.reporters,
            unregistered_gpus,
            retry_max_s=settings.retry_max_s,
            before_sending=prover.before_sending if prover else None,
        )
        sampler = Sampler(
            source=source,
            outbox=outbox,
            clock=_clock(settings),
            signer=signer,
            domain=domain,
            cluster_id=cluster_id,
            unregistered_gpus=unregistered_gpus,
            on_stored=sender.wake,
            max_batch_samples=settings.max_batch_samples,
            flush_ms=settings.flush_ms,
            poll_ms=settings.poll_ms,
            retention_ms=settings.retention_hours * EPOCH_MS,
            # A restart would not bring posted readings back.
            exit_after_seconds=math.inf if routes else settings.exit_after_s,
            # A restart would forget that an exporter is frozen, and count its GPUs as up again.
            exits_after_reading=settings.source not in _EXPORTED,
        )
        asyncio.get_running_loop().add_signal_handler(
            signal.SIGUSR1, sampler.release_gpus, settings.release_s
        )
        health = serving_health(
            settings.host,
            settings.port,
            agent=signer.address,
            sampler=sampler,
            outbox=outbox,
            reporters=settings.reporters,
            unproven=lambda: prover.alerts if prover else (),
            unmetered=source.alerts if isinstance(source, PushSource) else tuple,
            routes=routes,
        )
        async with health:
            _log.info(
                "agent started",
                agent=signer.address,
                cluster_id=cluster_id,
                chain_id=settings.chain_id,
                source=settings.source.value,
                energy_source=source.energy_source.label,
                reporters=list(settings.reporters),
                through_ms=outbox.through_ms,
            )
            try:
                async with task_group(RackstreamError) as tasks:
                    tasks.create_task(sampler.run())
                    tasks.create_task(sender.run())
                    if directory:
                        tasks.create_task(directory.follow(sender.update))
                    if prover:
                        tasks.create_task(prover.run())
            finally:
                try:
                    sampler.store_all()
                except OutboxUnavailable as error:
                    _log.error("samples lost when stopping", error=error.message)


def _prover(
    settings: AgentSettings, signer: Signer, source: Source, client: httpx.AsyncClient
) -> Prover:
    # Imported here because only attested clusters need the library for certificates.
    from rackstream.oracle.agent.collector import nvattest_collector, simulated_collector
    from rackstream.oracle.agent.prover import Prover

    return Prover(
        names=source.names,
        collector=(
            simulated_collector(settings.simulated_chips)
            if settings.simulated_chips
            else nvattest_collector(
                shlex.split(settings.attest_command), settings.attest_environment
            )
        ),
        client=client,
        reporters=settings.reporters,
        clock=_clock(settings),
        signer=signer,
        domain=agent_domain(settings.chain_id, settings.oracle),
        cluster_id=ClusterId(settings.cluster_id),
        folder=settings.data_dir / "proofs",
    )


def _clock(settings: AgentSettings) -> Clock:
    if settings.clock is ClockKind.CHAIN and settings.rpc_url is not None:
        # Every poll must see the newest time.
        cache_seconds = min(CACHE_SECONDS, settings.poll_ms / 2_000)
        return ChainClock(settings.rpc_url, settings.chain_id, cache_seconds=cache_seconds)
    return SystemClock()


def _routes(settings: AgentSettings, source: Source) -> list[RouteDef]:
    if not isinstance(source, PushSource):
        return []
    # Imported here because its web server takes a third of a second.
    from rackstream.oracle.agent.push_route import push_route

    return [push_route(source, _clock(settings), settings.push_token())]


def _source(settings: AgentSettings, outbox: Outbox) -> Source:
    if _is_recorded(settings):
        return _trace_source(settings, outbox.through_ms)
    if settings.source is SourceKind.PUSH:
        return _push_source(settings, outbox)
    return LiveSource(
        meter_of(settings, deadline_of(settings)),
        settings.sample_interval_ms,
        after_ms=outbox.through_ms,
        is_billable=settings.billable is BillableKind.BUSY,
        only=frozenset(settings.gpus),
        health_folder=settings.health_folder,
    )


def _push_source(settings: AgentSettings, outbox: Outbox) -> PushSource:
    # Holders pay for readings without `watts`, so the default idle power does not apply.
    idle_watts = settings.idle_watts if "idle_watts" in settings.model_fields_set else 0
    gpu = PostedGpu(settings.cluster_id, idle_watts, settings.peak_watts, settings.estimates_power)
    # Otherwise a later change to another source would bill the GPUs' own counters as one leap.
    EnergyCounters(settings.health_folder).restart(settings.gpus)
    return PushSource(
        dict.fromkeys(settings.gpus, gpu),
        settings.sample_interval_ms,
        stored_ms=lambda: outbox.through_ms or 0,
        folder=settings.health_folder,
        is_billable=settings.billable is BillableKind.BUSY,
    )


def _is_recorded(settings: AgentSettings) -> bool:
    return settings.source in (SourceKind.TRACE, SourceKind.SELF_MADE)


def _trace_source(settings: AgentSettings, after_ms: int | None) -> TraceSource:
    if settings.source is SourceKind.SELF_MADE:
        trace = self_made_trace()
    elif settings.trace is not None:
        layout = Layout.parse(settings.trace_layout, "RACKSTREAM_AGENT_TRACE_LAYOUT")
        trace = load_trace(settings.trace, layout)
    else:
        raise ConfigurationError("the source `trace` requires a file: set RACKSTREAM_AGENT_TRACE")
    # A generated trace has no time of its own.
    is_live = settings.source is SourceKind.SELF_MADE and settings.anchor_ms is None
    replay = Replay(
        trace,
        PowerModel(settings.idle_watts, settings.peak_watts),
        part=settings.partition,
        parts=settings.partitions,
        anchor_ms=settings.anchor_ms,
        is_repeated=settings.loop or is_live,
        is_billable=settings.billable is not BillableKind.NONE,
    )
    _log.info(
        "trace read",
        trace=trace.name,
        containers=len(replay.series),
        of_containers=len(trace.series),
        rows=trace.rows,
        repeated_rows=trace.repeated_rows,
        notes=[*trace.notes],
        left_out=len(trace.left_out),
        interval_ms=trace.interval_ms,
    )
    if settings.silent_until_ms > replay.start_ms:
        after_ms = max(after_ms or 0, settings.silent_until_ms)
    return TraceSource(replay, after_ms, starts_now=is_live)


if __name__ == "__main__":
    sys.exit(main())
