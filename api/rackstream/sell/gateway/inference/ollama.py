"""Builds requests to Ollama's native API, instead of its OpenAI-compatible endpoints.

Those endpoints silently truncate a prompt that does not fit into the context. Only the native API
can reject such a prompt (`truncate: false`).

Ollama has no tokenizer endpoint. To count a prompt's tokens, the gateway requests a one-token
answer. This costs little, because Ollama caches the prompt and reuses it for the real answer.
"""

import base64
import struct
from collections.abc import Iterator, Mapping
from typing import Any, Final

from pydantic_core import from_json, to_json

from rackstream.domain.errors import UpstreamFault
from rackstream.sell.gateway.inference.answers import parse_answer
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest

EMBED_PATH: Final = "/api/embed"


def count_question(request: InferenceRequest, model: str) -> tuple[str, bytes] | None:
    """Build the path and body of an Ollama request that counts the prompt's tokens. Returns None if
    the messages are malformed."""
    fields = request.fields
    question = {"model": model, "stream": False, "truncate": False, "options": {"num_predict": 1}}
    if request.endpoint is Endpoint.COMPLETIONS:
        prompt = {"prompt": fields["prompt"], "suffix": fields.get("suffix")}
        return "/api/generate", to_json(question | prompt)
    try:
        messages = [part for message in fields["messages"] for part in _messages(message)]
    except ValueError, TypeError, KeyError:
        return None
    return "/api/chat", to_json(question | {"messages": messages, "tools": fields.get("tools")})


def _messages(message: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    """Convert an OpenAI message to Ollama messages, one for each content part."""
    content = message.get("content")
    parts = [{"content": content or ""}]
    if content and isinstance(content, list):
        parts = [_part(part) for part in content]
    *earlier, last = parts
    for part in earlier:
        yield {"role": message["role"], **part}
    calls = []
    for call in message.get("tool_calls") or ():
        name = call["function"]["name"]
        arguments = from_json(call["function"]["arguments"])
        calls.append({"function": {"name": name, "arguments": arguments}})
    yield {
        "role": message["role"],
        **last,
        "thinking": message.get("reasoning"),
        "tool_calls": calls,
    }


def _part(part: Mapping[str, Any]) -> dict[str, Any]:
    if part["type"] == "image_url":
        _, _, encoded = part["image_url"]["url"].partition(",")
        return {"content": "", "images": [encoded]}
    return {"content": part.get("text") or ""}


def embed_question(request: InferenceRequest, model: str) -> bytes:
    """Convert an OpenAI embeddings request to the body for Ollama's EMBED_PATH."""
    fields = {name: request.fields.get(name) for name in ("input", "dimensions")}
    return to_json(fields | {"model": model, "truncate": False})


def embeddings(request: InferenceRequest, body: bytes) -> bytes:
    """Convert Ollama's embeddings answer to OpenAI's format. Raises UpstreamFault."""
    answer = parse_answer(body)
    try:
        vectors = list(answer["embeddings"])
        if request.fields.get("encoding_format") == "base64":
            vectors = [base64.b64encode(struct.pack(f"<{len(row)}f", *row)) for row in vectors]
    except KeyError, TypeError, struct.error:
        raise UpstreamFault("the model server's answer has no embeddings") from None
    tokens = answer.get("prompt_eval_count")
    data = [{"object": "embedding", "index": i, "embedding": row} for i, row in enumerate(vectors)]
    usage = {"prompt_tokens": tokens, "total_tokens": tokens}
    return to_json({"object": "list", "data": data, "model": request.model, "usage": usage})
