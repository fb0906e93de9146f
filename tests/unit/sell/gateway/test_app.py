"""The gateway's web application, as OpenAI's own client sees it: errors, retries and models."""

import asyncio
import gzip
import json
from types import SimpleNamespace
from typing import Any

import httpx2
import openai
import pytest
from fastapi import FastAPI

from rackstream.domain.errors import (
    BadApiKey,
    Conflict,
    ContractReverted,
    Malformed,
    NotStarted,
    Oversized,
    PaymentRefused,
    RackstreamError,
    UpstreamFault,
    UpstreamUnavailable,
)
from rackstream.domain.payments.x402 import PaymentRequired
from rackstream.sell.gateway.app import create_app
from rackstream.sell.gateway.body_budget import BodyBudget
from rackstream.sell.gateway.errors import UnknownModel
from rackstream.sell.gateway.inference.answers import request_error
from rackstream.sell.gateway.inference.upstream import UpstreamAnswered
from rackstream.sell.gateway.metrics import Metrics
from rackstream.sell.gateway.payment_methods import PaymentNeeded
from rackstream.sell.ngram.schemas import ContextTooLong
from tests.unit.sell.gateway.test_fleet import fleet, served_model

PAYMENT = PaymentRefused("payment_required", "this request must be paid for")


class GatewayDouble:
    """A gateway without chain, database and servers. Requests for answers fail with `error`."""

    def __init__(self) -> None:
        self.error: Exception = UpstreamUnavailable("no server")
        self.attempts = 0
        self.address = "0x" + "1" * 40
        self.membership = None
        self.fleet = fleet(served_model("here"), served_model("there", model="meta-llama/Llama-3"))
        self.metrics = Metrics()
        self.model_info = SimpleNamespace(
            weights=lambda _: None, report=lambda _: None, example_model=lambda _: "m"
        )
        self.serving = SimpleNamespace(choices=self._fail, reads_images=lambda _: False)
        self.payment_methods = SimpleNamespace(request_name=lambda *_: asyncio.sleep(0))

    def _fail(self, *_: object) -> None:
        self.attempts += 1
        raise self.error

    def require_started(self) -> None:
        """It has."""

    def facilitator(self) -> None:
        """Not used."""


@pytest.fixture
def gateway() -> GatewayDouble:
    return GatewayDouble()


def application(gateway: GatewayDouble, **settings: Any) -> FastAPI:
    return create_app(gateway, **{"unpaid_per_second": 0} | settings)  # type: ignore[arg-type]


def http(app: FastAPI, client_ip: str = "127.0.0.1") -> httpx2.AsyncClient:
    return httpx2.AsyncClient(transport=httpx2.ASGITransport(app, client=(client_ip, 123)))


@pytest.fixture
def client(gateway: GatewayDouble) -> openai.AsyncOpenAI:
    return openai_client(application(gateway))


def openai_client(app: FastAPI, path: str = "/v1") -> openai.AsyncOpenAI:
    return openai.AsyncOpenAI(base_url=f"http://gateway{path}", api_key="-", http_client=http(app))


async def chat_error(client: openai.AsyncOpenAI) -> openai.APIStatusError:
    """The error of a chat request."""
    messages: Any = [{"role": "user", "content": "What is a rack?"}]
    with pytest.raises(openai.APIStatusError) as raised:
        await client.chat.completions.create(model="m", messages=messages)
    return raised.value


@pytest.mark.parametrize(
    ("error", "exception", "kind", "param", "code"),
    [
        (
            Malformed("stream", 1, "true or false"),
            openai.BadRequestError, "invalid_request_error", "stream", "malformed",
        ),
        (
            BadApiKey("miscopied"),
            openai.AuthenticationError, "invalid_request_error", None, "invalid_api_key",
        ),
        (
            PaymentNeeded(PAYMENT, PaymentRequired(PAYMENT.message, "http://gateway", ())),
            openai.APIStatusError, "insufficient_quota", None, "payment_required",
        ),
        (
            UnknownModel("m", ["a", "b"]),
            openai.NotFoundError, "invalid_request_error", "model", "model_not_found",
        ),
        (
            Conflict("this key belongs to another request"),
            openai.ConflictError, "invalid_request_error", None, "conflict",
        ),
        (
            Oversized("bytes", 2, 1),
            openai.APIStatusError, "invalid_request_error", None, "oversized",
        ),
        (
            ContextTooLong(5, 5, 9),
            openai.UnprocessableEntityError,
            "invalid_request_error", None, "context_length_exceeded",
        ),
        (
            UpstreamFault("the answer is not JSON"),
            openai.InternalServerError, "server_error", None, "upstream-fault",
        ),
        (
            ContractReverted("InferencePayments_Paused", {}),
            openai.InternalServerError, "server_error", None, "contract-reverted",
        ),
    ],
    ids=lambda value: type(value).__name__ if isinstance(value, RackstreamError) else "",
)  # fmt: skip
async def test_error__permanent__official_client_raises_it_without_retrying(
    gateway, client, error, exception, kind, param, code
):
    gateway.error = error

    client_error = await chat_error(client)

    assert type(client_error) is exception
    assert client_error.message.endswith(f" - {error.message}")
    assert client_error.type == kind
    assert client_error.param == param
    assert client_error.code == code
    assert client_error.response.json()["detail"] == error.message
    assert gateway.attempts == 1


@pytest.mark.parametrize("error", [UpstreamUnavailable("all are full"), NotStarted("starting")])
async def test_error__temporary__official_client_waits_as_told_and_repeats_the_request(
    gateway, client, error, monkeypatch
):
    """OpenAI's client retries twice by default."""
    waits = []

    async def sleep(seconds: float) -> None:
        waits.append(seconds)

    monkeypatch.setattr("anyio.sleep", sleep)
    gateway.error = error

    client_error = await chat_error(client)

    assert client_error.message == f"Error code: 503 - {error.message}"
    assert client_error.type == "server_error"
    assert gateway.attempts == 3
    assert waits == [1, 1]


async def test_error__unexpected__has_the_request_id_of_the_log(gateway, client):
    gateway.error = ValueError("a secret")

    client_error = await chat_error(client.with_options(max_retries=0))

    assert isinstance(client_error, openai.InternalServerError)
    assert "secret" not in client_error.response.text
    assert client_error.request_id == client_error.response.json()["requestId"]
    assert str(client_error.request_id) in client_error.message


@pytest.mark.parametrize("path", ["", "/v1/v1", "/v1/chat/completions"])
async def test_unknown_path__base_url_is_wrong__error_names_the_path(gateway, path):
    client_error = await chat_error(openai_client(application(gateway), path))
    assert isinstance(client_error, openai.NotFoundError)
    assert f"{path}/chat/completions does not exist" in client_error.message
    assert "did you mean /v1/chat/completions?" in client_error.message


async def test_unknown_path__not_similar_to_any__error_lists_those_that_exist(client):
    with pytest.raises(openai.NotFoundError, match=r"available are .*/v1/rerank, /v1/models"):
        await client.moderations.create(input="a rack")


async def test_wrong_method__any_path__error_names_the_right_one(gateway):
    answer = await http(application(gateway)).get("http://gateway/v1/embeddings")
    assert answer.status_code == 405
    assert answer.json()["error"]["message"] == "GET /v1/embeddings is not possible; use POST"


async def test_rate_limit__used_up__error_says_how_long_to_wait(gateway):
    """One request per second allows a burst of ten."""
    gateway.error = UnknownModel("m")
    client = openai_client(application(gateway, unpaid_per_second=1)).with_options(max_retries=0)
    for _ in range(10):
        assert isinstance(await chat_error(client), openai.NotFoundError)

    client_error = await chat_error(client)

    assert isinstance(client_error, openai.RateLimitError)
    assert client_error.message.endswith("try again in 1 s")
    assert client_error.type == "requests"
    assert client_error.code == "rate-limited"


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ({"object": "error", "message": "too long", "type": "BadRequestError"}, "too long"),
        ({"error": "Input validation error", "error_type": "validation"}, "Input validation error"),
        ({"error": {"message": "exceeds the context", "n_ctx": 4096}}, "exceeds the context"),
        ({"detail": "no template"}, "no template"),
        (
            {"detail": [{"loc": ["body", "stop"], "msg": "too many"}, "odd"]},
            "body.stop: too many; odd",
        ),
        ("", "the model's server rejected the request"),
    ],
    ids=["old vllm", "tgi", "llama.cpp", "fastapi", "fastapi fields", "nothing"],
)
async def test_error__of_the_model_server_in_any_format__is_shown_in_its_words(
    gateway, client, body, message
):
    text = body if isinstance(body, str) else json.dumps(body)
    error = request_error(status=422, body=text.encode())
    assert error is not None
    gateway.error = UpstreamAnswered(error)

    client_error = await chat_error(client)

    assert isinstance(client_error, openai.UnprocessableEntityError)
    assert client_error.message == f"Error code: 422 - {message}"


async def test_get_model__name_with_slash__is_its_entry_in_the_list(client):
    listed = {model.id: model async for model in client.models.list()}
    assert listed.keys() == {"m", "meta-llama/Llama-3"}
    for name, model in listed.items():
        assert await client.models.retrieve(name) == model


async def test_get_model__unknown__error_lists_the_models(client):
    with pytest.raises(openai.NotFoundError) as raised:
        await client.models.retrieve("gpt-17")
    assert raised.value.code == "model_not_found"
    assert raised.value.message.endswith("serves 'gpt-17'; available are m, meta-llama/Llama-3")


COMPLETION_REQUEST = {"model": "m", "prompt": "A rack"}
PAGE = "https://wallet.example"

X402_FETCH = "access-control-expose-headers,content-type,payment-signature"
"""The headers that `@x402/fetch` sends with a payment."""

OPENAI = "authorization,content-type,x-stainless-arch,x-stainless-lang,x-stainless-retry-count"


def browser(gateway: GatewayDouble, page: str = PAGE) -> httpx2.AsyncClient:
    app = application(gateway, unpaid_per_second=1, cors_origins=(PAGE,))
    client = http(app)
    client.base_url, client.headers["origin"] = httpx2.URL("http://gateway"), page
    return client


@pytest.mark.parametrize("headers", [X402_FETCH, OPENAI])
async def test_cors__preflight_of_official_clients__is_allowed_and_never_limited(gateway, headers):
    asked = {"access-control-request-method": "POST", "access-control-request-headers": headers}
    async with browser(gateway) as client:
        for _ in range(30):
            answer = await client.options("/v1/chat/completions", headers=asked)
    assert answer.status_code == 200
    assert answer.headers["access-control-allow-origin"] == PAGE
    assert answer.headers["access-control-allow-headers"] == headers
    assert "POST" in answer.headers["access-control-allow-methods"]


async def test_cors__any_error__page_can_read_the_payment_and_retry_headers(gateway):
    """The last requests exceed the rate limit's burst of ten, and get status 429."""
    needed = PaymentNeeded(PAYMENT, PaymentRequired(PAYMENT.message, "http://gateway", ()))
    errors = [ValueError("unexpected")] + [needed] * 11
    answers = []
    async with browser(gateway) as client:
        for error in errors:
            gateway.error = error
            answers.append(await client.post("/v1/completions", json=COMPLETION_REQUEST))

    assert {answer.status_code for answer in answers} == {402, 500, 429}
    for answer in answers:
        assert answer.headers["access-control-allow-origin"] == PAGE
        readable = answer.headers["access-control-expose-headers"].lower().split(", ")
        present = {"payment-required", "retry-after", "x-request-id"} & answer.headers.keys()
        assert present <= set(readable)
        assert {"payment-response", "receipt-id", "x-should-retry"} <= set(readable)


async def test_models__server_has_just_failed__is_demoted(gateway):
    (served,) = gateway.fleet.models["m"]
    served.upstream.failed(asyncio.get_running_loop().time() + 3_600)

    async with http(application(gateway)) as client:
        models = (await client.get("http://gateway/v1/models")).json()["data"]

    assert [model["clusters"][0]["isDemoted"] for model in models] == [True, False]


async def test_cors__page_of_another_origin__cannot_read_anything(gateway):
    async with browser(gateway, "https://other.example") as client:
        answer = await client.get("/v1/models")
    assert "access-control-allow-origin" not in answer.headers


async def test_cors__not_configured__no_page_can_read_anything(gateway):
    async with http(application(gateway)) as client:
        answer = await client.get("http://gateway/v1/models", headers={"origin": PAGE})
    assert answer.status_code == 200
    assert not [name for name in answer.headers if name.startswith("access-control")]


@pytest.mark.parametrize(
    ("path", "body", "status", "words"),
    [
        ("batches", b"{}", 404, "does not offer the Batch API"),
        ("audio/speech", b"{}", 404, "does not offer audio"),
        ("images/generations", b"{}", 404, "does not offer image generation"),
        ("chat/completions", gzip.compress(b"{}", mtime=0), 400, "send the body uncompressed"),
    ],
)
async def test_post__not_offered__says_so(gateway, path, body, status, words):
    async with http(application(gateway)) as client:
        answer = await client.post(f"http://gateway/v1/{path}", content=body)
    assert answer.status_code == status
    assert words in answer.json()["error"]["message"]


async def test_post__client_fills_its_budget__small_bodies_and_other_clients_still_pass(gateway):
    """Large bodies share half of the 12 MB, and a client may hold only as much as stays free."""
    gateway.error = UnknownModel("m")
    passed = 404  # The application's answer for an unknown model.
    refused = 503
    has_arrived = asyncio.Event()
    may_end = asyncio.Event()
    small = b'{"model": "m", "prompt": "a"}'
    large = small.ljust(2_000_000)

    async def slowly():
        yield large
        has_arrived.set()
        await may_end.wait()

    app = BodyBudget(application(gateway), max_bytes=12_000_000)

    async def status(body, client_ip="127.0.0.1"):
        async with http(app, client_ip) as client:
            return (await client.post("http://gateway/v1/completions", content=body)).status_code

    # The client holds 2 of the 6 MB. With a second large body, it would hold 4 and leave 2.
    first = asyncio.create_task(status(slowly()))
    await has_arrived.wait()
    assert [await status(large), await status(small)] == [refused, passed]

    # Another client may hold 2 MB, which leaves 2 free, but not one byte more.
    assert await status(large, "127.0.0.2") == passed
    assert await status(large.ljust(2_000_001), "127.0.0.2") == refused

    # The end of the first request frees its part of the budget.
    may_end.set()
    assert [await first, await status(large)] == [passed, passed]
