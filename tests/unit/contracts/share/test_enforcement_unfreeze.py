"""Enforcement.unfreeze and lapseFreeze: how a freeze ends."""

from __future__ import annotations

import ape
import pytest
from ape import chain

from rackstream.chain import roles
from tests.support.contracts.enforcement import ALL, FREEZE_COOLDOWN, FREEZE_SECONDS
from tests.support.contracts.scenario import SHARE, USD, travel_to

HOLDER_SHARES = 300_000 * SHARE


def test_unfreeze__part_by_the_agent__the_rest_keeps_its_time(enforced_cluster, holder):
    expires_at = enforced_cluster.freeze(holder, 50).timestamp + FREEZE_SECONDS
    receipt = enforced_cluster.unfreeze(holder, 20, by=enforced_cluster.agent)
    [event] = receipt.decode_logs(enforced_cluster.enforcement.FreezeLifted)
    assert event.clusterId == enforced_cluster.cluster_id
    assert event.account == holder.address
    assert event.actor == enforced_cluster.agent.address
    assert event.amount == 20
    assert enforced_cluster.terms(holder) == (20, 0, expires_at, 0, False)


def test_unfreeze__all_by_the_agent__free_and_a_cooldown(enforced_cluster, holder, other_holder):
    enforced_cluster.freeze(holder)
    lifted_at = enforced_cluster.unfreeze(holder, 0, by=enforced_cluster.agent).timestamp
    assert enforced_cluster.terms(holder) == (0, 0, 0, lifted_at + FREEZE_COOLDOWN, False)
    enforced_cluster.share.transfer(other_holder, HOLDER_SHARES, sender=holder)


def test_unfreeze__below_what_is_confirmed__for_the_trustee_alone(enforced_cluster, holder):
    enforced_cluster.freeze(holder, 50)
    enforced_cluster.confirm_freeze(holder, 30)
    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_ConfirmedFreeze, amount=29, confirmed=30
    ):
        enforced_cluster.unfreeze(holder, 29, by=enforced_cluster.agent)
    lifted_at = enforced_cluster.unfreeze(holder, 30, by=enforced_cluster.agent).timestamp
    assert enforced_cluster.terms(holder) == (30, 30, 0, lifted_at + FREEZE_COOLDOWN, False)
    enforced_cluster.unfreeze(holder, 10, by=enforced_cluster.trustee)
    assert enforced_cluster.terms(holder) == (10, 10, 0, lifted_at + FREEZE_COOLDOWN, False)
    enforced_cluster.unfreeze(holder, 0, by=enforced_cluster.trustee)
    assert enforced_cluster.terms(holder) == (0, 0, 0, lifted_at + FREEZE_COOLDOWN, False)


def test_unfreeze__all_that_is_unconfirmed_by_the_trustee__the_agent_has_to_wait(
    enforced_cluster, holder
):
    enforced_cluster.freeze(holder, 50)
    lifted_at = enforced_cluster.unfreeze(holder, 0, by=enforced_cluster.trustee).timestamp
    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_FreezeTooSoon,
        notBefore=lifted_at + FREEZE_COOLDOWN,
    ):
        enforced_cluster.freeze(holder, 1)


def test_unfreeze__whole_to_part__income_is_paid_again(enforced_cluster, holder):
    start = enforced_cluster.held_share.fund(4_000 * USD).timestamp
    enforced_cluster.freeze(holder)
    travel_to(start + 2 * 86_400)
    enforced_cluster.unfreeze(holder, HOLDER_SHARES, by=enforced_cluster.agent)
    assert enforced_cluster.share.claim(sender=holder).return_value in (
        3_000 * USD - 1,
        3_000 * USD,
    )
    assert enforced_cluster.share.availableBalanceOf(holder) == 0


@pytest.mark.parametrize("amount", [50, 51, ALL, 2**64 + 3])
def test_unfreeze__not_less_than_is_frozen__refused(enforced_cluster, holder, amount):
    enforced_cluster.freeze(holder, 50)
    for office in (enforced_cluster.agent, enforced_cluster.trustee):
        with ape.reverts(
            enforced_cluster.enforcement.Enforcement_NotLess, amount=amount, frozen=50
        ):
            enforced_cluster.unfreeze(holder, amount, by=office)


def test_unfreeze__by_neither_office__refused(
    enforced_cluster, scenario, authority, holder, other_issuer, keeper, admin
):
    other_cluster = scenario.register_cluster(other_issuer)
    role = roles.over(roles.TRANSFER_AGENT, other_cluster)
    authority.grantRole(role, keeper, 0, sender=other_issuer)
    enforced_cluster.freeze(holder, 50)
    for caller in (holder, keeper, scenario.issuer, scenario.registrar, admin):
        with ape.reverts(
            enforced_cluster.enforcement.Enforcement_NotAnOffice,
            account=caller.address,
            clusterId=enforced_cluster.cluster_id,
        ):
            enforced_cluster.unfreeze(holder, 0, by=caller)


def test_lapse_freeze__in_its_time__to_what_is_confirmed_by_anybody(enforced_cluster, holder):
    expires_at = enforced_cluster.freeze(holder, 50).timestamp + FREEZE_SECONDS
    enforced_cluster.confirm_freeze(holder, 20)
    chain.pending_timestamp = expires_at
    receipt = enforced_cluster.lapse(holder, by=holder)
    [event] = receipt.decode_logs(enforced_cluster.enforcement.FreezeLapsed)
    not_before = expires_at + FREEZE_COOLDOWN
    assert event.clusterId == enforced_cluster.cluster_id
    assert event.account == holder.address
    assert event.amount == 20
    assert event.notBefore == not_before
    assert enforced_cluster.terms(holder) == (20, 20, 0, not_before, False)
    assert enforced_cluster.share.availableBalanceOf(holder) == HOLDER_SHARES - 20


def test_lapse_freeze__too_early_or_nothing_to_lapse__refused(enforced_cluster, holder, attacker):
    with ape.reverts(enforced_cluster.enforcement.Enforcement_FreezeStands, expiresAt=0):
        enforced_cluster.lapse(holder, by=attacker)
    expires_at = enforced_cluster.freeze(holder, 50).timestamp + FREEZE_SECONDS
    chain.pending_timestamp = expires_at - 1
    with ape.reverts(enforced_cluster.enforcement.Enforcement_FreezeStands, expiresAt=expires_at):
        enforced_cluster.lapse(holder, by=attacker)
    chain.pending_timestamp = expires_at
    enforced_cluster.lapse(holder, by=attacker)
    with ape.reverts(enforced_cluster.enforcement.Enforcement_FreezeStands, expiresAt=0):
        enforced_cluster.lapse(holder, by=attacker)


def test_lapse_freeze__of_another_cluster__touches_this_one_not(
    enforced_cluster, scenario, holder, attacker
):
    other_cluster, _ = scenario.live_cluster([holder], [SHARE])
    chain.pending_timestamp = enforced_cluster.freeze(holder, 50).timestamp + FREEZE_SECONDS
    with ape.reverts(enforced_cluster.enforcement.Enforcement_FreezeStands, expiresAt=0):
        enforced_cluster.enforcement.lapseFreeze(other_cluster, holder, sender=attacker)
    assert enforced_cluster.terms(holder)[0] == 50
