"""Creates the TLS context that a process's httpx clients share."""

from __future__ import annotations

import ssl
from functools import cache

import httpx


@cache
def tls_context() -> ssl.SSLContext:
    """Return a shared TLS context for httpx. Loading the root certificates takes 40 ms or more."""
    return httpx.create_ssl_context()
