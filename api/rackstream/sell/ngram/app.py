"""The n-gram model's OpenAI-compatible HTTP endpoints.

An answer is generated in full before it is sent. A configured speed only delays the sending.
"""

import asyncio
import secrets
from collections.abc import Awaitable, Callable
from random import Random
from typing import Final

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import Receive, Scope, Send

from rackstream.base.clock import Clock
from rackstream.domain.errors import InvalidInput, NotFound, Oversized
from rackstream.domain.payments.tokenizer import count_tokens
from rackstream.kit.service.web.openai_error import openai_error
from rackstream.kit.service.web.openapi import read_body
from rackstream.sell.ngram.embedding import embed
from rackstream.sell.ngram.model import NgramModel
from rackstream.sell.ngram.responses import (
    MODEL,
    Generation,
    Kind,
    embeddings_body,
    models_body,
    to_json,
)
from rackstream.sell.ngram.schemas import (
    DEFAULT_DIMENSIONS,
    ChatRequest,
    EmbeddingsRequest,
    TextRequest,
    TokenizeRequest,
    check_context,
)

MAX_BODY_BYTES: Final = 8 * 1024 * 1024

_EVENTS_A_WRITE: Final = 32
"""Without a speed limit, a stream is written this many events at a time, which saves CPU. Only the
first event is written alone."""

Endpoint = Callable[[Request], Awaitable[Response]]


class Service:
    """Serves an n-gram model over OpenAI's HTTP API.

    Args:
        tokens_per_second: Speed of each answer; 0: as fast as possible.
        context_tokens: Maximum tokens of a prompt and its answer together.
        seed: Seed for requests without one.
    """

    def __init__(
        self,
        model: NgramModel,
        clock: Clock,
        *,
        tokens_per_second: int,
        context_tokens: int,
        seed: int,
    ) -> None:
        self._model = model
        self._clock = clock
        self._tokens_per_second = tokens_per_second
        self._context_tokens = context_tokens
        self._random = Random(seed)  # noqa: S311 - generates text, nothing secret
        self._started_at = clock.now()

    def app(self) -> Starlette:
        routes: list[tuple[str, str, Endpoint]] = [
            ("GET", "/health", self._health),
            ("GET", "/v1/models", self._models),
            ("POST", "/v1/chat/completions", self._chat),
            ("POST", "/v1/completions", self._text),
            ("POST", "/v1/embeddings", self._embeddings),
            ("POST", "/tokenize", self._tokenize),
        ]
        return Starlette(
            routes=[Route(path, endpoint, methods=[method]) for method, path, endpoint in routes],
            exception_handlers={InvalidInput: _refused, NotFound: _refused, HTTPException: _other},
        )

    async def _health(self, _request: Request) -> Response:
        return Response()

    async def _models(self, _request: Request) -> Response:
        return _json(models_body(self._started_at, self._context_tokens))

    async def _chat(self, request: Request) -> Response:
        return await self._answer(
            "chat", ChatRequest.parse(await read_body(request, MAX_BODY_BYTES))
        )

    async def _text(self, request: Request) -> Response:
        return await self._answer(
            "text", TextRequest.parse(await read_body(request, MAX_BODY_BYTES))
        )

    async def _answer(self, kind: Kind, parsed: ChatRequest | TextRequest) -> Response:
        _require_model(parsed.model)
        prompt_tokens = parsed.prompt_tokens
        check_context(prompt_tokens, parsed.limit or 1, self._context_tokens)
        completion = self._model.complete(
            parsed.prompt_text,
            limit=parsed.limit or self._context_tokens - prompt_tokens,
            temperature=1.0 if parsed.temperature is None else parsed.temperature,
            random=self._random if parsed.seed is None else Random(parsed.seed),  # noqa: S311
            stop=parsed.stops,
            ignore_end=parsed.ignore_eos,
        )
        answer = Generation(
            kind, secrets.token_hex(16), self._clock.now(), prompt_tokens, completion
        )
        if parsed.stream:
            pieces, end = answer.events(includes_usage=parsed.includes_usage)
            return EventStream(pieces, end, self._tokens_per_second)
        if self._tokens_per_second:
            await asyncio.sleep(completion.tokens / self._tokens_per_second)
        return _json(answer.body())

    async def _embeddings(self, request: Request) -> Response:
        parsed = EmbeddingsRequest.parse(await read_body(request, MAX_BODY_BYTES))
        _require_model(parsed.model)
        counts = [count_tokens(text) for text in parsed.texts]
        check_context(max(counts), 0, self._context_tokens)
        vectors = [embed(text, parsed.dimensions or DEFAULT_DIMENSIONS) for text in parsed.texts]
        return _json(embeddings_body(vectors, parsed.encoding_format, sum(counts)))

    async def _tokenize(self, request: Request) -> Response:
        parsed = TokenizeRequest.parse(await read_body(request, MAX_BODY_BYTES))
        return _json(to_json({"count": parsed.count, "max_model_len": self._context_tokens}))


class EventStream(Response):
    media_type = "text/event-stream"

    def __init__(self, pieces: list[bytes], end: list[bytes], per_second: int) -> None:
        super().__init__(headers={"cache-control": "no-cache"})
        del self.headers["content-length"]
        self._pieces = pieces
        self._end = b"".join(end)
        self._per_second = per_second

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": self.raw_headers})
        if self._per_second:
            await self._send_paced(Request(scope, receive), send)
        else:
            await send(_part(b"".join(self._pieces[:1])))
            for at in range(1, len(self._pieces), _EVENTS_A_WRITE):
                await send(_part(b"".join(self._pieces[at : at + _EVENTS_A_WRITE])))
        await send(_part(self._end, is_last=True))

    async def _send_paced(self, request: Request, send: Send) -> None:
        """Send each piece at a fixed time after the start, so that delays do not add up."""
        loop = asyncio.get_running_loop()
        started = loop.time()
        for number, piece in enumerate(self._pieces):
            await asyncio.sleep(max(started + number / self._per_second - loop.time(), 0))
            if await request.is_disconnected():
                return
            await send(_part(piece))


def _part(content: bytes, *, is_last: bool = False) -> dict[str, object]:
    return {"type": "http.response.body", "body": content, "more_body": not is_last}


def _require_model(name: str) -> None:
    if name != MODEL:
        raise NotFound(f"the model {name!r} does not exist", value=name)


def _json(content: bytes, status: int = 200) -> Response:
    return Response(content, status, media_type="application/json")


def _error(status: int, code: str, message: str, param: str | None = None) -> Response:
    return _json(to_json({"error": openai_error(status, code, message, param)}), status)


async def _refused(_request: Request, error: Exception) -> Response:
    assert isinstance(error, InvalidInput | NotFound)
    if isinstance(error, NotFound):
        return _error(404, "model_not_found", error.message, "model")
    status = 413 if isinstance(error, Oversized) else 400
    return _error(status, error.code, error.message, getattr(error, "field", None))


async def _other(_request: Request, error: Exception) -> Response:
    """Answer a request for an unknown path or method."""
    assert isinstance(error, HTTPException)
    return _error(error.status_code, "not_found", error.detail)
