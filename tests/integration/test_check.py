"""What `rackstream oracle check` finds, on a real deployment with one thing wrong at a time."""

import asyncio
import secrets
import socket
import time
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest
import pytest_asyncio
from sqlalchemy import text

from rackstream.base.settings import ClockKind, OracleSettings
from rackstream.base.store.database import HEAD, Database, DatabaseIdentity, migrate
from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.base.store.gpu_sets import GpuSetStore
from rackstream.base.store.samples.commits import CommitStore, key_of
from rackstream.base.store.transactions import StoredTransaction, TransactionState, TransactionStore
from rackstream.chain import deployments
from rackstream.chain.contracts import ClusterRegistry, MetricsOracle
from rackstream.chain.deployments import Deployment, PendingRecord
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.packed_batches import PackedBatch
from rackstream.domain.telemetry.rules import RULES, RuleSchedule, schedule_of
from rackstream.domain.types import LOCAL_CHAIN_ID, Address, Digest, Epoch
from rackstream.kit.service.preflight.findings import Finding, Verdict
from rackstream.kit.service.transactions.remote_signer import RemoteSigner
from rackstream.kit.service.transactions.signers import LocalSigner
from rackstream.oracle.server.onchain.planned_gas import planned_day
from rackstream.oracle.server.preflight import Setup, examine
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import rpc
from tests.support.chain.own_node import Node
from tests.support.measuring.reporting import (
    AGENTS,
    CLUSTER,
    EARLIER_DEPLOYMENT,
    FIRST_EPOCH,
    GPU_SETS,
    ChainState,
    ReporterNetwork,
    ReporterProcess,
    batch_of,
    opened,
)
from tests.support.servers.forked import run_forked
from tests.support.servers.ports import standing_ports

KNOWN_VERSIONS = ", ".join(map(str, RULES))

pytestmark = pytest.mark.asyncio(loop_scope="module")

GOOD, BAD, NOTED = Verdict.GOOD, Verdict.BAD, Verdict.NOTED
STRANGER = LocalSigner(Signer(b"\x33" * 32))
POOR = LocalSigner(Signer(b"\x44" * 32))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    """Four reporters: the last one runs, the first is the one that is checked."""
    async with opened(
        chain_state, postgres, tmp_path_factory.mktemp("check"), is_migrated=False
    ) as network:
        network.switch_overs = EARLIER_DEPLOYMENT
        network.prepare_reporters()
        network.reporters[-1].start()
        await network.ready(network.reporters[-1:])
        yield network


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def deployment(network: ReporterNetwork) -> Deployment:
    """As recorded by the deployment code: with the hashes of the code that is there."""
    known = deployments.load(network.stage.deployments, LOCAL_CHAIN_ID)
    return replace(
        known,
        contracts={
            name: replace(
                record, code_hash=to_hex(keccak256(await network.client.code_at(record.address)))
            )
            for name, record in known.contracts.items()
        },
    )


@pytest.fixture
def check_setup(network: ReporterNetwork, deployment: Deployment, tmp_path: Path) -> Setup:
    """The first reporter's, with nothing wrong."""
    reporter = network.reporters[0]
    account = LocalSigner(reporter.account.signer)
    settings = OracleSettings.model_construct(
        rpc_urls=(network.anvil.url,),
        chain_id=LOCAL_CHAIN_ID,
        database_url=reporter.environment["RACKSTREAM_ORACLE_DATABASE_URL"],
        data_dir=tmp_path,
        port=int(reporter.url.rpartition(":")[2]),
        peers={reporter.account.address: reporter.url for reporter in network.reporters[1:]},
        clock=ClockKind.CHAIN,
    )
    return Setup(settings, account, account, deployment, schedule_of({}, {}))


def with_settings(check_setup: Setup, **settings: object) -> Setup:
    return replace(check_setup, settings=check_setup.settings.model_copy(update=settings))


async def findings_about(check_setup: Setup, subject: str) -> list[Finding]:
    return [finding async for finding in examine(check_setup) if finding.subject == subject]


async def finding_texts(check_setup: Setup, verdict: Verdict, subject: str) -> list[str]:
    findings = await findings_about(check_setup, subject)
    return [finding.text for finding in findings if finding.verdict is verdict]


async def finding_text(check_setup: Setup, verdict: Verdict, subject: str) -> str:
    """The one finding about a subject with this verdict."""
    (text_,) = await finding_texts(check_setup, verdict, subject)
    return text_


async def test_examine__correct_setup__reports_every_step_and_no_problem(check_setup):
    findings = [finding async for finding in examine(check_setup)]
    assert [finding for finding in findings if finding.verdict is BAD] == []
    assert {finding.subject for finding in findings} == {
        "node", "contracts", "events", "blocks", "signing", "reporter", "disputes", "balance",
        "clock", "keys", "port", "database", "peers", "gpus", "rules",
    }  # fmt: skip


async def test_examine__anything__leaves_chain_and_database_as_they_were(check_setup, network):
    assert check_setup.settings.database_url is not None
    before = await network.client.block()
    async for _ in examine(check_setup):
        pass
    assert await network.client.block() == before
    database = Database(check_setup.settings.database_url)
    assert (await database.inspect()).revision is None
    await database.close()


async def test_nodes__unreachable__is_a_problem_and_other_checks_run(check_setup):
    (closed_port,) = standing_ports(1)
    check_setup = with_settings(check_setup, rpc_urls=(f"http://127.0.0.1:{closed_port}/key",))
    findings = [finding async for finding in examine(check_setup)]
    assert [finding.subject for finding in findings if finding.verdict is BAD] == ["node"]
    assert {"port", "database", "peers"} <= {finding.subject for finding in findings}
    # The URL's path can be an API key, so it is never shown.
    assert not any("/key" in str(finding) for finding in findings)


async def test_nodes__one_of_two_dead__noted(check_setup):
    (closed_port,) = standing_ports(1)
    check_setup = with_settings(
        check_setup, rpc_urls=(f"http://127.0.0.1:{closed_port}", *check_setup.settings.rpc_urls)
    )
    assert "cannot be reached" in await finding_text(check_setup, NOTED, "node")
    assert "serves chain 31337" in await finding_text(check_setup, GOOD, "node")


async def test_nodes__another_chain__bad(check_setup):
    assert "serves chain 31337, expected chain 5" in await finding_text(
        with_settings(check_setup, chain_id=5), BAD, "node"
    )


async def test_contracts__no_code__bad(check_setup):
    record = replace(check_setup.deployment.contracts["MetricsOracle"], address=STRANGER.address)
    contracts = dict(check_setup.deployment.contracts) | {"Gone": record}
    check_setup = replace(
        check_setup, deployment=replace(check_setup.deployment, contracts=contracts)
    )
    assert f"Gone: no code at {STRANGER.address}" in await finding_text(
        check_setup, BAD, "contracts"
    )


async def test_contracts__other_code__bad_with_both_hashes(check_setup):
    record = check_setup.deployment.contracts["MetricsOracle"]
    contracts = dict(check_setup.deployment.contracts)
    contracts["MetricsOracle"] = replace(record, code_hash="0x" + "5d" * 32)
    check_setup = replace(
        check_setup, deployment=replace(check_setup.deployment, contracts=contracts)
    )
    words = await finding_text(check_setup, BAD, "contracts")
    assert record.code_hash in words
    assert "0x" + "5d" * 32 in words


async def test_contracts__unfinished_deployment__is_noted(check_setup):
    pending = PendingRecord(STRANGER.address, nonce=3, from_block=2)
    check_setup = replace(check_setup, deployment=replace(check_setup.deployment, pending=pending))
    assert "rackstream platform deploy" in await finding_text(check_setup, NOTED, "contracts")


async def test_signing__another_contract__bad(check_setup):
    contracts = dict(check_setup.deployment.contracts)
    contracts["MetricsOracle"] = contracts["ClusterRegistry"]
    check_setup = replace(
        check_setup, deployment=replace(check_setup.deployment, contracts=contracts)
    )
    assert await finding_text(check_setup, BAD, "signing")


async def test_signing__another_version__is_a_problem_that_names_both_versions(
    check_setup, monkeypatch
):
    own = oracle_domain

    def newer(chain_id: int, oracle: Address) -> object:
        return replace(own(chain_id, oracle), version="2")

    monkeypatch.setattr("rackstream.oracle.server.preflight.oracle_domain", newer)
    words = await finding_text(check_setup, BAD, "signing")
    assert "MetricsOracle 1" in words
    assert "MetricsOracle 2" in words


async def test_reporter__not_registered__bad(check_setup):
    words = await finding_text(replace(check_setup, signer=STRANGER), BAD, "reporter")
    assert f"{STRANGER.address} is not one of the 4 reporters" in words
    assert "number 1 of 4; a report needs 3 signatures" in await finding_text(
        check_setup, GOOD, "reporter"
    )


@pytest.mark.parametrize(("days", "verdict"), [(0.9, BAD), (2.0, NOTED), (4.0, GOOD)])
async def test_balance__some_days__reports_them_and_the_cost_of_a_day(
    check_setup, network, days, verdict
):
    """Gas for less than one day is a problem, and for less than three days is noted."""
    fees = await network.client.fees()
    newest = await network.client.block()
    price = newest.base_fee + fees.max_priority_fee
    day = await planned_day(
        MetricsOracle(network.client, check_setup.deployment.address_of("MetricsOracle")),
        ClusterRegistry(network.client, check_setup.deployment.address_of("ClusterRegistry")),
    )
    rounding_margin = 10**6
    wei = int(days * sum(use.gas for use in day.uses) * price) + rounding_margin
    await asyncio.to_thread(rpc, network.anvil.port, "anvil_setBalance", POOR.address, hex(wei))
    words = await finding_text(replace(check_setup, transmitter=POOR), verdict, "balance")
    assert f"(planned: 24 reports, clusters: 2), so it lasts for {days} days" in words
    assert (f"to {POOR.address} for 30 days" in words) == (verdict is not GOOD)


async def test_balance__database_with_history__estimates_from_recent_transactions(
    check_setup, network, postgres
):
    url = postgres.url("sent")
    await asyncio.to_thread(migrate, url)
    database = Database(url)
    store = TransactionStore(database)
    now_ms = (await network.client.block()).time * 1_000
    one_hour_ms = 3_600_000
    over_a_day_ms = 100_000_000
    for number, age_ms in enumerate((one_hour_ms, over_a_day_ms)):
        tx_hash = Digest(bytes([number]) * 32)
        await store.add(
            StoredTransaction(
                "report/1", check_setup.account, number, tx_hash, bytes(99), 1, 1, now_ms - age_ms
            )
        )
        await store.update(tx_hash, TransactionState.MINED, gas_used=10**6)
    await database.close()
    assert "(as lately)" in await finding_text(
        with_settings(check_setup, database_url=url), GOOD, "balance"
    )


@pytest.mark.parametrize(
    ("ahead", "verdict", "words"),
    [(0, GOOD, "ahead of"), (-120, BAD, "behind the newest"), (1_000, BAD, "not synchronised")],
)
async def test_clock__offset_from_the_newest_block__is_reported(check_setup, ahead, verdict, words):
    node = Node()
    node.start()
    try:
        node.rpc("anvil_setTime", int(time.time()) - ahead)
        node.rpc("anvil_mine", "0x1")
        check_setup = with_settings(check_setup, rpc_urls=(node.url,), clock=ClockKind.SYSTEM)
        assert words in await finding_text(check_setup, verdict, "clock")
    finally:
        node.kill()


async def test_keys__one_key_signs_and_pays__names_its_account(check_setup):
    role_text, key_text = [finding.text for finding in await findings_about(check_setup, "keys")]
    assert f"{check_setup.account} signs the reports and pays" in role_text
    assert f"this process has the key of {check_setup.account}" in key_text


async def test_keys__separate_signer_and_transmitter__names_both(check_setup):
    check_setup = replace(check_setup, transmitter=POOR)
    texts = await finding_texts(check_setup, GOOD, "keys")
    assert f"{check_setup.account} signs the reports, {POOR.address} pays" in texts[0]
    assert len(texts) == 3, "one about the roles, and one for each key"


async def test_keys__transmitter_is_another_reporter__bad(check_setup, network):
    other = LocalSigner(network.reporters[1].account.signer)
    words = await finding_text(replace(check_setup, transmitter=other), BAD, "keys")
    assert f"{other.address} is another reporter's" in words


async def test_keys__remote_signer_has_it__good_with_its_host(check_setup):
    node = Node()
    node.start(accounts=25)
    try:
        url = node.url.replace("//", "//user:hidden@")
        check_setup = replace(
            check_setup, signer=RemoteSigner(url, check_setup.account, timeout_seconds=30)
        )
        texts = await finding_texts(check_setup, GOOD, "keys")
        assert f"the signer at 127.0.0.1:{node.port} has the key of {check_setup.account}" in texts
    finally:
        node.kill()


async def test_keys__remote_signer_dead__bad_without_its_password(check_setup):
    (closed_port,) = standing_ports(1)
    url = f"http://user:hidden@127.0.0.1:{closed_port}/token"
    check_setup = replace(
        check_setup, signer=RemoteSigner(url, check_setup.account, timeout_seconds=30)
    )
    words = await finding_text(check_setup, BAD, "keys")
    assert f"127.0.0.1:{closed_port} is unavailable" in words
    assert "RACKSTREAM_ORACLE_SIGNER_URL" in words
    assert not any(secret in words for secret in ("hidden", "token"))


async def test_keys__remote_signer_without_the_account__bad(check_setup):
    node = Node()
    node.start(accounts=5)
    try:
        signer = RemoteSigner(node.url, check_setup.account, timeout_seconds=30)
        words = await finding_text(replace(check_setup, signer=signer), BAD, "keys")
        assert f"has no account {check_setup.account}" in words
    finally:
        node.kill()


async def test_port__taken_by_somebody__bad(check_setup):
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        check_setup = with_settings(check_setup, port=taken.getsockname()[1])
        assert "RACKSTREAM_ORACLE_PORT" in await finding_text(check_setup, BAD, "port")


async def test_port__taken_by_the_reporter_itself__noted_as_is_its_database(check_setup, network):
    running = network.reporters[-1]
    check_setup = with_settings(
        replace(check_setup, signer=LocalSigner(running.account.signer)),
        port=int(running.url.rpartition(":")[2]),
        database_url=running.environment["RACKSTREAM_ORACLE_DATABASE_URL"],
    )
    assert "this reporter is running" in await finding_text(check_setup, NOTED, "port")
    assert "the running reporter uses it" in await finding_text(check_setup, NOTED, "database")
    assert await finding_texts(check_setup, BAD, "database") == []
    # Nobody has sent to it.
    assert {finding.verdict for finding in await findings_about(check_setup, "agents")} == {NOTED}


async def test_agents__one_never_sent__names_it_and_its_gpus(check_setup, network, postgres):
    url = postgres.url("agents")
    await asyncio.to_thread(migrate, url)
    database = Database(url)
    gpus, (sending, silent) = GPU_SETS[CLUSTER], AGENTS[:2]
    # Agents are expected only when the first measured hour is less than an hour away.
    await asyncio.to_thread(rpc, network.anvil.port, "evm_mine", FIRST_EPOCH * 3_600 - 600)
    now_ms = (await network.client.block()).time * 1_000
    await GpuSetStore(database).add(CLUSTER, gpus.root, GpuTable.of(gpus), now_ms)
    signed = batch_of(network.stage, sending, sequence=1, samples=[], through_ms=now_ms - 1)
    async with CommitStore(database).commit() as commit:
        await commit.lock([], create=[key_of(signed.batch)])
        commit.add(PackedBatch.of(signed.batch.digest(network.stage.domain), signed), now_ms)
    await database.close()
    texts = [
        finding.text
        for finding in await findings_about(with_settings(check_setup, database_url=url), "agents")
    ]
    assert "1 of 2 agents have sent nothing for more than 600 s" in texts[0]
    assert f"{silent.address} ({gpus.agent_gpus(silent.address)[0].uuid}, " in texts[0]
    assert sending.address not in texts[0]


async def test_database__in_use_by_another_reporter__reports_the_lock_and_the_owner(
    check_setup, network
):
    running = network.reporters[-1]
    check_setup = with_settings(
        check_setup, database_url=running.environment["RACKSTREAM_ORACLE_DATABASE_URL"]
    )
    texts = await finding_texts(check_setup, BAD, "database")
    assert len(texts) == 2
    assert "another process uses it" in texts[0]
    assert f"belongs to account {running.account.address}" in texts[1]


async def test_database__dead__bad_without_its_password(check_setup):
    (closed_port,) = standing_ports(1)
    url = f"postgresql+psycopg://user:hidden@127.0.0.1:{closed_port}/x"
    words = await finding_text(with_settings(check_setup, database_url=url), BAD, "database")
    assert "RACKSTREAM_ORACLE_DATABASE_URL" in words
    assert "hidden" not in words


@pytest.mark.parametrize(
    ("revision", "verdict", "words"),
    [(HEAD, GOOD, f"version {HEAD}"), ("0009", NOTED, "version 0009"), ("9", BAD, "newer")],
)
async def test_database__current_older_or_newer_schema__is_reported(
    check_setup, postgres, revision, verdict, words
):
    """Revision "0009" is old. No migration is named "9", so it counts as a newer one."""
    url = postgres.url(f"v{secrets.token_hex(6)}")
    await asyncio.to_thread(migrate, url)
    database = Database(url)
    async with database.writing() as connection:
        await connection.execute(
            text("update alembic_version set version_num = :revision"), {"revision": revision}
        )
    await database.close()
    findings = await findings_about(with_settings(check_setup, database_url=url), "database")
    assert any(finding.verdict is verdict and words in finding.text for finding in findings)


async def test_database__bound_to_an_account__is_a_problem_for_another_account(
    check_setup, network, postgres
):
    url = postgres.url(f"v{secrets.token_hex(6)}")
    await asyncio.to_thread(migrate, url)
    record = check_setup.deployment.contracts["MetricsOracle"]
    origin = Digest((await network.client.block(record.block)).hash)
    database = Database(url)
    await database.bind(
        DatabaseIdentity(check_setup.account, LOCAL_CHAIN_ID, record.address, origin)
    )
    await database.close()
    check_setup = with_settings(check_setup, database_url=url)
    texts = [finding.text for finding in await findings_about(check_setup, "database")]
    assert "it belongs to this reporter" in texts
    words = await finding_text(replace(check_setup, signer=POOR), BAD, "database")
    assert "belongs to account" in words


async def test_database__embedded__checks_that_its_folder_is_writable(check_setup, tmp_path):
    check_setup = with_settings(check_setup, database_url=None, data_dir=tmp_path / "new")
    assert "will be started in" in await finding_text(check_setup, GOOD, "database")
    (tmp_path / "file").touch()
    check_setup = with_settings(check_setup, data_dir=tmp_path / "file" / "new")
    assert "is not writable" in await finding_text(check_setup, BAD, "database")
    assert not (tmp_path / "new").exists()


async def test_rules__no_switch_over_planned__the_version_in_force(check_setup):
    check_setup = replace(check_setup, schedule=RuleSchedule({1: Epoch(0), 2: Epoch(1)}))
    texts = await finding_texts(check_setup, GOOD, "rules")
    assert "version 2 of the rules is in force; no switch-over is planned" in texts


async def test_rules__schedule_of_this_release__is_reported_and_the_running_peer_agrees(
    check_setup, network
):
    own, *peers = [finding.text for finding in await findings_about(check_setup, "rules")]
    assert own == (
        "version 1 of the rules is in force; version 2 takes effect with epoch 501816"
        " (2027-04-01 00:00 UTC)"
    )
    agreeing = network.reporters[-1].account.address
    assert f"{agreeing} uses the same versions (it knows {KNOWN_VERSIONS})" in peers


async def test_rules__earlier_switch_over_planned__names_the_peer_that_differs(
    check_setup, network
):
    check_setup = replace(check_setup, schedule=RuleSchedule({1: Epoch(0), 2: Epoch(500_000)}))
    own, *peers = await finding_texts(check_setup, NOTED, "rules")
    assert own == (
        "version 1 of the rules is in force; version 2 takes effect with epoch 500000"
        " (2027-01-15 08:00 UTC)"
    )
    behind = network.reporters[-1].account.address
    assert (
        f"from epoch 500000 on {behind} uses version 1 (it knows {KNOWN_VERSIONS}),"
        " this reporter version 2"
    ) in peers


async def test_peers__only_the_last_of_three_runs__the_others_are_noted(check_setup, network):
    findings = await findings_about(check_setup, "peers")
    assert [finding.verdict for finding in findings] == [NOTED, NOTED, GOOD]
    assert network.reporters[-1].account.address in findings[-1].text


async def test_gpus__no_reporter_has_the_manifests__noted_until_one_has(check_setup, network):
    assert "GPU manifest of cluster 1, 2" in await finding_text(check_setup, NOTED, "gpus")
    await network.give_manifests(network.reporters[-1:])
    assert "are known" in await finding_text(check_setup, GOOD, "gpus")
    await network.schedule_gpu_set(CLUSTER, b"\x77" * 32, from_epoch := FIRST_EPOCH + 1_000)
    text = await finding_text(check_setup, NOTED, "gpus")
    assert f"GPU manifest of cluster {CLUSTER} (from epoch {from_epoch} on)." in text
    assert f"`rackstream cluster go-live {CLUSTER} --reporter URL" in text


async def test_peers__url_of_another_reporter__is_a_problem_that_names_both(check_setup, network):
    running = network.reporters[-1]
    named = network.reporters[1].account.address
    peers = dict(check_setup.settings.peers) | {named: running.url}
    words = await finding_text(with_settings(check_setup, peers=peers), BAD, "peers")
    assert named in words
    assert running.account.address in words


async def test_peers__too_few_for_a_quorum__is_a_problem_that_names_the_missing(
    check_setup, network
):
    """A quorum is three of the four reporters, including this one."""
    missing = [reporter.account.address for reporter in network.reporters[2:]]
    peers = {
        address: url
        for address, url in check_setup.settings.peers.items()
        if address not in missing
    }
    words = await finding_text(with_settings(check_setup, peers=peers), BAD, "peers")
    assert all(address in words for address in missing)
    # One may be missing.
    peers[missing[0]] = check_setup.settings.peers[missing[0]]
    assert await finding_texts(with_settings(check_setup, peers=peers), BAD, "peers") == []


def run_check(reporter: ReporterProcess, **environment: str | None) -> tuple[int, str]:
    """The command itself: its exit status and what it says."""
    variables = reporter.environment | {k: v for k, v in environment.items() if v is not None}
    for name in (name for name, value in environment.items() if value is None):
        variables.pop(name, None)
    done = run_forked("rackstream.oracle", "check", env=variables)
    assert variables.get("RACKSTREAM_ORACLE_KEY", "0xnothing")[2:] not in done.stdout + done.stderr
    return done.returncode, done.stdout


async def test_main__nothing_wrong__says_so_and_ends_with_0(network, deployment, tmp_path):
    deployments.save(tmp_path, deployment)
    status, output = await asyncio.to_thread(
        run_check, network.reporters[0], RACKSTREAM_ORACLE_DEPLOYMENTS_DIR=str(tmp_path)
    )
    assert status == 0
    assert output.splitlines()[-1] == "no problems found"
    # Two peers are not running, so their rules are unknown.
    assert output.splitlines()[-2] == "2 not checked: see ? above"
    assert all(line.startswith(("✓", "–", "? rules")) for line in output.splitlines()[:-2])


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"RACKSTREAM_RPC_URL": None, "RACKSTREAM_CHAIN_ID": None}, "RACKSTREAM_ORACLE_CHAIN_ID"),
        ({"RACKSTREAM_ORACLE_KEY": None}, "either a key"),
        ({"RACKSTREAM_ORACLE_KEY": "0x1234"}, "✗ settings"),
        ({"RACKSTREAM_ORACLE_DEPLOYMENTS_DIR": "/nowhere"}, "not deployed on chain"),
    ],
)
async def test_main__settings_wrong__named_and_ends_with_1(network, changes, words):
    status, output = await asyncio.to_thread(run_check, network.reporters[0], **changes)
    assert status == 1
    assert words in output
    assert all(line.startswith("✗ settings") for line in output.splitlines())


async def test_main__something_bad__ends_with_1(network):
    """The default deployment record lacks the real code hashes, so each contract is a problem."""
    status, output = await asyncio.to_thread(run_check, network.reporters[0])
    assert status == 1
    recorded = deployments.load(network.stage.deployments, LOCAL_CHAIN_ID).contracts
    assert f"{len(recorded)} to be solved before the start" in output
    assert dev_accounts.REPORTERS[0].address in output
