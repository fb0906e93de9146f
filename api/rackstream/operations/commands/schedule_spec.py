"""Change a cluster's specification, such as after a broken GPU was replaced."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import InputFile, UtcTime, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the cluster's issuer; with a Vehicle, its trustee")
@cluster_option
@click.option("--gpus", "manifest", type=InputFile(), help="The GPU manifest (gpus.json).")
@click.option(
    "--replace",
    "pairs",
    type=(str, str),
    multiple=True,
    metavar="OLD NEW",
    help="UUIDs of a broken GPU and of the one in its place. Changes the manifest too. Repeatable.",
)
@click.option(
    "--set",
    "changes",
    multiple=True,
    metavar="FIELD=VALUE",
    help="Change a field of the specification, named as in a cluster file. Repeatable.",
)
@click.option(
    "--from", "not_before", type=UtcTime(), help="Start of the change. Default: as soon as allowed."
)
@click.option(
    "--reporter", metavar="URL", help="URL of a reporter, which gets the manifest and passes it on."
)
@click.option("--withdraw", is_flag=True, help="Withdraw the scheduled change.")
@click.option("--dry-run", is_flag=True, help="Only show what would change, and from when on.")
def cli(
    account: str | None,
    cluster_id: int,
    manifest: Path | None,
    pairs: tuple[tuple[str, str], ...],
    changes: tuple[str, ...],
    not_before: int | None,
    reporter: str | None,
    withdraw: bool,
    dry_run: bool,
    deployments: Path | None,
) -> None:
    """Change a cluster's specification. Without an option: show the scheduled change.

    What cannot cost the holders anything, such as another GPU in the place of a broken one, needs a
    full hour's notice; any other change seven days.
    """
    from rackstream.deployment.financing_contracts import find_vehicle
    from rackstream.domain.telemetry.epochs import epoch_start
    from rackstream.features.clusters import gpu_manifests
    from rackstream.formatting import utc
    from rackstream.operations.lifecycle import specifications

    if withdraw and (manifest or pairs or changes or not_before or dry_run):
        raise click.UsageError("--withdraw excludes all changes and --dry-run")
    if manifest is None and (pairs or reporter):
        raise click.UsageError("--replace and --reporter need --gpus")
    if not_before is not None and manifest is None and not changes:
        raise click.UsageError("--from needs --gpus or --set")
    record = open_record(deployments)
    system = record.system()
    if withdraw:
        change = specifications.withdraw(record, cluster_id, signer(account))
        click.echo(f"cluster {cluster_id}: withdrawn, the specification stays as it is")
        if change.before["gpuSetRoot"] != change.after["gpuSetRoot"]:
            click.echo("Go on with the GPU manifest from before the change")
        return
    if not manifest and not changes:
        known = specifications.scheduled(system, cluster_id)
        if known is None:
            click.echo(f"cluster {cluster_id}: no change is scheduled")
            return
        change, gpus = known, None
    else:
        change, gpus = specifications.plan(
            system,
            cluster_id,
            specifications.parse_changes(changes),
            not_before or 0,
            gpu_manifests.read(manifest, cluster_id) if manifest else None,
            pairs,
            # In force already: its manifest can still be submitted.
            may_be_present=reporter is not None,
        )
    if change.before == change.after:
        click.echo(f"cluster {cluster_id} has this specification already")
    else:
        if not change.is_scheduled and not dry_run:
            vehicle = find_vehicle(record, cluster_id)
            specifications.schedule(system, change, signer(account), vehicle)
        state = "would change" if dry_run and not change.is_scheduled else "changes"
        click.echo(f"cluster {cluster_id} {state} from {utc(epoch_start(change.from_epoch))} on:")
        for line in change.describe():
            click.echo(line)
    if gpus is None or manifest is None or dry_run:
        return
    if pairs:
        manifest.write_text(gpus.to_manifest() + "\n", encoding="utf-8")
        click.echo(f"{manifest} has the new GPUs")
    if reporter is None:
        click.echo("Submit the manifest to a reporter: repeat the command with --reporter URL")
    else:
        gpu_manifests.submit(reporter, gpus)
        click.echo("the reporter has the manifest")
