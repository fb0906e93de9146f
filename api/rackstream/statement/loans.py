"""Reads what loans paid to a lender, and divides each payment into interest and principal.

A loan pays both as one amount, so its events are replayed by the rules of `Facility.sol`:

1. A repayment covers interest first. Lenders share it in proportion to their vault shares.
2. A lender's claim first takes the unclaimed interest, rounded down. The rest is principal.
3. As a check, the replayed interest, principal and claims must equal the contract's figures.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from dataclasses import dataclass
from typing import Final

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.event_reader import EventReader
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.debt_replay import DebtReplay
from rackstream.domain.revenue.earned_income import INDEX_BITS
from rackstream.domain.revenue.stream_attribution import NOBODY
from rackstream.errors import ContractReverted, UndecodableAnswer
from rackstream.features.loans.contract import Facility
from rackstream.features.loans.reader.loans import LoanReader
from rackstream.features.offerings.contract import first_block
from rackstream.features.offerings.reader.offerings import OfferingReader
from rackstream.statement.income_statement import PaymentKind, Payout, Period, Share
from rackstream.types import Address, ClusterId, Digest

_EVENTS: Final = ("Transfer", "Lent", "ServiceBooked", "Repaid", "LenderPaid")


class LoanPayouts(EventReader):
    """Reads the payments that a lender received from loans to clusters, up to the block `to`."""

    def __init__(self, platform: Platform, to: int) -> None:
        super().__init__(platform.client)
        self._offerings = OfferingReader(platform)
        self._loans = LoanReader(platform)
        self._start = first_block(platform)
        self._to = to

    async def of(self, wallets: Collection[Address], period: Period) -> AsyncIterator[list[Payout]]:
        """Yield the period's payments to these wallets, one list for each loan and wallet. Raises
        MissingEvents."""
        for cluster_id in await self._offerings.offered(self._to):
            for facility in await self._facilities(cluster_id):
                for wallet in sorted(wallets):
                    claimed = await facility.claimed_usd6(wallet, block=self._to)
                    if claimed or await facility.balance_of(wallet, block=self._to):
                        loan = Share(cluster_id, await facility.read("symbol"), facility.address)
                        yield await self._payouts(loan, wallet, claimed, period)

    async def _facilities(self, cluster_id: ClusterId) -> tuple[Facility, ...]:
        try:
            return await self._loans.facilities(cluster_id, self._to)
        except (ContractReverted, UndecodableAnswer):
            # The issuer is not a working Vehicle, so it has no loans. Do not fail the statement.
            return ()

    async def _payouts(
        self, loan: Share, lender: Address, claimed_usd6: int, period: Period
    ) -> list[Payout]:
        facility = Facility(self._client, loan.address)
        state = await facility.loan(block=self._to)
        debt = DebtReplay(state.terms.rate_bps)
        replay = _LenderReplay(lender, debt)
        payouts = list[Payout]()
        async for event in self._events_oldest_first(facility, _EVENTS, self._start, self._to):
            at = await self._time_of(event)
            debt.advance(at)
            for kind, amount in replay.apply(event).items():
                if amount and period.contains(at):
                    payee = event.fields["payee"]
                    tx_hash = Digest(event.log.tx_hash)
                    payouts.append(
                        Payout(
                            at=period.time(at),
                            share=loan,
                            kind=kind,
                            amount_usd6=amount,
                            paid_to=payee,
                            tx_hash=tx_hash,
                        )
                    )
        debt.advance(await self._block_time(self._to))
        for what, computed, reported in (
            ("interest", debt.interest_up, state.interest_usd6),
            ("principal", debt.principal, state.principal_usd6),
            ("claims", replay.claimed, claimed_usd6),
        ):
            if computed != reported:
                raise MissingEvents(f"loan {loan.address}", what, computed, reported)
        return payouts


@dataclass(slots=True)
class _LenderReplay:
    """Replays a loan's events to split one lender's claims into interest and principal."""

    lender: Address
    debt: DebtReplay
    claimed: int = 0
    _supply: int = 0
    _balance: int = 0
    # The lender's amounts, in 2⁻⁷² × 10⁻⁶ dollars.
    _unclaimed_interest: int = 0

    def apply(self, event: DecodedEvent) -> dict[PaymentKind, int]:
        """Apply an event, and return what it paid to the lender."""
        fields = event.fields
        if event.name == "Transfer":
            sender = fields["from"]
            receiver = fields["to"]
            units = fields["value"]
            self._supply += units * (sender == NOBODY)
            self._balance += units * ((receiver == self.lender) - (sender == self.lender))
        elif event.name == "Lent":
            self.debt.principal += fields["amountUsd6"]
        elif event.name != "LenderPaid":
            self._repay(fields["amountUsd6"])
        elif fields["lender"] == self.lender:
            return self._claim(fields["amountUsd6"])
        return {}

    def _repay(self, amount: int) -> None:
        interest = self.debt.repay(amount)
        if self._supply:
            self._unclaimed_interest += (interest << INDEX_BITS) * self._balance // self._supply

    def _claim(self, amount: int) -> dict[PaymentKind, int]:
        interest = min(amount, self._unclaimed_interest >> INDEX_BITS)
        self._unclaimed_interest -= interest << INDEX_BITS
        self.claimed += amount
        return {PaymentKind.LOAN_INTEREST: interest, PaymentKind.LOAN_PRINCIPAL: amount - interest}
