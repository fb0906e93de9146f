"""Wraps the contracts that take payments for inference."""

from collections.abc import Iterable, Sequence

from rackstream.chain.contracts.base import At, Contract, DecodedEvent
from rackstream.chain.views import (
    Channel,
    Log,
    PayerAccount,
)
from rackstream.domain.payments.refunds import VALID_BEFORE, RefundAuthorization
from rackstream.domain.payments.voucher_batches import (
    CollectedPart,
    PackedVoucher,
    breakdown_of,
    unpack_vouchers,
)
from rackstream.domain.payments.vouchers import Lock, payments_domain
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import to_address
from rackstream.domain.types import Address, ClusterId, Digest


class ModelRegistry(Contract):
    """Reads the owners and weight hashes of registered models. See IModelRegistry.sol."""

    ABI = "ModelRegistry"

    async def owner_of(self, model_id: bytes, *, block: At = "latest") -> Address:
        """Return a model's owner. Raises ContractReverted if the model is not registered."""
        owner, _ = await self.owner_and_weights(model_id, block=block)
        return owner

    async def owner_and_weights(
        self, model_id: bytes, *, block: At = "latest"
    ) -> tuple[Address, Digest]:
        """Return a model's owner and the hash of its weights (zero if none is registered). Raises
        ContractReverted for an unknown model."""
        owner, *_, weights_hash = await self.read("model", model_id, block=block)
        return Address(owner), Digest(weights_hash)


class InferencePayments(Contract):
    """Reads customers' prepaid balances, and collects vouchers. See IInferencePayments.sol."""

    ABI = "InferencePayments"

    async def account(self, payer: Address, *, block: At = "latest") -> PayerAccount:
        return PayerAccount(*await self.read("account", payer, block=block))

    async def channel(
        self, payer: Address, key: Address, gateway: Address, *, block: At = "latest"
    ) -> Channel:
        return Channel(*await self.read("channel", payer, key, gateway, block=block))

    async def collectable_usd6(
        self, payer: Address, key: Address, gateway: Address, *, block: At = "latest"
    ) -> int:
        """Return how much more the gateway can collect from this payment channel now."""
        return int(await self.read("collectableUsd6", payer, key, gateway, block=block))

    async def inflow_paused_until(self, *, block: At = "latest") -> int:
        """The Unix time at which the pause of deposits ends. A past time means no pause."""
        return int(await self.read("inflowPausedUntil", block=block))

    async def royalty_owed_usd6(self, pay_to: Address, *, block: At = "latest") -> int:
        return int(await self.read("royaltyOwedUsd6", pay_to, block=block))

    def encode_collect(self, vouchers: bytes, works: Sequence[Work], root: bytes) -> bytes:
        return self.encode("collect", vouchers, list(works), root)

    def encode_refund(self, refund: RefundAuthorization, signature: bytes) -> bytes:
        return self.encode(
            "refundWithAuthorization",
            refund.gateway,
            refund.payer,
            refund.amount_usd6,
            0,
            VALID_BEFORE,
            refund.receipt_hash,
            signature,
        )

    def encode_lock(self, lock: Lock) -> bytes:
        return self.encode(
            "lock", lock.payer, lock.key, lock.cover_usd6, lock.until, lock.signature
        )

    async def collect_call(
        self, tx_hash: bytes, block: int, gateway: Address
    ) -> tuple[Sequence[PackedVoucher], list[Work]] | None:
        """Decode a `collect` transaction into its vouchers and the (cluster, model) pairs paid.
        Return None for any other transaction. Raises InvalidInput or UndecodableAnswer."""
        calldata = await self.client.calldata(tx_hash, block, self.address)
        if not calldata:
            return None
        arguments = self.abi.functions["collect"].decode_arguments(calldata)
        if not arguments:
            return None
        vouchers, works, _ = arguments
        domain = payments_domain(self.client.chain_id, self.address)
        return unpack_vouchers(vouchers, domain, gateway), [Work(*work) for work in works]

    async def collected_parts(
        self, collected: DecodedEvent, events: Iterable[DecodedEvent]
    ) -> list[CollectedPart] | None:
        """Split a VouchersCollected event by voucher, cluster and model. `events` are all events of
        the same transaction. See `collect_call` for the errors and for when the result is None."""
        log = collected.log
        call = await self.collect_call(log.tx_hash, log.block_number, collected.fields["gateway"])
        short = {
            (event.fields["payer"], event.fields["key"]): event.fields["shortUsd6"]
            for event in events
            if event.name == "VoucherShort"
        }
        if call is None:
            return None
        vouchers, works = call
        return breakdown_of(vouchers, works, collected.fields["entries"], short)

    def payers_in(self, events: Iterable[DecodedEvent]) -> set[Address]:
        """Return the payers whose balance or channels were changed by these events."""
        payers: set[Address] = set()
        for event in events:
            if event.name in ("VouchersCollected", "Credited"):
                # The upper 160 bits of an entry are the payer's address.
                payers.update(
                    to_address((entry >> 96).to_bytes(20)) for entry in event.fields["entries"]
                )
            elif "payer" in event.fields:
                payers.add(event.fields["payer"])
        return payers


class X402Settler(Contract):
    """Settles batches of x402 payments. See IX402Settler.sol."""

    ABI = "X402Settler"

    async def pay_to(self, cluster_id: int, gateway: Address, *, block: At = "latest") -> Address:
        """Return the address that receives a cluster's payments through this gateway."""
        return Address(await self.read("payTo", cluster_id, gateway, block=block))

    async def pending_usd6(self, batch_id: bytes, *, block: At = "latest") -> int:
        """Return the amount that a batch settled in advance, while its usage is unreported."""
        amount, _ = await self.read("pending", batch_id, block=block)
        return int(amount)

    def encode_settle(
        self, work: Work, payments: bytes, credits: Sequence[int], root: bytes
    ) -> bytes:
        return self.encode("settle", work, payments, list(credits), root)

    def encode_settle_ahead(self, work: Work, payments: bytes) -> bytes:
        return self.encode("settleAhead", work, payments)

    async def would_settle(self, cluster_id: ClusterId, payment: bytes, *, sender: Address) -> int:
        """Simulate settling a payment now, and return the amount that it would transfer."""
        data = self.encode_settle_ahead(Work(cluster_id), payment)
        answer = await self.client.call(self.address, data, sender=sender)
        _, settled = self.abi.functions["settleAhead"].decode(answer)
        return int(settled)

    def encode_allocate(
        self, work: Work, entries: Sequence[int], credits: Sequence[int], root: bytes
    ) -> bytes:
        return self.encode("allocate", work, list(entries), list(credits), root)

    def credits_in(self, calldata: bytes) -> Sequence[int] | None:
        """Decode the `credits` argument of `settle` or `allocate`; None for other calls."""
        for name in ("settle", "allocate"):
            arguments = self.abi.functions[name].decode_arguments(calldata)
            if arguments:
                *_, credits, _ = arguments
                return tuple(credits)
        return None

    def settled_in(self, logs: Sequence[Log], gateway: Address) -> tuple[int, ...]:
        """Find the gateway's settled batch in a transaction's logs, and return its entries; empty
        if there is none. A call settles at most one batch."""
        for event in self.decode_logs(logs):
            if event.name in ("Settled", "SettledAhead") and event.fields["gateway"] == gateway:
                return tuple(event.fields["entries"])
        return ()
