"""Discovers a running model server's models, context lengths and capacity.

OpenAI's protocol lists only the models' names. Each server reports the rest in its own way:

| server | context length | slots |
|---|---|---|
| vLLM, `ngram` | `/v1/models`: `max_model_len` | - |
| SGLang | `/server_info`: `max_req_len` | `/server_info`: `internal_states` |
| TGI | `/info`: `max_total_tokens` | `/info`: `max_concurrent_requests` |
| llama.cpp | `/props`: `n_ctx` | `/props`: `total_slots` |
| Ollama | `/api/ps` while the model is loaded, else its `num_ctx` | not reported; 1 by default |

Ollama also reports a model's kind and system prompt. Ollama, llama.cpp and TGI report whether it
reads images. One-token probe requests find what is not reported, and the size of the chat template.
Ollama is never probed for these, because that would load every model.
"""

import asyncio
import json
import re
from collections.abc import Awaitable, Callable, Container, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from enum import StrEnum
from typing import Final
from urllib.parse import urlencode

import httpx

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.domain.errors import ConfigurationError, Malformed, UpstreamUnavailable, reason_of
from rackstream.domain.redaction import host_of
from rackstream.sell.fleet.fleet_file import Server, server_url

Ask = Callable[[str, bytes | None], Awaitable[tuple[int, object]]]
"""A function that sends a GET request to a server's path, or POST if there is a body. It returns
the status and the parsed JSON, or raises UpstreamUnavailable."""

_TIMEOUT: Final = httpx.Timeout(60.0, connect=5.0)

_MAX_NUMBER: Final = 1_000_000_000

_OLLAMA_TEMPLATE_TOKENS: Final = 128
"""The tokens allowed for a system prompt in Ollama's chat template. This is a fixed estimate,
because measuring the template would make Ollama load the model."""

_BLACK_SQUARE: Final = (
    "data:image/png;base64,iVBORw0KGgoAAAANSUhEUgAAAEAAAABAAQAAAACCEkxzAAAAD0lEQVR42mNg"
    "GAWjgHwAAAJAAAHgTR1EAAAAAElFTkSuQmCC"
)

INVALID_REQUEST: Final = frozenset({400, 422})

_REFUSALS: Final = INVALID_REQUEST | {404, 405, 501}
"""Statuses with which a working server says that a model cannot do what was asked."""

_TOOL: Final = {"type": "function", "function": {"name": "f", "description": "", "parameters": {}}}


class Software(StrEnum):
    """The server's software, which determines how its limits are read. `ngram` counts as vLLM."""

    VLLM = "vLLM"
    SGLANG = "SGLang"
    TGI = "TGI"
    LLAMA_CPP = "llama.cpp"
    OLLAMA = "Ollama"


class Kind(StrEnum):
    CHAT = "chat"
    EMBEDDING = "embedding"
    RERANK = "rerank"
    OTHER = "other"


SOLD_KINDS: Final = (Kind.CHAT, Kind.EMBEDDING, Kind.RERANK)
NOT_FOR_SALE: Final = "is not a chat, embedding or reranking model"


@dataclass(frozen=True, slots=True)
class Report:
    """The facts that a server reports about one model. Unreported ones are None.

    Attributes:
        context_tokens: The maximum number of tokens in a prompt and its answer together.
        slots: The most requests that the server runs at once.
        trained_tokens: The longest context that an Ollama model can have. Used until it is loaded.
        preamble_bytes: The size of the system prompt and messages in Ollama's Modelfile.
    """

    software: Software
    context_tokens: int | None
    slots: int | None = None
    kind: Kind | None = None
    trained_tokens: int | None = None
    preamble_bytes: int = 0
    reads_images: bool | None = None


@dataclass(frozen=True, slots=True)
class Model:
    """A model that a server offers. Customers use `name`, a short form of `upstream_name`.

    `template_tokens` is an upper bound of the tokens that the server adds to a prompt.
    """

    name: str
    upstream_name: str
    kind: Kind
    context_tokens: int | None
    template_tokens: int


@dataclass(frozen=True, slots=True)
class ModelServer:
    """A running model server. `software` is the display name of its program. `unsellable` names
    the models of other kinds, which are not in `models`."""

    url: str
    software: str
    models: tuple[Model, ...]
    unsellable: tuple[str, ...] = ()

    def why_unsold(self, name: str) -> str:
        return f"{name} at {host_of(self.url)} is not sold: it {NOT_FOR_SALE}."

    def fleet_entry(self, cluster_id: int, gpus: tuple[str, ...] = ()) -> Server:
        """Build this server's entry for a fleet file. The file must also give each model's
        prices."""
        return Server(
            cluster_id=cluster_id,
            url=self.url,
            slots=None,
            models={model.name: model.upstream_name for model in self.models},
            tokenizer="rackstream-ngram" if self.software == "ngram" else None,
            gpus=gpus,
            template_tokens=max(model.template_tokens for model in self.models),
        )


def discover(url: str, api_key: str | None = None) -> ModelServer:
    """Ask the server at `url`, with or without `/v1`, for its models. Blocks until it has answered.

    Raises:
        Malformed: The URL is invalid.
        UpstreamUnavailable: The server cannot be reached, or is still loading.
        ConfigurationError: The server wants another key, or has no model that can be sold.
    """

    async def run() -> ModelServer:
        async with AsyncLimitedClient(timeout=_TIMEOUT) as http:
            headers = {"authorization": f"Bearer {api_key}"} if api_key else {}
            return await _discover(base, asker(http, base, headers))

    base = server_url(url)
    # Use a thread, because the caller's thread may be running an event loop.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, run()).result()


def asker(http: httpx.AsyncClient, url: str, headers: Mapping[str, str]) -> Ask:
    """Return a function that sends requests to the server at `url` through `http`."""

    async def ask(path: str, question: bytes | None) -> tuple[int, object]:
        try:
            answer = await http.request(
                "GET" if question is None else "POST",
                url + path,
                content=question,
                headers={"content-type": "application/json", **headers},
            )
        except httpx.InvalidURL:
            raise Malformed("url", host_of(url), "a valid URL") from None
        except httpx.HTTPError as error:
            reason = reason_of(error)
            raise UpstreamUnavailable(
                f"the model server {host_of(url)} does not answer: {reason}"
            ) from None
        try:
            return answer.status_code, answer.json()
        except ValueError:
            return answer.status_code, None

    return ask


async def _list_models(host: str, ask: Ask) -> tuple[list[str], str]:
    """Return the names of a server's models, and the first one's `owned_by`."""
    status, listed = await ask("/v1/models", None)
    if status in (401, 403):
        raise ConfigurationError(f"the model server {host} needs a valid API key (HTTP {status})")
    if status >= 500:
        raise UpstreamUnavailable(
            f"the model server {host} answered with HTTP {status}; it may still be loading its"
            f" model"
        )
    names = listed_names(listed)
    if not names:
        raise ConfigurationError(f"{host} lists no model at /v1/models (status {status})")
    return names, str(field(entries(listed, "data")[0], "owned_by"))


async def _discover(url: str, ask: Ask) -> ModelServer:
    host = host_of(url)
    names, owner = await _list_models(host, ask)
    software = "ngram" if owner == "rackstream" else None
    models = dict[str, Model]()
    unsellable = []
    for name in names:
        report = await read_report(ask, name)
        kind = None
        context_tokens = None
        if report is not None:
            software = software or report.software.value
            kind = report.kind
            context_tokens = report.context_tokens
        if kind is None:
            kind = await _likely_kind(ask, name, is_known_software=report is not None)
        if kind is Kind.OTHER:
            unsellable.append(_public_name(name))
            continue
        template = 0
        if kind is Kind.CHAT:
            template = await measure_template(ask, name, report)
            if software == Software.OLLAMA:
                template += _OLLAMA_TEMPLATE_TOKENS
        public = _public_name(name)
        if public in models:
            public = name
        models[public] = Model(public, name, kind, context_tokens, template)
    if not models:
        raise ConfigurationError(
            f"{host} has no model that the gateway can sell: {unsellable[0]} {NOT_FOR_SALE}"
        )
    return ModelServer(
        url=url,
        software=software or "OpenAI-compatible server",
        models=tuple(models.values()),
        unsellable=tuple(unsellable),
    )


async def _likely_kind(ask: Ask, model: str, *, is_known_software: bool) -> Kind:
    """Probe a model's kind. The default is chat, and the gateway's health checks decide later."""
    kind = await probe_kind(ask, model)
    if kind is Kind.OTHER and not is_known_software:
        objects_to_probe = await probe_status(ask, Kind.CHAT, model) in INVALID_REQUEST
        if objects_to_probe:
            return Kind.CHAT
    return kind or Kind.CHAT


def listed_names(listed: object) -> list[str]:
    return [name for card in entries(listed, "data") if isinstance(name := field(card, "id"), str)]


def is_listed(model: str, names: Container[str]) -> bool:
    """Whether a server's list has the model. Ollama adds a tag to names."""
    return model in names or f"{model}:latest" in names


async def read_report(ask: Ask, model: str) -> Report | None:
    """Read the server's facts about a model; None if the server is of no known kind."""
    cards = {
        str(field(card, "id")): card for card in entries(await _content(ask, "/v1/models"), "data")
    }
    card = cards.get(model)
    # A LoRA adapter has no context length of its own; its base model has one.
    base = cards.get(str(field(card, "parent")))
    if tokens := number(card, "max_model_len") or number(base, "max_model_len"):
        if field(card, "owned_by") == "rackstream":
            return Report(Software.VLLM, tokens, kind=Kind.CHAT, reads_images=False)
        if field(card, "owned_by") == "sglang":
            return await _sglang_report(ask, tokens)
        return Report(Software.VLLM, tokens)
    info = await _content(ask, "/info")
    if tokens := number(info, "max_total_tokens"):
        slots = number(info, "max_concurrent_requests")
        has_vision = field(info, "model_pipeline_tag") == "image-text-to-text"
        return Report(Software.TGI, tokens, slots, kind=Kind.CHAT, reads_images=has_vision)
    # Without `autoload=false`, a llama.cpp with several models would load this one.
    props = await _content(ask, "/props?" + urlencode({"model": model, "autoload": "false"}))
    if tokens := number(field(props, "default_generation_settings"), "n_ctx"):
        has_vision = field(field(props, "modalities"), "vision") is True
        return Report(
            Software.LLAMA_CPP, tokens, number(props, "total_slots"), reads_images=has_vision
        )
    return await _ollama_report(ask, model)


async def _sglang_report(ask: Ask, listed_tokens: int) -> Report:
    info = await _content(ask, "/server_info")
    # SGLang lists the model's context, but accepts only what its GPUs' cache can hold.
    tokens = number(info, "max_req_len") or listed_tokens
    # Each data-parallel rank has a state. `max_running_requests` is null by default.
    ranks = entries(info, "internal_states")
    slots = sum(number(rank, "effective_max_running_requests_per_dp") or 0 for rank in ranks)
    return Report(Software.SGLANG, tokens, slots or number(info, "max_running_requests"))


async def _ollama_report(ask: Ask, model: str) -> Report | None:
    running = await _content(ask, "/api/ps")
    if not isinstance(field(running, "models"), list):
        return None
    shown = await _content(ask, "/api/show", {"model": model})
    info = field(shown, "model_info")
    trained = number(info, f"{field(info, 'general.architecture')}.context_length")
    tokens = None
    if stated := re.search(r"^num_ctx\s+(\d{1,9})$", str(field(shown, "parameters")), re.MULTILINE):
        tokens = min(int(stated[1]), trained or _MAX_NUMBER)
    for loaded in entries(running, "models"):
        if field(loaded, "model") in (model, f"{model}:latest"):
            tokens = number(loaded, "context_length") or tokens
    # Older versions report no capabilities.
    capabilities = entries(shown, "capabilities") or ["completion"]
    kind = Kind.CHAT if "completion" in capabilities else Kind.OTHER
    if "embedding" in capabilities:
        kind = Kind.EMBEDDING
    preamble = [field(shown, name) for name in ("system", "messages") if field(shown, name)]
    size = len(json.dumps(preamble, ensure_ascii=False).encode()) if preamble else 0
    return Report(
        software=Software.OLLAMA,
        context_tokens=tokens,
        # Ollama does not report OLLAMA_NUM_PARALLEL, so this is its default.
        slots=1,
        kind=kind,
        trained_tokens=trained,
        preamble_bytes=size,
        reads_images="vision" in capabilities,
    )


def probe(kind: Kind, model: str, **more: object) -> tuple[str, bytes]:
    """Build the path and body of a minimal request to test a model of this kind."""
    if kind is Kind.RERANK:
        return "/v1/rerank", json.dumps({"model": model, "query": "a", "documents": ["a"]}).encode()
    if kind is Kind.EMBEDDING:
        return "/v1/embeddings", json.dumps({"model": model, "input": "a"}).encode()
    chat = {"model": model, "messages": [{"role": "user", "content": "a"}], "max_tokens": 1}
    return "/v1/chat/completions", json.dumps(chat | more).encode()


def completion_probe(model: str) -> tuple[str, bytes]:
    return "/v1/completions", json.dumps({"model": model, "prompt": "a", "max_tokens": 1}).encode()


async def probe_status(ask: Ask, kind: Kind, model: str) -> int:
    """Send a probe, and return its status. A success without a usable answer counts as 501."""
    status, answer = await ask(*probe(kind, model))
    if kind is Kind.CHAT and status in _REFUSALS:
        # A base model has no chat template, and still completes text.
        plain_status, answer = await ask(*completion_probe(model))
        if plain_status not in _REFUSALS:
            status = plain_status
    is_usable = isinstance(answer, dict) and not answer.get("error")
    return 501 if status == 200 and not is_usable else status


async def probe_kind(ask: Ask, model: str) -> Kind | None:
    """Find a model's kind by sending it probe requests; None if the server is busy or fails."""
    kinds = SOLD_KINDS
    cards = entries(await _content(ask, "/v1/models"), "data")
    if any(field(card, "owned_by") == "llamacpp" for card in cards):
        # llama.cpp's rerankers also return embeddings, whereas vLLM's embedding models also rerank.
        kinds = (Kind.RERANK, Kind.CHAT, Kind.EMBEDDING)
    statuses = set()
    for kind in kinds:
        statuses.add(await probe_status(ask, kind, model))
        if 200 in statuses:
            return kind
    return Kind.OTHER if statuses <= _REFUSALS else None


async def probe_images(ask: Ask, model: str) -> bool | None:
    """Find out whether a chat model reads images; None if the server is busy or fails. A server may
    drop the image silently, so it must add more to the prompt than a separator."""
    text = {"type": "text", "text": "a"}
    image = {"type": "image_url", "image_url": {"url": _BLACK_SQUARE}}
    counts = []
    for content in ([text, image], [text]):
        messages = [{"role": "user", "content": content}]
        status, answer = await ask(*probe(Kind.CHAT, model, messages=messages))
        if status != 200:
            return False if status in _REFUSALS else None
        counts.append(number(field(answer, "usage"), "prompt_tokens") or 0)
    with_image, without = counts
    return with_image > without + 1


async def measure_template(ask: Ask, model: str, report: Report | None) -> int:
    """Return an upper bound of the tokens that the server's chat template adds to a prompt."""
    if report is not None and report.software is Software.OLLAMA:
        return report.preamble_bytes
    answers = [await ask(*probe(Kind.CHAT, model, **more)) for more in ({}, {"tools": [_TOOL]})]
    return max(number(field(answer, "usage"), "prompt_tokens") or 0 for _, answer in answers)


def _public_name(name: str) -> str:
    if name.endswith(".gguf") or name.startswith(("/", ".", "~")):
        name = re.split(r"[/\\]", name.rstrip("/"))[-1].removesuffix(".gguf") or name
    return name.removesuffix(":latest")


async def _content(ask: Ask, path: str, question: object = None) -> object:
    status, answer = await ask(path, None if question is None else json.dumps(question).encode())
    return answer if status == 200 else None


def field(answer: object, name: str) -> object:
    """Return a field of a JSON object. None if it is missing or `answer` is not an object."""
    return answer.get(name) if isinstance(answer, Mapping) else None


def entries(answer: object, name: str) -> list[object]:
    """Return a list field of a JSON object, or an empty list if it is missing or invalid."""
    found = field(answer, name)
    return found if isinstance(found, list) else []


def number(answer: object, name: str) -> int | None:
    """Return a positive integer field of a JSON object, or None if it is missing or invalid."""
    found = field(answer, name)
    return found if type(found) is int and 0 < found <= _MAX_NUMBER else None
