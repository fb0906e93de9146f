"""Reads token prices and throughputs, which users can give in place of a rent."""

from collections.abc import Callable, Mapping
from fractions import Fraction
from typing import Final

from rackstream.base.option_names import uses_keywords
from rackstream.domain.amounts import parse_amount, parse_quantity
from rackstream.domain.errors import Incoherent
from rackstream.domain.formatting import UNIT, price
from rackstream.domain.revenue.outlook.assumptions import MAX_RENT_USD6
from rackstream.domain.revenue.token_sales import TokenFlow, TokenSales

_KINDS: Final = ("input", "output", "cached")

TOKEN_KEYS: Final = tuple(f"{kind}_{part}" for kind in _KINDS for part in ("price", "throughput"))
"""A price is in dollars for a million tokens. A throughput is in tokens for a busy GPU-second."""


def _in_words(key: str) -> str:
    return key if uses_keywords() else f"the {key.replace('_', ' ')}"


def read_token_sales(
    given: Mapping[str, object],
    name_of: Callable[[str], str] = _in_words,
    *,
    forecast: TokenSales | None = None,
) -> TokenSales | None:
    """Read TOKEN_KEYS, which exclude the key `rent`. Returns None if none of them has a value.

    A key that is left out keeps its value in `forecast`. `name_of` gives a key's name in errors.
    Raises InvalidInput.
    """
    stated = {key for key, value in given.items() if value is not None and str(value).strip()}
    if stated.isdisjoint(TOKEN_KEYS):
        return None
    if "rent" in stated:
        raise Incoherent(f"give either {name_of('rent')} or token prices, not both")
    flows = forecast.flows if forecast else {}
    for kind in _KINDS:
        priced = f"{kind}_price"
        counted = f"{kind}_throughput"
        if (priced in stated) != (counted in stated) and kind not in flows:
            raise Incoherent(
                f"give both {name_of(priced)} (dollars per million tokens) and {name_of(counted)}"
                " (tokens per second on one busy GPU)"
            )
        usd6, per_second = flows.get(kind, TokenFlow())
        if counted in stated:
            per_second = Fraction(parse_quantity(given[counted], name_of(counted)), UNIT)
        if priced in stated:
            usd6 = parse_amount(given[priced], name_of(priced), is_price=True)
        flows[kind] = TokenFlow(usd6, per_second)
    sales = TokenSales(**flows)
    if not sales.flows:
        raise Incoherent("at least one throughput must be above 0 tokens per GPU-second")
    if sales.rent_down_usd6 > MAX_RENT_USD6:
        raise Incoherent(
            f"these token prices and throughputs earn {price(sales.rent_down_usd6)} per GPU-hour,"
            f" above the limit of {price(MAX_RENT_USD6)}. Check that each throughput is in tokens"
            f" per second for a single GPU",
            value=sales.rent_down_usd6,
            limit=MAX_RENT_USD6,
        )
    return sales
