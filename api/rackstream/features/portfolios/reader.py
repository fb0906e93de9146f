"""Reads a portfolio's positions, and its concentration by operator, region and GPU model."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial
from typing import Final

from rackstream.chain import roles
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus
from rackstream.concurrency import map_concurrently
from rackstream.features.clusters.reader.blocks import BlockReader
from rackstream.features.clusters.reader.figures import paid_to_holders
from rackstream.features.history.books import BooksReader
from rackstream.features.income.reader import HoldingRow, grown
from rackstream.features.income.sources import PayerReader
from rackstream.features.notices.protections import Protection
from rackstream.features.portfolios import positions
from rackstream.features.portfolios.account import AccountReader, AccountReading
from rackstream.features.portfolios.holdings.position import value_shares
from rackstream.features.portfolios.holdings.reader import HoldingReader
from rackstream.features.portfolios.holdings.worth import Lot, Prices
from rackstream.features.portfolios.ledger import EntryKind
from rackstream.features.portfolios.notices import WalletNotices
from rackstream.features.portfolios.positions import Default, Position, held_units
from rackstream.features.portfolios.rates import MAX_AGE_DAYS, DailyRate, DailyRates
from rackstream.features.share_loans.reader.share_value import book_value_down
from rackstream.features.trades.holder_income import read_holder_income
from rackstream.features.trades.orders import Order
from rackstream.formatting import UNIT
from rackstream.types import Address, ClusterId

PARALLEL: Final = 16


@dataclass(frozen=True, slots=True)
class ClusterProfile:
    """The facts used to group and value a cluster in a portfolio. `book_usd6` is one share's book
    value, or 0 if the cluster is retired. If there is no operator, `operators` lists the issuer."""

    id: ClusterId
    operators: tuple[Address, ...]
    region: str
    gpu_model: str
    book_usd6: int


@dataclass(frozen=True, slots=True)
class Exposure:
    """The book value of a portfolio's shares that depend on one operator, region or GPU model."""

    name: str
    cluster_ids: tuple[ClusterId, ...]
    book_usd6: int


@dataclass(frozen=True, slots=True)
class Valuation:
    """A portfolio at Unix time `at`. `holdings` maps each cluster to the book value held in it.

    `daily_usd6` is 24 hours at the present rate of streaming. `per_day_usd6` is what the shares of
    each cluster have paid on an average recent day; None if that is unknown.
    """

    holdings: Mapping[ClusterProfile, int]
    claimable_usd6: int
    daily_usd6: int
    at: int
    rates: DailyRates | None = None
    per_day_usd6: Mapping[ClusterId, int] | None = None

    @property
    def income_per_day_usd6(self) -> int | None:
        return None if self.per_day_usd6 is None else sum(self.per_day_usd6.values())

    @property
    def book_usd6(self) -> int:
        return sum(self.holdings.values())

    @property
    def concentration(self) -> dict[str, list[Exposure]]:
        """The book value, grouped by operator, region and GPU model. If a cluster has several
        operators, its whole value is counted for each operator."""
        return {
            "Operator": self._by(lambda cluster: cluster.operators),
            "Region": self._by(lambda cluster: [cluster.region]),
            "GPU model": self._by(lambda cluster: [cluster.gpu_model]),
        }

    @property
    def amounts(self) -> dict[str, int]:
        """The portfolio's book value, claimable money and daily income, by label."""
        amounts = {"Book value": self.book_usd6, "Ready to claim": self.claimable_usd6}
        if self.income_per_day_usd6 is not None:
            amounts["Income per day"] = self.income_per_day_usd6
        return amounts

    @property
    def rate(self) -> DailyRate | None:
        today = datetime.fromtimestamp(self.at, UTC).date()
        return self.rates.newest(today) if self.rates else None

    @property
    def rate_note(self) -> str:
        """Describe the exchange rate's day and source, or explain why the rate is missing."""
        if self.rates is None:
            return ""
        if rate := self.rate:
            return f"At the rate of {rate.day}, rounded down. Source: {self.rates.source}."
        return (
            f"The rate is missing: {self.rates.source} has none for the last {MAX_AGE_DAYS} days."
            f" It ends on {max(self.rates.per_dollar)}."
        )

    def convert_down(self, usd6: int) -> Decimal | None:
        return rate.convert_down(usd6) if (rate := self.rate) else None

    def _by(self, names_of: Callable[[ClusterProfile], Iterable[str]]) -> list[Exposure]:
        groups = defaultdict[str, list[ClusterProfile]](list)
        for cluster in self.holdings:
            for name in names_of(cluster):
                groups[name].append(cluster)
        exposures = (
            Exposure(
                name, tuple(held.id for held in group), sum(map(self.holdings.__getitem__, group))
            )
            for name, group in groups.items()
        )
        return sorted(exposures, key=lambda exposure: -exposure.book_usd6)


class PortfolioReader:
    """Values an account's portfolio. Its methods raise the errors of `AccountReader`."""

    def __init__(self, platform: Platform, payers: PayerReader | None = None) -> None:
        self.platform = platform
        self.accounts = AccountReader(platform, payers)
        self.notices = WalletNotices(self.accounts)
        self.offers = self.accounts.trades.reader
        self.books = BooksReader(platform, self.accounts.notices.loans)
        self._holdings = HoldingReader(self.books, self.offers)

    async def profile(self, reading: BlockReader, cluster_id: ClusterId) -> ClusterProfile:
        block = reading.block
        shared = self.accounts.notices
        cluster, offering, members = await asyncio.gather(
            reading.cluster(cluster_id),
            shared.offerings.at(block, cluster_id),
            shared.roles.members(block),
        )
        loans = await shared.loans.loans(reading, cluster_id) if offering else None
        operators = [*members.of(roles.over(roles.OPERATOR, cluster_id))]
        if not operators:
            operators = [
                await self.platform.registry.read("issuerOf", cluster_id, block=block.number)
            ]
        spec = cluster.spec
        supply = cluster.share.supply if cluster.share else 0
        book = book_value_down(cluster.registered, spec, cluster.income, loans, supply, block.time)
        return ClusterProfile(
            cluster_id, tuple(sorted(operators)), spec.region, spec.gpu_model, book
        )

    async def valuation(
        self,
        reading: BlockReader,
        account: AccountReading,
        rates: DailyRates | None = None,
        now: int = 0,
    ) -> Valuation:
        """Value an account's shares, including those in loan wallets. Values are rounded down."""
        units = held_units(account)
        page = account.page
        profiles = await map_concurrently(partial(self.profile, reading), sorted(+units), PARALLEL)
        per_day = await map_concurrently(partial(self.per_day_down, reading), page.rows, PARALLEL)
        known = {
            row.cluster.reading.id: usd6
            for row, usd6 in zip(page.rows, per_day, strict=True)
            if usd6 is not None
        }
        return Valuation(
            holdings={
                cluster: units[cluster.id] * cluster.book_usd6 // UNIT for cluster in profiles
            },
            claimable_usd6=sum(row.ready.usd6 for row in page.rows) + account.due_usd6,
            daily_usd6=page.claimable.a_day if page.rows else 0,
            at=max(now, reading.block.time),
            rates=rates,
            per_day_usd6=None if None in per_day else known,
        )

    async def per_day_down(self, reading: BlockReader, row: HoldingRow) -> int | None:
        """Return a holding's part of its cluster's income per day; None if that is unknown."""
        units = row.account.balance - row.account.assigned
        if not units:
            return 0
        shared = self.accounts.notices
        cluster = row.cluster.reading
        payers = await shared.payers.find(reading, cluster.id)
        income = await read_holder_income(reading, cluster, payers, shared.loans)
        return income.per_day_usd6 * units // row.share.supply if income else None

    async def positions(self, reading: BlockReader, account: AccountReading) -> list[Position]:
        """Compute the cost, worth and gain of each of the account's holdings, sorted by cluster."""
        units = held_units(account)
        block = reading.block

        async def shares(cluster_id: ClusterId) -> Position:
            bids = await self.accounts.trades.best_offers(
                block, cluster_id, is_sale=False, taker=account.owner
            )
            profile, takes, holding = await asyncio.gather(
                self.profile(reading, cluster_id),
                Order(cluster_id, False, units[cluster_id]).fill(bids),
                self._holdings.read(reading, account, cluster_id),
            )
            prices = Prices(profile.book_usd6, [Lot(take.units, take.cost_usd6) for take in takes])
            if cluster_id in account.proceeds_usd6:
                prices = Prices(await self._due_per_share_down(reading, account, cluster_id))
            auction_usd6 = await self._auction_price_down(reading, cluster_id)
            return value_shares(
                account, cluster_id, holding=holding, prices=prices, auction_usd6=auction_usd6
            )

        held = {*units, *(row.reading.cluster_id for row in account.subscriptions)}
        traded = EntryKind.PURCHASE, EntryKind.SALE
        held |= {entry.cluster_id for entry in account.entries if entry.kind in traded}
        found = await map_concurrently(shares, held, PARALLEL)
        for cluster in (await reading.by_id(loan.cluster_id for loan in account.loans)).values():
            is_retired = cluster.registered.status is ClusterStatus.RETIRED
            default = await (self._leftover if is_retired else self._default)(reading, cluster.id)
            transfers = await self._holdings.loan_transfers(account, cluster.id)
            found.append(
                positions.value_loans(
                    account, cluster.id, default, transfers=transfers, is_retired=is_retired
                )
            )
        book = await self.accounts.share_loans.book(block)
        found += [*positions.value_borrowing(account), *positions.value_lending(account, book)]
        found += positions.value_support(account)
        return sorted(found, key=lambda position: position.cluster_id)

    async def protections(
        self, reading: BlockReader, account: AccountReading
    ) -> dict[ClusterId, list[Protection]]:
        """Check the investor protections of each cluster in which the account holds shares."""
        held = sorted(+held_units(account))
        read = partial(self.accounts.notices.protections, reading)
        return dict(zip(held, await map_concurrently(read, held, PARALLEL), strict=True))

    async def _auction_price_down(self, reading: BlockReader, cluster_id: ClusterId) -> int | None:
        """Return what an auction's leading bid would pay per share; None if no bid can win."""
        sale = await self.accounts.notices.sale(reading.block, cluster_id)
        division = sale.winning_division(reading.block.time) if sale else None
        share = (await reading.cluster(cluster_id)).share
        return division.holders_usd6 * UNIT // (share.supply or 1) if division and share else None

    async def _due_per_share_down(
        self, reading: BlockReader, account: AccountReading, cluster_id: ClusterId
    ) -> int:
        """Return what a retired cluster will still pay per share, apart from the sale's price."""
        share = (await reading.cluster(cluster_id)).share
        if share is None or not share.supply:
            return 0
        left = await self._leftover(reading, cluster_id)
        after_lenders_usd6 = max(left.book_usd6 - sum(left.debts_usd6.values()), 0)
        # A command extrapolates the account's income beyond the block.
        now = max((row.claimable.rates[0].since for row in account.page.rows), default=0)
        streaming = grown(paid_to_holders(share, reading.block.time), now)
        return (after_lenders_usd6 + streaming.to_come) * UNIT // share.supply

    async def _leftover(self, reading: BlockReader, cluster_id: ClusterId) -> Default:
        """Read a retired cluster's debts, and what its next distribution has after costs."""
        income = (await reading.cluster(cluster_id)).income
        loans = await self.accounts.notices.loans.loans(reading, cluster_id)
        reserve_usd6 = income.reserve_assigned - income.reserve_drawn
        usd6 = max(reserve_usd6 + income.undistributed - income.operator_shortfall, 0)
        return Default(loans.debts_usd6 if loans else {}, usd6, usd6)

    async def _default(self, reading: BlockReader, cluster_id: ClusterId) -> Default | None:
        shared = self.accounts.notices
        block = reading.block
        loans = await shared.loans.loans(reading, cluster_id)
        if loans is None or not any(loan.is_in_default for loan in loans.loans):
            return None
        sale = await shared.sale(block, cluster_id)
        division = sale.winning_division(block.time) if sale else None
        return Default(loans.debts_usd6, loans.value_usd6, division.lenders_usd6 if division else 0)
