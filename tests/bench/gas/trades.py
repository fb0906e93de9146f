"""The same sale of the same shares through ShareMarket and through Seaport."""

import json
from collections.abc import Callable
from fractions import Fraction
from typing import Any

from ape.api import AccountAPI
from rich.console import Console

from tests.bench.gas.chain import Chain, Sent
from tests.bench.gas.results import OURS
from tests.bench.gas.seaport import Item, ItemKind, Seaport
from tests.bench.tables import FOLDER, WIDTH, Table
from tests.support.chain.node import Call
from tests.support.contracts.market_contracts import ANYONE, MarketContracts, ShareTerms
from tests.support.contracts.scenario import SHARE

Gas = dict[str, dict[str, int]]
"""By operation and system."""

FILLS = (
    {"take_all": Fraction(1)},
    {"take_first_part": Fraction(1, 4), "take_later_part": Fraction(1, 4)},
)
"""How each of two offers is taken."""


def balances(chain: Chain, token: str, *accounts: str) -> list[int]:
    return [chain.ask(token, "balanceOf(address)", "uint256", account) for account in accounts]


def compare(markets: MarketContracts, seaport: Seaport, maker: AccountAPI, buyer: str) -> Gas:
    """Between two holders who have traded before. Each trade must move the same amounts."""
    chain, seller = seaport.chain, maker.address
    share, usd = markets.share.address, markets.scenario.system.stablecoin.address
    terms = ShareTerms(seller, ANYONE, markets.cluster_id, shares=400 * SHARE)
    sold = Item(ItemKind.ERC20, share, amount=terms.shares)
    price = Item(ItemKind.ERC20, usd, amount=terms.shares * terms.price // SHARE)
    seaport.approve(seller, share, 10**18)
    chain.send(seller, share, "transfer(address,uint256)", buyer, SHARE)

    def traded(part: Fraction, send: Callable[..., Sent], *arguments: Any) -> int:
        shares, dollars = balances(chain, share, buyer) + balances(chain, usd, seller)
        sent = send(buyer, *arguments)
        assert balances(chain, share, buyer) == [shares + part * sold.amount]
        assert balances(chain, usd, seller) == [dollars + part * price.amount]
        return sent.gas

    gas: Gas = {}
    for number, fills in enumerate(FILLS):
        offer = terms._replace(salt=terms.salt + number)
        posted = chain.send_call(seller, Call(markets.market, "post", (offer,)))
        order = seaport.sign(maker, sold, price)
        gas["offer"] = {OURS: posted.gas, "seaport": 0}
        for name, part in fills.items():
            take = Call(markets.market, "take", (offer, int(part * offer.shares)))
            gas[name] = {
                OURS: traded(part, chain.send_call, take),
                "seaport": traded(part, seaport.fill, order, part),
            }
            # Seaport has now validated the order, and does not need the signature again.
            order = order[0], b""
    return gas


def publish(gas: Gas) -> None:
    """Print the table and write `out/bench/gas_trades.json`."""
    lines = [
        [name.replace("_", " "), f"{row[OURS]:,}", f"{row['seaport']:,}"]
        for name, row in gas.items()
    ]
    table = Table("Gas of a trade of shares", ["", "ShareMarket", "Seaport 1.6"], lines)
    Console(width=WIDTH).print("", table.rich(), "A Seaport order is signed off chain, for no gas.")
    FOLDER.mkdir(parents=True, exist_ok=True)
    (FOLDER / "gas_trades.json").write_text(json.dumps(gas, indent=2) + "\n", encoding="ascii")
