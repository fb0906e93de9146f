"""Plans the end of a loan's default. An auction forced by that default can then end.

1. Settle the cluster's leases with the reporters' statements, so that lessees get their refunds.
2. Distribute the cluster's waiting money.
3. Ask the payer for what is still missing.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.base.option_names import switch
from rackstream.chain.contracts.prepayments import BLOCKED_WARNING
from rackstream.chain.plan import OutOfDate, Plan, Step, Summary
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import NoStatement
from rackstream.domain.formatting import at_least, dollars
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.terms import Risk, grave_risk, ordinary_risk
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.auctions.messages import describe_waiting, list_waiting
from rackstream.finance.auctions.plans import describe_expiry, ending
from rackstream.finance.auctions.reader import AuctionReader, Sale, Stage
from rackstream.finance.auctions.waiting import Waiting, cure_usd6
from rackstream.finance.loans.plans.lending import repay
from rackstream.finance.loans.reader.loans import read_loans
from rackstream.kit.review import Proceeds
from rackstream.own.shares.payment_risks import PaymentRisks
from rackstream.sell.leases.plans import stated_settlement
from rackstream.sell.leases.tasks import PARALLEL_LEASES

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
    settling = await _settling(platform, block, waiting.leases)
    if settling.steps or waiting.steps:
        rest_usd6 = waiting.cures_usd6(loans)[rank - 1] if rank in defaulted else 0
        later = _after_moving(cluster_id, rest_usd6, is_forced=is_forced)
        if rest_usd6 and not pays_rest:
            later = []
        return _moving(cluster_id, waiting, settling.steps, later)
    if rank not in defaulted:
        return _without_default(sale, rank, block.time, settling.obstacles)
    usd6 = cure_usd6(defaulted[rank], block.time)
    is_sold = bool(sale and sale.is_sold)
    if not pays_rest:
        notes = [_SOLD] if is_sold else [*settling.obstacles, _still_in_default(rank, usd6)]
        return Plan(note="\n".join(notes))
    plan = await repay(platform, payer, cluster_id, rank, usd6)
    ended = "this default"
    if sale and is_forced and len(defaulted) == 1:
        plan = _ending_auction(plan, sale, is_batch=is_batch)
        ended = "the default and the auction"

    async def find_cure() -> str | None:
        now = await read_loans(platform, cluster_id, await platform.client.scanned_head())
        return None if now and now.loans[rank - 1].is_in_default else "the default has been cured"

    async def recheck() -> None:
        if change := await find_cure():
            raise OutOfDate(change)

    return replace(
        plan,
        recheck=recheck,
        find_repeat=find_cure,
        terms=[*_payment_terms(usd6, waiting, is_sold=is_sold), *settling.obstacles],
        summary=Summary("Pay", "the arrears of", usd6, [("It ends", ended)], cluster_id),
    )


@dataclass(slots=True)
class _Settling:
    """The next settlement of each lease. `obstacles` say why other leases have none."""

    steps: list[Step] = field(default_factory=list)
    obstacles: list[str] = field(default_factory=list)


async def _settling(platform: Platform, block: Block, leases: Sequence[GpuLease]) -> _Settling:
    """Ask the reporters for the leases' statements. A cure never settles without one: a reporter
    that is out of reach for a minute would cost the lessee its refund."""
    settling = _Settling()
    if not leases:
        return settling
    urls = await platform.reporters.find_urls()
    risks = PaymentRisks(platform)

    async def settlement_or_obstacle(lease: GpuLease) -> Step | str:
        name = f"Lease {lease.lease_id} stays unsettled"
        if await risks.is_lost(block, lease.holder):
            return f"{name}: its refund would go to a lost wallet, until the lease is transferred."
        command = f"rackstream lease settle {lease.lease_id}"
        overdue = f"`{command} --overdue` takes rent that is over 14 days old, without refunds."
        try:
            step = await stated_settlement(platform, lease, urls)
        except NoStatement as failure:
            return (
                f"{name}: {failure.message}. Run `{command}` with one `--reporter URL` for each"
                f" reporter. If they cannot agree, {overdue}"
            )
        return step or f"{name}: its next hour has no final report. If none comes, {overdue}"

    for outcome in await map_concurrently(settlement_or_obstacle, leases, PARALLEL_LEASES):
        if isinstance(outcome, Step):
            settling.steps.append(outcome)
        else:
            settling.obstacles.append(outcome)
    return settling


def _is_forced(sale: Sale | None) -> bool:
    """Whether lenders have forced an auction."""
    return bool(sale and sale.lot and sale.lot.facility)


def _without_default(sale: Sale | None, rank: int, now: int, obstacles: Sequence[str]) -> Plan:
    """Plan to end an auction whose default is already cured, if there is one."""
    step = ending(sale, now) if sale and sale.stage(now) is Stage.CURED else None
    note = f"Loan {rank} is not in default." if rank else "No loan is in default."
    return Plan.of(step, note="\n".join([*obstacles, note]))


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


def _moving(
    cluster_id: int, waiting: Waiting, settlements: Sequence[Step], later: Sequence[str]
) -> Plan:
    """Plan the settlements, or else the distribution. Both have the same terms, so that one
    confirmation covers them."""
    if settlements:
        later = ["Settle any further hours, and distribute the pending funds.", *later]
    facts = [
        ("Pending", list_waiting(waiting.money)),
        ("This step costs you", "only the network fee"),
    ]
    usd6 = waiting.money.total_usd6 if settlements else waiting.moved_usd6 - waiting.overdue_usd6
    return Plan(
        settlements or waiting.steps,
        terms=[BLOCKED_WARNING] if waiting.is_prepaid_blocked else [],
        later=later,
        summary=Proceeds("Distribute", "the pending funds of", usd6, facts, cluster_id),
    )


def _after_moving(cluster_id: int, rest_usd6: int, *, is_forced: bool) -> list[str]:
    later = [f"Pay the rest, about {at_least(rest_usd6)}, if you agree."] if rest_usd6 else []
    if is_forced:
        later.append(describe_expiry(cluster_id))
    return later
