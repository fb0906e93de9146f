"""Enforcement.proposeForcedTransfer and proposeRecovery: the first of two signatures."""

from itertools import permutations

import ape
import pytest

from rackstream.chain import roles
from tests.support.contracts.enforcement import (
    FORCED_TRANSFER_DELAY,
    ORDER_LIFE,
    RECOVERY_DELAY,
    REFERENCE,
    ZERO_ADDRESS,
    OrderKind,
    OrderStatus,
    attest_replacement,
    investor_of,
)
from tests.support.contracts.holdings import HOLDER_SHARES
from tests.support.contracts.income import UINT256_MAX
from tests.support.contracts.scenario import SHARE

SUPPLY = 400_000 * SHARE
NO_INVESTOR = b"\0" * 16


def test_propose_forced_transfer__by_the_agent__records_the_order_and_freezes_nothing(
    enforced_cluster, holder, other_holder
):
    receipt = enforced_cluster.enforcement.proposeForcedTransfer(
        enforced_cluster.cluster_id,
        holder,
        other_holder,
        SHARE,
        REFERENCE,
        sender=enforced_cluster.agent,
    )
    order_id = receipt.return_value
    assert order_id == enforced_cluster.enforcement.orderCount()
    order = enforced_cluster.enforcement.order(order_id)
    executable_at = receipt.timestamp + FORCED_TRANSFER_DELAY

    assert order.executableAt == executable_at
    assert order.expiresAt == executable_at + ORDER_LIFE
    assert order.clusterId == enforced_cluster.cluster_id
    assert order.kind == OrderKind.FORCED_TRANSFER
    assert order.status == OrderStatus.PROPOSED
    assert order.amount == SHARE
    assert order.owner == holder.address
    assert order.to == other_holder.address
    assert order.reference_ == REFERENCE

    [event] = receipt.decode_logs(enforced_cluster.enforcement.OrderProposed)
    assert event.orderId == order_id
    assert event.clusterId == enforced_cluster.cluster_id
    assert event.actor == enforced_cluster.agent.address
    assert [str(value).lower() for value in event.order] == [
        str(value).lower() for _, value in order.items()
    ]
    assert enforced_cluster.share.availableBalanceOf(holder) == HOLDER_SHARES


def test_propose_recovery__of_two_wallets_of_one_investor__records_the_order_with_its_delay(
    enforced_cluster, scenario, holder, newcomer
):
    attest_replacement(scenario, holder, newcomer)
    receipt = enforced_cluster.enforcement.proposeRecovery(
        enforced_cluster.cluster_id, holder, newcomer, REFERENCE, sender=enforced_cluster.agent
    )
    order = enforced_cluster.enforcement.order(receipt.return_value)
    executable_at = receipt.timestamp + RECOVERY_DELAY

    assert order.executableAt == executable_at
    assert order.expiresAt == executable_at + ORDER_LIFE
    assert order.clusterId == enforced_cluster.cluster_id
    assert order.kind == OrderKind.RECOVERY
    assert order.status == OrderStatus.PROPOSED
    assert order.amount == 0
    assert order.owner == holder.address
    assert order.to == newcomer.address
    assert order.reference_ == REFERENCE


def test_propose_recovery__both_wallets_revoked__accepted(
    enforced_cluster, scenario, compliance, holder, newcomer
):
    """The registry still knows that both wallets belong to one investor."""
    attest_replacement(scenario, holder, newcomer)
    for wallet in (holder, newcomer):
        scenario.system.identity.revokeWallet(wallet, sender=compliance)
    assert enforced_cluster.propose_recovery(holder, newcomer)


def test_propose_forced_transfer__same_wallet_or_zero_address__refused(enforced_cluster, holder):
    wallet = holder.address
    for owner, to in ((wallet, wallet), (wallet, ZERO_ADDRESS), (ZERO_ADDRESS, wallet)):
        with ape.reverts(
            enforced_cluster.enforcement.Enforcement_InvalidParties, owner=owner, to=to
        ):
            enforced_cluster.propose_transfer(owner, to, 1)


@pytest.mark.parametrize("amount", [0, HOLDER_SHARES + 1, 2**64, 2**64 + 1, UINT256_MAX])
def test_propose_forced_transfer__of_nothing_or_more_than_the_owner_holds__refused(
    enforced_cluster, holder, other_holder, amount
):
    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_AmountOutOfRange,
        amount=amount,
        limit=HOLDER_SHARES,
    ):
        enforced_cluster.propose_transfer(holder, other_holder, amount)


def test_propose_recovery__to_the_lost_wallet_itself__refused(enforced_cluster, holder):
    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_InvalidParties,
        owner=holder.address,
        to=holder.address,
    ):
        enforced_cluster.propose_recovery(holder, holder)


def test_propose_recovery__of_another_investors_wallet__refused(
    enforced_cluster, holder, other_holder, attacker
):
    """Two wallets without an investor do not count as wallets of the same investor."""
    investor_ids = {
        holder.address: investor_of(holder),
        other_holder.address: investor_of(other_holder),
        attacker.address: NO_INVESTOR,
        ZERO_ADDRESS: NO_INVESTOR,
    }
    for lost, replacement in permutations(investor_ids, 2):
        with ape.reverts(
            enforced_cluster.enforcement.Enforcement_AnotherInvestor,
            lostInvestor=investor_ids[lost],
            replacementInvestor=investor_ids[replacement],
        ):
            enforced_cluster.propose_recovery(lost, replacement)


def test_propose__without_a_document__refused(enforced_cluster, scenario, holder, newcomer):
    attest_replacement(scenario, holder, newcomer)
    no_document = b"\0" * 32
    with ape.reverts(enforced_cluster.enforcement.Enforcement_ZeroReference):
        enforced_cluster.enforcement.proposeForcedTransfer(
            enforced_cluster.cluster_id,
            holder,
            newcomer,
            1,
            no_document,
            sender=enforced_cluster.agent,
        )
    with ape.reverts(enforced_cluster.enforcement.Enforcement_ZeroReference):
        enforced_cluster.enforcement.proposeRecovery(
            enforced_cluster.cluster_id,
            holder,
            newcomer,
            no_document,
            sender=enforced_cluster.agent,
        )


def test_propose__before_there_is_a_share__refused(enforced_cluster, scenario, holder, newcomer):
    attest_replacement(scenario, holder, newcomer)
    cluster_id = scenario.register_cluster()
    role = roles.over(roles.TRANSFER_AGENT, cluster_id)
    scenario.system.authority.grantRole(role, enforced_cluster.agent, 0, sender=scenario.issuer)

    with ape.reverts(enforced_cluster.enforcement.Enforcement_NoShare, clusterId=cluster_id):
        enforced_cluster.enforcement.proposeForcedTransfer(
            cluster_id, holder, newcomer, 1, REFERENCE, sender=enforced_cluster.agent
        )
    with ape.reverts(enforced_cluster.enforcement.Enforcement_NoShare, clusterId=cluster_id):
        enforced_cluster.enforcement.proposeRecovery(
            cluster_id, holder, newcomer, REFERENCE, sender=enforced_cluster.agent
        )


def test_propose__caller_is_not_the_clusters_agent__refused(
    enforced_cluster, scenario, authority, holder, newcomer, other_issuer, relayer
):
    other_agent = relayer
    attest_replacement(scenario, holder, newcomer)
    other_cluster = scenario.register_cluster(other_issuer)
    role = roles.over(roles.TRANSFER_AGENT, other_cluster)
    authority.grantRole(role, other_agent, 0, sender=other_issuer)
    for caller in (
        other_agent,
        enforced_cluster.trustee,
        scenario.issuer,
        scenario.registrar,
        holder,
    ):
        refusal = {
            "account": caller.address,
            "power": roles.TRANSFER_AGENT,
            "clusterId": enforced_cluster.cluster_id,
        }
        with ape.reverts(enforced_cluster.enforcement.Authorised_MissingPower, **refusal):
            enforced_cluster.enforcement.proposeForcedTransfer(
                enforced_cluster.cluster_id, holder, newcomer, 1, REFERENCE, sender=caller
            )
        with ape.reverts(enforced_cluster.enforcement.Authorised_MissingPower, **refusal):
            enforced_cluster.enforcement.proposeRecovery(
                enforced_cluster.cluster_id, holder, newcomer, REFERENCE, sender=caller
            )


def test_order__unknown_id__refused(enforced_cluster):
    for order_id in (0, int(enforced_cluster.enforcement.orderCount()) + 1, UINT256_MAX):
        with ape.reverts(enforced_cluster.enforcement.Enforcement_UnknownOrder, orderId=order_id):
            enforced_cluster.enforcement.order(order_id)
