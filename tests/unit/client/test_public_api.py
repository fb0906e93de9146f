"""`rackstream.client`, the public import surface for customers' programs."""

import subprocess
import sys

import pytest

import rackstream.client
from rackstream.client import transport


@pytest.mark.parametrize("name", rackstream.client.__all__)
def test_client__each_public_name__is_there(name):
    assert getattr(rackstream.client, name).__name__ == name


def test_client__public_names__are_those_that_load():
    assert rackstream.client.__all__ == sorted(rackstream.client._MODULES)
    assert rackstream.client.PayingTransport is transport.PayingTransport


def test_client__another_name__is_an_attribute_error():
    with pytest.raises(AttributeError, match="Purse"):
        _ = rackstream.client.Purse


def test_client__imported__loads_neither_chain_nor_web_server():
    program = (
        "import sys; from rackstream.client import PayingTransport, VoucherChannel, ApiKey;"
        "print(*{'aiohttp', 'web3', 'ape', 'fastapi', 'sqlalchemy'} & sys.modules.keys())"
    )
    found = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert found.returncode == 0, found.stderr
    assert found.stdout.strip() == "", found.stderr
