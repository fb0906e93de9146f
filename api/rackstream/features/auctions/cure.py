"""Plans the end of a loan's default. An auction forced by that default can then end.

The cluster's own waiting money is moved first. The payer is asked only for what is still missing.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from rackstream.chain.contracts.prepayments import BLOCKED_WARNING
from rackstream.chain.plan import Plan, Summary
from rackstream.chain.platform import Platform
from rackstream.domain.terms import Risk, grave_risk, ordinary_risk
from rackstream.features.auctions.messages import describe_waiting
from rackstream.features.auctions.plans import describe_expiry, ending
from rackstream.features.auctions.reader import AuctionReader, Sale, Stage
from rackstream.features.auctions.waiting import Waiting, cure_usd6
from rackstream.features.loans.plans.lending import repay
from rackstream.features.loans.reader.loans import read_loans
from rackstream.formatting import dollars
from rackstream.option_names import switch
from rackstream.types import Address, ClusterId

_SOLD: Final = "The cluster is already sold, and no payment can undo that."


async def cure(
    platform: Platform,
    payer: Address,
    cluster_id: ClusterId,
    rank: int | None,
    *,
    pays_rest: bool = True,
    is_batch: bool = False,
    reader: AuctionReader | None = None,
) -> Plan:
    """Plan the next stage of a cure: move the waiting money, pay the rest, or end the auction. A
    batch does the last two at once. `rank` defaults to the most senior loan in default. Raises
    InsufficientFunds."""
    reader = reader or AuctionReader(platform)
    block = await platform.client.scanned_head()
    reading = await read_loans(platform, cluster_id, block)
    sale = await reader.sale(cluster_id, block)
    loans = reading.loans if reading else ()
    defaulted = {number: loan for number, loan in enumerate(loans, start=1) if loan.is_in_default}
    rank = rank or min(defaulted, default=0)
    is_forced = _is_forced(sale)
    waiting = Waiting(now=block.time)
    if any(loan.late_days for loan in loans):
        waiting = await reader.waiting.read(block, cluster_id)
    if waiting.steps:
        rest_usd6 = waiting.cures_usd6(loans)[rank - 1] if rank in defaulted else 0
        plan = _moving(cluster_id, waiting, rest_usd6, is_forced=is_forced)
        return replace(plan, later=()) if rest_usd6 and not pays_rest else plan
    if rank not in defaulted:
        return _without_default(sale, rank, block.time)
    usd6 = cure_usd6(defaulted[rank], block.time)
    is_sold = bool(sale and sale.is_sold)
    if not pays_rest:
        return Plan(note=_SOLD if is_sold else _still_in_default(rank, usd6))
    plan = await repay(platform, payer, cluster_id, rank, usd6)
    ended = "this default"
    if sale and is_forced and len(defaulted) == 1:
        plan = _ending_auction(plan, sale, is_batch=is_batch)
        ended = "the default and the auction"
    return replace(
        plan,
        terms=_payment_terms(usd6, waiting, is_sold=is_sold),
        summary=Summary("Pay", "the arrears of", usd6, [("It ends", ended)], cluster_id),
    )


def _is_forced(sale: Sale | None) -> bool:
    """Whether lenders have forced an auction."""
    return bool(sale and sale.lot and sale.lot.facility)


def _without_default(sale: Sale | None, rank: int, now: int) -> Plan:
    """Plan to end an auction whose default is already cured, if there is one."""
    step = ending(sale, now) if sale and sale.stage(now) is Stage.CURED else None
    note = f"Loan {rank} is not in default." if rank else "No loan is in default."
    return Plan.of(step, note=note)


def _still_in_default(rank: int, usd6: int) -> str:
    return (
        f"Loan {rank} is still in default. {dollars(usd6)} would end the default for a day. To pay"
        f" it from your own account, add {switch('pay_rest')}. You do not get it back."
    )


def _ending_auction(payment: Plan, sale: Sale, *, is_batch: bool) -> Plan:
    expiry = sale.auction.step("expire", text=describe_expiry(sale.cluster_id))
    if is_batch:
        return replace(payment, steps=[*payment.steps, expiry])
    return replace(payment, later=[expiry.text])


def _payment_terms(usd6: int, waiting: Waiting, *, is_sold: bool) -> list[Risk]:
    terms = [
        grave_risk(
            f"You do not get the {dollars(usd6)} back. Without new income, the loan is in"
            " default again after a day."
        )
    ]
    if is_sold:
        terms.append(grave_risk(_SOLD))
    if unmoved := describe_waiting(waiting.money):
        terms.append(ordinary_risk(f"{unmoved} It cannot be moved yet."))
    if waiting.is_prepaid_blocked:
        terms.append(BLOCKED_WARNING)
    return terms


def _moving(cluster_id: int, waiting: Waiting, rest_usd6: int, *, is_forced: bool) -> Plan:
    terms = [describe_waiting(waiting.money)]
    if waiting.is_prepaid_blocked:
        terms.append(BLOCKED_WARNING)
    if waiting.forfeits_refunds:
        terms.append(
            ordinary_risk("overdue hours of leases count as delivered, without any refund.")
        )
    later = [f"Pay the rest, about {dollars(rest_usd6)}, if you agree."] if rest_usd6 else []
    if is_forced:
        later.append(describe_expiry(cluster_id))
    facts = [("This step costs you", "only the network fee")]
    summary = Summary("Distribute", "the pending funds of", waiting.moved_usd6, facts, cluster_id)
    return Plan(waiting.steps, terms, later=later, summary=summary)
