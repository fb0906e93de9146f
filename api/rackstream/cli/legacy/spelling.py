"""Declares legacy commands (aliases), which call the commands that replaced them.

Legacy commands connect through ape and ignore profiles. Without `--network`, they use the local
chain that runs for the folder, or else a temporary one. A legacy command asks for confirmation only
if it has a `--yes` option.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from copy import copy
from functools import partial
from typing import TYPE_CHECKING, Any

import click
from ape.cli import ConnectedProviderCommand

from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.nouns import Action, PlainCommand, Verb
from rackstream.kit.cli.options import Function

if TYPE_CHECKING:
    from rackstream.chain.signer import AccountSigner


class NetworkCommand(PlainCommand, ConnectedProviderCommand):
    """A command that takes ape's `--network` option, which defaults to a temporary local chain."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        from rackstream.chain.networks import require_http
        from rackstream.kit.cli.failures import reported

        with reported():
            # For a WebSocket URL, ape would silently choose a public node for HTTP.
            for option, value in zip(["", *args], args, strict=False):
                if "://" in value and "--network" in (option, value.partition("=")[0]):
                    scheme, _, rest = value.partition("://")
                    require_http(f"{re.split('[:=]', scheme)[-1]}://{rest}")
        return super().parse_args(ctx, args)

    def invoke(self, ctx: click.Context) -> Any:
        from rackstream.deployment.anvil_installation import AnvilMissing, ensure_anvil

        provider = ctx.params.get("network")
        if provider is None or provider.name == "foundry":
            say = partial(click.echo, err=True)
            try:
                ensure_anvil(say)
            except AnvilMissing as error:
                # Ape needs no Anvil if its settings name a node that is running.
                say(error.message)
            _choose_free_port()
        return super().invoke(ctx)

    @staticmethod
    def find_signer(alias: str) -> AccountSigner:
        """Resolve an alias with ape, for options of the type `Wallet`."""
        from rackstream.library import ape_bridge

        return ape_bridge.find_signer(alias)


def _choose_free_port() -> None:
    """For the host "auto", ape draws a port among those of outgoing connections, and gives up if
    that is taken."""
    from ape import config

    from rackstream.kit.processes import free_ports

    foundry: Any = config.get_config("foundry")
    if foundry.host == "auto":
        foundry.host = f"http://127.0.0.1:{free_ports(1)[0]}"


def old(name: str, *, signer: str | None = None) -> Callable[[Action], click.Command]:
    """Declare a legacy command with its own options. Its body should use `Verb.call`."""

    def declare(action: Action) -> click.Command:
        parameters = list(reversed(getattr(action, "__click_params__", [])))
        return _command(name, action, parameters, Needs(signer), action.__doc__)

    return declare


def same(
    name: str, verb: Verb[...], *, asks: bool = False, flags: Mapping[str, str] | None = None
) -> click.Command:
    """Create a legacy command that runs `verb`. The options are the same, but positional arguments
    become options too: `CLUSTER` becomes `--cluster`, and `flags` names the others."""
    spelled = {"cluster_id": "--cluster", **(flags or {})}
    parameters = [
        _as_option(part, spelled.get(str(part.name)))
        if isinstance(part, click.Argument)
        else copy(part)
        for part in verb.own
    ]
    if asks:
        parameters.append(click.Option(["--yes"], is_flag=True, help=_YES_HELP))
    return _command(name, verb.action, parameters, verb.needs, verb.help)


_YES_HELP = "Do not ask for confirmation."


def yes_option(function: Function) -> Function:
    """Add `--yes`, which skips the confirmation. Its value is not passed to `function`."""
    return click.option("--yes", is_flag=True, help=_YES_HELP)(function)


def chosen_action(
    actions: Mapping[str, tuple[Sequence[str], Sequence[str]]], options: Mapping[str, object]
) -> str:
    """Return the action that the user chose with an option. `actions` maps each action to its
    required options and its optional ones. A missing or extra option is a usage error."""
    flags = {name: f"--{name.replace('_', '-')}" for name in options}
    given = [name for name, value in options.items() if value is not None and value is not False]
    action = next((name for name in actions if name in given), None)
    if action is None:
        raise click.UsageError(f"give one of {', '.join(flags[name] for name in actions)}")
    required, allowed = actions[action]
    if others := [flags[name] for name in given if name not in (action, *required, *allowed)]:
        raise click.UsageError(f"{flags[action]} cannot be combined with {others[0]}")
    if missing := [flags[name] for name in required if name not in given]:
        raise click.UsageError(f"{flags[action]} requires {' and '.join(missing)}")
    return action


def run_with_ape(
    action: Action,
    needs: Needs,
    /,
    deployments: str | None,
    account: str | None = None,
    yes: bool = True,
    **options: Any,
) -> None:
    from rackstream.kit.cli.failures import reported
    from rackstream.kit.cli.run import Mode, start
    from rackstream.kit.cli.symbols import call_with_ids
    from rackstream.library.ape_bridge import ape_connection, join_running_chain

    with reported() as report:
        if not needs.writes_new_record and (running := join_running_chain(deployments)):
            click.echo(running.announcement(), err=True)
            deployments = str(running.records)
        connection = ape_connection(deployments, account)
        report.complete = connection.complete_hints
        start(connection, Mode(yes=yes), needs, partial(call_with_ids, action, options))


def _as_option(argument: click.Argument, flag: str | None) -> click.Option:
    name = str(argument.name)
    return click.Option(
        [flag or f"--{name.replace('_', '-')}", name],
        type=argument.type,
        required=argument.required,
        multiple=argument.nargs == -1,
        default=argument.default,
    )


def _command(
    name: str, action: Action, parameters: list[click.Parameter], needs: Needs, text: str | None
) -> click.Command:
    def callback(**options: Any) -> None:
        run_with_ape(action, needs, **options)

    shared = [
        click.Option(
            ["--deployments"],
            metavar="FOLDER|URL",
            envvar="RACKSTREAM_DEPLOYMENTS_DIR",
            help="Folder of the deployment records, or the https URL of a published record"
            " (default: deployments/).",
        )
    ]
    if needs.signer is not None:
        help_text = f"Signs: {needs.signer}. Default on a local chain: TEST::0."
        shared.insert(0, click.Option(["--account"], metavar="ALIAS", help=help_text))
    command: click.Command = NetworkCommand(  # type: ignore[no-untyped-call]
        name, params=[*parameters, *shared], callback=callback, help=text
    )
    return command
