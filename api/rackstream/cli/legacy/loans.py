"""Defines the old names of the commands `rackstream loan` and `rackstream consent`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import click

from rackstream.cli.legacy.spelling import old, same, yes_option
from rackstream.features.loans.commands import consents, loans
from rackstream.kit.cli.options import cluster_option, loan_option

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

borrow = same("borrow", loans.propose, asks=True)
lend = same("lend", loans.fund, asks=True)
repay = same("repay", loans.repay, asks=True)
claim_loan = same("claim_loan", loans.claim)
wind_up = same("wind_up", consents.wind_up, asks=True)
act = same("act", consents.execute, asks=True, flags={"call_id": "--call"})


@old("sweep_cash", signer="the cluster's trustee")
@cluster_option
@loan_option
@click.option("--on/--off", "is_on", default=None, required=True, help="Start or stop the sweep.")
@loans.document_option
async def sweep_cash(run: Run, is_on: bool, **options: Any) -> None:
    """Start or stop a cash sweep, in which all income after running cost repays a loan."""
    await (loans.start_sweep if is_on else loans.stop_sweep).call(run, **options)


@old("consent", signer=consents.OFFICE)
@cluster_option
@click.option("--call", "call_id", metavar="ID", help="The first digits of a listed call's id.")
@consents.request_options
@click.option("--object", "objects", is_flag=True, help="Object instead of agreeing.")
@yes_option
async def consent(
    run: Run, cluster_id: int, call_id: str | None, objects: bool, **changes: Any
) -> None:
    """Agree to a proposed change, or object to it. Without options, list the pending proposals."""
    chosen = sum(value is not None for value in (call_id, *changes.values()))
    if chosen > 1:
        raise click.UsageError(
            "choose one proposal: give either its id with --call, or one option that describes"
            " the change"
        )
    if not chosen:
        await consents.list_calls.call(run, cluster_id=cluster_id)
        return
    if call_id is None:
        call = await consents.requested_call(run, cluster_id, changes)
    else:
        call = await consents.listed_call(run, cluster_id, call_id)
    await consents.send_consent(run, cluster_id, call, agrees=not objects)
