"""The TLS settings that a process's httpx clients share."""

from __future__ import annotations

import ssl
from functools import cache

import httpx


@cache
def tls_context() -> ssl.SSLContext:
    """Pass it as `verify`. Otherwise each client reads all root certificates, in 40 ms or more."""
    return httpx.create_ssl_context()
