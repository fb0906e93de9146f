"""A reporter archives to a real S3 server, and real Dask workers audit the files.

The tests share the processes and must run in order.
"""

import asyncio
import json
import signal
import subprocess
import sys
from dataclasses import replace

import psycopg
import pytest
import pytest_asyncio

from rackstream.chain import deployments
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ArchiveUnavailable
from rackstream.domain.formatting import utc
from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.oracle.archive.files import open_archive, shard_name
from rackstream.oracle.audit.checks.finding import Outcome
from rackstream.oracle.audit.checks.sample_source import SampleSource
from rackstream.oracle.audit.system_audit import SystemAudit
from tests.support.measuring.reporting import AGENTS, CLUSTER, FIRST_EPOCH, GPU_SETS, opened
from tests.support.servers.engines import KEYS, S3Server, dask_cluster

pytestmark = pytest.mark.asyncio(loop_scope="module")

GPU = GPU_SETS[CLUSTER].agent_gpus(AGENTS[0].address)[0].uuid
SHARD_FILE = shard_name(CLUSTER, FIRST_EPOCH, address_bytes(AGENTS[0].address)[0])
SUBJECT = f"cluster {CLUSTER}, report of {utc(epoch_start(FIRST_EPOCH))}"


@pytest.fixture(scope="module")
def s3(tmp_path_factory):
    server = S3Server(tmp_path_factory.mktemp("s3"))
    server.start()
    yield server
    server.kill()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(s3, chain_state, postgres, tmp_path_factory):
    """The first reporter has the archive."""
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("archive")) as network:
        network.prepare_reporters()
        network.reporters[0].set(
            RACKSTREAM_ORACLE_ARCHIVE=s3.url,
            RACKSTREAM_ORACLE_ARCHIVE_ACCESS_KEY=KEYS[0],
            RACKSTREAM_ORACLE_ARCHIVE_SECRET_KEY=KEYS[1],
        )
        for reporter in network.reporters:
            reporter.start()
        await network.ready()
        await network.give_manifests()
        await network.until(s3.is_ready, "the S3 server")
        yield network


@pytest.fixture(scope="module")
def deployment(chain_state):
    known = deployments.load(chain_state.deployments, LOCAL_CHAIN_ID)
    contracts = {name: replace(one, block=0) for name, one in known.contracts.items()}
    return replace(known, contracts=contracts)


@pytest.fixture(scope="module")
def dask(tmp_path_factory):
    with dask_cluster(tmp_path_factory.mktemp("dask")) as cluster:
        yield cluster


def query(network, statement):
    url = network.reporters[0].environment["RACKSTREAM_ORACLE_DATABASE_URL"]
    with psycopg.connect(url.replace("+psycopg", "")) as connection:
        return connection.execute(statement).fetchone()[0]


async def measure_and_report(network, epoch):
    await network.measure(epoch)
    await network.reported(epoch)


async def wait_until_archived(network, epoch):
    async def is_done():
        return query(network, f"select count(*) from histories where archived_until > {epoch}") == 2

    await network.until(is_done, f"epoch {epoch} in the archive")


async def first_hour_proof(network, reporter=0):
    path = f"/v1/clusters/{CLUSTER}/reports/{FIRST_EPOCH}"
    return (await network.get(network.reporters[reporter], path, gpu=GPU)).json()


async def audit_first_hour(network, deployment, s3, reporters=(), workers=None):
    """The finding about the first hour. The archive is read without keys."""
    source = SampleSource(None, reporters, archive=open_archive(s3.url))
    try:
        result = await SystemAudit(
            Platform(network.client, deployment), samples=source, workers=workers
        ).run()
    finally:
        await source.close()
    assert not result.of(Outcome.DIFFERS)
    return next(finding for finding in result.findings if finding.subject == SUBJECT)


async def test_archive__store_killed_during_an_upload__rows_stay_until_it_is_back(network, s3):
    """Each agent sends one batch per hour. Archived batches leave the database."""
    for epoch in (FIRST_EPOCH, FIRST_EPOCH + 1):
        await measure_and_report(network, epoch)
    s3.process.send_signal(signal.SIGSTOP)
    await measure_and_report(network, FIRST_EPOCH + 2)
    await network.until(s3.has_unread_request, "an upload")
    s3.kill()

    async def has_failed():
        metrics = (await network.get(network.reporters[0], "/metrics")).text
        return "rackstream_archive_failures_total 0.0" not in metrics

    await network.until(has_failed, "a failure")
    await measure_and_report(network, FIRST_EPOCH + 3)
    assert query(network, "select count(*) from batches") == 4 * len(AGENTS)
    s3.start()
    await wait_until_archived(network, FIRST_EPOCH + 1)
    # The second hour's batches reach into the 300 s before the third.
    assert query(network, "select count(*) from batches") == 3 * len(AGENTS)


async def test_reporter__hour_is_archived__answers_as_one_without_an_archive(network):
    """Only reporter 0 has an archive, and it has moved the first hour there."""
    own = await first_hour_proof(network)
    other = await first_hour_proof(network, reporter=1)
    assert len(own["samples"]) == 2
    assert own["samples"] == other["samples"]
    assert own["batchIds"] is None
    window = {"from": epoch_start(FIRST_EPOCH), "to": epoch_start(FIRST_EPOCH + 3), "step": 420}
    path = f"/v1/clusters/{CLUSTER}/metrics"
    own, other = [await network.get(reporter, path, **window) for reporter in network.reporters[:2]]
    assert own.status_code == 200
    assert own.json() == other.json()


async def test_write__without_keys__is_refused(s3):
    with pytest.raises(ArchiveUnavailable, match="needs s3:PutObject"):
        open_archive(s3.url).write(SHARD_FILE, b"other")


async def test_audit__dask_worker_killed_with_a_task__agrees(network, deployment, s3, dask):
    from rackstream.oracle.audit.dask_executor import DaskExecutor

    address, processes = dask
    with await asyncio.to_thread(DaskExecutor, address) as workers:
        client = workers._client
        await asyncio.to_thread(client.wait_for_workers, 2)
        for process in processes.values():
            process.send_signal(signal.SIGSTOP)
        auditing = asyncio.create_task(audit_first_hour(network, deployment, s3, workers=workers))

        async def is_busy():
            return any(client.processing().values())

        await network.until(is_busy, "a task at a worker")
        processes[next(worker for worker, tasks in client.processing().items() if tasks)].kill()
        for process in processes.values():
            process.send_signal(signal.SIGCONT)
        assert (await auditing).outcome is Outcome.AGREES


async def test_command__sample_of_shards_on_dask__says_what_it_left_out(
    network, deployment, s3, dask, tmp_path
):
    deployments.save(tmp_path, deployment)
    options = ["--archive", s3.url, "--dask", dask[0], "--shards", "1", "--json"]
    environment = network.reporters[1].environment | {"RACKSTREAM_DEPLOYMENTS_DIR": str(tmp_path)}
    command = [sys.executable, "-m", "rackstream.oracle.audit", *options]
    done = await asyncio.to_thread(subprocess.run, command, env=environment, capture_output=True)
    assert done.returncode == 0, done.stderr
    outcomes = {
        finding["subject"]: finding["outcome"] for finding in json.loads(done.stdout)["findings"]
    }
    assert outcomes[SUBJECT] == "unchecked"
    assert outcomes[f"{SUBJECT}, 1 of 2 shards"] == "agrees"


async def test_archive__damaged_file__is_named_and_another_reporter_serves_the_shard(
    network, deployment, s3
):
    archive = open_archive(s3.url, KEYS)
    content = archive.read(SHARD_FILE)
    archive.write(SHARD_FILE, content[:-100])
    refusal = await first_hour_proof(network)
    assert refusal["status"] == 503
    assert refusal["code"] == "archive-damaged"
    assert refusal["value"] == SHARD_FILE
    assert f"{SHARD_FILE} is damaged" in (await audit_first_hour(network, deployment, s3)).reason
    urls = [reporter.url for reporter in network.reporters[:2]]
    assert (await audit_first_hour(network, deployment, s3, urls)).outcome is Outcome.AGREES
    archive.write(SHARD_FILE, content)
    assert len((await first_hour_proof(network))["samples"]) == 2
