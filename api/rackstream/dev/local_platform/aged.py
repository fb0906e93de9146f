"""The story of `rackstream local --aged`: a year of four clusters, one of which fails.

- Aurora is paid daily, has a loan, and is down for ten days. Its rent falls.
- Borealis is prepaid for two years.
- Cirrus is paid by monthly invoice.
- Dune loses its customer, defaults, and is sold for less than its debt.
"""

from __future__ import annotations

from collections.abc import Iterator
from decimal import Decimal
from typing import Final

from rackstream.dev.local_platform.client import LocalPlatform

HOLDER: Final = "TEST::10"
LENDER: Final = "TEST::11"
DEALER: Final = "TEST::12"

_ASKS: Final = {"AUR": 82, "BOR": 85, "CIR": 88}


def live_a_year(platform: LocalPlatform) -> Iterator[str]:
    """Run the story, and yield a line after each chapter."""
    _raise(platform, "Aurora", loan_dollars=80_000, rate="10%")
    _raise(platform, "Borealis")
    _raise(platform, "Cirrus")
    _raise(platform, "Dune", held=20, loan_dollars=150_000, rate="13%")
    platform.as_account(DEALER).prepay("BOR", 220_000, days=730).send()
    yield "four clusters have raised their money"
    for month in range(10):
        _pass_month(platform, month, [*_ASKS, "DUN"])
    yield "after ten months, Dune is in default"
    platform.sell_cluster("DUN", dollars=110_000)
    _invoice(platform, 10)
    yield "Dune was sold at auction"
    for investor in HOLDER, LENDER:
        platform.claim(investor).send()
    _pass_month(platform, 11, list(_ASKS))
    for investor in HOLDER, DEALER:
        platform.fund(investor, 100_000)
    for symbol, ask in _ASKS.items():
        platform.as_account(DEALER).sell(symbol, 400, price=ask, hours=720).send()
        platform.as_account(DEALER).buy(symbol, 200, price=ask - 6, hours=720).send()
    yield "a year has passed"


def _raise(
    platform: LocalPlatform, name: str, *, held: int = 100, loan_dollars: int = 0, rate: str = ""
) -> None:
    loan = {"lender": LENDER, "dollars": loan_dollars, "rate": rate, "months": 36}
    platform.create_cluster(
        name,
        name[:3].upper(),
        gpus=8,
        model="H100",
        # An auction's floor follows book value, so a short life allows a low price.
        spec={"life": "2 years"} if name == "Dune" else None,
        holders={HOLDER: held, DEALER: 2_400 - held - loan_dollars // 100},
        share_price=100,
        loans=[loan] if loan_dollars else None,
        forecast={"rent": 2, "utilisation": 0.8},
    ).send()


def _pass_month(platform: LocalPlatform, month: int, symbols: list[str]) -> None:
    outage = [0 if month == 4 and day < 10 else 0.99 for day in range(30)]
    rents = {"AUR": Decimal(210 - 2 * month) / 100, "DUN": Decimal(2)}
    platform.simulate(
        symbols,
        30,
        uptime={symbol: outage if symbol == "AUR" else 0.99 for symbol in symbols},
        utilisation={symbol: 0.1 if symbol == "DUN" and month > 2 else 0.8 for symbol in symbols},
        rent={symbol: rents.get(symbol, 0) for symbol in symbols},
    )
    _invoice(platform, month)


def _invoice(platform: LocalPlatform, month: int) -> None:
    platform.pay("CIR", 9_400, ref=f"invoice-{month + 1}").send()
    platform.distribute("CIR").send()
