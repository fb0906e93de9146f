"""MetricsOracle.setReporters: 1 to 31 distinct accounts, at once."""

import ape
import pytest

from tests.support.chain import built
from tests.support.contracts.oracle import ReporterGroup, quorum_of, reporter_keys
from tests.support.contracts.scenario import travel_to_epoch

ZERO_ADDRESS = "0x" + "00" * 20
ADDRESSES = [key.address for key in reporter_keys(32)]


@pytest.mark.parametrize("count", [1, 2, 4, 31])
def test_set_reporters__one_to_31_reporters__are_stored_in_order(oracle, oracle_admin, count):
    before = oracle.reporterSetId()
    receipt = oracle.setReporters(ADDRESSES[:count], sender=oracle_admin)

    assert list(oracle.reporters()) == ADDRESSES[:count]
    assert oracle.reporterSetId() == before + 1
    assert oracle.quorum() == quorum_of(count)
    [event] = receipt.decode_logs(oracle.ReportersChanged)
    assert event.event_arguments == {
        "reporterSetId": before + 1,
        "reporters": ADDRESSES[:count],
        "quorum": quorum_of(count),
    }


def test_set_reporters__set_replaced__only_the_new_reporters_can_sign(
    reporter_group, oracle, oracle_admin, cluster_id, first_epoch
):
    dropped, kept = reporter_group.keys[:5], reporter_group.keys[5:]
    new_set = reporter_keys(11)[5:]  # The two kept keys and four new ones.
    oracle.setReporters([key.address for key in new_set], sender=oracle_admin)
    assert not any(oracle.isReporter(key.address) for key in dropped)
    assert all(oracle.isReporter(key.address) for key in kept)
    assert all(oracle.isReporter(key.address) for key in new_set)

    travel_to_epoch(first_epoch + 1)
    report = reporter_group.report(first_epoch, cluster_id)
    with ape.reverts(oracle.MetricsOracle_NotAReporter, index=0, signer=dropped[0].address):
        reporter_group.post(report)
    reporter_group.post(report, new_set[: quorum_of(len(new_set))])
    assert reporter_group.reading(cluster_id).epoch == first_epoch


@pytest.mark.parametrize("count", [0, 32])
def test_set_reporters__too_few_or_many__refused(oracle, oracle_admin, count):
    with ape.reverts(oracle.MetricsOracle_ReporterCount, count=count, minimum=1, maximum=31):
        oracle.setReporters(ADDRESSES[:count], sender=oracle_admin)


@pytest.mark.parametrize("position", [0, 3])
def test_set_reporters__zero_address__refused(oracle, oracle_admin, position):
    addresses = [*ADDRESSES[:position], ZERO_ADDRESS, *ADDRESSES[position:4]]
    with ape.reverts(oracle.MetricsOracle_BadReporter, reporter=ZERO_ADDRESS):
        oracle.setReporters(addresses, sender=oracle_admin)


@pytest.mark.parametrize(("first", "second"), [(0, 1), (0, 30), (29, 30), (7, 12)])
def test_set_reporters__duplicate_address__refused(oracle, oracle_admin, first, second):
    addresses = ADDRESSES[:31]
    addresses[second] = addresses[first]
    with ape.reverts(oracle.MetricsOracle_BadReporter, reporter=addresses[first]):
        oracle.setReporters(addresses, sender=oracle_admin)


def test_set_reporters__without_the_role__refused(oracle, admin, issuer, attacker):
    for account in (admin, issuer, attacker):
        with ape.reverts(oracle.AccessManagedUnauthorized, caller=account.address):
            oracle.setReporters(ADDRESSES[:4], sender=account)


def test_set_reporters__never_set__nobody_reports(
    authority, registry, deployer, reporter_group, cluster_id, first_epoch
):
    fresh = deployer.deploy(built.MetricsOracle, authority, registry)
    assert list(fresh.reporters()) == []
    assert fresh.reporterSetId() == 0
    assert fresh.quorum() == 1
    assert not fresh.isReporter(ZERO_ADDRESS)

    unregistered_group = ReporterGroup(fresh, reporter_group.keys, reporter_group.transmitter)
    travel_to_epoch(first_epoch + 1)
    report = unregistered_group.report(first_epoch, cluster_id)
    with ape.reverts(fresh.MetricsOracle_NoQuorum, signatures=0, quorum=1):
        unregistered_group.post(report, [])
    with ape.reverts(
        fresh.MetricsOracle_NotAReporter, index=0, signer=reporter_group.keys[0].address
    ):
        unregistered_group.post(report, reporter_group.keys[:1])


def test_is_reporter__other_accounts__is_false(reporter_group, oracle, attacker, oracle_admin):
    assert all(oracle.isReporter(key.address) for key in reporter_group.keys)
    for account in (attacker.address, oracle_admin.address, oracle.address, ZERO_ADDRESS):
        assert not oracle.isReporter(account)
