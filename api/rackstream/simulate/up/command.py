"""`rackstream up` (in a checkout `make up`): runs the whole system on this machine until Ctrl-C.

The first run sets the chain's clock a few hours back, and then catches up. A later run continues
from the previous one, even after a crash. The hours between two runs count as downtime.
"""

from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from rackstream.kit.cli.options import InputFile, SixDecimals
from rackstream.simulate.localnet.options import (
    is_any_given,
    market_price_option,
    requests_layout_option,
    requests_option,
    trace_layout_option,
    wholesale_option,
)

_SALE_OPTIONS = ("input_price", "output_price", "key_file")


@click.command()
@click.option(
    "--model-server",
    "model_servers",
    metavar="URL",
    multiple=True,
    help="Sell the models of this OpenAI-compatible server for test dollars. Can be repeated.",
)
@click.option(
    "--input-price",
    type=SixDecimals(),
    default="3",
    show_default=True,
    help="Dollars per million input tokens of these models.",
)
@click.option(
    "--output-price",
    type=SixDecimals(),
    default="15",
    show_default=True,
    help="Dollars per million output tokens of these models.",
)
@click.option(
    "--model-server-key",
    "key_file",
    type=InputFile(),
    help="File with the API key that these servers need.",
)
@click.option(
    "--trace",
    type=InputFile(),
    help="GPU telemetry to replay, in the format of `rackstream demo`. Default: a synthetic trace.",
)
@click.option(
    "--rpc-url",
    envvar="RPC_URL",
    help="A running local chain to use instead of anvil. Such a run cannot be continued.",
)
@click.option(
    "--database-url",
    envvar="DATABASE_URL",
    help="A PostgreSQL server to use instead of the embedded one. Such a run cannot be continued.",
)
@click.option(
    "--anvil-port",
    envvar="ANVIL_PORT",
    type=click.IntRange(1, 65_535),
    default=8545,
    show_default=True,
    help="Port of the chain's node.",
)
@click.option(
    "--reporter-port",
    envvar="REPORTER_PORT",
    type=click.IntRange(1, 65_532),
    default=8101,
    show_default=True,
    help="Port of the first reporter. The others use the next three.",
)
@click.option(
    "--gateway-port",
    envvar="GATEWAY_PORT",
    type=click.IntRange(1, 65_534),
    default=8201,
    show_default=True,
    help="Port of the gateway. The model's server uses the next one.",
)
@click.option(
    "--web-port",
    envvar="WEB_PORT",
    type=click.IntRange(1, 65_535),
    default=8500,
    show_default=True,
    help="Port of the web pages. The admission service uses the next one, if it is free.",
)
@requests_option
@trace_layout_option
@requests_layout_option
@market_price_option
@wholesale_option(unless="--trace or --price")
@click.option(
    "--out",
    "output",
    type=click.Path(file_okay=False, path_type=Path),
    default=Path("out/up"),
    show_default=True,
    help="Folder for logs and for the state that the next run continues.",
)
@click.option(
    "--deployments",
    type=click.Path(file_okay=False, path_type=Path),
    default=Path("deployments"),
    show_default=True,
    help="Folder of the deployment records.",
)
@click.option(
    "--fresh", "is_fresh", is_flag=True, help="Delete the last run's state and start a new one."
)
def cli(
    model_servers: tuple[str, ...],
    input_price: int,
    output_price: int,
    key_file: Path | None,
    output: Path,
    deployments: Path,
    **given: Any,
) -> None:
    """Run the whole system on this machine until Ctrl-C: chain, reporters, agents, keeper, gateway.

    The next run continues this one; --fresh starts a new one.
    """
    context = click.get_current_context()
    for option in context.command.params:
        if option.name in _SALE_OPTIONS and is_any_given(option.name) and not model_servers:
            raise click.UsageError(f"{option.opts[0]} needs --model-server")

    from rackstream.simulate.localnet.launcher import Launcher

    # The launcher imports the services' code while this process imports its own.
    launcher = context.with_resource(Launcher())

    from rich.console import Console

    from rackstream.domain.payments.prices import Price
    from rackstream.kit.cli.failures import reported
    from rackstream.kit.processes import stopped_by_signals
    from rackstream.simulate.localnet.workspace import Workspace
    from rackstream.simulate.up.local_stack import Options, run_local_stack
    from rackstream.simulate.up.own_cluster import find_sale

    options = Options(
        is_built_in=not is_any_given("trace", "price_usd6"),
        workspace=Workspace(output.resolve()),
        deployments=deployments.resolve(),
        **given,
    )
    try:
        with reported(), stopped_by_signals():
            price = Price(input_price, output_price)
            sale = find_sale(model_servers, price, key_file) if model_servers else None
            run_local_stack(replace(options, sale=sale), launcher, Console())
    except KeyboardInterrupt:
        click.echo("stopped; all processes have ended")


if __name__ == "__main__":
    cli()
