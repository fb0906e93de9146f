"""`rackstream local`: keeps `rackstream.local` running, with the user's cluster, until Ctrl-C."""

import os
import shlex
import time
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from rackstream.chain.record.local_urls import USUAL_FOLDER
from rackstream.domain.errors import ConfigurationError
from rackstream.kit.cli.nouns import PlainCommand
from rackstream.kit.cli.options import InputFile

if TYPE_CHECKING:
    from rackstream.simulate.local.client import Gateway, LocalPlatform

_DEFAULTS = {"name": "My rack", "symbol": "MINE", "gpus": 8, "model": "H100"}
_EXAMPLE = "MINE is an example with rough costs. For your own: rackstream cluster template"
_COSTS_FIRST = (
    "Running costs are paid first, from the next full hour. A few answers do not\n"
    "cover them, so holders then get nothing. A cluster file can set the costs to 0."
)
_CHECK_SECONDS = 5


def _holders(
    _: click.Context, __: click.Parameter, texts: tuple[str, ...]
) -> dict[str, str] | None:
    holders = {}
    for text in texts:
        account, equals, shares = text.partition("=")
        if not equals or account in holders:
            raise click.BadParameter(
                f"{text!r}: give each account once, as ACCOUNT=SHARES, such as TEST::1=500"
            )
        holders[account] = shares
    return holders or None


@click.command(cls=PlainCommand)
@click.argument("file", type=InputFile(), required=False)
@click.option("--name", help="The share's name. Default: My rack.")
@click.option("--symbol", help="Default: MINE. The GPUs are named MINE-0, MINE-1 and so on.")
@click.option("--gpus", "--count", "gpus", type=int, help="The number of GPUs. Default: 8.")
@click.option(
    "--model", "--gpu", "model", help="The GPU model, used to estimate costs. Default: H100."
)
@click.option(
    "--holder",
    "holders",
    metavar="ACCOUNT=SHARES",
    multiple=True,
    callback=_holders,
    help="Repeatable. Default: TEST::0 gets all shares.",
)
@click.option(
    "--folder",
    type=click.Path(file_okay=False, path_type=Path),
    default=USUAL_FOLDER,
    show_default=True,
    help="The folder that stores the chain, so that the next start can resume it.",
)
@click.option(
    "--port",
    type=int,
    default=8600,
    show_default=True,
    help="Port for readings. Reporter and chain use the next two, then pages and gateway if free.",
)
@click.option(
    "--start",
    metavar="DATE",
    help="The day on which a new chain begins, in UTC, such as 2027-01-01. Default: now.",
)
@click.option("--rpc-url", "node", metavar="URL", help="A running Anvil, instead of a new one.")
@click.option(
    "--deployments",
    type=click.Path(file_okay=False, path_type=Path),
    help="The folder of that Anvil's deployment record. Default: deployments/.",
)
@click.option("--pages", is_flag=True, help="Also serve the web pages.")
@click.option("--gateway", is_flag=True, help="Also sell the cluster's inference.")
@click.option("--model-server", metavar="URL", help="Sell this server's models, not a toy model.")
def cli(
    folder: Path,
    port: int,
    start: str | None,
    node: str | None,
    deployments: Path | None,
    pages: bool,
    gateway: bool,
    model_server: str | None,
    **cluster: Any,
) -> None:
    """Run your own cluster on a local chain, with one reporter, until Ctrl-C.

    FILE is a cluster file, as `rackstream cluster template` prints it. A post to the URL for
    readings moves the clock to the end of its period.
    """
    from rackstream.kit.processes import stopped_by_signals
    from rackstream.simulate.local.client import has_failed_to_save
    from rackstream.simulate.local.starting import local

    given = {name: value for name, value in cluster.items() if value is not None}
    if "file" in given:
        _check_file(given)
    click.echo("starting a chain and a reporter", err=True)
    platform = None
    try:
        with (
            stopped_by_signals(),
            local(
                folder, node=node, deployments=deployments, port=port, quiet=True, start=start
            ) as platform,
        ):
            cluster_id = _open_cluster(platform, given)
            started = None
            if gateway or model_server:
                started = platform.start_gateway(cluster_id, model_server, resume=True)
                click.echo(f"API key for {', '.join(started.models)}: {started.api_key}")
            if pages:
                platform.start_pages()
            holder = next(iter(given.get("holders", ["TEST::0"])))
            _announce(platform, folder, cluster_id, holder=holder, gateway=started)
            while True:
                time.sleep(_CHECK_SECONDS)
                platform.check()
    except KeyboardInterrupt:
        click.echo("stopped; all processes have ended")
    if platform is not None and has_failed_to_save(platform):
        raise click.ClickException(f"the last save failed, so {folder} has an earlier state")


def _check_file(given: dict[str, Any]) -> None:
    """Refuse a bad cluster file before anything starts. Raises InvalidInput."""
    from rackstream.library.creation.draft import ClusterDraft

    draft = ClusterDraft(
        file=given["file"],
        name=given.get("name"),
        symbol=given.get("symbol"),
        gpus=given.get("gpus"),
        model=given.get("model"),
        spec={},
        holders={},
        agent=None,
    )
    draft.read()


def _open_cluster(platform: LocalPlatform, given: dict[str, Any]) -> int:
    """Create the cluster, unless a resumed chain has one and the user has described none."""
    from rackstream.library.shortcuts.hours import AGENT

    live = [cluster for cluster in platform.clusters() if cluster.status == "live"]
    if live and not given:
        click.echo("\n".join(f"Cluster {cluster}" for cluster in live))
        return live[0].id
    described = given if "file" in given else _DEFAULTS | given
    order = platform.create_cluster(**described, agent=AGENT)
    warnings = order.warnings  # Unread warnings would be logged.
    for line in warnings if given else [_EXAMPLE]:
        click.echo(line, err=True)
    outcome = order.send()
    click.echo(outcome)
    return int(outcome.details["clusterId"])


def _announce(
    platform: LocalPlatform, folder: Path, cluster_id: int, *, holder: str, gateway: Gateway | None
) -> None:
    if gateway:
        _show_prices(gateway)
    click.echo(f"\n{platform}\n\nIn a second terminal:")
    if gateway:
        click.echo(f"  {gateway.example}")
    elif readings := platform.urls.get("readings"):
        click.echo(f"""  curl {readings} -d '{{"uptime": 0.99, "utilisation": 0.8}}'""")
    if not _is_found(platform.deployments):
        records = shlex.quote(str(platform.deployments))
        url = platform.urls["chain"]
        variables = f"RACKSTREAM_RPC_URL={url} RACKSTREAM_DEPLOYMENTS_DIR={records}"
        click.echo(f"  export {variables}  # for other commands")
    click.echo(f"  cd {shlex.quote(str(folder))} && ape console")
    click.echo("In that console:")
    if not gateway:
        click.echo(f"  uptime({cluster_id})\n  pay({cluster_id}, 1000, yes=True)")
    click.echo(f"  distribute({cluster_id}, yes=True)")
    wait = "seconds=1800" if gateway else "days=2"
    click.echo(f"  advance({wait})\n  claim({holder!r})")
    click.echo("\nThe chain's clock keeps running. An hour without readings counts as downtime.")
    if gateway and _has_running_costs(platform, cluster_id):
        click.echo(_COSTS_FIRST)
    click.echo("everything is running; Ctrl-C stops it")


def _has_running_costs(platform: LocalPlatform, cluster_id: int) -> bool:
    spec = platform.cluster(cluster_id).specification
    return bool(spec.tariff_usd6_per_kwh or spec.contracted_rate_usd6_per_gpu_hour)


def _show_prices(gateway: Gateway) -> None:
    from rackstream.domain.formatting import one_line, price
    from rackstream.sell.fleet.fleet_file import read_quotes

    click.echo(f"Prices for a million tokens, from {os.path.relpath(gateway.fleet)}:")
    for quote in (signed.quote for signed in read_quotes(gateway.fleet)):
        prices = f"{price(quote.floor.input)} in, {price(quote.floor.output)} out"
        royalty = f", with a royalty for {quote.model_owner}" if quote.model_owner else ""
        click.echo(f"  {one_line(quote.model)}: {prices}{royalty}")


def _is_found(records: Path) -> bool:
    """Whether commands in the current folder choose this chain by themselves."""
    from rackstream.kit.cli.connection import running_instead

    variables = (os.environ.get(f"RACKSTREAM_{name}") for name in ("RPC_URL", "DEPLOYMENTS_DIR"))
    with suppress(ConfigurationError):
        running = running_instead(*variables)
        return running is not None and running.records.resolve() == records.resolve()
    return False
