"""Defines `rackstream cluster spec schedule`, which requests consent if a change needs it."""

from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from rackstream.kit.cli.options import InputFile, UtcTime, cluster_argument
from rackstream.own.clusters.commands import (
    ISSUER_OR_TRUSTEE,
    manifest_option,
    replace_option,
    reporter_option,
    set_option,
    spec,
)

if TYPE_CHECKING:
    from rackstream.domain.telemetry.gpu_set import GpuSet
    from rackstream.kit.cli.run import Run
    from rackstream.own.clusters.spec_changes import Change


@spec.idempotent("schedule", signer=ISSUER_OR_TRUSTEE)
@cluster_argument
@manifest_option
@replace_option
@click.option(
    "--replacements",
    "log",
    type=InputFile(),
    help="A file with OLD and NEW in each line. Lines that are done already are skipped.",
)
@set_option
@click.option(
    "--start",
    type=UtcTime(),
    help="The start, in UTC. Default: as soon as allowed, with time for any vote.",
)
@reporter_option
async def schedule_spec(
    run: Run,
    cluster_id: int,
    manifest: Path | None,
    pairs: tuple[tuple[str, str], ...],
    changes: tuple[str, ...],
    start: int | None,
    reporter: str | None,
    log: Path | None = None,
) -> None:
    """Schedule a change of a cluster's specification, such as replacing a broken GPU.

    A change that may cost the holders money needs seven days' notice. Any other change needs one
    full hour's notice. Only one change can be pending, so a repair withdraws any other.

    In an offered cluster, costs above the offering's caps or fewer GPUs also need the consent of
    sponsor, lenders and holders. The command then requests it, and prints the next steps.
    """
    from rackstream.finance.loans.plans import spec_requests
    from rackstream.finance.offerings.acceptance import later_batch_terms
    from rackstream.own.clusters import gpu_manifests, held_chips, plans, replacements

    if log is not None:
        if manifest is None:
            raise click.UsageError("--replacements needs --gpus")
        pairs = (*replacements.read(log), *pairs)
    change = await wanted_change(
        run=run,
        cluster_id=cluster_id,
        manifest=manifest,
        pairs=pairs,
        changes=changes,
        start=start,
        reporter=reporter,
    )
    if reporter is not None and change.gpus is not None:
        held_chips.require_free(reporter, change.gpus)
    if await spec_requests.needs_consent(run.platform, change):
        await _request_consent(run, change, start)
        return
    plan = await plans.schedule_spec(run.platform, run.address, change)
    plan = await spec_requests.guard_against_requests(run.platform, change, plan)
    terms = [*plan.terms, *await later_batch_terms(run.platform, change)]
    later = [f"Write the new GPUs to {manifest}."] if pairs else []
    later += ["Submit the manifest to the reporter."] if reporter else []
    await run.send(replace(plan, terms=terms, later=later))
    if change.fields:
        run.say("\n".join(replace(change, gpu_lines=()).describe()), fromEpoch=change.from_epoch)
    else:
        run.say(f"cluster {cluster_id} has this specification already")
    if change.gpus is None or manifest is None or run.mode.dry_run:
        return
    if pairs:
        gpu_manifests.write(manifest, change.gpus)
        run.say(f"{manifest} has the new GPUs")
    if reporter is None:
        run.say("Submit the manifest to a reporter: repeat the command with --reporter URL")
    else:
        gpu_manifests.submit(reporter, change.gpus, earlier=change.earlier_gpus)
        run.say("the reporter has the manifest")


async def _request_consent(run: Run, change: Change, start: int | None) -> None:
    from rackstream.finance.loans.plans import spec_requests

    request = await spec_requests.prepare(run.platform, change, start)
    await run.send(await spec_requests.plan_request(run.platform, run.address, request))
    run.say(
        "\n".join(await spec_requests.next_steps(run.platform, request)),
        callId=f"0x{request.call.id.hex()}",
        fromEpoch=request.change.from_epoch,
        executeBy=request.execute_by,
    )


async def wanted_change(
    run: Run,
    cluster_id: int,
    manifest: Path | None,
    pairs: tuple[tuple[str, str], ...],
    changes: tuple[str, ...],
    start: int | None,
    reporter: str | None,
) -> Change:
    """Build the specification change from the options of `spec schedule`."""
    from rackstream.own.clusters import gpu_manifests, handover, spec_changes
    from rackstream.own.clusters.gpu_differences import describe_difference

    if manifest is None and (pairs or reporter):
        raise click.UsageError("--replace and --reporter need --gpus")
    if manifest is None and not changes:
        raise click.UsageError("there is nothing to change: add --gpus or --set")
    change = await spec_changes.prepare(
        run.platform,
        cluster_id,
        spec_changes.parse_changes(changes),
        start or 0,
        gpu_manifests.read(manifest, cluster_id) if manifest else None,
        pairs,
        # Allow an unchanged specification, so that its manifest can still be submitted.
        may_be_present=reporter is not None,
    )
    for warning in change.warnings():
        run.warn(f"warning: {warning}")
    if change.gpus is None or change.is_scheduled or "gpuSetRoot" not in change.fields:
        return change
    if await spec_changes.was_registered(run.platform, change.gpus):
        run.warn("warning: this list was replaced once. Check that it brings no stolen key back.")
    if (before := await _gpus_before(run, change, reporter)) is None:
        hint = "To see which GPUs and keys come and go, name a --reporter that has the old list."
        return replace(change, gpu_lines=[hint])
    for warning in await handover.warn_of_kept_keys(run.platform, before, change.gpus):
        run.warn(f"warning: {warning}")
    return replace(change, gpu_lines=describe_difference(before, change.gpus))


async def _gpus_before(run: Run, change: Change, reporter: str | None) -> GpuSet | None:
    """Find the list that the change replaces. The chain has only its root."""
    from rackstream.domain.errors import RackstreamError
    from rackstream.domain.telemetry.epochs import epoch_at
    from rackstream.domain.telemetry.gpu_set import GpuSet
    from rackstream.own.clusters import gpu_manifests
    from rackstream.own.platform.joining import directory_of

    assert change.gpus is not None
    root = bytes(change.before["gpuSetRoot"])
    before = change.earlier_gpus if any(root) else GpuSet(change.gpus.cluster_id, ())
    if before is not None:
        return before
    urls = [reporter] if reporter else []
    with suppress(RackstreamError):
        published = await directory_of(run.platform, run.connection).current("reporter")
        urls += [entry.url for entry in published]
    epoch = epoch_at(await run.platform.now())
    return gpu_manifests.download_from_any(urls, change.cluster_id, epoch, root)
