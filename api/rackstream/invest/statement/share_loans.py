"""Reads the payments of loans against shares, for a borrower and for a lender.

- The event Repaid states a repayment's interest and principal. Forgiving a debt also emits Repaid.
  No money moves in that case, so the event is left out.
- If the stablecoin refuses the transfer to the lender, the payment counts for the borrower at once.
  It counts for the lender only when the money arrives.
- To detect missing events, principal and deferred payments are checked against the contract.

The income of a loan wallet is in the share's events, which `reader.py` reads.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from rackstream.chain.contracts import ClusterShare, DecodedEvent
from rackstream.chain.contracts.totals import IN_DOLLARS, MissingEvents
from rackstream.chain.event_reader import EventReader
from rackstream.chain.platform import Platform
from rackstream.domain.signing.eip712 import address_word, word
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.invest.share_loans.contract import RepaymentSource, ShareLoanId, ShareLoans
from rackstream.invest.statement.income_statement import PaymentKind, Payout, Period, Share

_INTEREST = "interestUsd6"
_PRINCIPAL = "principalUsd6"
_PARTS: Final = {PaymentKind.LOAN_INTEREST: _INTEREST, PaymentKind.LOAN_PRINCIPAL: _PRINCIPAL}

_Recipient = Callable[[Share, Address, DecodedEvent], Awaitable[Address]]


def _is_forgiven(repaid: DecodedEvent) -> bool:
    return bool(repaid.fields["source"] == RepaymentSource.FORGIVENESS)


class ShareLoanPayments(EventReader):
    """Reads one period's payments on loans against shares, up to block `to`. `recipient` finds the
    wallet that an event has paid for a lender.

    Its methods raise MissingEvents, Unavailable or ChainError.
    """

    def __init__(self, platform: Platform, period: Period, to: int, recipient: _Recipient) -> None:
        super().__init__(platform.client)
        self._recipient = recipient
        self._loans = platform.get(ShareLoans)
        self._registry = platform.registry
        self._start = platform.block_of(ShareLoans.ABI)
        self._to = to
        self._period = period
        self._shares: dict[ClusterId, Share] = {}

    async def wallet_of(self, loan: ShareLoanId) -> Address:
        return await self._loans.wallet_of(loan, block=self._to)

    async def lenders_and_wallets(self) -> tuple[set[Address], set[Address]]:
        """Find everybody who ever lent against shares, and all loan wallets."""
        names = "Borrowed", "Assigned", "Repaid"
        events = await self._events(self._loans, names, self._start, self._to)
        wallets = {event.fields["wallet"] for event in events if event.name == "Borrowed"}
        return {event.fields["lender"] for event in events}, wallets

    async def read_borrower(self, loan: ShareLoanId) -> tuple[list[Payout], list[Payout]]:
        """Return two lists for a loan: the sales of its collateral, and the interest paid on it."""
        sales = list[Payout]()
        interest = list[Payout]()
        share = await self._share(loan.cluster_id)
        wallet = await self.wallet_of(loan)
        for event in await self._events_of(loan):
            fields = event.fields
            if event.name == "Sold":
                sales += await self._row(
                    event, share, PaymentKind.SALE, fields["amountUsd6"], wallet
                )
            elif event.name == "Repaid" and not _is_forgiven(event):
                kind = PaymentKind.LOAN_INTEREST
                lender = await self._recipient(share, fields["lender"], event)
                interest += await self._row(event, share, kind, fields[_INTEREST], lender)
        return sales, interest

    async def read_lender(self, lender: Address) -> list[Payout] | None:
        """Return the interest and principal that a lender received; None if the lender never
        lent."""
        lender_topic = address_word(lender)
        span = (self._start, self._to)
        # The lender is the third topic. Any cluster and any borrower match.
        topics = (None, None, lender_topic)
        loan_events = await self._events(
            self._loans, ("Borrowed", "Assigned", "Repaid"), *span, *topics
        )
        loans = {
            ShareLoanId(event.fields["clusterId"], event.fields["borrower"])
            for event in loan_events
        }
        for loan in loans:
            # Called only for its check that no event is missing.
            await self._events_of(loan)
        deferral_events = await self._events(
            self._loans, ("PaymentDeferred", "OwedPaid"), *span, lender_topic
        )
        deferrals = {event.position for event in deferral_events if event.name == "PaymentDeferred"}
        payouts = list[Payout]()
        waiting = list[DecodedEvent]()
        for event in sorted(loan_events + deferral_events, key=lambda event: event.position):
            block, index = event.position
            # PaymentDeferred directly follows the repayment that it defers.
            is_deferred = (block, index + 1) in deferrals
            if event.name == "OwedPaid":
                for repayment in waiting:
                    payouts += await self._received(repayment, paid_by=event)
                waiting.clear()
            elif event.name == "Repaid" and is_deferred:
                waiting.append(event)
            elif event.name == "Repaid" and not _is_forgiven(event):
                payouts += await self._received(event, paid_by=event)
        computed = sum(event.fields[part] for event in waiting for part in _PARTS.values())
        reported = await self._loans.read("owedUsd6", lender, block=self._to)
        if computed != reported:
            raise MissingEvents(
                f"lender {lender}", "deferred payments", computed, reported, show=IN_DOLLARS
            )
        return payouts if loan_events else None

    async def _events_of(self, loan: ShareLoanId) -> list[DecodedEvent]:
        """Return a loan's events. Raises MissingEvents if they do not add up to its principal."""
        events = await self._events(
            self._loans,
            ("Borrowed", "Repaid", "Sold"),
            self._start,
            self._to,
            word(loan.cluster_id),
            address_word(loan.borrower),
        )
        computed = sum(event.fields["amountUsd6"] for event in events if event.name == "Borrowed")
        computed -= sum(event.fields[_PRINCIPAL] for event in events if event.name == "Repaid")
        state = await self._loans.loan_of(loan, block=self._to)
        reported = state.principal_usd6
        if computed != reported:
            subject = f"the loan of {loan.borrower} in cluster {loan.cluster_id}"
            raise MissingEvents(subject, "principal", computed, reported, show=IN_DOLLARS)
        return events

    async def _received(self, repaid: DecodedEvent, paid_by: DecodedEvent) -> list[Payout]:
        fields = repaid.fields
        share = await self._share(fields["clusterId"])
        lender = await self._recipient(share, fields["lender"], paid_by)
        payouts = list[Payout]()
        for kind, part in _PARTS.items():
            payouts += await self._row(paid_by, share, kind, fields[part], lender)
        return payouts

    async def _row(
        self, event: DecodedEvent, share: Share, kind: PaymentKind, amount_usd6: int, to: Address
    ) -> list[Payout]:
        """Return the payment as a list of one row. A payment of 0 or at another time has no row."""
        at = await self._time_of(event)
        if not amount_usd6 or not self._period.contains(at):
            return []
        return [
            Payout(
                at=self._period.time(at),
                share=share,
                kind=kind,
                amount_usd6=amount_usd6,
                paid_to=to,
                tx_hash=Digest(event.log.tx_hash),
            )
        ]

    async def _share(self, cluster_id: ClusterId) -> Share:
        if cluster_id not in self._shares:
            cluster = await self._registry.cluster(cluster_id, block=self._to)
            address = cluster.share
            assert address is not None, "a loan is against a share"
            symbol = await ClusterShare(self._client, address).symbol()
            self._shares[cluster_id] = Share(cluster_id, symbol, address)
        return self._shares[cluster_id]
