"""ERC1271Wallet: an account that is a contract, for the tests of others."""

import ape
import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from eth_account.messages import _hash_eip191_message, encode_defunct

from tests.support.chain import built
from tests.support.contracts.scenario import USD


@pytest.fixture
def wallet(deployer: AccountAPI, holder: AccountAPI) -> ContractInstance:
    return deployer.deploy(built.ERC1271Wallet, holder)


def test_is_valid_signature__signed_by_the_owner__returns_the_magic_value(wallet, holder):
    message = encode_defunct(text="hello")
    signature = holder.sign_message(message)
    assert signature is not None
    answer = wallet.isValidSignature(_hash_eip191_message(message), signature.encode_rsv())
    assert answer.hex().removeprefix("0x") == "1626ba7e"


def test_is_valid_signature__signed_by_a_stranger__returns_the_failure_value(wallet, attacker):
    message = encode_defunct(text="hello")
    signature = attacker.sign_message(message)
    assert signature is not None
    answer = wallet.isValidSignature(_hash_eip191_message(message), signature.encode_rsv())
    assert answer.hex().removeprefix("0x") == "ffffffff"


def test_is_valid_signature__malformed__refused_without_revert(wallet):
    answer = wallet.isValidSignature(b"\x01" * 32, b"\x01\x02")
    assert answer.hex().removeprefix("0x") == "ffffffff"


def test_execute__by_the_owner__calls_as_the_wallet_and_passes_reverts_on(
    wallet, usd, holder, customer
):
    usd.transfer(wallet, USD, sender=holder)
    data = usd.transfer.encode_input(customer, USD)
    wallet.execute(usd, data, sender=holder)
    assert usd.balanceOf(customer) == USD
    with ape.reverts("ERC20: transfer amount exceeds balance"):
        wallet.execute(usd, data, sender=holder)


def test_execute__by_anybody_else__refused(wallet, usd, holder, attacker):
    with ape.reverts(
        wallet.ERC1271Wallet_NotTheOwner, account=attacker.address, owner=holder.address
    ):
        wallet.execute(usd, b"", sender=attacker)
