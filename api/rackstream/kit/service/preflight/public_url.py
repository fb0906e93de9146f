"""Calls a service's public URL, as its users do."""

import asyncio
from typing import Final

import httpx

from rackstream.base.http.limited import at_most
from rackstream.domain.errors import reason_of

_ROUTES: Final = {"reporter": "/readyz", "gateway": "/v1/models", "web": "/glossary"}
"""For each service, a route that every release's Caddyfile exposes."""

_TIMEOUT_SECONDS: Final = 10
_MAX_BYTES: Final = 16 * 2**20


async def failure_at(http: httpx.AsyncClient, url: str, service: str, mark: str) -> str | None:
    """Say why the service is not reachable at `url`, or return None if it is.

    `mark` is a text that only the right service answers, such as its account.
    """
    try:
        async with asyncio.timeout(_TIMEOUT_SECONDS):
            answer = await http.get(url + _ROUTES[service], extensions=at_most(_MAX_BYTES))
    except (httpx.HTTPError, httpx.InvalidURL, TimeoutError) as error:
        return f"{url} does not answer ({reason_of(error)})"
    if mark.lower().encode() in answer.content.lower():
        return None
    return f"{url} answers with status {answer.status_code}, but not as this {service} service"
