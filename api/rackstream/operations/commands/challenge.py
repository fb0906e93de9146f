"""Dispute posted figures, prove an equivocation, or pay out rewards."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.config_files import read_text
from rackstream.kit.cli.options import EPOCH_HELP, Wallet
from rackstream.operations.command_line import account_option, command, open_record, signer

_NEEDED = {"hardware": (), "root": ("url",), "energy": ("url", "gpu")}
"""The options that each proof needs."""


@command
@account_option("anybody; it earns the reward")
@click.option(
    "--cluster",
    "cluster_id",
    type=click.IntRange(1, 2**32 - 1),
    help="Id of the cluster with the disputed figures.",
)
@click.option("--epoch", type=click.IntRange(1, 2**32 - 1), help=EPOCH_HELP)
@click.option(
    "--statement", help="For the arbiter: what is wrong, and where the evidence is. Needs a bond."
)
@click.option(
    "--refute",
    type=click.Choice(list(_NEEDED)),
    help="Prove the fault on chain. hardware: more energy than the hardware can draw. root: other"
    " figures than the report's root commits to. energy: less energy than one GPU used.",
)
@click.option("--url", help="Reporter with the proofs, such as http://127.0.0.1:8080.")
@click.option("--gpu", help="UUID or id of the GPU that used more energy.")
@click.option(
    "--evidence",
    type=click.Path(dir_okay=False, exists=True, path_type=Path),
    help="JSON file with an entry of a reporter's GET /v1/equivocations.",
)
@click.option("--pay", type=Wallet(), help="Pay out this account's rewards and returned bonds.")
def cli(
    account: str | None,
    cluster_id: int | None,
    epoch: int | None,
    statement: str | None,
    refute: str | None,
    url: str | None,
    gpu: str | None,
    evidence: Path | None,
    pay: str | None,
    deployments: Path | None,
) -> None:
    """Dispute posted figures, prove an equivocation, or pay out rewards.

    \b
    --statement  asks the arbiter for a ruling; needs a bond
    --refute     proves the fault on chain, without an arbiter
    --evidence   proves that a reporter signed two different reports of one round
    --pay        pays out rewards and returned bonds

    Figures can be disputed until their dispute window ends.
    """
    from rackstream.formatting import exact_dollars
    from rackstream.operations.reporting import disputes, reporters
    from rackstream.operations.reporting.posted_reports import ClusterEpoch

    if sum(one is not None for one in (statement, refute, evidence, pay)) != 1:
        raise click.UsageError(
            "exactly one of --statement, --refute, --evidence and --pay is required"
        )
    given = {"url": url, "gpu": gpu}
    needed = _NEEDED[refute] if refute is not None else ()
    if {name for name, value in given.items() if value is not None} != set(needed):
        raise click.UsageError(
            "--refute root needs --url, --refute energy needs --url and --gpu; nothing else does"
        )
    is_dispute = statement is not None or refute is not None
    if {cluster_id is not None, epoch is not None} != {is_dispute}:
        raise click.UsageError(
            "--statement and --refute need --cluster and --epoch; --evidence and --pay do not"
        )
    record = open_record(deployments)
    system = record.system()
    sender = signer(account)
    if evidence is not None:
        fault = reporters.prove(system, read_text(evidence).encode(), sender)
        click.echo(
            f"{fault.operator} lost its bond of {exact_dollars(fault.forfeited_usd6)}; reward for"
            f" {sender.address}: {exact_dollars(fault.reward_usd6)} (`challenge --pay` pays it)"
        )
    elif pay is not None:
        click.echo(f"{exact_dollars(disputes.pay(system, pay, sender))} paid to {pay}")
    elif cluster_id is not None and epoch is not None:
        start = record.deployment.contracts["MetricsOracle"].block
        subject = ClusterEpoch(cluster_id, epoch, start)
        if statement is not None:
            disputes.challenge(system, subject, statement, sender)
        elif refute == "hardware":
            disputes.refute_by_hardware(system, subject, sender)
        elif gpu is None:
            disputes.refute_by_root(system, subject, str(url), sender)
        else:
            disputes.refute_by_energy(system, subject, str(url), gpu, sender)
        for line in disputes.describe(system, subject):
            click.echo(line)
