"""Tells buyers and sellers about the accrued income that goes with a share."""

from typing import Final

from rackstream.domain.formatting import CENT, UNIT, cents, utc
from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.domain.terms import Risk, cost_risk, ordinary_risk, standing
from rackstream.domain.types import BPS, DAY_SECONDS, EPOCH_SECONDS
from rackstream.invest.trades.messages import estimate

_MATERIAL_BPS: Final = 50
"""Accrued income is material from this part of a share's book value or price on."""

_ROUNDING_BPS: Final = 1_000
"""A price may leave out this part of the income, so that a seller can round it."""

_FIRST_DAYS_SECONDS: Final = 7 * DAY_SECONDS


def is_material(sheet: BalanceSheet, price_usd6: int) -> bool:
    income_usd6 = sheet.part_down(sheet.income_usd6)
    return income_usd6 * BPS > max(sheet.per_share_down, price_usd6) * _MATERIAL_BPS


def left_out_down(sheet: BalanceSheet, units: int, price_usd6: int) -> int:
    """Return the income that a seller of these units gives away at this price per share. It is 0
    unless it is material."""
    income_usd6 = sheet.part_down(sheet.income_usd6, units)
    below_usd6 = sheet.part_down(sheet.equity_usd6, units) - price_usd6 * units // UNIT
    usd6 = min(below_usd6, income_usd6)
    is_named = usd6 >= CENT and usd6 * BPS > income_usd6 * _ROUNDING_BPS
    return usd6 if is_named and is_material(sheet, price_usd6) else 0


def sellers_risks(sheet: BalanceSheet, units: int, price_usd6: int = 0) -> list[Risk]:
    """Name the income that a price per share leaves out. Without a price, the shares are a gift."""
    return [*_left_out(sheet, units, price_usd6), *_overdue(sheet, units, price_usd6)]


def _overdue(sheet: BalanceSheet, units: int, price_usd6: int) -> list[Risk]:
    paid = sheet.if_overdue_rent_comes()
    usd6 = sheet.part_down(paid.equity_usd6 - sheet.equity_usd6, units)
    if usd6 < CENT or price_usd6 >= paid.per_share_down:
        return []
    text = (
        f"If customers pay what they owe, these shares get about {cents(usd6)} more than their"
        " book value counts."
    )
    return [cost_risk(text, heading="Overdue rent goes with the shares")]


def _left_out(sheet: BalanceSheet, units: int, price_usd6: int) -> list[Risk]:
    if usd6 := left_out_down(sheet, units, price_usd6):
        text = f"You give away {cents(usd6)} of income that these shares have already earned."
        if price_usd6:
            text += f" A price of {estimate(sheet.per_share_down)} per share would include it."
        return [cost_risk(text, heading="Income goes with the shares")]
    if sheet.accrued.is_known or sheet.time < sheet.live_since + _FIRST_DAYS_SECONDS:
        return []
    text = (
        f"Whatever customers still owe for the time since {utc(sheet.live_since)[:10]} goes with"
        " the shares. The book value leaves it out."
    )
    return [ordinary_risk(text, heading="Income not known yet")]


def describe_accrued(sheet: BalanceSheet) -> list[str]:
    """Return a sentence on the parts of a share's accrued income, if that is material."""
    accrued = sheet.accrued
    income_usd6 = sheet.part_down(sheet.income_usd6)
    if not is_material(sheet, 0):
        return []
    text = f"Accrued income of {estimate(income_usd6)} per share goes with the shares."
    certain = sheet.without_estimate()
    estimated_usd6 = income_usd6 - certain.part_down(certain.income_usd6)
    if not (estimated_usd6 and accrued.invoiced_until):
        return [standing(text)]
    kind = "a rough estimate" if accrued.is_rough else "an estimate"
    since = utc(accrued.invoiced_until * EPOCH_SECONDS)[:10]
    return [
        f"{text} Of that, {estimate(estimated_usd6)} is {kind} of the rent since {since}, which"
        " may come late or never."
    ]
