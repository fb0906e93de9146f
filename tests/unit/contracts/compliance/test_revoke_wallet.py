"""IdentityRegistry.revokeWallet: a wallet may not receive until it is attested anew."""

import ape
import pytest
from ape import chain

from tests.support.contracts.scenario import investor_id, sign_attestation, travel_to


def test_revoke_wallet__attested__may_not_receive_and_stays_on_the_list(
    identity, scenario, compliance, holder, other_holder
):
    scenario.attest(holder, other_holder, investorId=investor_id(1))

    receipt = identity.revokeWallet(holder, sender=compliance)

    assert not identity.canReceive(holder)
    assert identity.canReceive(other_holder)
    assert identity.walletsOf(investor_id(1)) == [holder.address, other_holder.address]
    stored = identity.attestationOf(holder)
    assert stored.investorId == investor_id(1)
    assert stored.expiresAt == 0
    assert stored.issuedAt == receipt.timestamp
    [event] = receipt.decode_logs(identity.WalletRevoked)
    assert event.wallet == holder.address
    assert event.investorId == investor_id(1)
    assert event.actor == compliance.address
    assert event.revokedAt == receipt.timestamp


@pytest.mark.parametrize("age", [0, 1])
def test_revoke_wallet__attestation_not_newer_than_the_revocation__is_refused(
    identity, scenario, compliance, kyc_provider, holder, age
):
    scenario.attest(holder)
    chain.mine(deltatime=100)
    revoked_at = identity.revokeWallet(holder, sender=compliance).timestamp
    attestation = scenario.attestation(holder, issuedAt=revoked_at - age)
    signature = sign_attestation(identity, attestation, kyc_provider)
    with ape.reverts(
        identity.IdentityRegistry_NotNewer, issuedAt=revoked_at - age, limit=revoked_at
    ):
        identity.attest(attestation, kyc_provider, signature, sender=holder)


def test_revoke_wallet__attestation_issued_later__admits_again(
    identity, scenario, compliance, holder
):
    scenario.attest(holder, investorId=investor_id(1))
    revoked_at = identity.revokeWallet(holder, sender=compliance).timestamp
    chain.mine(deltatime=10)
    scenario.attest(holder, investorId=investor_id(1), issuedAt=revoked_at + 1)
    assert identity.canReceive(holder)
    assert identity.walletsOf(investor_id(1)) == [holder.address]


def test_revoke_wallet__already_revoked__updates_the_revocation_time(
    identity, scenario, compliance, holder
):
    scenario.attest(holder)
    identity.revokeWallet(holder, sender=compliance)
    chain.mine(deltatime=100)
    receipt = identity.revokeWallet(holder, sender=compliance)

    assert identity.attestationOf(holder).issuedAt == receipt.timestamp
    assert identity.walletsOf(identity.attestationOf(holder).investorId) == [holder.address]


def test_revoke_wallet__never_attested__refused(identity, compliance, attacker):
    with ape.reverts(identity.IdentityRegistry_UnknownWallet, wallet=attacker.address):
        identity.revokeWallet(attacker, sender=compliance)


def test_revoke_wallet__timestamp_above_32_bits__is_not_truncated(
    identity, scenario, compliance, holder
):
    """Unix time exceeds 32 bits in the year 2106."""
    travel_to(2**32 + 100)
    scenario.attest(holder)
    assert identity.canReceive(holder)

    receipt = identity.revokeWallet(holder, sender=compliance)

    assert identity.attestationOf(holder).issuedAt == receipt.timestamp > 2**32
    assert not identity.canReceive(holder)
