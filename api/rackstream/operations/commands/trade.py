"""List, post, take or cancel offers of a cluster's shares."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final

import click

from rackstream.cli.legacy.spelling import chosen_action
from rackstream.kit.cli.options import SixDecimals, Wallet
from rackstream.operations.command_line import (
    account_option,
    command,
    open_record,
    signer,
    yes_option,
)

_POSTING: Final = ("cluster", "price"), ("hours", "min_shares", "taker", "again")
_ACTIONS: Final = {
    "sell": _POSTING,
    "buy": _POSTING,
    "take": ((), ("shares", "again")),
    "cancel": ((), ()),
    "cluster": ((), ()),
}


@command
@account_option("the seller or the buyer")
@click.option("--cluster", type=click.IntRange(1, 2**32 - 1), help="Id of the cluster.")
@click.option("--sell", type=SixDecimals(), help="Offer to sell this number of shares.")
@click.option("--buy", type=SixDecimals(), help="Offer to buy this number of shares.")
@click.option("--price", type=SixDecimals(), help="Dollars a share.")
@click.option("--hours", type=click.IntRange(1, 720), help="How long it is open. Default: 24.")
@click.option("--min-shares", type=SixDecimals(), help="The smallest trade that you accept.")
@click.option("--taker", type=Wallet(), help="The only account that may take the offer.")
@click.option("--take", metavar="OFFER", help="Trade with the maker of this offer.")
@click.option("--shares", type=SixDecimals(), help="How many to take. Default: all that are left.")
@click.option("--cancel", metavar="OFFER", help="Withdraw what is left of your offer.")
@click.option("--again", is_flag=True, help="Post the same offer, or take from one, once more.")
@yes_option
def cli(account: str | None, yes: bool, deployments: Path | None, **given: Any) -> None:
    """List, post, take or cancel offers of a cluster's shares.

    --cluster alone lists offers and trades. Shares and dollars stay in their wallets until an offer
    is taken, and then move together. If a trade would be refused, the command names the reason and
    the nearest numbers of shares that would pass, and signs nothing.
    """
    from rackstream.cli.console.trade_verbs import TradeVerbs
    from rackstream.features.trades.messages import describe_outcome
    from rackstream.features.trades.plans import DEFAULT_HOURS, OfferDraft
    from rackstream.kit.cli.tables import standard_output
    from rackstream.operations.trading.signing import confirm_plan
    from rackstream.operations.trading.trader import Trader

    action = chosen_action(_ACTIONS, given)
    if action == "cluster":
        verbs = TradeVerbs(deployments, standard_output())
        verbs.offers(given["cluster"])
        verbs.trades(given["cluster"])
        return
    trader = Trader(open_record(deployments), signer(account))
    if action == "take":
        plan = trader.plan_take(given["take"], given["shares"])
    elif action == "cancel":
        plan = trader.plan_cancel(given["cancel"])
    else:
        plan = trader.plan_post(
            OfferDraft(
                given["cluster"],
                action == "sell",
                given[action],
                given["price"],
                given["hours"] or DEFAULT_HOURS,
                given["min_shares"] or 0,
                given["taker"],
            )
        )
    confirm_plan(plan, again=given["again"], yes=yes or action == "cancel")
    event = trader.send(plan)
    click.echo(describe_outcome([event], trader.address))
    click.echo(f"Transaction 0x{event.log.tx_hash.hex()}")
