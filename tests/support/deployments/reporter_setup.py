"""Registers a local chain's first reporters, with development keys."""

from collections.abc import Sequence

from ape import accounts
from ape.api import AccountAPI

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Digest
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.contracts.system import System


def account_of(account: Account) -> AccountAPI:
    """An ape account for one that is not among ape's test accounts."""
    return accounts.test_accounts.init_test_account(
        account.index, account.address, "0x" + account.key.hex()
    )


def set_up(
    system: System,
    operators: Sequence[AccountAPI],
    deployer: AccountAPI,
    oracle_admin: AccountAPI,
) -> None:
    """Make these accounts the first reporter set, each with its own key as the reporter key.

    Does nothing if they are the active set.
    """
    if list(system.oracle.reporters()) == [str(operator.address) for operator in operators]:
        return
    registry = system.reporter_registry
    bond_usd6 = int(registry.MINIMUM_BOND_USD6())
    for operator in operators:
        if registry.reporter(operator).signer != ZERO_ADDRESS:
            continue
        system.stablecoin.mint(operator, bond_usd6, sender=deployer)
        key = Signer(bytes.fromhex(operator.private_key.removeprefix("0x")))
        proof = key.sign(Digest(bytes(registry.possessionDigest(operator, key.address))))
        system.stablecoin.approve(registry, bond_usd6, sender=operator)
        registry.register(key.address, proof, bond_usd6, sender=operator)
    registry.scheduleSet([str(operator.address) for operator in operators], sender=oracle_admin)
    registry.activate(sender=oracle_admin)
