"""HolderDesk's digests: EIP-712, as any wallet computes it."""

import pytest
from ape import chain
from ape.api import AccountAPI
from eth_abi.abi import encode
from eth_utils.crypto import keccak

from tests.support.contracts.holder_desk import TYPES, Authorization, desk_message, digest, nonce

DIGEST_FUNCTIONS = {
    "ClaimAuthorization": "claimDigest",
    "EncumbranceAuthorization": "encumbranceDigest",
    "AllowanceAuthorization": "allowanceDigest",
    "DelegationAuthorization": "delegationDigest",
}


def _sample_authorization(kind: str, account: AccountAPI, cluster_ids: list[int]) -> Authorization:
    """Another value for every field."""
    values = {
        "address": account.address,
        "uint32[]": cluster_ids,
        "uint32": 7,
        "uint40": 2**40 - 1,
        "uint256": 2**255 + 3,
        "bytes32": nonce(5),
    }
    filled: Authorization = {name: values[type_] for name, type_ in TYPES[kind]}
    for place, (name, type_) in enumerate(TYPES[kind]):
        if type_ == "address":
            filled[name] = f"0x{place + 1:040x}"
        elif type_ == "uint256":
            filled[name] += place
    return filled


@pytest.mark.parametrize("kind", TYPES)
@pytest.mark.parametrize("cluster_ids", [[], [1], [2**32 - 1, 1, 2**31]])
def test_digest__any_authorization__is_what_eth_account_signs(
    holder_desk, holder, kind, cluster_ids
):
    authorization = _sample_authorization(kind, holder, cluster_ids)
    on_chain = getattr(holder_desk, DIGEST_FUNCTIONS[kind])(authorization)
    assert on_chain == digest(desk_message(holder_desk, kind, authorization))


@pytest.mark.parametrize("kind", TYPES)
def test_digest__any_authorization__equals_a_manual_eip712_encoding(holder_desk, holder, kind):
    cluster_ids = [3, 2**32 - 1]
    authorization = _sample_authorization(kind, holder, cluster_ids)

    # The struct is its type hash and then its fields. An array is replaced by its hash.
    members = ",".join(f"{type_} {name}" for name, type_ in TYPES[kind])
    types = ["bytes32"]
    values = [keccak(text=f"{kind}({members})")]
    for name, type_ in TYPES[kind]:
        if type_ == "uint32[]":
            types.append("bytes32")
            values.append(keccak(encode(["uint256"] * len(cluster_ids), authorization[name])))
        else:
            types.append(type_)
            values.append(authorization[name])

    domain = keccak(
        encode(
            ["bytes32", "bytes32", "bytes32", "uint256", "address"],
            [
                keccak(
                    text="EIP712Domain(string name,string version,uint256 chainId,"
                    "address verifyingContract)"
                ),
                keccak(text="Rackstream HolderDesk"),
                keccak(text="1"),
                chain.chain_id,
                holder_desk.address,
            ],
        )
    )
    by_hand = keccak(b"\x19\x01" + domain + keccak(encode(types, values)))

    assert getattr(holder_desk, DIGEST_FUNCTIONS[kind])(authorization) == by_hand


def test_eip712_domain__of_the_desk__has_its_name_chain_and_address(holder_desk):
    fields, name, version, chain_id, contract, salt, extensions = holder_desk.eip712Domain()
    assert fields == b"\x0f"  # A bit each for name, version, chain and contract.
    assert name == "Rackstream HolderDesk"
    assert version == "1"
    assert chain_id == chain.chain_id
    assert contract == holder_desk.address
    assert salt == b"\0" * 32
    assert extensions == []
