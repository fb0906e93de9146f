"""Refuses amounts that are not US dollars. No option accepts them: a filter must leave them out."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from rackstream.base.tables.columns import Place, name_and_unit
from rackstream.base.tables.harmless import Content, content_of, spoken
from rackstream.base.tables.header import require_decoded, shown
from rackstream.base.tables.layout import Layout
from rackstream.base.tables.numbers import is_placeholder
from rackstream.domain.errors import TableRefused
from rackstream.own.income.statements.choices import Condition

DOLLAR: Final = re.compile(r"US ?\$|USDC?|US dollars?|\$", re.IGNORECASE)
_OTHER_CURRENCY: Final = re.compile(
    r"[£¥₠-₿円元฿]|\b(?:A|AU|C|CA|HK|MX|NZ|R|S)\$|(?<![A-Za-z])(?:(?i:EUR|EUROS?|GBP|CHF|JPY|CNY"
    r"|CAD|AUD|NZD|SGD|HKD|INR|KRW|SEK|NOK|DKK|PLN|CZK|BRL|MXN|AED|ZAR|THB|TWD|ILS|BTC|ETH|zł|kč"
    r"|pounds|rupees|pesos|francs|yuan)|TRY|RUB|UAH|HUF|RON|BGN|ISK|RSD|KZT|SAR|QAR|KWD|EGP|NGN|KES"
    r"|PKR|BDT|IDR|MYR|PHP|VND|ARS|CLP|COP|RMB|CNH)(?![A-Za-z])"
)
_DOLLAR_WORDS: Final = re.compile(
    r"(?i)\b(?:in|us|usdc?|dollars?|cents|net|gross|(?:in|ex)cl|tax|vat|after|fees)\b|[$.,\s]"
)
"""Matches all that the unit in an amount's heading may say."""

_CURRENCY_HEADING: Final = re.compile(
    r"(.* )?(currency|ccy|curr?|währung|devise|moneda|moeda|waluta|asset|coin)( code)?"
)
_OF_ANOTHER_AMOUNT: Final = re.compile(r"\b(orig(inal)?|presentment|foreign|local|fee|customer)\b")
_CURRENCY_CHARS: Final = 3
"""A unit of up to this length, such as "kr", is taken for a currency."""


def other_currency(text: str) -> str | None:
    """Find the sign or the code of a currency other than the US dollar."""
    found = _OTHER_CURRENCY.search(text)
    return found[0] if found else None


def require_dollars(text: str, place: str, row: int | None) -> None:
    if currency := other_currency(text):
        raise TableRefused(
            f"{place} names the currency {currency!r}, but only US dollars can be imported",
            row=row,
            limit="USD",
        )


def require_dollar_heading(amount: Place, titles: Sequence[str], layout: Layout) -> None:
    """Refuse the amounts' heading unless it allows dollars. A layout cannot overrule a currency."""
    require_dollars(" ".join([amount.name, amount.unit, *titles]), "the heading", None)
    for unit in (name_and_unit(amount.name)[1], amount.unit):
        rest = _DOLLAR_WORDS.sub("", unit)
        rule = f"the amounts are in {shown(unit)}, but only US dollars can be imported"
        if 0 < len(rest) <= _CURRENCY_CHARS:
            raise TableRefused(f"{rule}: export the statement in dollars")
        if rest and unit == amount.unit:
            remedy = layout.remedy(amount.setting("amount", "USD"))
            raise TableRefused(f"{rule}. If that is no currency, and they are dollars, {remedy}")


def require_dollar_cells(
    name: str, cells: Mapping[int, str], amount: Place, *, has_dollars: bool
) -> None:
    """Refuse a row if an unread column states another currency for it. `cells` are those of the
    paid rows. `has_dollars` says whether some row has "USD" in that column."""
    heading = spoken(name)
    is_unrelated = content_of(name) is not Content.UNKNOWN or _OF_ANOTHER_AMOUNT.search(heading)
    if is_unrelated or "usd" in spoken(amount.name).split():
        return
    is_currency_column = bool(_CURRENCY_HEADING.fullmatch(heading))
    for row, text in cells.items():
        if is_placeholder(text) or DOLLAR.fullmatch(text):
            continue
        is_code = has_dollars and len(text) <= _CURRENCY_CHARS
        if is_currency_column or is_code or _OTHER_CURRENCY.fullmatch(text):
            require_decoded(text, row)
            raise TableRefused(
                f"column {shown(name)} has {shown(text)}, but only US dollars can be imported: add"
                f" {Condition(name, text, keeps=False)} to leave these rows out. If another column"
                " states the currency of the amount, add --layout currency=COLUMN",
                row=row,
                value=text,
                limit="USD",
            )
