"""Finds what a lost wallet holds in each cluster, and who must act next to recover it."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from rackstream.chain import roles
from rackstream.chain.views import EARNED_SCALE, Block
from rackstream.domain.formatting import at_least, dollars
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.duties import recoveries
from rackstream.invest.duties.messages import passed_on
from rackstream.invest.duties.recoveries import Recovery, RecoveryStep
from rackstream.invest.notices.notice import NEWS_SECONDS, Notice
from rackstream.invest.portfolios.account import AccountReader, AccountReading, DueKind
from rackstream.invest.trades.messages import share_count
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.platform.known_issues import recovers_leases
from rackstream.own.shares.contract import WHOLE, OrderKind

_Holding = tuple[ClusterId, str]


@dataclass(frozen=True, slots=True)
class ClusterHoldings:
    """A lost wallet in one cluster. `next_step` is None once its recovery is complete."""

    cluster_id: ClusterId
    holdings: Sequence[str]
    recovered_to: Address | None
    next_step: RecoveryStep | None

    def lines(self) -> Iterator[str]:
        state = f"recovered to {self.recovered_to}" if self.recovered_to else None
        yield f"Cluster {self.cluster_id}: {state or '; '.join(self.holdings)}"
        if self.next_step:
            yield from self.next_step.lines()


@dataclass(frozen=True, slots=True)
class LostWallet:
    """All that a lost wallet holds. `admission_steps` apply to all clusters."""

    wallet: Address
    clusters: Sequence[ClusterHoldings]
    admission_steps: Sequence[RecoveryStep]
    not_recoverable: Sequence[str]

    def lines(self) -> Iterator[str]:
        if not self.clusters:
            yield f"{self.wallet} holds nothing that a recovery would move."
        for cluster in self.clusters:
            yield from cluster.lines()
        if self.admission_steps:
            yield "For all clusters:"
        for step in self.admission_steps:
            yield from step.lines()
        if self.not_recoverable:
            yield "No recovery moves these:"
            yield from (f"  {text}" for text in self.not_recoverable)


class LostWalletReader:
    """Its methods raise the errors of `AccountReader`."""

    def __init__(self, accounts: AccountReader) -> None:
        self._accounts = accounts
        self._platform = accounts.platform
        self._notices = accounts.notices

    async def read(self, reading: BlockReader, wallet: Address) -> LostWallet:
        block = reading.block
        members = await self._notices.roles.members(block)
        account = await self._accounts.read(reading, wallet)
        holdings = await self._holdings(reading, account)
        executed = await self._notices.orders.executed_recoveries(block)
        recovered_in = {ClusterId(order.cluster_id) for order in executed if order.owner == wallet}
        found = [
            await self._recovery(block, cluster_id, wallet)
            for cluster_id in sorted(holdings.keys() | recovered_in)
        ]
        steps = []
        if found and all(recovery.awaits_order for recovery in found):
            steps.append(recoveries.admission(members))
        if await self._platform.identity.can_receive(wallet, block=block.number):
            steps.append(recoveries.revocation(members, wallet))
        clusters = [
            ClusterHoldings(
                cluster_id=recovery.cluster_id,
                holdings=[] if recovery.successor else holdings[recovery.cluster_id],
                recovered_to=recovery.successor,
                next_step=recovery.next_step(members),
            )
            for recovery in found
        ]
        return LostWallet(wallet, clusters, steps, await self._not_recoverable(account))

    async def duties(self, reading: BlockReader, account: Address) -> list[Notice]:
        """List what recent recoveries leave to `account`: as transfer agent of another cluster, as
        KYC provider, or in the compliance role."""
        block = reading.block
        members = await self._notices.roles.members(block)
        held = {role for role in members.names() if account in members.of(role)}
        is_agent = any(role >> 32 == roles.TRANSFER_AGENT for role in held)
        admits = bool(held & {roles.KYC_PROVIDER_ROLE, roles.COMPLIANCE_ROLE})
        if not is_agent and not admits:
            return []
        orders = await self._notices.orders.executed_recoveries(block, block.time - NEWS_SECONDS)
        duties = []
        for wallet, order in {order.owner: order for order in orders}.items():
            if admits and await self._platform.identity.can_receive(wallet, block=block.number):
                duty = recoveries.revocation_duty(order)
                if roles.COMPLIANCE_ROLE not in held:
                    duty = passed_on(duty, "the compliance role", wallet)
                duties.append(duty)
            if not is_agent:
                continue
            lost = await self._accounts.read(reading, wallet)
            for cluster_id in await self._holdings(reading, lost):
                if roles.over(roles.TRANSFER_AGENT, cluster_id) in held:
                    duties += (await self._recovery(block, cluster_id, wallet)).duties(order)
        return duties

    async def _recovery(self, block: Block, cluster_id: ClusterId, wallet: Address) -> Recovery:
        share = await self._platform.share(cluster_id)
        current = (await self._notices.orders.recoveries(block)).current(cluster_id, wallet)
        state = await share.account_state(current, block=block.number)
        orders = [
            order
            for order in await self._notices.orders.of(block, wallet)
            if order.cluster_id == cluster_id and order.kind is OrderKind.RECOVERY
        ]
        return Recovery(
            cluster_id=cluster_id,
            wallet=wallet,
            is_offered=await self._notices.offerings.at(block, cluster_id) is not None,
            is_frozen=state.frozen == WHOLE,
            order=max(orders, key=lambda order: order.status, default=None),
            successor=None if current == wallet else current,
            claimed_shares=await self._notices.orders.claimed_shares(block, cluster_id, current),
        )

    async def _holdings(
        self, reading: BlockReader, account: AccountReading
    ) -> dict[ClusterId, list[str]]:
        found = [*_investments(account), *await self._other_claims(reading, account)]
        if recovers_leases(self._platform):
            found += _leases(account)
        by_cluster = defaultdict(list)
        for cluster_id, text in found:
            by_cluster[cluster_id].append(text)
        return by_cluster

    async def _other_claims(self, reading: BlockReader, account: AccountReading) -> list[_Holding]:
        """List the wallet's claims as a supplier, as a replacement, and to deferred payments."""
        offerings = self._notices.offerings
        wallet = account.owner
        found = [
            (offering.cluster_id, "the supplier’s claim to the escrow")
            for offering in await offerings.offerings(reading, await offerings.offered(reading))
            if offering.terms.payee == wallet and offering.totals.escrow_usd6
        ]
        found += [
            (ClusterId(cluster_id), f"any claims of {lost}, which it replaced")
            for cluster_id, lost in account.investor.recoveries.replaced_by(wallet)
        ]
        if any(due.kind is DueKind.SHARE_LOAN for due in account.dues):
            # Only the total is known, so name each cluster in which the wallet had a loan.
            book = await self._accounts.share_loans.book(reading.block)
            clusters = {loan.cluster_id for loan in book.parties.of(wallet)}
            found += [(cluster_id, "any deferred loan repayments") for cluster_id in clusters]
        return found

    async def _not_recoverable(self, account: AccountReading) -> list[str]:
        block = account.block
        wallet = account.owner
        found = []
        if not recovers_leases(self._platform):
            hint = "a spare wallet can take a running lease with `rackstream lease transfer`"
            found += [f"{text} in cluster {id_}: {hint}" for id_, text in _leases(account)]
        payments = self._platform.contract("InferencePayments")
        if usd6 := (await payments.read("account", wallet, block=block.number)).balanceUsd6:
            found.append(f"{dollars(usd6)} deposited for inference")
        members = await self._notices.roles.members(block)
        held = (role for role in members.names() if wallet in members.of(role))
        return found + [f"the role “{roles.name_of(role) or role}”" for role in held]


def _investments(account: AccountReading) -> Iterator[_Holding]:
    """Describe the holdings that a recovery moves, frozen or not."""
    for row in account.page.rows:
        if row.account.balance:
            yield row.cluster.reading.id, share_count(row.account.balance)
        if usd6 := row.account.earned // EARNED_SCALE:
            yield row.cluster.reading.id, f"{dollars(usd6)} of income"
    for cluster_id, usd6 in account.unclaimed_proceeds_usd6.items():
        if usd6:
            yield cluster_id, f"{dollars(usd6)} of sale proceeds"
    for subscription in account.subscriptions:
        if subscription.is_outstanding:
            yield subscription.reading.cluster_id, "a subscription or its refund"
    for income in account.assigned:
        yield income.cluster_id, f"income that {income.holder} assigned to it"
    yield from _loan_holdings(account)
    for sale in account.sales:
        is_bidding = not sale.is_sold and account.has_bid_in(sale)
        if is_bidding or sale.refundable_usd6.get(account.owner):
            yield sale.cluster_id, "a bid"


def _loan_holdings(account: AccountReading) -> Iterator[_Holding]:
    for lent in account.loans:
        if usd6 := lent.owed_usd6 + lent.claimable_usd6:
            yield lent.cluster_id, f"{dollars(usd6)} owed by the cluster"
    for loan in account.own_loans:
        if loan.shares or loan.uncollected_usd6:
            yield loan.history.id.cluster_id, f"{share_count(loan.shares)} in a loan wallet"
    for loan in account.lent:
        yield loan.history.id.cluster_id, f"{at_least(loan.debt_usd6)} lent against shares"


def _leases(account: AccountReading) -> Iterator[_Holding]:
    for lease in account.leases:
        if not lease.is_settled and lease.holder == account.owner:
            yield lease.cluster_id, f"lease {lease.lease_id} ({dollars(lease.held_usd6)} prepaid)"
