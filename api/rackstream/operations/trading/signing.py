"""Shows, signs and sends the plans of `rackstream.market`."""

from __future__ import annotations

from collections.abc import Sequence

import click
from ape import chain
from ape.api import AccountAPI

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.plan import Plan, Step
from rackstream.chain.views import Log
from rackstream.deployment.network import query_chain
from rackstream.domain.signing.codec import parse_digest
from rackstream.errors import ChainUnavailable
from rackstream.operations.command_line import confirm


def confirm_plan(plan: Plan, *, again: bool, yes: bool) -> None:
    """Print a plan and ask. Ends the command if it was done before, or the answer is no."""
    if plan.done_before and not again:
        raise click.ClickException(f"{plan.done_before} Add --again to do it once more.")
    for step in reversed(plan.steps):
        click.echo(step.text)
    confirm("Sign?", yes)


def send_plan(plan: Plan, account: AccountAPI, deployment: Deployment) -> Sequence[Log]:
    """Send a plan's transactions; returns the logs of its action."""
    *_, tx_hash = [_send(step, account) for step in plan.steps]

    async def logs(client: ChainClient) -> Sequence[Log]:
        receipt = await client.receipt(parse_digest(tx_hash, "transaction"))
        if receipt is None:
            raise ChainUnavailable(client.node.url, f"it no longer has transaction {tx_hash}")
        return receipt.logs

    return query_chain(deployment.chain_id, logs)


def _send(step: Step, account: AccountAPI) -> str:
    transaction = chain.provider.network.ecosystem.create_transaction(
        sender=account.address, receiver=step.to, data=step.data
    )
    return str(account.call(transaction).txn_hash)
