"""Provides the chain state and helpers that are needed to plan loans against shares."""

from dataclasses import dataclass, replace
from typing import Any

from rackstream.chain.contracts import ClusterShare, DecodedEvent
from rackstream.chain.explain import explain
from rackstream.chain.plan import NEXT_BLOCK, OutOfDate, Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.sending.repeats import Logged
from rackstream.domain.errors import ContractReverted, NotFound
from rackstream.domain.formatting import price
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.share_loans import messages as words
from rackstream.invest.share_loans.contract import RepaymentSource, ShareLoanId, ShareLoans
from rackstream.invest.share_loans.messages import ShareLoanRefused
from rackstream.invest.share_loans.reader.book import ShareLoanBook
from rackstream.invest.share_loans.reader.positions import (
    ChainMoment,
    LoanPosition,
    ShareLoanReader,
)
from rackstream.invest.trades.messages import BLOCKED
from rackstream.invest.trades.plans.checks import money_obstacle
from rackstream.own.shares.reader import transfer_refusal


@dataclass(frozen=True)
class ShareLoanContext:
    """The offers and loans as of `account`'s next transaction, and helpers for planning it.

    Its methods raise ShareLoanRefused. So do all planning functions that take this context.
    """

    account: Address
    platform: Platform
    contract: ShareLoans
    reader: ShareLoanReader
    moment: ChainMoment
    book: ShareLoanBook

    @classmethod
    async def open(
        cls, platform: Platform, account: Address, reader: ShareLoanReader | None = None
    ) -> ShareLoanContext:
        """Read the context. Raises NotFound if the deployment has no ShareLoans."""
        reader = reader or ShareLoanReader(platform)
        if reader.contract is None:
            raise NotFound(
                "This deployment does not support loans against shares yet. `rackstream platform"
                " deploy` adds the contract that they need."
            )
        moment = await ChainMoment.next(platform)
        book = await reader.book(moment.head)
        return cls(
            account=account,
            platform=platform,
            contract=reader.contract,
            reader=reader,
            moment=moment,
            book=book,
        )

    async def reopened(self) -> ShareLoanContext:
        """A context is a snapshot. Take a new one."""
        return await ShareLoanContext.open(self.platform, self.account, self.reader)

    async def share_of(self, cluster_id: int) -> ClusterShare:
        """Return a cluster's share token. Raises UnknownCluster."""
        share = (await self.platform.cluster(cluster_id)).share
        if share is None:
            raise ShareLoanRefused("The cluster has no shares yet.", value=cluster_id)
        return ClusterShare(self.platform.client, share)

    async def loan_id(self, cluster_id: int, borrower: Address | None = None) -> ShareLoanId:
        """Return the id of `borrower`'s loan in a cluster.

        Unless `borrower` names a loan, search its loans, or the account's, including those of lost
        wallets. Prefer an open loan, then a repaid loan that still holds its shares.
        """
        await self.share_of(cluster_id)
        wallet = borrower or self.account
        own = ShareLoanId(ClusterId(cluster_id), wallet)
        if borrower is not None and own in self.book.loans:
            return own
        loans = [
            self.book.loans[key]
            for key in self.book.parties.of(wallet)
            if key.cluster_id == cluster_id and self.book.owner_of(key) == wallet
        ]
        loans.sort(key=lambda loan: (-loan.borrowed_at, loan.id))
        if len(borrowers := [loan.id.borrower for loan in loans if loan.is_open]) > 1:
            raise ShareLoanRefused(
                f"You have several loans, taken out by different wallets. Name the borrower:"
                f" {' or '.join(borrowers)}.",
                value=self.account,
            )
        first = min(loans, key=lambda loan: (not loan.is_open, loan.is_released), default=None)
        return first.id if first else own

    async def position(self, loan: ShareLoanId) -> LoanPosition:
        if loan not in self.book.loans:
            raise ShareLoanRefused(
                f"{loan.borrower} has no loan in cluster {loan.cluster_id}.", value=loan.borrower
            )
        return await self.reader.position(self.book.loans[loan], self.moment)

    async def why_not(self, cluster_id: int, sender: Address, to: Address, units: int) -> str:
        return await transfer_refusal(self.platform, cluster_id, sender, to, units)

    async def require_payable(self, *parties: Address) -> None:
        if reason := await money_obstacle(self.platform.stablecoin, *parties):
            raise ShareLoanRefused(words.BLOCKED if reason == BLOCKED else reason)

    async def dollar_approval(self, amount_usd6: int, margin_usd6: int = 0) -> Step | None:
        """Build a stablecoin approval that covers this amount and the account's open offers.

        `margin_usd6` is the part of the amount that allows for future interest. Returns None if the
        allowance is short by at most half of this margin. The tolerance is needed because the debt
        grows each second: a plan rebuilt after its approval would otherwise ask for another one.
        """
        offered = self._offered_usd6()
        coin = self.platform.stablecoin
        spender = self.contract.address
        total = offered + amount_usd6
        if await coin.allowance(self.account, spender) >= total - margin_usd6 // 2:
            return None
        text = f"First allow the loan contract to move {price(total)}"
        text += f", including {price(offered)} for your open offers." if offered else "."
        return coin.step("approve", spender, total, text=text)

    def history(self, done: str, loan: ShareLoanId, event: str, **same: object) -> Logged:
        """Search a loan's events for the same order."""
        fields = {"clusterId": loan.cluster_id, "borrower": loan.borrower, **same}
        return Logged(done, self.contract, event, fields)

    def repayments(
        self, done: str, loan: ShareLoanId, source: RepaymentSource, amount_usd6: int
    ) -> Logged:
        """Search a loan's repayments for one of this source and amount."""

        async def has_amount(repaid: DecodedEvent) -> bool:
            return amount_usd6 == int(
                repaid.fields["interestUsd6"] + repaid.fields["principalUsd6"]
            )

        return replace(self.history(done, loan, "Repaid", source=source), is_same=has_amount)

    async def plan(
        self,
        text: str,
        function: str,
        *arguments: object,
        approval: Step | None = None,
        skip_on: str | None = None,
        **fields: Any,
    ) -> Plan:
        """Plan one call of the contract's `function`, which `text` describes to the signer.

        `approval` is a token approval to send first. Without one, the call is simulated now; with
        one, it could not succeed yet. `fields` are passed on to the Plan.
        """
        if approval is None:
            await self.simulate(function, *arguments)
        action = self.contract.step(function, *arguments, text=text, skip_on=skip_on)
        plan = Plan.of(approval, action, **fields)
        if approval is not None and approval.to == self.platform.stablecoin.address:
            return replace(plan, recheck=self._require_no_new_offer)
        return plan

    def _offered_usd6(self) -> int:
        offers = self.book.open_offers(self.moment.time)
        return sum(offer.left_usd6 for offer in offers if offer.terms.maker == self.account)

    async def _require_no_new_offer(self) -> None:
        """Refuse an approval that was planned before the account's newest offer. It would overwrite
        the larger allowance that this offer needs."""
        if (await self.reopened())._offered_usd6() > self._offered_usd6():
            raise OutOfDate(
                "you have posted another offer, and this transaction would leave too little money"
                " approved for it"
            )

    async def simulate(
        self, function: str, *arguments: object, until: tuple[str, ...] = ()
    ) -> ContractReverted | None:
        """Simulate a call, and return None if it succeeds. If it reverts with an error that is
        named in `until`, return that error. Any other revert raises ShareLoanRefused."""
        contract = self.contract
        data = contract.encode(function, *arguments)
        try:
            await contract.client.call(
                contract.address, data, sender=self.account, block=NEXT_BLOCK
            )
        except ContractReverted as refusal:
            if refusal.name not in until:
                raise ShareLoanRefused(explain(refusal).sentence, value=self.account) from None
            return refusal
        return None
