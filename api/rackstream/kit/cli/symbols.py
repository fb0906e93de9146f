"""Lets every command take the symbol of a cluster in place of its id."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from rackstream.chain.contracts.symbols import ClusterNames
from rackstream.kit.cli.options import Digits, Symbol
from rackstream.kit.cli.run import Run


async def call_with_ids(
    action: Callable[..., Awaitable[None]], options: Mapping[str, Any], run: Run
) -> None:
    """Call a command's function, with each cluster among its options as an id."""

    async def resolved(value: object) -> object:
        if isinstance(value, Symbol | Digits):
            names = ClusterNames(run.platform.registry, "`rackstream cluster list`")
            return await names.find(str(value))
        if type(value) is tuple:  # a repeatable option
            return tuple([await resolved(part) for part in value])
        return value

    await action(run, **{name: await resolved(value) for name, value in options.items()})
