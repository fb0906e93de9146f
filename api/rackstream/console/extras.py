"""Prepares an `ape console`: the verbs, time travel on a running Anvil, and `Contract(address)`."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from ape import networks

from rackstream.console import local_network
from rackstream.console.investor_verbs import InvestorConsole


def ape_init_extras(**_: object) -> Mapping[str, Callable[..., object]]:
    """Called by ape when a console opens. Returns the names that the console defines."""
    if networks.active_provider is not None:
        local_network.prepare(None)
    return InvestorConsole().verbs()
