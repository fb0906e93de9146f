"""Reads a share's book value, and compares an order's price with it.

Portfolios value shares by the same balance sheet, so a trader learns of a write-down beforehand.
"""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Final

from rackstream.chain.views import ClusterStatus
from rackstream.domain.formatting import UNIT, cents, nearest_cent, price
from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.terms import Risk, cost_risk
from rackstream.domain.types import BPS, EPOCH_SECONDS, Epoch
from rackstream.finance.loans.reader.loans import depreciated_down
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.notices.trouble import expected_price
from rackstream.invest.trades.messages import estimate, total
from rackstream.own.clusters.reader.blocks import BlockReader

LARGE_PREMIUM_PERCENT: Final = 50
"""An order draws a warning if what it gives is more than this above what it gets, at book value."""


@dataclass(frozen=True, slots=True)
class BookValue:
    """The book value of a whole share. `forecast_usd6` is what the issuer's forecast would add to
    it, while the cluster's income is not known."""

    unimpaired: BalanceSheet
    forecast_usd6: int = 0

    @property
    def sheet(self) -> BalanceSheet:
        return self.unimpaired.impaired()

    @property
    def usd6(self) -> int:
        return self.sheet.per_share_down

    @property
    def is_lowered(self) -> bool:
        """Whether a default has written the hardware down to the price of a forced sale."""
        return self.usd6 < self.unimpaired.per_share_down

    @property
    def parts(self) -> str:
        """Such as "$98.40 hardware + $1.60 income". Empty if there is no income to show."""
        sheet = self.sheet
        if not sheet.accrued.is_known:
            forecast = f"; the issuer’s forecast would add {estimate(self.forecast_usd6)}"
            return "income not known yet" + (forecast if self.forecast_usd6 else "")
        digits, show = (-4, cents) if self.usd6 >= UNIT else (-2, price)
        income_usd6 = round(sheet.part_down(sheet.income_usd6), digits)
        if not income_usd6:
            return ""
        hardware_usd6 = round(self.usd6, digits) - income_usd6
        return f"{show(hardware_usd6)} hardware + {show(income_usd6)} income"

    @property
    def amount(self) -> str:
        amount = estimate(self.usd6)
        return f"{amount} after the default" if self.is_lowered else amount

    @property
    def text(self) -> str:
        return f"{self.amount} ({self.parts})" if self.parts else self.amount

    def is_bad_deal(self, price_usd6: int, *, buys: bool) -> bool:
        given_usd6 = price_usd6 if buys else self.usd6
        received_usd6 = self.usd6 if buys else price_usd6
        return 100 * given_usd6 > (100 + LARGE_PREMIUM_PERCENT) * received_usd6

    def loss_usd6(self, purchases: Iterable[tuple[int, int]]) -> int:
        """Return the loss that a portfolio shows right after these purchases, which are pairs of
        share units and their cost. It counts each at the lower of cost and book value."""
        return sum(max(usd6 - units * self.usd6 // UNIT, 0) for units, usd6 in purchases)

    def describe_deal(self, price_usd6: int, cost_usd6: int, *, buys: bool) -> str:
        cost = total(cost_usd6, buys=buys)
        worth = cents(cost_usd6 * self.usd6 // max(price_usd6, 1))
        return f"You {'pay' if buys else 'get'} {cost} for shares with a book value of {worth}."

    def warnings(
        self, cluster_id: int, price_usd6: int, cost_usd6: int, *, buys: bool = True
    ) -> list[Risk]:
        """Return the terms that warn of a bad deal, for an order at this average price."""
        if not self.is_bad_deal(price_usd6, buys=buys):
            return []
        side = "above" if buys else "below"
        text = self.describe_deal(price_usd6, cost_usd6, buys=buys)
        return [cost_risk(text, heading=f"Price far {side} book value", cluster_id=cluster_id)]


def loss_facts(loss_usd6: int) -> list[tuple[str, str]]:
    """Return the fact about a purchase's immediate loss for its summary, if it has one."""
    if not nearest_cent(loss_usd6):
        return []
    return [("Immediate loss", f"{cents(loss_usd6)}, the part of the price above book value")]


async def read_book_value(
    notices: NoticeReader, reading: BlockReader, cluster_id: int
) -> BookValue | None:
    """Return None until the cluster runs with all its GPUs, because book value omits the money that
    waits for them. Raises the errors of `NoticeReader`."""
    cluster = await reading.cluster(cluster_id)
    offering = await notices.offerings.at(reading.block, cluster.id)
    if not cluster.registered.first_epoch or (offering and offering.awaits_gpus):
        return None
    sheet = await read_balance_sheet(notices, reading, cluster_id)
    if sheet.accrued.is_known or offering is None or cluster.income.received:
        return BookValue(sheet)
    forecast = (await notices.offerings.term_sheet(reading.block, offering)).forecast
    if forecast is None:
        return BookValue(sheet)
    gpu_hours = cluster.spec.gpu_count * (sheet.time - sheet.live_since) // EPOCH_SECONDS
    usd6 = max(gpu_hours, 0) * forecast.net_price_usd6 * forecast.utilisation_bps // BPS
    return BookValue(sheet, sheet.part_down(usd6))


async def read_balance_sheet(
    notices: NoticeReader, reading: BlockReader, cluster_id: int
) -> BalanceSheet:
    """Read a cluster's present balance sheet. A retired cluster's has only its debts. In a default,
    a forced sale counts at the leading bid if that can win, or else at the auction's floor."""
    block = reading.block
    known = reading.known(cluster_id)
    cluster, loans, accrued = await asyncio.gather(
        reading.cluster(known),
        notices.loans.loans(reading, known),
        notices.accrued.read(reading, known),
    )
    registered = cluster.registered
    supply = cluster.share.supply if cluster.share else 0
    debts_usd6 = list(loans.debts_usd6.values()) if loans else []
    if registered.status is ClusterStatus.RETIRED:
        return BalanceSheet(hardware_usd6=0, debts_usd6=debts_usd6, supply=supply)
    hardware = loans.hardware if loans else None
    sheet = BalanceSheet(
        hardware_usd6=depreciated_down(registered, cluster.spec, hardware, block.time),
        reserve_usd6=cluster.income.reserve_assigned - cluster.income.reserve_drawn,
        debts_usd6=debts_usd6,
        undrawn_usd6=loans.undrawn_usd6 if loans else 0,
        unpaid_costs_usd6=accrued.deductions.costs_usd6,
        accrued=accrued,
        supply=supply,
        time=block.time,
        live_since=epoch_start(Epoch(registered.first_epoch)),
    )
    if loans and loans.is_in_default:
        usd6, _ = expected_price(loans, await notices.sale(block, known), block.time)
        sheet = replace(sheet, forced_sale_usd6=usd6)
    return sheet
