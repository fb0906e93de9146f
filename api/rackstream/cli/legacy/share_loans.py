"""Defines the old name of the command `rackstream share-loan`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

import click

from rackstream.cli.legacy.spelling import chosen_action, old, yes_option
from rackstream.features.share_loans import commands
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.options import (
    SHARES,
    SixDecimals,
    Wallet,
)

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

_OWN_LOAN: Final = ("cluster",), ("borrower",)
_NAMED_LOAN: Final = ("cluster", "borrower"), ()
_ACTIONS: Final = {
    "offer": (
        ("cluster", "limit", "rate_bps", "notice_days"),
        ("hours", "min_dollars", "borrower", "again"),
    ),
    "cancel": ((), ()),
    "admit": _NAMED_LOAN,
    "borrow": (("dollars",), ("shares", "borrower", "again")),
    "repay": (("cluster",), ("borrower", "dollars", "again")),
    "collect": _OWN_LOAN,
    "release": _OWN_LOAN,
    "release_to": (("cluster",), ("borrower", "shares", "again")),
    "price": (("cluster",), ("borrower", "hours")),
    "call": _NAMED_LOAN,
    "withdraw_call": _NAMED_LOAN,
    "forgive": (("cluster", "borrower"), ("dollars", "again")),
    "assign": _NAMED_LOAN,
    "lower": _NAMED_LOAN,
    "buy": (("cluster", "borrower"), ("again",)),
    "pay_owed": ((), ()),
    "cluster": ((), ("borrower",)),
}
_VERBS: Final[Mapping[str, tuple[Verb[...], str]]] = {
    "offer": (commands.post_offer, "dollars"),
    "cancel": (commands.cancel, "offer"),
    "admit": (commands.admit, ""),
    "borrow": (commands.borrow, "offer"),
    "repay": (commands.repay, ""),
    "collect": (commands.collect, ""),
    "release": (commands.release, ""),
    "release_to": (commands.release, "to"),
    "price": (commands.set_price, "price"),
    "call": (commands.call, ""),
    "withdraw_call": (commands.cancel_call, ""),
    "forgive": (commands.forgive, ""),
    "assign": (commands.assign, "to"),
    "lower": (commands.lower_price, ""),
    "buy": (commands.buy, "shares"),
    "pay_owed": (commands.pay_lender, "lender"),
}
"""Maps each action flag to the command to run, and to the parameter that takes the flag's value."""

_WITHOUT_RISK: Final = frozenset({"admit", "cancel", "collect", "release", "lower", "pay_owed"})


@old("share_loan", signer="lender, borrower, buyer or KYC provider")
@click.option("--cluster", type=click.IntRange(1, 2**32 - 1), help="Id of the cluster.")
@click.option("--borrower", type=Wallet(), help="The borrower. Default: the account's own.")
@click.option("--offer", type=SixDecimals(), help="Lender: offer to lend these dollars.")
@click.option("--limit", type=SixDecimals(), help="The most dollars that you lend on a share.")
@click.option(
    "--rate-bps",
    type=click.IntRange(0, 10_000),
    help="Annual interest in basis points: 1100 is 11 %.",
)
@click.option("--notice-days", type=click.IntRange(7, 90), help="Time to repay after a call.")
@click.option("--min-dollars", type=SixDecimals(), help="The smallest loan that you accept.")
@click.option("--hours", type=click.IntRange(1, 720), help="Life of offer or price. Default: 24.")
@click.option("--cancel", metavar="OFFER", help="Lender: withdraw what is left of your offer.")
@click.option("--call", is_flag=True, help="Lender: give notice.")
@click.option("--withdraw-call", is_flag=True, help="Lender: end the notice or the auction.")
@click.option("--forgive", is_flag=True, help="Lender: forgive --dollars of the debt, or all.")
@click.option("--assign", type=Wallet(), help="Lender: give the loan to this lender.")
@click.option("--admit", is_flag=True, help="KYC provider: attest the borrower's loan wallet.")
@click.option("--borrow", metavar="OFFER", help="Borrow --dollars from this offer.")
@click.option("--dollars", type=SixDecimals(), help="How much to borrow, repay or forgive.")
@click.option("--shares", type=SHARES, help="How many to put up or release.")
@click.option("--repay", is_flag=True, help="Repay --dollars, or all and release the shares.")
@click.option("--price", type=SixDecimals(), help="Borrower: sell collateral; 0 withdraws.")
@click.option("--collect", is_flag=True, help="Repay the loan with its shares' income.")
@click.option("--release", is_flag=True, help="Return the shares of a repaid loan.")
@click.option("--release-to", type=Wallet(), help="Borrower: send them to this wallet instead.")
@click.option("--lower", is_flag=True, help="Take a fifth off an auction's price.")
@click.option("--buy", type=SHARES, help="Buy this number of a loan's shares.")
@click.option("--pay-owed", type=Wallet(), help="Pay this lender what the stablecoin refused.")
@click.option("--again", is_flag=True, help="Do once more what was done before.")
@yes_option
async def share_loan(run: Run, **given: Any) -> None:
    """Lend or borrow against a cluster's shares, or buy the shares of a loan.

    With only --cluster, it lists offers and loans. Add --borrower to show one loan. Each loan has
    its own wallet that holds the pledged shares. The income of these shares repays the loan. If a
    transaction would be refused, the command gives the reason and signs nothing.
    """
    action = chosen_action(_ACTIONS, given)
    required, allowed = _ACTIONS[action]
    # Maps each old option to the verb's parameter that takes its value.
    parameters = {option: option for option in (*required, *allowed)}
    parameters["cluster"] = "cluster_id"
    verb: Verb[...]
    if action == "cluster":
        verb = commands.list_loans if given["borrower"] is None else commands.view
    else:
        verb, action_parameter = _VERBS[action]
        parameters[action] = action_parameter
    options = {
        parameter: given[option]
        for option, parameter in parameters.items()
        if parameter and given[option] is not None
    }
    if action in _WITHOUT_RISK:
        run.asks = False
    await verb.call(run, **options)
