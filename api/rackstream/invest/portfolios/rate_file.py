"""Reads daily exchange rates from a file of ECB reference rates or of an exchange's candles."""

import re
from collections.abc import Sequence
from dataclasses import replace
from datetime import date
from fractions import Fraction
from functools import lru_cache
from itertools import islice
from pathlib import Path
from typing import Final

from rackstream.base.files.presence import exists
from rackstream.base.option_names import option
from rackstream.base.tables.columns import Column
from rackstream.base.tables.files import table_lines
from rackstream.base.tables.header import shown
from rackstream.base.tables.layout import Layout
from rackstream.base.tables.numbers import has_no_reading, parse_amounts
from rackstream.base.tables.rows import Rows
from rackstream.base.tables.times import parse_days
from rackstream.domain.errors import InvalidInput, Malformed, TableRefused
from rackstream.domain.formatting import UNIT
from rackstream.invest.portfolios.rates import DailyRates

MAX_DAYS: Final = 40_000

_DATE: Final = Column(
    "date", ("date", "snapped_at", "day", "open time", "timestamp", "time", "datetime", "unix")
)
_RATE: Final = Column("rate", ("USD", "close", "price", "rate"))
_SYMBOL: Final = Column("symbol", ("symbol", "pair"), is_required=False)
_HEADERLESS: Final = re.compile(r"\ufeff?\d{10,16}(?:,[\d.]+){5}")
"""Matches Kraken's and Binance's headerless candles: time, open, high, low, close, and more."""

_CODE: Final = re.compile("[A-Z]{3,5}")
_CODES: Final = {"BITCOIN": "BTC", "XBT": "BTC", "EURO": "EUR"}
_MIN_RATE: Final = 1_000
"""The smallest accepted rate, in millionths. A smaller rate would lose too much to rounding."""

_Cells = Sequence[tuple[int, Sequence[str]]]


def find_rates(currency: str | None, files: Sequence[Path], layout: str = "") -> DailyRates | None:
    """Read a currency's daily rates from the first file that has them. Returns None for dollars or
    no currency. Raises InvalidInput."""
    code = (currency or "").strip().upper()
    code = _CODES.get(code, code)
    if code in ("", "USD"):
        return None
    if not _CODE.fullmatch(code):
        raise Malformed("currency", currency, "a code such as EUR or BTC")
    if not files:
        raise InvalidInput(
            f"converting to {code} needs a file of daily rates, such as the ECB's"
            f" eurofxref-hist.zip: name it with {option('rates')}",
            value=code,
        )
    for path in files:
        try:
            if rates := _read(path.expanduser(), code, Layout.parse(layout)):
                return rates
        except (TableRefused, Malformed) as error:
            raise TableRefused(f"{path.name}: {error.message}", value=path.name) from None
    raise InvalidInput(
        f"no rates of {code} against the dollar in {', '.join(path.name for path in files)}. If a"
        f" file has these rates, put {code}-USD in its file name or in a column `symbol`",
        value=code,
    )


class RateFiles:
    """Caches the exchange rates in a server's files. A file is read again when it changes."""

    def __init__(self, files: Sequence[Path]) -> None:
        self._files = files
        self._read = lru_cache(maxsize=64)(lambda currency, _: find_rates(currency, files))

    def find(self, currency: str) -> DailyRates | None:
        """Return a currency's daily rates, or None for dollars. Blocks while it reads the files."""
        if not self._files and currency.strip().upper() not in ("", "USD"):
            raise InvalidInput(
                "this server has no exchange rates, so it shows amounts only in dollars",
                value=currency,
            )
        stats = (path.stat() for path in self._files if exists(path))
        changed = tuple((stat.st_mtime_ns, stat.st_size) for stat in stats)
        return self._read(currency, changed)


def _open(path: Path, code: str, layout: Layout) -> Rows:
    columns = _DATE, _RATE, _SYMBOL, Column("currency", (code,), is_required=False)
    lines = list(islice(table_lines(path, columns, layout), MAX_DAYS + 1))
    if len(lines) > MAX_DAYS:
        raise TableRefused(f"more than {MAX_DAYS:,} rows: use daily rates", limit=MAX_DAYS)
    if lines and not layout.columns and _HEADERLESS.match(lines[0]):
        layout = replace(layout, columns={"date": "#1", "rate": "#5"})
    return Rows(lines, columns, layout)


def _read(path: Path, code: str, layout: Layout) -> DailyRates | None:
    rows = _open(path, code, layout)
    # The ECB has a column for each currency, with its amount per euro.
    names = {name.upper() for name in (*rows.other_columns().values(), code)}
    is_ecb = rows.place("rate").name.strip().upper() == "USD" and "JPY" in names
    if is_ecb and code != "EUR" and "currency" not in rows:
        return None
    cells = [(row, found) for row, found in rows if found[0].strip() and not rows.is_summary()]
    dates = parse_days([(row, found[0]) for row, found in cells], rows.separator, rows.layout)
    days = dict(zip((row for row, _ in cells), dates, strict=True))
    prices = _rates([(row, found[1]) for row, found in cells], "rate", rows)
    if is_ecb:
        source = "ECB euro reference rates"
        by_row = _through_euros(prices, cells, code, rows)
    else:
        by_row, listed = _from_pairs(prices, cells, code, path.name)
        source = f"{listed}, column {shown(rows.place('rate').name.strip())}"
    per_dollar: dict[date, Fraction] = {}
    for row, rate in by_row.items():
        if per_dollar.setdefault(days[row], rate) != rate:
            raise TableRefused(
                f"the file has a second rate for {days[row]}: use daily rates", row=row
            )
    return DailyRates(code, f"{path.name} ({source})", per_dollar, is_ecb) if per_dollar else None


def _through_euros(
    prices: dict[int, Fraction], cells: _Cells, code: str, rows: Rows
) -> dict[int, Fraction]:
    """Convert the dollar's prices per euro into each row's amount of the currency per dollar."""
    per_euro = dict.fromkeys(prices, Fraction(1))
    if code != "EUR":
        per_euro = _rates([(row, found[3]) for row, found in cells], "currency", rows)
    return {row: per_euro[row] / prices[row] for row in prices if row in per_euro}


def _from_pairs(
    prices: dict[int, Fraction], cells: _Cells, code: str, file_name: str
) -> tuple[dict[int, Fraction], str]:
    """Return each row's amount of the currency per dollar, and the names of the pairs."""
    pairs = {row: _pair(found[2].strip() or file_name, code) for row, found in cells}
    named = {row: pair for row, pair in pairs.items() if pair and row in prices}
    by_row = {
        row: 1 / prices[row] if pair[0] == code else prices[row] for row, pair in named.items()
    }
    return by_row, ", ".join(sorted({"/".join(pair) for pair in named.values()}))


def _pair(text: str, code: str) -> tuple[str, str] | None:
    """Find a pair such as BTC-USD, for the currency `code`, in `text`. Returns (base, quote)."""
    name = text.upper().replace("XBT", "BTC")
    dollar = "USD[TC]?"
    for base, quote in ((code, dollar), (dollar, code)):
        if found := re.search(rf"(?<![A-Z])({base})[-_/ ]?({quote})(?![A-Z])", name):
            return found[1], found[2]
    return None


def _rates(cells: Sequence[tuple[int, str]], key: str, rows: Rows) -> dict[int, Fraction]:
    """Parse a column into a map from row number to rate. Skip cells such as "N/A"."""
    name = rows.place(key).name.strip()
    given = [(row, text) for row, text in cells if not has_no_reading(text.strip())]
    amounts = parse_amounts(given, name, rows.separator, rows.layout, is_rounded_to_nearest=True)
    for (row, text), amount in zip(given, amounts, strict=True):
        if amount < _MIN_RATE:
            raise TableRefused(f"{name} is {shown(text)}, expected at least 0.001", row=row)
    return {row: Fraction(amount, UNIT) for (row, _), amount in zip(given, amounts, strict=True)}
