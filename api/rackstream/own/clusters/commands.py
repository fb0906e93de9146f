"""Defines the basic `rackstream cluster` commands. `cli/cluster.py` adds cross-feature ones."""

import sys
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from rackstream.base.files.presence import exists
from rackstream.domain.formatting import UNIT, one_line, utc
from rackstream.domain.redaction import host_of
from rackstream.domain.types import EPOCH_SECONDS, Address
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import InputFile, Reference, UtcTime, Wallet, cluster_argument

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

cluster = Noun(
    "cluster",
    "View clusters and their returns, or manage your own.",
    common=("list", "view", "outlook", "history", "returns", "uptime", "sales", "parties"),
)

ISSUER_OR_TRUSTEE: Final = "the cluster's issuer; if its shares were offered, its trustee"

manifest_option: Final = click.option(
    "--gpus", "manifest", type=InputFile(), help="The GPU manifest (gpus.json)."
)
reporter_option: Final = click.option(
    "--reporter", metavar="URL", help="A reporter, which gets the GPU manifest and passes it on."
)
set_option: Final = click.option(
    "--set",
    "changes",
    multiple=True,
    metavar="FIELD=VALUE",
    help="Set a field, named as in a cluster file. Repeatable.",
)
replace_option: Final = click.option(
    "--replace",
    "pairs",
    type=(str, str),
    multiple=True,
    metavar="OLD NEW",
    help="UUIDs of a broken GPU and of the one in its place. Changes the manifest too. Repeatable.",
)
wallet_option: Final = click.option(
    "--wallet", type=Wallet(), required=True, help="Wallet with which the customer pays."
)
since_option: Final = click.option(
    "--since", type=UtcTime(), help="Start of the relation, in UTC. Default: now."
)
document_option: Final = click.option(
    "--document",
    type=Reference(),
    default=bytes(32),
    help="Document about the relation: its SHA-256, or a text of up to 32 bytes.",
)


@cluster.command("template")
@click.option(
    "--gpu",
    "--model",
    "gpu",
    default="H100",
    show_default=True,
    help="The GPU model, for the defaults.",
)
@click.option(
    "--count",
    "--gpus",
    "count",
    type=click.IntRange(1, 1_000_000),
    default=8,
    show_default=True,
    help="Number of GPUs.",
)
@click.option("--offering", is_flag=True, help="Add the terms to sell shares and take loans.")
@click.option("--owned", is_flag=True, help="Add the terms to finance GPUs that you already run.")
@click.option("--value", metavar="DOLLARS", help="With --owned: what all GPUs are worth today.")
@click.option("--age", metavar="TIME", help="With --owned: the GPUs' age, such as '2 years'.")
@click.option("--no-loans", is_flag=True, help="Leave out the loan of --owned or --offering.")
def write_template(
    gpu: str,
    count: int,
    offering: bool,
    owned: bool,
    value: str | None,
    age: str | None,
    no_loans: bool,
) -> None:
    """Print a cluster file with comments, for you to fill in.

    If this folder has a gpus.json, the file refers to it and takes the number of GPUs from it.
    With --owned, the command asks for the value and the age that you leave out.
    """
    from rackstream.base.files.config import read_json
    from rackstream.domain.telemetry.gpu_set import MAX_MANIFEST_BYTES, GpuSet
    from rackstream.own.clusters import gpu_models, template
    from rackstream.own.clusters.deal.owned_terms import AGE
    from rackstream.own.clusters.terms import SPEC_TERMS

    if owned and offering:
        raise click.UsageError("--owned and --offering cannot be used together")
    if not owned and (value or age):
        raise click.UsageError("--value and --age need --owned")
    if gpu_models.find_gpu_model(gpu) is None:
        known = ", ".join(gpu_models.KNOWN_NAMES)
        click.echo(f"warning: the figures for {gpu} are guesses. Known models: {known}", err=True)
    model = gpu_models.gpu_model_or_guess(gpu)
    manifest = None
    if exists(Path("gpus.json")):
        manifest = "gpus.json"
        count = len(GpuSet.from_json(read_json(Path(manifest), MAX_MANIFEST_BYTES)))
    used = None
    if owned:
        value = value or _ask("What are all the GPUs worth today, in dollars?", "--value")
        age = age or _ask("How old are they, such as '2 years'?", "--age")
        value_usd6 = SPEC_TERMS["pricePaidUsd6"].read({"pricePaid": value})
        used = template.UsedGpus(value_usd6 // UNIT, AGE.read({AGE.key: age}))
    name = f"{model.name} cluster"
    lines = template.cluster_lines(model, count, name=name, manifest=manifest, used=used)
    if used and age:
        lines += template.owned_lines(used, age, has_loan=not no_loans)
    if offering:
        today = datetime.now(UTC).date()
        lines += template.offering_lines(model, count, today, has_loan=not no_loans)
    click.echo("\n".join(lines))


def _ask(question: str, flag: str) -> str:
    if not sys.stdin.isatty():
        raise click.UsageError(f"--owned needs {flag}")
    return str(click.prompt(question, prompt_suffix=" ", err=True))


@cluster.command("check")
@click.argument("path", metavar="FILE", type=InputFile())
@set_option
def check_file(path: Path, changes: tuple[str, ...]) -> None:
    """Check a cluster file, without a chain.

    Shows all errors. If there are none, shows the terms in words and what a share would earn.
    """
    from rackstream.own.clusters import cluster_file

    file = cluster_file.read(path, changes, needs_gpus=False)
    click.echo("\n".join([*file.describe(), *(file.offering.describe() if file.offering else ())]))
    for warning in (*file.warnings(), *file.funding_warnings()):
        click.echo(f"warning: {warning}", err=True)


@cluster.idempotent("register", signer="the registrar", deploys=True, check="sources")
@click.option("--file", "path", type=InputFile(), help="The cluster file, in TOML or JSON.")
@set_option
@click.option("--issuer", type=Wallet(), help="Default: the file's issuer, or else the registrar.")
@reporter_option
async def register(
    run: Run,
    path: Path | None,
    changes: tuple[str, ...],
    issuer: Address | None,
    reporter: str | None,
) -> None:
    """Register a cluster, deploy its share token and start its funding.

    docs/cluster.md describes the file. If the registration was interrupted, or a Safe has executed
    some of its steps, run the command again to continue.
    """
    from rackstream.own.clusters import cluster_file, gpu_manifests, held_chips, plans
    from rackstream.own.clusters.reader.registry import find_registered

    if path is None and not changes:
        raise click.UsageError("name the cluster's file with --file")
    file = cluster_file.read(path, changes)
    for warning in file.warnings():
        run.warn(f"warning: {warning}")
    if file.offering or file.owned:
        section = "[offering]" if file.offering else "[owned]"
        raise click.UsageError(
            f"the cluster's file has an {section} section: use `rackstream offering create`"
        )
    if reporter is not None and file.gpus is None:
        raise click.UsageError(
            "--reporter needs a GPU manifest to send: set gpuManifest in the cluster's file"
        )
    if reporter is not None and file.gpus is not None:
        held_chips.require_free(reporter, file.gpus)
    platform = run.platform
    who = issuer or file.issuer or run.address
    sent = await run.send(lambda: plans.register(platform, run.address, file, who))
    cluster_id = await find_registered(platform, file, who)
    assert cluster_id is not None
    share = await platform.share(cluster_id)
    run.say(
        f"cluster {cluster_id}: share {share.address}, issuer {who}",
        clusterId=cluster_id,
        share=share.address,
        issuer=who,
    )
    if not sent:
        names = f"“{await share.name()}” ({await share.symbol()})"
        run.say(f"was already registered, as {one_line(names)}")
    if file.gpus is None or run.mode.dry_run:
        return
    if reporter is None:
        run.warn("Reporters need the GPU manifest: repeat the command with --reporter URL")
    else:
        gpu_manifests.submit(reporter, file.gpus)
        run.say(f"{host_of(reporter)} has the GPU manifest and passes it on")


@cluster.idempotent("appoint", signer="the issuer; for a trustee, the registrar")
@cluster_argument
@click.option(
    "--power",
    type=click.Choice(["operator", "transfer-agent", "trustee"]),
    required=True,
    help="The role.",
)
@click.option("--who", type=Wallet(), required=True, help="The appointed account.")
async def appoint(run: Run, cluster_id: int, power: str, who: Address) -> None:
    """Appoint a cluster's operator, transfer agent or trustee.

    A new operator replaces the previous one, which keeps the pay for its own hours.
    """
    from rackstream.chain import roles
    from rackstream.own.clusters import plans

    number = {
        "operator": roles.OPERATOR,
        "transfer-agent": roles.TRANSFER_AGENT,
        "trustee": roles.TRUSTEE,
    }[power]
    if await run.send(await plans.appoint(run.platform, run.address, cluster_id, number, who)):
        run.say(f"{who} is now {roles.name_of(roles.over(number, cluster_id))}")


@cluster.idempotent("dismiss-operator", signer="the cluster's issuer")
@cluster_argument
@click.option("--who", type=Wallet(), required=True, help="The operator's account.")
async def dismiss_operator(run: Run, cluster_id: int, who: Address) -> None:
    """Dismiss a cluster's operator. For an offered cluster, use `consent request` or a vote."""
    from rackstream.own.clusters import plans

    if await run.send(await plans.dismiss_operator(run.platform, run.address, cluster_id, who)):
        run.say(f"{who} is no longer the operator of cluster {cluster_id}")


@cluster.idempotent("go-live", signer=ISSUER_OR_TRUSTEE)
@cluster_argument
@click.option(
    "--certificate",
    type=Reference(),
    help="If the shares were offered: the SHA-256 of the document that certifies the installed"
    " hardware, or a text of up to 32 bytes.",
)
@click.option(
    "--reporter",
    metavar="URL",
    help="A reporter. The cluster goes live only if it has the cluster's GPU manifest.",
)
@manifest_option
async def go_live(
    run: Run,
    cluster_id: int,
    certificate: bytes | None,
    reporter: str | None,
    manifest: Path | None,
) -> None:
    """Take a cluster live: measuring and costs begin with the next full hour.

    Reporters can measure the GPUs only if they have the GPU manifest. To submit the manifest later,
    run this command again with --reporter and --gpus.
    """
    from rackstream.own.clusters import gpu_manifests, plans, shared_gpus
    from rackstream.own.clusters.reader.registry import late_test_warning

    if manifest is not None and reporter is None:
        raise click.UsageError("--gpus needs --reporter")
    try:
        plan = await plans.go_live(run.platform, run.address, cluster_id, certificate)
    except plans.CertificateMismatch as error:
        raise click.UsageError(error.message) from None
    submit = None
    if reporter is None:
        run.warn("To check that reporters have the GPU manifest, add --reporter URL.")
    elif manifest is None:
        gpu_manifests.require(reporter, cluster_id)
    else:
        gpus = gpu_manifests.read(manifest, cluster_id)
        submit = partial(gpu_manifests.submit, reporter, gpus)
        if plan.steps:
            plan = replace(plan, terms=[*plan.terms, "The reporter gets the GPU manifest first."])
    if plan.steps:
        shared = await shared_gpus.read_risks(
            run.platform, cluster_id, [reporter] if reporter else ()
        )
        plan = replace(plan, terms=[*plan.terms, *shared])
    sent = await run.send(plan, first=submit)
    epoch = (await run.platform.cluster(cluster_id)).first_epoch
    state = "is now" if sent else "was already"
    run.say(f"cluster {cluster_id} {state} live; first measured epoch: {epoch}", firstEpoch=epoch)
    run.warn(f"That hour begins on {utc(epoch * EPOCH_SECONDS)}.")
    if sent and (warning := await late_test_warning(run.platform, cluster_id)):
        run.say(warning)


@cluster.idempotent("suspend", signer="the registrar")
@cluster_argument
async def suspend(run: Run, cluster_id: int) -> None:
    """Stop a cluster from selling inference, and from starting new leases and loans.

    The cluster is still measured, and its costs and income are still booked.
    """
    from rackstream.own.clusters import plans

    if await run.send(await plans.suspend(run.platform, run.address, cluster_id)):
        run.say(f"cluster {cluster_id} is now suspended")


@cluster.idempotent("resume", signer="the registrar")
@cluster_argument
async def resume(run: Run, cluster_id: int) -> None:
    """End a cluster's suspension."""
    from rackstream.own.clusters import plans

    if await run.send(await plans.resume(run.platform, run.address, cluster_id)):
        run.say(f"cluster {cluster_id} is live again")


@cluster.idempotent("retire", signer="the cluster's issuer")
@cluster_argument
async def retire(run: Run, cluster_id: int) -> None:
    """Retire a cluster permanently.

    Its shares can no longer be transferred. Holders can still claim income and proceeds.
    """
    from rackstream.own.clusters import plans

    if await run.send(await plans.retire(run.platform, run.address, cluster_id)):
        run.say(f"cluster {cluster_id}: retired, books closed")


spec = cluster.noun("spec", "Change a cluster's GPUs, costs or reserve.")


@spec.reads("view")
@cluster_argument
async def view_spec(run: Run, cluster_id: int) -> None:
    """Show the scheduled change of a cluster's specification."""
    from rackstream.own.clusters import schemas, spec_changes

    change = await spec_changes.scheduled(run.platform, cluster_id)
    lines = change.describe() if change else [f"cluster {cluster_id}: no change is scheduled"]
    run.show(schemas.scheduled_change(cluster_id, change), *lines)


@spec.idempotent("cancel", signer=ISSUER_OR_TRUSTEE)
@cluster_argument
async def cancel_spec(run: Run, cluster_id: int) -> None:
    """Cancel the scheduled change of a cluster's specification."""
    from rackstream.own.clusters import plans, spec_changes

    change = await spec_changes.scheduled(run.platform, cluster_id)
    await run.send(await plans.cancel_spec(run.platform, run.address, cluster_id))
    run.say(f"cluster {cluster_id}: cancelled, the specification stays as it is")
    if change is not None and "gpuSetRoot" in change.fields:
        run.say("Go on with the GPU manifest from before the change")


@spec.idempotent("apply", signer="anybody")
@cluster_argument
async def apply_spec(run: Run, cluster_id: int) -> None:
    """Apply a new specification's reserve terms, after booking the costs under the previous one."""
    from rackstream.own.clusters import plans

    sent = await run.send(await plans.apply_spec(run.platform, run.address, cluster_id))
    # Without an earlier distribution, the same transaction applies the first specification too.
    applied = sent.events(run.platform.waterfall, "SpecApplied")[-1].fields
    run.say(
        f"cluster {cluster_id}: specification of epoch {applied['specEpoch']} applied, costs booked"
        f" up to epoch {applied['sinceEpoch']}",
        specEpoch=applied["specEpoch"],
    )


related_party = cluster.noun("related-party", "Declare customers related to issuer or operator.")


@related_party.idempotent("add", signer="the issuer, the registrar or the customer")
@cluster_argument
@wallet_option
@since_option
@document_option
async def add_related_party(
    run: Run, cluster_id: int, wallet: Address, since: int | None, document: bytes
) -> None:
    """Declare that a customer is related to a cluster's issuer or operator.

    `rackstream cluster quality` shows the payments of related customers separately.
    """
    from rackstream.own.clusters import plans

    platform = run.platform
    sent = await run.send(
        await plans.add_related_party(platform, run.address, cluster_id, wallet, since, document)
    )
    (declared,) = sent.events(platform.contract("RelatedParties"))
    epoch = declared.fields["fromEpoch"]
    run.say(f"{wallet} is related to cluster {cluster_id} from epoch {epoch} on", fromEpoch=epoch)


@related_party.idempotent("end", signer="the registrar")
@cluster_argument
@wallet_option
@document_option
async def end_related_party(run: Run, cluster_id: int, wallet: Address, document: bytes) -> None:
    """Declare that a customer is no longer a related party, from the next hour on."""
    from rackstream.own.clusters import plans

    await run.send(
        await plans.end_related_party(run.platform, run.address, cluster_id, wallet, document)
    )
    run.say(f"{wallet} is no longer related to cluster {cluster_id} from the next hour on")
