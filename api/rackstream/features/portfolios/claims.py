"""Plans claims of money other than income: proceeds, loan payments, refunds and losing bids."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from rackstream.chain.abi import contract_abi
from rackstream.chain.explain import explain
from rackstream.chain.plan import Plan, Step, Summary
from rackstream.chain.simulation import simulate
from rackstream.chain.views import Log
from rackstream.errors import Conflict, ContractReverted
from rackstream.features.auctions.plans import withdraw
from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.income.plans.claims import plan_proceeds_claim
from rackstream.features.leases.plans import plan_refund_payout
from rackstream.features.loans.plans import lending
from rackstream.features.offerings.plans import refund
from rackstream.features.portfolios.account import AccountReader, Due, DueKind
from rackstream.features.share_loans.plans.context import ShareLoanContext
from rackstream.features.share_loans.plans.lender_plans import plan_owed_payment
from rackstream.formatting import dollars, price
from rackstream.kit.caches import in_time
from rackstream.types import Address

_EVENTS: Final = {
    DueKind.PROCEEDS: ("CapitalProceeds", "CapitalClaimed"),
    DueKind.SURPLUS: ("ShareLoans", "SurplusPaid"),
    DueKind.LOAN: ("Facility", "LenderPaid"),
    DueKind.REFUND: ("Offering", "InvestorRefunded"),
    DueKind.BID: ("Auction", "BidWithdrawn"),
    DueKind.LEASE_REFUND: ("Leases", "RefundPaid"),
    DueKind.SHARE_LOAN: ("ShareLoans", "OwedPaid"),
}


async def plan_dues(
    accounts: AccountReader,
    reading: BlockReader,
    owner: Address,
    cluster_ids: Collection[int] | None,
    seconds: float,
) -> Plan:
    """Plan to pay an account everything that it is owed, except income. Anybody can send the plan.

    `cluster_ids` is None for all clusters. `seconds` is a timeout for reading the account. After a
    timeout the plan is empty, so that the income can still be claimed without delay.
    """
    account = await in_time("dues", accounts.read(reading, owner), seconds)
    if account is None:
        return Plan(terms=["Only income is claimed: other payments cannot be read at the moment."])
    steps = list[Step]()
    terms = []
    usd6 = 0
    for due in account.dues:
        if cluster_ids is not None and due.cluster_id not in (None, *cluster_ids):
            continue
        try:
            plan = await _plan(accounts, owner, due)
            await simulate(accounts.platform, plan.steps, owner)
        except (ContractReverted, Conflict) as error:
            reason = explain(error).sentence if isinstance(error, ContractReverted) else error
            terms.append(f"{price(due.usd6)} ({due.kind}) cannot be paid now. {reason}")
        else:
            steps += plan.steps
            usd6 += due.usd6
    return Plan(steps, terms, summary=Summary("Claim", usd6))


def paid_dues(logs: Sequence[Log], owner: Address) -> Iterator[tuple[DueKind, int]]:
    """Yield the kind and amount of each payment to `owner` in a claim's logs. Skip payments to
    other accounts, such as a loan wallet or the other party of a loan."""
    deferred = {tx_hash for tx_hash, _ in _decoded(logs, "ShareLoans", "PaymentDeferred")}
    repaid = {
        tx_hash: fields["interestUsd6"] + fields["principalUsd6"]
        for tx_hash, fields in _decoded(logs, "ShareLoans", "Repaid")
        if fields["lender"] == owner != fields["borrower"]
    }
    for kind, event in _EVENTS.items():
        for tx_hash, fields in _decoded(logs, *event):
            if tx_hash not in repaid and (kind is not DueKind.PROCEEDS or fields["owner"] == owner):
                yield kind, fields["amountUsd6"]
    for tx_hash, usd6 in repaid.items():
        if tx_hash not in deferred:
            yield DueKind.COLLATERAL, usd6


def _decoded(
    logs: Sequence[Log], contract: str, name: str
) -> Iterator[tuple[bytes, Mapping[str, Any]]]:
    """Yield the transaction hash and the fields of each event with this name."""
    event = contract_abi(contract).events[name]
    for log in logs:
        if log.topics[0] == event.topic:
            yield log.tx_hash, event.decode(log.topics, log.data)


async def _plan(accounts: AccountReader, owner: Address, due: Due) -> Plan:
    platform = accounts.platform
    if due.cluster_id is not None and due.loan is None:
        planner = {
            DueKind.PROCEEDS: plan_proceeds_claim,
            DueKind.LOAN: lending.claim,
            DueKind.REFUND: refund,
            DueKind.BID: withdraw,
        }[due.kind]
        return await planner(platform, owner, due.cluster_id, owner)
    if due.kind is DueKind.LEASE_REFUND:
        return await plan_refund_payout(platform, owner)
    context = await ShareLoanContext.open(platform, owner, accounts.share_loans.reader)
    if due.loan is not None:
        text = f"The pledged shares’ proceeds repay their loan. You get about {dollars(due.usd6)}."
        return await context.plan(text, "collect", *due.loan)
    return await plan_owed_payment(context, owner)
