"""Reads a portfolio's positions, and its concentration by operator, region and GPU model."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain import roles
from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus
from rackstream.domain.formatting import UNIT, floor_cent, nearest_cent, region_name
from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.domain.revenue.stream.growing_amount import grown
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.history.books import BooksReader
from rackstream.invest.notices.protections import Protection
from rackstream.invest.portfolios import positions
from rackstream.invest.portfolios.account import AccountReader, AccountReading
from rackstream.invest.portfolios.holdings.loan_position import LoanPart, value_loans
from rackstream.invest.portfolios.holdings.position import value_shares
from rackstream.invest.portfolios.holdings.reader import HoldingReader
from rackstream.invest.portfolios.holdings.worth import Lot
from rackstream.invest.portfolios.ledger import SUBSCRIBING, TRADING
from rackstream.invest.portfolios.notices import WalletNotices
from rackstream.invest.portfolios.positions import ClusterValue, Position, held_units
from rackstream.invest.portfolios.rates import MAX_AGE_DAYS, DailyRate, DailyRates
from rackstream.invest.trades.book_value import read_balance_sheet
from rackstream.invest.trades.orders import Order
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading
from rackstream.own.clusters.reader.figures import paid_to_holders
from rackstream.own.income.sources import PayerReader

PARALLEL: Final = 16

_BOOK_VALUE: Final = "Book value"


@dataclass(frozen=True, slots=True)
class ClusterProfile:
    """The facts used to group and value a cluster in a portfolio. If there is no operator,
    `operators` lists the issuer."""

    id: ClusterId
    operators: tuple[Address, ...]
    region: str
    gpu_model: str
    sheet: BalanceSheet = field(compare=False)

    @property
    def book_usd6(self) -> int:
        """One share's book value, or 0 if the cluster is retired."""
        return self.sheet.impaired().per_share_down


@dataclass(frozen=True, slots=True)
class Exposure:
    """The book value of a portfolio's shares that depend on one operator, region or GPU model.

    `name` is the value on the chain, and `label` shows it to people.
    """

    name: str
    label: str
    cluster_ids: tuple[ClusterId, ...]
    book_usd6: int


@dataclass(frozen=True, slots=True)
class Valuation:
    """A portfolio at Unix time `at`. `holdings` maps each cluster to the book value held in it.

    `per_day_usd6` is the expected daily income from each cluster; None if that is unknown.
    """

    holdings: Mapping[ClusterProfile, int]
    claimable_usd6: int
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
            "Region": self._by(lambda cluster: [cluster.region], label_of=region_name),
            "GPU model": self._by(lambda cluster: [cluster.gpu_model]),
        }

    @property
    def amounts(self) -> dict[str, int]:
        """The portfolio's book value, claimable money and expected income, by label."""
        amounts = {_BOOK_VALUE: self.book_usd6, "Ready to claim": self.claimable_usd6}
        if self.income_per_day_usd6 is not None:
            amounts["Expected per day"] = self.income_per_day_usd6
        return amounts

    @property
    def shown(self) -> dict[str, int]:
        """`amounts` in whole cents. All but the book value are income."""
        shown = {label: floor_cent(usd6) for label, usd6 in self.amounts.items()}
        return shown | {_BOOK_VALUE: nearest_cent(self.book_usd6)}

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

    def _by(
        self,
        names_of: Callable[[ClusterProfile], Iterable[str]],
        label_of: Callable[[str], str] = str,
    ) -> list[Exposure]:
        groups = defaultdict[str, list[ClusterProfile]](list)
        for cluster in self.holdings:
            for name in names_of(cluster):
                groups[name].append(cluster)
        exposures = (
            Exposure(
                name=name,
                label=label_of(name),
                cluster_ids=tuple(held.id for held in group),
                book_usd6=sum(self.holdings[held] for held in group),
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
        self.books = BooksReader(platform, self.accounts.notices)
        self.holdings = HoldingReader(platform, self.books)

    async def profile(
        self, reading: BlockReader, cluster_id: ClusterId, now: int = 0
    ) -> ClusterProfile:
        block = reading.block
        shared = self.accounts.notices
        cluster, sheet, members = await asyncio.gather(
            reading.cluster(cluster_id),
            self._sheet(reading, cluster_id, now),
            shared.roles.members(block),
        )
        operators = [*members.of(roles.over(roles.OPERATOR, cluster_id))]
        if not operators:
            operators = [
                await self.platform.registry.read("issuerOf", cluster_id, block=block.number)
            ]
        spec = cluster.spec
        return ClusterProfile(
            cluster_id, tuple(sorted(operators)), spec.region, spec.gpu_model, sheet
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
        profile = partial(self.profile, reading, now=_earned_until(account))
        profiles = await map_concurrently(profile, sorted(+units), PARALLEL)
        per_day = await map_concurrently(
            partial(self.per_day_down, reading, account), units, PARALLEL
        )
        known = {key: usd6 for key, usd6 in zip(units, per_day, strict=True) if usd6 is not None}
        return Valuation(
            holdings={
                cluster: units[cluster.id] * cluster.book_usd6 // UNIT for cluster in profiles
            },
            claimable_usd6=account.claimable_usd6,
            at=max(now, reading.block.time),
            rates=rates,
            per_day_usd6=None if None in per_day else known,
        )

    async def per_day_down(
        self, reading: BlockReader, account: AccountReading, cluster_id: ClusterId
    ) -> int | None:
        """Return an account's part of a cluster's expected income per day; None if unknown."""
        rows = (row for row in account.page.rows if row.cluster.reading.id == cluster_id)
        units = held_units(account)[cluster_id] - sum(row.account.assigned for row in rows)
        if not units or cluster_id in account.proceeds_usd6:
            return 0
        values = self.accounts.share_loans.reader.values
        return await values.income_per_day_down(reading, cluster_id, units)

    async def is_income_rough(self, reading: BlockReader, cluster_ids: Iterable[ClusterId]) -> bool:
        """Whether the income per day of any of these clusters is only a rough estimate."""
        find = partial(self.accounts.notices.payers.find, reading)
        found = await map_concurrently(find, cluster_ids, PARALLEL)
        return any(payers and payers.ledger.is_rough for payers in found)

    async def positions(
        self, reading: BlockReader, account: AccountReading, only: ClusterId | None = None
    ) -> list[Position]:
        """Compute the cost, worth and gain of each of the account's holdings, sorted by cluster.
        `only` leaves out the other clusters."""
        held = {*held_units(account), *(row.reading.cluster_id for row in account.subscriptions)}
        held |= {entry.cluster_id for entry in account.entries if entry.kind in TRADING}
        lent = {loan.cluster_id for loan in account.loans}
        if only is not None:
            held &= {only}
            lent &= {only}
        found = await map_concurrently(partial(self._shares, reading, account), held, PARALLEL)
        found += await map_concurrently(partial(self._loans, reading, account), lent, PARALLEL)
        book = await self.accounts.share_loans.book(reading.block)
        found += [*positions.value_borrowing(account), *positions.value_lending(account, book)]
        found += positions.value_support(account)
        found = [position for position in found if not position.is_refunded]
        wanted = (position for position in found if only in (None, position.cluster_id))
        return sorted(wanted, key=lambda position: position.cluster_id)

    async def protections(
        self, reading: BlockReader, account: AccountReading
    ) -> dict[ClusterId, list[Protection]]:
        """Check the investor protections of each cluster in which the account holds shares."""
        held = sorted(+held_units(account))
        read = partial(self.accounts.notices.protections, reading)
        return dict(zip(held, await map_concurrently(read, held, PARALLEL), strict=True))

    async def _shares(
        self, reading: BlockReader, account: AccountReading, cluster_id: ClusterId
    ) -> Position:
        offers = await self.accounts.trades.best_offers(
            reading.block, cluster_id, is_sale=False, taker=account.owner
        )
        cluster, takes = await asyncio.gather(
            self._value(reading, account, cluster_id),
            Order(cluster_id, False, held_units(account)[cluster_id]).fill(offers),
        )
        wallets = account.holding_wallets(cluster_id)
        await self.holdings.check_transfers(reading, cluster_id, wallets)
        entries = account.entries_in(cluster_id, *SUBSCRIBING, *TRADING)
        holding = None
        if any(entry.units > 0 for entry in entries):
            # The portfolio and its warnings must be shown even if the node omits events.
            with suppress(MissingEvents):
                holding = await self.holdings.shares(
                    reading, account, cluster_id, wallets=wallets, entries=entries
                )
        bids = Lot(sum(take.units for take in takes), sum(take.cost_usd6 for take in takes))
        return value_shares(account, cluster, holding, bids)

    async def _loans(
        self, reading: BlockReader, account: AccountReading, cluster_id: ClusterId
    ) -> Position:
        loans = await self.accounts.notices.loans.loans(reading, cluster_id)
        wallets = account.own_wallets(cluster_id)
        parts = []
        for lent in (lent for lent in account.loans if lent.cluster_id == cluster_id):
            part = LoanPart(lent, list(loans.debts_usd6).index(lent.loan) if loans else 0)
            with suppress(MissingEvents):
                part = await self.holdings.loan(reading, lent, part.seniority, wallets)
            parts.append(part)
        return value_loans(account, await self._value(reading, account, cluster_id), parts)

    async def _value(
        self, reading: BlockReader, account: AccountReading, cluster_id: ClusterId
    ) -> ClusterValue:
        sheet = await self._sheet(reading, cluster_id, _earned_until(account))
        cluster = await reading.cluster(cluster_id)
        if cluster.registered.status is ClusterStatus.RETIRED:
            return _retired(cluster, sheet, account)
        sale = await self.accounts.notices.sale(reading.block, cluster_id)
        leading_bid = sale.winning_division(reading.block.time) if sale else None
        is_below = sale is not None and sheet.impaired().hardware_usd6 < sale.floor_usd6
        return ClusterValue(cluster_id, sheet, leading_bid, is_below_floor=is_below)

    async def _sheet(self, reading: BlockReader, cluster_id: ClusterId, now: int) -> BalanceSheet:
        """Read a balance sheet, less the income that streams between the block and `now`."""
        sheet = await read_balance_sheet(self.accounts.notices, reading, cluster_id)
        share = (await reading.cluster(cluster_id)).share
        if share is None:
            return sheet
        streamed_usd6 = int(paid_to_holders(share, reading.block.time).added_until(now))
        unstreamed_usd6 = max(sheet.accrued.unstreamed_usd6 - streamed_usd6, 0)
        return replace(sheet, accrued=replace(sheet.accrued, unstreamed_usd6=unstreamed_usd6))


def _earned_until(account: AccountReading) -> int:
    """A command extrapolates the account's income beyond the block, to this Unix time."""
    return max((row.claimable.rates[0].since for row in account.page.rows), default=0)


def _retired(cluster: ClusterReading, sheet: BalanceSheet, account: AccountReading) -> ClusterValue:
    """Value a retired cluster at what its next distribution has after costs."""
    income = cluster.income
    reserve_usd6 = income.reserve_assigned - income.reserve_drawn
    left_usd6 = max(reserve_usd6 + income.undistributed - income.operator_shortfall, 0)
    streaming_usd6 = 0
    if cluster.share:
        paid = paid_to_holders(cluster.share, account.block.time)
        streaming_usd6 = grown(paid, _earned_until(account)).to_come
    sheet = replace(sheet, hardware_usd6=left_usd6, forced_sale_usd6=left_usd6)
    return ClusterValue(cluster.id, sheet, is_retired=True, streaming_usd6=streaming_usd6)
