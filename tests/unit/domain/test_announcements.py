"""The URLs that services announce."""

import pytest

from rackstream.domain.errors import Malformed
from rackstream.domain.signing.announcements import parse_public_url
from rackstream.domain.types import LOCAL_CHAIN_ID

BASE = 8_453


def test_parse_public_url__without_tls__is_accepted_only_on_a_local_chain():
    assert parse_public_url("http://gpus.example/", LOCAL_CHAIN_ID) == "http://gpus.example"
    with pytest.raises(Malformed, match="https://HOST"):
        parse_public_url("http://gpus.example/", BASE)
