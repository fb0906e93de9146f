"""The imports of a deploy script for ape. Copies of `scripts/deploy.py` may rely on them."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps

import click

from rackstream.cli.legacy.spelling import NetworkCommand
from rackstream.errors import InvalidInput
from rackstream.features.platform.deploy_command import deploy_options
from rackstream.option_names import spelled_as

REHEARSAL = (
    "Rehearsal on a temporary chain, which ends with this command; nothing is recorded. For a"
    " chain that stays, start `anvil` and add --network ethereum:local:http://127.0.0.1:8545"
)


def deploy_script(function: Callable[..., None]) -> click.Command:
    """Make a command with the options of `ape run deploy`."""

    @wraps(function)
    def script(**options: object) -> None:
        try:
            with spelled_as("flags"):
                function(**options)
        except InvalidInput as error:
            # Unwrap click's usage error, which names the flags and exits with status 2.
            if isinstance(error.__cause__, click.UsageError):
                raise error.__cause__ from None
            raise

    decorated: Callable[..., None] = script
    account = "The deployer. Default on a local chain: TEST::0."
    folder = "Folder of the deployment records (default: deployments/)."
    for decorate in (
        click.option(
            "--deployments", metavar="FOLDER", envvar="RACKSTREAM_DEPLOYMENTS_DIR", help=folder
        ),
        deploy_options,
        click.option("--account", metavar="ALIAS", help=account),
    ):
        decorated = decorate(decorated)
    return click.command("deploy", cls=NetworkCommand)(decorated)
