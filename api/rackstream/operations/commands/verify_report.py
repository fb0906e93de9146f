"""Compare a reporter's figures and proofs of an epoch with the chain."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import cluster_option, epoch_option
from rackstream.operations.command_line import command, open_record


@command
@cluster_option
@epoch_option
@click.option("--url", required=True, help="A reporter, such as http://127.0.0.1:8080.")
@click.option("--gpu", help="UUID or id of a GPU, to check its first and last sample too.")
@click.option(
    "--at-ms", type=int, help="With --gpu: check the sample with this time in Unix milliseconds."
)
def cli(
    cluster_id: int,
    epoch: int,
    url: str,
    gpu: str | None,
    at_ms: int | None,
    deployments: Path | None,
) -> None:
    """Compare a reporter's figures and proofs of an epoch with the chain.

    Exit status 1 if they differ.
    """
    from rackstream.operations.reporting import report_verification

    if gpu is None and at_ms is not None:
        raise click.UsageError("--at-ms needs --gpu")
    system = open_record(deployments).system()
    report = report_verification.fetch(url, cluster_id, epoch, gpu, at_ms)
    checks = list(report_verification.verify(system, report))
    for check in checks:
        click.echo(f"{'✓' if check.holds else '✗'} {check.what}")
    if not all(check.holds for check in checks):
        raise click.ClickException("the reporter's answer differs from the chain, see ✗ above")
