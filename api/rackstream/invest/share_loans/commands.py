"""Defines the command `rackstream share-loan`, which manages loans with shares as collateral."""

from typing import TYPE_CHECKING

import click

from rackstream.domain.types import Address, ClusterId
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import SHARES, SixDecimals, Wallet, cluster_argument

if TYPE_CHECKING:
    from rackstream.chain.plan import Plan
    from rackstream.invest.share_loans.contract import ShareLoanId
    from rackstream.invest.share_loans.plans.context import ShareLoanContext
    from rackstream.kit.cli.parts import Part
    from rackstream.kit.cli.run import Run

share_loan = Noun(
    "share-loan", "Borrow or lend against shares.", common=("list", "view", "borrow", "repay")
)

_borrower_option = click.option("--borrower", type=Wallet(), required=True, help="The borrower.")
_own_option = click.option("--borrower", type=Wallet(), help="The borrower. Default: you.")
_hours_option = click.option(
    "--hours",
    type=click.IntRange(1, 720),
    default=24,
    show_default=True,
    help="How long the offer is open.",
)


@share_loan.reads("list")
@cluster_argument
async def list_loans(run: Run, cluster_id: int) -> None:
    """List the loan offers and open loans that have a cluster's shares as collateral."""
    from rackstream.chain.contracts import ZERO_ADDRESS
    from rackstream.invest.share_loans import schemas, tables
    from rackstream.own.income.reader import newest_block

    await run.platform.cluster(cluster_id)
    context = await _open(run, ZERO_ADDRESS)
    reader = context.reader
    book = context.book
    posted = book.open_offers(context.moment.time, cluster_id)
    funded = await reader.funded(posted, context.moment.at)
    offers = await reader.with_share_cover(funded, context.moment.head)
    loans = list(book.open_loans(cluster_id))
    positions = await reader.positions(loans, context.moment)
    value = await reader.values.read(ClusterId(cluster_id), context.moment.head)
    document = {
        "offers": [schemas.listed_offer(offer) for offer in offers],
        "shareLoans": [schemas.listed_loan(position) for position in positions],
    }
    parts: list[Part] = []
    if offers:
        parts.append(tables.offers_table(cluster_id, offers))
    else:
        parts.append(f"Cluster {cluster_id} has no offers of loans.")
    if loans:
        parts.append(tables.loans_table(cluster_id, positions))
    else:
        parts.append(f"Cluster {cluster_id} has no open loans.")
    if value:
        reading = await newest_block(run.platform)
        per_day_usd6 = await reader.values.income_per_day_down(reading, cluster_id)
        parts.append(tables.value_table(value, per_day_usd6))
    run.show(document, *parts)


@share_loan.reads("view", has_account=True)
@cluster_argument
@_own_option
async def view(run: Run, cluster_id: int, borrower: Address | None) -> None:
    """Show a borrower's loan and its latest events."""
    from rackstream.invest.share_loans import schemas, tables

    context = await _open(run, borrower or run.address)
    loan = await context.loan_id(cluster_id)
    if loan in context.book.loans:
        position = await context.position(loan)
        run.show(
            schemas.listed_loan(position),
            tables.loan_table(position),
            tables.history_table(position),
        )
        return
    wallet = await context.contract.wallet_of(loan)
    is_attested = await context.platform.identity.can_receive(wallet)
    run.show(
        {"borrower": loan.borrower, "wallet": wallet, "isAttested": is_attested, "phase": None},
        f"{loan.borrower} has no loan in cluster {cluster_id}.",
        f"Its loan wallet {wallet} {'is' if is_attested else 'is not'} attested.",
    )


@share_loan.offers("offer", signer="the lender")
@cluster_argument
@click.option("--dollars", type=SixDecimals(), required=True, help="Total for all borrowers.")
@click.option("--limit", type=SixDecimals(), required=True, help="The maximum loan per share.")
@click.option(
    "--rate-bps",
    type=click.IntRange(0, 10_000),
    required=True,
    help="Annual interest in basis points: 1100 is 11 %.",
)
@click.option(
    "--notice-days", type=click.IntRange(7, 90), required=True, help="Time to repay after a call."
)
@click.option("--min-dollars", type=SixDecimals(), help="The smallest loan that you accept.")
@click.option("--borrower", type=Wallet(), help="The only account that may borrow.")
@_hours_option
async def post_offer(
    run: Run,
    cluster_id: int,
    dollars: int,
    limit: int,
    rate_bps: int,
    notice_days: int,
    min_dollars: int | None,
    borrower: Address | None,
    hours: int,
    again: bool,
) -> None:
    """Offer to lend against a cluster's shares. You keep your dollars until somebody borrows."""
    from rackstream.invest.share_loans.plans.lender_plans import LoanOfferDraft, plan_offer

    draft = LoanOfferDraft(
        cluster_id=cluster_id,
        amount_usd6=dollars,
        limit_usd6_per_share=limit,
        rate_bps=rate_bps,
        notice_days=notice_days,
        hours=hours,
        min_usd6=min_dollars or 0,
        taker=borrower,
    )
    await _send(run, await plan_offer(await _open(run, run.address), draft), again)


@share_loan.idempotent("cancel", signer="the lender")
@click.argument("offer")
async def cancel(run: Run, offer: str) -> None:
    """Withdraw what is left of your offer."""
    from rackstream.invest.share_loans.plans.lender_plans import plan_cancel

    await _send(run, await plan_cancel(await _open(run, run.address), offer))


@share_loan.idempotent("admit", signer="a KYC provider")
@cluster_argument
@_borrower_option
async def admit(run: Run, cluster_id: int, borrower: Address) -> None:
    """Admit the wallet that holds a loan's collateral, by copying the borrower's admission."""
    from rackstream.chain.plan import Plan
    from rackstream.invest.share_loans.plans.borrower_plans import wallet_attestation
    from rackstream.own.shares.contract import attestation_message

    wallet, attestation = await wallet_attestation(*await _loan(run, cluster_id, borrower))
    if attestation is not None:
        identity = run.platform.identity
        text = f"Admit the loan wallet {wallet} of {borrower}."
        message = attestation_message(run.platform.chain_id, identity.address, attestation)
        signature = run.sign(message, text)
        await run.send(
            Plan.of(identity.step("attest", attestation, run.address, signature, text=text))
        )
    state = "is admitted" if attestation else "was already admitted"
    run.say(f"The loan wallet {wallet} of {borrower} {state}.", wallet=wallet)


@share_loan.spends("borrow", signer="the borrower")
@click.argument("offer")
@click.option("--dollars", type=SixDecimals(), required=True, help="How much to borrow.")
@click.option("--shares", type=SHARES, help="Collateral to add. Default: the fewest needed.")
@click.option("--borrower", type=Wallet(), help="A lost wallet that yours has replaced.")
async def borrow(
    run: Run, offer: str, dollars: int, shares: int | None, borrower: Address | None, again: bool
) -> None:
    """Take a loan offer. Your shares become collateral, and their income repays the loan."""
    from rackstream.invest.share_loans.plans.borrower_plans import plan_borrowing

    context = await _open(run, run.address)
    await _send(run, await plan_borrowing(context, offer, dollars, shares, borrower), again)


@share_loan.spends("repay", signer="anybody but the lender")
@cluster_argument
@_own_option
@click.option("--dollars", type=SixDecimals(), help="How much to repay. Default: all.")
async def repay(
    run: Run, cluster_id: int, borrower: Address | None, dollars: int | None, again: bool
) -> None:
    """Repay a loan. After the last payment, the shares held as collateral are released."""
    from rackstream.invest.share_loans.messages import ShareLoanRefused
    from rackstream.invest.share_loans.plans.borrower_plans import plan_release, plan_repayment

    context, loan = await _loan(run, cluster_id, borrower)
    if not await _send(run, await plan_repayment(context, loan, dollars), again):
        return
    # Release in a separate transaction, so that a failure cannot delay the repayment.
    try:
        plan = await plan_release(context, loan)
    except ShareLoanRefused as refusal:
        run.say(f"No shares were released. {refusal.message}")
    else:
        await _send(run, plan)


@share_loan.spends("release", signer="anybody; with --to, the borrower")
@cluster_argument
@_own_option
@click.option("--to", type=Wallet(), help="Send the shares to this investor instead.")
@click.option("--shares", type=SHARES, help="With --to: how many. Default: all.")
async def release(
    run: Run,
    cluster_id: int,
    borrower: Address | None,
    to: Address | None,
    shares: int | None,
    again: bool,
) -> None:
    """Return the shares of a repaid loan to its borrower."""
    from rackstream.invest.share_loans.plans.borrower_plans import plan_release, plan_release_to

    if to is None and shares is not None:
        raise click.UsageError("--shares requires --to")
    context, loan = await _loan(run, cluster_id, borrower)
    plan = plan_release(context, loan) if to is None else plan_release_to(context, loan, to, shares)
    await _send(run, await plan, again)


@share_loan.idempotent("set-price", signer="the borrower")
@cluster_argument
@_own_option
@click.option(
    "--price", type=SixDecimals(), required=True, help="Dollars per share; 0 withdraws it."
)
@_hours_option
async def set_price(
    run: Run, cluster_id: int, borrower: Address | None, price: int, hours: int
) -> None:
    """Offer collateral for sale, to repay the loan."""
    from rackstream.invest.share_loans.plans.borrower_plans import plan_price

    context, loan = await _loan(run, cluster_id, borrower)
    await _send(run, await plan_price(context, loan, price, hours))


@share_loan.idempotent("collect", signer="anybody")
@cluster_argument
@_own_option
async def collect(run: Run, cluster_id: int, borrower: Address | None) -> None:
    """Pay down a loan with the income that its collateral has earned."""
    from rackstream.invest.share_loans.plans.borrower_plans import plan_collection

    context, loan = await _loan(run, cluster_id, borrower)
    await _send(run, await plan_collection(context, loan))


@share_loan.idempotent("call", signer="the lender")
@cluster_argument
@_borrower_option
async def call(run: Run, cluster_id: int, borrower: Address) -> None:
    """Demand repayment of a loan. If it is not repaid in time, its shares are auctioned."""
    from rackstream.invest.share_loans.plans.lender_plans import plan_call

    context, loan = await _loan(run, cluster_id, borrower)
    await _send(run, await plan_call(context, loan))


@share_loan.idempotent("cancel-call", signer="the lender")
@cluster_argument
@_borrower_option
async def cancel_call(run: Run, cluster_id: int, borrower: Address) -> None:
    """Withdraw your demand for repayment. This also stops the auction of the loan's shares."""
    from rackstream.invest.share_loans.plans.lender_plans import plan_call_withdrawal

    context, loan = await _loan(run, cluster_id, borrower)
    await _send(run, await plan_call_withdrawal(context, loan))


@share_loan.spends("forgive", signer="the lender")
@cluster_argument
@_borrower_option
@click.option("--dollars", type=SixDecimals(), help="The amount. Default: all.")
async def forgive(
    run: Run, cluster_id: int, borrower: Address, dollars: int | None, again: bool
) -> None:
    """Forgive some or all of a borrower's debt."""
    from rackstream.invest.share_loans.plans.lender_plans import plan_forgiveness

    context, loan = await _loan(run, cluster_id, borrower)
    await _send(run, await plan_forgiveness(context, loan, dollars), again)


@share_loan.idempotent("assign", signer="the lender")
@cluster_argument
@_borrower_option
@click.option("--to", type=Wallet(), required=True, help="The new lender.")
async def assign(run: Run, cluster_id: int, borrower: Address, to: Address) -> None:
    """Transfer a loan to another lender."""
    from rackstream.invest.share_loans.plans.lender_plans import plan_assignment

    context, loan = await _loan(run, cluster_id, borrower)
    await _send(run, await plan_assignment(context, loan, to))


@share_loan.idempotent("lower-price", signer="anybody")
@cluster_argument
@_borrower_option
async def lower_price(run: Run, cluster_id: int, borrower: Address) -> None:
    """Lower the price in the auction of a loan's shares by a fifth."""
    from rackstream.invest.share_loans.plans.buyer_plans import plan_lowering

    context, loan = await _loan(run, cluster_id, borrower)
    await _send(run, await plan_lowering(context, loan))


@share_loan.spends("buy", signer="the buyer")
@cluster_argument
@_borrower_option
@click.option("--shares", type=SHARES, required=True, help="Number of shares.")
async def buy(run: Run, cluster_id: int, borrower: Address, shares: int, again: bool) -> None:
    """Buy a loan's collateral at its current price."""
    from rackstream.invest.share_loans.plans.buyer_plans import plan_purchase

    context, loan = await _loan(run, cluster_id, borrower)
    await _send(run, await plan_purchase(context, loan, shares), again)


@share_loan.idempotent("pay-lender", signer="anybody")
@click.argument("lender", type=Wallet())
async def pay_lender(run: Run, lender: Address) -> None:
    """Pay a lender the repayments that were held back because their transfer failed."""
    from rackstream.invest.share_loans.plans.lender_plans import plan_owed_payment

    await _send(run, await plan_owed_payment(await _open(run, run.address), lender))


async def _open(run: Run, account: Address) -> ShareLoanContext:
    from rackstream.invest.share_loans.plans.context import ShareLoanContext

    return await ShareLoanContext.open(run.platform, account)


async def _loan(
    run: Run, cluster_id: int, borrower: Address | None
) -> tuple[ShareLoanContext, ShareLoanId]:
    context = await _open(run, run.address)
    return context, await context.loan_id(cluster_id, borrower)


async def _send(run: Run, plan: Plan, again: bool = False) -> bool:
    """Send a plan's transactions, and return whether they reduced a loan's debt to zero."""
    from rackstream.invest.share_loans.messages import describe_outcome

    sent = await run.send(plan, again=again)
    events = sent.events(run.platform.contract("ShareLoans"))
    fields = {
        name: event.fields[name]
        for event in events
        for name in ("offerId", "debtUsd6")
        if name in event.fields
    }
    run.say(describe_outcome(events) if sent else "Nothing was sent.", **fields)
    return any(event.fields.get("debtUsd6") == 0 for event in events)
