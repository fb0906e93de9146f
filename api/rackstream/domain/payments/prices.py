"""Token prices: an operator's signed quote, the price at a given load, the charge for a request.

Prices are integers, in 10⁻⁶ dollars per million tokens. A charge is rounded up to a whole 10⁻⁶
dollar, once per request.
"""

from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Final

from rackstream.domain.errors import Incoherent, Malformed
from rackstream.domain.payments.work import Work, model_id_of
from rackstream.domain.signing.codec import (
    parse_address,
    parse_hex,
    parse_object,
    parse_uint,
    to_hex,
)
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import recover
from rackstream.domain.types import (
    BPS,
    SIGNATURE_BYTES,
    UINT32_MAX,
    Address,
    ClusterId,
    Digest,
    Signature,
)

MILLION: Final = 10**6

MAX_PRICE: Final = 10**12
"""The highest allowed price, which is a million dollars per million tokens."""

MAX_MODEL_CHARS: Final = 128

_NOBODY: Final = Address("0x0000000000000000000000000000000000000000")

_QUOTE_FIELDS: Final = (
    ("clusterId", "uint256"),
    ("model", "bytes32"),
    ("inputFloor", "uint256"),
    ("inputCeiling", "uint256"),
    ("outputFloor", "uint256"),
    ("outputCeiling", "uint256"),
    ("validFrom", "uint256"),
    ("validUntil", "uint256"),
    ("modelOwner", "address"),
)


def gateway_domain(chain_id: int, inference_payments: Address) -> Eip712Domain:
    """Return the EIP-712 domain in which quotes and receipts are signed."""
    return Eip712Domain("Rackstream Gateway", "1", chain_id, inference_payments)


@lru_cache(maxsize=1_024)
def model_hash(model: str) -> Digest:
    """Hash a model's name for use in signed messages."""
    return keccak256(model.encode())


@dataclass(frozen=True, slots=True)
class Price:
    """The prices of input tokens and output tokens, each in 10⁻⁶ dollars per million tokens."""

    input: int
    output: int

    def charge_up_usd6(self, input_tokens: int, output_tokens: int) -> int:
        """The charge in 10⁻⁶ dollars: ⌈(input tokens × input + output tokens × output) / 10⁶⌉."""
        return -(-(input_tokens * self.input + output_tokens * self.output) // MILLION)

    def with_cached_down(self, input_tokens: int, cached_tokens: int, cached_price: int) -> Price:
        """Return a price whose input rate is the average over cached and uncached tokens."""
        if not cached_tokens:
            return self
        total = (input_tokens - cached_tokens) * self.input + cached_tokens * cached_price
        return Price(total // input_tokens, self.output)


@dataclass(frozen=True, slots=True)
class Quote:
    """An operator's prices for a model on its cluster.

    Attributes:
        floor, ceiling: The prices of an idle and of a fully loaded cluster.
        valid_from, valid_until: Unix seconds; the first is inclusive, the second exclusive.
        model_owner: The model's registered owner, who earns a royalty; None if there is no royalty.
        cached_input: The price of input tokens that the model server has cached. It does not change
            with the load. None means that they cost the same as other input tokens.
    """

    cluster_id: ClusterId
    model: str
    floor: Price
    ceiling: Price
    valid_from: int
    valid_until: int
    model_owner: Address | None = None
    cached_input: int | None = None

    def __post_init__(self) -> None:
        if self.floor.input > self.ceiling.input or self.floor.output > self.ceiling.output:
            raise Incoherent(
                f"the price floor {self.floor} is above the ceiling {self.ceiling}",
                value=self.floor,
                limit=self.ceiling,
            )
        if (self.cached_input or 0) > self.floor.input:
            raise Incoherent(
                "the price of cached input tokens must not be above the lowest price of normal"
                " input tokens",
                value=self.cached_input,
                limit=self.floor.input,
            )

    def price_at(self, load_bps: int) -> Price:
        """Return the price at a load in basis points, rounded down. The price rises linearly from
        the floor to the ceiling, so that customers can predict it."""
        load = min(max(load_bps, 0), BPS)
        return Price(
            self.floor.input + (self.ceiling.input - self.floor.input) * load // BPS,
            self.floor.output + (self.ceiling.output - self.floor.output) * load // BPS,
        )

    @property
    def work(self) -> Work:
        """The cluster and the registered model that earn a payment made under this quote."""
        if self.model_owner is None:
            return Work(self.cluster_id)
        return Work(self.cluster_id, model_id_of(self.model_owner, self.model))

    def message(self, domain: Eip712Domain) -> TypedMessage:
        """Build the message that the operator signs. `domain` comes from `gateway_domain`."""
        values = (
            int(self.cluster_id),
            model_hash(self.model),
            self.floor.input,
            self.ceiling.input,
            self.floor.output,
            self.ceiling.output,
            self.valid_from,
            self.valid_until,
            self.model_owner or _NOBODY,
        )
        if self.cached_input is None:
            return TypedMessage(domain, "Quote", _QUOTE_FIELDS, values)
        # A separate type, so that quotes without a cached price keep their signatures.
        fields = (*_QUOTE_FIELDS, ("cachedInput", "uint256"))
        return TypedMessage(domain, "Quote", fields, (*values, self.cached_input))


@dataclass(frozen=True, slots=True)
class SignedQuote:
    """A quote with its operator's signature. The caller must check the operator's role on chain."""

    quote: Quote
    operator: Address
    signature: Signature

    def require_signed(self, domain: Eip712Domain) -> None:
        """Check the signature. Raises BadSignature, or Incoherent if another account signed."""
        signer = recover(self.quote.message(domain).digest, self.signature)
        if signer != self.operator:
            raise Incoherent(
                f"the price quote is signed by {signer}, not by {self.operator}, the operator"
                f" that it names",
                value=signer,
                limit=self.operator,
            )

    def to_json(self) -> dict[str, Any]:
        quote = self.quote
        return {
            "clusterId": quote.cluster_id,
            "model": quote.model,
            "inputFloor": quote.floor.input,
            "inputCeiling": quote.ceiling.input,
            "outputFloor": quote.floor.output,
            "outputCeiling": quote.ceiling.output,
            "validFrom": quote.valid_from,
            "validUntil": quote.valid_until,
            "modelOwner": quote.model_owner,
            "operator": self.operator,
            "signature": to_hex(self.signature),
        } | ({} if quote.cached_input is None else {"cachedInput": quote.cached_input})

    @classmethod
    def from_json(cls, data: object) -> SignedQuote:
        """Parse a quote from JSON. Raises Malformed, OutOfRange or Incoherent."""
        data = parse_object(data, "quote")

        def price(name: str) -> int:
            return parse_uint(data.get(name), name, MAX_PRICE)

        if "modelOwner" not in data:
            # It is part of the signed message: without it, no signature would match.
            raise Malformed(
                "modelOwner",
                None,
                "an address or null: sign the price quote again with `rackstream model quote`",
            )
        model = data.get("model")
        owner = data["modelOwner"]
        if not isinstance(model, str) or not 0 < len(model) <= MAX_MODEL_CHARS:
            raise Malformed("model", model, f"a name of at most {MAX_MODEL_CHARS} characters")
        return cls(
            Quote(
                cluster_id=ClusterId(parse_uint(data.get("clusterId"), "clusterId", UINT32_MAX)),
                model=model,
                floor=Price(price("inputFloor"), price("outputFloor")),
                ceiling=Price(price("inputCeiling"), price("outputCeiling")),
                valid_from=parse_uint(data.get("validFrom"), "validFrom", 2**40 - 1),
                valid_until=parse_uint(data.get("validUntil"), "validUntil", 2**40 - 1),
                model_owner=None
                if owner in (None, _NOBODY)
                else parse_address(owner, "modelOwner"),
                cached_input=None if data.get("cachedInput") is None else price("cachedInput"),
            ),
            parse_address(data.get("operator"), "operator"),
            Signature(parse_hex(data.get("signature"), "signature", SIGNATURE_BYTES)),
        )
