"""Adapts httpx's defaults to a test run."""

from functools import cache

from httpx._config import DEFAULT_TIMEOUT_CONFIG
from httpx._transports import default as transport

TIMEOUT_SECONDS = 60


def configure_httpx() -> None:
    # httpx reads all root certificates for every client, which takes 40 ms. Tests make thousands.
    transport.create_ssl_context = cache(transport.create_ssl_context)
    # On a busy machine, a healthy server can take longer than httpx's five seconds. The package's
    # clients are not affected, because they have a default of their own.
    for phase in DEFAULT_TIMEOUT_CONFIG.as_dict():
        setattr(DEFAULT_TIMEOUT_CONFIG, phase, TIMEOUT_SECONDS)
