"""Show where the dollars of one paid request are now."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.operations.command_line import command, open_record


@command
@click.option(
    "--receipt",
    "receipt_id",
    metavar="ID",
    help="The request's Receipt-Id, from its answer's header.",
)
@click.option(
    "--gateway", "url", metavar="URL", help="The gateway, such as https://gateway.example."
)
@click.option(
    "--file",
    "path",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="A saved answer of the gateway's GET /v1/receipts/ID instead.",
)
@click.option("--json", "as_json", is_flag=True, help="Print JSON, with amounts as fractions.")
def cli(
    receipt_id: str | None,
    url: str | None,
    path: Path | None,
    as_json: bool,
    deployments: Path | None,
) -> None:
    """Show where the dollars of one paid request are now.

    The gateway is not trusted: its signature and proof are checked, everything else is read from
    the chain.
    """
    import json

    from rackstream.cli.console import payment_trace
    from rackstream.kit.cli.tables import standard_output

    if path is not None and receipt_id is None and url is None:
        proven = payment_trace.read(path)
    elif path is None and receipt_id is not None and url is not None:
        proven = payment_trace.fetch(url, receipt_id)
    else:
        raise click.UsageError("either --receipt and --gateway are required, or --file")
    trace = payment_trace.follow(open_record(deployments), proven)
    if as_json:
        click.echo(json.dumps(trace.to_json(), indent=2))
        return
    output = standard_output()
    for table in payment_trace.tables(trace):
        output.print(table)
