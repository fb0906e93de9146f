"""Options that `rackstream demo` and `rackstream up` share."""

from __future__ import annotations

import click

from rackstream.kit.cli.options import InputFile, SixDecimals
from rackstream.tables.options import layout_option

price_option = click.option(
    "--price",
    "price_usd6",
    default="5.875",
    show_default=True,
    type=SixDecimals(),
    help="Dollars that customers pay for a leased GPU-hour that was busy: by default the lease"
    " price of $2.35 at 40 per cent utilisation.",
)
"""Passes `price_usd6`, in 10⁻⁶ dollars."""

requests_option = click.option(
    "--requests",
    type=InputFile(),
    help="Requests to a language model that customers send and pay for: a table with"
    " times, input tokens and output tokens. Default: synthetic requests.",
)
"""Passes `requests`, a file or None."""

trace_layout_option = layout_option("time=NAME,value=NAME,gpu=NAME", "--trace-layout")
requests_layout_option = layout_option("time=NAME,input=NAME,output=NAME", "--requests-layout")
