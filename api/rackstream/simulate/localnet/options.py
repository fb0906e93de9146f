"""Defines the options that `rackstream demo` and `rackstream up` have in common."""

from collections.abc import Callable
from typing import Any

import click
from click.core import ParameterSource

from rackstream.base.tables.options import layout_option
from rackstream.kit.cli.options import InputFile, SixDecimals


def _price_option(default: str, about: str) -> Callable[[Any], Any]:
    """Create the `--price` option. The command receives it as `price_usd6`."""
    text = f"Dollars that customers pay for a leased GPU-hour that was busy{about}."
    return click.option(
        "--price", "price_usd6", default=default, show_default=True, type=SixDecimals(), help=text
    )


def wholesale_option(unless: str) -> Callable[[Any], Any]:
    """Create the `--wholesale` option. The command receives `has_wholesale`, by default None."""
    return click.option(
        "--wholesale/--no-wholesale",
        "has_wholesale",
        default=None,
        help="Lease only a few GPUs, and sell the others' tokens to a wholesale customer. Default:"
        f" on, unless {unless} is given.",
    )


def is_any_given(*names: str) -> bool:
    """Whether the user has set any of these parameters of the running command."""
    context = click.get_current_context()
    return any(context.get_parameter_source(name) is not ParameterSource.DEFAULT for name in names)


price_option = _price_option(
    "5.875", ": by default the lease price of $2.35 at 40 per cent utilisation"
)
market_price_option = _price_option("2.35", "")

requests_option = click.option(
    "--requests",
    type=InputFile(),
    help="Requests to a language model that customers send and pay for: a table with"
    " times, input tokens and output tokens. Default: synthetic requests.",
)

trace_layout_option = layout_option("time=NAME,value=NAME,gpu=NAME", "--trace-layout")
requests_layout_option = layout_option("time=NAME,input=NAME,output=NAME", "--requests-layout")
