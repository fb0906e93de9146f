"""Downloads a deployment record or a platform file, within limits of size and time."""

import time
from typing import Final

import httpx

from rackstream.base.http.limited import LimitedClient
from rackstream.domain.errors import ConfigurationError

MAX_BYTES: Final = 16 * 1024 * 1024
"""The maximum size of a deployment record. It is enough for 20,000 clusters' share contracts."""

MAX_SECONDS: Final = 60
"""The time limit of the whole download."""

_TIMEOUT_SECONDS: Final = 10
"""The timeout for connecting, and for each read of the response."""

_OWN_MACHINE: Final = frozenset({"127.0.0.1", "localhost", "::1"})


def download(url: str) -> bytes:
    """Download over TLS. Raises httpx.HTTPError or ConfigurationError."""
    body = bytearray()
    deadline = time.monotonic() + MAX_SECONDS
    with (
        LimitedClient(
            max_bytes=MAX_BYTES,
            timeout=_TIMEOUT_SECONDS,
            follow_redirects=True,
            event_hooks={"request": [require_safe]},
        ) as client,
        client.stream("GET", url) as response,
    ):
        response.raise_for_status()
        for chunk in response.iter_bytes():
            body += chunk
            if time.monotonic() > deadline:
                raise httpx.ReadTimeout(
                    f"the download took more than {MAX_SECONDS} s", request=response.request
                )
    return bytes(body)


def require_safe(request: httpx.Request) -> None:
    """Raise ConfigurationError if a request or redirect to another machine does not use HTTPS."""
    if request.url.scheme != "https" and request.url.host not in _OWN_MACHINE:
        raise ConfigurationError(
            f"the deployment record's URL must begin with https://, not {request.url.scheme}://",
            value=request.url.scheme,
        )
