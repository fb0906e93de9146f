"""Figures are disputed while real reporters go on: what is counted, who pays, and what is told."""

from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from itertools import chain
from types import SimpleNamespace
from typing import Any

import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain import deployments
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.telemetry.epochs import epoch_end, epoch_window_ms
from rackstream.domain.telemetry.figures import ClusterFigures, epoch_figures
from rackstream.domain.telemetry.reports import ClusterReport, Report
from rackstream.domain.telemetry.rules import schedule_of
from rackstream.domain.telemetry.samples import SampleSet
from rackstream.domain.types import LOCAL_CHAIN_ID, ROUND_SECONDS, Epoch
from rackstream.oracle.audit.checks.finding import AuditFinding, Outcome
from rackstream.oracle.audit.checks.reports import ReportCheck
from rackstream.oracle.audit.checks.sample_source import SampleSource
from rackstream.oracle.audit.checks.shards import ShardOptions
from rackstream.oracle.reporters import verification
from rackstream.oracle.reporters.plans import disputes
from rackstream.oracle.reporters.reader import DisputeState
from rackstream.oracle.reporters.verification import Check
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import rpc
from tests.support.chain.ape_chain import connected
from tests.support.contracts.system import instance
from tests.support.features.disputes import PlanRunner, Subject
from tests.support.measuring.reporting import (
    CLUSTER,
    GPU_SETS,
    SECOND_CLUSTER,
    ChainState,
    ReporterNetwork,
    epoch_batches,
    opened,
    sample_root_of,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")

WINDOW_SECONDS = 3_600
USD = 10**6
METRICS_CHECK = 2
"""The position of the check of the metrics in the result of `verify`."""
MAX_WATTS = 700
"""Of each GPU on the stage."""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    """Four reporters and a window of an hour."""
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("disputes")) as network:
        await network.set_dispute_window(WINDOW_SECONDS)
        await network.up()
        yield network


@contextmanager
def contracts_of(network: ReporterNetwork) -> Iterator[Any]:
    """The contracts, and who acts."""
    record = deployments.load(network.stage.deployments, LOCAL_CHAIN_ID)
    names = {
        "oracle": "MetricsOracle",
        "registry": "ClusterRegistry",
        "reporter_registry": "ReporterRegistry",
        "disputes": "Disputes",
    }
    with connected(network.anvil.url):
        from ape import accounts

        actors = accounts.test_accounts
        yield SimpleNamespace(
            **{field: instance(name, record.address_of(name)) for field, name in names.items()},
            plan_runner=PlanRunner(network.stage.deployments),
            stablecoin=instance("TestUsd", str(record.stablecoin)),
            deployer=actors[dev_accounts.DEPLOYER],
            challenger=actors[dev_accounts.KEEPER],
            arbiter=actors[dev_accounts.ADMIN],
        )


def subject_of(epoch: Epoch) -> Subject:
    return Subject(CLUSTER, epoch)


def challenge(network: ReporterNetwork, epoch: Epoch) -> None:
    with contracts_of(network) as system:
        bond = int(system.disputes.CHALLENGE_BOND_USD6())
        system.stablecoin.mint(system.challenger, bond, sender=system.deployer)
        system.plan_runner.send(
            system.challenger, disputes.challenge, *subject_of(epoch), "GPU 3 was down"
        )
        told = system.plan_runner.lines(subject_of(epoch))
        assert f"challenged by {system.challenger.address}, with a bond of $1,000.00" in told[0]
        assert told[1].endswith(": GPU 3 was down")
        assert told[-1].startswith("  the arbiter can rule until ")


async def counted_figures(network: ReporterNetwork, epoch: Epoch) -> int:
    """Wait until the cluster's epoch is counted; its figures then."""
    await network.reported(epoch)
    (event,) = [
        event
        for event in await network.oracle.events(["FiguresFinal"], from_block=0)
        if (event.fields["clusterId"], event.fields["epoch"]) == (CLUSTER, epoch)
    ]
    return int(event.fields["figures"])


async def report_until(network: ReporterNetwork, at: int) -> None:
    """Let time pass to `at`; every epoch that ends before it is posted with its samples."""
    while epoch_end(Epoch(await network.oracle.next_epoch(CLUSTER))) <= at:
        await network.posted()
    await network.move_to(at)


async def wait_for_state(network: ReporterNetwork, epoch: Epoch, state: str) -> dict[str, Any]:
    """Wait until every reporter says that of the epoch; the last one's words."""
    told: dict[str, Any] = {}
    for reporter in network.reporters:

        async def is_told(reporter: Any = reporter) -> bool:
            path = f"/v1/clusters/{CLUSTER}/reports/{epoch}"
            answer = await network.get(reporter, path)
            told.update(answer.json() if answer.status_code == 200 else {})
            return bool(
                answer.status_code == 200 and told["state"] == state and told["proof"] is not None
            )

        await network.until(is_told, f"epoch {epoch} {state} by {reporter.account.name}")
    return told


def verify_report(network: ReporterNetwork, epoch: Epoch) -> list[Check]:
    with contracts_of(network) as system:
        told = system.plan_runner.read(
            lambda _: verification.fetch(network.reporters[0].url, CLUSTER, epoch)
        )
        return system.plan_runner.read(lambda platform: verification.verify(platform, told))


async def audit_reports(network: ReporterNetwork, platform: Platform) -> list[AuditFinding]:
    """Audit the cluster's metrics. The stage's record begins after its reporters were named."""
    source = SampleSource(None, [reporter.url for reporter in network.reporters])
    schedule = schedule_of(platform.deployment.switch_overs, {})
    to = await platform.client.block()
    check = ReportCheck(platform, [CLUSTER], to, source, schedule, None, ShardOptions())
    try:
        return [found async for found in check.findings() if "signatures" not in found.subject]
    finally:
        await source.close()


async def is_cluster_disputed(network: ReporterNetwork) -> bool:
    meters = (await network.get(network.reporters[0], f"/v1/clusters/{CLUSTER}")).json()["meters"]
    return bool(meters["isDisputed"])


async def has_metric(network: ReporterNetwork, line: str) -> bool:
    return line in (await network.get(network.reporters[0], "/metrics")).text.splitlines()


async def test_challenge__figures_stand__counted_late_and_the_bond_lost(network):
    epoch, _ = await network.posted()
    before = await network.reading()
    challenge(network, epoch)
    held_report = await wait_for_state(network, epoch, "held")
    assert await is_cluster_disputed(network)
    line = f'rackstream_held_epochs{{cluster="{CLUSTER}"}} 1.0'
    await network.until(partial(has_metric, network, line), "the metrics say what is held")
    assert "the metrics are disputed" in verify_report(network, epoch)[METRICS_CHECK].what

    # The reporters go on: the next epoch is posted, and its window passes.
    following, final_at = await network.posted()
    await report_until(network, final_at + ROUND_SECONDS)
    await network.reported(following, SECOND_CLUSTER)
    assert await network.reading() == before

    # The arbiter upholds the figures and gets the challenger's bond. Both epochs now count.
    with contracts_of(network) as system:
        system.plan_runner.send(system.arbiter, disputes.uphold, *subject_of(epoch))
        bond = int(system.disputes.CHALLENGE_BOND_USD6())
        assert system.plan_runner.pay(system.deployer, system.arbiter) == bond
        assert system.plan_runner.pay(system.deployer, system.challenger) == 0
    await network.reported(following)
    assert await counted_figures(network, epoch) == int(held_report["packedFigures"])
    final = await wait_for_state(network, epoch, "final")
    assert final["packedFigures"] == held_report["packedFigures"]
    assert final["boundFigures"] is None
    assert not await is_cluster_disputed(network)
    checks = verify_report(network, epoch)
    assert all(check.holds for check in checks), checks
    assert checks[METRICS_CHECK].what.endswith("a dispute confirmed them")


async def test_challenge__figures_corrected__these_are_counted_and_the_signers_pay(network):
    """The challenger gets back the $1,000 bond, and half of each of three $1,000 penalties."""
    epoch, final_at = await network.posted()
    challenge(network, epoch)
    posted = ClusterFigures.unpack(
        int((await wait_for_state(network, epoch, "held"))["packedFigures"])
    )
    changes = {"billableGpuSeconds": 0, "busyGpuSeconds": 7, "availableGpuSeconds": 11}
    with contracts_of(network) as system:
        system.plan_runner.send(
            system.arbiter, partial(disputes.correct, blame=True), *subject_of(epoch), changes
        )
        paid = system.plan_runner.penalise(system.deployer, subject_of(epoch))
        assert {payment.signer for payment in paid} < {
            reporter.address for reporter in dev_accounts.REPORTERS
        }
        assert [payment.amount_usd6 for payment in paid] == [1_000 * USD] * 3
        assert system.plan_runner.penalise(system.deployer, subject_of(epoch)) == []
        lines = system.plan_runner.lines(subject_of(epoch))
        assert "  settled by the arbiter; the reporters that signed are at fault" in lines
        assert len([line for line in lines if line.endswith(" paid $1,000.00")]) == 3
        owed = system.plan_runner.pay(system.deployer, system.challenger)
        assert owed == (1_000 + 3 * 500) * USD
    await report_until(network, final_at)
    correct = replace(posted, available_gpu_seconds=11, busy_gpu_seconds=7, billable_gpu_seconds=0)
    assert await counted_figures(network, epoch) == correct.pack()
    final = await wait_for_state(network, epoch, "final")
    assert final["boundFigures"] == str(posted.pack())
    assert final["packedFigures"] == str(correct.pack())
    checks = verify_report(network, epoch)
    assert all(check.holds for check in checks), checks
    assert "a dispute was settled: " in checks[METRICS_CHECK].what
    with contracts_of(network) as system:
        findings = system.plan_runner.read(partial(audit_reports, network))
    (failure,) = [finding for finding in findings if finding.outcome is not Outcome.AGREES]
    assert "ruling contradicts the samples" in failure.remedy


async def test_refute__quorum_understated_energy__is_proved_by_honest_reporters_samples(network):
    """A quorum signs a watt-hour figure that the samples contradict, and tells no one about it."""
    previous, _ = await network.posted()
    epoch = Epoch(previous + 1)
    await network.move_to(epoch_end(epoch) - 30)
    await network.send(epoch_batches(network.stage, epoch))
    truth = await post_lie(network, epoch, energy_wh=100)
    assert (await wait_for_state(network, epoch, "waiting"))["figures"]["energyWh"] == 100
    with contracts_of(network) as system:
        url = network.reporters[0].url
        gpu = GPU_SETS[CLUSTER].gpus[0].uuid
        system.plan_runner.send(
            system.challenger, disputes.refute_by_energy, *subject_of(epoch), url, gpu
        )
        assert system.plan_runner.dispute(subject_of(epoch)).state is DisputeState.REFUTED

        # Refuted figures cannot be upheld. Their three signers pay, even without being blamed.
        with pytest.raises(ContractReverted) as refused:
            system.plan_runner.send(system.arbiter, disputes.uphold, *subject_of(epoch))
        assert refused.value.name == "Disputes_Refuted"
        changes = {"energyWh": truth.energy_wh}
        system.plan_runner.send(
            system.arbiter, partial(disputes.correct, blame=False), *subject_of(epoch), changes
        )
        assert len(system.plan_runner.penalise(system.deployer, subject_of(epoch))) == 3
        owed = system.plan_runner.pay(system.deployer, system.challenger)
        assert owed == 3 * 500 * USD, "half of each signer's $1,000 penalty"
    following, final_at = await network.posted()
    await report_until(network, final_at + ROUND_SECONDS)
    await network.reported(following)
    assert await counted_figures(network, epoch) == truth.pack()
    final = await wait_for_state(network, epoch, "final")
    assert final["packedFigures"] == str(truth.pack())
    checks = verify_report(network, epoch)
    assert all(check.holds for check in checks), checks


async def post_lie(network: ReporterNetwork, epoch: Epoch, energy_wh: int) -> ClusterFigures:
    """A quorum's keys sign and post it, in the very block that ends the epoch; the true figures."""
    start_ms, end_ms = epoch_window_ms(epoch)
    batches = chain.from_iterable(
        epoch_batches(network.stage, Epoch(hour)) for hour in (epoch - 1, epoch)
    )
    samples = SampleSet(
        chain.from_iterable(
            batch.batch.samples for batch in batches if batch.batch.cluster_id == CLUSTER
        ),
        start_ms,
        end_ms,
    )
    truth = epoch_figures(GPU_SETS[CLUSTER], epoch, samples.samples, MAX_WATTS)
    words = {name: getattr(truth, name) for name in truth.__slots__} | {"energy_wh": energy_wh}
    lie = ClusterReport(
        ClusterFigures(**words), sample_root_of(GPU_SETS[CLUSTER], epoch, samples.samples)
    )
    report = Report(await network.oracle.reporter_set_id(), epoch, 0, [lie])
    domain = oracle_domain(LOCAL_CHAIN_ID, network.stage.oracle)
    signatures = b"".join(
        account.signer.sign(report.digest(domain)) for account in dev_accounts.REPORTERS[:3]
    )
    header = (report.reporter_set_id, epoch, 0, report.root)
    with contracts_of(network) as system:
        transaction = {
            "from": str(system.challenger.address),
            "to": network.stage.oracle,
            "data": to_hex(network.oracle.encode("postReport", header, report.figures, signatures)),
            "gas": hex(2_000_000),
        }
    # A reporter's own transaction would end the epoch before the lie is there, were it mined first.
    port = network.anvil.port
    rpc(port, "evm_setAutomine", False)
    hash_ = rpc(port, "eth_sendTransaction", transaction)
    rpc(port, "evm_setNextBlockTimestamp", epoch_end(epoch))
    rpc(port, "evm_mine")
    rpc(port, "evm_setAutomine", True)
    assert rpc(port, "eth_getTransactionReceipt", hash_)["status"] == "0x1"

    async def is_other_reported() -> bool:
        return await network.oracle.next_epoch(SECOND_CLUSTER) == epoch + 1

    await network.until(is_other_reported, "the other cluster's epoch, by honest reporters")
    return truth


async def test_lapse__arbiter_says_nothing__counted_as_posted_and_the_bond_back(network):
    epoch, _ = await network.posted()
    challenge(network, epoch)
    held_report = await wait_for_state(network, epoch, "held")
    # Stop the reporters, or they would report each of the 168 hours until the deadline.
    for reporter in network.reporters:
        reporter.kill()
    with contracts_of(network) as system:
        deadline_at = system.plan_runner.dispute(subject_of(epoch)).deadline_at
    await network.move_to(deadline_at)
    with contracts_of(network) as system:
        assert (
            "anybody can settle the dispute (`rackstream dispute expire "
            in system.plan_runner.lines(subject_of(epoch))[-1]
        )
        system.plan_runner.send(system.deployer, disputes.expire, *subject_of(epoch))
        lines = system.plan_runner.lines(subject_of(epoch))
        assert lines[-1].startswith(
            "  settled after the arbiter's deadline; the reporters that signed are not"
        )
        owed = system.plan_runner.pay(system.deployer, system.challenger)
        assert owed == int(system.disputes.CHALLENGE_BOND_USD6())
        max_epochs = 9
        system.oracle.finalize(CLUSTER, max_epochs, sender=system.deployer)
    assert await counted_figures(network, epoch) == int(held_report["packedFigures"])
