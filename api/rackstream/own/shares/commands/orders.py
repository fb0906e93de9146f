"""Defines the command `rackstream legal-order`, which handles forced transfers and recoveries."""

from typing import TYPE_CHECKING

import click

from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import (
    DOCUMENT_HELP,
    ID,
    SHARES,
    Reference,
    Wallet,
    cluster_argument,
)

if TYPE_CHECKING:
    from rackstream.chain.plan import Plan
    from rackstream.domain.types import Address
    from rackstream.kit.cli.run import Run
    from rackstream.own.shares.plans import OrderAction

legal_order = Noun("legal-order", "Move frozen shares by legal order, and recover lost wallets.")

_order_argument = click.argument("order_id", metavar="ORDER", type=ID)
_reference_option = click.option("--reference", type=Reference(), required=True, help=DOCUMENT_HELP)


@legal_order.reads("list")
async def list_orders(run: Run) -> None:
    """List all forced transfers and recoveries, newest first."""
    from rackstream.own.shares.messages import describe_order
    from rackstream.own.shares.reader import read_orders

    orders = await read_orders(run.platform)
    run.show(
        {"orders": orders}, *(map(describe_order, orders) if orders else ["There are no orders."])
    )


@legal_order.reads("view")
@_order_argument
async def view(run: Run, order_id: int) -> None:
    """Show an order, with the reference to its legal document."""
    from rackstream.own.shares.messages import describe_order, describe_reference
    from rackstream.own.shares.reader import read_order

    order = await read_order(run.platform, order_id)
    run.show(order, describe_order(order), describe_reference(order))


@legal_order.offers("transfer", signer="the cluster's transfer agent")
@cluster_argument
@click.option("--owner", type=Wallet(), required=True, help="Wallet with frozen shares.")
@click.option("--to", type=Wallet(), required=True, help="Wallet that receives them.")
@click.option("--shares", "amount", type=SHARES, required=True, help="Number of shares.")
@_reference_option
async def transfer(
    run: Run,
    cluster_id: int,
    owner: Address,
    to: Address,
    amount: int,
    reference: bytes,
    again: bool,
) -> None:
    """Propose a forced transfer of frozen shares.

    Freeze them first. The trustee then confirms the order, and anybody can execute it after 30 days
    (7 before contract release 0.6.0). Meanwhile the holders of an offered cluster can cancel it.
    """
    from rackstream.own.shares.plans import propose_transfer

    arguments = cluster_id, owner, to, amount, reference
    await _propose(run, await propose_transfer(run.platform, run.address, *arguments), again=again)


@legal_order.idempotent("recover", signer="the cluster's transfer agent")
@cluster_argument
@click.option("--lost", type=Wallet(), required=True, help="Wallet whose key is lost.")
@click.option(
    "--replacement", type=Wallet(), required=True, help="Another wallet of the same investor."
)
@_reference_option
async def recover(
    run: Run, cluster_id: int, lost: Address, replacement: Address, reference: bytes
) -> None:
    """Propose to move everything from a lost wallet to another one of the same investor.

    Freeze the whole wallet first. The trustee then confirms the order, and the new wallet executes
    it after 14 days. Each cluster needs its own order: `portfolio lost-key` lists them.
    """
    from rackstream.own.shares.plans import propose_recovery

    arguments = cluster_id, lost, replacement, reference
    await _propose(run, await propose_recovery(run.platform, run.address, *arguments))


@legal_order.idempotent("confirm", signer="the cluster's trustee")
@_order_argument
async def confirm(run: Run, order_id: int) -> None:
    """Confirm a proposed order. The shares of a forced transfer then stay frozen for that order."""
    await _act(run, order_id, "confirm")


@legal_order.idempotent("adopt", signer="the cluster's transfer agent")
@_order_argument
async def adopt(run: Run, order_id: int) -> None:
    """Take over an order whose transfer agent has left office. Until then, it cannot be executed.

    If the trustee has left, its successor confirms the order again.
    """
    await _act(run, order_id, "adopt")


@legal_order.idempotent("cancel", signer="the cluster's trustee or transfer agent")
@_order_argument
async def cancel(run: Run, order_id: int) -> None:
    """Cancel an order that is not executed yet."""
    await _act(run, order_id, "cancel")


@legal_order.idempotent("execute", signer="anybody; for a recovery, the new wallet")
@_order_argument
async def execute(run: Run, order_id: int) -> None:
    """Execute a confirmed order once its waiting period has ended."""
    await _act(run, order_id, "execute")


async def _propose(run: Run, plan: Plan, *, again: bool = False) -> None:
    sent = await run.send(plan, again=again)
    (event,) = sent.events(run.platform.contract("Enforcement"), "OrderProposed")
    await _say_order(run, event.fields["orderId"])


async def _act(run: Run, order_id: int, action: OrderAction) -> None:
    from rackstream.own.shares.plans import act_on_order

    await run.send(await act_on_order(run.platform, run.address, order_id, action))
    await _say_order(run, order_id)


async def _say_order(run: Run, order_id: int) -> None:
    from rackstream.own.shares.messages import describe_order
    from rackstream.own.shares.reader import read_order

    order = await read_order(run.platform, order_id)
    run.say(describe_order(order), order=order)
