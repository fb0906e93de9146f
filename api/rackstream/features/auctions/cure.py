"""Plans the payment that ends a loan's default. An auction forced by that default can then end."""

from __future__ import annotations

from dataclasses import replace

from rackstream.chain.plan import Plan, Summary
from rackstream.chain.platform import Platform
from rackstream.features.auctions.plans import ending
from rackstream.features.auctions.reader import AuctionReader, Stage
from rackstream.features.loans.plans.lending import repay
from rackstream.features.loans.reader.loans import LoanReading, read_loans
from rackstream.formatting import SECONDS_A_DAY, UNIT, dollars
from rackstream.types import Address, ClusterId


def cure_usd6(loan: LoanReading, now: int) -> int:
    """Compute the payment that keeps a loan out of default for a day, rounded up to a dollar."""
    usd6 = loan.service.cure_up(loan.debt_usd6, now, loan.state.terms.grace_seconds, SECONDS_A_DAY)
    return usd6 + -usd6 % UNIT


async def cure(
    platform: Platform, payer: Address, cluster_id: ClusterId, rank: int, *, is_batch: bool = False
) -> Plan:
    """Plan to pay a defaulted loan's arrears. Once they are paid, plan to end the auction. A batch
    does both at once. Raises InsufficientFunds."""
    block = await platform.client.block()
    reading = await read_loans(platform, cluster_id, block)
    sale = await AuctionReader(platform).sale(cluster_id, block)
    loans = reading.loans if reading else ()
    defaulted = {number: loan for number, loan in enumerate(loans, start=1) if loan.is_in_default}
    if rank not in defaulted:
        step = None
        if sale and sale.stage(block.time) is Stage.CURED:
            step = ending(sale, block.time)
        return Plan.of(step, note=f"Loan {rank} is not in default.")
    usd6 = cure_usd6(defaulted[rank], block.time)
    ends_auction = bool(sale and sale.lot and sale.lot.facility) and len(defaulted) == 1
    warning = (
        f"Warning: You do not get the {dollars(usd6)} back. Without new income, the loan is in"
        " default again after a day."
    )
    ended = "the default and the auction" if ends_auction else "this default"
    facts = [("It ends", ended)]
    plan = await repay(platform, payer, cluster_id, rank, usd6)
    if sale and ends_auction:
        expiry = sale.auction.step("expire", text="End the auction.")
        if is_batch:
            plan = replace(plan, steps=[*plan.steps, expiry])
        else:
            plan = replace(plan, later=[expiry.text])
    return replace(
        plan,
        terms=[warning],
        summary=Summary(f"Pay the arrears of cluster {cluster_id}", usd6, facts),
    )
