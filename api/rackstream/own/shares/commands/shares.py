"""Defines the command `rackstream share`."""

from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from rackstream.base.tables.options import layout_option
from rackstream.domain.formatting import share_count, utc
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import (
    DOCUMENT_HELP,
    SHARES,
    Country,
    InputFile,
    Reference,
    UtcTime,
    Wallet,
    cluster_argument,
)

if TYPE_CHECKING:
    from rackstream.base.tables.layout import Layout
    from rackstream.domain.types import Address
    from rackstream.kit.cli.run import Run
    from rackstream.own.shares.plans import LimitChange

share = Noun(
    "share", "Issue, transfer, limit and freeze a cluster's shares.", common=("transfer", "holders")
)

_wallet_option = click.option("--wallet", type=Wallet(), required=True, help="The holder's wallet.")


@share.idempotent("issue", signer="the cluster's issuer")
@cluster_argument
@click.option("--to", "wallet", type=Wallet(), help="One investor's wallet; needs --shares.")
@click.option("--shares", "amount", type=SHARES, help="The investor's total allocation.")
@click.option(
    "--csv",
    "path",
    type=InputFile(),
    help="A list of allocations instead, CSV or .xlsx, with the columns wallet and shares.",
)
@layout_option("wallet=NAME,shares=NAME")
async def issue(
    run: Run,
    cluster_id: int,
    wallet: Address | None,
    amount: int | None,
    path: Path | None,
    layout: Layout,
) -> None:
    """Issue shares to one admitted investor, or to a list of them.

    For each wallet, give the total number of shares, including those issued to it earlier. The
    command issues only the difference. So you can safely use a list again, even with new lines or
    higher totals. A long list is checked as a whole, and then sent in batches.
    """
    from rackstream.base.tables.questions import read_asking
    from rackstream.own.shares import issuing
    from rackstream.own.shares.allocations import read_allocations

    as_issuer = run.platform, run.address, cluster_id
    if path is not None and wallet is None and amount is None:
        read = partial(read_allocations, path, find=run.connection.find_signer)
        allocations = read_asking(read, layout, can_ask=run.can_ask)
        for note in allocations.notes:
            run.warn(note)
        plan = await issuing.issue(*as_issuer, allocations, allocations.rows)
        plan = replace(plan, terms=[*plan.terms, *allocations.terms])
    elif path is None and wallet is not None and amount is not None:
        plan = await issuing.issue(*as_issuer, {wallet: amount})
    else:
        raise click.UsageError("give either --csv, or both --to and --shares")
    if plan.steps:
        await issuing.require_funding(run.platform, cluster_id)
    sent = await run.send(plan)
    events = sent.events(await run.platform.share(cluster_id), "Transfer")
    issued = {event.fields["to"]: event.fields["value"] for event in events}
    for holder, units in issued.items():
        run.say(f"issued {share_count(units)} of cluster {cluster_id} to {holder}", issued=issued)


@share.reads("check-transfer")
@cluster_argument
@click.option("--owner", type=Wallet(), required=True, help="The sending wallet.")
@click.option("--to", type=Wallet(), required=True, help="The receiving wallet.")
@click.option("--shares", "amount", type=SHARES, required=True, help="Number of shares.")
async def check_transfer(
    run: Run, cluster_id: int, owner: Address, to: Address, amount: int
) -> None:
    """Say whether shares can be transferred now, and if not, why."""
    from rackstream.own.shares.reader import transfer_refusal

    await run.platform.cluster(cluster_id)
    reason = await transfer_refusal(run.platform, cluster_id, owner, to, amount) or None
    run.show({"isPossible": reason is None, "reason": reason}, reason or "the transfer is possible")


limits = share.noun("limits", "Limit who can hold how many shares.")


@limits.reads("view")
@cluster_argument
async def view_limits(run: Run, cluster_id: int) -> None:
    """Show who may hold a cluster's shares: the limits in force, and scheduled changes."""
    from rackstream.own.shares.messages import describe_rules
    from rackstream.own.shares.reader import read_rules

    rules = await read_rules(run.platform, cluster_id)
    run.show(rules, *describe_rules(rules))


@limits.idempotent("set", signer="the cluster's issuer")
@cluster_argument
@click.option("--min-shares", type=SHARES, help="Minimum holding of an investor.")
@click.option("--max-shares", type=SHARES, help="Maximum holding of an investor. 0: no limit.")
@click.option(
    "--max-holders",
    type=click.IntRange(0, 2**32 - 1),
    help="Maximum number of investors. 0: no limit.",
)
@click.option(
    "--lock-retail", type=UtcTime(), help="Retail investors cannot send before this date."
)
@click.option("--lock-professional", type=UtcTime(), help="Lock-up of professional investors.")
@click.option("--lock-institution", type=UtcTime(), help="Lock-up of institutions.")
@click.option(
    "--exclude",
    multiple=True,
    type=Country(),
    help="Country to exclude, as ISO 3166-1 code or English name. Repeatable.",
)
@click.option("--admit", multiple=True, type=Country(), help="Country to admit again. Repeatable.")
async def set_limits(run: Run, /, cluster_id: int, **options: Any) -> None:
    """Change who may hold a cluster's shares. Limits that you do not name stay as they are.

    Looser limits take effect at once. After shares have been issued, a tighter limit waits for
    seven days, and you must then run `apply`. Issued shares cannot get a new or longer lock-up.
    """
    from rackstream.own.shares import plans

    change = limit_change(**options)
    if change == plans.LimitChange():
        raise click.UsageError("name a limit to change, as in --max-holders 2000")
    await run.send(await plans.set_limits(run.platform, run.address, cluster_id, change))
    await view_limits.call(run, cluster_id=cluster_id)


def limit_change(
    min_shares: int | None,
    max_shares: int | None,
    max_holders: int | None,
    exclude: tuple[int, ...],
    admit: tuple[int, ...],
    **locks: int | None,
) -> LimitChange:
    from rackstream.own.shares.contract import InvestorClass
    from rackstream.own.shares.plans import LimitChange

    locked_until = {
        group: until
        for group in InvestorClass
        if (until := locks[f"lock_{group.name.lower()}"]) is not None
    }
    return LimitChange(min_shares, max_shares, max_holders, locked_until, exclude, admit)


@limits.idempotent("apply", signer="anybody")
@cluster_argument
async def apply_limits(run: Run, cluster_id: int) -> None:
    """Put scheduled holding limits in force, once their notice period has ended."""
    from rackstream.own.shares import plans

    await run.send(await plans.apply_limits(run.platform, run.address, cluster_id))
    await view_limits.call(run, cluster_id=cluster_id)


@limits.idempotent("cancel", signer="the cluster's issuer")
@cluster_argument
async def cancel_limits(run: Run, cluster_id: int) -> None:
    """Cancel the scheduled limits."""
    from rackstream.own.shares import plans

    await run.send(await plans.cancel_limits(run.platform, run.address, cluster_id))
    await view_limits.call(run, cluster_id=cluster_id)


freeze = share.noun("freeze", "Freeze a wallet's shares by legal order.")


@freeze.idempotent("create", signer="the cluster's transfer agent")
@cluster_argument
@_wallet_option
@click.option("--shares", "amount", type=SHARES, help="Total number of frozen shares.")
@click.option("--whole", is_flag=True, help="Freeze all shares, also later ones, and their income.")
@click.option("--reference", type=Reference(), required=True, help=DOCUMENT_HELP)
async def create_freeze(
    run: Run, cluster_id: int, wallet: Address, amount: int | None, whole: bool, reference: bytes
) -> None:
    """Freeze shares at once. The freeze expires unless the trustee confirms it in time."""
    from rackstream.own.shares import contract, messages, plans

    if (amount is None) != whole:
        raise click.UsageError("either --shares or --whole is required")
    frozen = contract.WHOLE if amount is None else amount
    sent = await run.send(
        await plans.freeze(run.platform, run.address, cluster_id, wallet, frozen, reference)
    )
    until = sent.events(run.platform.contract("Enforcement"), "AccountFrozen")[-1].fields[
        "expiresAt"
    ]
    run.say(
        f"{messages.describe_frozen(frozen)} of {wallet} are frozen until {utc(until)}, or until"
        " lifted if the trustee confirms the freeze",
        expiresAt=until,
    )


@freeze.idempotent("confirm", signer="the cluster's trustee")
@cluster_argument
@_wallet_option
async def confirm_freeze(run: Run, cluster_id: int, wallet: Address) -> None:
    """Confirm a freeze, so that it lasts until it is lifted."""
    from rackstream.own.shares import plans

    await run.send(await plans.confirm_freeze(run.platform, run.address, cluster_id, wallet))
    run.say(f"the freeze of {wallet} is confirmed and lasts until it is lifted")


@freeze.idempotent("lift", signer="the transfer agent; for a confirmed freeze, the trustee")
@cluster_argument
@_wallet_option
@click.option(
    "--shares", "amount", type=SHARES, default=0, help="How many stay frozen. Default: none."
)
async def lift_freeze(run: Run, cluster_id: int, wallet: Address, amount: int) -> None:
    """Unfreeze some or all of a wallet's frozen shares."""
    from rackstream.own.shares import plans

    await run.send(await plans.lift_freeze(run.platform, run.address, cluster_id, wallet, amount))
    run.say(f"{wallet} now has {share_count(amount)} frozen", frozen=amount)


@freeze.idempotent("waive", signer="the cluster's trustee")
@cluster_argument
@_wallet_option
async def waive_wait(run: Run, cluster_id: int, wallet: Address) -> None:
    """Allow a new freeze at once, after one that ended without confirmation."""
    from rackstream.own.shares import plans

    await run.send(await plans.waive_wait(run.platform, run.address, cluster_id, wallet))
    run.say(f"{wallet} can be frozen again")


@freeze.idempotent("expire", signer="anybody")
@cluster_argument
@_wallet_option
async def expire_freeze(run: Run, cluster_id: int, wallet: Address) -> None:
    """End a freeze that was not confirmed in time."""
    from rackstream.own.shares import plans

    await run.send(await plans.expire_freeze(run.platform, run.address, cluster_id, wallet))
    run.say(f"the unconfirmed freeze of {wallet} has ended")
