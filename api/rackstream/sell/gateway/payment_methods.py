"""Reads a request's payment from its headers, and verifies and reserves it.

| The client sends                              | Payment                                          |
|-----------------------------------------------|--------------------------------------------------|
| `PAYMENT-SIGNATURE`, scheme `voucher`         | a voucher of a payment channel                   |
| `PAYMENT-SIGNATURE`, scheme `exact`           | an x402 payment, settled for this request        |
| `Authorization: Bearer rk_…` (or `x-api-key`) | a session key; the gateway signs its charges     |

Any other request gets a 402 response that lists the accepted payments. Above a small debt, the
payer's funds must be locked on chain. The client then signs a lock, and sends it along with the
voucher. The request waits until the lock is confirmed.

An API key is never stored. It is used only during its request, to sign the charge and any lock.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import lru_cache, reduce
from typing import Any, Final

from rackstream.domain.errors import (
    BadApiKey,
    Oversized,
    PaymentRefused,
    RackstreamError,
    UpstreamUnavailable,
)
from rackstream.domain.formatting import exact_dollars
from rackstream.domain.payments.api_key import PREFIX, ApiKey
from rackstream.domain.payments.receipts import NOBODY, RECEIPT_ID_BYTES
from rackstream.domain.payments.vouchers import ClientLimits, Lock, Voucher
from rackstream.domain.payments.x402 import (
    MAX_OFFERS,
    PAYMENT_SIGNATURE_HEADER,
    Offer,
    Payment,
    PaymentRequired,
    network_of,
)
from rackstream.domain.signing.codec import address_bytes, parse_address
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.sell.gateway.billing.cost import Cost
from rackstream.sell.gateway.billing.credentials import api_key_of, credential
from rackstream.sell.gateway.billing.minimum_amounts import MinimumAmounts
from rackstream.sell.gateway.billing.recent_answers import RequestName
from rackstream.sell.gateway.billing.request_payment import (
    VOUCHER_TIMEOUT_SECONDS,
    LockNeeded,
    OverClientLimit,
    ReceiptWriter,
    RequestPayment,
    VoucherTooLow,
)
from rackstream.sell.gateway.refused_payers import RefusedPayers
from rackstream.sell.gateway.vouchers.accounts import Accounts
from rackstream.sell.gateway.vouchers.credit_queues import CreditQueues
from rackstream.sell.gateway.vouchers.locks import ChannelLocks
from rackstream.sell.gateway.vouchers.voucher_payment import VoucherPayment
from rackstream.sell.gateway.x402.exact_scheme import EXACT_SCHEME, ExactScheme
from rackstream.sell.gateway.x402.x402_payment import X402Payment

IDEMPOTENCY_HEADER: Final = "Idempotency-Key"

VOUCHER_SCHEME: Final = "voucher"

_MAX_NAME_CHARS: Final = 255


class PaymentNeeded(PaymentRefused):
    """The request's payment is missing or too low. `required` lists the acceptable payments."""

    def __init__(self, refusal: PaymentRefused, required: PaymentRequired) -> None:
        super().__init__(refusal.reason, refusal.message, value=refusal.value, limit=refusal.limit)
        self.required = required


@dataclass(frozen=True, slots=True)
class Terms:
    """The chain, addresses and EIP-712 domain that a payment to this gateway must use."""

    chain_id: int
    gateway: Address
    payments: Address
    stablecoin: Address
    domain: Eip712Domain
    """The EIP-712 domain of the InferencePayments contract."""

    def voucher_offer(self, max_usd6: int, refusal: PaymentRefused) -> Offer:
        """Build the part of a 402 response that offers payment by voucher. If the request was
        refused for a low voucher or a missing lock, the offer includes the amounts needed."""
        extra: dict[str, Any] = {
            "gateway": self.gateway,
            "name": self.domain.name,
            "version": self.domain.version,
        }
        if isinstance(refusal, VoucherTooLow | LockNeeded):
            extra["cumulativeUsd6"] = str(refusal.cumulative_usd6)
            max_usd6 = refusal.max_usd6
        if isinstance(refusal, OverClientLimit):
            extra["neededUsd6"] = str(refusal.needed_usd6)
        if isinstance(refusal, LockNeeded):
            extra["lock"] = {"cumulativeUsd6": str(refusal.cover_usd6), "until": refusal.until}
        return Offer(
            scheme=VOUCHER_SCHEME,
            network=network_of(self.chain_id),
            amount=max_usd6,
            asset=self.stablecoin,
            pay_to=self.payments,
            max_timeout_seconds=VOUCHER_TIMEOUT_SECONDS,
            extra=extra,
        )


@dataclass(kw_only=True, eq=False, repr=False)
class PaymentMethods:
    terms: Terms
    accounts: Accounts
    receipt_writer: ReceiptWriter
    locks: ChannelLocks
    queues: CreditQueues
    minimum_amounts: MinimumAmounts
    refused_payers: RefusedPayers

    def __post_init__(self) -> None:
        self.exact: ExactScheme | None = None
        """Handles x402 payments. It is set at startup, if the stablecoin supports x402."""

    async def accept(
        self,
        headers: Mapping[str, str],
        costs: Mapping[ClusterId, Cost],
        url: Callable[[], str],
        *,
        receipt_id: bytes | None = None,
        name: RequestName | None = None,
    ) -> RequestPayment:
        """Verify a request's payment, and reserve the request's highest possible cost from it.

        `costs` has the request's cost at each cluster. `url` returns the request's URL, which a 402
        response includes. `receipt_id` is ignored for x402, where the payment determines the id.
        Such a payment is stored with the request's `name` instead.

        Raises:
            PaymentNeeded: The payment is missing or too low.
            PayerRefused: The operator does not serve the payer.
            BadApiKey, Malformed, BadSignature: The payment is invalid.
            Busy: The payer's other requests have reserved its money for too long.
        """
        highest = reduce(Cost.or_higher, costs.values())
        try:
            header = headers.get(PAYMENT_SIGNATURE_HEADER)
            if header is None:
                return await self._by_api_key(self._api_key(headers, costs), highest, receipt_id)
            payment = _payment_of(header)
            if payment.accepted.scheme == EXACT_SCHEME and self.exact is not None:
                return await self._by_exact(self.exact, payment, costs, name)
            return await self._by_voucher(payment, highest, receipt_id)
        except PaymentRefused as refusal:
            required = self._required(refusal, costs, highest=highest, url=url())
            raise PaymentNeeded(refusal, required) from None

    def _required(
        self, refusal: PaymentRefused, costs: Mapping[ClusterId, Cost], highest: Cost, url: str
    ) -> PaymentRequired:
        """Build the 402 response's offers: one for a voucher, and an x402 offer for each cluster.
        If no price reaches the x402 minimum, there is none. Otherwise lower ones are raised to it,
        because leaving them out would send the request to a dearer cluster."""
        offers = [self.terms.voucher_offer(highest.most_usd6, refusal)]
        min_usd6 = self.minimum_amounts.x402_usd6
        if self.exact is not None and highest.offer_usd6 >= min_usd6:
            for cluster_id, cost in list(costs.items())[: MAX_OFFERS - 1]:
                offers.append(self.exact.offer(cluster_id, max(cost.offer_usd6, min_usd6)))
        return PaymentRequired(refusal.message, url, tuple(offers))

    def _api_key(self, headers: Mapping[str, str], costs: Mapping[ClusterId, Cost]) -> ApiKey:
        key = api_key_of(headers)
        if key is None and "x-payment" in headers:
            raise PaymentRefused(
                "invalid_x402_version",
                f"the payment uses x402 version 1 (header X-PAYMENT), but this gateway accepts"
                f" only version 2 (header {PAYMENT_SIGNATURE_HEADER}): upgrade the x402 client",
            )
        if key is None:
            # Not 401: x402 clients within OpenAI's SDK must send some key, and pay only after 402.
            key_problem = (
                "this gateway does not recognise the API key; " if credential(headers) else ""
            )
            raise PaymentRefused(
                "payment_required",
                f"{key_problem}this request must be paid for: by an API key that begins with"
                f" {PREFIX}, by voucher, or by x402{self._x402_condition(costs)}",
            )
        return key

    def _x402_condition(self, costs: Mapping[ClusterId, Cost]) -> str:
        """Return a clause that explains x402's minimum amount, or "" if the request reaches it."""
        min_usd6 = self.minimum_amounts.x402_usd6
        max_offer_usd6 = max(cost.offer_usd6 for cost in costs.values())
        if max_offer_usd6 >= min_usd6:
            return ""
        return (
            ". Because of gas fees, x402 is offered only for requests that can cost"
            f" {exact_dollars(min_usd6)} or more; this one can cost {exact_dollars(max_offer_usd6)}"
        )

    async def request_name(
        self, headers: Mapping[str, str], request_hash: Digest
    ) -> RequestName | None:
        """Build the key that identifies a request across retries; None if the client sent no id.

        The client sends the id in the header `Idempotency-Key`, or in x402's `payment-identifier`.
        The payment alone cannot identify a retry, because anybody can copy a settled x402 payment
        from the chain. An invalid payment raises InvalidInput, BadSignature or BadApiKey.
        """
        header = headers.get(PAYMENT_SIGNATURE_HEADER)
        request_id = headers.get(IDEMPOTENCY_HEADER)
        if header is None:
            if request_id is None:
                return None
            api_key = api_key_of(headers)
            if api_key is None:
                return None
            return _name(api_key.payer, api_key.signer.address, request_id, request_hash)
        payment = _payment_of(header)
        request_id = payment.identifier or request_id
        if request_id is None:
            return None
        if payment.accepted.scheme == EXACT_SCHEME and self.exact is not None:
            payer = await self.exact.signer_of(payment)
            return None if payer is None else _name(payer, NOBODY, request_id, request_hash)
        if payment.accepted.scheme != VOUCHER_SCHEME:
            return None
        voucher = Voucher.from_payload(payment.payload, self.terms.gateway)
        voucher.require_signed(self.terms.domain)
        return _name(voucher.payer, voucher.key, request_id, request_hash)

    async def receipt_id_of(self, name: RequestName) -> bytes | None:
        """Return the id that the receipt of this request's earlier attempt would have."""
        if name.key != NOBODY or self.exact is None:
            return name.digest
        earlier = await self.exact.store.for_request(name.digest)
        return None if earlier is None else earlier.authorization.receipt_id

    async def _by_voucher(
        self, payment: Payment, cost: Cost, receipt_id: bytes | None
    ) -> RequestPayment:
        network = network_of(self.terms.chain_id)
        accepted = payment.accepted
        if accepted.scheme != VOUCHER_SCHEME or accepted.network != network:
            raise PaymentRefused(
                "unsupported_scheme",
                f"the payment scheme {accepted.scheme} on {accepted.network} is not accepted"
                f" here: pay with a scheme"
                f" and network that the 402 response offers",
                value=f"{accepted.scheme} on {accepted.network}",
                limit=f"{VOUCHER_SCHEME} on {network}",
            )
        voucher = Voucher.from_payload(payment.payload, self.terms.gateway)
        voucher.require_signed(self.terms.domain)
        lock = Lock.from_payload(payment.payload, voucher)
        if lock is not None:
            lock.require_signed(self.terms.domain)
        limits = ClientLimits.from_payload(payment.payload)
        channel = await self.accounts.channel(voucher.payer, voucher.key)
        channel.require_active(self.receipt_writer.clock.now())
        self.refused_payers.require_served(voucher.payer)
        channel.use_voucher(voucher, cost.least_usd6)
        paying = VoucherPayment(
            channel, self.receipt_writer, self.locks, client_lock=lock, receipt_id=receipt_id
        )
        await paying.hold(cost, self.queues, limits)
        return paying

    async def _by_exact(
        self,
        exact: ExactScheme,
        payment: Payment,
        costs: Mapping[ClusterId, Cost],
        name: RequestName | None,
    ) -> RequestPayment:
        accepted = payment.accepted
        cluster_id = exact.cluster_of(accepted.pay_to)
        if cluster_id is None:
            raise PaymentRefused(
                "invalid_payment_requirements",
                f"{accepted.pay_to} is not the payment address of a cluster of this gateway: use"
                f" a `payTo` from the 402 response",
                value=accepted.pay_to,
            )
        cost = costs.get(cluster_id)
        if cost is None:
            raise UpstreamUnavailable(
                "the cluster that this payment is addressed to cannot serve this model now; try"
                " again later"
            )
        # Checked first, because it needs no call to the node.
        if accepted.amount < cost.accepted_usd6:
            raise PaymentRefused(
                "invalid_payment_requirements",
                f"the payment is {exact_dollars(accepted.amount)}, but the request can cost up to"
                f" {exact_dollars(cost.least_usd6)}: pay that, or set a lower max_tokens",
                value=accepted.amount,
                limit=cost.least_usd6,
            )
        min_usd6 = self.minimum_amounts.accepted_x402_usd6
        if accepted.amount < min_usd6:
            raise PaymentRefused(
                "invalid_payment_requirements",
                f"an x402 payment of {exact_dollars(accepted.amount)} does not cover its gas: pay"
                f" at least {exact_dollars(min_usd6)}, or by API key or voucher",
                value=accepted.amount,
                limit=min_usd6,
            )
        offer = exact.offer(cluster_id, accepted.amount)
        taken = await exact.accept(payment, offer, name.digest if name else None)
        return X402Payment(exact, taken, self.receipt_writer)

    async def _by_api_key(
        self, key: ApiKey, cost: Cost, receipt_id: bytes | None
    ) -> RequestPayment:
        if key.signer.address == key.payer:
            raise BadApiKey(
                "the API key contains the payer's own private key, which is unsafe: make the API"
                " key from a session key with a spending limit"
            )
        channel = await self.accounts.channel(key.payer, key.signer.address)
        channel.require_api_key()
        self.refused_payers.require_served(key.payer)
        paying = VoucherPayment(
            channel, self.receipt_writer, self.locks, signer=key.signer, receipt_id=receipt_id
        )
        await paying.hold(cost, self.queues)
        return paying


def channel_payer(headers: Mapping[str, str]) -> Address | None:
    """Return the unverified payer in a request's voucher or API key; None if there is none."""
    header = headers.get(PAYMENT_SIGNATURE_HEADER)
    try:
        if header is None:
            key = api_key_of(headers)
            return None if key is None else key.payer
        payment = _payment_of(header)
        if payment.accepted.scheme != VOUCHER_SCHEME:
            return None
        return parse_address(payment.payload.get("payer"), "payer")
    except RackstreamError:
        return None


@lru_cache(maxsize=256)
def _payment_of(header: str) -> Payment:
    """Parse a payment header. The result is cached, because each request parses it repeatedly."""
    return Payment.from_header(header)


def _name(payer: Address, key: Address, text: str, request_hash: Digest) -> RequestName:
    if not 0 < len(text) <= _MAX_NAME_CHARS:
        header = f"the header {IDEMPOTENCY_HEADER}"
        error = Oversized(f"characters in {header}", len(text), _MAX_NAME_CHARS)
        if not text:
            error.reword(f"{header} is empty: give it a unique value, or leave it out")
        raise error
    content = address_bytes(payer) + address_bytes(key) + request_hash + text.encode()
    return RequestName(payer, key, text, keccak256(content)[:RECEIPT_ID_BYTES])
