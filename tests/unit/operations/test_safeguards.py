"""safeguards.py: pauses of incoming money, and suspended clusters."""

from __future__ import annotations

from ape.api import AccountAPI

from rackstream.deployment.system import System
from rackstream.operations.lifecycle import safeguards
from tests.support.scenario import SHARE, Scenario


def test_suspend__live_cluster__is_suspended_until_that_ends(
    system: System, scenario: Scenario, holder: AccountAPI, registrar: AccountAPI
) -> None:
    cluster_id, _ = scenario.live_cluster([holder], [SHARE])

    assert safeguards.suspend(system, cluster_id, registrar)
    assert not safeguards.suspend(system, cluster_id, registrar)
    assert safeguards.end_suspension(system, cluster_id, registrar)
    assert not safeguards.end_suspension(system, cluster_id, registrar)
