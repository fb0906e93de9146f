"""Prepares an `ape console`: the verbs, Ctrl-C, time travel, and `Contract(address)`."""

import gc
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

import click


def ape_init_extras(**_: object) -> Mapping[str, Callable[..., object]]:
    """Called by ape when a console opens. Returns the names that the console defines."""
    return console_verbs(None)


def console_verbs(
    deployments: Path | None, account: str | None = None
) -> Mapping[str, Callable[..., object]]:
    """Prepare the connected chain. `deployments` is the record's folder, if not the default."""
    # The imports create objects that live until the end. Searching them for cycles only takes time.
    gc.disable()
    try:
        from ape import networks

        from rackstream.console import local_network
        from rackstream.console.investor_verbs import InvestorConsole
        from rackstream.console.one_line_errors import take_over_ctrl_c

        if networks.active_provider is not None:
            if _opens_prompt():
                local_network.shield_own_anvil()
                take_over_ctrl_c()
            local_network.prepare(deployments)
        return InvestorConsole(deployments, account=account).verbs()
    finally:
        gc.freeze()
        gc.enable()


def _opens_prompt() -> bool:
    """Whether the running command is a console that a person types into. IPython cannot tell yet,
    because it has not started."""
    command = click.get_current_context(silent=True)
    if command is None or "code" not in command.params:
        return False
    return not command.params["code"] and sys.stdin.isatty()
