"""Lend or borrow against a cluster's shares, or buy the shares of a loan."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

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

if TYPE_CHECKING:
    from rackstream.chain.plan import Plan
    from rackstream.features.share_loans.plans.desk import ShareLoanDesk
    from rackstream.operations.trading.loan_party import ShareLoanParty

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
_WITHOUT_RISK: Final = frozenset({"cancel", "collect", "release", "lower", "pay_owed"})


@command
@account_option("lender, borrower, buyer or KYC provider")
@click.option("--cluster", type=click.IntRange(1, 2**32 - 1), help="Id of the cluster.")
@click.option("--borrower", type=Wallet(), help="Whose loan. Default: the account's own.")
@click.option("--offer", type=SixDecimals(), help="Lender: offer to lend these dollars.")
@click.option("--limit", type=SixDecimals(), help="The most dollars that you lend on a share.")
@click.option("--rate-bps", type=click.IntRange(0, 10_000), help="Interest a year: 1100 is 11 %.")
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
@click.option("--shares", type=SixDecimals(), help="How many to put up or release.")
@click.option("--repay", is_flag=True, help="Repay --dollars, or all and release the shares.")
@click.option("--price", type=SixDecimals(), help="Borrower: sell collateral; 0 withdraws.")
@click.option("--collect", is_flag=True, help="Repay the loan with its shares' income.")
@click.option("--release", is_flag=True, help="Return the shares of a repaid loan.")
@click.option("--release-to", type=Wallet(), help="Borrower: send them to this wallet instead.")
@click.option("--lower", is_flag=True, help="Take a fifth off an auction's price.")
@click.option("--buy", type=SixDecimals(), help="Buy this number of a loan's shares.")
@click.option("--pay-owed", type=Wallet(), help="Pay this lender what the stablecoin refused.")
@click.option("--again", is_flag=True, help="Do once more what was done before.")
@yes_option
def cli(account: str | None, yes: bool, deployments: Path | None, **given: Any) -> None:
    """Lend or borrow against a cluster's shares, or buy the shares of a loan.

    --cluster alone lists offers and loans, and with --borrower it shows one loan. The collateral
    lies in a loan wallet, and its income repays the loan. If a transaction would be refused, the
    command names the reason and signs nothing.
    """
    from rackstream.cli.console.share_loan_verbs import ShareLoanVerbs
    from rackstream.kit.cli.tables import standard_output
    from rackstream.operations.trading.loan_party import ShareLoanParty
    from rackstream.operations.trading.signing import confirm_plan

    action, cluster_id = chosen_action(_ACTIONS, given), given["cluster"]
    if action == "cluster":
        ShareLoanVerbs(deployments, standard_output()).share_loans(cluster_id, given["borrower"])
        return
    party = ShareLoanParty(open_record(deployments), signer(account))
    if action == "admit":
        wallet, is_new = party.admit(cluster_id, given["borrower"])
        state = "is admitted" if is_new else "was already admitted"
        click.echo(f"The loan wallet {wallet} of {given['borrower']} {state}.")
        return
    plan = party.ask(lambda desk: _plan(desk, action, given))
    confirm_plan(plan, again=given["again"], yes=yes or action in _WITHOUT_RISK)
    if _send(party, plan) and action == "repay":
        _release(party, given)


async def _plan(desk: ShareLoanDesk, action: str, given: dict[str, Any]) -> Plan:
    from rackstream.features.share_loans.plans import borrower_plans, buyer_plans, lender_plans
    from rackstream.features.trades.plans import DEFAULT_HOURS

    hours = given["hours"] or DEFAULT_HOURS
    if action == "offer":
        terms = (given[name] for name in ("cluster", "offer", "limit", "rate_bps", "notice_days"))
        cluster_id, amount, limit, rate, notice = terms
        smallest, taker = given["min_dollars"] or 0, given["borrower"]
        return await lender_plans.plan_offer(
            desk,
            lender_plans.LoanOfferDraft(
                cluster_id, amount, limit, rate, notice, hours, smallest, taker
            ),
        )
    if action == "cancel":
        return await lender_plans.plan_cancel(desk, given["cancel"])
    if action == "pay_owed":
        return await lender_plans.plan_owed_payment(desk, given["pay_owed"])
    if action == "borrow":
        amounts = given["dollars"], given["shares"]
        return await borrower_plans.plan_borrowing(
            desk, given["borrow"], *amounts, given["borrower"]
        )
    loan = await desk.loan_id(given["cluster"], given["borrower"])
    if action == "repay":
        return await borrower_plans.plan_repayment(desk, loan, given["dollars"])
    if action == "price":
        return await borrower_plans.plan_price(desk, loan, given["price"], hours)
    if action == "release_to":
        return await borrower_plans.plan_release_to(desk, loan, given[action], given["shares"])
    if action == "forgive":
        return await lender_plans.plan_forgiveness(desk, loan, given["dollars"])
    if action == "assign":
        return await lender_plans.plan_assignment(desk, loan, given["assign"])
    if action == "buy":
        return await buyer_plans.plan_purchase(desk, loan, given["buy"])
    planners = {
        "collect": borrower_plans.plan_collection,
        "release": borrower_plans.plan_release,
        "call": lender_plans.plan_call,
        "withdraw_call": lender_plans.plan_call_withdrawal,
        "lower": buyer_plans.plan_lowering,
    }
    return await planners[action](desk, loan)


def _send(party: ShareLoanParty, plan: Plan) -> bool:
    """Whether the transaction ended a loan."""
    from rackstream.features.share_loans.messages import describe_outcome

    events = party.send(plan)
    click.echo(describe_outcome(events))
    click.echo(f"Transaction 0x{events[0].log.tx_hash.hex()}")
    return any(one.fields.get("debtUsd6") == 0 for one in events)


def _release(party: ShareLoanParty, given: dict[str, Any]) -> None:
    """A transaction of its own, so that no obstacle to it can delay the repayment."""
    from rackstream.features.share_loans.messages import ShareLoanRefused

    try:
        plan = party.ask(lambda desk: _plan(desk, "release", given))
    except ShareLoanRefused as refusal:
        click.echo(f"No shares were released. {refusal.message}")
    else:
        _send(party, plan)
