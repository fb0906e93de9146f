"""An hour of a site, from its signed batches to the report on chain."""

import asyncio
import gc
import statistics
import sys
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
import psycopg
from sqlalchemy import make_url

from rackstream.base.store.database import Database
from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.signing.codec import parse_digest, to_hex
from rackstream.domain.signing.merkle import verify_proof
from rackstream.kit.processes import Program
from rackstream.own.clusters import gpu_manifests
from rackstream.simulate.localnet import dev_accounts
from tests.bench.ingest.site import END_MS, MINUTE_MS, NODE_GPUS, START_MS, Hour, Site, prepare
from tests.bench.ingest.usage import cpu_seconds, peak_memory
from tests.support.deployments.chain_state import make_chain_state
from tests.support.measuring.reporting import CLUSTER, FIRST_EPOCH, ROOT, ReporterNetwork, opened

BULK = 250
"""Batches in a request."""

IN_FLIGHT = 32
"""Requests to a reporter at a time: those of eight relays. Others wait, and that time counts."""

PATIENCE_SECONDS = 900


@asynccontextmanager
async def running(
    site: Site, postgres: EmbeddedPostgres, folder: Path, reporters: int, live_from: int
) -> AsyncIterator[tuple[ReporterNetwork, list[Program], list[list[bytes]], float]]:
    """Reporters with default settings and the hour up to `live_from`, the later minutes, and the
    seconds that the manifest took. Of several reporters, the first proposer lags."""
    accounts = dev_accounts.REPORTERS[:reporters]
    stage = make_chain_state(folder, {CLUSTER: site.gpus}, reporters=accounts)
    async with opened(stage, postgres, _made(folder / "world")) as network:
        network.prepare_reporters(accounts)
        urls = [it.environment["RACKSTREAM_ORACLE_DATABASE_URL"] for it in network.reporters]
        for url in urls:
            database = Database(url)
            await database.migrate()
            await database.close()
        lagging = urls[FIRST_EPOCH % reporters] if reporters > 1 else None
        announce(site, "signing batches and writing blocks")
        minutes = prepare(Hour(site, stage.domain, urls, live_from, lagging))
        await network.move_to(START_MS // 1_000 + live_from * 60)
        programs = []
        for reporter in network.reporters:
            reporter.set(RACKSTREAM_ORACLE_POLL_MS=None, RACKSTREAM_ORACLE_PEER_TIMEOUT_S=None)
            # Not forked: such a process may not have children, and shares memory.
            command = [sys.executable, "-m", "rackstream.oracle"]
            name, log = reporter.account.name, reporter._log
            reporter._program = Program(
                name, command, reporter.environment, log, bool, directory=ROOT
            )
            reporter._program.launch()
            programs.append(reporter._program)
        await network.ready()
        announce(site, "submitting the manifest")
        started = time.monotonic()
        await asyncio.gather(
            *(
                asyncio.to_thread(gpu_manifests.submit, it.url, site.gpus)
                for it in network.reporters
            )
        )
        manifest_seconds = time.monotonic() - started
        sql(urls[0], "checkpoint")
        # A collection of the site's objects would stall the load for seconds.
        gc.freeze()
        announce(site, "sending batches")
        yield network, programs, minutes, manifest_seconds
    for url in urls:
        sql(postgres.url("postgres"), f"drop database {make_url(url).database} with (force)")


def announce(site: Site, step: str) -> None:
    print(f"{time.strftime('%T')} {len(site.gpus):,} GPUs: {step}", flush=True)


async def one_reporter(
    site: Site, postgres: EmbeddedPostgres, folder: Path, rate: float, row: dict
) -> None:
    """Fill a row of the results, step by step. The last five minutes arrive at `rate` batches a
    second."""
    async with running(site, postgres, folder, 1, 55) as (network, (program,), minutes, manifest):
        url = network.reporters[0].environment["RACKSTREAM_ORACLE_DATABASE_URL"]
        batches = sum(map(len, minutes))

        def cpu_since(before: Sequence[float] = (0, 0)) -> tuple[float, float]:
            """Of the reporter, and of the database."""
            return cpu_seconds(program.pid) - before[0], cpu_seconds(postgres.pid) - before[1]

        async def is_folded() -> bool:
            await asyncio.sleep(1)
            return not sql(url, "select exists (select from batches)")

        with peak_memory(program.pid) as peak:
            before, started = cpu_since(), time.monotonic()
            latencies, repeats = await send(network, minutes, rate)
            seconds, (reporter, database) = time.monotonic() - started, cpu_since(before)
            percentiles = statistics.quantiles(latencies, n=100, method="inclusive")
            row |= {
                "manifestSeconds": round(manifest, 1),
                "samplesSent": batches * NODE_GPUS,
                "batchesPerSecond": round(batches / seconds),
                "sendingSeconds": round(seconds, 1),
                "requestsRepeated": repeats,
                "ackMedianSeconds": round(percentiles[49], 3),
                "ackP99Seconds": round(percentiles[98], 3),
                "reporterMicrosecondsPerBatch": round(reporter / batches * 1e6),
                "databaseMicrosecondsPerBatch": round(database / batches * 1e6),
            }

            announce(site, "closing")
            before = cpu_since()
            seconds = await close(network, len(site.gpus))
            reporter, database = cpu_since(before)
            row |= {
                "closeCpuSeconds": round(reporter + database, 1),
                "closeDatabaseCpuSeconds": round(database, 1),
                "secondsToChain": round(seconds, 1),
                "peakMb": round(peak[0] / 1e6),
                "samplesStored": samples_since(url, END_MS - 5 * MINUTE_MS),
                "samplesClosed": samples_since(url, START_MS),
                "unfoldedMb": round(sql(url, "select pg_total_relation_size('batches')") / 1e6),
            }

            announce(site, "querying and folding")
            proof_seconds, metrics_seconds = await queries(network, site)
            row |= {
                "proofSeconds": round(proof_seconds, 3),
                "hourMetricsSeconds": round(metrics_seconds, 3),
            }
            before = cpu_since()
            await network.move_to(END_MS // 1_000 + 61)
            await network.until(is_folded, "the last five minutes folded", PATIENCE_SECONDS)
            fold_seconds = sum(cpu_since(before))
        tables = "unnest(array['blocks', 'closed_shards', 'epoch_sums', 'agents']) name"
        size = sql(url, f"select sum(pg_total_relation_size(name::regclass)) from {tables}")
        row |= {
            "foldCpuSecondsFor5Minutes": round(fold_seconds, 1),
            "foldCpuSecondsPerHourExtrapolated": round(12 * fold_seconds, 1),
            "peakMb": round(peak[0] / 1e6),
            "bytesPerSample": round(float(size / samples_since(url, 0)), 1),
        }


def samples_since(url: str, at_ms: int) -> int:
    """In blocks from this time on, and in unfolded batches."""
    counted = (
        "select (select coalesce(sum(sample_count), 0) from blocks where first_at_ms >= %(at)s)"
        " + (select coalesce(sum(sample_count), 0) from batches)"
    )
    return int(sql(url, counted, at=at_ms))


async def four_reporters(site: Site, postgres: EmbeddedPostgres, folder: Path, rate: float) -> dict:
    """The first proposer has missed a tenth of the batches."""
    async with running(site, postgres, folder, 4, 59) as (network, programs, minutes, _):
        await send(network, minutes, rate / 4)
        announce(site, "closing with four reporters")
        before = sum(cpu_seconds(process.pid) for process in (*programs, postgres))
        seconds = await close(network, len(site.gpus))
        after = sum(cpu_seconds(process.pid) for process in (*programs, postgres))
    return {
        "gpus": len(site.gpus),
        "secondsToChain": round(seconds, 1),
        "cpuSeconds": round(after - before, 1),
    }


async def send(network: ReporterNetwork, minutes: Sequence[Sequence[bytes]], rate: float):
    """Play the relays. Returns each request's time from when it was due until all its batches were
    acknowledged, and the number of repeated requests."""
    latencies, repeats = [], 0

    async def post(url: str, bodies: Sequence[bytes], due: float) -> None:
        nonlocal repeats
        while True:
            async with http.post(url + "/v1/samples/bulk", data=b"\n".join(bodies)) as answer:
                lines = await answer.read()
            if lines.count(b'{"status": 200') == len(bodies):
                latencies.append(time.monotonic() - due)
                return
            assert answer.status == 429 or b'"status": 503' in lines, lines[:500]
            repeats += 1
            await asyncio.sleep(1)

    timeout = aiohttp.ClientTimeout(total=PATIENCE_SECONDS)
    connector = aiohttp.TCPConnector(limit=0, limit_per_host=IN_FLIGHT)
    http = aiohttp.ClientSession(connector=connector, timeout=timeout)
    async with http, asyncio.TaskGroup() as requests:
        due = time.monotonic()
        for minute, bodies in enumerate(minutes, start=60 - len(minutes)):
            await network.move_to(START_MS // 1_000 + minute * 60 + 1)
            for at in range(0, len(bodies), BULK):
                await asyncio.sleep(due - time.monotonic())
                for reporter in network.reporters:
                    requests.create_task(post(reporter.url, bodies[at : at + BULK], due))
                due += len(bodies[at : at + BULK]) / rate
    return latencies, repeats


async def close(network: ReporterNetwork, gpus: int) -> float:
    """End the hour. Returns the seconds until its report is on chain, with all GPUs available."""
    started = time.monotonic()
    await network.move_to(END_MS // 1_000)

    async def is_reported() -> bool:
        await asyncio.sleep(0.2)
        # The chain's clock keeps up with real time, so rounds end as they would.
        await network.move_to(END_MS // 1_000 + int(time.monotonic() - started) // 10 * 10)
        return await network.oracle.next_epoch(CLUSTER) > FIRST_EPOCH

    await network.until(is_reported, "the report", PATIENCE_SECONDS)
    seconds = time.monotonic() - started
    assert (await network.reported(FIRST_EPOCH)).available_gpu_seconds == gpus * 3_600
    return seconds


async def queries(network: ReporterNetwork, site: Site) -> tuple[float, float]:
    """The median seconds of a verified proof, and of an hour's metrics in steps of five minutes."""
    reporter, path = network.reporters[0], f"/v1/clusters/{CLUSTER}"

    async def timed(path: str, **query: object) -> tuple[float, dict]:
        seconds = []
        for _ in range(5):
            started = time.monotonic()
            answer = await network.get(reporter, path, **query)
            seconds.append(time.monotonic() - started)
            assert answer.status_code == 200, answer.text
        return statistics.median(seconds), answer.json()

    async def is_indexed() -> bool:
        return (await network.get(reporter, f"{path}/reports/{FIRST_EPOCH}")).is_success

    await network.until(is_indexed, "the report indexed")
    gpu = to_hex(site.shards[site.probed_shard][0].gpu_ids[0])
    proof_seconds, report = await timed(f"{path}/reports/{FIRST_EPOCH}", gpu=gpu)
    assert len(report["samples"]) == 2
    for found in report["samples"]:
        root, leaf, *proof = (
            parse_digest(it, "hash")
            for it in (report["sampleRoot"], found["leaf"], *found["proof"])
        )
        assert verify_proof(root, leaf, proof)

    hour = {"from": START_MS // 1_000, "to": END_MS // 1_000, "step": 300}
    metrics_seconds, series = await timed(f"{path}/metrics", **hour)
    assert [point["availabilityBps"] for point in series["points"]] == [10_000] * 12
    return proof_seconds, metrics_seconds


def sql(url: str, statement: str, **values: object):
    """The first value of a statement's result, if it has one."""
    with psycopg.connect(url.replace("+psycopg", ""), autocommit=True) as connection:
        cursor = connection.execute(statement, values or None)
        return cursor.fetchone()[0] if cursor.description else None


def _made(folder: Path) -> Path:
    folder.mkdir()
    return folder
