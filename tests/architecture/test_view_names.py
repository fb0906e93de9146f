"""The types of `Contract.read` are those of the ABIs."""

import re
from typing import get_args

import pytest

from rackstream.chain.abi import raw_abis
from rackstream.chain.contracts import view_names


@pytest.mark.parametrize(
    ("literal_type", "abi_type"),
    [
        (view_names.IntegerView, r"u?int\d+"),
        (view_names.BooleanView, "bool"),
        (view_names.AddressView, "address"),
        (view_names.BytesView, r"bytes\d*"),
        (view_names.DigestView, "bytes32"),
        (view_names.TextView, "string"),
    ],
)
def test_view_names__in_every_contract__return_one_value_of_their_type(literal_type, abi_type):
    """Each `Literal` type lists the names of the view functions that return one ABI type."""
    results = {
        (entry["name"], ",".join(output["type"] for output in entry["outputs"]))
        for abi in raw_abis().values()
        for entry in abi
        if entry["type"] == "function" and entry["name"] in get_args(literal_type)
    }

    assert {name for name, _ in results} == set(get_args(literal_type))
    assert not [name for name, result in results if not re.fullmatch(abi_type, result)]
