"""OracleSettings: the keys that sign reports and send transactions."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import pytest
from eth_account import Account

from rackstream.base.keys import RemoteKey
from rackstream.base.settings import OracleSettings, load
from rackstream.domain.errors import ConfigurationError, KeyRefused
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import LOCAL_CHAIN_ID

BASE_CHAIN_ID = 8_453
WELL_KNOWN_ADDRESS = "0x70997970C51812dc3A010C7d01b50e0d17dc79C8"
KEY, OTHER_KEY = b"\x05" * 32, b"\x06" * 32
ADDRESS, TRANSMITTER_ADDRESS = Signer(KEY).address, Signer(OTHER_KEY).address
URL_PASSWORD = "hidden"
URL = f"https://reporter:{URL_PASSWORD}@signer.example/token"
REMOTE_SIGNER: Final = {"SIGNER_URL": URL, "SIGNER_ADDRESS": ADDRESS.lower()}


@pytest.fixture
def load_settings(monkeypatch: pytest.MonkeyPatch) -> OracleSettingsFrom:
    return OracleSettingsFrom(monkeypatch)


class OracleSettingsFrom:
    """Loads a reporter's settings from these variables, given without their prefix."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self._monkeypatch = monkeypatch

    def __call__(self, values: Mapping[str, str], chain_id: int = BASE_CHAIN_ID) -> OracleSettings:
        self._monkeypatch.setenv("RACKSTREAM_CHAIN_ID", str(chain_id))
        self._monkeypatch.setenv("RACKSTREAM_RPC_URL", "http://127.0.0.1:8545")
        for name, value in values.items():
            self._monkeypatch.setenv(f"RACKSTREAM_ORACLE_{name}", value)
        return load(OracleSettings)


def address_of(key: Signer | RemoteKey | None) -> str:
    assert key is not None
    return key.address


@pytest.fixture(scope="module")
def keystore(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """Settings for a keystore with OTHER_KEY."""
    folder: Path = tmp_path_factory.mktemp("keys")
    content = Account.encrypt(OTHER_KEY, "word", kdf="pbkdf2", iterations=1)
    (folder / "key.json").write_text(json.dumps(content))
    (folder / "word").write_text("word\n")
    return {
        "TRANSMITTER_KEYSTORE": str(folder / "key.json"),
        "TRANSMITTER_KEYSTORE_PASSWORD_FILE": str(folder / "word"),
    }


def test_signing_key__remote_signer__its_url_and_account(load_settings):
    settings = load_settings(REMOTE_SIGNER)
    assert settings.signing_key() == RemoteKey(URL, ADDRESS)
    assert settings.transmitting_key() is None
    for text in (repr(settings), repr(settings.signing_key()), str(settings)):
        assert URL_PASSWORD not in text
        assert "token" not in text


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({}, "either a key"),
        ({"SIGNER_URL": URL}, "RACKSTREAM_ORACLE_SIGNER_ADDRESS"),
        ({"SIGNER_ADDRESS": ADDRESS}, "RACKSTREAM_ORACLE_SIGNER_URL"),
        (REMOTE_SIGNER | {"KEY": KEY.hex()}, "either a key, a keystore or"),
        (REMOTE_SIGNER | {"KEYSTORE": "key.json"}, "either a key, a keystore or"),
        (REMOTE_SIGNER | {"SIGNER_ADDRESS": WELL_KNOWN_ADDRESS}, "well-known"),
        ({"KEY": KEY.hex(), "KEYSTORE": "key.json"}, "either a key"),
    ],
)
def test_signing_key__no_key_several_keys_or_a_test_key__refused_without_showing_the_password(
    load_settings, values, message
):
    with pytest.raises(KeyRefused, match=message) as refusal:
        load_settings(values).signing_key()
    assert URL_PASSWORD not in refusal.value.message


@pytest.mark.parametrize(
    "url",
    [
        "http://signer.example:9000",
        "http://10.0.0.7:9000",
        "http://127.0.0.1.example",
        "http://localhost.example",
        f"http://user:{URL_PASSWORD}@10.0.0.7/127.0.0.1",
    ],
)
def test_signing_key__plain_http_to_another_machine__is_refused(load_settings, url):
    settings = load_settings({"SIGNER_URL": url, "SIGNER_ADDRESS": ADDRESS}, BASE_CHAIN_ID)
    with pytest.raises(KeyRefused, match="use https") as refusal:
        settings.signing_key()
    assert URL_PASSWORD not in refusal.value.message


@pytest.mark.parametrize(
    ("url", "chain_id"),
    [
        ("http://127.0.0.1:9000", BASE_CHAIN_ID),
        ("http://127.8.8.8:9000", BASE_CHAIN_ID),
        ("http://[::1]:9000", BASE_CHAIN_ID),
        ("http://LOCALHOST:9000", BASE_CHAIN_ID),
        ("https://signer.example", BASE_CHAIN_ID),
        ("http://signer.example:9000", LOCAL_CHAIN_ID),
    ],
)
def test_signing_key__loopback_https_or_the_local_chain__is_accepted(load_settings, url, chain_id):
    settings = load_settings({"SIGNER_URL": url, "SIGNER_ADDRESS": ADDRESS}, chain_id)
    assert settings.signing_key() == RemoteKey(url, ADDRESS)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("SIGNER_URL", ""),
        ("SIGNER_URL", "signer.example/hidden"),
        ("SIGNER_URL", "ws://signer.example/hidden"),
        ("SIGNER_URL", "https:///hidden"),
        ("SIGNER_URL", "https://signer.example:port/hidden"),
        ("SIGNER_URL", "https://signer.example/hid\tden"),
        ("SIGNER_ADDRESS", "0x12"),
        ("SIGNER_ADDRESS", ADDRESS.swapcase().replace("0X", "0x")),
        ("SIGNER_TIMEOUT_S", "0"),
        ("TRANSMITTER_SIGNER_URL", "signer.example/hidden"),
        ("TRANSMITTER_SIGNER_ADDRESS", "0x12"),
    ],
)
def test_load__invalid_signer__variable_named_and_value_hidden(load_settings, name, value):
    with pytest.raises(ConfigurationError, match=f"RACKSTREAM_ORACLE_{name}") as refusal:
        load_settings({name: value})
    assert URL_PASSWORD not in refusal.value.message


def test_transmitting_key__keystore__is_separate_from_the_signing_key(load_settings, keystore):
    settings = load_settings(REMOTE_SIGNER | keystore)
    assert address_of(settings.signing_key()) == ADDRESS
    assert address_of(settings.transmitting_key()) == TRANSMITTER_ADDRESS


def test_transmitting_key__plain_key__on_the_local_chain_only(load_settings):
    key = {"TRANSMITTER_KEY": OTHER_KEY.hex()}
    assert address_of(load_settings(key, LOCAL_CHAIN_ID).transmitting_key()) == TRANSMITTER_ADDRESS
    with pytest.raises(KeyRefused, match="unencrypted private key"):
        load_settings(key, BASE_CHAIN_ID).transmitting_key()


@pytest.mark.parametrize(
    ("own_url", "expected_url"),
    [
        ({}, REMOTE_SIGNER["SIGNER_URL"]),
        ({"TRANSMITTER_SIGNER_URL": "https://gas.example"}, "https://gas.example"),
    ],
)
def test_transmitting_key__remote_signer__at_the_same_url_unless_it_has_its_own(
    load_settings, own_url, expected_url
):
    values = REMOTE_SIGNER | {"TRANSMITTER_SIGNER_ADDRESS": TRANSMITTER_ADDRESS} | own_url
    assert load_settings(values).transmitting_key() == RemoteKey(expected_url, TRANSMITTER_ADDRESS)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"TRANSMITTER_SIGNER_ADDRESS": TRANSMITTER_ADDRESS}, "TRANSMITTER_SIGNER_URL"),
        ({"TRANSMITTER_SIGNER_URL": URL}, "TRANSMITTER_SIGNER_ADDRESS"),
        (
            REMOTE_SIGNER
            | {"TRANSMITTER_SIGNER_ADDRESS": TRANSMITTER_ADDRESS, "TRANSMITTER_KEYSTORE": "x"},
            "either a key, a keystore or",
        ),
        (REMOTE_SIGNER | {"TRANSMITTER_SIGNER_ADDRESS": WELL_KNOWN_ADDRESS}, "well-known"),
        (
            {
                "TRANSMITTER_SIGNER_URL": "http://gas.example",
                "TRANSMITTER_SIGNER_ADDRESS": TRANSMITTER_ADDRESS,
            },
            "use https",
        ),
        ({"TRANSMITTER_KEYSTORE": "x"}, "a password file"),
        ({"TRANSMITTER_KEYSTORE_PASSWORD_FILE": "x"}, "either a key"),
        ({"TRANSMITTER_KEYSTORE": "x", "TRANSMITTER_KEY": OTHER_KEY.hex()}, "either a key"),
    ],
)
def test_transmitting_key__none_or_several_or_forbidden__refused(load_settings, values, message):
    with pytest.raises(KeyRefused, match=message):
        load_settings(values).transmitting_key()


def test_transmitting_key__files_in_utf_16__are_read(load_settings, keystore, tmp_path):
    for name, path in keystore.items():
        (tmp_path / name).write_text(Path(path).read_text(), "utf-16", newline="\r\n")
    settings = load_settings(REMOTE_SIGNER | {name: str(tmp_path / name) for name in keystore})
    assert address_of(settings.transmitting_key()) == TRANSMITTER_ADDRESS
