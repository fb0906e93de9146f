"""Compares the prices and sums in a list of investors with the price of the sale."""

from contextlib import suppress

from rackstream.base.tables.header import shown
from rackstream.base.tables.layout import Layout, label
from rackstream.base.tables.numbers import parse_amounts
from rackstream.domain.errors import InvalidInput, TableRefused
from rackstream.domain.formatting import CENT, UNIT, price
from rackstream.own.shares.allocations import Allocations


def require_price(listed: Allocations, price_usd6: int, layout: Layout) -> None:
    """Raise TableRefused if a row states money that is neither the price nor its shares' cost."""
    ignored = {label(setting).casefold() for setting in layout.ignored}
    for wallet, units in listed.items():
        row = listed.rows[wallet]
        cost_usd6 = units * price_usd6 // UNIT
        for name, text in listed.money[row].items():
            amounts = _readings(text)
            is_right = price_usd6 in amounts or any(abs(n - cost_usd6) <= CENT for n in amounts)
            if not (is_right or label(name).casefold() in ignored):
                raise TableRefused(
                    f"column {shown(name)} has {shown(text)}, but this row would be offered at"
                    f" {price(price_usd6)} per share, or {price(cost_usd6)} in all. Correct the"
                    " price. For several prices, run the command once for each, and"
                    f" {layout.remedy(f'only={name}={text}')}. If the column is not about this"
                    f" sale, {layout.remedy(f'ignore={name}')}",
                    row=row,
                    value=text,
                    limit=price_usd6,
                )


def _readings(text: str) -> list[int]:
    """Parse an amount with each decimal mark. It is only compared, so either may be meant."""
    amounts = []
    number = text.upper().replace("USD", "").strip("$ ")
    for mark in ".,":
        with suppress(InvalidInput):
            amounts += parse_amounts([(0, number)], "price", ";", Layout(decimal_mark=mark))
    return amounts
