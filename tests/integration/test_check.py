"""What `rackstream oracle check` finds, on a real deployment with one thing wrong at a time."""

from __future__ import annotations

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

from rackstream.chain import deployments
from rackstream.chain.contracts import ClusterRegistry, MetricsOracle
from rackstream.chain.deployments import Deployment, PendingRecord
from rackstream.dev.localnet import dev_accounts
from rackstream.dev.localnet.anvil import rpc
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.packed_batches import PackedBatch
from rackstream.domain.telemetry.rules import RULES, RuleSchedule, schedule_of
from rackstream.oracle.onchain.planned_gas import planned_day
from rackstream.oracle.preflight import Setup, examine
from rackstream.service.preflight.findings import Finding, Verdict
from rackstream.service.transactions.remote_signer import RemoteSigner
from rackstream.service.transactions.signers import LocalSigner
from rackstream.settings import ClockKind, OracleSettings
from rackstream.store.database import HEAD, Database, DatabaseIdentity, migrate
from rackstream.store.embedded import EmbeddedPostgres
from rackstream.store.gpu_sets import GpuSetStore
from rackstream.store.samples.commits import CommitStore, key_of
from rackstream.store.transactions import StoredTransaction, TransactionState, TransactionStore
from rackstream.types import LOCAL_CHAIN_ID, Address, Digest, Epoch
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

KNOWN = ", ".join(map(str, RULES))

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
def plan(network: ReporterNetwork, deployment: Deployment, tmp_path: Path) -> Setup:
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


def changed(plan: Setup, **settings: object) -> Setup:
    return replace(plan, settings=plan.settings.model_copy(update=settings))


async def found(plan: Setup, subject: str) -> list[Finding]:
    return [finding async for finding in examine(plan) if finding.subject == subject]


async def told(plan: Setup, verdict: Verdict, subject: str) -> str:
    """The one finding about a subject with this verdict."""
    (text_,) = [
        finding.text for finding in await found(plan, subject) if finding.verdict is verdict
    ]
    return text_


async def test_examine__nothing_wrong__nothing_bad_and_every_step_told(plan):
    findings = [finding async for finding in examine(plan)]
    assert [finding for finding in findings if finding.verdict is BAD] == []
    assert {finding.subject for finding in findings} == {
        "node", "contracts", "events", "blocks", "signing", "reporter", "disputes", "balance",
        "clock", "keys", "port", "database", "peers", "gpus", "rules",
    }  # fmt: skip


async def test_examine__anything__leaves_chain_and_database_as_they_were(plan, network):
    assert plan.settings.database_url is not None
    before = await network.client.block()
    async for _ in examine(plan):
        pass
    assert await network.client.block() == before
    database = Database(plan.settings.database_url)
    assert (await database.inspect()).revision is None
    await database.close()


async def test_nodes__dead__bad_and_the_rest_is_still_told(plan):
    (dead,) = standing_ports(1)
    plan = changed(plan, rpc_urls=(f"http://127.0.0.1:{dead}/key",))
    findings = [finding async for finding in examine(plan)]
    assert [finding.subject for finding in findings if finding.verdict is BAD] == ["node"]
    assert {"port", "database", "peers"} <= {finding.subject for finding in findings}
    assert not any("/key" in str(finding) for finding in findings)


async def test_nodes__one_of_two_dead__noted(plan):
    (dead,) = standing_ports(1)
    plan = changed(plan, rpc_urls=(f"http://127.0.0.1:{dead}", *plan.settings.rpc_urls))
    assert "cannot be reached" in await told(plan, NOTED, "node")
    assert "serves chain 31337" in await told(plan, GOOD, "node")


async def test_nodes__another_chain__bad(plan):
    assert "serves chain 31337, expected chain 5" in await told(
        changed(plan, chain_id=5), BAD, "node"
    )


async def test_contracts__no_code__bad(plan):
    record = replace(plan.deployment.contracts["MetricsOracle"], address=STRANGER.address)
    contracts = dict(plan.deployment.contracts) | {"Gone": record}
    plan = replace(plan, deployment=replace(plan.deployment, contracts=contracts))
    assert f"Gone: no code at {STRANGER.address}" in await told(plan, BAD, "contracts")


async def test_contracts__other_code__bad_with_both_hashes(plan):
    record = plan.deployment.contracts["MetricsOracle"]
    contracts = dict(plan.deployment.contracts)
    contracts["MetricsOracle"] = replace(record, code_hash="0x" + "5d" * 32)
    plan = replace(plan, deployment=replace(plan.deployment, contracts=contracts))
    words = await told(plan, BAD, "contracts")
    assert record.code_hash in words
    assert "0x" + "5d" * 32 in words


async def test_contracts__deployment_died__noted(plan):
    pending = PendingRecord(STRANGER.address, 3, 2)
    plan = replace(plan, deployment=replace(plan.deployment, pending=pending))
    assert "rackstream platform deploy" in await told(plan, NOTED, "contracts")


async def test_signing__another_contract__bad(plan):
    contracts = dict(plan.deployment.contracts)
    contracts["MetricsOracle"] = contracts["ClusterRegistry"]
    plan = replace(plan, deployment=replace(plan.deployment, contracts=contracts))
    await told(plan, BAD, "signing")


async def test_signing__another_version__bad_with_both(plan, monkeypatch):
    own = oracle_domain

    def newer(chain_id: int, oracle: Address) -> object:
        return replace(own(chain_id, oracle), version="2")

    monkeypatch.setattr("rackstream.oracle.preflight.oracle_domain", newer)
    words = await told(plan, BAD, "signing")
    assert "MetricsOracle 1" in words
    assert "MetricsOracle 2" in words


async def test_reporter__not_registered__bad(plan):
    words = await told(replace(plan, signer=STRANGER), BAD, "reporter")
    assert f"{STRANGER.address} is not one of the 4 reporters" in words
    assert "number 1 of 4; a report needs 3 signatures" in await told(plan, GOOD, "reporter")


@pytest.mark.parametrize(("days", "verdict"), [(0.9, BAD), (2.0, NOTED), (4.0, GOOD)])
async def test_balance__some_days__reports_them_and_the_cost_of_a_day(plan, network, days, verdict):
    fees = await network.client.fees()
    newest = await network.client.block()
    price = newest.base_fee + fees.max_priority_fee
    day = await planned_day(
        MetricsOracle(network.client, plan.deployment.address_of("MetricsOracle")),
        ClusterRegistry(network.client, plan.deployment.address_of("ClusterRegistry")),
    )
    wei = int(days * sum(use.gas for use in day.uses) * price) + 10**6
    await asyncio.to_thread(rpc, network.anvil.port, "anvil_setBalance", POOR.address, hex(wei))
    words = await told(replace(plan, transmitter=POOR), verdict, "balance")
    assert f"(planned: 24 reports, clusters: 2), so it lasts for {days} days" in words
    assert (f"to {POOR.address} for 30 days" in words) == (verdict is not GOOD)


async def test_balance__database_with_history__costs_what_was_sent(plan, network, postgres):
    url = postgres.url("sent")
    await asyncio.to_thread(migrate, url)
    database = Database(url)
    store = TransactionStore(database)
    now_ms = (await network.client.block()).time * 1_000
    for number, age_ms in enumerate((3_600_000, 100_000_000)):
        tx_hash = Digest(bytes([number]) * 32)
        await store.add(
            StoredTransaction(
                "report/1", plan.account, number, tx_hash, bytes(99), 1, 1, now_ms - age_ms
            )
        )
        await store.update(tx_hash, TransactionState.MINED, gas_used=10**6)
    await database.close()
    assert "(as lately)" in await told(changed(plan, database_url=url), GOOD, "balance")


@pytest.mark.parametrize(
    ("ahead", "verdict", "words"),
    [(0, GOOD, "ahead of"), (-120, BAD, "behind the newest"), (1_000, BAD, "not synchronised")],
)
async def test_clock__against_the_newest_block__told(plan, ahead, verdict, words):
    node = Node()
    node.start()
    try:
        node.rpc("anvil_setTime", int(time.time()) - ahead)
        node.rpc("anvil_mine", "0x1")
        plan = changed(plan, rpc_urls=(node.url,), clock=ClockKind.SYSTEM)
        assert words in await told(plan, verdict, "clock")
    finally:
        node.kill()


async def test_keys__one_for_both__told_with_the_account(plan):
    signs, has = [finding.text for finding in await found(plan, "keys")]
    assert f"{plan.account} signs the reports and pays" in signs
    assert f"this process has the key of {plan.account}" in has


async def test_keys__apart__told_who_is_who(plan):
    plan = replace(plan, transmitter=POOR)
    texts = [finding.text for finding in await found(plan, "keys") if finding.verdict is GOOD]
    assert f"{plan.account} signs the reports, {POOR.address} pays" in texts[0]
    assert len(texts) == 3


async def test_keys__transmitter_is_another_reporter__bad(plan, network):
    other = LocalSigner(network.reporters[1].account.signer)
    words = await told(replace(plan, transmitter=other), BAD, "keys")
    assert f"{other.address} is another reporter's" in words


async def test_keys__remote_signer_has_it__good_with_its_host(plan):
    node = Node()
    node.start(accounts=25)
    try:
        url = node.url.replace("//", "//user:hidden@")
        plan = replace(plan, signer=RemoteSigner(url, plan.account, timeout_seconds=30))
        texts = [finding.text for finding in await found(plan, "keys") if finding.verdict is GOOD]
        assert f"the signer at 127.0.0.1:{node.port} has the key of {plan.account}" in texts
    finally:
        node.kill()


async def test_keys__remote_signer_dead__bad_without_its_password(plan):
    (dead,) = standing_ports(1)
    url = f"http://user:hidden@127.0.0.1:{dead}/token"
    plan = replace(plan, signer=RemoteSigner(url, plan.account, timeout_seconds=30))
    words = await told(plan, BAD, "keys")
    assert f"127.0.0.1:{dead} is unavailable" in words
    assert "RACKSTREAM_ORACLE_SIGNER_URL" in words
    assert not any(secret in words for secret in ("hidden", "token"))


async def test_keys__remote_signer_without_the_account__bad(plan):
    node = Node()
    node.start(accounts=5)
    try:
        signer = RemoteSigner(node.url, plan.account, timeout_seconds=30)
        words = await told(replace(plan, signer=signer), BAD, "keys")
        assert f"has no account {plan.account}" in words
    finally:
        node.kill()


async def test_port__taken_by_somebody__bad(plan):
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        plan = changed(plan, port=taken.getsockname()[1])
        assert "RACKSTREAM_ORACLE_PORT" in await told(plan, BAD, "port")


async def test_port__taken_by_the_reporter_itself__noted_as_is_its_database(plan, network):
    running = network.reporters[-1]
    plan = changed(
        replace(plan, signer=LocalSigner(running.account.signer)),
        port=int(running.url.rpartition(":")[2]),
        database_url=running.environment["RACKSTREAM_ORACLE_DATABASE_URL"],
    )
    assert "this reporter is running" in await told(plan, NOTED, "port")
    assert "the running reporter uses it" in await told(plan, NOTED, "database")
    assert [finding.verdict for finding in await found(plan, "database")].count(BAD) == 0
    # Nobody has sent to it.
    assert {finding.verdict for finding in await found(plan, "agents")} == {NOTED}


async def test_agents__one_never_sent__names_it_and_its_gpus(plan, network, postgres):
    url = postgres.url("agents")
    await asyncio.to_thread(migrate, url)
    database = Database(url)
    gpus, (sending, silent) = GPU_SETS[CLUSTER], AGENTS[:2]
    # Agents are expected only when the first measured hour is less than an hour away.
    await asyncio.to_thread(rpc, network.anvil.port, "evm_mine", FIRST_EPOCH * 3_600 - 600)
    now_ms = (await network.client.block()).time * 1_000
    await GpuSetStore(database).add(CLUSTER, gpus.root, GpuTable.of(gpus), now_ms)
    signed = batch_of(network.stage, sending, 1, [], now_ms - 1)
    async with CommitStore(database).commit() as commit:
        await commit.lock([], create=[key_of(signed.batch)])
        commit.add(PackedBatch.of(signed.batch.digest(network.stage.domain), signed), now_ms)
    await database.close()
    texts = [finding.text for finding in await found(changed(plan, database_url=url), "agents")]
    assert "1 of 2 agents have sent nothing for more than 600 s" in texts[0]
    assert f"{silent.address} ({gpus.agent_gpus(silent.address)[0].uuid}, " in texts[0]
    assert sending.address not in texts[0]


async def test_database__another_reporters_at_work__bad_for_both_reasons(plan, network):
    running = network.reporters[-1]
    plan = changed(plan, database_url=running.environment["RACKSTREAM_ORACLE_DATABASE_URL"])
    texts = [finding.text for finding in await found(plan, "database") if finding.verdict is BAD]
    assert len(texts) == 2
    assert "another process uses it" in texts[0]
    assert f"belongs to account {running.account.address}" in texts[1]


async def test_database__dead__bad_without_its_password(plan):
    (dead,) = standing_ports(1)
    url = f"postgresql+psycopg://user:hidden@127.0.0.1:{dead}/x"
    words = await told(changed(plan, database_url=url), BAD, "database")
    assert "RACKSTREAM_ORACLE_DATABASE_URL" in words
    assert "hidden" not in words


@pytest.mark.parametrize(
    ("revision", "verdict", "words"),
    [(HEAD, GOOD, f"version {HEAD}"), ("0009", NOTED, "version 0009"), ("9", BAD, "newer")],
)
async def test_database__tables_of_a_version__told(plan, postgres, revision, verdict, words):
    url = postgres.url(f"v{secrets.token_hex(6)}")
    await asyncio.to_thread(migrate, url)
    database = Database(url)
    async with database.writing() as connection:
        await connection.execute(
            text("update alembic_version set version_num = :revision"), {"revision": revision}
        )
    await database.close()
    findings = await found(changed(plan, database_url=url), "database")
    assert any(finding.verdict is verdict and words in finding.text for finding in findings)


async def test_database__own_and_of_another_chain__told_apart(plan, network, postgres):
    url = postgres.url(f"v{secrets.token_hex(6)}")
    await asyncio.to_thread(migrate, url)
    record = plan.deployment.contracts["MetricsOracle"]
    origin = Digest((await network.client.block(record.block)).hash)
    database = Database(url)
    await database.bind(DatabaseIdentity(plan.account, LOCAL_CHAIN_ID, record.address, origin))
    await database.close()
    plan = changed(plan, database_url=url)
    texts = [finding.text for finding in await found(plan, "database")]
    assert "it belongs to this reporter" in texts
    words = await told(replace(plan, signer=POOR), BAD, "database")
    assert "belongs to account" in words


async def test_database__own_server__folder_looked_at(plan, tmp_path):
    plan = changed(plan, database_url=None, data_dir=tmp_path / "new")
    assert "will be started in" in await told(plan, GOOD, "database")
    (tmp_path / "file").touch()
    plan = changed(plan, data_dir=tmp_path / "file" / "new")
    assert "is not writable" in await told(plan, BAD, "database")
    assert not (tmp_path / "new").exists()


async def test_rules__no_switch_over_planned__the_version_in_force(plan):
    plan = replace(plan, schedule=RuleSchedule({1: Epoch(0), 2: Epoch(1)}))
    texts = [finding.text for finding in await found(plan, "rules") if finding.verdict is GOOD]
    assert "version 2 of the rules is in force; no switch-over is planned" in texts


async def test_rules__schedule_of_this_release__told_and_the_running_peer_agrees(plan, network):
    own, *peers = [finding.text for finding in await found(plan, "rules")]
    assert own == (
        "version 1 of the rules is in force; version 2 takes effect with epoch 501816"
        " (2027-04-01 00:00 UTC)"
    )
    agreeing = network.reporters[-1].account.address
    assert f"{agreeing} uses the same versions (it knows {KNOWN})" in peers


async def test_rules__earlier_switch_over_planned__told_with_the_peer_that_differs(plan, network):
    plan = replace(plan, schedule=RuleSchedule({1: Epoch(0), 2: Epoch(500_000)}))
    own, *peers = [
        finding.text for finding in await found(plan, "rules") if finding.verdict is NOTED
    ]
    assert own == (
        "version 1 of the rules is in force; version 2 takes effect with epoch 500000"
        " (2027-01-15 08:00 UTC)"
    )
    behind = network.reporters[-1].account.address
    assert (
        f"from epoch 500000 on {behind} uses version 1 (it knows {KNOWN}), this reporter version 2"
    ) in peers


async def test_peers__some_answer__each_told(plan, network):
    findings = await found(plan, "peers")
    assert [finding.verdict for finding in findings] == [NOTED, NOTED, GOOD]
    assert network.reporters[-1].account.address in findings[-1].text


async def test_gpus__no_reporter_has_the_manifests__noted_until_one_has(plan, network):
    assert "GPU manifest of cluster 1, 2" in await told(plan, NOTED, "gpus")
    await network.give_manifests(network.reporters[-1:])
    assert "are known" in await told(plan, GOOD, "gpus")
    await network.schedule_gpu_set(CLUSTER, b"\x77" * 32, from_epoch := FIRST_EPOCH + 1_000)
    text = await told(plan, NOTED, "gpus")
    assert f"GPU manifest of cluster {CLUSTER} (from epoch {from_epoch} on)." in text
    assert f"`rackstream cluster go-live {CLUSTER} --reporter URL" in text


async def test_peers__another_than_named__bad_with_both(plan, network):
    running = network.reporters[-1]
    named = network.reporters[1].account.address
    peers = dict(plan.settings.peers) | {named: running.url}
    words = await told(changed(plan, peers=peers), BAD, "peers")
    assert named in words
    assert running.account.address in words


async def test_peers__too_few_named_for_a_quorum__bad_with_who_is_missing(plan, network):
    missing = [reporter.account.address for reporter in network.reporters[2:]]
    peers = {address: url for address, url in plan.settings.peers.items() if address not in missing}
    words = await told(changed(plan, peers=peers), BAD, "peers")
    assert all(address in words for address in missing)
    # One may be missing.
    peers[missing[0]] = plan.settings.peers[missing[0]]
    assert not [
        finding
        for finding in await found(changed(plan, peers=peers), "peers")
        if finding.verdict is BAD
    ]


def run(reporter: ReporterProcess, **environment: str | None) -> tuple[int, str]:
    """The command itself: its exit status and what it says."""
    changed = reporter.environment | {k: v for k, v in environment.items() if v is not None}
    for name in (name for name, value in environment.items() if value is None):
        changed.pop(name, None)
    done = run_forked("rackstream.oracle", "check", env=changed)
    assert changed.get("RACKSTREAM_ORACLE_KEY", "0xnothing")[2:] not in done.stdout + done.stderr
    return done.returncode, done.stdout


async def test_main__nothing_wrong__says_so_and_ends_with_0(network, deployment, tmp_path):
    deployments.save(tmp_path, deployment)
    status, said = await asyncio.to_thread(
        run, network.reporters[0], RACKSTREAM_ORACLE_DEPLOYMENTS_DIR=str(tmp_path)
    )
    assert status == 0
    assert said.splitlines()[-1] == "no problems found"
    # Two peers are not running, so their rules are unknown.
    assert said.splitlines()[-2] == "2 not checked: see ? above"
    assert all(line.startswith(("✓", "–", "? rules")) for line in said.splitlines()[:-2])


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
    status, said = await asyncio.to_thread(run, network.reporters[0], **changes)
    assert status == 1
    assert words in said
    assert all(line.startswith("✗ settings") for line in said.splitlines())


async def test_main__something_bad__ends_with_1(network):
    # The stage's record has no hashes.
    status, said = await asyncio.to_thread(run, network.reporters[0])
    assert status == 1
    recorded = deployments.load(network.stage.deployments, LOCAL_CHAIN_ID).contracts
    assert f"{len(recorded)} to be solved before the start" in said
    assert dev_accounts.REPORTERS[0].address in said
