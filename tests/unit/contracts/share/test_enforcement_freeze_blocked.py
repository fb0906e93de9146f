"""Enforcement.freezeBlocked: it always reverts, so only a transfer agent can start a freeze."""

from __future__ import annotations

import ape


def test_freeze_blocked__revoked_or_unknown_wallet_that_is_not_blocked__refused(
    enforced_cluster, scenario, compliance, holder, attacker
):
    scenario.system.identity.revokeWallet(holder, sender=compliance)
    for wallet in (holder, attacker):
        with ape.reverts(
            enforced_cluster.enforcement.Enforcement_NotBlocked, account=wallet.address
        ):
            enforced_cluster.freeze_blocked(wallet, by=attacker)


def test_freeze_blocked__of_a_wallet_recovered_here__refused(enforced_cluster, holder, replacement):
    enforced_cluster.recover(holder, replacement)
    assert not enforced_cluster.share.canSend(holder)
    with ape.reverts(enforced_cluster.enforcement.Enforcement_HeldBefore, account=holder.address):
        enforced_cluster.freeze_blocked(holder, by=replacement)
