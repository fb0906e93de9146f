"""Describes the paid endpoints to the directories that list x402 services.

A directory sends an empty request. It lists the endpoint if the response is a 402 with the x402
extension `bazaar`. There, `info` has an example request, and `schema` is a JSON Schema that must
accept `info`. The prices in the response are those of the example request.
"""

from collections.abc import Mapping
from typing import Any, Final

from pydantic_core import to_json

from rackstream.domain.payments.x402 import PAYMENT_SIGNATURE_HEADER
from rackstream.sell.gateway.inference.request import Endpoint

_QUESTIONS: Final[Mapping[Endpoint, Mapping[str, object]]] = {
    Endpoint.CHAT: {"messages": [{"role": "user", "content": "What is a rack?"}]},
    Endpoint.RESPONSES: {"input": "What is a rack?"},
    Endpoint.MESSAGES: {"messages": [{"role": "user", "content": "What is a rack?"}]},
    Endpoint.COMPLETIONS: {"prompt": "A rack is"},
    Endpoint.EMBEDDINGS: {"input": "A rack"},
    Endpoint.RERANK: {"query": "What is a rack?", "documents": ["A rack holds servers."]},
}

_PAYMENTS: Final = (PAYMENT_SIGNATURE_HEADER, "x-payment", "authorization", "x-api-key")


def example_request(endpoint: Endpoint, model: str) -> dict[str, Any]:
    return {"model": model, **_QUESTIONS[endpoint]}


def question_of_directory(headers: Mapping[str, str], endpoint: Endpoint, model: str) -> bytes:
    """Return an example body to replace the empty one that x402 directories send.

    If the request has a payment or API key, the body stays empty, so nobody pays for the example.
    """
    if any(name in headers for name in _PAYMENTS):
        return b""
    return to_json(example_request(endpoint, model))


def bazaar(endpoint: Endpoint, model: str) -> dict[str, Any]:
    """Build the x402 extension `bazaar`, which describes the endpoint to directories."""
    body = example_request(endpoint, model)
    request = {"type": "http", "method": "POST", "bodyType": "json"}
    fields: dict[str, Any] = {name: {"const": value} for name, value in request.items()}
    fields["body"] = {
        "type": "object",
        "properties": {
            name: {"type": "string" if isinstance(value, str) else "array"}
            for name, value in body.items()
        },
        "required": list(body),
    }
    schema = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "type": "object",
        "properties": {"input": {"type": "object", "properties": fields, "required": list(fields)}},
        "required": ["input"],
    }
    return {"bazaar": {"info": {"input": {**request, "body": body}}, "schema": schema}}
