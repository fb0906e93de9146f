"""Builds the page that shows where the payment for one inference request went.

The receipt and the model owner's statement are signed, so it does not matter who supplies them.
`oracle/audit/payment_tracer.py` computes the trace, as it does for `GET /v1/receipts/{id}/trace`.
"""

from collections.abc import Collection
from dataclasses import dataclass
from fractions import Fraction
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import Incoherent
from rackstream.domain.payments.model_statement import ModelStatement, SignedModelStatement
from rackstream.domain.revenue.payment_trace import Part, PaymentTrace, Place, ProvenReceipt
from rackstream.domain.signing.codec import parse_json
from rackstream.domain.types import Address
from rackstream.kit.caches import Turns
from rackstream.sell.payments.reader import read_model, statement_domain, trace_payment

RECIPIENTS: Final = {
    "fees": (Place.PLATFORM, Place.STABLECOIN),
    "royalty": (Place.ROYALTY,),
    "operator": (Place.ESCROW, Place.OPERATOR),
    "lenders": (Place.TRANCHE,),
    "reserve": (Place.RESERVE, Place.DRAWN),
    "holders": (Place.WAITING, Place.STREAMING, Place.HOLDER),
    "credit": (Place.CREDIT,),
    "underway": (Place.DUE, Place.PENDING, Place.UNSWEPT, Place.DEFERRED, Place.UNDISTRIBUTED),
}
"""The places in a payment's trace, grouped by the owner of the money."""

LISTED_HOLDERS: Final = 50

_AT_A_TIME: Final = 1
_MAX_WAITING: Final = 8


@dataclass(frozen=True, slots=True)
class Visitor:
    """The account that views the page, the cluster shares that it holds, and their total supply."""

    address: Address
    shares: int
    supply: int


@dataclass(frozen=True, slots=True)
class PaidRequest:
    """The trace of one request's payment at `block`, with the model owner's statement if known."""

    block: Block
    trace: PaymentTrace
    statement: ModelStatement | None
    visitor: Visitor | None

    def total(self, places: Collection[Place]) -> Fraction:
        return sum((part.amount for part in self.trace.parts if part.place in places), Fraction(0))

    @property
    def by_recipient(self) -> dict[str, Fraction]:
        return {name: self.total(places) for name, places in RECIPIENTS.items()}

    @property
    def is_moving(self) -> bool:
        """Whether part of the payment is still in transit, and should move again within minutes."""
        has_stream = self.total([Place.STREAMING]) and not self.total([Place.HOLDER])
        return bool(has_stream or self.total([*RECIPIENTS["underway"], Place.WAITING]))

    def is_visitors(self, part: Part) -> bool:
        earner = part.payee if part.is_assigned else part.who
        return self.visitor is not None and earner == self.visitor.address

    @property
    def visitor_earned(self) -> Fraction:
        parts = (part for part in self.trace.parts if part.place is Place.HOLDER)
        return sum((part.amount for part in parts if self.is_visitors(part)), Fraction(0))

    @property
    def visitor_to_come(self) -> Fraction:
        """The amount that the visitor will still get from this payment, if it keeps its shares."""
        if self.visitor is None or not self.visitor.shares:
            return Fraction(0)
        coming = self.total([Place.WAITING, Place.STREAMING])
        return coming * self.visitor.shares / self.visitor.supply

    @property
    def listed(self) -> tuple[list[Part], list[Part]]:
        """Split the payment's parts into two lists. The first has the parts that get their own
        table row. The second has the remaining parts, which belong to the smallest holders."""
        holders = [part for part in self.trace.parts if part.place is Place.HOLDER]
        holders.sort(key=lambda part: (self.is_visitors(part), part.amount), reverse=True)
        others = [part for part in self.trace.parts if part.place is not Place.HOLDER]
        return others + holders[:LISTED_HOLDERS], holders[LISTED_HOLDERS:]


class ReceiptReader:
    """Verifies receipts and traces their payments, one at a time: a trace takes many RPC calls."""

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self._turns = Turns(_AT_A_TIME, _MAX_WAITING)

    async def read(
        self, proven: ProvenReceipt, statement: bytes | None, visitor: Address | None
    ) -> PaidRequest:
        """Verify and trace a receipt. `statement` is JSON. Raises InvalidInput, BadSignature or
        NotFound for bad input, Busy under load, and the errors of `ChainClient.request`."""
        async with self._turns.take():
            stated = await self._stated(statement, proven.receipt.model) if statement else None
            trace = await trace_payment(self._platform, proven)
            block = await self._platform.client.block(trace.block)
            holding = None if visitor is None else await self._holding(visitor, trace)
            return PaidRequest(block, trace, stated, holding)

    async def _holding(self, address: Address, trace: PaymentTrace) -> Visitor:
        share = await self._platform.share(trace.receipt.cluster_id)
        return Visitor(
            address,
            await share.read("balanceOf", address, block=trace.block),
            await share.read("totalSupply", block=trace.block),
        )

    async def _stated(self, text: bytes, model: str) -> ModelStatement:
        signed = SignedModelStatement.from_json(parse_json(text, "statement"))
        found = signed.statement
        if found.name != model:
            raise Incoherent(
                f"the receipt is for the model {model!r}, but the model owner's signed statement is"
                f" for {found.name!r}",
                value=found.name,
                limit=model,
            )
        registered = await read_model(self._platform, found.owner, found.name)
        signed.verify(statement_domain(self._platform), registered.owner, registered.weights_hash)
        return found
