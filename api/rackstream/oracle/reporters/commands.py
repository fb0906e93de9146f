"""Defines the commands `rackstream reporter` and `rackstream dispute`."""

from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from rackstream.domain.formatting import price
from rackstream.domain.redaction import redacted
from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import (
    InputFile,
    SixDecimals,
    Wallet,
    cluster_argument,
    epoch_option,
)

if TYPE_CHECKING:
    from rackstream.domain.types import Address
    from rackstream.kit.cli.run import Run

reporter = Noun("reporter", "Register reporters, and verify their metrics.")
dispute = Noun("dispute", "Dispute posted metrics, and settle disputes.")

PROOFS: Final = {"hardware": (), "root": ("url",), "energy": ("url", "gpu")}
"""Maps each kind of proof to the command-line options that it needs."""

WINDOW: Final = click.IntRange(0, DAY_SECONDS)

allow_stale_option = click.option(
    "--allow-stale",
    is_flag=True,
    help="Allow a window of over an hour before contract release 0.4.0. Clusters can become stale.",
)


@reporter.reads("list")
async def list_reporters(run: Run) -> None:
    """Show the active and the scheduled set of reporters, and the dispute window."""
    from rackstream.oracle.reporters import messages, reader

    reporters = await reader.read_set(run.platform)
    run.show(reporters, *messages.describe_set(reporters))


@reporter.reads("view", has_account=True)
@click.argument("operator", type=Wallet(), required=False)
async def view_operator(run: Run, operator: Address | None) -> None:
    """Show the key and bond of a reporter's operator, by default those of your account."""
    from rackstream.oracle.reporters import messages, reader

    entry = await reader.read_operator(run.platform, operator or run.address)
    run.show(entry, messages.describe_operator(entry))


@reporter.idempotent("register", signer="the operator")
@click.option("--key", type=Wallet(), required=True, help="Address of the reporter key.")
@click.option(
    "--possession",
    required=True,
    help="Proof by the key, printed by `rackstream oracle possession --operator ADDRESS`.",
)
@click.option("--bond", type=SixDecimals(), help="Bond in dollars. Default: the minimum.")
async def register(run: Run, key: Address, possession: str, bond: int | None) -> None:
    """Register a reporter's key with a bond, or replace the key.

    A new key takes effect at once if the reporter's operator is not in a reporter set. Otherwise
    anybody can activate the key a day later, with `rackstream reporter set activate`.
    """
    from rackstream.domain.signing.codec import parse_hex
    from rackstream.oracle.reporters.plans import reporters
    from rackstream.oracle.reporters.reader import read_operator

    proof = parse_hex(possession, "possession", 65)
    if (await read_operator(run.platform, run.address)).key is None:
        await run.send(await reporters.register(run.platform, run.address, key, proof, bond))
    elif bond is None:
        await run.send(await reporters.change_key(run.platform, run.address, key, proof))
    else:
        raise click.UsageError(
            f"{run.address} is already registered, so --bond does not apply: `rackstream reporter"
            f" bond add DOLLARS` adds to its bond"
        )
    await view_operator.call(run)


@reporter.reads("verify")
@cluster_argument
@epoch_option
@click.option("--url", required=True, help="A reporter, such as http://127.0.0.1:8080.")
@click.option("--gpu", help="UUID or id of a GPU, to check its first and last sample too.")
@click.option(
    "--at-ms", type=int, help="With --gpu: check the sample with this time in Unix milliseconds."
)
async def verify(
    run: Run, cluster_id: int, epoch: int, url: str, gpu: str | None, at_ms: int | None
) -> None:
    """Compare a reporter's metrics and proofs of an epoch with the chain.

    It does not recompute them from the samples, as `rackstream audit` does. Exit status 1 if they
    differ.
    """
    from rackstream.oracle.reporters import verification

    if gpu is None and at_ms is not None:
        raise click.UsageError("--at-ms needs --gpu")
    report = await verification.fetch(url, cluster_id, epoch, gpu, at_ms)
    verification.require_subject(report, cluster_id, epoch)
    checks = await verification.verify(run.platform, report)
    run.show(checks, *(f"{'✓' if check.holds else '✗'} {check.what}" for check in checks))
    run.warn(
        "Not checked: whether the samples give these metrics."
        f" `rackstream audit --cluster {cluster_id} --reporter {redacted(url)}` recomputes them."
    )
    if not all(check.holds for check in checks):
        raise click.ClickException("the reporter's answer differs from the chain, see ✗ above")


@reporter.reads("statement")
@click.option(
    "--month",
    type=click.DateTime(["%Y-%m"]),
    metavar="YYYY-MM",
    required=True,
    help="The month, in UTC.",
)
@click.option("--rate", type=SixDecimals(), required=True, help="Dollars per reporter and hour.")
@click.option("--block", type=click.IntRange(0), help="Recompute the statement of this block.")
async def fee_statement(run: Run, month: datetime, rate: int, block: int | None) -> None:
    """Show each reporter's final hours and fee for a month. It pays nothing."""
    from rackstream.oracle.reporters import fees, messages

    statement = await fees.read_fees(run.platform, month, rate, block)
    run.show(statement, *messages.describe_fees(statement))


bonds = reporter.noun("bond", "Add to an operator's bond, or get it back.")


@bonds.spends("add", signer="the operator")
@click.argument("usd6", metavar="DOLLARS", type=SixDecimals())
async def add_bond(run: Run, usd6: int, again: bool) -> None:
    """Add money to your reporter's bond."""
    from rackstream.oracle.reporters.plans import reporters

    await run.send(await reporters.add_bond(run.platform, run.address, usd6), again=again)
    await view_operator.call(run)


@bonds.idempotent("leave", signer="the operator")
async def leave(run: Run) -> None:
    """Request your bond back. For 14 more days, penalties can still be taken from it."""
    from rackstream.oracle.reporters.plans import reporters

    await run.send(await reporters.leave(run.platform, run.address))
    await view_operator.call(run)


@bonds.idempotent("withdraw", signer="the operator")
async def withdraw_bond(run: Run) -> None:
    """Withdraw your bond, 14 days after `reporter bond leave`."""
    from rackstream.oracle.reporters.plans import reporters

    sent = await run.send(await reporters.withdraw_bond(run.platform, run.address))
    (event,) = sent.events(run.platform.contract("ReporterRegistry"), "BondWithdrawn")
    usd6 = event.fields["amountUsd6"]
    run.say(f"{price(usd6)} paid to {run.address}", amountUsd6=usd6)
    await view_operator.call(run)


sets = reporter.noun("set", "Change the set of reporters.")


@sets.idempotent("schedule", signer="the oracle admin")
@click.argument("operators", type=Wallet(), nargs=-1, required=True)
async def schedule_set(run: Run, operators: tuple[Address, ...]) -> None:
    """Schedule the next set of reporters.

    OPERATORS are the accounts of registered operators, in the order in which their reporters
    propose reports. Anybody can activate the set a day later. The first set has no such delay.
    """
    from rackstream.oracle.reporters.plans import reporters

    plan = await reporters.schedule_set(run.platform, run.address, operators)
    await run.send(plan)
    await list_reporters.call(run)
    if plan.steps:
        run.warn(
            "When the set is due, a keeper starts it. Without one:"
            " `rackstream reporter set activate`"
        )


@sets.idempotent("activate", signer="anybody")
async def activate_set(run: Run) -> None:
    """Activate the scheduled set of reporters, and any new reporter keys that are due."""
    from rackstream.oracle.reporters.plans import reporters

    await run.send(await reporters.activate_set(run.platform, run.address))
    await list_reporters.call(run)


@sets.idempotent("cancel", signer="the oracle admin")
async def cancel_set(run: Run) -> None:
    """Cancel the scheduled set of reporters."""
    from rackstream.oracle.reporters.plans import reporters

    await run.send(await reporters.cancel_set(run.platform, run.address))
    await list_reporters.call(run)


@dispute.reads("list")
async def list_disputes(run: Run) -> None:
    """List the open disputes of all clusters, oldest first."""
    from rackstream.oracle.reporters import messages, reader

    newest = await run.platform.client.scanned_head()
    found = await reader.OpenDisputeReader(run.platform).at(newest.number)
    run.show(found, *([*map(messages.describe_open, found)] or ["No dispute is open."]))


@dispute.reads("view")
@cluster_argument
@epoch_option
async def view_case(run: Run, cluster_id: int, epoch: int) -> None:
    """Show an epoch's pending metrics, or the dispute about them."""
    from rackstream.oracle.reporters import messages, reader

    case = await reader.read_case(run.platform, cluster_id, epoch)
    run.show(case, *messages.describe_case(case), *messages.describe_rewards(case))


@dispute.idempotent("open", signer="anybody; it earns the reward")
@cluster_argument
@epoch_option
@click.option(
    "--statement", help="For the arbiter: what is wrong, and where the evidence is. Needs a bond."
)
@click.option(
    "--refute",
    type=click.Choice(list(PROOFS)),
    help="Prove the fault on chain. hardware: more energy than the hardware can draw. root: other"
    " metrics than the report's root commits to. energy: less energy than one GPU used.",
)
@click.option("--url", help="Reporter with the proofs, such as http://127.0.0.1:8080.")
@click.option("--gpu", help="UUID or id of the GPU that used more energy.")
async def open_dispute(
    run: Run,
    cluster_id: int,
    epoch: int,
    statement: str | None,
    refute: str | None,
    url: str | None,
    gpu: str | None,
) -> None:
    """Dispute metrics that the reporters have posted.

    Give either a statement for the arbiter, or a proof that the contract checks. This is possible
    only until the metrics' dispute window ends.
    """
    from rackstream.oracle.reporters.plans import disputes

    if (statement is None) == (refute is None):
        raise click.UsageError("exactly one of --statement and --refute is required")
    check_proof_options(refute, url, gpu)
    subject = run.platform, run.address, cluster_id, epoch
    if statement is not None:
        plan = await disputes.challenge(*subject, statement)
    elif url is None:
        plan = await disputes.refute_by_hardware(*subject)
    elif gpu is None:
        plan = await disputes.refute_by_root(*subject, url)
    else:
        plan = await disputes.refute_by_energy(*subject, url, gpu)
    await run.send(plan)
    await view_case.call(run, cluster_id=cluster_id, epoch=epoch)


def check_proof_options(refute: str | None, url: str | None, gpu: str | None) -> None:
    given = tuple(name for name, value in (("url", url), ("gpu", gpu)) if value is not None)
    if given != PROOFS.get(refute or "", ()):
        raise click.UsageError(
            "--refute root needs --url, and --refute energy needs --url and --gpu. These are the"
            " only uses of --url and --gpu"
        )


@dispute.idempotent("rule", signer="the arbiter")
@cluster_argument
@epoch_option
@click.option("--stand", is_flag=True, help="The posted metrics are correct.")
@click.option(
    "--figures",
    metavar="NAME=NUMBER,…",
    help="Correct these metrics, such as energyWh=4900,billableGpuSeconds=0.",
)
@click.option(
    "--blame", is_flag=True, help="With --figures: the reporters that signed are at fault."
)
async def rule(
    run: Run, cluster_id: int, epoch: int, stand: bool, figures: str | None, blame: bool
) -> None:
    """Rule on a dispute: confirm the posted metrics, or correct them."""
    from rackstream.oracle.reporters.figures import parse_changes
    from rackstream.oracle.reporters.plans import disputes

    if stand == (figures is not None):
        raise click.UsageError(
            "give either --stand to uphold the disputed metrics, or --figures to correct them"
        )
    subject = run.platform, run.address, cluster_id, epoch
    if figures is not None:
        await run.send(await disputes.correct(*subject, parse_changes(figures), blame))
    elif blame:
        raise click.UsageError("--blame needs --figures")
    else:
        await run.send(await disputes.uphold(*subject))
    await view_case.call(run, cluster_id=cluster_id, epoch=epoch)


@dispute.idempotent("expire", signer="anybody")
@cluster_argument
@epoch_option
async def expire(run: Run, cluster_id: int, epoch: int) -> None:
    """Close a dispute on which the arbiter has not ruled by the deadline."""
    from rackstream.oracle.reporters.plans import disputes

    await run.send(await disputes.expire(run.platform, run.address, cluster_id, epoch))
    await view_case.call(run, cluster_id=cluster_id, epoch=epoch)


@dispute.idempotent("penalise", signer="anybody")
@cluster_argument
@epoch_option
async def penalise(run: Run, cluster_id: int, epoch: int) -> None:
    """Collect the penalty from the reporters that signed wrong metrics."""
    from rackstream.oracle.reporters.plans import disputes

    sent = await run.send(await disputes.penalise(run.platform, run.address, cluster_id, epoch))
    for event in sent.events(run.platform.contract("Disputes"), "SignerPenalised"):
        run.say(f"{event.fields['signer']} paid a penalty of {price(event.fields['amountUsd6'])}")
    await view_case.call(run, cluster_id=cluster_id, epoch=epoch)


@dispute.idempotent("prove-equivocation", signer="anybody; it earns the reward")
@click.argument("evidence", metavar="FILE", type=InputFile())
async def prove_equivocation(run: Run, evidence: Path) -> None:
    """Prove that a reporter signed two different reports in the same round.

    FILE holds the proof as JSON. Copy one entry from any reporter's GET /v1/equivocations.
    """
    from rackstream.base.files.config import read_text
    from rackstream.oracle.reporters.plans import disputes

    entry = read_text(evidence).encode()
    sent = await run.send(await disputes.prove_equivocation(run.platform, run.address, entry))
    (event,) = sent.events(run.platform.contract("ReporterRegistry"), "EquivocationProved")
    fault = {name: event.fields[name] for name in ("operator", "forfeitedUsd6", "rewardUsd6")}
    run.say(
        f"{fault['operator']} lost its bond of {price(fault['forfeitedUsd6'])}; reward for"
        f" {run.address}: {price(fault['rewardUsd6'])}"
        f" (`rackstream dispute pay-rewards {run.address}` pays it)",
        **fault,
    )


@dispute.idempotent("pay-rewards", signer="anybody")
@click.argument("wallet", type=Wallet(), required=False)
async def pay_rewards(run: Run, wallet: Address | None) -> None:
    """Pay out the rewards and returned bonds of a wallet, by default your own."""
    from rackstream.oracle.reporters.plans import disputes

    wallet = wallet or run.address
    sent = await run.send(await disputes.pay_rewards(run.platform, run.address, wallet))
    usd6 = disputes.paid_usd6(run.platform, sent)
    run.say(f"{price(usd6)} paid to {wallet}", amountUsd6=usd6)


@dispute.idempotent("set-window", signer="the oracle admin")
@click.argument("seconds", type=WINDOW)
@allow_stale_option
async def set_window(run: Run, seconds: int, allow_stale: bool) -> None:
    """Set how long metrics can be disputed, up to a day. 0 makes metrics final at once."""
    from rackstream.oracle.reporters.plans import disputes

    await run.send(
        await disputes.set_window(run.platform, run.address, seconds, allow_stale=allow_stale)
    )
    run.say(f"dispute window: {seconds:,} s", disputeWindowSeconds=seconds)
