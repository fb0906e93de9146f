"""The TLS settings that a process's httpx clients share."""

from __future__ import annotations

import ssl
from functools import cache

import httpx


@cache
def tls_context() -> ssl.SSLContext:
    """A shared context for `verify`. A new one reads all root certificates, in 40 ms or more."""
    return httpx.create_ssl_context()
