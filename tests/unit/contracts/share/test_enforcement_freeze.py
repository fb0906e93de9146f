"""Enforcement.freeze: at once, for FREEZE_SECONDS."""

import ape
import pytest
from ape import chain

from rackstream.chain import roles
from tests.support.contracts.enforcement import (
    ALL,
    FREEZE_COOLDOWN,
    FREEZE_SECONDS,
    REFERENCE,
    FreezeState,
)
from tests.support.contracts.holdings import HOLDER_SHARES
from tests.support.contracts.income import DAY, UINT256_MAX


def test_freeze__part_of_the_balance__applies_at_once_with_an_expiry(
    enforced_cluster, holder, other_holder
):
    receipt = enforced_cluster.freeze(holder, HOLDER_SHARES - 7)
    expires_at = receipt.timestamp + FREEZE_SECONDS
    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=HOLDER_SHARES - 7, expires_at=expires_at
    )

    [event] = receipt.decode_logs(enforced_cluster.enforcement.AccountFrozen)
    assert event.clusterId == enforced_cluster.cluster_id
    assert event.account == holder.address
    assert event.actor == enforced_cluster.agent.address
    assert event.amount == HOLDER_SHARES - 7
    assert event.expiresAt == expires_at
    assert event.reference_ == REFERENCE
    with ape.reverts(enforced_cluster.share.ERC7943InsufficientUnfrozenBalance):
        enforced_cluster.share.transfer(other_holder, 8, sender=holder)

    # The 7 unfrozen units can still be sent.
    enforced_cluster.share.transfer(other_holder, 7, sender=holder)


@pytest.mark.parametrize("amount", [ALL, 2**64, UINT256_MAX])
def test_freeze__amount_of_64_bits_or_more__is_a_full_freeze(enforced_cluster, holder, amount):
    receipt = enforced_cluster.freeze(holder, amount)
    assert enforced_cluster.freeze_state(holder).frozen == ALL
    [event] = receipt.decode_logs(enforced_cluster.enforcement.AccountFrozen)
    assert event.amount == ALL


def test_freeze__amount_raised__keeps_the_first_expiry(enforced_cluster, holder):
    expires_at = enforced_cluster.freeze(holder, 5).timestamp + FREEZE_SECONDS
    chain.pending_timestamp = expires_at - 1
    receipt = enforced_cluster.freeze(holder, ALL)
    assert enforced_cluster.freeze_state(holder) == FreezeState(frozen=ALL, expires_at=expires_at)
    [event] = receipt.decode_logs(enforced_cluster.enforcement.AccountFrozen)
    assert event.expiresAt == expires_at


@pytest.mark.parametrize(
    ("frozen", "amount"),
    [
        pytest.param(5, 5, id="same"),
        pytest.param(5, 4, id="less"),
        pytest.param(5, 0, id="zero"),
        pytest.param(ALL, UINT256_MAX, id="capped at a full freeze"),
    ],
)
def test_freeze__not_more_than_is_frozen__refused(enforced_cluster, holder, frozen, amount):
    enforced_cluster.freeze(holder, frozen)
    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_NotMore, amount=min(amount, ALL), frozen=frozen
    ):
        enforced_cluster.freeze(holder, amount)


def test_freeze__zero_shares__refused(enforced_cluster, holder):
    with ape.reverts(enforced_cluster.enforcement.Enforcement_NotMore, amount=0, frozen=0):
        enforced_cluster.freeze(holder, 0)


def test_freeze__earlier_freeze_expired_but_not_lapsed__refused(enforced_cluster, holder):
    expires_at = enforced_cluster.freeze(holder, 5).timestamp + FREEZE_SECONDS
    chain.pending_timestamp = expires_at
    with ape.reverts(enforced_cluster.enforcement.Enforcement_FreezeOver, expiresAt=expires_at):
        enforced_cluster.freeze(holder, 6)


def test_freeze__after_a_lapse__refused_until_the_cooldown_is_over(
    enforced_cluster, holder, attacker
):
    """The lapse is sent 1,000 seconds late. The cooldown counts from then, not from the expiry."""
    frozen_at = enforced_cluster.freeze(holder, 5).timestamp
    chain.pending_timestamp = frozen_at + FREEZE_SECONDS + 1_000
    not_before = enforced_cluster.lapse(holder, by=attacker).timestamp + FREEZE_COOLDOWN
    chain.pending_timestamp = not_before - 1
    with ape.reverts(enforced_cluster.enforcement.Enforcement_FreezeTooSoon, notBefore=not_before):
        enforced_cluster.freeze(holder, 1)

    chain.pending_timestamp = not_before
    enforced_cluster.freeze(holder, 1)
    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=1, expires_at=not_before + FREEZE_SECONDS, cooldown_until=not_before
    )


def test_freeze__more_than_the_confirmed_amount__gets_a_new_expiry(enforced_cluster, holder):
    frozen_at = enforced_cluster.freeze(holder, 5).timestamp
    chain.pending_timestamp = frozen_at + FREEZE_SECONDS // 2
    enforced_cluster.confirm_freeze(holder, 5)
    assert enforced_cluster.freeze_state(holder) == FreezeState(frozen=5, confirmed=5)

    enforced_cluster.wait(2 * FREEZE_SECONDS)
    expires_at = enforced_cluster.freeze(holder, 9).timestamp + FREEZE_SECONDS
    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=9, confirmed=5, expires_at=expires_at
    )


def test_freeze__account_without_shares__freezes_shares_that_arrive(
    enforced_cluster, scenario, holder, newcomer
):
    scenario.attest(newcomer)
    enforced_cluster.freeze(newcomer, 10)
    enforced_cluster.share.transfer(newcomer, 12, sender=holder)
    assert enforced_cluster.share.availableBalanceOf(newcomer) == 12 - 10


def test_freeze__without_a_document__refused(enforced_cluster, holder):
    with ape.reverts(enforced_cluster.enforcement.Enforcement_ZeroReference):
        enforced_cluster.enforcement.freeze(
            enforced_cluster.cluster_id, holder, 1, b"\0" * 32, sender=enforced_cluster.agent
        )


def test_freeze__before_there_is_a_share__refused(enforced_cluster, scenario, holder):
    cluster_id = scenario.register_cluster()
    scenario.system.authority.grantRole(
        roles.over(roles.TRANSFER_AGENT, cluster_id),
        enforced_cluster.agent,
        0,
        sender=scenario.issuer,
    )
    with ape.reverts(enforced_cluster.enforcement.Enforcement_NoShare, clusterId=cluster_id):
        enforced_cluster.enforcement.freeze(
            cluster_id, holder, 1, REFERENCE, sender=enforced_cluster.agent
        )
    with ape.reverts(enforced_cluster.enforcement.Enforcement_NoShare, clusterId=cluster_id):
        enforced_cluster.enforcement.freezeOf(cluster_id, holder)


def test_freeze__caller_is_not_the_clusters_agent__refused(
    enforced_cluster, scenario, authority, holder, other_holder, other_issuer, keeper, admin
):
    other_cluster = scenario.register_cluster(other_issuer)
    authority.grantRole(
        roles.over(roles.TRANSFER_AGENT, other_cluster), keeper, 0, sender=other_issuer
    )
    for caller in (keeper, enforced_cluster.trustee, scenario.issuer, admin, holder, other_holder):
        with ape.reverts(
            enforced_cluster.enforcement.Authorised_MissingPower,
            account=caller.address,
            power=roles.TRANSFER_AGENT,
            clusterId=enforced_cluster.cluster_id,
        ):
            enforced_cluster.enforcement.freeze(
                enforced_cluster.cluster_id, holder, 1, REFERENCE, sender=caller
            )


def test_freeze__agent_keeps_lowering_and_raising_it__still_lapses_after_30_days(
    enforced_cluster, holder, other_holder, keeper
):
    """The agent must then wait for the cooldown, so the holder can transfer its shares."""
    start = enforced_cluster.freeze(holder, HOLDER_SHARES).timestamp
    for day in (10, 20, 29):
        chain.pending_timestamp = start + day * DAY
        enforced_cluster.unfreeze(holder, down_to=1, by=enforced_cluster.agent)
        enforced_cluster.freeze(holder, HOLDER_SHARES)

    chain.pending_timestamp = start + FREEZE_SECONDS
    enforced_cluster.lapse(holder, by=keeper)
    with ape.reverts(enforced_cluster.enforcement.Enforcement_FreezeTooSoon):
        enforced_cluster.freeze(holder, 1)

    enforced_cluster.share.transfer(other_holder, HOLDER_SHARES, sender=holder)


def test_freeze__lifted_by_the_agent_before_it_lapses__also_starts_the_cooldown(
    enforced_cluster, holder
):
    frozen_at = enforced_cluster.freeze(holder, 5).timestamp
    chain.pending_timestamp = frozen_at + FREEZE_SECONDS - 1
    lifted_at = enforced_cluster.unfreeze(holder, down_to=0, by=enforced_cluster.agent).timestamp

    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_FreezeTooSoon,
        notBefore=lifted_at + FREEZE_COOLDOWN,
    ):
        enforced_cluster.freeze(holder, 1)
