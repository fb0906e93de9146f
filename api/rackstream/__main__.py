"""The command `rackstream`: one name a command, each imported only when it is called."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from importlib import import_module
from importlib.util import find_spec
from typing import Final, NamedTuple

from rackstream.proxies import exempt_loopback
from rackstream.version import VERSION


class _Command(NamedTuple):
    module: str
    function: str
    """`main`, or `cli` for a command of click."""

    extra: str | None
    """What `pip install rackstream[…]` needs for it; None if the plain install has it."""
    summary: str


_COMMANDS: Final = {
    "client": _Command("client.__main__", "main", None, "pay for inference: deposit, ask, keys"),
    "mcp": _Command("mcp.__main__", "main", "mcp", "let an AI assistant buy inference (MCP)"),
    "agent": _Command("agent.__main__", "main", None, "sample this node's GPUs for the reporters"),
    "access": _Command(
        "access.__main__", "main", None, "open this node to the lessees of its GPUs"
    ),
    "oracle": _Command("oracle.__main__", "main", "server", "run a reporter, or check its set-up"),
    "gateway": _Command("gateway.__main__", "main", "server", "sell inference, or check a gateway"),
    "keeper": _Command("keeper.__main__", "main", "server", "distribute clusters' income when due"),
    "web": _Command("web.__main__", "main", "server", "show clusters and portfolios in a browser"),
    "statement": _Command("statement.__main__", "main", None, "a holder's income in a year"),
    "audit": _Command("audit.__main__", "main", None, "check every report, dollar and receipt"),
    "ngram": _Command("ngram.__main__", "main", "server", "serve a small language model, no GPU"),
    "demo": _Command("demo.command", "cli", "demo", "tokenise, measure and pay a cluster, locally"),
    "scenario": _Command(
        "scenario.command", "cli", "demo", "years of shares and loans in a minute, locally"
    ),
    "up": _Command("localnet.command", "cli", "demo", "keep a whole local system running"),
    "run": _Command("operations.run", "cli", "operations", "issue, invest, operate: `run --help`"),
    "console": _Command("operations.console.shell", "cli", "operations", "the investors' console"),
}


_PACKAGES: Final[Mapping[str | None, Sequence[str]]] = {
    "mcp": ("mcp",),
    "server": ("fastapi",),
    "operations": ("ape",),
    "demo": ("ape", "fastapi", "matplotlib"),
}
"""By extra, packages that show whether it is installed."""


def main(arguments: Sequence[str] | None = None) -> int | str | None:
    """Run the named command; its exit status."""
    name, *rest = (sys.argv[1:] if arguments is None else arguments) or ["--help"]
    if name in ("-h", "--help", "help"):
        print(_help())
        return 0
    if name in ("-V", "--version"):
        print(f"rackstream {VERSION}")
        return 0
    command = _COMMANDS.get(name)
    if command is None:
        print(f"rackstream: no command {name!r}; `rackstream --help` lists them", file=sys.stderr)
        return 2
    program = f"rackstream {name}"
    missing = [one for one in _PACKAGES.get(command.extra, ()) if find_spec(one) is None]
    if missing:
        print(
            f"{program} needs the package {missing[0]}: {_remedy(missing[0], command.extra)}",
            file=sys.stderr,
        )
        return 2
    exempt_loopback()
    function = getattr(import_module(f"rackstream.{command.module}"), command.function)
    sys.argv = [program, *rest]
    status: int | str | None = (
        function(prog_name=program) if command.function == "cli" else function()
    )
    return status


def _remedy(package: str, extra: str | None) -> str:
    if package == "ape" and sys.version_info >= (3, 13):
        return "pip installs it on Python 3.11 and 3.12 only; a checkout has it on 3.13 too"
    return f"pip install 'rackstream[{extra}]'"


def _help() -> str:
    width = max(map(len, _COMMANDS))
    return "\n".join(
        [
            "usage: rackstream COMMAND [--help] …",
            "",
            "Income-bearing shares of GPU clusters, paid by the second.",
            "",
            *(f"  {name:{width}}  {command.summary}" for name, command in _COMMANDS.items()),
            "",
            "  --version, --help",
        ]
    )


if __name__ == "__main__":
    sys.exit(main())
