"""Defines the legacy commands that `rackstream offering` replaces."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import click

from rackstream.cli.legacy.spelling import old, same, yes_option
from rackstream.features.offerings import commands
from rackstream.formatting import counted
from rackstream.kit.cli.options import Wallet, cluster_option

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

offer = same("offer", commands.create)
constitute = same("constitute", commands.finalize, asks=True)
cancel = same("cancel", commands.cancel, asks=True)
withdraw = same("withdraw", commands.unsubscribe)
refund = same("refund", commands.refund)
allot = same("allot", commands.allot)
pay_supplier = same("pay_supplier", commands.pay_supplier)
give_back = same("give_back", commands.return_funds, asks=True)


@old("subscribe", signer="the account that pays")
@cluster_option
@click.option(
    "--shares", type=click.IntRange(1, 2**48 - 1), required=True, help="Number of whole shares."
)
@click.option(
    "--investor", type=Wallet(), help="Gets the shares, and any refund. Default: the payer."
)
@click.option("--in-all", is_flag=True, help="--shares includes earlier subscriptions.")
@yes_option
async def subscribe(run: Run, cluster_id: int, **options: Any) -> None:
    """Pay for shares of an offered cluster. Asks to confirm only if the investor already
    subscribed."""
    from rackstream.features.offerings.contract import Offering

    investor = options["investor"] or run.address
    before = (await run.platform.get(Offering).subscription_of(cluster_id, investor)).shares
    if before:
        run.say(f"{investor} has already subscribed to {counted(before, 'share')}.")
    else:
        run.asks = False
    await commands.subscribe.call(run, cluster_id=cluster_id, again=True, **options)
