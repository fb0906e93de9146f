"""Reads and tabulates the inference income that gateways have paid to a cluster."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from rackstream.chain.contracts import DecodedEvent, InferencePayments
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import price
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Address
from rackstream.kit.cli.tables import Table, numbers, table_of


@dataclass(frozen=True, slots=True)
class Allocation:
    """One payment from a gateway to a cluster. `income_usd6` excludes the fee and royalties."""

    at: int
    gateway: Address
    income_usd6: int
    fee_usd6: int
    royalty_usd6: int
    receipts_root: str
    transaction: str


async def read_allocations(platform: Platform, cluster_id: int, limit: int) -> list[Allocation]:
    """Read a cluster's last `limit` inference payments, newest first. Raises UnknownCluster."""
    await platform.cluster(cluster_id)
    payments = platform.get(InferencePayments)
    events = payments.newest_first(
        ["IncomeAllocated"], from_block=platform.block_of(payments.ABI), first_indexed=cluster_id
    )
    found: list[Allocation] = []
    while len(found) < limit and (event := await anext(events, None)):
        fields = event.fields
        fee = fields["feeUsd6"]
        royalty = await _royalty_of(payments, event)
        found.append(
            Allocation(
                at=(await platform.client.block(event.log.block_number)).time,
                gateway=fields["gateway"],
                income_usd6=fields["amountUsd6"] - fee - royalty,
                fee_usd6=fee,
                royalty_usd6=royalty,
                receipts_root=to_hex(fields["receiptsRoot"]),
                transaction=to_hex(event.log.tx_hash),
            )
        )
    return found


async def _royalty_of(payments: InferencePayments, allocated: DecodedEvent) -> int:
    """Sum the model royalties of the payment that the event `allocated` records. Its
    RoyaltyAllocated events come directly before that event, in the same transaction."""
    royalty = 0
    for event in payments.decode_logs((await payments.client.receipt_of(allocated.log)).logs):
        if event.position >= allocated.position:
            break
        if event.fields.get("clusterId") != allocated.fields["clusterId"]:
            continue
        # Any other event of the cluster marks the end of the previous allocation.
        royalty = royalty + event.fields["amountUsd6"] if event.name == "RoyaltyAllocated" else 0
    return royalty


def allocations_table(cluster_id: int, allocations: Sequence[Allocation]) -> Table:
    title = f"Last {len(allocations)} payments for inference to cluster {cluster_id}"
    table = table_of(title, "time (UTC)", "transaction", "gateway", "receipts root")
    numbers(table, "income", "royalties", "platform's fee")
    table.optional = ("gateway", "receipts root")
    for row in allocations:
        table.add_row(
            f"{datetime.fromtimestamp(row.at, UTC):%Y-%m-%d %H:%M:%S}",
            row.transaction,
            row.gateway,
            row.receipts_root,
            *map(price, (row.income_usd6, row.royalty_usd6, row.fee_usd6)),
        )
    return table
