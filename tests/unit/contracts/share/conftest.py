"""A share in Funding that a test's own account funds, and two holders of it; another that
Enforcement commands."""

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from tests.support.contracts.enforcement import (
    EnforcedCluster,
    attest_replacement,
    let_take,
    open_registered_share,
)
from tests.support.contracts.holder_desk import DeskClusters, open_desk_clusters
from tests.support.contracts.holdings import HOLDER_SHARES, OTHER_SHARES
from tests.support.contracts.income import UINT256_MAX, OpenShare, deploy_open_share
from tests.support.contracts.scenario import SHARE, USD, Scenario

AUTHORISED = 1_000_000 * SHARE


@pytest.fixture(scope="module")
def unissued(scenario: Scenario, customer: AccountAPI) -> OpenShare:
    """No shares issued of 1,000,000 authorised ones; the customer is the waterfall."""
    cluster_id = scenario.register_cluster(authorised_shares=AUTHORISED)
    scenario.open_funding(cluster_id)
    share = deploy_open_share(scenario, cluster_id, customer)
    scenario.give_usd(customer, 2 * 10**12 * USD)
    scenario.system.stablecoin.approve(share, UINT256_MAX, sender=customer)
    return OpenShare(scenario, cluster_id, share, customer)


@pytest.fixture(scope="module")
def held_share(
    unissued: OpenShare, scenario: Scenario, holder: AccountAPI, other_holder: AccountAPI
) -> OpenShare:
    """Three quarters are `holder`'s, a quarter is `other_holder`'s."""
    scenario.issue(unissued.share, [holder, other_holder], [HOLDER_SHARES, OTHER_SHARES])
    return unissued


@pytest.fixture(scope="module")
def share(held_share: OpenShare) -> ContractInstance:
    return held_share.share


@pytest.fixture(scope="module")
def taker(held_share: OpenShare, admin: AccountAPI, keeper: AccountAPI) -> AccountAPI:
    """An account to which shares may be pledged. It cannot hold shares itself."""
    let_take(held_share.scenario, admin, keeper)
    return keeper


@pytest.fixture(scope="module")
def newer_taker(held_share: OpenShare, admin: AccountAPI, relayer: AccountAPI) -> AccountAPI:
    let_take(held_share.scenario, admin, relayer)
    return relayer


@pytest.fixture
def takers(taker: AccountAPI, newer_taker: AccountAPI) -> tuple[AccountAPI, AccountAPI]:
    """The older and the newer."""
    return taker, newer_taker


@pytest.fixture
def enforcement(deployer: AccountAPI) -> AccountAPI:
    """The account that acts as the share's Enforcement contract."""
    return deployer


@pytest.fixture(scope="module")
def clusters(
    scenario: Scenario,
    customer: AccountAPI,
    deployer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
) -> DeskClusters:
    """Three clusters with income to claim, whose shares obey the deployer."""
    return open_desk_clusters(scenario, customer, deployer, holder, other_holder)


@pytest.fixture(scope="module")
def holder_desk(clusters: DeskClusters) -> ContractInstance:
    return clusters.desk


@pytest.fixture(scope="module")
def enforced_cluster(
    scenario: Scenario,
    customer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    transfer_agent: AccountAPI,
) -> EnforcedCluster:
    """Both offices of a cluster, three quarters of which `holder` has and a quarter
    `other_holder`."""
    system = scenario.system
    held_share = open_registered_share(scenario, customer, system.enforcement)
    scenario.issue(held_share.share, [holder, other_holder], [HOLDER_SHARES, OTHER_SHARES])
    system.authority.grantRole(
        roles.over(roles.TRANSFER_AGENT, held_share.cluster_id),
        transfer_agent,
        0,
        sender=scenario.issuer,
    )
    return EnforcedCluster(held_share, system.enforcement, transfer_agent, scenario.trustee)


@pytest.fixture
def replacement(scenario: Scenario, holder: AccountAPI, customer: AccountAPI) -> AccountAPI:
    """Another wallet of the same investor, who holds nothing in it."""
    attest_replacement(scenario, holder, customer)
    return customer


@pytest.fixture
def desk(deployer: AccountAPI) -> AccountAPI:
    """The account that acts as the share's HolderDesk."""
    return deployer


@pytest.fixture
def spender(keeper: AccountAPI) -> AccountAPI:
    return keeper


@pytest.fixture
def payee(keeper: AccountAPI) -> AccountAPI:
    return keeper


@pytest.fixture
def delegatee(keeper: AccountAPI) -> AccountAPI:
    return keeper
