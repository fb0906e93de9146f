"""Defines the command `rackstream pledge`, which pledges shares and releases them."""

from typing import TYPE_CHECKING

import click

from rackstream.domain.formatting import share_count, shares
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import SHARES, UtcTime, Wallet, cluster_argument

if TYPE_CHECKING:
    from rackstream.domain.types import Address
    from rackstream.kit.cli.run import Run

pledge = Noun("pledge", "Pledge shares to a contract, and assign their income.")


@pledge.reads("list", has_account=True)
@click.option("--owner", type=Wallet(), help="The owner of the shares. Default: your account.")
async def list_pledges(run: Run, owner: Address | None) -> None:
    """List each pledge, with its taker, its expiry, and who gets the shares' income."""
    from rackstream.own.shares.reader import read_pledges
    from rackstream.own.shares.tables import pledges_table

    owner = owner or run.address
    pledges = await read_pledges(run.platform, owner)
    run.show({"owner": owner, "pledges": pledges}, pledges_table(owner, pledges))


@pledge.spends("create", signer="the owner of the shares")
@cluster_argument
@click.option(
    "--taker",
    type=Wallet(),
    required=True,
    help="The contract. It can deliver the shares to others.",
)
@click.option("--shares", "amount", type=SHARES, required=True, help="Number of shares.")
@click.option(
    "--until", type=UtcTime(), help="Expiry in UTC. Default: until the taker releases them."
)
@click.option("--assign", type=SHARES, help="Number of these shares whose income goes to --payee.")
@click.option("--payee", type=Wallet(), help="The recipient of the assigned income.")
async def create(
    run: Run,
    cluster_id: int,
    taker: Address,
    amount: int,
    until: int | None,
    assign: int | None,
    payee: Address | None,
    again: bool,
) -> None:
    """Pledge shares to a contract. You keep their votes, and any income that you do not assign."""
    from rackstream.own.shares import plans

    if (assign is None) != (payee is None):
        raise click.UsageError("--assign and --payee must be used together")
    platform = run.platform
    owner = run.address
    assignment = None if assign is None or payee is None else (assign, payee)
    plan = await plans.pledge(
        platform, owner, cluster_id, taker, amount, until=until, assignment=assignment
    )
    await run.send(plan, again=again)
    total = (await (await platform.share(cluster_id)).encumbrance_of(owner, taker)).amount
    run.say(f"{owner} has pledged {share_count(total)} to {taker}", pledged=total)
    if assign is not None:
        run.say(f"the income of {shares(assign)} of them goes to {payee} until the pledge ends")


@pledge.spends("release", signer="the taker; for --expired, anybody")
@cluster_argument
@click.option("--owner", type=Wallet(), required=True, help="Owner of the shares.")
@click.option("--shares", "amount", type=SHARES, help="Number of shares. Default: all.")
@click.option(
    "--expired", type=Wallet(), metavar="TAKER", help="Release an expired pledge to TAKER instead."
)
async def release(
    run: Run,
    cluster_id: int,
    owner: Address,
    amount: int | None,
    expired: Address | None,
    again: bool,
) -> None:
    """Release shares that were pledged to you. With --expired, release anybody's expired pledge."""
    from rackstream.own.shares import plans

    if expired is None:
        plan = await plans.release(run.platform, run.address, cluster_id, owner, amount)
    elif amount is None:
        plan = await plans.release_expired(run.platform, run.address, cluster_id, owner, expired)
    else:
        raise click.UsageError("--expired releases the whole pledge, so leave out --shares")
    sent = await run.send(plan, again=again)
    events = sent.events(await run.platform.share(cluster_id), "Release")
    released = sum(event.fields["amount"] for event in events)
    run.say(f"{share_count(released)} of {owner} released", released=released)


@pledge.idempotent("allow-taker", signer="the platform's admin")
@click.option("--taker", type=Wallet(), required=True, help="A contract, such as a lender's.")
async def allow_taker(run: Run, taker: Address) -> None:
    """Let owners pledge shares to a contract. That contract can transfer the pledged shares."""
    from rackstream.own.shares import plans

    if await run.send(await plans.allow_taker(run.platform, run.address, taker)):
        run.say(f"shares can now be pledged to {taker}")
