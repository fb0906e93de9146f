import re

import pytest
from eth_utils.address import to_checksum_address
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.errors import Malformed, OutOfRange
from rackstream.domain.signing.codec import (
    gpu_id_of,
    json_integer,
    parse_address,
    parse_hex,
    parse_uint,
    to_address,
    to_hex,
)
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import JSON_SAFE_INTEGER, UINT64_MAX
from tests.support.search import searched


def test_keccak256__known_input__is_ethereums_and_not_sha3():
    expected = "c5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470"
    assert keccak256(b"").hex() == expected


@pytest.mark.property
@searched(100)
@given(st.binary(min_size=20, max_size=20))
def test_to_address__any_account__equals_eth_utils(account):
    assert str(to_address(account)) == to_checksum_address(account)


@pytest.mark.property
@searched(100)
@given(st.binary(min_size=20, max_size=20))
def test_parse_address__single_case_or_checksum__is_accepted(account):
    spelled = to_address(account)
    for text in (spelled, spelled.lower(), "0x" + spelled[2:].upper()):
        assert parse_address(text, "agent") == spelled


def test_parse_address__wrong_checksum__names_a_typing_error_and_no_valid_address():
    right = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed"
    mistyped = right.replace("6053", "6035")
    with pytest.raises(Malformed, match=r"agent .* has a typing error") as caught:
        parse_address(mistyped, "agent")

    error = caught.value
    shown = f"{error.message} {error.value} {error.limit}"
    assert set(re.findall("0x[0-9a-fA-F]{40}", shown)) == {mistyped}


@pytest.mark.parametrize("text", ["", "0x", "0x12", "5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed", 7])
def test_parse_address__invalid__is_refused(text):
    with pytest.raises(Malformed, match=r"agent is .* expected an address"):
        parse_address(text, "agent")


@pytest.mark.property
@searched(100)
@given(st.binary(max_size=70))
def test_parse_hex__output_of_to_hex__is_the_same(data):
    assert parse_hex(to_hex(data), "data", len(data)) == data


@pytest.mark.parametrize("text", ["0x", "0x1", "0x123", "0xzz", "0x 1", "1234", "0x12\n", None])
def test_parse_hex__wrong_size__is_refused(text):
    with pytest.raises(Malformed, match=r"data is .*, expected 0x and 4 hex digits"):
        parse_hex(text, "data", size=2)


@pytest.mark.property
@searched(100)
@given(st.integers(min_value=0, max_value=UINT64_MAX))
def test_parse_uint__output_of_json_integer__is_the_same(value):
    written = json_integer(value)
    assert isinstance(written, str) == (value > JSON_SAFE_INTEGER)
    assert parse_uint(written, "field") == value


@pytest.mark.parametrize(
    "value", [True, 1.0, "01", "+1", "-1", "1_0", " 1", "", None, JSON_SAFE_INTEGER + 1]
)
def test_parse_uint__not_a_json_integer__is_refused(value):
    with pytest.raises(Malformed, match="field is "):
        parse_uint(value, "field")


@pytest.mark.parametrize("value", [-1, 8, "8", str(UINT64_MAX + 1)])
def test_parse_uint__outside_its_range__is_refused_with_the_limit(value):
    with pytest.raises(
        OutOfRange, match=f"field is {value}, but must be between 0 and 7"
    ) as refused:
        parse_uint(value, "field", maximum=7)
    assert refused.value.limit == [0, 7]


def test_gpu_id_of__a_uuid__is_the_hash_of_its_text():
    assert bytes(gpu_id_of("GPU-ü")) == keccak256("GPU-ü".encode())
