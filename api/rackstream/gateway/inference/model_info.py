"""Learns from model servers how long a model's context is, and how many tokens a request has.

OpenAI's protocol has neither, so each server has its own way. These versions were read:

| server | context length | tokens of a request |
|---|---|---|
| vLLM 0.35, SGLang 1.0, `ngram` | `/v1/models`: `max_model_len` | `/tokenize` |
| TGI 3.3 | `/info`: `max_total_tokens` | `/chat_tokenize`, `/tokenize` |
| llama.cpp b9222 | `/props`: `n_ctx` | `/apply-template`, then `/tokenize` |
| Ollama 0.33 | `/api/ps`: `context_length`, while the model is loaded | - |

Servers of a model with a statement are also asked for its weights (`ReportedWeights`).

Whatever a server does not report stays unknown.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final, TypeAlias
from urllib.parse import urlencode

from pydantic_core import to_json

from rackstream.domain.payments.reported_weights import ReportedWeights
from rackstream.errors import UpstreamUnavailable
from rackstream.gateway.inference.fleet import OFFER_SECONDS, Fleet, ServedModel
from rackstream.gateway.inference.request import Endpoint, InferenceRequest
from rackstream.gateway.inference.upstream import Upstreams

COUNT_SECONDS: Final = 2.0
"""The longest time that a count may take."""

_LEARN_SECONDS: Final = 10.0
_REFRESH_SECONDS: Final = 300.0
_RETRY_SECONDS: Final = 30.0

_NO_ENDPOINT: Final = frozenset({404, 405, 501})

_MAX_COUNTS: Final = 4_096

_MAX_TOKENS: Final = 1_000_000_000

_Key: TypeAlias = tuple[str, str]


class _Dialect(Enum):
    """How a server reports what is not in OpenAI's protocol."""

    VLLM = auto()
    TGI = auto()
    LLAMA_CPP = auto()
    OLLAMA = auto()


@dataclass(frozen=True, slots=True)
class _Known:
    dialect: _Dialect
    context_tokens: int


class ModelInfo:
    """What the fleet's servers report about their models. `run` keeps it up to date."""

    def __init__(self, fleet: Fleet, upstreams: Upstreams) -> None:
        self._upstreams = upstreams
        self._served = {_key(served): served for of in fleet.models.values() for served in of}
        self._known: dict[_Key, _Known] = {}
        self._stated = {
            _key(one) for name in fleet.statements for one in fleet.models.get(name, ())
        }
        self._weights: dict[_Key, ReportedWeights | None] = {}
        self._uncounted_until: dict[_Key, float] = {}
        # The last counts by request, with their times; the oldest first.
        self._counts: OrderedDict[bytes, tuple[float, int]] = OrderedDict()

    async def run(self) -> None:
        """Ask all servers, and again from time to time, until cancelled."""
        async with asyncio.TaskGroup() as group:
            for served in self._served.values():
                group.create_task(self._follow(served), name="model information")
                if _key(served) in self._stated:
                    group.create_task(self._follow_weights(served), name="model weights")

    def weights(self, served: ServedModel) -> ReportedWeights | None:
        """What the server reported when it was last asked; None if nothing."""
        return self._weights.get(_key(served))

    def context_tokens(self, served: ServedModel) -> int | None:
        """The most tokens of a prompt and its answer together; None if unknown."""
        known = self._known.get(_key(served))
        return None if known is None else known.context_tokens

    async def count_input(self, served: ServedModel, request: InferenceRequest) -> int | None:
        """The request's input tokens, counted by the server's tokenizer and chat template.

        Takes a call to the server, of at most COUNT_SECONDS. None if the server cannot count, or if
        the request has several texts. After a failure, the server is not asked for a while. A count
        is remembered as long as an x402 offer holds, so that the paid request costs what was
        offered.
        """
        prompt = request.prompt
        if request.fields.get("documents") or request.fields.get("suffix"):
            # Older versions of vLLM do not count documents. Only the prompt is sent to be counted,
            # not the suffix.
            return None
        if request.endpoint is not Endpoint.CHAT:
            if not prompt.texts:
                return prompt.ids
            if len(prompt.texts) > 1 or prompt.ids:
                return None
        clock, name = asyncio.get_running_loop(), _name(request)
        counted_at, counted = self._counts.pop(name, (0.0, None))
        if counted is None or clock.time() > counted_at + OFFER_SECONDS:
            counted = await self._ask(served, request)
        if counted is not None:
            self._counts[name] = clock.time(), counted
            if len(self._counts) > _MAX_COUNTS:
                self._counts.popitem(last=False)
        return counted

    async def _ask(self, served: ServedModel, request: InferenceRequest) -> int | None:
        key, now = _key(served), asyncio.get_running_loop().time()
        known = self._known.get(key)
        if known is None or now < self._uncounted_until.get(key, 0.0):
            return None
        try:
            async with asyncio.timeout(COUNT_SECONDS):
                return await self._count(known.dialect, served, request)
        except (UpstreamUnavailable, TimeoutError):
            self._uncounted_until[key] = now + _RETRY_SECONDS
            return None

    async def _follow(self, served: ServedModel) -> None:
        key = _key(served)
        while True:
            try:
                async with asyncio.timeout(_LEARN_SECONDS):
                    learned = await self._learn(served)
            except (UpstreamUnavailable, TimeoutError):
                learned = None
            # A server that is down for a moment has the same context afterwards.
            if learned is not None:
                self._known[key] = learned
            await asyncio.sleep(_RETRY_SECONDS if learned is None else _REFRESH_SECONDS)

    async def _follow_weights(self, served: ServedModel) -> None:
        question = to_json({"model": served.upstream_model})
        while True:
            pause = _REFRESH_SECONDS
            try:
                async with asyncio.timeout(_LEARN_SECONDS):
                    status, answer = await self._upstreams.ask(
                        served.upstream, "/api/show", question
                    )
                    if status != 200:
                        answer = await self._get(served, "/info")
            except (UpstreamUnavailable, TimeoutError):
                # It may come back with other weights.
                answer, pause = None, _RETRY_SECONDS
            self._weights[_key(served)] = ReportedWeights.from_answer(answer)
            await asyncio.sleep(pause)

    async def _learn(self, served: ServedModel) -> _Known | None:
        model = served.upstream_model
        if tokens := _listed_context(await self._get(served, "/v1/models"), model):
            return _Known(_Dialect.VLLM, tokens)
        if tokens := _number(await self._get(served, "/info"), "max_total_tokens"):
            return _Known(_Dialect.TGI, tokens)
        # With several models, llama.cpp would otherwise load this one.
        query = urlencode({"model": model, "autoload": "false"})
        settings = _field(await self._get(served, f"/props?{query}"), "default_generation_settings")
        if tokens := _number(settings, "n_ctx"):
            return _Known(_Dialect.LLAMA_CPP, tokens)
        for loaded in _entries(await self._get(served, "/api/ps"), "models"):
            if _field(loaded, "model") in (model, f"{model}:latest") and (
                tokens := _number(loaded, "context_length")
            ):
                return _Known(_Dialect.OLLAMA, tokens)
        return None

    async def _count(
        self, dialect: _Dialect, served: ServedModel, request: InferenceRequest
    ) -> int | None:
        model = {"model": served.upstream_model}
        is_chat = request.endpoint is Endpoint.CHAT
        # The body that the model gets, so that the template adds the same.
        chat = request.for_upstream(served.upstream_model, max_tokens=None, is_counted=True)
        text = None if is_chat else request.prompt.texts[0]
        if dialect is _Dialect.VLLM:
            question = chat if is_chat else to_json(model | {"prompt": text})
            return _number(await self._post(served, "/tokenize", question), "count")
        if dialect is _Dialect.TGI:
            if is_chat:
                answer = await self._post(served, "/chat_tokenize", chat)
                return _length(_field(answer, "tokenize_response"))
            return _length(await self._post(served, "/tokenize", to_json({"inputs": text})))
        if dialect is _Dialect.LLAMA_CPP:
            content: object = text
            if is_chat:
                content = _field(await self._post(served, "/apply-template", chat), "prompt")
            if not isinstance(content, str):
                return None
            # As for an answer: the first token is added, and the template's special tokens count as
            # one each.
            question = to_json(
                model | {"content": content, "add_special": True, "parse_special": True}
            )
            return _length(_field(await self._post(served, "/tokenize", question), "tokens"))
        return None

    async def _get(self, served: ServedModel, path: str) -> object:
        status, answer = await self._upstreams.ask(served.upstream, path)
        return answer if status == 200 else None

    async def _post(self, served: ServedModel, path: str, question: bytes) -> object:
        """None if the server rejects the question. Raises UpstreamUnavailable if it has no such
        endpoint.
        """
        status, answer = await self._upstreams.ask(served.upstream, path, question)
        if status in _NO_ENDPOINT:
            raise UpstreamUnavailable(f"{served.upstream.host} has no {path}")
        return answer if status == 200 else None


def _key(served: ServedModel) -> _Key:
    return served.upstream.url, served.upstream_model


def _name(request: InferenceRequest) -> bytes:
    """Identifies a request. Each endpoint reads other fields of the same body."""
    kind = f"{request.endpoint} {request.response is not None} "
    return hashlib.sha256(kind.encode() + request.body).digest()


def _listed_context(models: object, model: str) -> int | None:
    """The model's `max_model_len`. Only the base model of a LoRA adapter has one."""
    cards = {str(_field(card, "id")): card for card in _entries(models, "data")}
    card = cards.get(model)
    base = cards.get(str(_field(card, "parent")))
    return _number(card, "max_model_len") or _number(base, "max_model_len")


def _field(answer: object, name: str) -> object:
    return answer.get(name) if isinstance(answer, Mapping) else None


def _entries(answer: object, name: str) -> list[object]:
    entries = _field(answer, name)
    return entries if isinstance(entries, list) else []


def _number(answer: object, name: str) -> int | None:
    number = _field(answer, name)
    return number if type(number) is int and 0 < number <= _MAX_TOKENS else None


def _length(tokens: object) -> int | None:
    return len(tokens) if isinstance(tokens, list) else None
