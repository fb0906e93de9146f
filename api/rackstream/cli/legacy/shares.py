"""Keeps the old names of `rackstream share`, `investor`, `pledge` and `legal-order` working."""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from typing import TYPE_CHECKING, Any

import click

from rackstream.cli.legacy.spelling import old, same
from rackstream.features.shares.commands import investors, orders, pledges, shares
from rackstream.kit.cli.nouns import Action, Verb
from rackstream.kit.cli.options import DOCUMENT_HELP, ID, Reference, Wallet, cluster_option

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

admit_investor = same("admit_investor", investors.admit)
revoke_investor = same("revoke_investor", investors.revoke, asks=True)
issue_shares = same("issue_shares", shares.issue)
release = same("release", pledges.release)
admit_taker = same("admit_taker", pledges.allow_taker)
recover = same("recover", orders.recover)

_from_option = click.option("--from", "owner", type=Wallet(), required=True, help="The sender.")


def _options_of(verb: Verb[...], *, without: str | None = None) -> Callable[[Action], Action]:
    """Return a decorator that adds `--cluster` and the options of `verb` to a legacy command."""

    def add(action: Action) -> Action:
        kept = [copy(part) for part in verb.own if part.name not in ("cluster_id", without)]
        vars(action).setdefault("__click_params__", []).extend(reversed(kept))
        return cluster_option(action)

    return add


@old("why_not")
@_options_of(shares.check_transfer, without="owner")
@_from_option
async def why_not(run: Run, **options: Any) -> None:
    """Explain why shares cannot be transferred from one wallet to another now."""
    await shares.check_transfer.call(run, **options)


@old("limits", signer="the cluster's issuer; for --apply anybody")
@_options_of(shares.set_limits)
@click.option("--apply", is_flag=True, help="Put scheduled limits in force after their notice.")
@click.option("--withdraw", is_flag=True, help="Withdraw scheduled limits.")
async def limits(run: Run, cluster_id: int, apply: bool, withdraw: bool, **options: Any) -> None:
    """Limit who can hold a cluster's shares, and how many. Without an option: show all limits."""
    from rackstream.features.shares import plans

    if (change := shares.limit_change(**options)) != plans.LimitChange():
        await run.send(await plans.set_limits(run.platform, run.address, cluster_id, change))
    if withdraw:
        await run.send(await plans.cancel_limits(run.platform, run.address, cluster_id))
    if apply:
        await run.send(await plans.apply_limits(run.platform, run.address, cluster_id))
    await shares.view_limits.call(run, cluster_id=cluster_id, how_to_apply="--apply")


@old("encumber", signer="the owner of the shares")
@_options_of(pledges.create, without="again")
async def encumber(run: Run, **options: Any) -> None:
    """Pledge shares to a contract, in addition to those already pledged to it."""
    await pledges.create.call(run, again=True, **options)


@old("freeze", signer="the transfer agent; for confirm the trustee; for lapse anybody")
@_options_of(shares.create_freeze, without="reference")
@click.option("--reference", type=Reference(), help=DOCUMENT_HELP)
@click.option(
    "--act",
    type=click.Choice(["freeze", "confirm", "lift", "lapse"]),
    default="freeze",
    show_default=True,
    help="confirm: until lifted. lift: lower to --shares (default 0). lapse: end a freeze that was"
    " not confirmed in time.",
)
async def freeze(
    run: Run, act: str, amount: int | None, whole: bool, reference: bytes | None, **holder: Any
) -> None:
    """Freeze a wallet's shares, or confirm, lift or end a freeze."""
    if act == "confirm":
        await shares.confirm_freeze.call(run, **holder)
    elif act == "lift":
        await shares.lift_freeze.call(run, amount=amount or 0, **holder)
    elif act == "lapse":
        await shares.expire_freeze.call(run, **holder)
    elif reference is None:
        raise click.UsageError("a freeze needs --reference, and either --shares or --whole")
    else:
        await shares.create_freeze.call(
            run, amount=amount, whole=whole, reference=reference, **holder
        )


@old("force_transfer", signer="the cluster's transfer agent")
@_options_of(orders.transfer, without="owner")
@_from_option
async def force_transfer(run: Run, **options: Any) -> None:
    """Propose to move frozen shares by legal order."""
    await orders.transfer.call(run, **options)


@old(
    "order",
    signer="to confirm the trustee, to cancel trustee or transfer agent, to execute anybody",
)
@click.option("--confirm", type=ID, metavar="ID", help="Confirm the order with this id.")
@click.option("--cancel", type=ID, metavar="ID", help="Cancel it.")
@click.option("--execute", type=ID, metavar="ID", help="Execute it after its waiting time.")
async def order(run: Run, confirm: int | None, cancel: int | None, execute: int | None) -> None:
    """Confirm, cancel or execute a forced transfer or recovery. By default, list these orders."""
    verbs = (orders.confirm, confirm), (orders.cancel, cancel), (orders.execute, execute)
    named = [(verb, order_id) for verb, order_id in verbs if order_id is not None]
    if len(named) > 1:
        raise click.UsageError("--confirm, --cancel and --execute exclude each other")
    for verb, order_id in named:
        await verb.call(run, order_id=order_id)
    if not named:
        await orders.list_orders.call(run, if_none=())
