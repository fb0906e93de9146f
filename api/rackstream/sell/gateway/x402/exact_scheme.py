"""Accepts payments of x402's scheme `exact`: verifies them, and uses each one once.

A payment goes through these steps. Each is stored, so a restarted process continues where the last
one stopped.

1. `accept` verifies and simulates the payment, and reserves it by payer and nonce. The same payment
   is then rejected for any other request.
2. `settle` queues the payment for `BatchSettler`, which sends it on chain. If the usage is not
   known yet, call `settle_ahead` instead.
3. Always call `release` last. If the payment was queued, `PaymentReservations` then records its
   usage. Otherwise it deletes the payment.

The stablecoin also marks a cancelled authorisation as used, so that mark does not prove payment.
The only proof is the transfer itself, in a successful transaction with enough confirmations. A
payment is accepted even if a third party submitted the transfer (`external_settlements.py`). The
gateway then refunds the unused part (`refunds.py`).
"""

from dataclasses import dataclass, replace
from typing import Final

from rackstream.base.clock import Clock
from rackstream.base.store.x402_payments import (
    AcceptedPayment,
    ExactPaymentStore,
    PaymentState,
    SettlementKind,
)
from rackstream.chain.client import ChainClient
from rackstream.chain.contract_accounts import ContractAccounts, with_delegation
from rackstream.chain.contracts import InferencePayments, Stablecoin, X402Settler
from rackstream.domain.errors import (
    BadSignature,
    ContractReverted,
    InvalidInput,
    OutOfRange,
    PaymentRefused,
)
from rackstream.domain.formatting import price, utc
from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.payments.work import NO_MODEL
from rackstream.domain.payments.x402 import Offer, Payment, PaymentResponse, network_of
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import recover
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.sell.gateway.refused_payers import RefusedPayers
from rackstream.sell.gateway.x402.batch_settler import CANCELLED, NOT_MOVED, BatchSettler
from rackstream.sell.gateway.x402.external_settlements import PENDING, ExternalSettlements
from rackstream.sell.gateway.x402.payment_reservations import (
    INSUFFICIENT,
    PaymentReservations,
    wallet_too_low,
)

EXACT_SCHEME: Final = "exact"

MIN_VALID_SECONDS: Final = 6
"""A payment must stay valid for at least this long, so that there is time to mine it."""

MAX_VALID_SECONDS: Final = 3_600
"""A payment may be valid for at most this long. The limit is needed because the gateway can give up
a batch that fails to settle only after all of the batch's payments have expired."""

REJECT_MS: Final = 3_600_000
"""The gateway rejects a payer's `exact` payments for this long after one has failed on chain,
because each failure costs gas.
"""

TIMEOUT_SECONDS: Final = 720
"""How long an x402 payment must stay valid: 10 minutes for the answer, and 2 to settle it."""

SETTLE_SECONDS: Final = 20.0
"""The seconds to wait for a settlement before reporting it as pending."""

# The error texts of the stablecoin (USDC's), and x402's reasons for them.
_REASONS: Final = {
    "authorization is expired": "invalid_exact_evm_payload_authorization_valid_before",
    "authorization is not yet valid": "invalid_exact_evm_payload_authorization_valid_after",
    "authorization is used": "invalid_exact_evm_nonce_already_used",
    "amount exceeds balance": INSUFFICIENT,
    "invalid signature": "invalid_exact_evm_payload_signature",
}
_NOT_SENT: Final = "unexpected_settle_error"
_FAILED_SIMULATION: Final = "invalid_exact_evm_transaction_simulation_failed"


@dataclass(kw_only=True, eq=False, repr=False)
class ExactScheme:
    """Handles x402 `exact` payments to this gateway's clusters. Also settles for other servers.

    `domain` is the stablecoin's EIP-712 domain. `gateway` is the account that settles payments.
    `pay_to` maps each cluster to its payment address (`X402Settler.pay_to`).
    """

    client: ChainClient
    stablecoin: Stablecoin
    settler: X402Settler
    payments: InferencePayments
    domain: Eip712Domain
    gateway: Address
    pay_to: dict[ClusterId, Address]
    store: ExactPaymentStore
    reservations: PaymentReservations
    batch_settler: BatchSettler
    external_settlements: ExternalSettlements
    clock: Clock
    refused_payers: RefusedPayers
    settle_ahead_seconds: float = SETTLE_SECONDS

    def __post_init__(self) -> None:
        self._contract_accounts = ContractAccounts(self.client)
        self._cluster_of = {address: cluster_id for cluster_id, address in self.pay_to.items()}

    @property
    def network(self) -> str:
        return network_of(self.domain.chain_id)

    def offer(self, cluster_id: ClusterId, max_usd6: int) -> Offer:
        """Build an x402 offer to pay `max_usd6` to the cluster."""
        return Offer(
            scheme=EXACT_SCHEME,
            network=self.network,
            amount=max_usd6,
            asset=self.domain.verifying_contract,
            pay_to=self.pay_to[cluster_id],
            max_timeout_seconds=TIMEOUT_SECONDS,
            extra={"name": self.domain.name, "version": self.domain.version},
        )

    # -- verifying --------------------------------------------------------------------------------

    async def verify(self, payment: Payment, offer: Offer) -> ExactPayment:
        """Check that a payment matches the offer and could be settled now.

        Raises:
            PaymentRefused, PayerRefused: With x402's reason.
            Unavailable: The node cannot be reached.
        """
        signed = self._parse(payment, offer)
        await self._require_valid(signed)
        self.refused_payers.require_served(signed.authorization.payer)
        return signed

    def _parse(self, payment: Payment, offer: Offer) -> ExactPayment:
        """Decode the authorisation, and check its terms, amount and recipient."""
        self._require_terms(payment.accepted, offer)
        try:
            signed = ExactPayment.from_payload(payment.payload)
            signed.packed()
        except InvalidInput as error:
            raise PaymentRefused("invalid_payload", error.message, value=error.value) from None
        self._require_amount(signed.authorization, offer)
        return signed

    async def _require_valid(self, signed: ExactPayment) -> None:
        self._require_validity_period(signed.authorization)
        await self._require_creditable(signed.authorization)
        await self._require_signature(signed)
        await self._require_settleable(signed)
        await self._require_affordable_gas()

    async def _require_affordable_gas(self) -> None:
        """Reject payments while the base fee is above the gateway's cap, as settling would
        stall."""
        fee = (await self.client.block()).base_fee
        limit = self.batch_settler.sender.max_fee_per_gas
        if fee > limit:
            raise PaymentRefused(
                _NOT_SENT,
                "the gas price is above this gateway's limit, so it takes no x402 payments for"
                " now: try again later, or pay by API key or voucher",
                value=fee,
                limit=limit,
            )

    def _require_terms(self, accepted: Offer, offer: Offer) -> None:
        for reason_code, got, wanted in (
            ("unsupported_scheme", offer.scheme, EXACT_SCHEME),
            ("network_mismatch", offer.network, self.network),
            ("unsupported_asset", offer.asset, self.domain.verifying_contract),
            ("unsupported_scheme", accepted.scheme, offer.scheme),
            ("network_mismatch", accepted.network, offer.network),
        ):
            if got != wanted:
                raise PaymentRefused(
                    reason_code,
                    f"the payment uses {got}, which is not supported here; use {wanted}",
                    value=got,
                    limit=wanted,
                )
        for field, value in (("name", self.domain.name), ("version", self.domain.version)):
            actual = offer.extra.get(field)
            if actual is None:
                raise PaymentRefused(
                    "missing_eip712_domain",
                    f"the payment offer's `extra` object lacks `{field}`: set it to {value!r},"
                    f" the stablecoin's EIP-712 {field}",
                    value=field,
                )
            if actual != value:
                reason = f"invalid_exact_evm_token_{field}_mismatch"
                raise PaymentRefused(
                    reason,
                    f"the payment offer's `extra.{field}` must be {value}, the stablecoin's"
                    f" EIP-712 {field}",
                    value=actual,
                    limit=value,
                )
        if not offer.is_accepted_by(accepted):
            raise PaymentRefused(
                "invalid_payment_requirements",
                "the accepted terms differ from the offer: copy the offer unchanged into the"
                " payment's `accepted` field",
            )

    def _require_amount(self, authorization: Authorization, offer: Offer) -> None:
        prefix = "invalid_exact_evm_payload"
        if authorization.to != offer.pay_to:
            raise PaymentRefused(
                f"{prefix}_recipient_mismatch",
                f"the payment goes to {authorization.to}, but must go to {offer.pay_to}",
                value=authorization.to,
                limit=offer.pay_to,
            )
        if authorization.value != offer.amount or authorization.value == 0:
            raise PaymentRefused(
                f"{prefix}_authorization_value_mismatch",
                f"the payment is {price(authorization.value)}, but must equal the offer's"
                f" {price(offer.amount)} and be above zero",
                value=authorization.value,
                limit=offer.amount,
            )

    def _require_validity_period(self, authorization: Authorization) -> None:
        prefix = "invalid_exact_evm_payload"
        now = self.clock.now()
        if authorization.valid_before < now + MIN_VALID_SECONDS:
            raise PaymentRefused(
                f"{prefix}_authorization_valid_before",
                "the payment has expired or expires too soon: sign a new one with a later"
                " validBefore",
                value=authorization.valid_before,
                limit=now + MIN_VALID_SECONDS,
            )
        if authorization.valid_before > now + MAX_VALID_SECONDS:
            raise PaymentRefused(
                f"{prefix}_authorization_valid_before",
                f"the payment is valid for more than {MAX_VALID_SECONDS} s: sign a new one with"
                f" an earlier validBefore",
                value=authorization.valid_before,
                limit=now + MAX_VALID_SECONDS,
            )
        if authorization.valid_after >= now:
            raise PaymentRefused(
                f"{prefix}_authorization_valid_after",
                "the payment is not valid yet: wait until its validAfter time has passed",
                value=authorization.valid_after,
                limit=now,
            )

    async def _require_creditable(self, authorization: Authorization) -> None:
        """Reject a payment to a cluster while deposits are paused. The unused part of a payment is
        returned as a deposit, which would fail."""
        paused_until = await self.payments.inflow_paused_until()
        if self.clock.now() < paused_until and authorization.to in self._cluster_of:
            raise PaymentRefused(
                "invalid_transaction_state",
                f"deposits are paused until {utc(paused_until)}, so the unused part of an"
                f" x402 payment could not be refunded; pay by voucher instead",
                value=self.clock.now(),
                limit=paused_until,
            )

    async def _require_signature(self, signed: ExactPayment) -> None:
        """Check the payer's signature. If the payer is a contract account, the check is left to the
        stablecoin."""
        payer = signed.authorization.payer
        if not self._has_valid_signature(signed) and not await self.client.code_at(payer):
            if signed.may_be_undeployed:
                raise PaymentRefused(
                    "invalid_exact_evm_payload_undeployed_smart_wallet",
                    f"the smart wallet {payer} is not deployed yet, so the stablecoin cannot check"
                    " its signature: send any transaction from it first",
                    value=payer,
                )
            raise PaymentRefused(
                "invalid_exact_evm_payload_signature",
                f"the payment was not signed by its payer, {payer}",
                value=payer,
            )

    def _has_valid_signature(self, signed: ExactPayment) -> bool:
        digest = signed.authorization.message(self.domain).digest
        try:
            return recover(digest, signed.signature) == signed.authorization.payer
        except BadSignature:
            # Signatures of contract accounts have another format.
            return False

    async def _require_settleable(self, signed: ExactPayment) -> None:
        """Simulate the settlement with the gas limit that the real transaction would have."""
        authorization = signed.authorization
        packed = signed.packed()
        cluster_id = self._cluster_of.get(authorization.to)
        if cluster_id is not None:
            settled_usd6 = await self._would_settle(cluster_id, packed)
            if settled_usd6 == authorization.value:
                return
        # Simulate a plain transfer. For a payment to a cluster, this shows why settling failed.
        calldata = self.stablecoin.encode_transfer_with_authorization(signed)
        try:
            await self.client.call(self.stablecoin.address, calldata, sender=self.gateway)
        except ContractReverted as refusal:
            if _reason_of(refusal) == INSUFFICIENT:
                balance = await self.stablecoin.balance_of(authorization.payer)
                raise wallet_too_low(authorization.value, balance) from None
            explained = await with_delegation(self.client, authorization.payer, refusal)
            raise PaymentRefused(_reason_of(refusal), explained.message) from None
        if cluster_id is not None:
            raise PaymentRefused(
                _FAILED_SIMULATION,
                "settling this payment would exceed the gateway's gas limit for one payment",
            )

    async def _would_settle(self, cluster_id: ClusterId, packed: bytes) -> int:
        try:
            return await self.settler.would_settle(cluster_id, packed, sender=self.gateway)
        except ContractReverted:
            # The caller then asks the stablecoin for the reason.
            return 0

    async def signer_of(self, payment: Payment) -> Address | None:
        """Return the payer if it signed the payment, which may be settled already. Raises
        PaymentRefused for a malformed payment, or Unavailable."""
        try:
            signed = ExactPayment.from_payload(payment.payload)
        except InvalidInput as error:
            raise PaymentRefused("invalid_payload", error.message, value=error.value) from None
        payer = signed.authorization.payer
        if self._has_valid_signature(signed):
            return payer
        digest = signed.authorization.message(self.domain).digest
        has_signed = await self._contract_accounts.has_signed(payer, digest, signed.signature)
        return payer if has_signed else None

    # -- accepting --------------------------------------------------------------------------------

    async def accept(
        self, payment: Payment, offer: Offer, request_digest: bytes | None = None
    ) -> AcceptedPayment:
        """Verify a payment, and reserve it for one request until `release`. A payment that somebody
        else has settled is accepted too. Raises PaymentRefused if the payment was used before, or
        if the payer's balance does not cover all of the payer's unsettled payments."""
        signed = self._parse(payment, offer)
        from_block = (await self.client.block()).number
        paid_in: Digest | None = None
        try:
            await self._require_valid(signed)
        except PaymentRefused:
            # Only an ordinary account's signature can be checked here. A contract account's
            # signature is checked by the stablecoin, which fails once the nonce is used.
            if self._has_valid_signature(signed):
                paid_in = await self.external_settlements.paid_in(signed.authorization)
            if paid_in is None:
                raise
        self.refused_payers.require_served(signed.authorization.payer)
        return await self._reserve(signed, from_block, paid_in, request_digest)

    async def _reserve(
        self,
        signed: ExactPayment,
        from_block: int,
        paid_in: Digest | None = None,
        request_digest: bytes | None = None,
    ) -> AcceptedPayment:
        payer = signed.authorization.payer
        now_ms = self.clock.now_ms()
        cluster_id = self._cluster_of.get(signed.authorization.to)
        accepted = AcceptedPayment(
            payment=signed,
            cluster_id=cluster_id,
            from_block=from_block,
            taken_at_ms=now_ms,
            request_digest=request_digest,
        )
        if paid_in is None:
            await self._require_reliable(payer, now_ms)
        else:
            accepted = replace(accepted, state=PaymentState.EXTERNAL, tx_hash=paid_in)
        # Read the balance last, so that the payments in `paid` are already deducted from it.
        paid = self.batch_settler.paid()
        balance = await self.stablecoin.balance_of(payer)
        await self.reservations.reserve(accepted, balance, paid)
        return accepted

    async def _require_reliable(self, payer: Address, now_ms: int) -> None:
        """Reject a payer if one of its payments recently failed on chain. Simulating is not enough,
        because a contract account can pass the simulation and then make the settlement fail."""
        for failed in await self.store.failed(payer, now_ms - REJECT_MS):
            if failed.reason in (NOT_MOVED, CANCELLED):
                again_at = (failed.taken_at_ms + REJECT_MS) // 1_000 + 1
                raise PaymentRefused(
                    "invalid_transaction_state",
                    f"an earlier payment from {payer} failed on chain, so its x402 payments are"
                    f" rejected until {utc(again_at)}: wait, or pay by API key or voucher",
                    value=now_ms // 1_000,
                    limit=again_at,
                )

    def release(self, authorization: Authorization, *, has_output: bool) -> None:
        """Release a payment's reservation. `has_output` says whether any of the answer was sent."""
        self.reservations.release(authorization, has_output=has_output)
        self.batch_settler.wake()

    # -- settling ---------------------------------------------------------------------------------

    async def settle(
        self,
        authorization: Authorization,
        used_usd6: int,
        receipt_hash: Digest,
        seconds: float = SETTLE_SECONDS,
    ) -> AcceptedPayment:
        """Settle a payment. The cluster earns `used_usd6`, and the payer is credited the rest.

        Waits up to `seconds` for the payment to be mined or to fail, and returns its state. The
        settlement is stored first, and continues after a timeout. Raises OutOfRange if `used_usd6`
        exceeds the payment.
        """
        if not 0 <= used_usd6 <= authorization.value:
            raise OutOfRange(
                "the charged part of the x402 payment (usedUsd6)", used_usd6, 0, authorization.value
            )
        await self.store.schedule(
            auth=authorization,
            kind=SettlementKind.SETTLE,
            used_usd6=used_usd6,
            receipt_hash=receipt_hash,
        )
        return await self.batch_settler.outcome(authorization, seconds)

    async def settle_ahead(
        self,
        authorization: Authorization,
        *,
        model_id: Digest = NO_MODEL,
    ) -> AcceptedPayment:
        """Settle a payment before its usage is known.

        Call `release` within a day. After that, anybody can forward the whole payment to the
        cluster. `model_id` is the registered model that will be used, if any.
        """
        await self.store.schedule(authorization, SettlementKind.AHEAD, model_id=model_id)
        return await self.batch_settler.outcome(authorization, self.settle_ahead_seconds)

    async def facilitate(
        self, payment: Payment, offer: Offer, seconds: float = SETTLE_SECONDS
    ) -> AcceptedPayment:
        """Settle a payment in full, on behalf of another server. Calling this again is harmless.
        Such a payment has no receipt, so the authorisation's digest is stored as the receipt's
        hash. Raises PaymentRefused."""
        known = await self._known(payment)
        if known is not None:
            # Either this call is a repeat, or the payment pays for a request at this gateway.
            self._require_terms(payment.accepted, offer)
            if (known.authorization.to, known.authorization.value) != (offer.pay_to, offer.amount):
                raise PaymentRefused(
                    "invalid_payment_requirements",
                    "the settled payment differs from the offer in its recipient or amount",
                )
            return await self.batch_settler.outcome(known.authorization, seconds)
        # Externally settled payments are not accepted here: the payee knows of them, and may have
        # served them already.
        from_block = (await self.client.block()).number
        known = await self._reserve(await self.verify(payment, offer), from_block)
        authorization = known.authorization
        kind = SettlementKind.PLAIN if known.cluster_id is None else SettlementKind.SETTLE
        try:
            await self.store.schedule(
                auth=authorization,
                kind=kind,
                used_usd6=authorization.value,
                receipt_hash=authorization.message(self.domain).digest,
                is_facilitated=True,
            )
        finally:
            self.release(authorization, has_output=False)
        return await self.batch_settler.outcome(authorization, seconds)

    def response_for(self, known: AcceptedPayment) -> PaymentResponse:
        """Build the x402 response that tells the payer whether the payment has settled."""
        amount = None
        reason = None
        if known.state.is_paid:
            amount = known.authorization.value
        elif known.state is PaymentState.FAILED:
            reason = known.reason
        elif known.tx_hash is None:
            reason = _NOT_SENT
        else:
            reason = PENDING
        transaction = "" if known.tx_hash is None else to_hex(known.tx_hash)
        return PaymentResponse(
            success=known.state.is_paid,
            network=self.network,
            transaction=transaction,
            payer=known.authorization.payer,
            amount=amount,
            error_reason=reason,
        )

    async def response(self, known: AcceptedPayment) -> PaymentResponse:
        """Build the payer's response, with the hash of the pending transaction if one was sent."""
        tx_hash = await self.batch_settler.transaction_of(known)
        return self.response_for(replace(known, tx_hash=tx_hash))

    def add_cluster(self, cluster_id: ClusterId, pay_to: Address) -> None:
        """Start accepting payments for a cluster at the address `pay_to`."""
        self.pay_to[cluster_id] = pay_to
        self._cluster_of[pay_to] = cluster_id

    def cluster_of(self, pay_to: Address) -> ClusterId | None:
        """The cluster that is paid at this address, if it is one of this gateway's."""
        return self._cluster_of.get(pay_to)

    async def _known(self, payment: Payment) -> AcceptedPayment | None:
        """Find a stored payment. Raises PaymentRefused if another payment has its nonce."""
        try:
            signed = ExactPayment.from_payload(payment.payload)
        except InvalidInput as error:
            raise PaymentRefused("invalid_payload", error.message) from None
        authorization = signed.authorization
        known = await self.store.find(authorization.payer, authorization.nonce)
        if known is not None and known.payment != signed:
            raise PaymentRefused(
                "invalid_exact_evm_nonce_already_used",
                "another payment has used this nonce: sign this payment with a new nonce",
            )
        return known


def _reason_of(refusal: ContractReverted) -> str:
    actual = str(refusal.arguments.get("reason", ""))
    for text, reason in _REASONS.items():
        if text in actual:
            return reason
    return _FAILED_SIMULATION
