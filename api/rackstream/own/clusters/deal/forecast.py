"""The section `[forecast]` of a cluster file, and the documents that publish it."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from pydantic.alias_generators import to_camel

from rackstream.base.files.config import Problems, check_keys
from rackstream.domain.errors import Incoherent
from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.outlook.assumptions import MAX_RENT_USD6, net_of_fees_down
from rackstream.domain.revenue.token_sales import TokenSales
from rackstream.domain.types import BPS
from rackstream.kit.units import MONTHS, PER_GPU_HOUR, PERCENT
from rackstream.own.clusters.gpu_models import usual_rent_usd6
from rackstream.own.clusters.terms import Term, keys_of
from rackstream.own.clusters.token_terms import TOKEN_KEYS, read_token_sales

PRICE: Final = Term("price", "price", PER_GPU_HOUR, (0, MAX_RENT_USD6), (50_000, 20 * UNIT))
UTILISATION: Final = Term("utilisation", "utilisation", PERCENT, (1, BPS), (500, BPS))
FEES: Final = Term("fees", "fees", PERCENT, (0, BPS - 1), (100, 5_000))
FIXED_MONTHS: Final = Term("fixedMonths", "fixedMonths", MONTHS, (0, 180))
KEYS: Final = keys_of(PRICE, UTILISATION, FEES, FIXED_MONTHS) | {*map(to_camel, TOKEN_KEYS)}

DEFAULT_UTILISATION_BPS: Final = 7_000

_DOCUMENT: Final = re.compile(
    rb"# The issuer's forecast\n\[forecast\]\n"
    rb'price = "(\$[\d,]{1,5}\.\d{2,6})/GPU-hour"\nutilisation = "(\d{1,3}(?:\.\d\d?)?%)"\n'
)
_CONTRACTS_HEADING: Final = b"# The issuer's contracts\n[forecast]\nfixedMonths = "
_CONTRACTS: Final = re.compile(re.escape(_CONTRACTS_HEADING) + rb"(\d{1,3})\n")


@dataclass(frozen=True)
class Forecast:
    """The expected price of a GPU-hour, and the fraction of hours sold. The forecast assumes that a
    GPU draws its maximum power in every sold hour."""

    price_usd6: int = UNIT
    utilisation_bps: int = DEFAULT_UTILISATION_BPS
    is_stated: bool = False
    """True if the issuer stated the price; false if it is the default for the GPU model."""
    tokens: TokenSales | None = None
    """The sales that the price was computed from. Only the price is published."""
    fees_bps: int = 0
    """The part of the price that marketplaces keep. Only the price after fees is published."""
    fixed_months: int = 0
    """How long contracts fix the price, as the issuer claims."""

    @property
    def net_price_usd6(self) -> int:
        return net_of_fees_down(self.price_usd6, self.fees_bps)

    @property
    def documents(self) -> dict[str, bytes]:
        """The TOML files that an offering publishes, by name. Empty if the issuer stated no price.

        The claim of fixed months is a file of its own, so that older releases show the same hash
        for the forecast.
        """
        if not self.is_stated:
            return {}
        text = (
            "# The issuer's forecast\n[forecast]\n"
            f'price = "{PER_GPU_HOUR.show(self.net_price_usd6)}"\n'
            f'utilisation = "{PERCENT.show(self.utilisation_bps)}"\n'
        )
        documents = {"forecast.toml": text.encode()}
        if self.fixed_months:
            documents["contracts.toml"] = _CONTRACTS_HEADING + b"%d\n" % self.fixed_months
        return documents

    @property
    def published(self) -> bytes:
        """The documents, as the sponsor appends them to a transaction."""
        return b"".join(self.documents.values())

    @classmethod
    def find(cls, data: bytes) -> Forecast | None:
        """Find the forecast in a transaction's data; None unless there is exactly one."""
        found = _DOCUMENT.findall(data)
        if len(found) != 1:
            return None
        rent, busy = (text.decode() for text in found[0])
        claims = _CONTRACTS.findall(data)
        forecast = cls(
            price_usd6=PER_GPU_HOUR.parse(rent, "price"),
            utilisation_bps=PERCENT.parse(busy, "utilisation"),
            is_stated=True,
            fixed_months=int(claims[0]) if len(claims) == 1 else 0,
        )
        return forecast if 0 < forecast.utilisation_bps <= BPS else None

    def warnings(self) -> Iterator[str]:
        yield from PRICE.warnings(self.price_usd6)
        yield from UTILISATION.warnings(self.utilisation_bps)
        yield from FEES.warnings(self.fees_bps)


def parse_forecast(table: Mapping[str, Any], gpu_model: str, problems: Problems) -> Forecast | None:
    """Parse the section `[forecast]`. Adds any errors to `problems`, and then returns None."""
    check = problems.check
    names = {"rent": PRICE.key} | {key: to_camel(key) for key in TOKEN_KEYS}
    check_keys(table, KEYS, "[forecast]", problems.add)
    tokens = check(
        read_token_sales, {key: table.get(name) for key, name in names.items()}, names.get
    )
    forecast = check(
        Forecast,
        price_usd6=check(PRICE.read, table, usual_rent_usd6(gpu_model)),
        utilisation_bps=check(UTILISATION.read, table, DEFAULT_UTILISATION_BPS),
        is_stated=PRICE.key in table,
        fees_bps=check(FEES.read, table, 0),
        fixed_months=check(FIXED_MONTHS.read, table, 0),
    )
    if forecast and tokens:
        return replace(forecast, price_usd6=tokens.rent_down_usd6, is_stated=True, tokens=tokens)
    if forecast and forecast.fixed_months and not forecast.is_stated:
        problems.add(Incoherent("fixedMonths needs the price that is fixed: add it to [forecast]"))
    return forecast
