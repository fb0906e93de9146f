"""Reads the returns of a cluster's investors, or of one account in all its clusters."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import ZERO_ADDRESS, ClusterShare
from rackstream.chain.views import Block
from rackstream.domain.errors import InvalidInput
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.loans.reader.loans import LoanReader, read_lent
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.earnings import ShareLedger
from rackstream.invest.portfolios.holdings.worth import Basis
from rackstream.invest.portfolios.positions import Position, PositionKind
from rackstream.invest.portfolios.reader import PortfolioReader
from rackstream.invest.portfolios.returns.holders import HolderFlows
from rackstream.invest.portfolios.returns.investment import Investment, InvestorRole, Ledger
from rackstream.kit.caches import Turns
from rackstream.own.clusters.reader.blocks import BlockReader

MAX_INVESTORS: Final = 1_000
"""Each investor has a cash flow per day. Above this number, one owner is read at a time."""

_PARALLEL: Final = 25
"""Investors are read together, so that their calls share requests. Twice this number still leaves
room for other visitors in the queue of a `Turns`."""

_KINDS: Final = {
    InvestorRole.HOLDER: (PositionKind.SHARES, PositionKind.SUBSCRIPTION),
    InvestorRole.LENDER: (PositionKind.LOAN,),
}


@dataclass(frozen=True, kw_only=True)
class _Books:
    """A cluster's events up to one block. `loans` has everybody who ever held each loan."""

    cluster_id: ClusterId
    shares: ShareLedger
    holders: HolderFlows
    loans: dict[Address, list[Address]]


class ReturnReader:
    """Keeps the events that it has read. Its methods raise the errors of `AccountReader`."""

    def __init__(self, portfolios: PortfolioReader) -> None:
        self._portfolios = portfolios
        self._accounts = portfolios.accounts
        self._platform = portfolios.platform
        self._loans = LoanReader(portfolios.platform)
        self._holders: dict[Address, HolderFlows] = {}
        self._turns = Turns(at_a_time=2)

    async def of_cluster(
        self,
        reading: BlockReader,
        cluster_id: int,
        owner: Address | None = None,
        *,
        limit: int = MAX_INVESTORS,
    ) -> list[Investment]:
        """List past and present holders, then lenders, in the order of their first investment.

        Raises UnknownCluster, NotFound if `owner` was lost and replaced, or InvalidInput if the
        cluster has more than `limit` investors.
        """
        async with self._turns.take():
            books = await self._books(reading, reading.known(cluster_id))
            if books is None:
                return []
            owners = [owner] if owner else await self._investors(books, reading.block)
            if len(owners) > limit:
                raise InvalidInput(
                    f"cluster {cluster_id} has {len(owners):,} investors, but returns can be listed"
                    f" for at most {limit:,} at once: ask for one owner at a time",
                    value=len(owners),
                    limit=limit,
                )
            read = partial(self._of_investor, reading, books)
            found = chain.from_iterable(await map_concurrently(read, owners, _PARALLEL))
        return sorted(found, key=lambda investment: investment.role is InvestorRole.LENDER)

    async def of_account(
        self, reading: BlockReader, account: AccountReading, positions: Sequence[Position]
    ) -> list[Investment]:
        """List an account's shares and loans to clusters. A replaced wallet has none."""
        found = []
        for cluster_id in sorted({position.cluster_id for position in positions}):
            books = await self._books(reading, cluster_id)
            if books and account.own_wallets(cluster_id):
                found += await self._investments(reading, books, account, positions)
        return found

    async def _of_investor(
        self, reading: BlockReader, books: _Books, owner: Address
    ) -> list[Investment]:
        account = await self._accounts.read(reading, owner, only=books.cluster_id)
        positions = await self._portfolios.positions(reading, account, only=books.cluster_id)
        return await self._investments(reading, books, account, positions)

    async def _books(self, reading: BlockReader, cluster_id: ClusterId) -> _Books | None:
        block = reading.block
        address = (await reading.cluster(cluster_id)).registered.share
        if address is None:
            return None
        share = ClusterShare(self._platform.client, address)
        holders = self._holders.setdefault(
            address, HolderFlows(self._portfolios, cluster_id, share)
        )
        loans = {
            loan.address: await self._portfolios.holdings.lendings.lenders(loan.address, block)
            for loan in await self._loans.facilities(cluster_id, block.number)
        }
        return _Books(
            cluster_id=cluster_id,
            shares=await holders.share_ledger(block),
            holders=holders,
            loans=loans,
        )

    async def _investors(self, books: _Books, block: Block) -> list[Address]:
        """Loan wallets and lost wallets are left out, because they count for their owners."""
        offerings = self._accounts.notices.offerings
        wallets = []
        if await offerings.at(block, books.cluster_id):
            wallets += await offerings.reader.subscribers(books.cluster_id, block.number)
        transfers = (event.fields for event in books.shares.events if event.name == "Transfer")
        wallets += [transfer["to"] for transfer in transfers if transfer["value"]]
        wallets += [lender for lenders in books.loans.values() for lender in lenders]
        recoveries = books.shares.recoveries()
        owners = dict.fromkeys(recoveries.current(books.cluster_id, wallet) for wallet in wallets)
        share_loans = (await self._accounts.share_loans.book(block)).loans.values()
        left_out = {ZERO_ADDRESS, *(loan.wallet for loan in share_loans)}
        return [owner for owner in owners if owner not in left_out]

    async def _investments(
        self,
        reading: BlockReader,
        books: _Books,
        account: AccountReading,
        positions: Sequence[Position],
    ) -> list[Investment]:
        wallets = await books.shares.wallets_of(account.owner)
        ledgers = {
            InvestorRole.HOLDER: await books.holders.ledger(
                reading, books.shares, account, wallets
            ),
            InvestorRole.LENDER: await self._lent(reading, books, wallets.own),
        }
        own = [position for position in positions if position.cluster_id == books.cluster_id]
        found = []
        for role, ledger in ledgers.items():
            if ledger is None:
                continue
            position = next((position for position in own if position.kind in _KINDS[role]), None)
            investment = Investment(
                owner=account.owner,
                cluster_id=books.cluster_id,
                role=role,
                ledger=ledger,
                value_usd6=position.worth_usd6 if position else 0,
                value_basis=position.basis if position else Basis.DUE,
                valued_at=account.block.time,
                is_in_default=position is not None and position.is_in_default,
                lost_usd6=position.lost_usd6 if position else 0,
            )
            found.append(investment)
        return found

    async def _lent(
        self, reading: BlockReader, books: _Books, wallets: set[Address]
    ) -> Ledger | None:
        """Merge these wallets' parts of the cluster's loans. Returns None if they never had any."""
        parts = []
        for index, (loan, lenders) in enumerate(books.loans.items()):
            for wallet in sorted(wallets.intersection(lenders)):
                lent = await read_lent(
                    self._platform, books.cluster_id, loan, wallet, reading.block.number
                )
                parts.append(await self._portfolios.holdings.loan(reading, lent, index, wallets))
        if not parts:
            return None
        lendings = [part.lending for part in parts if part.lending]
        deposits = [flow for lending in lendings for flow in lending.deposits]
        repayments = [flow for lending in lendings for flow in lending.payments.values()]
        return Ledger(
            payments=sorted(deposits + repayments),
            transfers=[transfer for part in parts for transfer in part.transfers],
            has_bought=bool(deposits),
            loans=parts,
            is_open=any(part.lent.owed_usd6 for part in parts),
        )
