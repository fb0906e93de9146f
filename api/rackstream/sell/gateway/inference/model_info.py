"""Queries model servers for their models' limits and for the token counts of prompts.

OpenAI's protocol has no endpoint for counting tokens, so the method depends on the server:

| server | tokens of a request |
|---|---|
| vLLM, SGLang, `ngram` | `/tokenize` |
| TGI | `/chat_tokenize`, `/tokenize` |
| llama.cpp | `/apply-template`, then `/tokenize` |
| Ollama | a one-token answer (`ollama`); this uses GPU time, so only for paid requests |

If a model's owner has signed a statement about it, its servers are also asked which weights they
have loaded (`ReportedWeights`). Whatever a server does not report stays unknown.
"""

import asyncio
import hashlib
import secrets
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from cachetools import FIFOCache
from pydantic_core import to_json

from rackstream.domain.errors import UpstreamUnavailable
from rackstream.domain.payments.reported_weights import ReportedWeights
from rackstream.sell.fleet.model_servers import (
    SOLD_KINDS,
    Ask,
    Kind,
    Report,
    Software,
    field,
    number,
    probe_images,
    probe_kind,
    read_report,
)
from rackstream.sell.gateway.inference import ollama
from rackstream.sell.gateway.inference.answers import context_error
from rackstream.sell.gateway.inference.fleet import OFFER_SECONDS, Fleet, ServedModel
from rackstream.sell.gateway.inference.request import WITHOUT_OUTPUT, Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.upstream import Upstream, UpstreamAnswered, Upstreams

COUNT_SECONDS: Final = 2.0
"""The timeout for asking a server to count a prompt's tokens."""

_LEARN_SECONDS: Final = 10.0
_PROBE_SECONDS: Final = 60.0
_UNREACHABLE_SECONDS: Final = 3.0
_REFRESH_SECONDS: Final = 300.0
_RETRY_SECONDS: Final = 30.0

_NO_ENDPOINT: Final = frozenset({404, 405, 501})

_KINDS: Final = {Endpoint.EMBEDDINGS: Kind.EMBEDDING, Endpoint.RERANK: Kind.RERANK}
"""The kind of model that an endpoint needs, unless it needs a chat model."""

_MAX_COUNTS: Final = 4_096

type _Key = tuple[str, str]


class ModelInfo:
    """Caches what each server reports about its models, such as context length. `run` refreshes
    it."""

    def __init__(self, fleet: Fleet, upstreams: Upstreams) -> None:
        self._upstreams = upstreams
        self._fleet = fleet
        self._fleet_changed = asyncio.Event()
        self._known: dict[_Key, Report] = {}
        # The models whose probes have had clear results.
        self._probed: set[_Key] = set()
        self._weights: dict[_Key, ReportedWeights | None] = {}
        self._uncounted_until: dict[_Key, float] = {}
        # The last counts by request, with their times; the oldest first.
        self._counts: FIFOCache[bytes, tuple[float, int]] = FIFOCache(_MAX_COUNTS)

    async def run(self) -> None:
        while True:
            self._fleet_changed.clear()
            distinct = self._distinct(self._fleet.models)
            with_statement = self._distinct(self._fleet.statements)
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(self._follow(served)) for served in distinct]
                for served in with_statement:
                    tasks.append(group.create_task(self._follow_weights(served)))
                await self._fleet_changed.wait()
                for task in tasks:
                    task.cancel()

    async def refresh(self, served: ServedModel) -> float:
        """Read a model's report, and probe for what it omits. Returns the seconds until the next
        refresh is due."""
        try:
            report = await self._learn(served)
            if report is not None and _key(served) not in self._probed:
                async with asyncio.timeout(_PROBE_SECONDS):
                    await self._probe(served, report)
        except UpstreamUnavailable, TimeoutError:
            return _UNREACHABLE_SECONDS
        is_complete = report is not None and _key(served) in self._probed
        return _REFRESH_SECONDS if is_complete else _RETRY_SECONDS

    def _distinct(self, names: Iterable[str]) -> list[ServedModel]:
        """List the models with these public names, once for each server and server-side name."""
        found = {}
        for name in names:
            for served in self._fleet.models.get(name, ()):
                found[_key(served)] = served
        return list(found.values())

    def follow_new_fleet(self) -> None:
        """Query the servers again, because the fleet has changed."""
        self._fleet_changed.set()

    def learn_again(self, server: Upstream) -> None:
        """Query and probe a server that has returned, since it may have loaded other models."""
        self._probed -= set(map(_key, self._fleet.models_at(server)))
        self._fleet_changed.set()

    def kind(self, served: ServedModel) -> Kind | None:
        report = self._known.get(_key(served))
        return None if report is None else report.kind

    def example_model(self, endpoint: Endpoint) -> str:
        """Choose a model for an endpoint's example request: the first that can serve it now, or
        else the first of all."""
        kind = _KINDS.get(endpoint, Kind.CHAT)
        for name, served_models in self._fleet.models.items():
            for served in served_models:
                is_working = served.upstream.takes_requests and not served.problem
                if is_working and self.kind(served) is kind:
                    return name
        return next(iter(self._fleet.models), "any")

    def reads_images(self, served: ServedModel) -> bool:
        """Whether the model reads images, according to the operator or else to its server."""
        if served.reads_images is not None:
            return served.reads_images
        report = self.report(served)
        return report is not None and bool(report.reads_images)

    def fetches_links(self, served: ServedModel) -> bool:
        """Whether the server downloads Markdown images in a text, as TGI does for vision models."""
        report = self._known.get(_key(served))
        if report is None or report.software is not Software.TGI:
            return False
        return bool(report.reads_images or served.reads_images)

    def report(self, served: ServedModel) -> Report | None:
        """Return the server's report about the model, or None."""
        return self._known.get(_key(served))

    def weights(self, served: ServedModel) -> ReportedWeights | None:
        """Return the weights that the server last reported, or None."""
        return self._weights.get(_key(served))

    def context_tokens(self, served: ServedModel) -> int | None:
        """The most tokens of a prompt and its answer together; None if unknown. For a model that
        Ollama has not loaded yet, this is an upper bound.
        """
        report = self._known.get(_key(served))
        if report is None:
            return None
        return report.context_tokens or report.trained_tokens

    def runs(self, served: ServedModel, *software: Software) -> bool:
        """Whether the server is known to run one of the programs in `software`."""
        known = self._known.get(_key(served))
        return known is not None and known.software in software

    async def require_fitting(self, served: ServedModel, request: InferenceRequest) -> None:
        """If the server is Ollama, check that the prompt fits into the model's context. Ollama
        would silently truncate a longer prompt. Raises UpstreamAnswered if the prompt is too long.
        Can also raise UpstreamUnavailable."""
        report = self._known.get(_key(served))
        if report is None or report.software is not Software.OLLAMA:
            return
        is_short = request.max_input + report.preamble_bytes < (report.context_tokens or 0)
        if is_short or request.endpoint in WITHOUT_OUTPUT:
            return
        status, answer = await self._ask_ollama(served, request)
        if report.context_tokens is None:
            # The model is loaded now.
            await self._learn(served)
        reason = str(field(answer, "error"))
        if status == 400 and "context" in reason:
            raise UpstreamAnswered(context_error(reason))

    async def count_paid_input(self, served: ServedModel, request: InferenceRequest) -> int | None:
        """Query a paid request's input token count. Unlike `count_input`, this may use GPU time."""
        if not (request.has_images or self.runs(served, Software.OLLAMA)):
            return await self.count_input(served, request)
        with suppress(UpstreamUnavailable, TimeoutError):
            async with asyncio.timeout(_LEARN_SECONDS):
                if request.has_images:
                    return await self._count_by_answer(served, request)
                _, answer = await self._ask_ollama(served, request)
                return number(answer, "prompt_eval_count")
        return None

    async def _count_by_answer(self, served: ServedModel, request: InferenceRequest) -> int | None:
        """Count a chat's input by asking for an answer of one token."""
        single = replace(
            request, is_stream=False, fields={**request.fields, "n": None, "min_tokens": None}
        )
        # A salt of its own keeps the prompt out of the cache of other payers.
        question = single.for_upstream(
            served.upstream_model, max_tokens=1, is_counted=True, salt=secrets.token_hex(16)
        )
        answer = await self._post(served, request.endpoint, question)
        return number(field(answer, "usage"), "prompt_tokens")

    async def _ask_ollama(
        self, served: ServedModel, request: InferenceRequest
    ) -> tuple[int, object]:
        question = ollama.count_question(request, served.upstream_model)
        if question is None:
            return 400, None
        return await self._upstreams.ask(served.upstream, *question)

    async def count_input(self, served: ServedModel, request: InferenceRequest) -> int | None:
        """Ask the server for the input tokens of a request without images, including the template.

        This takes at most COUNT_SECONDS. Returns None if the server cannot count, or if the request
        has several prompts. After a failure, the server is not asked for a while. A count is cached
        for OFFER_SECONDS, so that a request resent with an x402 payment costs what was offered.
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
        clock = asyncio.get_running_loop()
        name = _name(request)
        counted_at, counted = self._counts.pop(name, (0.0, None))
        if counted is None or clock.time() > counted_at + OFFER_SECONDS:
            counted = await self._ask(served, request)
        if counted is not None:
            self._counts[name] = clock.time(), counted
        return counted

    async def _ask(self, served: ServedModel, request: InferenceRequest) -> int | None:
        key = _key(served)
        now = asyncio.get_running_loop().time()
        report = self._known.get(key)
        if report is None or now < self._uncounted_until.get(key, 0.0):
            return None
        try:
            async with asyncio.timeout(COUNT_SECONDS):
                return await self._count(report.software, served, request)
        except UpstreamUnavailable, TimeoutError:
            self._uncounted_until[key] = now + _RETRY_SECONDS
            return None

    async def _follow(self, served: ServedModel) -> None:
        while True:
            pause = await self.refresh(served)
            await asyncio.sleep(pause)

    async def _probe(self, served: ServedModel, report: Report) -> None:
        ask = partial(self._upstreams.ask, served.upstream)
        kind = report.kind or await probe_kind(ask, served.upstream_model)
        reads_images = report.reads_images
        if reads_images is None and kind is not None:
            reads_images = kind is Kind.CHAT and await probe_images(ask, served.upstream_model)
        self._remember(served, replace(report, kind=kind, reads_images=reads_images))
        if kind in SOLD_KINDS and reads_images is not None:
            self._probed.add(_key(served))

    async def _follow_weights(self, served: ServedModel) -> None:
        ask = partial(self._upstreams.ask, served.upstream)
        while True:
            pause = _REFRESH_SECONDS
            try:
                async with asyncio.timeout(_LEARN_SECONDS):
                    weights = await read_weights(ask, served.upstream_model)
            except UpstreamUnavailable, TimeoutError:
                # The server may restart with other weights.
                weights = None
                pause = _RETRY_SECONDS
            self._weights[_key(served)] = weights
            await asyncio.sleep(pause)

    async def _learn(self, served: ServedModel) -> Report | None:
        """Read and cache the server's report about a model."""
        ask = partial(self._upstreams.ask, served.upstream)
        try:
            async with asyncio.timeout(_LEARN_SECONDS):
                report = await read_report(ask, served.upstream_model)
        except TimeoutError:
            return None
        if report is not None:
            self._remember(served, report)
        return report

    def _remember(self, served: ServedModel, report: Report) -> None:
        """Cache a report. Values that it omits, for example after the model was unloaded, keep
        their earlier value."""
        before = self._known.get(_key(served), report)
        if report.reads_images is None:
            report = replace(report, reads_images=before.reads_images)
        self._known[_key(served)] = replace(
            report,
            context_tokens=report.context_tokens or before.context_tokens,
            kind=report.kind or before.kind,
        )

    async def _count(
        self, software: Software, served: ServedModel, request: InferenceRequest
    ) -> int | None:
        model = {"model": served.upstream_model}
        is_chat = request.endpoint is Endpoint.CHAT
        # Send the same body as for inference, so that the template adds the same tokens.
        chat = request.for_upstream(served.upstream_model, max_tokens=None, is_counted=True)
        text = None if is_chat else request.prompt.texts[0]
        if software in (Software.VLLM, Software.SGLANG):
            question = chat if is_chat else to_json(model | {"prompt": text})
            return number(await self._post(served, "/tokenize", question), "count")
        if software is Software.TGI:
            if is_chat:
                answer = await self._post(served, "/chat_tokenize", chat)
                return _length(field(answer, "tokenize_response"))
            return _length(await self._post(served, "/tokenize", to_json({"inputs": text})))
        if software is Software.LLAMA_CPP:
            content: object = text
            if is_chat:
                content = field(await self._post(served, "/apply-template", chat), "prompt")
            if not isinstance(content, str):
                return None
            # Count as inference does: add the start token, and count each special token of the
            # template as one.
            question = to_json(
                model | {"content": content, "add_special": True, "parse_special": True}
            )
            return _length(field(await self._post(served, "/tokenize", question), "tokens"))
        return None

    async def _post(self, served: ServedModel, path: str, question: bytes) -> object:
        """POST a query and return the parsed answer, or None if the server rejects it. Raises
        UpstreamUnavailable if the endpoint does not exist."""
        status, answer = await self._upstreams.ask(served.upstream, path, question)
        if status in _NO_ENDPOINT:
            raise UpstreamUnavailable(
                f"the model server {served.upstream.host} has no endpoint {path}"
            )
        return answer if status == 200 else None


async def read_weights(ask: Ask, model: str) -> ReportedWeights | None:
    """Ask a server which weights it has loaded for a model. Raises UpstreamUnavailable."""
    status, answer = await ask("/api/show", to_json({"model": model}))
    if status != 200:
        status, answer = await ask("/info", None)
    return ReportedWeights.from_answer(answer) if status == 200 else None


def _key(served: ServedModel) -> _Key:
    return served.upstream.url, served.upstream_model


def _name(request: InferenceRequest) -> bytes:
    """Return a request's cache key. It includes the endpoint, which affects how the body is
    read."""
    kind = f"{request.endpoint} {request.response is not None} {request.is_message} "
    return hashlib.sha256(kind.encode() + request.body).digest()


def _length(tokens: object) -> int | None:
    return len(tokens) if isinstance(tokens, list) else None
