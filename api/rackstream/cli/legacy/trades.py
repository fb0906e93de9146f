"""Defines the legacy command that `rackstream trade` replaces."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import click

from rackstream.cli.legacy.spelling import chosen_action, old, yes_option
from rackstream.features.trades import commands
from rackstream.kit.cli.options import (
    SHARES,
    SixDecimals,
    Wallet,
)

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

_POSTING: Final = ("cluster", "price"), ("hours", "min_shares", "taker", "again")
_ACTIONS: Final = {
    "sell": _POSTING,
    "buy": _POSTING,
    "take": ((), ("shares", "again")),
    "cancel": ((), ()),
    "cluster": ((), ()),
}


@old("trade", signer="the seller or the buyer")
@click.option("--cluster", type=click.IntRange(1, 2**32 - 1), help="Id of the cluster.")
@click.option("--sell", type=SHARES, help="Offer to sell this number of shares.")
@click.option("--buy", type=SHARES, help="Offer to buy this number of shares.")
@click.option("--price", type=SixDecimals(), help="Dollars per share.")
@click.option(
    "--hours", type=click.IntRange(1, 720), help="How long the offer is open. Default: 24."
)
@click.option("--min-shares", type=SHARES, help="The smallest trade that you accept.")
@click.option("--taker", type=Wallet(), help="The only account that may take the offer.")
@click.option("--take", metavar="OFFER", help="Trade with the maker of this offer.")
@click.option("--shares", type=SHARES, help="How many to take. Default: all that are left.")
@click.option("--cancel", metavar="OFFER", help="Withdraw what is left of your offer.")
@click.option("--again", is_flag=True, help="Post the same offer, or take from one, once more.")
@yes_option
async def trade(run: Run, **given: Any) -> None:
    """List, post, take or cancel offers of a cluster's shares.

    With only --cluster, it lists offers and trades. Shares and dollars stay in their owners'
    wallets until an offer is taken. If a trade would be refused, the command signs nothing. It
    gives the reason, and the nearest numbers of shares that would be accepted.
    """
    action = chosen_action(_ACTIONS, given)
    again = given["again"]
    if action == "cluster":
        await commands.list_market.call(run, cluster_id=given["cluster"])
    elif action == "take":
        await commands.take.call(run, offer=given["take"], shares=given["shares"], again=again)
    elif action == "cancel":
        run.asks = False
        await commands.cancel.call(run, offer=given["cancel"])
    else:
        terms = {name: given[name] for name in ("price", *_POSTING[1]) if given[name] is not None}
        verb = commands.sell if action == "sell" else commands.buy
        await verb.call(run, cluster_id=given["cluster"], shares=given[action], **terms)
