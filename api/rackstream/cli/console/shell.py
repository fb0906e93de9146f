"""`rackstream console`: ape's console with this project's verbs."""

from __future__ import annotations

import click
from ape.cli import verbosity_option

from rackstream.cli.legacy.spelling import NetworkCommand
from rackstream.deployment import ape_project


class _ConsoleCommand(NetworkCommand):
    def make_context(self, *arguments: object, **options: object) -> click.Context:
        # Must come before click parses --network.
        ape_project.configure()
        return super().make_context(*arguments, **options)  # type: ignore[arg-type]


@click.command(
    cls=_ConsoleCommand,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110},
)
@verbosity_option()
@click.option("-c", "--code", help="Run this code and exit; \\n separates lines.")
def cli(code: str | None) -> None:
    """Open a Python console with verbs for clusters, income and shares. `help()` lists them.

    For the chain of `rackstream up`: --network ethereum:local:http://127.0.0.1:8545
    """
    from ape_console._cli import console

    from rackstream.cli.console.investor_verbs import InvestorConsole

    lines = code.replace("\\n", "\n").splitlines() if code else None
    console(extra_locals=dict(InvestorConsole().verbs()), code=lines)
