"""Simulates a year of four clusters, and serves their web pages.

- Aurora sells inference, has a loan, and is down for ten days. Its token price falls.
- Borealis is prepaid for two years.
- Cirrus is paid by monthly invoice.
- Dune loses its customer, defaults, and is sold for less than its debt.
"""

import logging
import signal
from contextlib import suppress
from decimal import Decimal

import rackstream

HOLDER = "TEST::10"
LENDER = "TEST::11"
DEALER = "TEST::12"

ASKS = {"AUR": 82, "BOR": 85, "CIR": 88}


def live_a_year(platform):
    """Run the story, and yield a line after each chapter."""
    raise_money(platform, "Aurora", loan_dollars=80_000, rate="10%")
    raise_money(platform, "Borealis")
    raise_money(platform, "Cirrus")
    raise_money(platform, "Dune", held=20, loan_dollars=150_000, rate="13%")
    platform.as_account(DEALER).prepay("BOR", 220_000, days=730).send()
    yield "four clusters have raised their money"
    for month in range(10):
        pass_month(platform, month, [*ASKS, "DUN"])
    yield "after ten months, Dune is in default"
    platform.sell_cluster("DUN", dollars=110_000)
    pay_invoice(platform, 10)
    yield "Dune was sold at auction"
    for investor in HOLDER, LENDER:
        platform.claim(investor).send()
    pass_month(platform, 11, list(ASKS))
    for investor in HOLDER, DEALER:
        platform.fund(investor, 100_000)
    for symbol, ask in ASKS.items():
        platform.as_account(DEALER).sell(symbol, 400, price=ask, hours=720).send()
        platform.as_account(DEALER).buy(symbol, 200, price=ask - 6, hours=720).send()
    yield "a year has passed"


def raise_money(platform, name, *, held=100, loan_dollars=0, rate=""):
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


def pass_month(platform, month, symbols):
    outage = [0 if month == 4 and day < 10 else 0.99 for day in range(30)]
    rents = {"AUR": None, "BOR": 0, "CIR": 0, "DUN": 2}
    # Prices are dollars per million tokens. Throughputs are tokens per second of a busy GPU.
    inference = {
        "model": "gpt-oss-120b",
        "input_price": Decimal("0.10"),
        "input_throughput": 2_500,
        "output_price": Decimal(67 - month) / 100,
        "output_throughput": 500,
    }
    platform.simulate(
        symbols,
        30,
        uptime={symbol: outage if symbol == "AUR" else 0.99 for symbol in symbols},
        utilisation={symbol: 0.1 if symbol == "DUN" and month > 2 else 0.8 for symbol in symbols},
        rent={symbol: rents[symbol] for symbol in symbols},
        **{name: dict.fromkeys(symbols) | {"AUR": value} for name, value in inference.items()},
    )
    pay_invoice(platform, month)


def pay_invoice(platform, month):
    platform.pay("CIR", 9_400, ref=f"invoice-{month + 1}").send()
    platform.distribute("CIR").send()


if __name__ == "__main__":
    logging.getLogger("rackstream").setLevel(logging.ERROR)  # or every month warns of the default
    with suppress(KeyboardInterrupt), rackstream.local(quiet=True, long_run=True) as platform:
        for line in live_a_year(platform):
            print(line, flush=True)
        url = platform.start_pages()
        print(f"\nclusters  {url}")
        for role, account in ("a holder", HOLDER), ("a lender", LENDER):
            print(f"{role}  {url}/portfolio/{platform.as_account(account).address}")
        print("\nCtrl-C stops the platform.", flush=True)
        signal.pause()
