"""Finds the officers of a local chain whose keys are public."""

from rackstream.base.keys import WELL_KNOWN_ACCOUNTS
from rackstream.chain import roles
from rackstream.chain.platform import Platform
from rackstream.chain.signer import KeySigner
from rackstream.domain.types import Address
from rackstream.kit.cli.accounts import well_known_signer
from rackstream.kit.local_node import has_shortcuts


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
