"""The remote signer, with a real Anvil and with a server that gives arbitrary responses."""

import asyncio
import base64
import json
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any

import pytest
from eth_account import Account
from eth_account.messages import encode_typed_data
from structlog.testing import capture_logs

from rackstream.chain.transactions import Transaction, sign_transaction
from rackstream.chain.views import Fees
from rackstream.domain.errors import Unavailable
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import oracle_domain, reporter_registry_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport, Report, possession_message
from rackstream.domain.types import LOCAL_CHAIN_ID, ZERO_DIGEST, Address, ClusterId, Epoch
from rackstream.kit.service.transactions import remote_signer
from rackstream.kit.service.transactions.remote_signer import (
    RemoteSigner,
    SignerRefused,
    SignerUnavailable,
    SignerUntrue,
)
from rackstream.kit.service.transactions.signers import LocalSigner
from rackstream.simulate.localnet import dev_accounts
from tests.support.chain.own_node import Node
from tests.support.contracts.oracle import malleated
from tests.support.servers.relay import Behaviour, Forward, Message, Relay, honest

KEY = dev_accounts.keeper()
OTHER_KEY = Signer(b"\x07" * 32)
CONTRACT = Address("0x" + "22" * 20)
REPORT = Report(
    3,
    Epoch(480_000),
    1,
    [ClusterReport(ClusterFigures(ClusterId(5), 700, 3_600, 3_500, 1_800, 900), ZERO_DIGEST)],
)
MESSAGE = REPORT.message(oracle_domain(LOCAL_CHAIN_ID, CONTRACT))
TRANSACTION = Transaction(
    LOCAL_CHAIN_ID, 7, CONTRACT, b"\x12\x34", 90_000, Fees(2_000_000_000, 1_000_000_000)
)
SIGNED_TRANSACTION = sign_transaction(KEY, TRANSACTION).raw


@pytest.fixture(scope="module")
def anvil() -> Iterator[Node]:
    node = Node()
    node.start(accounts=20)
    yield node
    node.kill()


@pytest.fixture
async def relay(anvil: Node) -> AsyncIterator[Relay]:
    relay = Relay(anvil.port)
    await relay.start()
    yield relay
    await relay.close()


@pytest.fixture
async def signer(relay: Relay) -> AsyncIterator[RemoteSigner]:
    signer = RemoteSigner(relay.url, KEY.address, timeout_seconds=30)
    yield signer
    await signer.close()


def page(status: str, body: bytes) -> Message:
    head = f"HTTP/1.1 {status}\r\ncontent-type: text/html\r\ncontent-length: {len(body)}\r\n\r\n"
    return Message(head.encode(), body)


def result(answer: object) -> Message:
    return page("200 OK", json.dumps({"jsonrpc": "2.0", "id": 1, "result": answer}).encode())


def answering(answer: object) -> Behaviour:
    """A server that always returns this result."""

    async def behaviour(request: Message, forward: Forward) -> Message:
        return result(answer)

    return behaviour


def refusing(reason: str, status: str = "200 OK") -> Behaviour:
    error = {"jsonrpc": "2.0", "id": 1, "error": {"code": -32_000, "message": reason}}

    async def behaviour(request: Message, forward: Forward) -> Message:
        return page(status, json.dumps(error).encode())

    return behaviour


def serving(status: str, body: bytes) -> Behaviour:
    async def behaviour(request: Message, forward: Forward) -> Message:
        return page(status, body)

    return behaviour


async def silent(request: Message, forward: Forward) -> Message:
    await asyncio.sleep(60)
    raise AssertionError("nobody waits so long")


async def disconnecting(request: Message, forward: Forward) -> None:
    return None


async def dripping(request: Message, forward: Forward) -> Message:
    """A server that sends the headers and never the rest."""
    return Message(b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n", b"{")


async def test_sign__anvil_has_the_key__matches_local_signature(signer):
    registry = reporter_registry_domain(LOCAL_CHAIN_ID, CONTRACT)
    for message in (MESSAGE, possession_message(registry, OTHER_KEY.address, KEY.address)):
        assert await signer.sign(message) == await LocalSigner(KEY).sign(message)
    assert signer.failure is None


async def test_sign_transaction__anvil_has_the_key__matches_local_signature(signer):
    assert await signer.sign_transaction(TRANSACTION) == sign_transaction(KEY, TRANSACTION)


async def test_sign__web3signer__gets_typed_data_in_one_request(relay, signer):
    asked: list[Any] = []

    async def web3signer(request: Message, forward: Forward) -> Message:
        call = json.loads(request.body)
        asked.append(call)
        account, data = call["params"]
        assert account == KEY.address
        # It takes the data as a string, and decodes it like eth_account.
        message = encode_typed_data(full_message=json.loads(data))
        signature = Account.from_key(
            dev_accounts.Account(dev_accounts.KEEPER, "keeper").key
        ).sign_message(message)
        return result(to_hex(bytes(signature.signature)))

    relay.become(web3signer)
    signature = await signer.sign(MESSAGE)
    assert signature == KEY.sign(MESSAGE.digest)
    assert [call["method"] for call in asked] == ["eth_signTypedData"]
    typed_data = json.loads(asked[0]["params"][1])
    assert typed_data["primaryType"] == "Report"
    assert typed_data["domain"]["verifyingContract"] == CONTRACT
    assert typed_data["message"]["epoch"] == REPORT.epoch
    assert typed_data["message"]["root"] == to_hex(REPORT.root)


async def test_sign__anvil__reuses_the_working_method(relay, signer):
    asked: list[str] = []

    async def recording(request: Message, forward: Forward) -> Message:
        asked.append(json.loads(request.body)["method"])
        return await forward(request)

    relay.become(recording)
    await signer.sign(MESSAGE)
    await signer.sign(MESSAGE)
    assert asked == ["eth_signTypedData", "eth_signTypedData_v4", "eth_signTypedData_v4"]


@pytest.mark.parametrize("offset", [0, 27])
async def test_sign__v_is_0_or_27_based__returns_27_or_28(relay, signer, offset):
    signature = KEY.sign(MESSAGE.digest)
    r_and_s = signature[:64]
    parity = signature[64] - 27
    relay.become(answering(to_hex(r_and_s + bytes([offset + parity]))))

    assert await signer.sign(MESSAGE) == signature


@pytest.mark.parametrize(
    ("answer", "expected_message"),
    [
        (to_hex(OTHER_KEY.sign(MESSAGE.digest)), f"signed by {OTHER_KEY.address}"),
        (to_hex(KEY.sign(REPORT.root)), "signed by"),
        (to_hex(malleated(KEY.sign(MESSAGE.digest))), "high s"),
        (to_hex(KEY.sign(MESSAGE.digest)[:64] + b"\x1d"), "v is 29"),
        (to_hex(KEY.sign(MESSAGE.digest)[:64]), "130 hex digits"),
        (to_hex(bytes(65)), "signature"),
        ("signed", "130 hex digits"),
        (None, "130 hex digits"),
        ({"signature": "0x"}, "130 hex digits"),
    ],
    ids=["account", "digest", "high s", "v", "short", "zero", "word", "null", "object"],
)
async def test_sign__other_message_signed__is_rejected_and_remains_as_failure(
    relay, signer, answer, expected_message
):
    relay.become(answering(answer))
    with pytest.raises(SignerUntrue, match=expected_message):
        await signer.sign(MESSAGE)
    assert isinstance(signer.failure, SignerUntrue)


def transaction_of(**change: Any) -> bytes:
    """A transaction with one field changed, signed by the right key."""
    fields = {
        "type": 2,
        "chainId": LOCAL_CHAIN_ID,
        "nonce": 7,
        "to": CONTRACT,
        "data": b"\x12\x34",
        "gas": 90_000,
        "maxFeePerGas": 2_000_000_000,
        "maxPriorityFeePerGas": 1_000_000_000,
        "value": 0,
    } | change
    key = dev_accounts.Account(dev_accounts.KEEPER, "keeper").key
    return bytes(Account.sign_transaction(fields, key).raw_transaction)


def test_transaction_of__unchanged__equals_the_request():
    assert transaction_of() == SIGNED_TRANSACTION


@pytest.mark.parametrize(
    ("raw", "expected_message"),
    [
        (transaction_of(value=1), "value is not"),
        (transaction_of(to=OTHER_KEY.address), "to is not"),
        (sign_transaction(OTHER_KEY, TRANSACTION).raw, f"signed by {OTHER_KEY.address}"),
        (SIGNED_TRANSACTION[:-1], "EIP-1559"),
    ],
    ids=["value", "to", "account", "cut"],
)
async def test_sign_transaction__other_transaction_signed__is_rejected(
    relay, signer, raw, expected_message
):
    relay.become(answering(to_hex(raw)))
    with pytest.raises(SignerUntrue, match=expected_message):
        await signer.sign_transaction(TRANSACTION)
    assert isinstance(signer.failure, SignerUntrue)


@pytest.mark.parametrize("answer", [None, 5, "0x", "raw", {"tx": {}}, ["0x"]])
async def test_sign_transaction__invalid_bytes__is_rejected(relay, signer, answer):
    relay.become(answering(answer))
    with pytest.raises(SignerUntrue):
        await signer.sign_transaction(TRANSACTION)


async def test_sign_transaction__bytes_with_fields__are_accepted(relay, signer):
    relay.become(answering({"raw": to_hex(SIGNED_TRANSACTION), "tx": {"nonce": "0x7"}}))
    assert (await signer.sign_transaction(TRANSACTION)).raw == SIGNED_TRANSACTION


@pytest.mark.parametrize(
    ("behaviour", "expected_message"),
    [
        (serving("200 OK", b"<html>Welcome</html>"), "HTTP 200. is not JSON-RPC"),
        (serving("500 Internal Server Error", b"no"), "HTTP 500"),
        (serving("302 Found", b""), "HTTP 302"),
        (serving("401 Unauthorized", b""), "HTTP 401"),
        (serving("200 OK", b"[]"), "not JSON-RPC"),
        (serving("200 OK", b'{"id": 1}'), "not JSON-RPC"),
        (serving("200 OK", b"[" * 100_000), "not JSON-RPC"),
        (disconnecting, "is unavailable"),
    ],
    ids=["html", "500", "redirect", "401", "list", "nothing", "deep", "broken off"],
)
async def test_sign__invalid_or_no_response__is_unavailable(
    relay, signer, behaviour, expected_message
):
    relay.become(behaviour)
    with pytest.raises(SignerUnavailable, match=expected_message):
        await signer.sign(MESSAGE)
    with pytest.raises(SignerUnavailable, match=expected_message):
        await signer.sign_transaction(TRANSACTION)


async def test_sign__endless_response__is_unavailable(relay, signer, monkeypatch):
    monkeypatch.setattr(remote_signer, "MAX_ANSWER_BYTES", 1_000)
    relay.become(answering("0x" + "00" * 1_000))
    with pytest.raises(SignerUnavailable, match="larger than 1000 bytes"):
        await signer.sign(MESSAGE)


@pytest.mark.parametrize("behaviour", [silent, dripping], ids=["silent", "dripping"])
async def test_sign__timeout__is_unavailable(relay, behaviour):
    relay.become(behaviour)
    signer = RemoteSigner(relay.url, KEY.address, timeout_seconds=0.2)
    with pytest.raises(SignerUnavailable, match=r"within 0\.2 s"):
        await signer.sign(MESSAGE)
    await signer.close()


@pytest.mark.parametrize("status", ["200 OK", "403 Forbidden"])
async def test_sign__rejected_by_rule__contains_the_signers_reason(relay, signer, status):
    relay.become(refusing("epoch too old", status))
    with pytest.raises(SignerRefused, match="epoch too old"):
        await signer.sign(MESSAGE)
    with pytest.raises(SignerRefused, match="eth_signTransaction: epoch too old"):
        await signer.sign_transaction(TRANSACTION)


async def test_sign__long_reason_with_control_characters__is_shortened_and_printable(relay, signer):
    relay.become(refusing("\x1b[2Jno\n" * 10_000))
    with pytest.raises(SignerRefused) as refusal:
        await signer.sign(MESSAGE)
    assert len(refusal.value.message) < 600
    assert refusal.value.message.isprintable()


async def test_check__account_exists__passes(signer):
    await signer.check()
    assert signer.failure is None


async def test_check__account_missing__is_rejected(anvil):
    signer = RemoteSigner(anvil.url, OTHER_KEY.address, timeout_seconds=30)
    with pytest.raises(SignerRefused, match=f"no account {OTHER_KEY.address}"):
        await signer.check()
    await signer.close()


@pytest.mark.parametrize("answer", [None, "0x", {}, [None, 5]])
async def test_check__invalid_account_list__is_rejected(relay, signer, answer):
    relay.become(answering(answer))
    with pytest.raises(SignerRefused):
        await signer.check()


async def failure_of(call: Callable[[], Any]) -> Unavailable:
    with pytest.raises(Unavailable) as failure:
        await call()
    return failure.value


async def test_failure__unreachable_then_back__is_cleared_and_logged_once(relay, signer):
    with capture_logs() as logs:
        relay.become(disconnecting)
        for _ in range(2):
            error = await failure_of(signer.check)
            assert signer.failure is error
        relay.become(honest)
        await signer.check()
    assert signer.failure is None
    assert [line["event"] for line in logs] == ["signer failed", "signer works again"]


async def test_failure__answers_but_does_not_sign__remains_until_it_signs(relay, signer):
    relay.become(refusing("not this"))
    refusal = await failure_of(lambda: signer.sign(MESSAGE))
    relay.become(honest)
    await signer.check()
    assert signer.failure is refusal
    await signer.sign(MESSAGE)
    assert signer.failure is None


async def test_sign__password_in_the_url__is_sent_and_never_shown(relay):
    heads: list[bytes] = []

    async def recording(request: Message, forward: Forward) -> Message:
        heads.append(request.head)
        return page("500 Internal Server Error", b"")

    relay.become(recording)
    url = relay.url.replace("http://", "http://reporter:top%2Fsecret@") + "/path-token"
    signer = RemoteSigner(url, KEY.address, timeout_seconds=30)
    with capture_logs() as logs:
        error = await failure_of(lambda: signer.sign(MESSAGE))
    await signer.close()
    credentials = base64.b64encode(b"reporter:top/secret")
    assert b"Basic " + credentials in heads[0]
    assert heads[0].startswith(b"POST /path-token ")
    for text in (str(error), repr(error), str(error.value), signer.place, repr(signer), str(logs)):
        assert "secret" not in text
        assert "path-token" not in text
