"""Accounts in keystore files, without ape."""

import json
import stat
from functools import partial
from types import SimpleNamespace

import pytest
from eth_account import Account

from rackstream.base.keys import WELL_KNOWN_ACCOUNTS
from rackstream.domain.errors import KeyRefused
from rackstream.kit.cli import accounts
from rackstream.kit.deployment import network
from rackstream.own.platform.plans import mint

PASSPHRASE = "long enough"


@pytest.fixture(autouse=True)
def _keystores(tmp_path, monkeypatch):
    monkeypatch.setenv("APE_DATA_FOLDER", str(tmp_path))
    monkeypatch.setattr(Account, "encrypt", partial(Account.encrypt, iterations=2))


def test_create__new_alias__is_listed_private_and_never_replaced(terminal):
    address = terminal.run("account create ann", answer=PASSPHRASE).stdout.split()[-1]

    (listed,) = terminal.json("account list")
    assert listed["alias"] == "ann"
    assert listed["address"] == address
    path = accounts.keystores()["ann"]
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    key = Account.decrypt(json.loads(path.read_text()), PASSPHRASE)
    assert Account.from_key(key).address == address
    assert "already an account ann" in terminal.refused("account create ann")


def test_create__invalid_alias__is_refused(terminal):
    assert "an alias must start with a letter" in terminal.refused("account create ../ann")


def test_create__passphrase_too_short__is_refused(terminal):
    """The terminal answers every prompt with "y"."""
    assert "8 characters" in terminal.refused("account create bob")


def test_import__private_key__signs_with_its_passphrase(record, terminal, deployer, monkeypatch):
    monkeypatch.setenv("APE_ACCOUNTS_minter_PASSPHRASE", PASSPHRASE)
    terminal.run("account import minter", answer=deployer.private_key)
    line = "dev mint --to minter --dollars 1 --account minter"

    terminal.ok(line)

    assert record.system().stablecoin.balanceOf(deployer) == 1_000_000
    monkeypatch.setenv("APE_ACCOUNTS_minter_PASSPHRASE", "another one")
    assert "the passphrase is wrong" in terminal.refused(line)


def test_find_signer__private_key_instead_of_an_alias__is_refused_without_showing_it(terminal):
    refusal = terminal.refused(f"dev mint --to TEST::1 --dollars 1 --account 0x{'ab' * 32}")

    assert "named by its alias" in refusal
    assert "abab" not in refusal


def test_find_signer__address_of_a_local_party__signs_as_its_alias():
    trustee = accounts.find_signer("TEST::61").address

    assert accounts.name_of(trustee) == "TEST::61"
    assert accounts.find_signer(trustee).address == trustee


def test_find_signer__test_accounts__are_those_of_ape_and_anvil(deployer, newcomer):
    """Among ape's test accounts, the deployer is number 0 and the newcomer number 19."""
    assert accounts.find_signer("TEST::0").address == deployer
    assert accounts.find_signer("TEST::19").address == newcomer


@pytest.mark.parametrize("number", ["1", "99", "²"])
def test_find_signer__number_of_no_account__is_refused_with_the_remedy(number):
    with pytest.raises(accounts.UnknownAccount, match="rackstream account list"):
        accounts.find_signer(number)


def test_find_signer__position_among_apes_aliases__is_that_account(deployer, monkeypatch):
    """Positions count from 0 in the sorted aliases."""
    assert accounts.find_signer("0").address == deployer
    monkeypatch.setattr(network, "accounts", SimpleNamespace(aliases=["TEST::5", "TEST::3"]))
    assert accounts.find_signer("1").address == WELL_KNOWN_ACCOUNTS[5]


def test_send__well_known_key_off_the_local_chain__is_refused(record, deployer, monkeypatch):
    monkeypatch.setattr("rackstream.base.keys.LOCAL_CHAIN_ID", 1)

    with pytest.raises(KeyRefused, match="well-known test account"):
        record.send(deployer, mint, WELL_KNOWN_ACCOUNTS[1], 1)


@pytest.mark.parametrize("is_connected", [True, False])
def test_ape_signer__account_of_a_plugin__sends_with_or_without_apes_connection(
    record, deployer, holder, monkeypatch, is_connected
):
    """A test account stands in for a hardware wallet: ape's plugins have the same interface."""
    monkeypatch.setattr("tests.support.deployments.record.signer_of", network._ApeSigner)
    if not is_connected:
        ethereum = network.networks.ethereum
        unconnected = type("Networks", (), {"active_provider": None, "ethereum": ethereum})
        monkeypatch.setattr(network, "networks", unconnected)

    record.send(deployer, mint, holder.address, 7)

    assert record.system().stablecoin.balanceOf(holder) == 7
