"""Enforcement.confirmOrder and cancelOrder: the second signature, and taking either back."""

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from tests.support.contracts.enforcement import ALL, EnforcedCluster, OrderStatus
from tests.support.contracts.scenario import SHARE, Scenario


@pytest.fixture
def order_id(
    enforced_cluster: EnforcedCluster, holder: AccountAPI, other_holder: AccountAPI
) -> int:
    """A proposed forced transfer of a share."""
    return enforced_cluster.propose_transfer(holder, other_holder, SHARE)


@pytest.fixture
def other_clusters_officers(
    scenario: Scenario,
    authority: ContractInstance,
    other_issuer: AccountAPI,
    keeper: AccountAPI,
    relayer: AccountAPI,
) -> tuple[AccountAPI, AccountAPI]:
    """Transfer agent and trustee of another cluster."""
    other = scenario.register_cluster(other_issuer)
    authority.grantRole(roles.over(roles.TRANSFER_AGENT, other), keeper, 0, sender=other_issuer)
    authority.grantRole(roles.over(roles.TRUSTEE, other), relayer, 0, sender=scenario.registrar)
    return keeper, relayer


def status(enforced_cluster: EnforcedCluster, order_id: int) -> OrderStatus:
    return OrderStatus(enforced_cluster.enforcement.order(order_id).status)


def test_confirm_order__by_the_trustee__confirmed(enforced_cluster, order_id):
    receipt = enforced_cluster.confirm(order_id)
    [event] = receipt.decode_logs(enforced_cluster.enforcement.OrderConfirmed)
    assert event.orderId == order_id
    assert event.actor == enforced_cluster.trustee.address
    assert status(enforced_cluster, order_id) is OrderStatus.CONFIRMED


def test_confirm_order__again__refused(enforced_cluster, order_id):
    enforced_cluster.confirm(order_id)
    with ape.reverts(enforced_cluster.enforcement.Enforcement_AlreadyConfirmed, orderId=order_id):
        enforced_cluster.confirm(order_id)


def test_confirm_order__around_its_expiry__accepted_only_before(
    enforced_cluster, order_id, holder, other_holder
):
    expires_at = enforced_cluster.enforcement.order(order_id).expiresAt
    late_order_id = enforced_cluster.propose_transfer(holder, other_holder, SHARE)
    chain.pending_timestamp = expires_at - 1
    enforced_cluster.confirm(order_id)  # Does not revert.
    chain.pending_timestamp = enforced_cluster.enforcement.order(late_order_id).expiresAt
    with ape.reverts(enforced_cluster.enforcement.Enforcement_TooLate):
        enforced_cluster.confirm(late_order_id)


def test_confirm_order__caller_is_not_the_clusters_trustee__refused(
    enforced_cluster, scenario, order_id, other_clusters_officers, holder
):
    for caller in (
        *other_clusters_officers,
        enforced_cluster.agent,
        scenario.issuer,
        scenario.registrar,
        holder,
    ):
        with ape.reverts(
            enforced_cluster.enforcement.Authorised_MissingPower,
            account=caller.address,
            power=roles.TRUSTEE,
            clusterId=enforced_cluster.cluster_id,
        ):
            enforced_cluster.enforcement.confirmOrder(order_id, sender=caller)
    assert status(enforced_cluster, order_id) is OrderStatus.PROPOSED


@pytest.mark.parametrize("is_confirmed", [False, True])
@pytest.mark.parametrize("office", ["agent", "trustee"])
def test_cancel_order__by_agent_or_trustee__closes_the_order(
    enforced_cluster, order_id, holder, office, is_confirmed
):
    enforced_cluster.freeze(holder, ALL)
    if is_confirmed:
        enforced_cluster.confirm(order_id)
    caller = getattr(enforced_cluster, office)

    receipt = enforced_cluster.enforcement.cancelOrder(order_id, sender=caller)
    [event] = receipt.decode_logs(enforced_cluster.enforcement.OrderCancelled)
    assert event.orderId == order_id
    assert event.actor == caller.address
    assert status(enforced_cluster, order_id) is OrderStatus.CANCELLED

    chain.pending_timestamp = enforced_cluster.enforcement.order(order_id).executableAt
    refusal = {"orderId": order_id, "status": OrderStatus.CANCELLED}
    with ape.reverts(enforced_cluster.enforcement.Enforcement_OrderClosed, **refusal):
        enforced_cluster.enforcement.executeOrder(order_id, sender=enforced_cluster.agent)
    with ape.reverts(enforced_cluster.enforcement.Enforcement_OrderClosed, **refusal):
        enforced_cluster.confirm(order_id)
    with ape.reverts(enforced_cluster.enforcement.Enforcement_OrderClosed, **refusal):
        enforced_cluster.enforcement.cancelOrder(order_id, sender=caller)


def test_cancel_order__executed__refused(enforced_cluster, order_id, holder):
    enforced_cluster.freeze(holder, ALL)
    enforced_cluster.confirm_and_wait(order_id)
    enforced_cluster.enforcement.executeOrder(order_id, sender=holder)
    refusal = {"orderId": order_id, "status": OrderStatus.EXECUTED}
    with ape.reverts(enforced_cluster.enforcement.Enforcement_OrderClosed, **refusal):
        enforced_cluster.enforcement.cancelOrder(order_id, sender=enforced_cluster.trustee)


def test_cancel_order__caller_is_neither_agent_nor_trustee__refused(
    enforced_cluster, scenario, order_id, other_clusters_officers, holder, admin
):
    for caller in (*other_clusters_officers, scenario.issuer, scenario.registrar, holder, admin):
        with ape.reverts(
            enforced_cluster.enforcement.Enforcement_NotAnOffice,
            account=caller.address,
            clusterId=enforced_cluster.cluster_id,
        ):
            enforced_cluster.enforcement.cancelOrder(order_id, sender=caller)


def test_orders__unknown_id__refused(enforced_cluster, order_id):
    for unknown in (0, order_id + 1):
        refusal = {"orderId": unknown}
        with ape.reverts(enforced_cluster.enforcement.Enforcement_UnknownOrder, **refusal):
            enforced_cluster.confirm(unknown)
        with ape.reverts(enforced_cluster.enforcement.Enforcement_UnknownOrder, **refusal):
            enforced_cluster.enforcement.cancelOrder(unknown, sender=enforced_cluster.trustee)
        with ape.reverts(enforced_cluster.enforcement.Enforcement_UnknownOrder, **refusal):
            enforced_cluster.enforcement.executeOrder(unknown, sender=enforced_cluster.trustee)
