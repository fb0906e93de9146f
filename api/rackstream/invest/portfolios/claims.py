"""Plans an account's whole claim: income, proceeds, loan payments, refunds and losing bids."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from rackstream.chain.abi import contract_abi
from rackstream.chain.contracts import At, ClusterShare
from rackstream.chain.explain import explain
from rackstream.chain.plan import NEXT_BLOCK, Plan, Step
from rackstream.chain.simulation import simulate
from rackstream.chain.views import Log
from rackstream.domain.errors import Conflict, ContractReverted, TransactionRefused
from rackstream.domain.formatting import dollars, price
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.auctions.plans import withdraw
from rackstream.finance.loans.plans import lending
from rackstream.finance.offerings.plans import refund
from rackstream.invest.portfolios.account import AccountReader, AccountReading, Due, DueKind
from rackstream.invest.share_loans.plans.context import ShareLoanContext
from rackstream.invest.share_loans.plans.lender_plans import plan_owed_payment
from rackstream.kit.caches import in_time
from rackstream.kit.review import Proceeds
from rackstream.own.income.plans.claims import (
    MAX_CLAIMS,
    Claims,
    cannot_pay,
    find_claims,
    plan_assigned_claims,
    plan_proceeds_claim,
    shares_of,
    why_nothing,
)
from rackstream.own.income.reader import newest_block
from rackstream.own.instalments.plans import due_releases
from rackstream.own.shares.lost_payees import require_not_lost
from rackstream.sell.leases.plans import plan_refund_payout
from rackstream.sell.payments.plans import pay_royalties

_WALLET_SECONDS: Final = 10

_EVENTS: Final = {
    DueKind.ASSIGNED: ("ClusterShare", "AssignedIncomeClaimed"),
    DueKind.PROCEEDS: ("CapitalProceeds", "CapitalClaimed"),
    DueKind.SURPLUS: ("ShareLoans", "SurplusPaid"),
    DueKind.LOAN: ("Facility", "LenderPaid"),
    DueKind.REFUND: ("Offering", "InvestorRefunded"),
    DueKind.BID: ("Auction", "BidWithdrawn"),
    DueKind.LEASE_REFUND: ("Leases", "RefundPaid"),
    DueKind.SHARE_LOAN: ("ShareLoans", "OwedPaid"),
    DueKind.ROYALTY: ("InferencePayments", "RoyaltyPaid"),
}


@dataclass(frozen=True, slots=True)
class Claim:
    """Everything that an account can claim. Anybody can send the steps. `wallets` are the names in
    which the money is claimed. `releases` keep the income of contract release 0.9.0 streaming."""

    releases: Sequence[Step]
    dues: Plan
    income: Claims
    wallets: set[Address]

    @property
    def steps(self) -> list[Step]:
        """Income is last. It accrues every second, so a wallet that always signs the first step
        would otherwise never reach the other payments."""
        return [*self.releases, *self.dues.steps, *self.income.steps]

    @property
    def usd6(self) -> int:
        return self.income.usd6 + (self.dues.summary.usd6 if self.dues.summary else 0)


async def find_claim(
    accounts: AccountReader,
    owner: Address,
    shares: Mapping[ClusterId, ClusterShare],
    *,
    sender: Address,
    dues_seconds: float,
    max_clusters: int | None = None,
    block: At = NEXT_BLOCK,
) -> Claim:
    """Find what `owner` can claim in the clusters of `shares`, and from the platform's markets.

    If reading the dues takes longer than `dues_seconds`, only the income is claimed. Raises
    Conflict if a lost wallet other than `sender` would be paid.
    """
    reading = await newest_block(accounts.platform)
    account = await in_time("dues", accounts.read(reading, owner), dues_seconds)
    dues, payees = await _plan_dues(accounts, account, shares.keys())
    income = await find_claims(accounts.platform, owner, shares, limit=max_clusters, block=block)
    lost = await accounts.notices.orders.lost_wallets(reading.block)
    require_not_lost(sender, lost & {*payees, *income.payees})
    replaced = account.investor.replaced if account else ()
    held = [row.cluster.reading.id for row in account.page.rows] if account else []
    return Claim(
        releases=await due_releases(accounts.platform, sorted(shares.keys() & held)),
        dues=dues,
        income=income,
        wallets={owner, *(wallet for _, wallet in replaced)},
    )


async def plan_wallet_claim(
    accounts: AccountReader, owner: Address, cluster_ids: Sequence[ClusterId], *, is_batch: bool
) -> Plan:
    """Plan a claim for a browser wallet: its income is one step, with the newest block's amounts.

    Raises UnknownCluster, Conflict, or TransactionRefused if nothing can be paid.
    """
    shares = await shares_of(accounts.platform, cluster_ids) if cluster_ids else {}
    claim = await find_claim(
        accounts,
        owner,
        shares,
        sender=owner,
        dues_seconds=_WALLET_SECONDS,
        max_clusters=MAX_CLAIMS,
        block="latest",
    )
    steps = claim.steps
    if not steps:
        reason = cannot_pay(claim.income.refusals) or await why_nothing(owner, shares.values())
        raise TransactionRefused(" ".join([*claim.dues.terms, reason]), value=owner)
    if claim.income.steps:
        steps[-1] = _with_omissions(steps[-1], claim.income)
    terms = claim.dues.terms
    if len(steps) == 1:
        # The step's own sentence already has the total.
        return Plan(steps, terms)
    payments = [(f"Payment {number}", step.text) for number, step in enumerate(steps, start=1)]
    return Plan(
        steps,
        terms,
        later=() if is_batch else ["You sign each payment in turn."],
        summary=Proceeds("Claim", "in total", claim.usd6, payments),
    )


def _with_omissions(step: Step, income: Claims) -> Step:
    """Add to a step's text which clusters it leaves out."""
    text = step.text
    if income.postponed:
        text += f" Claim again for the other {income.postponed}."
    if income.refusals:
        text += f" {cannot_pay(income.refusals)}"
    return replace(step, text=text)


async def _plan_dues(
    accounts: AccountReader, account: AccountReading | None, cluster_ids: Collection[int]
) -> tuple[Plan, set[Address]]:
    """Return the plan, and the wallets that it pays. `account` is None if it could not be read."""
    if account is None:
        note = "Only income is claimed: other payments cannot be read at the moment."
        return Plan(terms=[note]), set()
    owner = account.owner
    payees = {row.cluster.reading.id: row.account.payee for row in account.page.rows}
    paid = set[Address]()
    steps = list[Step]()
    terms = []
    usd6 = 0
    for due in account.dues:
        if due.cluster_id is not None and due.cluster_id not in cluster_ids:
            continue
        try:
            plan = await _plan(accounts, owner, due)
            await simulate(accounts.platform, plan.steps, owner)
        except (ContractReverted, Conflict) as error:
            reason = explain(error).sentence if isinstance(error, ContractReverted) else error
            terms.append(f"{price(due.usd6)} ({due.kind}) cannot be paid now. {reason}")
        else:
            # A planner covers all names of the owner, so two dues can have the same steps.
            steps += [step for step in plan.steps if step not in steps]
            usd6 += due.usd6
            cluster_id = ClusterId(due.cluster_id or 0)
            payee = None if due.kind is DueKind.ASSIGNED else payees.get(cluster_id)
            paid.add(payee or account.investor.recoveries.current(cluster_id, owner))
    return Plan(steps, terms, summary=Proceeds("Claim", "", usd6)), paid


def paid_dues(logs: Sequence[Log], wallets: set[Address]) -> Iterator[tuple[DueKind, int]]:
    """Yield the kind and amount of each payment to `wallets` in a claim's logs. Skip payments to
    other accounts, such as a loan wallet or the other party of a loan."""
    deferred = {tx_hash for tx_hash, _ in _decoded(logs, "ShareLoans", "PaymentDeferred")}
    repaid = {
        tx_hash: fields
        for tx_hash, fields in _decoded(logs, "ShareLoans", "Repaid")
        if fields["lender"] in wallets
    }
    for_others = {key for key, fields in repaid.items() if fields["borrower"] not in wallets}
    for kind, event in _EVENTS.items():
        for tx_hash, fields in _decoded(logs, *event):
            is_own = kind is not DueKind.PROCEEDS or fields["owner"] in wallets
            if is_own and tx_hash not in for_others:
                yield kind, fields["amountUsd6"]
    for tx_hash, fields in repaid.items():
        if tx_hash not in deferred:
            yield DueKind.COLLATERAL, fields["interestUsd6"] + fields["principalUsd6"]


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
    if due.cluster_id is not None and due.assignor is not None:
        shares = {due.cluster_id: await platform.share(due.cluster_id)}
        return await plan_assigned_claims(
            platform, owner, due.assignor, due.wallet or owner, shares
        )
    if due.cluster_id is not None and due.loan is None:
        planner = {
            DueKind.PROCEEDS: plan_proceeds_claim,
            DueKind.LOAN: lending.claim,
            DueKind.REFUND: refund,
            DueKind.BID: withdraw,
        }[due.kind]
        return await planner(platform, owner, due.cluster_id, due.wallet or owner)
    if due.kind is DueKind.ROYALTY:
        return await pay_royalties(platform, owner, owner)
    if due.kind is DueKind.LEASE_REFUND:
        return await plan_refund_payout(platform, owner)
    context = await ShareLoanContext.open(platform, owner, accounts.share_loans.reader)
    if due.loan is not None:
        text = f"The pledged shares’ proceeds repay their loan. You get about {dollars(due.usd6)}."
        return await context.plan(text, "collect", *due.loan, skip_on="ShareLoans_NothingToCollect")
    return await plan_owed_payment(context, owner)
