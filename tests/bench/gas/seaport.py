"""Seaport 1.6, from the bytecode that OpenSea publishes in `@opensea/seaport-js`.

Orders have no zone, conduit or fee, and compact signatures: the cheapest way to use it.
"""

import json
from dataclasses import dataclass
from enum import IntEnum
from fractions import Fraction
from typing import Any

from ape.api import AccountAPI
from eth_account.messages import SignableMessage

from tests.bench.gas.chain import Chain, Sent, calldata
from tests.bench.gas.packages import MODULES, ensure_installed

_ARTIFACTS = MODULES / "@opensea/seaport-js/src/artifacts/seaport/contracts"
_ITEM = "uint8,address,uint256,uint256,uint256"
_ORDER = (
    f"(address,address,({_ITEM})[],({_ITEM},address)[],"
    "uint8,uint256,uint256,bytes32,uint256,bytes32,uint256)"
)
"""Its last field is the maker's counter when it is hashed, and the number of payments when it is
filled."""
_FILL = f"fulfillOrder(({_ORDER},bytes),bytes32)"
_FILL_PART = (
    f"fulfillAdvancedOrder(({_ORDER},uint120,uint120,bytes,bytes),"
    "(uint256,uint8,uint256,uint256,bytes32[])[],bytes32,address)"
)
_PARTIAL_OPEN = 1
_NOBODY = "0x" + "00" * 20
_NONE = bytes(32)

SignedOrder = tuple[tuple[Any, ...], bytes]


class ItemKind(IntEnum):
    ERC20 = 1
    ERC721 = 2


@dataclass(frozen=True)
class Item:
    kind: ItemKind
    token: str
    token_id: int = 0
    amount: int = 1

    @property
    def fields(self) -> tuple[Any, ...]:
        return self.kind, self.token, self.token_id, self.amount, self.amount


def _bytecode(artifact: str) -> str:
    return str(json.loads((_ARTIFACTS / artifact).read_text())["bytecode"])


class Seaport:
    def __init__(self, chain: Chain) -> None:
        ensure_installed()
        self.chain = chain
        deployer = chain.account("seaport")
        code = _bytecode("conduit/ConduitController.sol/LocalConduitController.json")
        controller = chain.deploy(deployer, code)
        code = _bytecode("Seaport.sol/Seaport.json")
        self.address = chain.deploy(deployer, code, "(address)", controller)
        question = {"to": self.address, "data": "0x" + calldata("information()").hex()}
        self._domain = bytes.fromhex(chain.node.request("eth_call", question, "latest")[2:])[32:64]

    def approve(self, owner: str, token: str, amount_or_id: int) -> None:
        self.chain.send(owner, token, "approve(address,uint256)", self.address, amount_or_id)

    def sign(self, maker: AccountAPI, sold: Item, price: Item) -> SignedOrder:
        """An order that is open for a day."""
        items = [sold.fields], [(*price.fields, maker.address)]
        period = 0, self.chain.now + 86_400
        order = (maker.address, _NOBODY, *items, _PARTIAL_OPEN, *period, _NONE, 0, _NONE)
        digest = self.chain.ask(self.address, f"getOrderHash({_ORDER})", "bytes32", (*order, 0))
        signed = maker.sign_message(SignableMessage(b"\x01", self._domain, digest))
        assert signed is not None
        compact = int.from_bytes(signed.r) << 256 | signed.v - 27 << 255 | int.from_bytes(signed.s)
        return (*order, 1), compact.to_bytes(64)

    def fill(self, taker: str, order: SignedOrder, part: Fraction = Fraction(1)) -> Sent:
        if part == 1:
            return self.chain.send(taker, self.address, _FILL, order, _NONE)
        advanced = order[0], part.numerator, part.denominator, order[1], b""
        return self.chain.send(taker, self.address, _FILL_PART, advanced, [], _NONE, _NOBODY)
