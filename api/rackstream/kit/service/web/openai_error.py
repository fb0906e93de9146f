"""OpenAI's error object. OpenAI's clients show its `message`, and ignore other error formats.

{"message": "no cluster here serves 'x'", "type": "invalid_request_error", "param": "model",
 "code": "model_not_found"}
"""

from collections.abc import Mapping
from http import HTTPStatus
from typing import Final

_TYPES: Final[Mapping[int, str]] = {
    HTTPStatus.PAYMENT_REQUIRED: "insufficient_quota",
    HTTPStatus.TOO_MANY_REQUESTS: "requests",
}

# OpenAI's names for errors that it has too. Other errors keep their own code.
_CODES: Final = {
    "bad-api-key": "invalid_api_key",
    "unknown-model": "model_not_found",
}


def openai_error(
    status: int, code: str, message: str, param: str | None = None
) -> dict[str, str | None]:
    """The error object for a response with this status. `param` is the request's invalid field."""
    kind = _TYPES.get(status)
    if kind is None:
        kind = "server_error" if status >= 500 else "invalid_request_error"
    return {"message": message, "type": kind, "param": param, "code": _CODES.get(code, code)}
