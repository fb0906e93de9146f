"""Sign a cluster's prices for a model and write them to a gateway's fleet file."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import SixDecimals, UtcTime, Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the cluster's operator")
@cluster_option
@click.option("--model", required=True, help="The model's name for customers.")
@click.option(
    "--input", "input_", type=SixDecimals(), required=True, help="Dollars per million input tokens."
)
@click.option(
    "--output", type=SixDecimals(), required=True, help="Dollars per million output tokens."
)
@click.option(
    "--input-ceiling", type=SixDecimals(), help="The same at full load. Default: --input."
)
@click.option(
    "--output-ceiling", type=SixDecimals(), help="The same at full load. Default: --output."
)
@click.option(
    "--model-owner", type=Wallet(), help="Owner of the registered model, who gets its royalty."
)
@click.option("--until", type=UtcTime(), required=True, help="Expiry of the quote, in UTC.")
@click.option("--upstream", help="URL of an inference server with the model, to add to the file.")
@click.option("--upstream-model", help="The server's own name for the model. Default: --model.")
@click.option(
    "--slots",
    type=click.IntRange(1, 100_000),
    default=64,
    show_default=True,
    help="Requests that the server processes at once.",
)
@click.option(
    "--tokenizer",
    help="Tokenizer to verify the server's token counts. Only rackstream-ngram is known.",
)
@click.option(
    "--uuids",
    help="The server's GPUs, separated by commas or white space. It gets no requests while one of"
    " them is leased.",
)
@click.option(
    "--fleet",
    type=click.Path(dir_okay=False, path_type=Path),
    required=True,
    help="The gateway's fleet file. Created if it does not exist.",
)
def cli(
    account: str | None,
    cluster_id: int,
    model: str,
    input_: int,
    output: int,
    input_ceiling: int | None,
    output_ceiling: int | None,
    model_owner: str | None,
    until: int,
    upstream: str | None,
    upstream_model: str | None,
    slots: int,
    tokenizer: str | None,
    uuids: str | None,
    fleet: Path,
    deployments: Path | None,
) -> None:
    """Sign a cluster's prices for a model and write them to a gateway's fleet file.

    They replace the cluster's earlier prices for this model. With the load, a price rises from its
    base (--input, --output) to its ceiling.
    """
    from ape import chain

    from rackstream.domain.payments.prices import Price, Quote
    from rackstream.operations import quotes
    from rackstream.types import Address, ClusterId

    gpus = tuple((uuids or "").replace(",", " ").split())
    if gpus and upstream is None:
        raise click.UsageError("--uuids needs --upstream")
    system = open_record(deployments).system()
    quote = Quote(
        ClusterId(cluster_id),
        model,
        Price(input_, output),
        Price(
            input_ if input_ceiling is None else input_ceiling,
            output if output_ceiling is None else output_ceiling,
        ),
        int(chain.pending_timestamp),
        until,
        None if model_owner is None else Address(model_owner),
    )
    signed = quotes.sign(system, quote, signer(account))
    server = (
        None
        if upstream is None
        else quotes.Server(
            cluster_id, upstream, slots, {model: upstream_model or model}, tokenizer, gpus
        )
    )
    quotes.put(fleet, signed, server)
    click.echo(quotes.describe(signed))
