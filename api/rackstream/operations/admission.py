"""Admission of investors: a KYC provider signs (EIP-712) to which investor a wallet belongs."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum

from ape import chain
from ape.api import AccountAPI
from eth_account.messages import SignableMessage, encode_typed_data

from rackstream.deployment.system import System
from rackstream.domain.signing.hashing import keccak256
from rackstream.errors import DeploymentError, NotFound

_TYPES = {
    "Attestation": [
        {"name": "wallet", "type": "address"},
        {"name": "investorId", "type": "bytes16"},
        {"name": "country", "type": "uint16"},
        {"name": "investorClass", "type": "uint8"},
        {"name": "issuedAt", "type": "uint40"},
        {"name": "expiresAt", "type": "uint40"},
    ]
}


class InvestorClass(IntEnum):
    """`investorClass` of IIdentityRegistry's Attestation."""

    RETAIL = 1
    PROFESSIONAL = 2
    INSTITUTION = 3


@dataclass(frozen=True)
class Admission:
    """An attestation for a wallet; times are Unix seconds."""

    wallet: str
    investor_id: bytes
    country: int
    investor_class: InvestorClass
    issued_at: int
    expires_at: int

    def as_struct(self) -> dict[str, object]:
        """The Solidity struct."""
        return {
            "wallet": self.wallet,
            "investorId": self.investor_id,
            "country": self.country,
            "investorClass": int(self.investor_class),
            "issuedAt": self.issued_at,
            "expiresAt": self.expires_at,
        }


def investor_id_of(reference: str, salt: str) -> bytes:
    """A pseudonymous investor id: the first 16 bytes of keccak256(keccak256(salt), reference).

    Only the provider knows the salt, so nobody else can find an investor by guessing references.
    """
    return keccak256(keccak256(salt.encode()) + reference.encode())[:16]


def message_of(system: System, admission: Admission) -> SignableMessage:
    """The typed data that the provider signs."""
    return encode_typed_data(
        domain_data={
            "name": "Rackstream IdentityRegistry",
            "version": "1",
            "chainId": int(chain.chain_id),
            "verifyingContract": system.identity.address,
        },
        message_types=_TYPES,
        message_data=admission.as_struct(),
    )


def admit(system: System, admission: Admission, provider: AccountAPI) -> bool:
    """Sign the attestation and submit it; False if exactly this one is already on chain.

    Raises DeploymentError if the provider's account does not sign.
    """
    known = system.identity.attestationOf(admission.wallet)
    if tuple(known) == tuple(admission.as_struct().values()):
        return False
    signature = provider.sign_message(message_of(system, admission))
    if signature is None:
        raise DeploymentError(f"{provider.address} did not sign the attestation")
    system.identity.attest(admission.as_struct(), provider, signature.encode_rsv(), sender=provider)
    return True


def is_admitted(system: System, admission: Admission) -> bool:
    """Whether the wallet may receive shares now, with this investor id, country and class."""
    known = system.identity.attestationOf(admission.wallet)
    same = (bytes(known.investorId), known.country, known.investorClass) == (
        admission.investor_id,
        admission.country,
        int(admission.investor_class),
    )
    return same and bool(system.identity.canReceive(admission.wallet))


def investor_of(system: System, wallet: str) -> bytes:
    """The id of the investor to whom a wallet belongs. Raises NotFound if it was never admitted."""
    investor_id = bytes(system.identity.attestationOf(wallet).investorId)
    if not any(investor_id):
        raise NotFound(f"{wallet} was never admitted as an investor's wallet", value=wallet)
    return investor_id
