"""Defines `rackstream loan`, whose subcommands lend to a cluster and claim the repayments."""

from functools import partial
from typing import TYPE_CHECKING, Any, Final

import click

from rackstream.domain.errors import NotFound
from rackstream.domain.formatting import price, shares
from rackstream.finance.loans.commands.consents import send_consent
from rackstream.finance.offerings.payment_options import WantedPayment, payment_options
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import (
    DOCUMENT_HELP,
    Reference,
    SixDecimals,
    UtcTime,
    Wallet,
    cluster_argument,
    loan_option,
    option_group,
)

if TYPE_CHECKING:
    from rackstream.domain.types import Address
    from rackstream.kit.cli.run import Run

RATES_BPS: Final = (0, 10_000)
PERIODS: Final = (1, 120)
GRACE_DAYS: Final = (60, 120)
REPAYMENTS: Final = ("level", "equal", "end")

loan = Noun("loan", "Lend to a cluster, and be repaid from its income.")

document_option = click.option("--document", type=Reference(), required=True, help=DOCUMENT_HELP)


@loan.reads("list")
async def list_loans(run: Run, cluster_id: int | None = None) -> None:
    """List all loans to clusters, with their terms, their debt, and whether payments are late."""
    from rackstream.base.schemas import AnswerBlock
    from rackstream.finance.loans import schemas, tables
    from rackstream.finance.loans.reader.loans import read_all_loans

    block = await run.platform.client.scanned_head()
    readings, failures = await read_all_loans(run.platform, block)
    if cluster_id is not None:
        await run.platform.cluster(cluster_id)
        readings = [found for found in readings if found.cluster_id == cluster_id]
        failures = {key: why for key, why in failures.items() if key == cluster_id}
    run.show(
        {
            "block": AnswerBlock.from_record(block),
            "loans": [listed for found in readings for listed in schemas.listed(found, block)],
            "unreadable": [{"clusterId": key, "reason": why} for key, why in failures.items()],
        },
        tables.loans_table(readings, failures),
    )


@loan.reads("view")
@cluster_argument
async def view(run: Run, cluster_id: int) -> None:
    """Show a cluster's loans: their coverage ratios, past payments and repayment schedules."""
    from rackstream.finance.loans import schemas, tables
    from rackstream.finance.loans.reader.loans import read_loans
    from rackstream.finance.loans.reader.vehicles import pending_calls
    from rackstream.finance.offerings.contract import Vehicle

    platform = run.platform
    await platform.cluster(cluster_id)
    block = await platform.client.scanned_head()
    reading = await read_loans(platform, cluster_id, block)
    if reading is None or not reading.loans:
        raise NotFound(f"cluster {cluster_id} has no loan", value=cluster_id)
    calls = await pending_calls(platform, Vehicle(platform.client, reading.vehicle))
    run.show(
        schemas.loans_answer(block, reading.cluster_id, reading, calls),
        *tables.loan_details(reading, block.time),
    )


@loan.spends("fund", signer="an admitted lender")
@cluster_argument
@loan_option
@payment_options("lend")
@click.option(
    "--despite-change",
    is_flag=True,
    help="Lend although a change beyond the charter, such as a higher cost, is scheduled.",
)
@click.option(
    "--part-refinancing",
    is_flag=True,
    help="Before contract release 0.5.0: refinance a part of a loan in default.",
)
async def fund(
    run: Run,
    /,
    cluster_id: int,
    rank: int | None,
    amount: int | None,
    total: int | None,
    again: bool,
    **risks: bool,
) -> None:
    """Lend money to a cluster.

    The money goes straight to the supplier of the hardware. The cluster's income repays it.
    """
    from rackstream.finance.loans.plans import lending
    from rackstream.finance.loans.reader.vehicles import facility_of, lent_by, offered_vehicle_of

    wanted = WantedPayment(amount, total, again)
    platform = run.platform
    facility = await facility_of(await offered_vehicle_of(platform, cluster_id), rank)
    sent = await wanted.send(
        run,
        read_paid=partial(lent_by, platform, facility, run.address),
        plan_for=partial(lending.fund, platform, run.address, cluster_id, rank, **risks),
        done=lending.LENT,
    )
    if not sent:
        return
    deposits = [event.fields for event in sent.events(facility, "Deposit")]
    bought = sum(deposit["shares"] for deposit in deposits)
    # A refinancing takes only the old loan's debt.
    lent_usd6 = sum(deposit["assets"] for deposit in deposits)
    run.say(
        f"{price(lent_usd6)} lent for {shares(bought)} vault shares of {facility.address}",
        loan=facility.address,
        lentUsd6=str(lent_usd6),
        vaultShares=str(bought),
    )
    await run.send(await lending.repay_remainder(platform, run.address, cluster_id, facility))


@loan.idempotent("claim", signer="anybody; the money goes to the lender or its payee")
@cluster_argument
@click.option("--owner", type=Wallet(), help="The lender. Default: the account that signs.")
async def claim(run: Run, cluster_id: int, owner: Address | None) -> None:
    """Pay out a lender's part of the repayments, from all loans of a cluster."""
    from rackstream.finance.loans.plans import lending
    from rackstream.finance.loans.reader.vehicles import facilities_of, offered_vehicle_of

    lender = owner or run.address
    paid = 0
    sent = await run.send(await lending.claim(run.platform, run.address, cluster_id, lender))
    for facility in await facilities_of(await offered_vehicle_of(run.platform, cluster_id)):
        for event in sent.events(facility, "LenderPaid"):
            usd6 = event.fields["amountUsd6"]
            payee = event.fields["payee"]
            paid += usd6
            run.say(f"{price(usd6)} paid to {payee}", paidUsd6=str(paid))
    if not paid:
        run.say(f"{lender} has nothing to claim from loans of cluster {cluster_id}", paidUsd6="0")


_GRACE_HELP: Final = "How late a payment may be before the loan is in default."

_term_options = option_group(
    click.option(
        "--rate-bps",
        type=click.IntRange(*RATES_BPS),
        required=True,
        help="Annual interest in basis points: 1200 is 12 %.",
    ),
    click.option(
        "--periods",
        type=click.IntRange(*PERIODS),
        required=True,
        help="Payments, one every 30 days.",
    ),
    click.option(
        "--repayment",
        type=click.Choice(REPAYMENTS),
        default="level",
        show_default=True,
        help="Level payments, equal parts of the principal, or all of it at the end.",
    ),
    click.option(
        "--lend-until", type=UtcTime(), required=True, help="Lenders can lend until then (UTC)."
    ),
    click.option(
        "--agent",
        type=Wallet(),
        help="Before contract release 0.5.0: who acts for lenders.",
    ),
    click.option(
        "--without-refinancing",
        is_flag=True,
        help="Allow --repayment end although no spare facility can refinance the loan.",
    ),
    click.option(
        "--beyond-income", is_flag=True, help="Borrow more than today's income can service."
    ),
    click.option("--outside-agent", is_flag=True, help="Name an agent who cannot lend."),
)


@loan.idempotent("propose", signer="the sponsor or the trustee")
@cluster_argument
@loan_option
@click.option("--principal", type=SixDecimals(), required=True, help="The maximum to borrow.")
@_term_options
@click.option(
    "--grace-days",
    type=click.IntRange(*GRACE_DAYS),
    default=60,
    show_default=True,
    help=f"{_GRACE_HELP} Choose 120 if customers pay invoices in arrears.",
)
@click.option(
    "--payee", type=Wallet(), help="The supplier, who gets the money. Default: the offering’s."
)
@click.option(
    "--before-acceptance",
    is_flag=True,
    help="Borrow although not all GPUs are accepted. The payee can then draw the loan even if it is"
    " replaced as supplier.",
)
async def propose(
    run: Run, /, cluster_id: int, rank: int | None, principal: int, **terms: Any
) -> None:
    """Propose the terms of a loan. This counts as your consent.

    Both sponsor and trustee must agree. The one who did not propose uses `consent approve`. If the
    sponsor does not answer for 90 days, its consent is not needed. `consent execute` then opens the
    loan. After the first deposit, the terms cannot change.
    """
    from rackstream.finance.loans.plans.borrowing import WantedLoan, opening
    from rackstream.finance.offerings.reader.terms import read_offering
    from rackstream.own.shares.lost_payees import require_reachable

    await require_reachable(run.platform, run.address, terms["payee"])
    if terms["payee"] is None:
        terms["payee"] = (await read_offering(run.platform, cluster_id)).terms.payee
    flags = ("before_acceptance", "without_refinancing", "beyond_income", "outside_agent")
    risks = {flag: terms.pop(flag) for flag in flags}
    call = await opening(run.platform, cluster_id, rank, WantedLoan(principal, **terms), **risks)
    await send_consent(run, cluster_id, call)


@loan.idempotent("refinance", signer="the sponsor or the trustee")
@cluster_argument
@loan_option
@click.option(
    "--principal",
    "principal_usd6",
    type=SixDecimals(),
    help="The maximum to borrow. Default: enough for the whole debt.",
)
@_term_options
@click.option(
    "--grace-days",
    type=click.IntRange(*GRACE_DAYS),
    help=f"{_GRACE_HELP} Default: as for the old loan.",
)
async def refinance(run: Run, /, cluster_id: int, rank: int | None, **terms: Any) -> None:
    """Propose a new loan whose deposits repay an old one. This counts as your consent.

    The offering's terms must allow refinancing the old loan. Sponsor, trustee and a holders' vote
    must approve; the old lenders have no say. `consent execute` then opens the new loan, and
    lenders can deposit with `loan fund`.
    """
    from rackstream.finance.loans.plans.borrowing import refinancing

    await send_consent(run, cluster_id, await refinancing(run.platform, cluster_id, rank, **terms))


@loan.spends("repay", signer="the payer, usually the sponsor")
@cluster_argument
@loan_option
@payment_options("repay")
async def repay(
    run: Run, cluster_id: int, rank: int | None, amount: int | None, total: int | None, again: bool
) -> None:
    """Repay a cluster's loan with your own money.

    To repay everything, give a little more than the debt, because interest accrues every second.
    You are never charged more than is owed.
    """
    from rackstream.finance.loans.plans import lending
    from rackstream.finance.loans.reader.vehicles import facility_of, offered_vehicle_of, repaid_by

    wanted = WantedPayment(amount, total, again)
    platform = run.platform
    facility = await facility_of(await offered_vehicle_of(platform, cluster_id), rank)
    sent = await wanted.send(
        run,
        read_paid=partial(repaid_by, platform, facility, run.address),
        plan_for=partial(lending.repay, platform, run.address, cluster_id, rank),
        done="repaid {} of this loan",
    )
    if sent:
        taken = sum(event.fields["amountUsd6"] for event in sent.events(facility, "Repaid"))
        debt = await facility.debt_usd6()
        run.say(
            f"{price(taken)} repaid; the lenders are owed {price(debt)}",
            repaidUsd6=str(taken),
            debtUsd6=str(debt),
        )


cash_sweep = loan.noun("cash-sweep", "Start or stop using all income to repay a loan.")


@cash_sweep.idempotent("start", signer="the cluster's trustee")
@cluster_argument
@loan_option
@document_option
async def start_sweep(run: Run, cluster_id: int, rank: int | None, document: bytes) -> None:
    """Start a cash sweep: all income after running cost repays a loan, and holders get nothing."""
    from rackstream.finance.loans.plans.borrowing import sweep_cash

    await run.send(await sweep_cash(run.platform, run.address, cluster_id, rank, True, document))
    run.say(f"the income of cluster {cluster_id} repays the loan", isSwept=True)


@cash_sweep.idempotent("stop", signer="the cluster's trustee")
@cluster_argument
@loan_option
@document_option
async def stop_sweep(run: Run, cluster_id: int, rank: int | None, document: bytes) -> None:
    """End a cash sweep. Holders then get more for a while, as the loan is ahead of schedule."""
    from rackstream.finance.loans.plans.borrowing import sweep_cash

    await run.send(await sweep_cash(run.platform, run.address, cluster_id, rank, False, document))
    run.say(f"the income of cluster {cluster_id} is divided as usual again", isSwept=False)
