"""The investors' verbs for `ape console`."""

from __future__ import annotations

from collections.abc import Callable, Mapping


def ape_init_extras(**_: object) -> Mapping[str, Callable[..., object]]:
    """Called by ape when a console opens: the names that it defines."""
    from rackstream.console.investor_verbs import InvestorConsole

    return InvestorConsole().verbs()
