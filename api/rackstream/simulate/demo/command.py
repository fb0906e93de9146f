"""`rackstream demo` (in a checkout `make demo`): replays a GPU cluster's life on this machine.

It runs the real contracts and services: a chain, a database, four reporters, agents, a gateway and
a model's server. At the end it prints a one-screen summary, and writes a chart, the figures as JSON
and a full report to the folder `--out`. The exit status is 0 only if all accounting checks pass.
"""

import os
from pathlib import Path

import click

from rackstream.base.tables.layout import Layout
from rackstream.domain.formatting import exact_dollars
from rackstream.domain.types import UINT32_MAX
from rackstream.kit.cli.options import InputFile
from rackstream.simulate.localnet.options import (
    is_any_given,
    price_option,
    requests_layout_option,
    requests_option,
    trace_layout_option,
    wholesale_option,
)

DEFAULT_OUTPUT = Path("out/demo")

_SAVE_CPU = {
    # glibc reuses the services' large buffers. Getting them anew each hour costs page faults.
    "MALLOC_TRIM_THRESHOLD_": str(2**26),
    "MALLOC_MMAP_THRESHOLD_": str(2**25),
    # numpy starts no threads, which would spin while they wait for work.
    "OPENBLAS_NUM_THREADS": "1",
}


@click.command()
@click.option(
    "--trace",
    type=InputFile(),
    help="GPU telemetry: a table with times, utilisation and GPUs. Default: a synthetic trace.",
)
@click.option(
    "--epochs", type=click.IntRange(min=1), help="Replay only this many hours of the trace."
)
@requests_option
@trace_layout_option
@requests_layout_option
@click.option(
    "--requests-an-hour",
    "an_hour",
    type=click.IntRange(1, 10_000),
    default=50,
    show_default=True,
    help="Average number of requests per replayed hour, selected evenly from the file.",
)
@price_option
@click.option(
    "--market/--no-market",
    "has_market",
    default=True,
    show_default=True,
    help="Lease GPUs, sell shares and borrow against shares through the market's contracts. Lessees"
    " prepay 40 per cent of --price for each GPU-hour, busy or not; outages are refunded.",
)
@wholesale_option(unless="--trace, --price, --market or --no-market")
@click.option(
    "--out",
    "output",
    type=click.Path(file_okay=False, path_type=Path),
    default=DEFAULT_OUTPUT,
    show_default=True,
    help="Folder for logs, chart, summary and report.",
)
@click.option("--full", "is_full", is_flag=True, help="Print every table of the report too.")
def cli(
    trace: Path | None,
    epochs: int | None,
    requests: Path | None,
    trace_layout: Layout,
    requests_layout: Layout,
    an_hour: int,
    price_usd6: int,
    has_market: bool,
    has_wholesale: bool | None,
    output: Path,
    is_full: bool,
) -> None:
    """Tokenise a GPU cluster, measure it, sell its inference and stream income to its holders."""
    context = click.get_current_context()
    if has_wholesale is None:
        has_wholesale = not is_any_given("trace", "price_usd6", "has_market")
    rent_usd6 = price_usd6 * 40 // 100 if has_market else None
    if rent_usd6 is not None and not 1 <= rent_usd6 <= UINT32_MAX:
        raise click.BadParameter(
            f"this price gives a rent of {exact_dollars(rent_usd6)} per GPU-hour, which must be"
            f" {exact_dollars(1)} to {exact_dollars(UINT32_MAX)}",
            param_hint="--price",
        )

    from rackstream.simulate.localnet.launcher import Launcher

    for name, value in _SAVE_CPU.items():
        os.environ.setdefault(name, value)
    # The launcher imports the services' code while this process imports its own.
    launcher = context.with_resource(Launcher())

    from rackstream.simulate.demo.run import DemoOptions, run

    options = DemoOptions(
        trace=trace,
        requests=requests,
        epochs=epochs,
        an_hour=an_hour,
        price_usd6=price_usd6,
        rent_usd6=rent_usd6,
        has_wholesale=has_wholesale,
        trace_layout=trace_layout,
        requests_layout=requests_layout,
    )
    raise SystemExit(run(options, launcher, output, is_full=is_full))


if __name__ == "__main__":
    cli()
