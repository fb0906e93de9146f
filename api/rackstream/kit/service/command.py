"""The start of a service: its `--help`, its settings, its clock and its exit status."""

from argparse import ArgumentParser, RawDescriptionHelpFormatter
from collections.abc import Callable, Iterator
from enum import Enum
from inspect import cleandoc
from textwrap import fill
from typing import Final, NamedTuple

import structlog
from pydantic import AliasChoices
from pydantic.fields import FieldInfo

from rackstream.base.clock import Clock, SystemClock
from rackstream.base.settings import ServiceEnvironment, load
from rackstream.base.settings.common import FollowerSettings
from rackstream.chain.clock import ChainClock
from rackstream.domain.errors import ConfigurationError, InvalidInput, RackstreamError

_log = structlog.get_logger(__name__)

_WIDTH: Final = 100
_INDENT: Final = " " * 6


class Variable(NamedTuple):
    """One environment variable of a service, for its help. `default` is empty if there is none."""

    names: list[str]
    is_required: bool
    default: str
    meaning: str


def service_parser(name: str, settings: type[ServiceEnvironment]) -> ArgumentParser:
    """Build the parser for `rackstream NAME`. Its help text comes from the service's settings."""
    return ArgumentParser(
        prog=f"rackstream {name}",
        formatter_class=RawDescriptionHelpFormatter,
        description=cleandoc(settings.__doc__ or ""),
        epilog="\n".join(["environment variables:", *_help_lines(settings)]),
    )


def load_settings[Settings: ServiceEnvironment](
    parser: ArgumentParser, settings: type[Settings], **given: object
) -> Settings:
    """The settings from the environment. If any is missing or wrong, exits with status 2."""
    try:
        return load(settings, **given)
    except ConfigurationError as error:
        parser.exit(2, f"{parser.prog}: {error.message} (see {parser.prog} --help)\n")


def exit_status(run: Callable[[], int]) -> int:
    """Run a service and return its exit status. An error is logged, and gives status 2 if the
    settings or the input must be corrected, or 1 if a restart can help.
    """
    try:
        return run()
    except (ConfigurationError, InvalidInput) as error:
        _log.error("cannot start", code=error.code, error=error.message)
        return 2
    except RackstreamError as error:
        _log.error("ended", code=error.code, error=error.message)
        return 1


def clock_of(settings: FollowerSettings) -> Clock:
    if settings.uses_chain_clock:
        return ChainClock(settings.rpc_urls[0], settings.chain_id)
    return SystemClock()


def variables(settings: type[ServiceEnvironment]) -> Iterator[Variable]:
    """Yield a service's environment variables, starting with the required ones."""
    for field in sorted(settings.model_fields.values(), key=lambda field: not field.is_required()):
        assert isinstance(field.validation_alias, AliasChoices)
        names = list(map(str, field.validation_alias.choices))
        yield Variable(
            names=names,
            is_required=field.is_required(),
            default=_default(field),
            meaning=field.description or "",
        )


def _help_lines(settings: type[ServiceEnvironment]) -> Iterator[str]:
    for names, is_required, default, meaning in variables(settings):
        note = ""
        if is_required:
            note = " (required)"
        elif default:
            note = f" (default: {default})"
        yield f"  {' or '.join(names)}{note}"
        yield fill(meaning, _WIDTH, initial_indent=_INDENT, subsequent_indent=_INDENT)


def _default(field: FieldInfo) -> str:
    value = field.get_default(call_default_factory=True)
    if field.is_required() or value is None or value in ((), {}):
        return ""
    if isinstance(value, Enum):
        value = value.value
    if isinstance(value, tuple):
        return ",".join(map(str, value))
    if isinstance(value, bool):
        return str(value).lower()
    return str(value)
