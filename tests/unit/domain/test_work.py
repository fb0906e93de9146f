"""Model ids, and the order of works."""

import pytest
from eth_abi.abi import encode
from eth_utils.crypto import keccak

from rackstream.domain.payments.work import NO_MODEL, Work, model_id_of
from rackstream.domain.signing.codec import to_address
from rackstream.domain.types import ClusterId, Digest

OWNER = to_address(b"\x0b" * 20)


@pytest.mark.parametrize("name", ["", "m", "m" * 31, "m" * 32, "m" * 33, "m" * 128])
def test_model_id_of__name_of_any_length__equals_soliditys(name):
    assert model_id_of(OWNER, name) == keccak(encode(["address", "string"], [OWNER, name]))


def test_work__sorted__is_by_cluster_then_by_model_as_a_number():
    low = Digest(b"\x00" * 31 + b"\xff")
    high = Digest(b"\x01" + b"\x00" * 31)
    one = ClusterId(1)
    two = ClusterId(2)
    first, second, third, fourth = Work(one, NO_MODEL), Work(one, low), Work(one, high), Work(two)

    assert sorted([second, third, fourth, first]) == [first, second, third, fourth]
    assert sorted([third, first, fourth, second]) == [first, second, third, fourth]
