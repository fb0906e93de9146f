"""Builds readable messages for the errors that a user can act on."""

import errno
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import click

from rackstream.base.logs import redact_libraries
from rackstream.domain.errors import ContractReverted, RackstreamError, UnknownCluster
from rackstream.domain.formatting import printable
from rackstream.domain.redaction import redacted


@dataclass
class Report:
    """Options for printing an error. The function `complete` adds the connection's flags to any
    command that the error message suggests."""

    complete: Callable[[str], str] = str


@contextmanager
def reported() -> Iterator[Report]:
    """Print an expected error as one message and exit with 1. Other errors keep their traceback."""
    redact_libraries()
    report = Report()
    try:
        yield report
    except click.ClickException as error:
        error.message = _fitted(report.complete(printable(redacted(error.message))))
        raise
    except Exception as error:
        message = describe_failure(error)
        if message is None:
            raise
        raise click.ClickException(_fitted(report.complete(printable(message)))) from error


def _fitted(message: str) -> str:
    """Break an error's lines for a terminal. Click puts a label before the first one."""
    if not sys.stderr.isatty():
        return message
    from rich.console import Console

    from rackstream.kit.cli.screen import Screen

    label = "Error: "
    return Screen(Console(stderr=True)).text([label + message]).plain[len(label) :]


def describe_failure(error: BaseException) -> str | None:
    """Like `describe_error`, but also describes file errors. Only commands use this function: the
    library lets its caller catch the OSError."""
    # urllib's errors have no number, and their `filename` is a URL that may contain a key.
    if isinstance(error, OSError) and error.errno is not None:
        # A failed rename has two names. The second is the file that the user knows.
        if path := error.filename2 or error.filename:
            return f"{path} cannot be used: {error.strerror}"
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            return f"a file cannot be written: {error.strerror}"
    return describe_error(error)


def describe_error(error: BaseException) -> str | None:
    """Return a message for the user, or None for an unexpected error, which keeps its traceback."""
    if isinstance(error, ContractReverted):
        from rackstream.chain.explain import explain

        explained = explain(error)
        return explained.sentence + (f"\nTry `{explained.hint}`." if explained.hint else "")
    if isinstance(error, UnknownCluster):
        return f"{error.message}: `rackstream cluster list` shows all clusters"
    if isinstance(error, RackstreamError):
        hint = getattr(error, "hint", None)
        return redacted(str(error)) + (f"\nTry `{hint}`." if hint else "")
    if "ape" in sys.modules:
        from rackstream.kit.deployment.network import own_error

        if (converted := own_error(error)) is not None:
            return describe_error(converted)
    return None
