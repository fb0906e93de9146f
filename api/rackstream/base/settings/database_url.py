"""Converts hosting providers' database URLs to the form that SQLAlchemy reads."""

from collections.abc import Iterator
from typing import Final
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

_SQLALCHEMY: Final = "postgresql+psycopg"
_SCHEMES: Final = ("postgres", "postgresql", _SQLALCHEMY)

_UNESCAPED: Final = (
    "special characters in the database URL's password must be percent-encoded,"
    " for example ? as %3F"
)

# Parameters that only other clients, such as Prisma, understand.
_IGNORED: Final = frozenset({"pgbouncer", "connection_limit", "pool_timeout"})

# The parameters of PostgreSQL's client library that a URL can have after its path.
_KNOWN: Final = frozenset(
    {
        "application_name",
        "channel_binding",
        "client_encoding",
        "connect_timeout",
        "fallback_application_name",
        "gssencmode",
        "host",
        "hostaddr",
        "keepalives",
        "keepalives_count",
        "keepalives_idle",
        "keepalives_interval",
        "krbsrvname",
        "load_balance_hosts",
        "options",
        "passfile",
        "password",
        "port",
        "require_auth",
        "requirepeer",
        "ssl_max_protocol_version",
        "ssl_min_protocol_version",
        "sslcert",
        "sslcertmode",
        "sslcompression",
        "sslcrl",
        "sslcrldir",
        "sslkey",
        "sslmode",
        "sslnegotiation",
        "sslpassword",
        "sslrootcert",
        "sslsni",
        "target_session_attrs",
        "tcp_user_timeout",
        "user",
    }
)


def parse_database_url(text: str) -> str:
    """Convert a URL for SQLAlchemy, unless it already has SQLAlchemy's scheme.

    Raises ValueError, whose message contains no part of the URL that can be secret.
    """
    scheme, separator, rest = text.partition("://")
    if scheme not in _SCHEMES or not separator:
        raise ValueError("the URL of a database must start with postgresql:// or postgres://")
    address, _, query = rest.partition("?")
    # The password has an unescaped ?, so the error must not quote any part of the URL.
    is_password_cut = "@" in query and "@" not in address
    try:
        _ = urlsplit(text).port
    except ValueError:
        if is_password_cut:
            raise ValueError(_UNESCAPED) from None
        raise ValueError("the port in the database URL must be a number from 0 to 65,535") from None
    if scheme == _SQLALCHEMY:
        return text
    parameters = urlencode(list(_parameters(query, is_password_cut)), quote_via=quote)
    url = f"{_SQLALCHEMY}://{address}"
    return f"{url}?{parameters}" if parameters else url


def _parameters(query: str, is_password_cut: bool) -> Iterator[tuple[str, str]]:
    for name, value in parse_qsl(query, keep_blank_values=True):
        if name in _IGNORED:
            continue
        if (name, value) == ("ssl", "true"):
            # PostgreSQL's own library reads it like this.
            yield "sslmode", "require"
        elif name in _KNOWN:
            yield name, value
        elif is_password_cut:
            raise ValueError(_UNESCAPED)
        else:
            raise ValueError(
                f"PostgreSQL has no parameter {name!r}: remove it from the URL of the database"
            )
