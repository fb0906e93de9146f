"""Register a cluster with its share and open its funding."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import InputFile, Wallet
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the registrar")
@click.option(
    "--file",
    "path",
    type=InputFile(),
    help="Description of the cluster, in JSON or TOML.",
)
@click.option(
    "--set",
    "changes",
    multiple=True,
    metavar="FIELD=VALUE",
    help="Set or replace a field of the file. Repeatable.",
)
@click.option("--issuer", type=Wallet(), help="Issuer of the shares. Default: the file's issuer.")
@click.option(
    "--reporter",
    metavar="URL",
    help="URL of a reporter, which gets the file's GPU manifest and passes it on.",
)
def cli(
    account: str | None,
    path: Path | None,
    changes: tuple[str, ...],
    issuer: str | None,
    reporter: str | None,
    deployments: Path | None,
) -> None:
    """Register a cluster with its share and open its funding.

    The file is described in docs/cluster.md. A cluster that was registered with the same
    specification and issuer is taken up again where it was left.
    """
    from rackstream.errors import host_of
    from rackstream.features.clusters import cluster_file, gpu_manifests
    from rackstream.operations.clusters import register_cluster
    from rackstream.operations.command_line import require_own

    registrar = signer(account)
    cluster = cluster_file.read(path, changes)
    for warning in cluster.warnings():
        click.echo(f"warning: {warning}", err=True)
    if cluster.offering is not None:
        raise click.UsageError(
            "the file's shares are to be offered ([offering]): use `rackstream run offer`"
        )
    if reporter is not None and cluster.gpus is None:
        raise click.UsageError("--reporter needs gpuManifest in the cluster's file")
    require_own(deployments)
    record = open_record(deployments, sources=True)
    who = issuer or cluster.issuer or str(registrar.address)
    result = register_cluster(record, record.system(), cluster, who, registrar)
    click.echo(f"cluster {result.cluster_id}: share {result.share}, issuer {who}")
    click.echo(f"done: {', '.join(result.done)}" if result.done else "was already registered")
    if reporter is not None and cluster.gpus is not None:
        gpu_manifests.submit(reporter, cluster.gpus)
        click.echo(f"{host_of(reporter)} has the GPU manifest and passes it on")
    elif cluster.gpus is not None:
        click.echo(
            "No reporter got the GPU manifest yet. Before the cluster goes live, submit it with"
            " --reporter URL, here or with `go_live`."
        )
