"""Reads what loans to clusters paid to a lender, as interest and principal, and their transfers."""

from collections.abc import Callable, Collection
from typing import Final

from rackstream.chain.abi import contract_abi
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.signing.eip712 import address_word
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.finance.loans.contract import Facility
from rackstream.finance.loans.reader.loans import LoanReader, read_lent
from rackstream.finance.offerings.contract import first_block
from rackstream.finance.offerings.reader.offerings import OfferingReader
from rackstream.invest.portfolios.holdings.lending import Lending, LendingReader
from rackstream.invest.portfolios.holdings.movements import movements_of
from rackstream.invest.statement.balances import transfers_of
from rackstream.invest.statement.income_statement import (
    PaymentKind,
    Payout,
    Period,
    Share,
    Transfer,
)
from rackstream.kit.caches import cached

_WALLETS_KEPT: Final = 64

OwnWallets = Callable[[ClusterId], set[Address]]
"""Returns the wallets that a statement includes for a cluster."""


class LoanPayouts:
    """Reads the payments that a lender received from loans to clusters, up to the block `to`."""

    def __init__(self, platform: Platform, to: Block) -> None:
        self._platform = platform
        self._offerings = OfferingReader(platform)
        self._loans = LoanReader(platform)
        self._lendings = LendingReader(platform)
        self._block = to
        self._to = to.number

    async def of(self, wallet: Address, period: Period) -> list[list[Payout]]:
        """List the period's payments to a wallet, one list for each loan. Raises MissingEvents."""
        lendings = await self._lendings_of(wallet)
        return [self._payouts(loan, lending, period) for loan, lending in lendings]

    async def clusters_of(self, wallets: Collection[Address]) -> set[ClusterId]:
        """Find the clusters whose loans any of these wallets has ever held."""
        return {
            loan.cluster_id for wallet in wallets for loan, _ in await self._lendings_of(wallet)
        }

    async def transfers(
        self, wallets: Collection[Address], own: OwnWallets, period: Period
    ) -> list[Transfer]:
        """List the vault shares that these wallets gave to others, or got from them."""
        transfers = list[Transfer]()
        for wallet in sorted(wallets):
            for loan, lending in await self._lendings_of(wallet):
                if wallet in (holders := own(loan.cluster_id)):
                    transfers += transfers_of(
                        period, loan, movements_of(holders, lending.moves, ())
                    )
        return transfers

    @cached(_WALLETS_KEPT)
    async def _lendings_of(self, wallet: Address) -> list[tuple[Share, Lending]]:
        found = []
        for cluster_id, facility in await self._all_facilities():
            address = facility.address
            # The contract's figures reveal a lender whose events a node omits.
            if (
                await facility.claimed_usd6(wallet, block=self._to)
                or await facility.balance_of(wallet, block=self._to)
                or address in await self._ever_held(wallet)
            ):
                loan = Share(cluster_id, await facility.read("symbol"), address)
                lent = await read_lent(self._platform, cluster_id, address, wallet, self._to)
                found.append((loan, await self._lendings.read(lent, self._block)))
        return found

    @cached(_WALLETS_KEPT)
    async def _ever_held(self, wallet: Address) -> set[Address]:
        logs = self._platform.client.past_logs(
            addresses=[facility.address for _, facility in await self._all_facilities()],
            topics=[
                contract_abi(Facility.ABI).events["Transfer"].topic,
                None,
                address_word(wallet),
            ],
            from_block=first_block(self._platform),
            to_block=self._to,
        )
        return {log.address async for log in logs}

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
        except ContractReverted, UndecodableAnswer:
            # The issuer is not a working Vehicle, so it has no loans. Do not fail the statement.
            return ()

    def _payouts(self, loan: Share, lending: Lending, period: Period) -> list[Payout]:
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
