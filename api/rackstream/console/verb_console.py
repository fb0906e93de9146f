"""Turns methods into the console's verbs, and connects them to the chain.

A verb prints its result. It also returns the result as plain data (`results.py`). On an
expected error, a verb prints a message without a traceback, and returns None. The chain may be
reset while the console is open, so each verb first checks the deployment record against it.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing, suppress
from functools import wraps
from pathlib import Path
from typing import Any, Final, ParamSpec

import click
from rich.console import Console

from rackstream.chain.record.verification import OtherLocalChain
from rackstream.console import local_network
from rackstream.console.results import is_at_terminal, result_of
from rackstream.console.wallets import account_of, address_of, default_account
from rackstream.errors import UnknownCluster
from rackstream.kit.cli.failures import describe_error
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.options import Function
from rackstream.kit.cli.run import ask_to_sign
from rackstream.kit.cli.tables import standard_output
from rackstream.library import values
from rackstream.library.ape_bridge import ape_connection
from rackstream.library.orders import NewTerms, Order
from rackstream.library.platform_client import PlatformClient
from rackstream.library.results import Printout
from rackstream.library.runner import Runner
from rackstream.library.values import ClusterName
from rackstream.option_names import spelled_as

_Options = ParamSpec("_Options")

EXAMPLES: dict[str, str] = {}
"""Maps each verb's name to an example call. `help()` lists the verbs in this order."""

_ALWAYS_ASK: Final = (
    "buy",
    "sell",
    "subscribe",
    "lend",
    "borrow",
    "repay",
    "rent",
    "pay",
    "transfer",
)
"""Verbs that ask for confirmation even in a script. The others ask only at a terminal."""


def declare_verb(example: str) -> Callable[[Function], Function]:
    """Expose a method in the console. It inherits a missing docstring from `PlatformClient`."""

    def declare(method: Function) -> Function:
        EXAMPLES[method.__name__] = example
        method.__doc__ = method.__doc__ or getattr(PlatformClient, method.__name__).__doc__
        return method

    return declare


def reading_verb(example: str) -> Callable[..., object]:
    """Wrap the read-only `PlatformClient` method that `example` calls as a console verb."""
    function = getattr(PlatformClient, example.partition("(")[0])

    @wraps(function)
    def read(self: VerbConsole, *arguments: object, **options: object) -> object:
        return function(self._reading(), *arguments, **options)

    return declare_verb(example)(read)


class VerbConsole:
    """The base of a console with verbs. `account` signs, unless a call passes `who`."""

    def __init__(
        self,
        directory: Path | str | None = None,
        output: Console | None = None,
        account: object = None,
    ) -> None:
        self._directory = directory
        self._output = output or standard_output()
        self._account = account
        self._opened = ExitStack()

    def verbs(self) -> Mapping[str, Callable[..., object]]:
        """Return the console's functions by name."""
        return {name: self._as_verb(getattr(self, name)) for name in EXAMPLES}

    def _or_me(self, who: object) -> object:
        return (self._account or default_account()) if who is None else who

    def _address(self, who: object) -> str:
        return address_of(self._or_me(who))

    def _runner(self, account: Any = None) -> Runner:
        connection = ape_connection(self._directory, account)
        return self._opened.enter_context(closing(Runner(connection, self._output)))

    def _reading(self) -> PlatformClient:
        return PlatformClient(self._runner())

    def _signing(self, who: object) -> PlatformClient:
        return PlatformClient(self._runner(account_of(self._or_me(who))))

    def _order(
        self, who: object, verb: Verb[_Options], /, *values: _Options.args, **named: _Options.kwargs
    ) -> Order:
        return self._runner(account_of(self._or_me(who))).order(verb, *values, **named)

    def _id(self, cluster: ClusterName) -> int:
        return self._runner().cluster_id(cluster)

    def _as_verb(self, method: Callable[..., Any]) -> Callable[..., object]:
        """Wrap a method as a verb, which sends orders, returns plain data, and prints errors."""
        parameters = inspect.signature(method).parameters
        has_own_yes = "yes" in parameters
        aliases = values.cluster_alias(parameters)

        @wraps(method)
        def verb(*arguments: object, **options: object) -> object:
            yes = has_own_yes or options.pop("yes", False)
            options = {aliases.get(name, name): value for name, value in options.items()}
            try:
                with self._opened, spelled_as("keywords"):
                    found = method(*arguments, **options)
                    if isinstance(found, Order):
                        may_ask = method.__name__ in _ALWAYS_ASK or is_at_terminal()
                        found = send_order(found, asks=may_ask and not yes)
                    printout = getattr(found, "printout", found)
                    return result_of(printout) if isinstance(printout, Printout) else found
            except UnknownCluster as error:
                self._print(f"{error.message}: clusters() lists all clusters", "red")
            except OtherLocalChain as error:
                self._print(local_network.how_to_connect(self._directory) or error.message, "red")
            except click.Abort:
                self._print("Nothing more was sent.", "red")
            except click.ClickException as error:
                self._print(error.format_message(), "red")
            except Exception as error:
                if (message := describe_error(error)) is None:
                    raise
                self._print(message, "red")
            return None

        return verb

    def _print(self, text: str, style: str | None = None) -> None:
        # Without markup, because the text can contain user input.
        self._output.print(text, style=style, markup=False, highlight=False, soft_wrap=True)


def send_order(order: Order, *, asks: bool) -> Printout:
    """Send an order whose terms were already printed. If `asks` is true, ask the user first."""
    while True:
        if asks and order.transactions:
            ask_to_sign()
        with suppress(NewTerms):
            outcome = order.send()
            details = {**outcome.details, "transactions": list(outcome.transactions)}
            return Printout(details, outcome.messages)
