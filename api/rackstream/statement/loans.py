"""Reads what loans to clusters paid to a lender, as interest and principal."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.errors import ContractReverted, UndecodableAnswer
from rackstream.features.loans.contract import Facility
from rackstream.features.loans.reader.loans import LoanReader, read_lent
from rackstream.features.offerings.reader.offerings import OfferingReader
from rackstream.features.portfolios.holdings.lending import LendingReader
from rackstream.kit.caches import cached
from rackstream.statement.income_statement import PaymentKind, Payout, Period, Share
from rackstream.types import Address, ClusterId, Digest


class LoanPayouts:
    """Reads the payments that a lender received from loans to clusters, up to the block `to`."""

    def __init__(self, platform: Platform, to: Block) -> None:
        self._platform = platform
        self._offerings = OfferingReader(platform)
        self._loans = LoanReader(platform)
        self._lendings = LendingReader(platform)
        self._block = to
        self._to = to.number

    async def of(self, wallets: Collection[Address], period: Period) -> AsyncIterator[list[Payout]]:
        """Yield the period's payments to these wallets, one list for each loan and wallet. Raises
        MissingEvents."""
        for cluster_id, facility in await self._all_facilities():
            for wallet in sorted(wallets):
                claimed = await facility.claimed_usd6(wallet, block=self._to)
                if claimed or await facility.balance_of(wallet, block=self._to):
                    loan = Share(cluster_id, await facility.read("symbol"), facility.address)
                    yield await self._payouts(loan, wallet, period)

    async def lenders(self) -> set[Address]:
        """Find everybody who ever held a part of a loan."""
        found = set[Address]()
        for _, facility in await self._all_facilities():
            found.update(await self._lendings.lenders(facility.address, self._block))
        return found

    @cached(1)
    async def _all_facilities(self) -> list[tuple[ClusterId, Facility]]:
        return [
            (cluster_id, facility)
            for cluster_id in await self._offerings.offered(self._to)
            for facility in await self._facilities(cluster_id)
        ]

    async def _facilities(self, cluster_id: ClusterId) -> tuple[Facility, ...]:
        try:
            return await self._loans.facilities(cluster_id, self._to)
        except (ContractReverted, UndecodableAnswer):
            # The issuer is not a working Vehicle, so it has no loans. Do not fail the statement.
            return ()

    async def _payouts(self, loan: Share, lender: Address, period: Period) -> list[Payout]:
        lent = await read_lent(self._platform, loan.cluster_id, loan.address, lender, self._to)
        lending = await self._lendings.read(lent, lender, self._block)
        return [
            Payout(
                at=period.time(claim.time),
                share=loan,
                kind=kind,
                amount_usd6=usd6,
                paid_to=claim.event.fields["payee"],
                tx_hash=Digest(claim.event.log.tx_hash),
            )
            for claim in lending.claims
            for kind, usd6 in (
                (PaymentKind.LOAN_INTEREST, claim.interest_usd6),
                (PaymentKind.LOAN_PRINCIPAL, claim.principal_usd6),
            )
            if usd6 and period.contains(claim.time)
        ]
