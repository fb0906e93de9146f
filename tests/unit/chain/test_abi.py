"""Encoding and decoding with the ABIs of the newest release."""

import random
import re

import pytest
from eth_abi.abi import encode
from eth_abi.exceptions import DecodingError, EncodingError

from rackstream.chain.abi import contract_abi, decode_revert, raw_abis, type_of
from rackstream.domain.errors import UndecodableAnswer
from rackstream.domain.signing.codec import to_address
from rackstream.domain.signing.hashing import keccak256

ALICE = to_address(bytes.fromhex("70997970c51812dc3a010c7d01b50e0d17dc79c8"))


def _revert_data(signature: str, *values: object) -> bytes:
    kinds = signature[signature.index("(") + 1 : -1]
    return keccak256(signature.encode())[:4] + encode(
        kinds.split(",") if kinds else [], list(values)
    )


def test_type_of__struct_array__is_a_tuple_array():
    parameter = {
        "type": "tuple[]",
        "components": [
            {"type": "uint32"},
            {"type": "tuple", "components": [{"type": "bytes32"}, {"type": "address"}]},
        ],
    }

    assert type_of(parameter) == "(uint32,(bytes32,address))[]"


def test_contract_abi__every_committed_contract__can_be_read():
    assert set(raw_abis()) == {
        "Authority",
        "CapitalProceeds",
        "ClusterRegistry",
        "ClusterShare",
        "Enforcement",
        "HolderDesk",
        "IdentityRegistry",
        "InferencePayments",
        "MetricsOracle",
        "ModelRegistry",
        "RelatedParties",
        "ReporterRegistry",
        "Disputes",
        "Stablecoin",
        "Waterfall",
        "X402Settler",
        "Offering",
        "Vehicle",
        "Facility",
        "Covenants",
        "Auction",
        "HolderGovernor",
        "ShareMarket",
        "Leases",
        "ShareLoans",
        "Prepayments",
    }
    for name in raw_abis():
        assert contract_abi(name).functions


def test_encode__function__is_selector_and_words():
    data = contract_abi("MetricsOracle").functions["nextEpoch"].encode([7])

    assert data == keccak256(b"nextEpoch(uint32)")[:4] + (7).to_bytes(32, "big")


def test_decode__address__has_its_checksum():
    payee_of = contract_abi("ClusterShare").functions["payeeOf"]

    assert payee_of.decode(encode(["address"], [ALICE])) == (ALICE,)


def test_decode__too_few_bytes__is_undecodable():
    with pytest.raises(UndecodableAnswer, match=r"31 bytes as the result of quorum\(\)"):
        contract_abi("MetricsOracle").functions["quorum"].decode(bytes(31))


def test_decode_arguments__call_of_another_function__is_none():
    functions = contract_abi("MetricsOracle").functions

    assert functions["nextEpoch"].decode_arguments(functions["reading"].encode([1])) is None
    assert functions["nextEpoch"].decode_arguments(functions["nextEpoch"].encode([1])) == (1,)


@pytest.mark.parametrize("padding", [b"\xff" * 31, b""], ids=["other bytes", "none"])
def test_decode_arguments__padding_that_contracts_ignore__is_ignored(padding):
    """The last argument has 65 bytes, and so 31 bytes of padding."""
    post_report = contract_abi("MetricsOracle").functions["postReport"]
    arguments = (5, 7, 1, b"\x01" * 32), (9,), b"\x02" * 65
    calldata = post_report.encode(arguments)
    unpadded = calldata[:-31]
    assert calldata == unpadded + bytes(31)

    assert post_report.decode_arguments(unpadded + padding) == arguments


def test_event__indexed_and_plain_fields__come_by_name():
    event = contract_abi("ClusterShare").events["IncomeClaimed"]
    topics = [event.topic, encode(["address"], [ALICE]), encode(["address"], [ALICE])]

    fields = event.decode(topics, encode(["uint256", "uint256"], [5, 12]))

    assert fields == {"owner": ALICE, "payee": ALICE, "amountUsd6": 5, "claimedUsd6": 12}


def test_decode_revert__custom_error__has_name_and_values():
    error = decode_revert(_revert_data("MetricsOracle_EpochNotOver(uint32,uint256)", 3, 10_800))

    assert error.name == "MetricsOracle_EpochNotOver"
    assert error.arguments == {"epoch": 3, "endsAt": 10_800}


def test_decode_revert__bytes_value__is_hex():
    error = decode_revert(_revert_data("MetricsOracle_Replayed(bytes32)", b"\x07" * 32))

    assert error.arguments == {"root": "0x" + "07" * 32}


def test_decode_revert__error_of_another_contract__is_decoded():
    error = decode_revert(_revert_data("ClusterShare_NotTheWaterfall(address)", ALICE))

    assert str(error) == f"reverted with ClusterShare_NotTheWaterfall(account={ALICE})"


@pytest.mark.parametrize(
    ("data", "name", "value"),
    [
        (_revert_data("Error(string)", "no"), "Error", {"reason": "no"}),
        (_revert_data("Panic(uint256)", 0x12), "Panic", {"reason": "division by zero"}),
        (_revert_data("Panic(uint256)", 0x99), "Panic", {"reason": "code 0x99"}),
        (b"", "NoReason", {"data": "0x"}),
        (b"\x01\x02\x03\x04\x05", "Unknown", {"data": "0x0102030405"}),
        # A known selector without its values is unknown data, not a crash.
        (
            _revert_data("MetricsOracle_Replayed(bytes32)", bytes(32))[:20],
            "Unknown",
            {"data": "0x" + _revert_data("MetricsOracle_Replayed(bytes32)", bytes(32))[:20].hex()},
        ),
    ],
)
def test_decode_revert__no_custom_error__has_the_standard_reason_or_the_data_in_hex(
    data, name, value
):
    error = decode_revert(data)

    assert error.name == name
    assert error.arguments == value


@pytest.mark.parametrize("seed", range(3))
def test_event_decode__elementary_fields__are_what_eth_abi_decodes(seed):
    rng = random.Random(seed)
    for name in raw_abis():
        for event in contract_abi(name).events.values():
            kinds = [kind for _, kind in event.indexed]
            if any("(" in kind or "[" in kind for kind in event.plain_types):
                continue
            values = [_random_value(kind, rng) for kind in [*kinds, *event.plain_types]]
            topics = [encode([kind], [value]) for kind, value in zip(kinds, values, strict=False)]
            data = encode(event.plain_types, values[len(kinds) :])

            fields = event.decode([event.topic, *topics], data)

            names = [*(one for one, _ in event.indexed), *event.plain_names]
            assert fields == dict(zip(names, values, strict=True)), event.name


def _random_value(kind: str, rng: random.Random) -> object:
    """A random value of an elementary ABI type."""
    if kind == "address":
        return to_address(rng.randbytes(20))
    if kind.startswith("uint"):
        return rng.getrandbits(int(kind[4:]))
    if kind.startswith("int"):
        return rng.getrandbits(int(kind[3:]) - 1) - 1
    if kind == "bool":
        return bool(rng.getrandbits(1))
    if kind == "string":
        return "Ünit " * rng.randrange(20)
    return rng.randbytes(int(kind[5:] or rng.randrange(99)))


def test_event_decode__word_outside_its_type__is_refused():
    transfer = contract_abi("ClusterShare").events["Transfer"]
    too_large_for_an_address = b"\1" * 32
    topics = [transfer.topic, too_large_for_an_address, bytes(32)]

    with pytest.raises(DecodingError):
        transfer.decode(topics, bytes(32))


def test_decode__results_of_words__are_what_eth_abi_decodes():
    """An extra word forces the general decoder, which must agree with the fast one."""
    rng = random.Random(0)
    for name in raw_abis():
        for function in contract_abi(name).functions.values():
            kinds = re.findall(r"[^(),]+", ",".join(function.outputs))
            if all(re.fullmatch(r"uint\d+|address|bool|bytes32", kind) for kind in kinds):
                answer = encode(kinds, [_random_value(kind, rng) for kind in kinds])

                # With a word too many, eth_abi decodes it.
                assert repr(function.decode(answer)) == repr(function.decode(answer + bytes(32)))


def test_decode__bool_that_is_two__is_undecodable():
    with pytest.raises(UndecodableAnswer):
        contract_abi("MetricsOracle").functions["isStale"].decode((2).to_bytes(32))


@pytest.mark.parametrize(
    "arguments",
    [
        pytest.param(("0x12", 1), id="short address"),
        pytest.param((12, 1), id="number as address"),
        pytest.param(("0x" + "ab" * 20, -1), id="negative amount"),
    ],
)
def test_encode__value_outside_its_type__is_refused(arguments):
    with pytest.raises(EncodingError):
        contract_abi("ClusterShare").functions["transfer"].encode(arguments)
