"""retirement.py: a cluster's retirement, and what is left for its final holders."""

from __future__ import annotations

import pytest
from ape import chain
from ape.api import AccountAPI

from rackstream.errors import UnknownCluster
from rackstream.operations import clusters
from rackstream.operations.lifecycle import retirement
from tests.support.scenario import SHARE, Scenario

REFERENCE = b"\x44" * 32


@pytest.fixture(scope="module")
def cluster_id(scenario: Scenario, holder: AccountAPI, other_holder: AccountAPI) -> int:
    """A Live one whose shares are held 3 to 1."""
    cluster_id, _ = scenario.live_cluster([holder, other_holder], [3 * SHARE, SHARE])
    return cluster_id


def test_retire__live_cluster__is_retired_and_its_books_closed_once(
    scenario: Scenario, cluster_id: int, issuer: AccountAPI
) -> None:
    system = scenario.system

    assert retirement.retire(system, cluster_id, issuer) == ["retired", "books closed"]
    height = chain.blocks.height
    assert retirement.retire(system, cluster_id, issuer) == []

    assert chain.blocks.height == height
    assert clusters.share_of(system, cluster_id).booksClosed()


def test_retire__books_left_open__closes_them(
    scenario: Scenario, cluster_id: int, issuer: AccountAPI
) -> None:
    scenario.system.registry.retire(cluster_id, sender=issuer)

    assert retirement.retire(scenario.system, cluster_id, issuer) == ["books closed"]


def test_retire__unknown_cluster__is_said(scenario: Scenario, issuer: AccountAPI) -> None:
    with pytest.raises(UnknownCluster, match="cluster 9999 is not known"):
        retirement.retire(scenario.system, 9_999, issuer)
