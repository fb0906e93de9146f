"""Reporters were absent for 25 days after a cluster went live, and its GPUs worked throughout."""

from ape import chain

from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.library.shortcuts.bulk_reports import BulkReports
from rackstream.oracle.reporters.tasks import FinalizeTasks
from tests.support.contracts.borrowing import offer_and_borrow
from tests.support.contracts.oracle import let_name_reporters, reporter_keys
from tests.support.features.owners import days_later, deployment, run_keeper  # noqa: F401

# ruff: noqa: F811

BACKLOG_DAYS = 25


def test_finalize__a_long_backlog__records_the_acceptance_before_it_is_too_late(
    recorded_scenario,
    run_keeper,
    admin,
    oracle_admin,
    issuer,
    newcomer,
    transfer_agent,
    relayer,
    holder,
):
    oracle = recorded_scenario.system.oracle
    (key,) = reporter_keys(1)
    let_name_reporters(recorded_scenario.system, oracle_admin, admin)
    oracle.setReporters([key.address], sender=oracle_admin)
    oracle.setDisputeWindow(3_600, sender=oracle_admin)
    recorded_scenario.attest(holder)
    offered = offer_and_borrow(recorded_scenario, issuer, newcomer, transfer_agent, relayer)
    offered.sell([holder], [1_500])
    gpus = offered.raised.vehicle.hardware().plannedGpus
    days_later(BACKLOG_DAYS + 1)
    domain = oracle_domain(chain.chain_id, oracle.address)
    reports = BulkReports(domain, Signer(bytes(key.key)), oracle.reporterSetId())
    fully_available_hour = ClusterFigures(1, 0, gpus * 3_600, gpus * 3_600, 0, 0)
    day = [[fully_available_hour]] * 24
    for _ in range(BACKLOG_DAYS):
        code = reports.creation_code(oracle.nextEpoch(1), day)
        relayer.call(
            chain.provider.network.ecosystem.create_transaction(data=code, sender=relayer.address)
        )
    days_later(1)

    sent = [kind for _ in range(BACKLOG_DAYS) for kind in run_keeper(FinalizeTasks)[0]]

    assert sent.count("accept") == 1
    assert offered.raised.vehicle.hardware().acceptedGpus == gpus
    assert oracle.reading(1).epoch == oracle.nextEpoch(1) - 1
