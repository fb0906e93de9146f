"""Admits and funds accounts on a local chain, by signing with the public keys of its officers."""

from __future__ import annotations

from rackstream.chain import roles
from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.chain.signer import KeySigner
from rackstream.domain.signing.signatures import Signer
from rackstream.features.shares.contract import InvestorClass, attestation_struct, investor_id_of
from rackstream.features.shares.contract_holders import admission_warnings
from rackstream.features.shares.reader import new_attestation
from rackstream.formatting import SECONDS_A_DAY
from rackstream.keys import WELL_KNOWN_ACCOUNTS
from rackstream.kit.cli.accounts import well_known_signer
from rackstream.kit.local_node import has_shortcuts
from rackstream.types import Address

_COUNTRY = 528
_ADMISSION_SECONDS = 3_650 * SECONDS_A_DAY


async def find_officer(platform: Platform, role: int) -> KeySigner | None:
    """Return a test account that has this role. None if there is none, or off the local chain."""
    if has_shortcuts(platform):
        for address in map(Address, WELL_KNOWN_ACCOUNTS):
            if await platform.authority.has_role(role, address):
                return well_known_signer(address)
    return None


async def find_kyc_provider(platform: Platform) -> KeySigner | None:
    return await find_officer(platform, roles.KYC_PROVIDER_ROLE)


async def find_minter(platform: Platform) -> KeySigner | None:
    """Return the test dollar's owner, if it is a test account on the local chain."""
    if not has_shortcuts(platform):
        return None
    return well_known_signer(await platform.contract("TestUsd").read("owner"))


async def plan_admission(platform: Platform, provider: KeySigner, wallet: Address) -> Plan:
    """Plan to admit a wallet for ten years, as an investor of its own."""
    identity = platform.identity
    if await identity.can_receive(wallet):
        return Plan()
    known = await identity.attestation_of(wallet)
    if known:
        investor_id = known.investor_id
    else:
        investor_id = investor_id_of(wallet, "a local chain keeps no secrets")
    attestation = await new_attestation(
        platform,
        wallet,
        investor_id=investor_id,
        country=_COUNTRY,
        investor_class=InvestorClass.PROFESSIONAL,
        seconds=_ADMISSION_SECONDS,
    )
    struct = attestation_struct(attestation)
    signature = Signer(provider.key).sign(await identity.read("attestationDigest", struct))
    text = f"Admit {wallet}, as the local chain's KYC provider."
    step = identity.step("attest", struct, provider.address, signature, text=text)
    return Plan.of(step, terms=await admission_warnings(platform.client, wallet))
