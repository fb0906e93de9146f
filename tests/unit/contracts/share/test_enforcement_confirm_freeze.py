"""Enforcement.confirmFreeze and waiveCooldown: what the trustee adds to the agent's power."""

import ape
import pytest
from ape import chain

from rackstream.chain import roles
from tests.support.contracts.enforcement import ALL, FREEZE_COOLDOWN, FREEZE_SECONDS, FreezeState
from tests.support.contracts.income import UINT256_MAX


def test_confirm_freeze__whole_frozen_amount__never_lapses(enforced_cluster, holder, attacker):
    enforced_cluster.freeze(holder, 50)
    receipt = enforced_cluster.confirm_freeze(holder, 50)
    [event] = receipt.decode_logs(enforced_cluster.enforcement.FreezeConfirmed)
    assert event.clusterId == enforced_cluster.cluster_id
    assert event.account == holder.address
    assert event.actor == enforced_cluster.trustee.address
    assert event.confirmedAmount == 50
    assert enforced_cluster.freeze_state(holder) == FreezeState(frozen=50, confirmed=50)

    enforced_cluster.wait(10 * FREEZE_SECONDS)
    with ape.reverts(enforced_cluster.enforcement.Enforcement_FreezeStands, expiresAt=0):
        enforced_cluster.lapse(holder, by=attacker)


def test_confirm_freeze__part_of_the_frozen_amount__the_rest_lapses(
    enforced_cluster, holder, attacker
):
    expires_at = enforced_cluster.freeze(holder, 50).timestamp + FREEZE_SECONDS
    enforced_cluster.freeze(holder, ALL)
    enforced_cluster.confirm_freeze(holder, 50)
    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=ALL, confirmed=50, expires_at=expires_at
    )

    chain.pending_timestamp = expires_at
    enforced_cluster.lapse(holder, by=attacker)
    state = enforced_cluster.freeze_state(holder)
    assert state.frozen == state.confirmed == 50
    assert state.expires_at == 0


@pytest.mark.parametrize("amount", [ALL, UINT256_MAX])
def test_confirm_freeze__full_freeze__confirms_all_of_it(enforced_cluster, holder, amount):
    enforced_cluster.freeze(holder, ALL)
    enforced_cluster.confirm_freeze(holder, amount)
    assert enforced_cluster.freeze_state(holder) == FreezeState(frozen=ALL, confirmed=ALL)


@pytest.mark.parametrize("amount", [0, 1, ALL])
def test_confirm_freeze__nothing_is_frozen__refused(enforced_cluster, holder, amount):
    out_of_range = enforced_cluster.enforcement.Enforcement_ConfirmationOutOfRange
    with ape.reverts(out_of_range, amount=amount, confirmed=0, frozen=0):
        enforced_cluster.confirm_freeze(holder, amount)


@pytest.mark.parametrize("amount", [0, 51])
def test_confirm_freeze__zero_or_more_than_is_frozen__refused(enforced_cluster, holder, amount):
    enforced_cluster.freeze(holder, 50)

    out_of_range = enforced_cluster.enforcement.Enforcement_ConfirmationOutOfRange
    with ape.reverts(out_of_range, amount=amount, confirmed=0, frozen=50):
        enforced_cluster.confirm_freeze(holder, amount)


@pytest.mark.parametrize("amount", [20, 19])
def test_confirm_freeze__amount_already_confirmed__refused(enforced_cluster, holder, amount):
    enforced_cluster.freeze(holder, 50)
    enforced_cluster.confirm_freeze(holder, 20)

    out_of_range = enforced_cluster.enforcement.Enforcement_ConfirmationOutOfRange
    with ape.reverts(out_of_range, amount=amount, confirmed=20, frozen=50):
        enforced_cluster.confirm_freeze(holder, amount)


def test_confirm_freeze__expired_but_not_yet_lapsed__accepted(enforced_cluster, holder):
    frozen_at = enforced_cluster.freeze(holder, 5).timestamp
    chain.pending_timestamp = frozen_at + FREEZE_SECONDS + 7
    enforced_cluster.confirm_freeze(holder, 5)
    assert enforced_cluster.freeze_state(holder) == FreezeState(frozen=5, confirmed=5)


def test_confirm_freeze_and_waive_cooldown__caller_is_not_the_trustee__refused(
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
    frozen_at = enforced_cluster.freeze(holder, 5).timestamp
    chain.pending_timestamp = frozen_at + FREEZE_SECONDS
    enforced_cluster.lapse(holder, by=attacker)

    receipt = enforced_cluster.enforcement.waiveCooldown(
        enforced_cluster.cluster_id, holder, sender=enforced_cluster.trustee
    )
    [event] = receipt.decode_logs(enforced_cluster.enforcement.CooldownWaived)
    assert event.clusterId == enforced_cluster.cluster_id
    assert event.account == holder.address
    assert event.actor == enforced_cluster.trustee.address

    expires_at = enforced_cluster.freeze(holder, 5).timestamp + FREEZE_SECONDS
    assert enforced_cluster.freeze_state(holder) == FreezeState(frozen=5, expires_at=expires_at)


def test_waive_cooldown__never_frozen_or_cooldown_is_over__refused(
    enforced_cluster, holder, attacker
):
    refusal = {"clusterId": enforced_cluster.cluster_id, "account": holder.address}
    with ape.reverts(enforced_cluster.enforcement.Enforcement_NoCooldown, **refusal):
        enforced_cluster.enforcement.waiveCooldown(
            enforced_cluster.cluster_id, holder, sender=enforced_cluster.trustee
        )

    frozen_at = enforced_cluster.freeze(holder, 5).timestamp
    chain.pending_timestamp = frozen_at + FREEZE_SECONDS
    lapsed_at = enforced_cluster.lapse(holder, by=attacker).timestamp
    chain.pending_timestamp = lapsed_at + FREEZE_COOLDOWN
    with ape.reverts(enforced_cluster.enforcement.Enforcement_NoCooldown, **refusal):
        enforced_cluster.enforcement.waiveCooldown(
            enforced_cluster.cluster_id, holder, sender=enforced_cluster.trustee
        )
