"""Creates the TLS contexts of clients.

Since 3.13, Python refuses certificates that lack optional extensions, such as those of a private CA
from a plain `openssl req -x509`. Clients here accept them, as curl does. They still verify the
chain, the dates and the host name.
"""

import ssl
from functools import cache

import httpx


def lenient(context: ssl.SSLContext) -> ssl.SSLContext:
    """Make a context accept certificates without the optional extensions, and return it."""
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


@cache
def tls_context() -> ssl.SSLContext:
    """Return a shared TLS context for httpx. Loading the root certificates takes 40 ms or more."""
    return lenient(httpx.create_ssl_context())


def make_urllib3_lenient() -> None:
    """Do the same for ape and Apprise, which take no context. This changes the whole process, so
    only commands call it, and never the library."""
    from urllib3.util import ssl_

    ssl_.VERIFY_X509_STRICT = ssl.VERIFY_DEFAULT  # type: ignore[attr-defined]
