"""`rackstream audit` of real reporters' reports, with published, kept and changed samples."""

import json
import shutil
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import httpx
import psycopg
import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain import deployments
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.packed_batches import json_lines
from rackstream.domain.telemetry.samples import parse_batch
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.oracle.audit.checks.finding import Outcome, Section
from rackstream.oracle.audit.checks.sample_source import SampleSource
from rackstream.oracle.audit.system_audit import AuditResult, SystemAudit
from tests.support.measuring.reporting import (
    CLUSTER,
    FIRST_EPOCH,
    ChainState,
    ReporterNetwork,
    opened,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    """Four reporters that have reported an hour of both clusters."""
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("audit")) as network:
        await network.up()
        await network.measure(FIRST_EPOCH)
        await network.reported(FIRST_EPOCH)
        yield network


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def audit_folder(network: ReporterNetwork, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder of an audit that downloaded everything."""
    folder = tmp_path_factory.mktemp("samples")
    result = await run_audit(network, folder, [reporter.url for reporter in network.reporters[:2]])
    assert not result.of(Outcome.DIFFERS) + result.of(Outcome.UNCHECKED)
    # The report's signatures and root, and two clusters.
    assert result.counts(Section.REPORTS)[Outcome.AGREES] == 3
    assert result.samples == 3 * 4 * 60
    return folder


def deployment_of(network: ReporterNetwork) -> Deployment:
    known = deployments.load(network.stage.deployments, LOCAL_CHAIN_ID)
    # The stage's record starts where reporters begin to read.
    contracts = {name: replace(one, block=0) for name, one in known.contracts.items()}
    return replace(known, contracts=contracts)


async def wait_for_proposal(network: ReporterNetwork, reporter: str) -> None:
    """Wait until a reporter knows the samples of the report, which others can post without it."""
    (report,) = await network.reports(FIRST_EPOCH)
    path = f"/v1/peer/proposals/{to_hex(report['root'])}"
    async with httpx.AsyncClient(base_url=reporter) as client:

        async def is_there() -> bool:
            return (await client.get(path)).is_success

        await network.until(is_there, f"the proposal at {reporter}")


def batch_id_of(network: ReporterNetwork, body: bytes) -> str:
    return to_hex(parse_batch(body).batch.digest(network.stage.domain))


async def run_audit(
    network: ReporterNetwork, folder: Path | None, reporters: list[str]
) -> AuditResult:
    source = SampleSource(folder, reporters)
    try:
        return await SystemAudit(
            Platform(network.client, deployment_of(network)), samples=source
        ).run()
    finally:
        await source.close()


async def test_run__kept_samples_without_reporters__agree(network, audit_folder):
    """The three findings are the report's signatures and root, and each of two clusters."""
    result = await run_audit(network, audit_folder, reporters=[])
    assert result.counts(Section.REPORTS) == {
        Outcome.AGREES: 3,
        Outcome.DIFFERS: 0,
        Outcome.UNCHECKED: 0,
    }


async def test_run__no_samples__lists_each_hour_with_block_and_how_to_get_them(network):
    result = await run_audit(network, folder=None, reporters=[])
    missing = result.of(Outcome.UNCHECKED)
    assert [finding.subject.split(",")[0] for finding in missing] == ["cluster 1", "cluster 2"]
    assert all(finding.place.tx_hash and "--reporter" in finding.remedy for finding in missing)


async def test_run__one_sample_changed__names_its_batch_and_report(network, audit_folder, tmp_path):
    shutil.copytree(audit_folder, tmp_path, dirs_exist_ok=True)
    path = next(
        entry
        for entry in sorted((tmp_path / "shards").iterdir())
        if json.loads(entry.read_bytes())["clusterId"] == CLUSTER
    )
    batch = json.loads(path.read_bytes())
    batch["samples"][7]["energyMj"] += 1
    path.write_text(json.dumps(batch))

    result = await run_audit(network, tmp_path, reporters=[])
    found = next(
        finding
        for finding in result.of(Outcome.DIFFERS)
        if f"cluster {CLUSTER}," in finding.subject
    )
    assert found.place.tx_hash is not None
    wrong = {line.name: line for line in found.lines if not line.agrees}
    assert "signed by" in str(wrong[f"batch {batch_id_of(network, path.read_bytes())}"].found)


async def test_run__database_row_of_a_reporter_changed__names_the_batch(network):
    reporter = network.reporters[3]
    await wait_for_proposal(network, reporter.url)
    url = reporter.environment["RACKSTREAM_ORACLE_DATABASE_URL"]
    with psycopg.connect(url.replace("+psycopg", ""), autocommit=True) as connection:
        row = connection.execute("select id, packed from batches where cluster_id = 2").fetchone()
        assert row is not None
        batch_id, packed = row
        # The last sample's XID.
        changed = packed[:-1] + b"\x01"
        connection.execute("update batches set packed = %s where id = %s", (changed, batch_id))
    result = await run_audit(network, folder=None, reporters=[reporter.url])
    found = [finding for finding in result.of(Outcome.DIFFERS) if "cluster 2," in finding.subject]
    assert f"batch {batch_id_of(network, json_lines(changed))}" in {
        line.name for line in found[0].lines
    }
    assert not [
        finding for finding in result.of(Outcome.DIFFERS) if "cluster 1," in finding.subject
    ]
