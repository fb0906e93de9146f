"""Enforcement.confirmFreeze and waiveCooldown: what the trustee adds to the agent's power."""

from __future__ import annotations

import ape
import pytest
from ape import chain

from rackstream.chain import roles
from tests.support.contracts.enforcement import ALL, FREEZE_COOLDOWN, FREEZE_SECONDS
from tests.support.contracts.income import UINT256_MAX


def test_confirm_freeze__all_that_is_frozen__stands_for_ever(enforced_cluster, holder, attacker):
    enforced_cluster.freeze(holder, 50)
    receipt = enforced_cluster.confirm_freeze(holder, 50)
    [event] = receipt.decode_logs(enforced_cluster.enforcement.FreezeConfirmed)
    assert event.clusterId == enforced_cluster.cluster_id
    assert event.account == holder.address
    assert event.actor == enforced_cluster.trustee.address
    assert event.confirmedAmount == 50
    assert enforced_cluster.terms(holder) == (50, 50, 0, 0, False)
    enforced_cluster.wait(10 * FREEZE_SECONDS)
    with ape.reverts(enforced_cluster.enforcement.Enforcement_FreezeStands, expiresAt=0):
        enforced_cluster.lapse(holder, by=attacker)


def test_confirm_freeze__less_than_was_frozen_meanwhile__the_unseen_lapses(
    enforced_cluster, holder, attacker
):
    expires_at = enforced_cluster.freeze(holder, 50).timestamp + FREEZE_SECONDS
    enforced_cluster.freeze(holder, ALL)
    enforced_cluster.confirm_freeze(holder, 50)
    assert enforced_cluster.terms(holder) == (ALL, 50, expires_at, 0, False)
    chain.pending_timestamp = expires_at
    enforced_cluster.lapse(holder, by=attacker)
    assert enforced_cluster.terms(holder)[:3] == (50, 50, 0)


@pytest.mark.parametrize("amount", [ALL, UINT256_MAX])
def test_confirm_freeze__of_everything__everything(enforced_cluster, holder, amount):
    enforced_cluster.freeze(holder)
    enforced_cluster.confirm_freeze(holder, amount)
    assert enforced_cluster.terms(holder) == (ALL, ALL, 0, 0, False)


@pytest.mark.parametrize(
    ("amount", "confirmed", "frozen"),
    [(0, 0, 0), (1, 0, 0), (ALL, 0, 0), (0, 0, 50), (51, 0, 50), (20, 20, 50), (19, 20, 50)],
)
def test_confirm_freeze__nothing_more_or_more_than_is_frozen__refused(
    enforced_cluster, holder, amount, confirmed, frozen
):
    if frozen:
        enforced_cluster.freeze(holder, frozen)
    if confirmed:
        enforced_cluster.confirm_freeze(holder, confirmed)
    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_ConfirmationOutOfRange,
        amount=amount,
        confirmed=confirmed,
        frozen=frozen,
    ):
        enforced_cluster.confirm_freeze(holder, amount)


def test_confirm_freeze__over_but_not_lapsed__still_in_time(enforced_cluster, holder):
    chain.pending_timestamp = enforced_cluster.freeze(holder, 5).timestamp + FREEZE_SECONDS + 7
    enforced_cluster.confirm_freeze(holder, 5)
    assert enforced_cluster.terms(holder) == (5, 5, 0, 0, False)


def test_confirm_freeze__by_whom_has_no_such_power__refused(
    enforced_cluster, scenario, holder, admin
):
    enforced_cluster.freeze(holder, 5)
    for caller in (enforced_cluster.agent, scenario.issuer, scenario.registrar, admin, holder):
        for function, arguments in (("confirmFreeze", (holder, 5)), ("waiveCooldown", (holder,))):
            with ape.reverts(
                enforced_cluster.enforcement.Authorised_MissingPower,
                account=caller.address,
                power=roles.TRUSTEE,
                clusterId=enforced_cluster.cluster_id,
            ):
                enforced_cluster.enforcement.invoke_transaction(
                    function, enforced_cluster.cluster_id, *arguments, sender=caller
                )


def test_waive_cooldown__after_a_lapse__the_agent_may_freeze_at_once(
    enforced_cluster, holder, attacker
):
    chain.pending_timestamp = enforced_cluster.freeze(holder, 5).timestamp + FREEZE_SECONDS
    enforced_cluster.lapse(holder, by=attacker)
    receipt = enforced_cluster.enforcement.waiveCooldown(
        enforced_cluster.cluster_id, holder, sender=enforced_cluster.trustee
    )
    [event] = receipt.decode_logs(enforced_cluster.enforcement.CooldownWaived)
    assert event.clusterId == enforced_cluster.cluster_id
    assert event.account == holder.address
    assert event.actor == enforced_cluster.trustee.address
    expires_at = enforced_cluster.freeze(holder, 5).timestamp + FREEZE_SECONDS
    assert enforced_cluster.terms(holder) == (5, 0, expires_at, 0, False)


def test_waive_cooldown__without_one__refused(enforced_cluster, holder, attacker):
    refusal = {"clusterId": enforced_cluster.cluster_id, "account": holder.address}
    with ape.reverts(enforced_cluster.enforcement.Enforcement_NoCooldown, **refusal):
        enforced_cluster.enforcement.waiveCooldown(
            enforced_cluster.cluster_id, holder, sender=enforced_cluster.trustee
        )
    chain.pending_timestamp = enforced_cluster.freeze(holder, 5).timestamp + FREEZE_SECONDS
    chain.pending_timestamp = (
        enforced_cluster.lapse(holder, by=attacker).timestamp + FREEZE_COOLDOWN
    )
    with ape.reverts(enforced_cluster.enforcement.Enforcement_NoCooldown, **refusal):
        enforced_cluster.enforcement.waiveCooldown(
            enforced_cluster.cluster_id, holder, sender=enforced_cluster.trustee
        )
