"""Every kind of account shares one nonce, journal and resend."""

import json
import time
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from ape import accounts, chain
from ape.exceptions import SignatureError
from ape_accounts.accounts import KeyfileAccount
from eth_account import Account

from rackstream.chain import providers, signer
from rackstream.chain.client import ChainClient
from rackstream.chain.node import Node
from rackstream.chain.plan import Step
from rackstream.chain.record.journal import FateUnknown, TransactionJournal
from rackstream.chain.signer import KeySigner, NonceUsed, use_up_nonces, wait_until_idle
from rackstream.domain.errors import KeyRefused, NodeRefused
from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.deployment.network import signer_of
from rackstream.library.shortcuts.role_play import _Impersonated

PAYEE = "0x" + "11" * 20
PAYMENT = Step(PAYEE, data=b"pay!", text="", wei=1)
EMIT_CODE = "0x5f5fa0"


class SendingAccount(KeyfileAccount):
    """Stands in for a plugin that signs and sends in one step."""

    def call(self, transaction, **options):
        signed = self.sign_transaction(self.prepare_transaction(transaction))
        if signed is None:
            raise SignatureError("The transaction was not signed.")
        return self.provider.send_transaction(signed)


class Killed(BaseException):
    pass


def rpc(method, *parameters):
    return chain.provider.make_request(method, list(parameters))


@pytest.fixture
async def client(tmp_path, monkeypatch, deployer):
    monkeypatch.setattr(providers, "LAG_PAUSES", (0,))
    monkeypatch.setattr(signer, "RESEND_SECONDS", 0.01)
    monkeypatch.setattr(signer, "MINING_SECONDS", 60)
    rpc("anvil_setCode", PAYEE, EMIT_CODE)
    client = ChainClient(chain.provider.http_uri, chain_id=chain.chain_id)
    client.journal = TransactionJournal(tmp_path / "journal", print)
    yield client
    await client.close()


@pytest.fixture
def new_signer(tmp_path):
    def new(account_class=None):
        key = Account.create()
        rpc("anvil_setBalance", key.address, hex(10**20))
        if account_class is None:
            return KeySigner(key.address, lambda: bytes(key.key))
        keystore = tmp_path / "payer.json"
        keystore.write_text(json.dumps(key.encrypt("secret", iterations=2)))
        account = account_class(keyfile_path=keystore)
        account.set_autosign(True, "secret")
        return signer_of(account)

    return new


async def warnings_until_idle(client, payer):
    messages = []
    await wait_until_idle(client, payer.address, messages.append)
    return "\n".join(messages)


@pytest.mark.parametrize(
    "account_class",
    [
        pytest.param(None, id="plain key"),
        pytest.param(KeyfileAccount, id="keystore"),
        pytest.param(SendingAccount, id="plugin"),
    ],
)
async def test_send__any_account__is_journaled_and_keeps_its_nonce(
    client, new_signer, account_class
):
    payer = new_signer(account_class)
    await use_up_nonces(client, payer, range(1))
    step = Step(PAYEE, data=b"", text="", nonce=1)

    receipt = await payer.send(client, step)

    _, entry = client.journal.entries(payer.address)
    assert entry.nonce == 1
    assert entry.tx_hash == receipt.tx_hash
    with pytest.raises(NonceUsed):
        await payer.send(client, step)


async def test_send__impersonated_account__is_sent_by_ape(client, new_signer):
    account = accounts.test_accounts.impersonate_account(new_signer().address)
    assert (await signer_of(account).send(client, PAYMENT)).succeeded


async def test_send__role_played_and_the_answer_is_lost__is_sent_once(
    client, new_signer, monkeypatch
):
    exchange = Node._exchange
    statuses = [504]

    async def losing(node, body):
        status, content = await exchange(node, body)
        return statuses.pop() if statuses and b"eth_sendTransaction" in body else status, content

    monkeypatch.setattr(Node, "_exchange", losing)
    payer = _Impersonated(new_signer().address)

    assert (await payer.send(client, PAYMENT)).succeeded
    assert not statuses
    assert await client.nonce_of(payer.address) == 1


@pytest.mark.parametrize(
    "reason", ["in-flight transaction limit reached for delegated accounts", "nonce too high"]
)
async def test_send__pool_lags_behind_the_last_transaction__waits(
    client, new_signer, monkeypatch, reason
):
    send_raw = client.send_raw
    refusals = [NodeRefused("eth_sendRawTransaction", -32000, reason)]

    async def lagging(raw):
        if refusals:
            raise refusals.pop()
        return await send_raw(raw)

    monkeypatch.setattr(client, "send_raw", lagging)

    assert (await new_signer().send(client, PAYMENT)).succeeded


async def test_send__apes_keystore__creates_a_contract(client, new_signer):
    receipt = await new_signer(KeyfileAccount).send(client, Step(to=None, data=b"\0", text=""))
    assert receipt.contract_address is not None


@pytest.mark.parametrize("account_class", [KeyfileAccount, SendingAccount])
async def test_send__signature_declined__leaves_no_entry(
    client, new_signer, monkeypatch, account_class
):
    payer = new_signer(account_class)
    monkeypatch.setattr(KeyfileAccount, "sign_transaction", lambda *_: None)

    with pytest.raises(KeyRefused, match="did not sign"):
        await payer.send(client, PAYMENT)

    assert client.journal.entries(payer.address) == []


async def test_send__killed_after_a_plugin_sent__is_found_by_its_intent(
    client, new_signer, monkeypatch
):
    send = SendingAccount.call

    def send_and_die(account, transaction):
        assert transaction.nonce == 0
        send(account, transaction)
        raise Killed

    payer = new_signer(SendingAccount)
    monkeypatch.setattr(SendingAccount, "call", send_and_die)
    with pytest.raises(Killed):
        await payer.send(client, PAYMENT)

    assert await warnings_until_idle(client, payer) == ""
    assert len(client.journal.logs[payer.address]) == 1
    assert client.journal.open_nonces == {}


async def test_send__killed_before_a_plugin_sent__leaves_its_nonce_open(
    client, new_signer, monkeypatch
):
    def die(account, transaction):
        assert transaction.nonce == 0
        raise Killed

    payer = new_signer(SendingAccount)
    monkeypatch.setattr(SendingAccount, "call", die)
    with pytest.raises(Killed):
        await payer.send(client, PAYMENT)

    assert await warnings_until_idle(client, payer) == ""
    assert len(client.journal.logs[payer.address]) == 0
    assert client.journal.open_nonces == {payer.address: 0}


async def test_send__contract_account_is_killed__has_an_unknown_fate(
    client, new_signer, monkeypatch
):
    def die(_, transaction):
        assert transaction.nonce is None
        raise Killed

    payer = new_signer(SendingAccount)
    # Make the account look like a deployed contract.
    rpc("anvil_setCode", payer.address, "0x00")
    rpc("anvil_setNonce", payer.address, "0x1")
    monkeypatch.setattr(SendingAccount, "call", die)
    with pytest.raises(Killed):
        await payer.send(client, PAYMENT)

    assert "is unknown" in await warnings_until_idle(client, payer)
    with pytest.raises(FateUnknown):
        client.journal.require_no_repeat(payer.address, [PAYMENT])


async def test_wait__dropped__is_resent_without_a_second_signature(client, new_signer, monkeypatch):
    payer = new_signer(KeyfileAccount)
    with monkeypatch.context() as dropping:
        dropping.setattr(client, "send_raw", AsyncMock())
        submission = await payer.submit(client, PAYMENT)
    monkeypatch.setattr(KeyfileAccount, "sign_transaction", None)  # signing again would raise

    assert (await payer.wait(client, submission)).succeeded


async def test_wait__first_copy_is_mined_after_a_second_was_signed__returns_its_receipt(
    client, new_signer, monkeypatch
):
    """The node withholds the first copy and raises its fee, until a second copy arrives."""
    send_raw = client.send_raw
    copies = []

    async def hiding(raw):
        copies.append(raw)
        is_first = raw == copies[0]
        rpc("anvil_setNextBlockBaseFeePerGas", hex(10**12 if is_first else 0))
        rpc("evm_mine")
        if not is_first:
            await send_raw(copies[0])

    payer = new_signer()
    monkeypatch.setattr(client, "send_raw", hiding)
    submission = await payer.submit(client, PAYMENT)

    receipt = await payer.wait(client, submission)

    first, _ = submission.copies
    assert receipt.tx_hash == first.tx_hash


@pytest.mark.parametrize("error", [NodeRefused("", -32000, "indexing is in progress"), None])
async def test_wait_until_idle__no_receipt__keeps_the_entry_and_stops_only_a_repeat(
    client, new_signer, monkeypatch, error
):
    payer = new_signer()
    receipt = await payer.send(client, PAYMENT)
    monkeypatch.setattr(client, "receipt", AsyncMock(return_value=None, side_effect=error))

    messages = await warnings_until_idle(client, payer)

    assert f"0x{receipt.tx_hash.hex()}" in messages
    other_step = Step(PAYEE, data=b"else", text="")
    client.journal.require_no_repeat(payer.address, [other_step])  # does not raise
    with pytest.raises(FateUnknown, match="delete its file"):
        client.journal.require_no_repeat(payer.address, [PAYMENT])

    # The user deletes the journal entry that the warning names.
    delete_named_file(messages)
    assert await warnings_until_idle(client, payer) == ""
    client.journal.require_no_repeat(payer.address, [PAYMENT])  # no longer raises


def delete_named_file(warning):
    Path(warning.splitlines()[-1].strip()).unlink()


async def test_wait_until_idle__node_has_dropped_an_old_receipt__is_quiet(
    client, new_signer, monkeypatch
):
    payer = new_signer()
    await payer.send(client, PAYMENT)
    later = time.time() + 2 * DAY_SECONDS
    monkeypatch.setattr(time, "time", lambda: later)
    monkeypatch.setattr(client, "receipt", AsyncMock(return_value=None))

    assert await warnings_until_idle(client, payer) == ""


async def test_wait_until_idle__another_wallet_took_the_nonce__uses_its_receipt(
    client, new_signer, monkeypatch
):
    payer = new_signer()
    with monkeypatch.context() as dropping:
        dropping.setattr(client, "send_raw", AsyncMock())
        await payer.submit(client, PAYMENT)
    with monkeypatch.context() as elsewhere:
        elsewhere.setattr(client, "journal", TransactionJournal(None, print))
        receipt = await payer.send(client, Step(PAYEE, data=b"else", text=""))

    assert await warnings_until_idle(client, payer) == ""
    assert client.journal.logs[payer.address] == list(receipt.logs)
