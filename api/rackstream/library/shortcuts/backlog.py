"""Reports hours without samples in bulk, after the user has moved a local chain's clock past them.

The reporter works on the same hours meanwhile, one by one. Both compute the same reports, so it
does not matter whose report comes first.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.chain.transactions import Transaction, sign_transaction
from rackstream.domain.errors import NodeRefused
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import EPOCH_SECONDS, ClusterId
from rackstream.library.shortcuts.bulk_reports import (
    HOURS_A_BLOCK,
    REPORTS_GAS,
    BulkReports,
    fees_after,
)

MAX_REPORTED_HOURS: Final = 72
"""The reporter posts up to this many skipped hours itself. More are reported in bulk."""

_MINING_SECONDS: Final = 10


async def report_downtime(platform: Platform, cluster_ids: Sequence[int], until: int) -> None:
    """Report the clusters' hours before the epoch `until` as downtime. If that makes no progress,
    the reporter gets the rest."""
    reports = await BulkReports.of(platform)
    first = 0
    while due := await _due_epochs(platform, cluster_ids, until):
        if min(due.values()) == first:
            return
        first = min(due.values())
        epochs = range(first, min(first + HOURS_A_BLOCK, until))
        by_cluster = [
            await _downtime(platform, ClusterId(number), range(epoch, epochs.stop))
            for number, epoch in due.items()
        ]
        hours = [[own[epoch] for own in by_cluster if epoch in own] for epoch in epochs]
        await _send(platform, reports, reports.creation_code(first, hours, skips_failed=True))


async def _send(platform: Platform, reports: BulkReports, code: bytes) -> None:
    """Send from the reporter's signing account, which sends nothing else. The gas is fixed, because
    an estimate would let reports run out of gas, and be skipped."""
    client = platform.client
    transaction = Transaction(
        chain_id=client.chain_id,
        nonce=await client.nonce_of(reports.reporter.address),
        to=None,
        data=code,
        gas_limit=REPORTS_GAS,
        fees=fees_after(await client.block()),
    )
    # Another program may be reporting the same hours, with the same nonce.
    with suppress(NodeRefused):
        tx_hash = await client.send_raw(sign_transaction(reports.reporter, transaction).raw)
        await client.wait_for_receipt(tx_hash, _MINING_SECONDS)


async def _due_epochs(platform: Platform, cluster_ids: Sequence[int], until: int) -> dict[int, int]:
    epochs = {number: await platform.oracle.next_epoch(number) for number in cluster_ids}
    return {number: epoch for number, epoch in epochs.items() if 0 < epoch < until}


async def _downtime(
    platform: Platform, cluster_id: ClusterId, epochs: range
) -> dict[int, ClusterFigures]:
    """The metrics of these hours, in which every GPU is down."""
    found: dict[int, ClusterFigures] = {}
    while epochs:
        spec, since = await platform.registry.spec_at(cluster_id, epochs[-1])
        down = ClusterFigures(
            cluster_id=cluster_id,
            energy_wh=0,
            contracted_gpu_seconds=spec.gpu_count * EPOCH_SECONDS,
            available_gpu_seconds=0,
            busy_gpu_seconds=0,
            billable_gpu_seconds=0,
        )
        found |= dict.fromkeys(range(max(since, epochs.start), epochs.stop), down)
        epochs = range(epochs.start, since)
    return found
