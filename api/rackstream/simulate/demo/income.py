"""Reads the income from inference and leases from the contracts."""

from collections.abc import Sequence
from dataclasses import dataclass

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import (
    Contract,
    DecodedEvent,
    InferencePayments,
    Stablecoin,
    Waterfall,
    X402Settler,
)
from rackstream.chain.views import IncomeKind, TransactionReceipt
from rackstream.domain.payments.x402_batches import ExactBatch
from rackstream.domain.types import Digest
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import LocalCluster


@dataclass(frozen=True)
class Collection:
    """A batch of vouchers that the gateway has collected. `root` is its receipts' Merkle root."""

    root: Digest
    amount_usd6: int
    gas: int


@dataclass(frozen=True)
class Settlement:
    """A batch of x402 payments, in 10⁻⁶ dollars.

    Attributes:
        root: Root of the receipts with the usage; None until it is reported.
        paid_usd6: Taken from the payers' wallets.
        credited_usd6: The unused part, credited to the payers' balances.
        gas: Gas of the settlement and the usage report together.
    """

    root: Digest | None
    paid_usd6: int
    credited_usd6: int
    gas: int

    @property
    def amount_usd6(self) -> int:
        """The amount paid, minus the unused part that was credited back."""
        return self.paid_usd6 - self.credited_usd6


@dataclass(frozen=True)
class Income:
    """The final amounts in the contracts, in 10⁻⁶ dollars.

    Attributes:
        leases_usd6, inference_usd6: Received by the waterfall, by kind. Wholesale invoices, which
            the operator pays in, are left out.
        fee_usd6: The platform's fees.
        royalty_usd6: Royalties owed to the model's owner.
        collected_usd6: Collected from the channels of the customers' session keys.
        balances_usd6: The customers' remaining balances for inference.
        held_usd6: Stablecoin balance of InferencePayments.
        pending_usd6: Stablecoin balance of X402Settler and of the cluster's x402 address.
    """

    leases_usd6: int
    inference_usd6: int
    fee_usd6: int
    royalty_usd6: int
    collected_usd6: int
    balances_usd6: int
    held_usd6: int
    pending_usd6: int
    collections: tuple[Collection, ...]
    settlements: tuple[Settlement, ...]

    @property
    def batches(self) -> Sequence[Collection | Settlement]:
        return (*self.collections, *self.settlements)

    @property
    def transferred_usd6(self) -> int:
        """Total of the x402 payments."""
        return sum(batch.paid_usd6 for batch in self.settlements)

    @property
    def used_usd6(self) -> int:
        return sum(batch.amount_usd6 for batch in self.settlements)


async def income_of(
    client: ChainClient, opened: LocalCluster, *, from_block: int, block: int
) -> Income:
    """Read the income totals at `block`. Raises Unavailable or ChainError."""
    payments = InferencePayments(client, opened.payments)
    waterfall = Waterfall(client, opened.waterfall)
    cluster = [opened.cluster_id.to_bytes(32, "big")]
    received = await waterfall.events(
        ["IncomeReceived"], from_block=from_block, to_block=block, first_indexed=cluster
    )
    allocated = await payments.events(
        ["IncomeAllocated"], from_block=from_block, to_block=block, first_indexed=cluster
    )
    collected = await payments.events(["VouchersCollected"], from_block=from_block, to_block=block)
    collections = []
    for event in collected:
        root = Digest(event.fields["receiptsRoot"])
        amount = event.fields["collectedUsd6"]
        collections.append(Collection(root, amount, (await _mined(payments, event)).gas_used))
    sessions = dev_accounts.session_keys(len(dev_accounts.DEPOSITORS))
    channels = [
        await payments.channel(
            payer.address, key.address, dev_accounts.GATEWAY.address, block=block
        )
        for payer, key in zip(dev_accounts.DEPOSITORS, sessions, strict=True)
    ]
    balances = [
        await payments.account(payer.address, block=block) for payer in dev_accounts.CUSTOMERS
    ]

    stablecoin = Stablecoin(client, opened.stablecoin)
    settler = X402Settler(client, opened.settler)
    pay_to = await settler.pay_to(opened.cluster_id, dev_accounts.GATEWAY.address, block=block)
    holding = {
        place: await stablecoin.balance_of(place, block=block)
        for place in (opened.payments, opened.settler, pay_to)
    }

    operator = dev_accounts.operator().address
    paid = [event.fields for event in received if event.fields["payer"] != operator]

    def of(kind: IncomeKind) -> int:
        return sum(payment["amountUsd6"] for payment in paid if payment["kind"] == kind)

    return Income(
        leases_usd6=of(IncomeKind.LEASE),
        inference_usd6=of(IncomeKind.INFERENCE),
        fee_usd6=sum(event.fields["feeUsd6"] for event in allocated),
        royalty_usd6=await payments.royalty_owed_usd6(
            dev_accounts.MODEL_OWNER.address, block=block
        ),
        collected_usd6=sum(channel.collected_usd6 for channel in channels),
        balances_usd6=sum(account.balance_usd6 for account in balances),
        held_usd6=holding[opened.payments],
        pending_usd6=holding[opened.settler] + holding[pay_to],
        collections=tuple(collections),
        settlements=await _settlements(settler, payments, from_block=from_block, block=block),
    )


async def _settlements(
    settler: X402Settler, payments: InferencePayments, *, from_block: int, block: int
) -> tuple[Settlement, ...]:
    """Read the x402 batches, matching each settlement with its later usage report, if any."""
    events = await settler.events(
        ["SettledAhead", "Allocated"], from_block=from_block, to_block=block
    )
    said = {event.fields["batchId"]: event for event in events if event.name == "Allocated"}
    settlements = []
    for ahead in events:
        if ahead.name != "SettledAhead":
            continue
        paid = ahead.fields["settledUsd6"]
        gas = (await _mined(settler, ahead)).gas_used
        root = None
        used = paid
        if ahead.fields["batchId"] in said:
            allocated = said[ahead.fields["batchId"]]
            mined = await _mined(settler, allocated)
            credits = [log for log in payments.decode_logs(mined.logs) if log.name == "Credited"]
            words = credits[0].fields["entries"] if credits else []
            used = sum(ExactBatch.of(ahead.fields["entries"]).income_by_payer(words).values())
            gas = gas + mined.gas_used
            root = Digest(allocated.fields["receiptsRoot"])
        settlements.append(Settlement(root, paid, paid - used, gas))
    return tuple(settlements)


async def _mined(contract: Contract, event: DecodedEvent) -> TransactionReceipt:
    mined = await contract.client.receipt(event.log.tx_hash)
    assert mined is not None, "a transaction whose event is on chain"
    return mined
