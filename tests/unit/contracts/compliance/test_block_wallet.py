"""IdentityRegistry.blockWallet: still in the ABI, although no contract calls it any more."""

from __future__ import annotations

from collections.abc import Callable

import ape
from ape import chain
from ape.api import AccountAPI
from ape.utils import ZERO_ADDRESS

from rackstream.chain import roles
from tests.support.contracts.compliance import wallet_number
from tests.support.contracts.scenario import investor_id
from tests.support.contracts.system import force_role

Block = Callable[[AccountAPI | str], None]


def test_block_wallet__attested__neither_sends_nor_receives_and_stays_on_the_list(
    identity, scenario, keeper, holder, other_holder
):
    enforcer = keeper
    force_role(scenario.system, roles.ENFORCEMENT_ROLE, enforcer)
    scenario.attest(holder, other_holder, investorId=investor_id(1))

    receipt = identity.blockWallet(holder, sender=enforcer)

    assert not identity.canSend(holder)
    assert not identity.canReceive(holder)
    assert identity.canSend(other_holder)
    assert identity.canReceive(other_holder)
    assert identity.walletsOf(investor_id(1)) == [holder.address, other_holder.address]
    stored = identity.attestationOf(holder)
    assert stored.investorId == investor_id(1)
    assert stored.expiresAt == 0
    assert stored.issuedAt == receipt.timestamp
    [event] = receipt.decode_logs(identity.WalletBlocked)
    assert event.wallet == holder.address
    assert event.investorId == investor_id(1)
    assert event.actor == enforcer.address


def test_block_wallet__never_attested__blocked_without_an_investor(identity, block, attacker):
    block(attacker)
    assert not identity.canSend(attacker)
    assert identity.attestationOf(attacker).investorId == investor_id(0)


def test_block_wallet__already_blocked__nothing_changes(identity, scenario, block, keeper, holder):
    """Each share in which the wallet is lost may have it blocked."""
    scenario.attest(holder)
    block(holder)
    before = identity.attestationOf(holder)
    chain.mine(deltatime=10)
    receipt = identity.blockWallet(holder, sender=keeper)

    assert receipt.decode_logs(identity.WalletBlocked) == []
    assert identity.attestationOf(holder) == before


def test_block_wallet__revoked_afterwards__stays_blocked(
    identity, scenario, block, compliance, holder
):
    scenario.attest(holder, investorId=investor_id(1))
    block(holder)
    identity.revokeWallet(holder, sender=compliance)
    identity.revokeInvestor(investor_id(1), sender=compliance)
    assert not identity.canSend(holder)


def test_block_wallet__investor_adds_a_second_wallet__first_stays_blocked(
    identity, scenario, block, holder
):
    """Setting the flag for several wallets must not clear the flag for the block."""
    scenario.attest(holder, investorId=investor_id(1))
    block(holder)
    scenario.attest(wallet_number(0xB2), investorId=investor_id(1))
    assert not identity.canSend(holder)
    assert len(identity.walletsOf(investor_id(1))) == 2


def test_block_wallet__zero_wallet__refused(identity, block, keeper):
    with ape.reverts(identity.IdentityRegistry_ZeroWalletOrInvestor):
        identity.blockWallet(ZERO_ADDRESS, sender=keeper)
