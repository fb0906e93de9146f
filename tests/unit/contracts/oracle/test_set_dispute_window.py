"""MetricsOracle.setDisputeWindow: 0 to 1 day, for later reports."""

import ape
import pytest

from tests.support.contracts.oracle import DAY_SECONDS


@pytest.mark.parametrize("seconds", [0, 1, 3_600, DAY_SECONDS])
def test_set_dispute_window__in_range__is_stored_and_logged(oracle, oracle_admin, seconds):
    oracle.setDisputeWindow(77, sender=oracle_admin)
    receipt = oracle.setDisputeWindow(seconds, sender=oracle_admin)
    assert oracle.disputeWindowSeconds() == seconds
    [event] = receipt.decode_logs(oracle.DisputeWindowChanged)
    assert event.event_arguments == {"previousSeconds": 77, "newSeconds": seconds}


@pytest.mark.parametrize("seconds", [DAY_SECONDS + 1, 2**32, 2**256 - 1])
def test_set_dispute_window__above_a_day__refused(oracle, oracle_admin, seconds):
    with ape.reverts(
        oracle.MetricsOracle_WindowOutOfRange, secondsAsked=seconds, limit=DAY_SECONDS
    ):
        oracle.setDisputeWindow(seconds, sender=oracle_admin)


def test_set_dispute_window__without_the_role__refused(oracle, admin, issuer, attacker):
    for account in (admin, issuer, attacker):
        with ape.reverts(oracle.AccessManagedUnauthorized, caller=account.address):
            oracle.setDisputeWindow(0, sender=account)


def test_dispute_window_seconds__as_deployed__zero(oracle):
    assert oracle.disputeWindowSeconds() == 0
    assert oracle.MAX_DISPUTE_WINDOW_SECONDS() == DAY_SECONDS
