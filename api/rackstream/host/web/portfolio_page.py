"""Serves the page of an address: its holdings and why they gained, its notices, and its roles."""

import asyncio
from collections.abc import Awaitable, Sequence
from contextlib import suppress
from fractions import Fraction
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final

from fastapi import Request, Response
from fastapi.responses import RedirectResponse

from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.plan import Party
from rackstream.domain.errors import (
    InvalidInput,
)
from rackstream.domain.revenue.ledger.work import GpuTime
from rackstream.domain.revenue.stream.growing_amount import GrowingAmount, Rate, total
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import DAY_HOURS, DAY_SECONDS, ClusterId
from rackstream.host.web.errors import NoHoldings
from rackstream.host.web.history import account_history
from rackstream.host.web.offices import read_offices
from rackstream.invest.history.reader import DAYS, HistoryReader
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.notices.trouble import Step, Trouble
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.gain_causes import explain_gain
from rackstream.invest.portfolios.market.bids import open_bids
from rackstream.invest.portfolios.positions import Position, held_units, total_of
from rackstream.invest.portfolios.rates import DailyRates
from rackstream.invest.portfolios.reader import PortfolioReader
from rackstream.invest.portfolios.returns.annual import AnnualReturn, read_annual_return
from rackstream.invest.portfolios.returns.performance import Point, read_performance
from rackstream.invest.portfolios.returns.reader import ReturnReader
from rackstream.invest.portfolios.routes import rates_of
from rackstream.invest.share_loans.reader.cache import ShareLoanCache
from rackstream.kit.caches import in_time
from rackstream.kit.index.queries import IndexQueries
from rackstream.kit.web.routes import ROWS, Routes
from rackstream.kit.web.site import Site, since_block, site_of
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader
from rackstream.own.clusters.reader.figures import ClusterPage
from rackstream.own.income.reader import portfolio_page

_PATIENCE_SECONDS: Final = 5
"""The time limit for each optional section of a portfolio page. Slower sections are left out."""


_ACCOUNT_PARTS: Final = (
    "notices",
    "positions",
    "valuation",
    "is_rough",
    "protections",
    "troubles",
    "offices",
    "gpu_times",
)

routes: Final = Routes(Path(__file__).parent)


@routes.page("/portfolio")
async def get_portfolio_form(request: Request, address: str | None = None) -> Response:
    """Show the form for an address, or redirect a submitted address to its portfolio."""
    site = site_of(request)
    if address is None:
        return site.page("address.html", address="", expected=None)
    owner = parse_address(address.strip(), "address")
    return RedirectResponse(f"/portfolio/{owner}", HTTPStatus.SEE_OTHER)


@routes.page("/portfolio/{address}")
async def get_portfolio(
    request: Request, address: str, currency: str = "", span: str = ""
) -> Response:
    site = site_of(request)
    owner = parse_address(address, "address")
    reading = await site.get(ChainReader).since(since_block(request))
    holdings, borrowed, account = await asyncio.gather(
        reading.holdings(owner),
        site.get(ShareLoanCache).unsettled_in_time(reading.block, owner),
        _optional("account", site.get(PortfolioReader).accounts.read(reading, owner)),
    )
    wallets = account.wallets if account else ()
    history = await account_history(site.find(IndexQueries), owner, holdings, span, wallets)
    portfolio = portfolio_page(owner, holdings, reading.block.time)
    rates = None
    rate_problem = None
    try:
        rates = await rates_of(site, currency)
    except InvalidInput as error:
        rate_problem = error.message
    parts = await _read_parts(site, reading, account, rates)
    positions = parts["positions"]
    bids = open_bids(account) if account else []
    returns = None
    if account is not None:
        stakes = borrowed, account.offers, bids, account.leases, account.dues, account.subscriptions
        has_any = any([portfolio.rows, positions != [], *stakes])
        # After a withdrawal, a refreshed page can be empty. That is not an error.
        if not (has_any or parts["notices"] or parts["offices"] != [] or since_block(request)):
            raise NoHoldings(f"{owner} has no shares", value=owner)
        if positions:
            returns = await _optional("returns", _read_returns(site, reading, account, positions))
    annual_return, performance = returns or (None, [])
    dues = GrowingAmount(
        account.due_usd6 if account else 0, (Rate(reading.block.time, Fraction()),)
    )
    return site.page(
        "portfolio.html",
        **parts,
        names=await _names(reading, account, positions or ()) if account else {},
        reading=reading,
        owner=owner,
        portfolio=portfolio,
        ready=total([dues, *(row.ready for row in portfolio.rows)]),
        account=account,
        bids=bids,
        total=total_of(positions or ()),
        causes=explain_gain(positions or ()),
        annual_return=annual_return,
        performance=performance,
        defaults=await _read_defaults(site, reading, positions) if performance else [],
        rate_problem=rate_problem,
        borrowed=borrowed,
        history=history,
        index_block=None if history is None else history.block,
        origin=str(request.base_url).rstrip("/"),
        rows=ROWS,
    )


async def _optional[Read](part: str, reading: Awaitable[Read]) -> Read | None:
    return await in_time(part, reading, _PATIENCE_SECONDS)


async def _read_parts(
    site: Site, reading: BlockReader, account: AccountReading | None, rates: DailyRates | None
) -> dict[str, Any]:
    """Read the parts that need the account, by their names in the template. A part that is missing
    is None."""
    if account is None:
        return dict.fromkeys(_ACCOUNT_PARTS)
    reader = site.get(PortfolioReader)
    readings: list[Awaitable[object]] = [
        reader.notices.read(reading, account),
        reader.positions(reading, account),
        reader.valuation(reading, account, rates, site.clock.now_ms() // 1_000),
        reader.is_income_rough(reading, +held_units(account)),
        reader.protections(reading, account),
        _read_troubles(site, reading, account),
        read_offices(site, reading, account.owner),
        _read_gpu_times(site, reading, account),
    ]
    found = await asyncio.gather(*map(_optional, _ACCOUNT_PARTS, readings, strict=True))
    return dict(zip(_ACCOUNT_PARTS, found, strict=True))


def _invested_in(account: AccountReading) -> list[ClusterId]:
    lent_to = (lent.cluster_id for lent in account.loans if lent.owed_usd6)
    return sorted({*+held_units(account), *lent_to})


async def _read_gpu_times(
    site: Site, reading: BlockReader, account: AccountReading
) -> dict[ClusterId, tuple[GpuTime, int]]:
    """Sum and count the final hours of the last 30 days, for each cluster that has any."""
    cluster_ids = _invested_in(account)
    reader = site.get(NoticeReader).payers
    found = await asyncio.gather(*(reader.find(reading, key) for key in cluster_ids))
    now = epoch_at(reading.block.time)
    hours = range(now - DAYS * DAY_HOURS, now)
    return {
        key: (time, len(reports))
        for key, payers in zip(cluster_ids, found, strict=True)
        if payers and (reports := payers.ledger.work.reports(hours))
        if (time := GpuTime.sum_of(reports)).contracted_gpu_seconds
    }


async def _read_troubles(
    site: Site, reading: BlockReader, account: AccountReading
) -> dict[ClusterId, tuple[Trouble, dict[Party, int]]]:
    """Find the account's clusters that may be sold, each with the account's part of the price."""
    units = +held_units(account)
    cluster_ids = _invested_in(account)
    notices = site.get(NoticeReader)
    found = await asyncio.gather(*(notices.trouble(reading, key) for key in cluster_ids))
    return {
        key: (trouble, trouble.payout_down(units[key], account.loans))
        for key, trouble in zip(cluster_ids, found, strict=True)
        if trouble and trouble.step is not Step.SOLD
    }


async def _read_returns(
    site: Site, reading: BlockReader, account: AccountReading, positions: Sequence[Position]
) -> tuple[AnnualReturn, list[Point]]:
    returns = site.get(ReturnReader)
    investments = None
    points = []
    today = reading.block.time // DAY_SECONDS
    if any(entry.time // DAY_SECONDS < today for entry in account.entries):
        # The annual return says so if the node omits events.
        with suppress(MissingEvents):
            investments = await returns.of_account(reading, account, positions)
            books = site.get(PortfolioReader).books
            points = await read_performance(books, reading, account, investments)
    return await read_annual_return(returns, reading, account, positions, investments), points


async def _read_defaults(
    site: Site, reading: BlockReader, positions: Sequence[Position]
) -> list[range]:
    """Read when the clusters that have cost the account money were in default."""
    failed = {row.cluster_id for row in positions if row.is_in_default or row.lost_usd6}
    reader = site.get(HistoryReader)
    found = await asyncio.gather(*(reader.find_for_list(reading, key) for key in sorted(failed)))
    return [times for history in found if history for times in history.defaults]


async def _names(
    reading: BlockReader, account: AccountReading, positions: Sequence[Position]
) -> dict[ClusterId, str]:
    cluster_ids = {*held_units(account), *(entry.cluster_id for entry in account.entries)}
    cluster_ids |= {offer.cluster_id for offer in account.offers}
    cluster_ids |= {bid.cluster_id for bid in open_bids(account)}
    clusters = await reading.by_id(cluster_ids | {position.cluster_id for position in positions})
    return {row.id: ClusterPage(row, reading.block.time).name for row in clusters.values()}
