"""Runs CLI commands for the library, and returns their results or unsent orders."""

from __future__ import annotations

import asyncio
import weakref
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any, SupportsIndex, TypeVar

import click
from rich.console import Console

from rackstream.chain.platform import Platform
from rackstream.domain.amounts import parse_amount
from rackstream.errors import Conflict, InvalidInput, Malformed, NotFound
from rackstream.features.income.reader import newest_block
from rackstream.kit.cli.connection import Connection
from rackstream.kit.cli.json_output import plain
from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.run import Run
from rackstream.library.calls import Action, Call, close_loop, library_errors
from rackstream.library.orders import Order
from rackstream.library.results import Printout

_Value = TypeVar("_Value")


class Runner:
    """Runs CLI commands on one connection, and verifies the deployment record only once.

    Each command gets its own chain client. For `cluster_id`, callers may pass a share's symbol.
    """

    def __init__(self, connection: Connection, output: Console | None = None) -> None:
        self.connection = connection
        self.output = output
        self._is_verified = False
        self._loop = asyncio.new_event_loop()
        self._close = weakref.finalize(self, close_loop, self._loop)

    def close(self) -> None:
        self._close()

    def read(self, verb: Verb, /, **values: object) -> Printout:
        run = self._call(verb.needs, _action(verb, values)).run
        return Printout(plain(run.result), run.parts)

    def order(self, verb: Verb, /, **values: object) -> Order:
        return Order(self._call(verb.needs, _action(verb, values)), self)

    def fetch(self, read: Callable[[Run], Awaitable[_Value]]) -> _Value:
        """Run an async function that reads the chain, and return its result."""
        found: list[_Value] = []

        async def keep(run: Run) -> None:
            found.append(await read(run))

        self._call(Needs(), keep)
        return found[0]

    def _call(self, needs: Needs, action: Action) -> Call:
        if self._loop.is_closed():
            raise Conflict("the connection is closed")
        checked = replace(needs, check="none") if self._is_verified else needs
        call = Call(self._loop, self.connection, self.output, checked, action)
        self._is_verified |= needs.check != "none"
        self.connection = replace(self.connection, chain_id=call.run.platform.chain_id)
        return call


def parse(verb: Verb, /, *arguments: object, **options: object) -> dict[str, Any]:
    """Parse Python arguments with a command's own CLI parser. The library and the CLI therefore
    accept the same values, such as amounts in dollars. `options` become the command's flags. The
    command's `cluster_id` parameter is not parsed here."""
    words, flags = [], {parameter.name: parameter.opts[0] for parameter in verb.own}
    for name, given in options.items():
        flag = flags.get(name, f"--{name.replace('_', '-')}")
        for value in given if isinstance(given, list | tuple) else [given]:
            if value is not None and value is not False:
                words.append(flag if value is True else f"{flag}={_text(value)}")
    parameters = [parameter for parameter in verb.own if parameter.name != "cluster_id"]
    command = click.Command(verb.name, params=parameters, add_help_option=False)
    with library_errors():
        return command.make_context(verb.name, [*words, "--", *map(_text, arguments)]).params


def _text(value: object) -> str:
    """Convert a value to command-line text. Raises Malformed for an inexact float amount."""
    if isinstance(value, float):
        parse_amount(abs(value), "amount")
    return str(getattr(value, "address", value))


def _action(verb: Verb, values: dict[str, Any]) -> Action:
    async def act(run: Run) -> None:
        if "cluster_id" in values:
            values["cluster_id"] = await find_cluster(run.platform, values["cluster_id"])
        await verb.call(run, **values)

    return act


async def find_cluster(platform: Platform, name: object) -> int:
    """Resolve an id or share symbol to a cluster id. Raises for an unknown or ambiguous symbol."""
    if isinstance(name, bool) or not isinstance(name, str | SupportsIndex):
        raise Malformed("cluster", name, "an id or a symbol")
    if not isinstance(name, str) or name.isdecimal():
        return int(name)
    at = await newest_block(platform)
    found = [
        cluster_id
        for cluster_id, cluster in (await at.by_id(range(1, at.cluster_count + 1))).items()
        if cluster.share and cluster.share.symbol.casefold() == name.casefold()
    ]
    if not found:
        raise NotFound(f"no cluster has the symbol {name!r}: clusters() lists all", value=name)
    if len(found) > 1:
        raise InvalidInput(f"the clusters {found} have the symbol {name!r}: use an id", value=name)
    return found[0]
