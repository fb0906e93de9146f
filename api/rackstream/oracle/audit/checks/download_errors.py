"""Describes why a download from a reporter or a gateway failed."""

from contextlib import suppress
from typing import Final

import httpx

from rackstream.domain.errors import InvalidInput, reason_of
from rackstream.domain.formatting import one_line
from rackstream.domain.redaction import redacted
from rackstream.domain.signing.codec import parse_json, parse_object

_MAX_DETAIL_CHARS: Final = 300


def describe_failure(error: httpx.HTTPError) -> str:
    """Give the error's reason, and the cause that the server names, made safe to print."""
    detail = None
    if isinstance(error, httpx.HTTPStatusError):
        with suppress(InvalidInput):
            problem = parse_json(error.response.content, "answer")
            detail = parse_object(problem, "answer").get("detail")
    if not isinstance(detail, str):
        return reason_of(error)
    return f"{reason_of(error)}: {one_line(redacted(detail)[:_MAX_DETAIL_CHARS])}"
