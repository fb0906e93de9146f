"""A reporter's process: restarted loops, problem documents, request log, settings."""

import asyncio
import socket
from contextlib import suppress
from http import HTTPStatus

import httpx
import pytest
from fastapi import FastAPI

from rackstream.base import concurrency
from rackstream.base.settings import ClockKind, OracleSettings, load
from rackstream.domain.errors import (
    BadSignature,
    ChainUnavailable,
    ConfigurationError,
    ContractReverted,
    KeyRefused,
    Malformed,
    NodeRefused,
    Oversized,
    PortTaken,
    ProposalRefused,
    RackstreamError,
    StoreUnavailable,
    UndecodableAnswer,
    UnknownGpu,
    WrongAgent,
    WrongChain,
)
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.kit.service import lifecycle
from rackstream.kit.service.web import problems
from rackstream.kit.service.web.request_log import RequestLog
from rackstream.kit.service.web.server import listen
from rackstream.oracle.server.errors import Backdated, GpuSetUnknown, SequenceReused
from rackstream.oracle.server.monitoring.metrics import Metrics

PEER = "0x70997970C51812dc3A010C7d01b50e0d17dc79C8"


async def test_supervise__loop_crashes__restarted_and_counted(monkeypatch):
    monkeypatch.setattr(lifecycle, "_MIN_PAUSE_SECONDS", 0.001)
    starts = 0
    has_started_thrice = asyncio.Event()
    has_steady_started = asyncio.Event()

    async def crashing() -> None:
        nonlocal starts
        starts += 1
        if starts == 3:
            has_started_thrice.set()
        raise ValueError("a fault")

    async def steady() -> None:
        has_steady_started.set()
        await asyncio.Event().wait()

    metrics = Metrics()
    work = asyncio.create_task(
        lifecycle.supervise({"crashing": crashing, "steady": steady}, metrics)
    )
    await asyncio.wait_for(has_started_thrice.wait(), timeout=60)
    assert has_steady_started.is_set()
    assert not work.done()
    work.cancel()
    with pytest.raises(asyncio.CancelledError):
        await work
    assert b'rackstream_loop_crashes_total{loop="crashing"}' in metrics.text()


async def test_supervise__loop_loses_its_cancellation__still_ends(monkeypatch):
    monkeypatch.setattr(concurrency, "_CLEANUP_SECONDS", 0.01)
    is_working = asyncio.Event()

    async def deaf() -> None:
        is_working.set()
        with suppress(asyncio.CancelledError):
            await asyncio.Future()
        await asyncio.Future()

    work = asyncio.create_task(lifecycle.supervise({"deaf": deaf}, Metrics()))
    await is_working.wait()
    work.cancel()
    await asyncio.wait([work], timeout=30)
    assert work.cancelled()


async def test_supervise__node_answers_nonsense_for_a_while__not_counted_as_a_crash(monkeypatch):
    monkeypatch.setattr(lifecycle, "_MIN_PAUSE_SECONDS", 0.001)
    temporary_errors: list[RackstreamError] = [
        NodeRefused("eth_call", -32_000, "header not found"),
        UndecodableAnswer("clusterCount()", b""),
        WrongChain(1, LOCAL_CHAIN_ID),
    ]
    is_working = asyncio.Event()

    async def misled() -> None:
        if temporary_errors:
            raise temporary_errors.pop()
        is_working.set()
        await asyncio.Event().wait()

    metrics = Metrics()
    work = asyncio.create_task(lifecycle.supervise({"misled": misled}, metrics))
    await asyncio.wait_for(is_working.wait(), timeout=60)
    work.cancel()
    with pytest.raises(asyncio.CancelledError):
        await work
    assert b'rackstream_loop_crashes_total{loop="misled"} 0.0' in metrics.text()


@pytest.mark.parametrize(
    ("error", "status"),
    [
        (Malformed("x", 1, "y"), HTTPStatus.BAD_REQUEST),
        (Oversized("bytes", 2, 1), HTTPStatus.REQUEST_ENTITY_TOO_LARGE),
        (Backdated("atMs", 1, 2), HTTPStatus.UNPROCESSABLE_ENTITY),
        (BadSignature("no"), HTTPStatus.UNPROCESSABLE_ENTITY),
        (WrongAgent("g", "a", "b"), HTTPStatus.FORBIDDEN),
        (UnknownGpu("g", 1), HTTPStatus.NOT_FOUND),
        (SequenceReused(1, "0x"), HTTPStatus.CONFLICT),
        (ProposalRefused("differs", "x"), HTTPStatus.CONFLICT),
        (StoreUnavailable("x"), HTTPStatus.SERVICE_UNAVAILABLE),
        (GpuSetUnknown(1, "0x"), HTTPStatus.SERVICE_UNAVAILABLE),
        (ChainUnavailable("http://x", "y"), HTTPStatus.SERVICE_UNAVAILABLE),
        (ContractReverted("X", {}), HTTPStatus.BAD_GATEWAY),
        (RackstreamError("x"), HTTPStatus.INTERNAL_SERVER_ERROR),
    ],
    ids=lambda value: type(value).__name__,
)
def test_status_of__error__its_status(error, status):
    assert problems.status_of(error) is status


def app_that_raises(error: Exception) -> FastAPI:
    app = FastAPI()
    problems.install(app)
    app.add_middleware(RequestLog)

    @app.get("/fails/{number}")
    async def fails(number: int) -> None:
        raise error

    return app


async def get(app: FastAPI, path: str, **headers: str) -> httpx.Response:
    transport = httpx.ASGITransport(app, raise_app_exceptions=False)
    async with httpx.AsyncClient(transport=transport, base_url="http://reporter") as client:
        return await client.get(path, headers=headers)


async def test_problem__value_above_2_to_53__is_a_string():
    response = await get(app_that_raises(Oversized("bytes", 2**60, 5)), "/fails/1")
    assert response.json() == {
        "type": "urn:rackstream:problem:oversized",
        "title": "Oversized",
        "status": 413,
        "detail": f"too many bytes: {2**60:,}, but the limit is 5",
        "code": "oversized",
        "value": str(2**60),
        "limit": 5,
        "instance": "/fails/1",
        "requestId": response.headers["x-request-id"],
    }


async def test_problem__temporary_error__has_retry_after():
    response = await get(app_that_raises(StoreUnavailable("gone")), "/fails/1")
    assert response.headers["retry-after"] == "1"


async def test_problem__internal_error__hides_its_message():
    response = await get(app_that_raises(ValueError("secret")), "/fails/1")
    assert response.status_code == 500
    assert response.json()["code"] == "internal-error"
    assert "secret" not in response.text


async def test_problem__invalid_parameter__names_it():
    """The route is /fails/{number}, and takes an integer."""
    response = await get(app_that_raises(ValueError()), "/fails/x")
    assert response.status_code == 422
    assert response.json()["value"] == "x"
    assert response.json()["detail"].startswith("number:")


@pytest.mark.parametrize(("sent", "returned"), [("abc-1", "abc-1"), ("a" * 65, "a" * 64)])
async def test_request_log__id_in_the_request__is_returned_cut_to_64_characters(sent, returned):
    response = await get(app_that_raises(ValueError()), "/fails/x", **{"x-request-id": sent})
    assert response.headers["x-request-id"] == returned


def test_listen__port_in_use__error_has_its_number():
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        with pytest.raises(PortTaken) as refusal:
            listen("127.0.0.1", port)
    assert refusal.value.value == port


@pytest.fixture
def environment(monkeypatch: pytest.MonkeyPatch) -> pytest.MonkeyPatch:
    """The required variables of a reporter."""
    monkeypatch.setenv("RACKSTREAM_CHAIN_ID", str(LOCAL_CHAIN_ID))
    monkeypatch.setenv("RACKSTREAM_RPC_URL", "http://127.0.0.1:8545")
    monkeypatch.setenv("RACKSTREAM_ORACLE_KEY", "0x" + "05" * 32)
    return monkeypatch


def test_load__peers__by_address(environment):
    environment.setenv("RACKSTREAM_ORACLE_PEERS", f" {PEER.lower()}=http://a:1/ , ")
    environment.setenv("RACKSTREAM_CLOCK", "chain")
    settings = load(OracleSettings)
    assert settings.peers == {PEER: "http://a:1"}
    assert settings.clock is ClockKind.CHAIN
    assert "05" * 32 not in repr(settings)


def test_load__several_nodes__in_the_given_order(environment):
    environment.setenv("RACKSTREAM_ORACLE_RPC_URL", "http://a:1/key, https://b,")
    assert load(OracleSettings).rpc_urls == ("http://a:1/key", "https://b")


@pytest.mark.parametrize("value", ["", "http://a,ws://b/secret"])
def test_load__invalid_node_url__number_named_and_url_hidden(environment, value):
    environment.setenv("RACKSTREAM_ORACLE_RPC_URL", value)
    with pytest.raises(ConfigurationError, match="RACKSTREAM_ORACLE_RPC_URL") as refusal:
        load(OracleSettings)
    assert "secret" not in refusal.value.message


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("PEERS", "http://a:1"),
        ("PEERS", f"{PEER}=a:1"),
        ("PEERS", f"{PEER}=http://a,{PEER}=http://b"),
        ("PEERS", "0x12=http://a"),
        ("DATABASE_URL", "sqlite:///x"),
        ("DATABASE_URL", "postgresql://h/d?sslmod=require"),
        ("DATABASE_URL", "postgresql+psycopg://u:p@h:x/d"),
        ("PORT", "65536"),
        ("POLL_MS", "1"),
        ("LOG_LEVEL", "loud"),
        ("CLOCK", "sundial"),
    ],
)
def test_load__invalid_value__variable_named(environment, name, value):
    environment.setenv(f"RACKSTREAM_ORACLE_{name}", value)
    with pytest.raises(ConfigurationError, match=f"RACKSTREAM_ORACLE_{name}"):
        load(OracleSettings)


@pytest.mark.parametrize("chain_id", [1, 8453])
def test_signer__plain_key_off_the_local_chain__refused(environment, chain_id):
    environment.setenv("RACKSTREAM_ORACLE_CHAIN_ID", str(chain_id))
    settings = load(OracleSettings)
    with pytest.raises(KeyRefused):
        settings.signer(settings.chain_id)


def test_render__two_instances__have_their_own_registries():
    first = Metrics()
    second = Metrics()
    first.batch(outcome="stored", samples=5)
    assert b"rackstream_samples_total 5.0" in first.text()
    assert b"rackstream_samples_total 0.0" in second.text()


@pytest.mark.parametrize(
    ("value", "words"),
    [
        (
            "99=520000",
            "RACKSTREAM_ORACLE_SWITCH_OVERS: the version of the measurement rules is 99, but"
            " must be between 1"
            " and ",
        ),
        ("1=5", "version 1 of the measurement rules starts with epoch 5, expected epoch 0"),
        ("2:520000", "2:520000 does not have the form version=epoch"),
        ("2=520000,2=530000", "contains version 2 twice"),
    ],
)
def test_rule_schedule__invalid_switch_over__variable_named(environment, value, words):
    environment.setenv("RACKSTREAM_ORACLE_SWITCH_OVERS", value)
    with pytest.raises(ConfigurationError) as refused:
        load(OracleSettings).rule_schedule({})
    assert refused.value.message.startswith("RACKSTREAM_ORACLE_SWITCH_OVERS: ")
    assert words in refused.value.message
