"""Asks a gateway one question and pays for it, without user interaction."""

import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

import httpx

from rackstream.domain.errors import GatewayUnavailable, PaymentRefused, reason_of
from rackstream.domain.payments.x402 import PAYMENT_RESPONSE_HEADER, PaymentResponse

RECEIPT_HEADER = "Receipt-Id"

CHAT_PATH: Final = "/v1/chat/completions"
_EVENT: Final = "data:"


@dataclass(frozen=True, slots=True)
class Answered:
    """A model's answer and its cost. `charge_usd6` is None if the gateway does not report the cost.
    `finish_reason` follows OpenAI's API: "length" means that the token limit was reached."""

    text: str
    charge_usd6: int | None
    receipt_id: str | None
    finish_reason: str | None = None


def ask(http: httpx.Client, prompt: str, *, model: str | None, max_tokens: int | None) -> Answered:
    """Ask a question through a paying client whose base URL is the gateway.

    Args:
        model: By default, the first chat model that the gateway lists.
        max_tokens: By default, the gateway's own limit.

    Raises:
        PaymentRefused: The gateway rejects the payment for a reason other than its amount.
        SpendLimitReached, OfferRefused: The client refuses to pay.
        GatewayUnavailable: The gateway cannot be reached, or its answer is invalid.
    """
    try:
        answer = http.post(CHAT_PATH, json=chat_request(http, prompt, model, max_tokens))
    except httpx.TransportError as error:
        raise GatewayUnavailable(http.base_url.host, reason_of(error)) from None
    return answered(answer)


def answered(answer: httpx.Response) -> Answered:
    """Parse a non-streamed chat completion. Raises PaymentRefused or GatewayUnavailable."""
    _require_success(answer)
    payment = answer.headers.get(PAYMENT_RESPONSE_HEADER)
    return Answered(
        text=_of(answer, lambda data: data["choices"][0]["message"]["content"] or ""),
        charge_usd6=None if payment is None else PaymentResponse.from_header(payment).amount,
        receipt_id=answer.headers.get(RECEIPT_HEADER),
        finish_reason=_of(answer, lambda data: data["choices"][0].get("finish_reason")),
    )


def stream(
    http: httpx.Client, prompt: str, *, model: str | None, max_tokens: int | None
) -> Iterator[str]:
    """Ask a question as `ask` does, and yield the answer's text as it arrives."""
    try:
        body = chat_request(http, prompt, model, max_tokens) | {"stream": True}
        with http.stream("POST", CHAT_PATH, json=body) as answer:
            if not answer.is_success:
                answer.read()
            _require_success(answer)
            for line in answer.iter_lines():
                if line.startswith(_EVENT):
                    text = _text_of(line.removeprefix(_EVENT).strip(), http.base_url.host)
                    if text:
                        yield text
    except httpx.TransportError as error:
        raise GatewayUnavailable(http.base_url.host, reason_of(error)) from None


def chat_request(
    http: httpx.Client, prompt: str, model: str | None, max_tokens: int | None
) -> dict[str, Any]:
    """Build a chat request's body. Without `model`, ask the gateway for its first chat model.
    Raises GatewayUnavailable or httpx.TransportError."""
    body = {
        "model": model or listed_models(http)[0],
        "messages": [{"role": "user", "content": prompt}],
    }
    return body if max_tokens is None else body | {"max_tokens": max_tokens}


def listed_models(http: httpx.Client) -> list[str]:
    """Fetch the names of the gateway's models, chat models first. Raises GatewayUnavailable, also
    if there are none, or httpx.TransportError."""
    answer = http.get("/v1/models")
    _require_success(answer)
    models = _of(answer, lambda data: sorted(data["data"], key=is_chat_model, reverse=True))
    if not models:
        raise GatewayUnavailable(answer.url.host, "it lists no model", has_answered=True)
    return [str(model.get("id")) for model in models]


def is_chat_model(model: Mapping[str, Any]) -> bool:
    """Whether an entry of `/v1/models` can answer questions. A model of unknown kind may."""
    return model.get("kind") in ("chat", None)


def message_of(answer: httpx.Response) -> str:
    """Extract the error message from a gateway's response, or else describe its status."""
    try:
        data = answer.json()
        error = data.get("error")
        return str(error["message"] if isinstance(error, Mapping) else data["detail"])
    except ValueError, KeyError, TypeError, AttributeError:
        return f"status {answer.status_code}"


def get_json(http: httpx.Client, path: str, **options: Any) -> dict[str, Any]:
    """GET a free endpoint's JSON. `options` are passed to httpx. Raises GatewayUnavailable."""
    try:
        answer = http.get(path, **options)
        found = answer.json() if answer.is_success else None
    except (httpx.TransportError, ValueError) as error:
        raise GatewayUnavailable(http.base_url.host, reason_of(error)) from None
    if not isinstance(found, dict):
        raise GatewayUnavailable(http.base_url.host, message_of(answer), has_answered=True)
    return found


def _require_success(answer: httpx.Response) -> None:
    if answer.status_code == httpx.codes.PAYMENT_REQUIRED:
        raise PaymentRefused("refused", f"the gateway rejects the payment: {message_of(answer)}")
    if not answer.is_success:
        raise GatewayUnavailable(answer.url.host, message_of(answer), has_answered=True)


def _text_of(event: str, host: str) -> str:
    if event == "[DONE]":
        return ""
    try:
        data = json.loads(event)
        if data.get("error"):
            raise GatewayUnavailable(host, str(data["error"]["message"]), has_answered=True)
        return "".join(choice["delta"].get("content") or "" for choice in data["choices"])
    except ValueError, KeyError, TypeError, AttributeError:
        raise GatewayUnavailable(
            host, f"the stream contains an invalid event: {event[:80]!r}"
        ) from None


def _of(answer: httpx.Response, read: Callable[[Any], Any]) -> Any:
    try:
        return read(answer.json())
    except ValueError, KeyError, IndexError, TypeError, AttributeError:
        raise GatewayUnavailable(
            answer.url.host, f"{answer.url.path} returned {answer.text[:80]!r}"
        ) from None
