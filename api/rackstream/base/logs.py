"""Sets up the services' logs. Write errors are ignored, and secrets are removed from URLs."""

import logging
import sys
import traceback
from collections.abc import Mapping, MutableMapping
from contextlib import suppress
from types import TracebackType
from typing import Any, TextIO, cast

from rackstream.domain.redaction import redacted


class LogStream:
    """A stream that ignores write errors, so that a full disk or a closed pipe stops no service."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        with suppress(OSError):
            self._stream.write(text)
        return len(text)

    def flush(self) -> None:
        with suppress(OSError):
            self._stream.flush()


def redact_event(_logger: Any, _method: str, event: MutableMapping[str, Any]) -> Mapping[str, Any]:
    """A structlog processor that reduces every URL in an event to its scheme and host."""
    return {name: _redacted(value) for name, value in event.items()}


def log_as_json() -> None:
    """Log each event to standard error as a line of JSON. For services that run no web server."""
    # Commands use this module too, and should not wait for structlog's import.
    import structlog

    structlog.configure(
        processors=[
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            redact_event,
            structlog.processors.JSONRenderer(),
        ],
        logger_factory=structlog.PrintLoggerFactory(cast(TextIO, LogStream(sys.stderr))),
        cache_logger_on_first_use=True,
    )
    redact_libraries()


def redact_libraries() -> None:
    """Reduce URLs to scheme and host in the logs of libraries and in uncaught tracebacks.

    Library errors contain complete URLs, whose path, query or user name is often a secret.
    """
    logging.setLogRecordFactory(_RedactedRecord)
    sys.excepthook = _print_redacted


class _RedactedRecord(logging.LogRecord):
    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        if self.exc_info and self.exc_info[0] is not None:
            # If this text is set, formatters use it instead of formatting the exception.
            self.exc_text = redacted("".join(traceback.format_exception(*self.exc_info))).rstrip()

    def getMessage(self) -> str:
        return redacted(super().getMessage())


def _print_redacted(
    kind: type[BaseException], error: BaseException, trace: TracebackType | None
) -> None:
    sys.stderr.write(redacted("".join(traceback.format_exception(kind, error, trace))))


def _redacted(value: Any) -> Any:
    if value is None or isinstance(value, bool | int | float):
        return value
    if isinstance(value, str):
        return redacted(value)
    if isinstance(value, Mapping):
        return {name: _redacted(item) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return [_redacted(item) for item in value]
    return redacted(repr(value))
