"""ClusterShare.closeBooks: the end of a cluster; who holds now holds for good."""

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from tests.support.contracts.capital import deploy_commanded_share
from tests.support.contracts.enforcement import ALL
from tests.support.contracts.holdings import (
    HOLDER_FRACTION,
    HOLDER_SHARES,
    OTHER_FRACTION,
    OTHER_SHARES,
)
from tests.support.contracts.income import DAY, UINT256_MAX, OpenShare, delegate, is_close, streamed
from tests.support.contracts.registry import Status
from tests.support.contracts.scenario import SHARE, USD, Scenario, travel_to


@pytest.fixture(scope="module")
def live_cluster(
    scenario: Scenario,
    customer: AccountAPI,
    deployer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
) -> OpenShare:
    """A Live cluster whose share the customer funds and the deployer commands."""
    cluster_id = scenario.register_cluster()
    share = deploy_commanded_share(scenario, cluster_id, deployer, waterfall=customer)
    scenario.issue(share, [holder, other_holder], [HOLDER_SHARES, OTHER_SHARES])
    scenario.system.registry.goLive(cluster_id, sender=scenario.issuer)
    scenario.give_usd(customer, 10**6 * USD)
    scenario.system.stablecoin.approve(share, UINT256_MAX, sender=customer)
    return OpenShare(scenario, cluster_id, share, customer)


@pytest.fixture
def retired_cluster(live_cluster: OpenShare) -> OpenShare:
    live_cluster.scenario.system.registry.retire(
        live_cluster.cluster_id, sender=live_cluster.scenario.issuer
    )
    return live_cluster


@pytest.fixture
def closed_cluster(retired_cluster: OpenShare, keeper: AccountAPI) -> OpenShare:
    retired_cluster.share.closeBooks(sender=keeper)
    return retired_cluster


@pytest.fixture
def share(live_cluster: OpenShare) -> ContractInstance:
    return live_cluster.share


def test_close_books__cluster_retired__anyone_can_close_them_once(retired_cluster, share, attacker):
    assert not share.booksClosed()
    receipt = share.closeBooks(sender=attacker)
    [event] = receipt.decode_logs(share.BooksClosed)
    assert event.supply == HOLDER_SHARES + OTHER_SHARES
    assert share.booksClosed()
    with ape.reverts(share.ClusterShare_BooksClosed, clusterId=retired_cluster.cluster_id):
        share.closeBooks(sender=attacker)


def test_close_books__cluster_in_funding__refused(scenario, registry, enforcement, issuer):
    cluster_id = scenario.register_cluster()
    share = deploy_commanded_share(scenario, cluster_id, enforcement)
    assert registry.statusOf(cluster_id) == Status.FUNDING

    with ape.reverts(share.ClusterShare_NotRetired, clusterId=cluster_id):
        share.closeBooks(sender=issuer)


def test_close_books__cluster_live_or_suspended__refused(live_cluster, registry, registrar, issuer):
    cluster_id = live_cluster.cluster_id
    share = live_cluster.share
    assert registry.statusOf(cluster_id) == Status.LIVE
    with ape.reverts(share.ClusterShare_NotRetired, clusterId=cluster_id):
        share.closeBooks(sender=issuer)

    registry.suspend(cluster_id, sender=registrar)
    assert registry.statusOf(cluster_id) == Status.SUSPENDED
    with ape.reverts(share.ClusterShare_NotRetired, clusterId=cluster_id):
        share.closeBooks(sender=issuer)


def test_transfer__retired_and_books_open__moves(retired_cluster, share, holder, other_holder):
    share.transfer(other_holder, SHARE, sender=holder)
    assert share.balanceOf(other_holder) == OTHER_SHARES + SHARE
    assert (
        retired_cluster.scenario.system.registry.statusOf(retired_cluster.cluster_id)
        == Status.RETIRED
    )


@pytest.mark.parametrize("amount", [0, SHARE])
def test_transfer__books_closed__refused_like_transfer_from_and_burn(
    closed_cluster, share, holder, other_holder, spender, amount
):
    share.approve(spender, SHARE, sender=holder)
    refusal = {"clusterId": closed_cluster.cluster_id}
    with ape.reverts(share.ClusterShare_BooksClosed, **refusal):
        share.transfer(other_holder, amount, sender=holder)
    with ape.reverts(share.ClusterShare_BooksClosed, **refusal):
        share.transferFrom(holder, other_holder, amount, sender=spender)
    with ape.reverts(share.ClusterShare_BooksClosed, **refusal):
        share.burn(amount, sender=holder)
    assert not share.canTransfer(holder, other_holder, amount)
    assert share.totalSupply() == HOLDER_SHARES + OTHER_SHARES


@pytest.mark.usefixtures("closed_cluster")
def test_forced_transfer__books_closed__moves(share, holder, other_holder, enforcement):
    share.setFrozenTokens(holder, SHARE, sender=enforcement)
    share.forcedTransfer(holder, other_holder, SHARE, sender=enforcement)
    assert share.balanceOf(other_holder) == OTHER_SHARES + SHARE


@pytest.mark.usefixtures("closed_cluster")
def test_transfer_from__books_closed_and_encumbered__taker_delivers(
    share, authority, admin, holder, other_holder, keeper
):
    """This includes shares pledged after the closing: a lender must get its collateral."""
    taker = keeper
    authority.grantRole(roles.ENCUMBRANCER_ROLE, taker, 0, sender=admin)
    share.encumber(taker, 2 * SHARE, sender=holder)
    share.transferFrom(holder, other_holder, SHARE, sender=taker)
    assert share.balanceOf(other_holder) == OTHER_SHARES + SHARE
    assert share.encumbrances(holder, taker) == SHARE

    # An allowance does not let the taker move more than the pledge.
    share.approve(taker, SHARE, sender=holder)
    share.transferFrom(holder, other_holder, SHARE, sender=taker)  # Uses up the pledge.
    with ape.reverts(share.ClusterShare_BooksClosed):
        share.transferFrom(holder, other_holder, SHARE, sender=taker)


@pytest.mark.usefixtures("closed_cluster")
def test_recover__books_closed__moves_all(share, holder, replacement, enforcement):
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    share.recover(holder, replacement, sender=enforcement)
    assert share.balanceOf(holder) == 0
    assert share.balanceOf(replacement) == HOLDER_SHARES


def test_claim__books_closed_in_mid_stream__all_income_is_claimable_20_years_later(
    live_cluster, share, stablecoin, holder, other_holder
):
    start = int(live_cluster.fund(1_000 * USD).timestamp)
    live_cluster.scenario.system.registry.retire(
        live_cluster.cluster_id, sender=live_cluster.scenario.issuer
    )
    travel_to(start + DAY // 2)
    share.closeBooks(sender=holder)
    earned_at_closing = (
        streamed(1_000 * USD, start, int(chain.blocks.head.timestamp)) * HOLDER_FRACTION
    )

    assert is_close(live_cluster.earned(holder), earned_at_closing)

    travel_to(start + 20 * 365 * DAY)
    assert is_close(live_cluster.earned(holder), 1_000 * USD * HOLDER_FRACTION)

    share.claim(sender=holder)
    share.claimFor(other_holder, sender=holder)
    # Rounding costs each holder at most one unit.
    assert stablecoin.balanceOf(holder) + stablecoin.balanceOf(other_holder) >= 1_000 * USD - 2
    assert live_cluster.is_conserved(holder, other_holder)


def test_fund__books_closed__streams_to_the_last_holders(
    closed_cluster, share, holder, other_holder
):
    """Income may come late: costs are settled after the last epoch."""
    start = int(closed_cluster.fund(4 * USD).timestamp)
    travel_to(start + 2 * DAY)  # The stream has ended.
    assert is_close(closed_cluster.earned(holder), 4 * USD * HOLDER_FRACTION)
    assert is_close(closed_cluster.earned(other_holder), 4 * USD * OTHER_FRACTION)


@pytest.mark.usefixtures("closed_cluster")
def test_delegate__books_closed__votes_move(share, holder, delegatee):
    delegate(share, delegatee, sender=holder)
    assert share.getVotes(delegatee) == HOLDER_SHARES
