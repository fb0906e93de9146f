"""The base class of all errors, and the functions that word their messages."""

import linecache
import traceback
from typing import ClassVar, Final

from rackstream.domain.redaction import redacted

_UNKNOWN_ISSUER: Final = (2, 18, 19, 20, 21)
"""OpenSSL's codes for a certificate that leads to no trusted authority."""


def reason_of(error: BaseException) -> str:
    """Describe an exception without secrets: its type, and the HTTP status or the system's reason.

    The library's own message is omitted, because it often contains a URL with an access key.
    """
    if isinstance(error, RackstreamError):
        return error.message
    name = type(error).__name__
    response = getattr(error, "response", None)
    status = getattr(error, "status", None) or getattr(response, "status_code", None)
    if isinstance(status, int):
        return f"{name}, HTTP {status}"
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, OSError) and cause.errno is not None and cause.strerror:
            is_untrusted = getattr(cause, "verify_code", None) in _UNKNOWN_ISSUER
            hint = ". For a private CA, set SSL_CERT_FILE" if is_untrusted else ""
            return f"{name}, {redacted(cause.strerror)}{hint}"
        cause = cause.__cause__ or cause.__context__
    return name


def short_repr(value: object) -> str:
    """Return `repr(value)`, cut to 100 characters."""
    shown = repr(value)
    return shown if len(shown) <= 100 else f"{shown[:97]}..."


def expectation_in(complaint: str) -> str:
    """Turn one of pydantic's messages into a phrase that can follow "expected"."""
    expected = complaint.removeprefix("Input should be ")
    return f"valid input ({complaint})" if expected == complaint else expected


def with_advice(message: str, advice: str | None) -> str:
    return message if advice is None else f"{message}. {advice}"


class RackstreamError(Exception):
    """Base class of all errors.

    `value` is the offending value, `limit` the violated limit (None if there is none). URLs in the
    message and in a text `value` are reduced to scheme and host.
    """

    code: ClassVar[str] = "error"

    def __init__(self, message: str, *, value: object = None, limit: object = None) -> None:
        self.message = redacted(message)
        super().__init__(self.message)
        self.value = redacted(value) if isinstance(value, str) else value
        self.limit = limit

    def reword(self, message: str) -> None:
        """Replace the message, for a caller that knows the remedy. The type and code stay."""
        self.message = redacted(message)
        self.args = (self.message,)

    def _render_traceback_(self) -> list[str]:
        """IPython shows these lines instead of a traceback: the user's calls, and the message."""
        lines = []
        for frame, number in traceback.walk_tb(self.__traceback__):
            package, _, _ = frame.f_globals.get("__name__", "").partition(".")
            if package == "rackstream":
                break
            if package != "IPython":
                source = linecache.getline(frame.f_code.co_filename, number).strip()
                lines.append(f"{frame.f_code.co_name}, line {number}: {source}")
        return [*lines, f"{type(self).__name__}: {self.message}"]

    def __reduce__(self) -> tuple[object, ...]:
        """Make errors picklable. By default, unpickling calls `__init__` with only the message."""
        return _without_init, (type(self), self.message), self.__dict__


def _without_init(kind: type[RackstreamError], message: str) -> RackstreamError:
    return kind.__new__(kind, message)
