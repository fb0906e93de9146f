"""IdentityRegistry.attest: an attestation signed by a KYC provider is put in force.

Branches: fields (wallet, investor, country, class, times) × provider (holds the role or not)
× signature (of this attestation, by this provider, in this domain) × what the registry knows of the
wallet (nothing, older, newer, revoked, of another investor) and of the investor (revoked,
as many wallets as allowed).
"""

from typing import Any

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from ape.utils import ZERO_ADDRESS

from rackstream.chain import roles
from tests.support.chain import built
from tests.support.contracts.compliance import wallet_number
from tests.support.contracts.scenario import Scenario, investor_id, sign_attestation

MAX_WALLETS = 32


def test_attest__signed_by_a_provider__stores_it_and_admits_the_wallet(
    identity, scenario, kyc_provider, holder, relayer
):
    attestation = scenario.attestation(holder, investorId=investor_id(1))
    signature = sign_attestation(identity, attestation, kyc_provider)
    assert not identity.canReceive(holder)

    receipt = identity.attest(attestation, kyc_provider, signature, sender=relayer)

    assert identity.canReceive(holder)
    stored = identity.attestationOf(holder)
    assert {name: getattr(stored, name) for name in attestation} == attestation
    assert identity.walletsOf(investor_id(1)) == [holder.address]
    [event] = receipt.decode_logs(identity.WalletAttested)
    expected = attestation | {"provider": kyc_provider.address}
    assert {name: event.event_arguments[name] for name in expected} == expected


def test_attest__contract_as_provider__its_owners_signature_counts(
    identity, authority, scenario, admin, deployer, keeper, attacker, holder
):
    owner = keeper
    provider = deployer.deploy(built.ERC1271Wallet, owner)
    authority.grantRole(roles.KYC_PROVIDER_ROLE, provider, 0, sender=admin)
    attestation = scenario.attestation(holder)
    by_stranger = sign_attestation(identity, attestation, attacker)
    with ape.reverts(
        identity.IdentityRegistry_BadSignature, provider=provider.address, wallet=holder.address
    ):
        identity.attest(attestation, provider, by_stranger, sender=owner)

    by_owner = sign_attestation(identity, attestation, owner)
    identity.attest(attestation, provider, by_owner, sender=attacker)
    assert identity.canReceive(holder)


@pytest.mark.parametrize(
    "change",
    [
        {"investorClass": 1},
        {"investorClass": 3},
        {"country": 1},
        {"country": 999},
        {"investorId": b"\xff" * 16},
        {"expiresAt": 2**40 - 1},
    ],
    ids=lambda change: next(iter(change)),
)
def test_attest__field_at_bound__accepted(identity, scenario, holder, change):
    scenario.attest(holder, **change)
    assert identity.canReceive(holder)
    [(field, value)] = change.items()
    assert getattr(identity.attestationOf(holder), field) == value


def assert_attest_reverts(
    scenario: Scenario,
    wallet: AccountAPI | str,
    error: Any,
    expected: dict[str, Any],
    **changes: Any,
) -> None:
    """See a well-signed attestation refused with `error` and its `expected` values."""
    identity = scenario.system.identity
    attestation = scenario.attestation(wallet, **changes)
    signature = sign_attestation(identity, attestation, scenario.kyc_provider)
    with ape.reverts(error, **expected):
        identity.attest(attestation, scenario.kyc_provider, signature, sender=scenario.deployer)


def test_attest__zero_wallet__refused(identity, scenario):
    assert_attest_reverts(
        scenario,
        ZERO_ADDRESS,
        identity.IdentityRegistry_ZeroWalletOrInvestor,
        expected={},
        investorId=investor_id(1),
    )


def test_attest__zero_investor__refused(identity, scenario, holder):
    assert_attest_reverts(
        scenario,
        holder,
        identity.IdentityRegistry_ZeroWalletOrInvestor,
        expected={},
        investorId=investor_id(0),
    )


@pytest.mark.parametrize("country", [0, 1_000, 65_535])
def test_attest__country_out_of_range__refused(identity, scenario, holder, country):
    error = identity.IdentityRegistry_CountryOutOfRange
    assert_attest_reverts(
        scenario, holder, error, expected={"country": country, "limit": 999}, country=country
    )


@pytest.mark.parametrize("investor_class", [0, 4, 255])
def test_attest__unknown_class__refused(identity, scenario, holder, investor_class):
    error = identity.IdentityRegistry_UnknownInvestorClass
    assert_attest_reverts(
        scenario,
        holder,
        error,
        expected={"investorClass": investor_class},
        investorClass=investor_class,
    )


def test_attest__issued_this_second__accepted(identity, scenario, kyc_provider, holder):
    now = int(chain.blocks.head.timestamp) + 100
    attestation = scenario.attestation(holder, issuedAt=now)
    signature = sign_attestation(identity, attestation, kyc_provider)
    chain.pending_timestamp = now
    receipt = identity.attest(attestation, kyc_provider, signature, sender=kyc_provider)

    assert receipt.timestamp == now
    assert identity.attestationOf(holder).issuedAt == now


def test_attest__issued_a_second_ahead__refused(identity, scenario, kyc_provider, holder):
    now = int(chain.blocks.head.timestamp) + 100
    attestation = scenario.attestation(holder, issuedAt=now + 1)
    signature = sign_attestation(identity, attestation, kyc_provider)
    chain.pending_timestamp = now
    with ape.reverts(identity.IdentityRegistry_IssuedInFuture, issuedAt=now + 1, limit=now):
        identity.attest(attestation, kyc_provider, signature, sender=kyc_provider)


def test_attest__expires_this_second__refused(identity, scenario, kyc_provider, holder):
    now = int(chain.blocks.head.timestamp) + 100
    attestation = scenario.attestation(holder, expiresAt=now)
    signature = sign_attestation(identity, attestation, kyc_provider)
    chain.pending_timestamp = now
    with ape.reverts(identity.IdentityRegistry_Expired, expiresAt=now, limit=now):
        identity.attest(attestation, kyc_provider, signature, sender=kyc_provider)


def test_attest__signer_is_not_a_provider__refused(identity, scenario, attacker):
    attestation = scenario.attestation(attacker)
    signature = sign_attestation(identity, attestation, attacker)
    with ape.reverts(identity.IdentityRegistry_NotAProvider, account=attacker.address):
        identity.attest(attestation, attacker, signature, sender=attacker)


def test_attest__provider_dismissed__refused_but_earlier_attestations_stay(
    identity, authority, scenario, admin, kyc_provider, holder, other_holder
):
    scenario.attest(holder)
    authority.revokeRole(roles.KYC_PROVIDER_ROLE, kyc_provider, sender=admin)
    assert_attest_reverts(
        scenario,
        other_holder,
        identity.IdentityRegistry_NotAProvider,
        expected={"account": kyc_provider.address},
    )
    assert identity.canReceive(holder)


@pytest.mark.parametrize(
    "change",
    [
        {"wallet": "0x000000000000000000000000000000000000bEEF"},
        {"investorId": b"\x07" * 16},
        {"country": 840},
        {"investorClass": 3},
        {"issuedAt": 1},
        {"expiresAt": 2**40 - 1},
    ],
    ids=lambda change: next(iter(change)),
)
def test_attest__field_changed_after_signing__refused(
    identity, scenario, kyc_provider, attacker, change
):
    attestation = scenario.attestation(attacker)
    signature = sign_attestation(identity, attestation, kyc_provider)
    with ape.reverts(identity.IdentityRegistry_BadSignature, provider=kyc_provider.address):
        identity.attest(attestation | change, kyc_provider, signature, sender=attacker)


@pytest.mark.parametrize("signature", [b"", b"\0" * 65, b"\x01" * 64, b"\x01" * 66])
def test_attest__malformed_signature__refused(
    identity, scenario, kyc_provider, attacker, signature
):
    with ape.reverts(identity.IdentityRegistry_BadSignature, provider=kyc_provider.address):
        identity.attest(scenario.attestation(attacker), kyc_provider, signature, sender=attacker)


def test_attest__signed_for_another_registry__refused(
    identity, authority, scenario, deployer, kyc_provider, holder
):
    other = deployer.deploy(built.IdentityRegistry, authority)
    attestation = scenario.attestation(holder)
    signature = sign_attestation(other, attestation, kyc_provider)
    with ape.reverts(identity.IdentityRegistry_BadSignature):
        identity.attest(attestation, kyc_provider, signature, sender=holder)


def test_attest__replayed__refused(identity, scenario, kyc_provider, holder):
    attestation = scenario.attestation(holder)
    signature = sign_attestation(identity, attestation, kyc_provider)
    identity.attest(attestation, kyc_provider, signature, sender=holder)
    issued_at = attestation["issuedAt"]
    with ape.reverts(identity.IdentityRegistry_NotNewer, issuedAt=issued_at, limit=issued_at):
        identity.attest(attestation, kyc_provider, signature, sender=holder)


def test_attest__older_than_the_cached_one__refused(identity, scenario, holder):
    scenario.attest(holder)
    cached = identity.attestationOf(holder).issuedAt
    assert_attest_reverts(
        scenario,
        holder,
        identity.IdentityRegistry_NotNewer,
        expected={"issuedAt": cached - 1, "limit": cached},
        issuedAt=cached - 1,
    )


def test_attest__newer__replaces_and_lists_the_wallet_once(identity, scenario, holder):
    scenario.attest(holder, investorId=investor_id(1))
    later = identity.attestationOf(holder).issuedAt + 1
    chain.mine(deltatime=10)
    scenario.attest(holder, investorId=investor_id(1), country=840, issuedAt=later)
    assert identity.attestationOf(holder).country == 840
    assert identity.walletsOf(investor_id(1)) == [holder.address]


def test_attest__newer_with_an_earlier_expiry__shortens_the_admission(identity, scenario, holder):
    scenario.attest(holder)
    chain.mine(deltatime=10)
    now = int(chain.blocks.head.timestamp)
    scenario.attest(holder, issuedAt=now, expiresAt=now + 60)
    assert identity.canReceive(holder)

    chain.mine(deltatime=60)
    assert not identity.canReceive(holder)


def test_attest__wallet_of_another_investor__refused(identity, scenario, holder):
    scenario.attest(holder, investorId=investor_id(1))
    chain.mine(deltatime=10)
    assert_attest_reverts(
        scenario,
        holder,
        identity.IdentityRegistry_WalletOfAnotherInvestor,
        expected={"wallet": holder.address, "investorId": investor_id(1)},
        investorId=investor_id(2),
    )


@pytest.mark.parametrize(
    "revoke",
    [
        pytest.param(lambda identity, wallet, sender: None, id="only expired"),
        pytest.param(
            lambda identity, wallet, sender: identity.revokeWallet(wallet, sender=sender),
            id="wallet revoked",
        ),
        pytest.param(
            lambda identity, wallet, sender: identity.revokeInvestor(investor_id(1), sender=sender),
            id="investor revoked",
        ),
    ],
)
def test_attest__wallet_once_of_another_investor__refused(
    identity, scenario, compliance, holder, revoke
):
    """A wallet belongs to its first investor forever, so that holdings cannot change owner."""
    now = int(chain.pending_timestamp)
    scenario.attest(holder, investorId=investor_id(1), expiresAt=now + 60)
    revoke(identity, holder, sender=compliance)
    chain.mine(deltatime=100)
    assert_attest_reverts(
        scenario,
        holder,
        identity.IdentityRegistry_WalletOfAnotherInvestor,
        expected={"wallet": holder.address, "investorId": investor_id(1)},
        investorId=investor_id(2),
    )
    assert identity.walletsOf(investor_id(2)) == []


def test_attest__investor_at_the_wallet_limit__refused_even_if_one_is_revoked(
    identity, scenario, compliance
):
    *wallets, one_too_many = [wallet_number(0xA11CE + n) for n in range(MAX_WALLETS + 1)]
    scenario.attest(*wallets, investorId=investor_id(1))
    identity.revokeWallet(wallets[3], sender=compliance)
    assert_attest_reverts(
        scenario,
        one_too_many,
        identity.IdentityRegistry_TooManyWallets,
        expected={"investorId": investor_id(1), "limit": MAX_WALLETS},
        investorId=investor_id(1),
    )
    assert identity.walletsOf(investor_id(1)) == wallets

    # The revoked wallet keeps its place, so it can be attested again.
    chain.mine(deltatime=10)
    scenario.attest(wallets[3], investorId=investor_id(1))
    assert identity.canReceive(wallets[3])
    assert identity.walletsOf(investor_id(1)) == wallets
