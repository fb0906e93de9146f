"""TestUsd.permit (EIP-2612), with both kinds of signature."""

from typing import Any

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from eth_account.messages import encode_typed_data

from tests.support.chain import built
from tests.support.contracts.scenario import USD
from tests.support.contracts.usd import as_bytes, sign_usd


@pytest.fixture
def permit(usd: ContractInstance, holder: AccountAPI, keeper: AccountAPI) -> dict[str, Any]:
    return {
        "owner": holder.address,
        "spender": keeper.address,
        "value": 7 * USD,
        "nonce": usd.nonces(holder),
        "deadline": int(chain.blocks.head.timestamp) + 1_000,
    }


def without_nonce(permit: dict[str, Any]) -> list[Any]:
    """What the function takes: the permit without its nonce."""
    return [value for name, value in permit.items() if name != "nonce"]


@pytest.mark.parametrize(
    "encode", [list, lambda signature: [as_bytes(signature)]], ids=["v, r, s", "bytes"]
)
def test_permit__signed_by_owner__allows_once(usd, holder, keeper, relayer, permit, encode):
    spender = keeper
    signature = sign_usd(usd, holder, "Permit", permit)
    usd.permit(*without_nonce(permit), *encode(signature), sender=relayer)
    assert usd.allowance(holder, spender) == permit["value"]
    assert usd.nonces(holder) == permit["nonce"] + 1
    with ape.reverts("EIP2612: invalid signature"):
        usd.permit(*without_nonce(permit), *encode(signature), sender=relayer)


def test_permit__signed_by_another__refused(usd, attacker, permit):
    signature = sign_usd(usd, attacker, "Permit", permit)
    with ape.reverts("EIP2612: invalid signature"):
        usd.permit(*without_nonce(permit), *signature, sender=attacker)


def test_permit__at_the_deadline__accepted(usd, holder, keeper, permit):
    signature = sign_usd(usd, holder, "Permit", permit)
    chain.pending_timestamp = permit["deadline"]
    usd.permit(*without_nonce(permit), *signature, sender=keeper)
    assert usd.allowance(holder, keeper) == permit["value"]


def test_permit__a_second_after_the_deadline__refused(usd, holder, keeper, permit):
    signature = sign_usd(usd, holder, "Permit", permit)
    chain.pending_timestamp = permit["deadline"] + 1
    with ape.reverts("FiatTokenV2: permit is expired"):
        usd.permit(*without_nonce(permit), *signature, sender=keeper)


def test_permit__owner_is_a_contract__its_owners_signature_counts(
    usd, deployer, holder, keeper, permit
):
    wallet = deployer.deploy(built.ERC1271Wallet, holder)
    permit |= {"owner": wallet.address, "nonce": 0}
    signature = as_bytes(sign_usd(usd, holder, "Permit", permit))
    usd.permit(*without_nonce(permit), signature, sender=keeper)
    assert usd.allowance(wallet, keeper) == permit["value"]


def test_domain_separator__any__equals_eip712s(usd):
    message = encode_typed_data(
        domain_data={
            "name": "USDC",
            "version": "2",
            "chainId": chain.chain_id,
            "verifyingContract": usd.address,
        },
        message_types={"Any": [{"name": "value", "type": "uint256"}]},
        message_data={"value": 1},
    )
    assert usd.DOMAIN_SEPARATOR() == message.header
