"""Anthropic's error document, for the paths of its Messages API.

{"type": "error", "error": {"type": "not_found_error", "message": "no cluster here serves 'x'"}}
"""

from typing import Final

PATHS: Final = ("/v1/messages", "/v1/messages/count_tokens")

REQUEST_ID_HEADER: Final = "request-id"

_TYPES: Final = {
    401: "authentication_error",
    402: "billing_error",
    403: "permission_error",
    404: "not_found_error",
    413: "request_too_large",
    429: "rate_limit_error",
    503: "overloaded_error",
}


def anthropic_status(status: int) -> int:
    """Map an HTTP status to the one that Anthropic's API uses: 422 becomes 400."""
    return 400 if status == 422 else status


def anthropic_error(status: int, message: str) -> dict[str, object]:
    kind = _TYPES.get(status, "api_error" if status >= 500 else "invalid_request_error")
    return {"type": "error", "error": {"type": kind, "message": message}}
