"""Resolves the accounts that users name in the console to addresses and signers."""

from ape import accounts
from ape.api import AccountAPI

from rackstream.domain.errors import InvalidInput
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.kit.cli import profiles
from rackstream.kit.deployment.network import connected_chain_id, find_account, node_url
from rackstream.library.bridges.ape_bridge import load_account


def default_account() -> str:
    """Return the profile's account if the profile uses this node. Otherwise return the test account
    TEST::0 on a local chain, and raise InvalidInput on any other chain."""
    stored = profiles.load()
    profile = stored.by_name.get(stored.current or "")
    if profile and profile.account and node_url() in profile.rpc_url.split(","):
        return profile.account
    if connected_chain_id() != LOCAL_CHAIN_ID:
        raise InvalidInput(
            "no account is chosen: call use('ALIAS') with an alias from `ape accounts list`"
        )
    return "TEST::0"


def address_of(who: object) -> Address:
    """Resolve an address, alias or ape account to an address. Raises InvalidInput."""
    address = getattr(who, "address", None)
    if address is not None:
        return Address(address)
    if isinstance(who, str) and not who.startswith("0x"):
        return Address(load_account(who).address)
    return parse_address(who, "who")


def with_ape_alias(given: object) -> object:
    """Resolve an alias that ape knows, such as a hardware wallet's. Other values stay as given."""
    is_alias = isinstance(given, str) and not given.startswith("0x")
    account = find_account(str(given)) if is_alias else None
    return given if account is None else account.address


def sender_for(who: object, owner: str, sender: object) -> AccountAPI:
    """Choose the account that sends `owner`'s claim and pays its gas."""
    if isinstance(sender, AccountAPI):
        return sender
    if isinstance(sender, str):
        return load_account(sender)
    if isinstance(who, AccountAPI):
        return who
    if owner in accounts:
        return accounts[owner]
    if connected_chain_id() != LOCAL_CHAIN_ID:
        raise InvalidInput(
            f"ape has no account {owner}: name another account to send the transaction and pay the"
            f" gas, as in claim('{owner}', sender='alias'). The income still goes to the holder or"
            " its payee.",
            value=owner,
        )
    return load_account("TEST::0")


def account_of(who: object) -> AccountAPI:
    """Resolve an address or alias to an ape account that can sign. Raises InvalidInput."""
    if isinstance(who, AccountAPI):
        return who
    address = address_of(who)
    if address not in accounts:
        raise InvalidInput(
            f"ape has no account {address}, so it cannot sign: `ape accounts import ALIAS` adds it",
            value=address,
        )
    return accounts[address]
