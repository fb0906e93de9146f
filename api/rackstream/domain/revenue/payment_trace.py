"""A payment trace shows where the money paid for one request is now, and how it got there.

The trace splits the payment into parts, which are exact fractions of 10⁻⁶ dollars. With a voucher,
the parts add up to the request's charge. With x402, they also include the unused amount.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from fractions import Fraction
from typing import Any, Final

from rackstream.domain.errors import Incoherent, Malformed
from rackstream.domain.formatting import price, small_dollars
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.signing.codec import parse_digest, parse_hex, parse_object, to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.merkle import verify_proof
from rackstream.domain.signing.signatures import require_signer
from rackstream.domain.types import SIGNATURE_BYTES, Address, Digest, Signature


@dataclass(frozen=True, slots=True)
class ProvenReceipt:
    """A receipt with the gateway's signature and, once it is collected, its Merkle proof. Call
    `verify` before trusting it."""

    receipt: Receipt
    signature: Signature
    root: Digest | None
    proof: Sequence[Digest]
    is_pending: bool = False
    """Whether the gateway has formed the collection, but has not seen it mined yet."""

    def verify(self, domain: Eip712Domain) -> None:
        """Check the signature and the Merkle proof. Raises BadSignature or Incoherent."""
        message = self.receipt.message(domain)
        require_signer(message.digest, self.signature, self.receipt.gateway)
        if self.root is not None and not verify_proof(self.root, message.struct_hash, self.proof):
            raise Incoherent(
                f"the receipt's Merkle proof does not lead to the root {to_hex(self.root)}",
                value=to_hex(message.struct_hash),
                limit=to_hex(self.root),
            )

    @classmethod
    def from_json(cls, data: object) -> ProvenReceipt:
        """Parse a gateway's response. Raises subclasses of InvalidInput."""
        data = parse_object(data, "receipt")
        signature = Signature(parse_hex(data.get("signature"), "signature", SIGNATURE_BYTES))
        receipt = Receipt.from_json(data.get("receipt"))
        collection = data.get("collection")
        if collection is None:
            return cls(receipt=receipt, signature=signature, root=None, proof=())
        if not isinstance(collection, Mapping) or not isinstance(collection.get("proof"), list):
            raise Malformed("collection", collection, "an object with a Merkle `root` and `proof`")
        proof = [parse_digest(node, "proof") for node in collection["proof"]]
        return cls(
            receipt=receipt,
            signature=signature,
            root=parse_digest(collection.get("root"), "root"),
            proof=proof,
            is_pending="block" in collection and collection["block"] is None,
        )


class Place(StrEnum):
    """Where a part of a traced payment is now."""

    DUE = "due"
    """The amount is charged but not collected, or authorised but not paid."""
    PENDING = "pending"
    """The payment is settled, but its gateway has not reported the usage yet."""
    UNSWEPT = "unswept"
    """Paid by a direct stablecoin transfer to the cluster's address, and not yet moved on."""
    CREDIT = "credit"
    """The amount was not used, and is credited to the payer's balance."""
    PLATFORM = "platform"
    ROYALTY = "royalty"
    STABLECOIN = "stablecoin"
    """The stablecoin took the amount as its transfer fee."""
    DEFERRED = "deferred"
    """The amount is collected, but the waterfall rejected it. The cluster is still owed it."""
    UNDISTRIBUTED = "undistributed"
    ESCROW = "escrow"
    """The amount is set aside for an operating cost that is not final yet."""
    OPERATOR = "operator"
    """The amount covers an operating cost that is final."""
    TRANCHE = "tranche"
    RESERVE = "reserve"
    DRAWN = "drawn"
    """The amount was drawn from the hardware reserve."""
    WAITING = "waiting"
    """The amount is assigned to the holders, but its payout has not started yet."""
    STREAMING = "streaming"
    """The payout has started, and this amount will go to whoever holds shares when it is due."""
    HOLDER = "holder"
    """A holder has earned the amount."""


PLACES: Final[Mapping[Place, str]] = {
    Place.DUE: "not collected or not paid yet",
    Place.PENDING: "settled, usage not reported yet",
    Place.UNSWEPT: "at the cluster's address, not swept",
    Place.CREDIT: "payer, credit for the unused part",
    Place.PLATFORM: "platform's fee",
    Place.ROYALTY: "model's owner",
    Place.STABLECOIN: "the stablecoin's transfer fee",
    Place.DEFERRED: "refused by the waterfall, owed to the cluster",
    Place.UNDISTRIBUTED: "income, not distributed",
    Place.ESCROW: "operator, in escrow",
    Place.OPERATOR: "operator, final cost",
    Place.TRANCHE: "lender",
    Place.RESERVE: "replacement reserve",
    Place.DRAWN: "drawn from the reserve",
    Place.WAITING: "holders, not streaming yet",
    Place.STREAMING: "holders, still to stream",
    Place.HOLDER: "holder",
}
"""A short description of each place."""


@dataclass(frozen=True, slots=True)
class Part:
    """A part of the payment, and where it is.

    Attributes:
        who: The account that this part belongs to: a holder, a loan tranche, or the recipient of a
            royalty or credit.
        payee: The account that a claim pays, if it is not the holder.
        is_assigned: Whether the holder assigned the income of these shares to the payee.
        until: When this part will be fully paid to the holders. The time is on the income stream's
            clock, which counts like Unix time but stands still while no shares exist.
    """

    place: Place
    amount: Fraction
    who: Address | None = None
    payee: Address | None = None
    is_assigned: bool = False
    until: int | None = None

    def to_json(self) -> dict[str, Any]:
        shape: dict[str, Any] = {"place": self.place.value, "amountUsd6": str(self.amount)}
        if self.who is not None:
            shape["who"] = self.who
        if self.payee is not None:
            shape |= {"payee": self.payee, "isAssigned": self.is_assigned}
        if self.until is not None:
            shape["until"] = self.until
        return shape


class Event(StrEnum):
    """An event that moved a part of the payment."""

    COLLECTED = "collected"
    SETTLED = "settled"
    SETTLED_AHEAD = "settledAhead"
    ALLOCATED = "allocated"
    """The gateway reported the usage."""
    PASSED_ON = "passedOn"
    """The gateway reported no usage for a day, so the payment was forwarded without a report."""
    CREDITED = "credited"
    EXTERNAL = "fronted"
    """Somebody executed the authorisation directly on the stablecoin, bypassing X402Settler."""
    SWEPT = "swept"
    REFUNDED = "refunded"
    """The gateway paid a refund from its own money. The traced payment itself did not move."""
    RECEIVED = "received"
    DISTRIBUTED = "distributed"
    STREAMED = "streamed"


EVENTS: Final[Mapping[Event, str]] = {
    Event.COLLECTED: "collected from the payer",
    Event.SETTLED: "settled with its usage",
    Event.SETTLED_AHEAD: "settled before its usage was reported",
    Event.ALLOCATED: "usage reported",
    Event.PASSED_ON: "forwarded without a usage report",
    Event.CREDITED: "unused part credited to the payer",
    Event.EXTERNAL: "settled externally, not by the gateway",
    Event.SWEPT: "swept from the cluster's address",
    Event.REFUNDED: "refunded from the gateway's own money",
    Event.RECEIVED: "received by the waterfall",
    Event.DISTRIBUTED: "split by the waterfall",
    Event.STREAMED: "added to the holders' stream",
}
"""A short description of each event."""


@dataclass(frozen=True, slots=True)
class Step:
    """One step of a trace. The event moved `of_usd6` in total; `amount` is this payment's part."""

    event: Event
    block: int
    at: int
    tx_hash: Digest
    amount: Fraction
    of_usd6: int

    def to_json(self) -> dict[str, Any]:
        return {
            "event": self.event.value,
            "block": self.block,
            "at": self.at,
            "transaction": to_hex(self.tx_hash),
            "amountUsd6": str(self.amount),
            "ofUsd6": str(self.of_usd6),
        }


@dataclass(frozen=True, slots=True)
class ExactTransfer:
    """The stablecoin transfer of an x402 payment. Each cluster has one `pay_to` per gateway."""

    nonce: Digest
    pay_to: Address
    value_usd6: int

    def to_json(self) -> dict[str, Any]:
        return {
            "nonce": to_hex(self.nonce),
            "payTo": self.pay_to,
            "valueUsd6": str(self.value_usd6),
        }


@dataclass(frozen=True, slots=True)
class PaymentTrace:
    """Shows where the money paid for a receipt is at `block`, and how it got there. `at` is the
    block's Unix time. `transfer` is set only for x402 payments."""

    receipt: Receipt
    block: int
    at: int
    steps: Sequence[Step]
    parts: Sequence[Part]
    transfer: ExactTransfer | None = None

    @property
    def paid_usd6(self) -> int:
        receipt = self.receipt
        return receipt.promised_usd6 if receipt.has_own_payment else receipt.charge_usd6

    def __post_init__(self) -> None:
        """Raise Incoherent if the parts do not add up to the payment."""
        total = sum((part.amount for part in self.parts), Fraction(0))
        if total != self.paid_usd6:
            raise Incoherent(
                f"the payment's traced parts add up to {small_dollars(total)}, but"
                f" {price(self.paid_usd6)} was paid",
                value=str(total),
                limit=self.paid_usd6,
            )

    def to_json(self) -> dict[str, Any]:
        """Encode the trace as JSON. Amounts are fractions of 10⁻⁶ dollars, such as "7/2"."""
        transfer = None if self.transfer is None else self.transfer.to_json()
        return {
            "receipt": self.receipt.to_json(),
            "paidUsd6": str(self.paid_usd6),
            "transfer": transfer,
            "block": self.block,
            "at": self.at,
            "steps": [step.to_json() for step in self.steps],
            "parts": [part.to_json() for part in self.parts],
        }
