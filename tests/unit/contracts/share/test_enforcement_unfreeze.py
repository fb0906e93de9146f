"""Enforcement.unfreeze and lapseFreeze: how a freeze ends."""

import ape
import pytest
from ape import chain

from rackstream.chain import roles
from tests.support.contracts.enforcement import ALL, FREEZE_COOLDOWN, FREEZE_SECONDS, FreezeState
from tests.support.contracts.holdings import HOLDER_FRACTION, HOLDER_SHARES, equals_or_one_less
from tests.support.contracts.income import DAY
from tests.support.contracts.scenario import SHARE, USD, travel_to


def test_unfreeze__agent_lowers_the_amount__expiry_is_unchanged(enforced_cluster, holder):
    expires_at = enforced_cluster.freeze(holder, 50).timestamp + FREEZE_SECONDS
    receipt = enforced_cluster.unfreeze(holder, down_to=20, by=enforced_cluster.agent)
    [event] = receipt.decode_logs(enforced_cluster.enforcement.FreezeLifted)
    assert event.clusterId == enforced_cluster.cluster_id
    assert event.account == holder.address
    assert event.actor == enforced_cluster.agent.address
    assert event.amount == 20
    assert enforced_cluster.freeze_state(holder) == FreezeState(frozen=20, expires_at=expires_at)


def test_unfreeze__agent_lifts_all__frees_the_shares_and_starts_the_cooldown(
    enforced_cluster, holder, other_holder
):
    enforced_cluster.freeze(holder, ALL)
    lifted_at = enforced_cluster.unfreeze(holder, down_to=0, by=enforced_cluster.agent).timestamp
    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=0, cooldown_until=lifted_at + FREEZE_COOLDOWN
    )
    # Does not revert: all shares are free.
    enforced_cluster.share.transfer(other_holder, HOLDER_SHARES, sender=holder)


def test_unfreeze__below_the_confirmed_amount__only_the_trustee_may(enforced_cluster, holder):
    enforced_cluster.freeze(holder, 50)
    enforced_cluster.confirm_freeze(holder, 30)
    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_ConfirmedFreeze, amount=29, confirmed=30
    ):
        enforced_cluster.unfreeze(holder, down_to=29, by=enforced_cluster.agent)

    # The agent may lift the unconfirmed part, which starts the cooldown for new freezes.
    lifted_at = enforced_cluster.unfreeze(holder, down_to=30, by=enforced_cluster.agent).timestamp
    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=30, confirmed=30, cooldown_until=lifted_at + FREEZE_COOLDOWN
    )

    enforced_cluster.unfreeze(holder, down_to=10, by=enforced_cluster.trustee)
    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=10, confirmed=10, cooldown_until=lifted_at + FREEZE_COOLDOWN
    )

    enforced_cluster.unfreeze(holder, down_to=0, by=enforced_cluster.trustee)
    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=0, cooldown_until=lifted_at + FREEZE_COOLDOWN
    )


def test_unfreeze__trustee_lifts_an_unconfirmed_freeze__starts_the_agents_cooldown(
    enforced_cluster, holder
):
    enforced_cluster.freeze(holder, 50)
    lifted_at = enforced_cluster.unfreeze(holder, down_to=0, by=enforced_cluster.trustee).timestamp
    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_FreezeTooSoon,
        notBefore=lifted_at + FREEZE_COOLDOWN,
    ):
        enforced_cluster.freeze(holder, 1)


def test_unfreeze__full_freeze_lowered_to_the_balance__income_is_paid_again(
    enforced_cluster, holder
):
    start = enforced_cluster.held_share.fund(4_000 * USD).timestamp
    enforced_cluster.freeze(holder, ALL)
    travel_to(start + 2 * DAY)  # The stream has ended.
    enforced_cluster.unfreeze(holder, down_to=HOLDER_SHARES, by=enforced_cluster.agent)
    paid = enforced_cluster.share.claim(sender=holder).return_value
    assert equals_or_one_less(paid, 4_000 * USD * HOLDER_FRACTION)
    assert enforced_cluster.share.availableBalanceOf(holder) == 0


@pytest.mark.parametrize("amount", [50, 51, ALL, 2**64 + 3])
def test_unfreeze__not_less_than_is_frozen__refused(enforced_cluster, holder, amount):
    enforced_cluster.freeze(holder, 50)
    for office in (enforced_cluster.agent, enforced_cluster.trustee):
        with ape.reverts(
            enforced_cluster.enforcement.Enforcement_NotLess, amount=amount, frozen=50
        ):
            enforced_cluster.unfreeze(holder, amount, by=office)


def test_unfreeze__caller_is_neither_agent_nor_trustee__refused(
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
            enforced_cluster.unfreeze(holder, down_to=0, by=caller)


def test_lapse_freeze__at_its_expiry__only_the_confirmed_amount_stays_frozen(
    enforced_cluster, holder
):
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
    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=20, confirmed=20, cooldown_until=not_before
    )
    assert enforced_cluster.share.availableBalanceOf(holder) == HOLDER_SHARES - 20


def test_lapse_freeze__too_early_or_nothing_to_lapse__refused(enforced_cluster, holder, attacker):
    """The error reports `expiresAt=0` when there is no freeze: before it, and after its lapse."""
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


def test_lapse_freeze__id_of_another_cluster__refused_and_the_freeze_stays(
    enforced_cluster, scenario, holder, attacker
):
    other_cluster, _ = scenario.live_cluster([holder], [SHARE])
    frozen_at = enforced_cluster.freeze(holder, 50).timestamp
    chain.pending_timestamp = frozen_at + FREEZE_SECONDS
    with ape.reverts(enforced_cluster.enforcement.Enforcement_FreezeStands, expiresAt=0):
        enforced_cluster.enforcement.lapseFreeze(other_cluster, holder, sender=attacker)
    assert enforced_cluster.freeze_state(holder).frozen == 50
