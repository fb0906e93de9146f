"""Forwards stuck payments for people: `rackstream run sweep` and the console's verb.

`rackstream.audit.stuck_payments` finds those of clusters. The platform's fees owed to the treasury
are paid here too (`InferencePayments.payTreasury`). Each payment is forwarded in its own
transaction, so that a failure does not affect the others.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from ape import chain
from ape.api import AccountAPI
from ape.exceptions import ApeException

from rackstream.audit.stuck_payments import StuckPayment, StuckPaymentFinder
from rackstream.chain.abi import decode_revert
from rackstream.chain.client import ChainClient
from rackstream.deployment.network import query_chain
from rackstream.deployment.record import Record
from rackstream.deployment.system import System
from rackstream.domain.signing.codec import to_hex
from rackstream.errors import ContractReverted
from rackstream.formatting import exact_dollars, utc
from rackstream.kit.cli.failures import describe_error
from rackstream.operations.clusters import require_cluster
from rackstream.operations.events import in_transaction
from rackstream.types import Address, ClusterId


@dataclass(frozen=True)
class Sweep:
    """A payment to forward, in 10⁻⁶ dollars.

    Attributes:
        place: Where it is stuck, for people.
        call: The contract method that forwards it, with its arguments.
        obstacle: Why it cannot be forwarded yet, for people; None if it can.
    """

    amount_usd6: int
    place: str
    call: tuple[Any, tuple[Any, ...]]
    obstacle: str | None = None

    def __str__(self) -> str:
        text = f"{exact_dollars(self.amount_usd6)} {self.place}"
        return text if self.obstacle is None else f"{text}: {self.obstacle}"


@dataclass(frozen=True)
class Outcome:
    """The result for one stuck payment, for people."""

    text: str
    has_failed: bool = False


def find(
    record: Record, cluster_id: int, gateways: Sequence[str] = (), least_usd6: int = 1
) -> list[Sweep]:
    """A cluster's stuck payments of at least `least_usd6`. Raises UnknownCluster."""
    system = record.system()
    require_cluster(system, cluster_id)
    now = int(chain.pending_timestamp)
    named = [Address(gateway) for gateway in gateways]

    async def query(client: ChainClient) -> list[tuple[StuckPayment, str | None]]:
        finder = StuckPaymentFinder(client, record.deployment)
        await finder.follow((await client.block()).number)
        found = await finder.find(ClusterId(cluster_id), named)
        return [
            (one, await _obstacle(client, record, one, now))
            for one in found
            if one.amount_usd6 >= least_usd6
        ]

    contracts = {"X402Settler": system.settler, "InferencePayments": system.payments}
    return [
        Sweep(
            one.amount_usd6,
            one.place,
            (getattr(contracts[one.contract], one.function), one.arguments),
            obstacle,
        )
        for one, obstacle in query_chain(record.chain_id, query, origin=record.deployment.origin)
    ]


async def _obstacle(client: ChainClient, record: Record, one: StuckPayment, now: int) -> str | None:
    if one.open_at > now:
        return f"its gateway can report it until {utc(one.open_at)}"
    if one.function != "forward":
        return None
    try:
        # The pending block's time: on a quiet chain the newest block can be old.
        await client.call(record.deployment.address_of(one.contract), one.calldata, block="pending")
    except ContractReverted as refusal:
        return f"still refused, {refusal}"
    return None


def find_fees(system: System) -> list[Sweep]:
    """The platform's fees owed to the treasury."""
    owed = int(system.payments.treasuryOwedUsd6())
    place = f"platform fees for the treasury {system.payments.TREASURY()}"
    return [Sweep(owed, place, (system.payments.payTreasury, ()))] if owed else []


def forward(record: Record, found: Iterable[Sweep], sender: AccountAPI) -> Iterator[Outcome]:
    """Forward the payments that have no obstacle, one after the other; failures do not stop it."""
    for one in found:
        if one.obstacle is not None:
            yield Outcome(str(one))
            continue
        method, arguments = one.call
        try:
            receipt = method(*arguments, sender=sender)
        except ApeException as error:
            yield Outcome(f"{one}: not forwarded, {describe_error(error)}", has_failed=True)
            continue
        yield Outcome(f"{one}: {'; '.join(_recipients(record, str(receipt.txn_hash)))}")


# -- results ---------------------------------------------------------------------------------------


def _recipients(record: Record, tx_hash: str) -> Iterator[str]:
    """Where a transaction's money went, according to the contracts' events."""
    system = record.system()
    for event in in_transaction("Waterfall", str(system.waterfall.address), tx_hash):
        if event.name == "IncomeReceived":
            received = exact_dollars(event.fields["amountUsd6"])
            yield f"{received} received as income of cluster {event.fields['clusterId']}"
    for event in in_transaction("InferencePayments", str(system.payments.address), tx_hash):
        fields = event.fields
        if event.name == "IncomeDeferred":
            reason = decode_revert(fields["reason"]).name
            yield (
                f"{exact_dollars(fields['amountUsd6'])} refused by the waterfall ({reason}) and"
                f" still owed to cluster {fields['clusterId']}, receipts root"
                f" {to_hex(fields['receiptsRoot'])}"
            )
        elif event.name == "RoyaltyAllocated":
            yield f"{exact_dollars(fields['amountUsd6'])} royalty owed to {fields['to']}"
        elif event.name == "IncomeAllocated" and fields["feeUsd6"]:
            yield f"{exact_dollars(fields['feeUsd6'])} fee owed to the treasury"
        elif event.name == "TreasuryPaid":
            yield f"{exact_dollars(fields['amountUsd6'])} paid"
