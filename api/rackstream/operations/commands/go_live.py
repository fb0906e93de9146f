"""Take a cluster live: measuring and costs begin with the next full hour."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import InputFile, Reference, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the cluster's issuer; with a Vehicle, its trustee")
@cluster_option
@click.option(
    "--certificate",
    type=Reference(),
    help="Only with a Vehicle: the SHA-256 of the document that certifies the installed hardware,"
    " or a text of up to 32 bytes.",
)
@click.option(
    "--reporter",
    metavar="URL",
    help="URL of a reporter. The cluster goes live only if it has the cluster's GPU manifest.",
)
@click.option(
    "--gpus",
    "manifest",
    type=InputFile(),
    help="The GPU manifest (gpus.json) to submit to the reporter, which passes it on.",
)
def cli(
    account: str | None,
    cluster_id: int,
    certificate: bytes | None,
    reporter: str | None,
    manifest: Path | None,
    deployments: Path | None,
) -> None:
    """Take a cluster live: measuring and costs begin with the next full hour.

    Reporters measure only GPUs whose manifest they have. Run it again with --reporter and --gpus to
    submit the manifest later.

    If the shares were offered (`rackstream run offer`), the trustee signs and certifies that the
    hardware is installed.
    """
    from rackstream.deployment.financing_contracts import find_vehicle
    from rackstream.features.clusters import gpu_manifests
    from rackstream.operations.clusters import go_live, require_cluster
    from rackstream.operations.raising import sale

    if manifest is not None and reporter is None:
        raise click.UsageError("--gpus needs --reporter")
    issuer = signer(account)
    record = open_record(deployments)
    system = record.system()
    require_cluster(system, cluster_id)
    vehicle = find_vehicle(record, cluster_id)
    if vehicle is not None and certificate is None:
        raise click.UsageError(
            f"the shares of cluster {cluster_id} were offered: the trustee certifies the hardware"
            " with --certificate"
        )
    if vehicle is None and certificate is not None:
        raise click.UsageError(f"cluster {cluster_id} has no Vehicle: leave --certificate out")
    if reporter is not None:
        gpu_manifests.require(reporter, cluster_id, manifest)
    if vehicle is not None and certificate is not None:
        click.echo(f"You certify that the hardware of cluster {cluster_id} is installed.")
        was_new = sale.go_live(record, vehicle, cluster_id, certificate, issuer)
    else:
        was_new = go_live(system, cluster_id, issuer)
    first_epoch = system.registry.cluster(cluster_id).firstEpoch
    state = "is now" if was_new else "was already"
    click.echo(f"cluster {cluster_id} {state} live; first measured epoch: {first_epoch}")
    if vehicle is not None and was_new:
        warning = sale.warn_of_late_test(record, vehicle, cluster_id)
        if warning is not None:
            click.echo(warning)
    if reporter is None:
        click.echo(
            "Check that the reporters have its GPU manifest: repeat the command with --reporter URL"
        )
