"""Announces a curtailment, and estimates whether it pays."""

from __future__ import annotations

from dataclasses import dataclass
from fractions import Fraction
from math import ceil
from typing import Final

from ape import chain
from ape.api import AccountAPI

from rackstream.chain.client import ChainClient
from rackstream.chain.views import cluster_spec
from rackstream.deployment.network import query_chain
from rackstream.deployment.record import Record
from rackstream.errors import Conflict, InvalidInput, NotFound, OutOfRange
from rackstream.features.leases.reader.book import LeaseReader
from rackstream.features.leases.reader.curtailments import Curtailment, CurtailmentReader
from rackstream.formatting import utc
from rackstream.operations.clusters import require_cluster
from rackstream.operations.power.power_bill import kwh_with_cooling, period_of
from rackstream.types import EPOCH_SECONDS, ClusterId, Epoch

MAX_HOURS: Final = 7 * 24


@dataclass(frozen=True, slots=True)
class CurtailmentEstimate:
    """The energy saved at full load, and the refunds if the dearest leases are the ones to stop."""

    kwh: Fraction
    refunds_usd6: int

    @property
    def break_even_up_usd6(self) -> int:
        """The grid's price of a kWh that covers the refunds."""
        return ceil(self.refunds_usd6 / self.kwh)


def read_curtailments(record: Record, cluster_id: int) -> list[Curtailment]:
    """A cluster's announcements, earliest first. Raises UnknownCluster."""
    require_cluster(record.system(), cluster_id)

    async def read(client: ChainClient) -> list[Curtailment]:
        reader = CurtailmentReader(client, record.deployment)
        return await reader.read(cluster_id, (await client.block()).number)

    return query_chain(record.chain_id, read, origin=record.deployment.origin)


def announced_at(record: Record, cluster_id: int, first_epoch: int) -> Curtailment:
    """The curtailment that begins with this hour. Raises NotFound."""
    for one in read_curtailments(record, cluster_id):
        if one.epochs.start == first_epoch:
            return one
    raise NotFound(
        f"cluster {cluster_id} has no curtailment from {utc(first_epoch * EPOCH_SECONDS)}:"
        f" `rackstream run power --cluster {cluster_id}` lists them",
        value=first_epoch,
    )


def estimate(record: Record, cluster_id: int, planned: Curtailment) -> CurtailmentEstimate:
    """Raises InvalidInput or Conflict if it cannot be announced."""
    epochs, earliest = planned.epochs, int(chain.pending_timestamp) // EPOCH_SECONDS + 1
    if epochs.start < earliest:
        raise InvalidInput(
            "a curtailment is announced before its first hour: the earliest is"
            f" {utc(earliest * EPOCH_SECONDS)}",
            value=epochs.start,
            limit=earliest,
        )
    if not 1 <= len(epochs) <= MAX_HOURS:
        raise OutOfRange("the number of hours", epochs.stop - epochs.start, 1, MAX_HOURS)
    for other in read_curtailments(record, cluster_id):
        if planned.gpus and other.overlaps(epochs) and other.epochs.start != epochs.start:
            raise Conflict(f"another curtailment is announced {period_of(other.epochs)}")
    spec = cluster_spec(record.system().registry.specAt(cluster_id, epochs.start)[0])
    if planned.gpus > spec.gpu_count:
        raise OutOfRange("the number of GPUs", planned.gpus, 0, spec.gpu_count)
    energy_wh = planned.gpus * len(epochs) * spec.gpu_max_power_watts
    refunds = _most_refunds_usd6(record, ClusterId(cluster_id), planned)
    return CurtailmentEstimate(kwh_with_cooling(energy_wh, spec), refunds)


def _most_refunds_usd6(record: Record, cluster_id: ClusterId, planned: Curtailment) -> int:
    book = query_chain(
        record.chain_id,
        lambda client: LeaseReader(client, record.deployment).book(),
        origin=record.deployment.origin,
    )
    leases = sorted(book.of_cluster(cluster_id), key=lambda one: -one.price_usd6_per_gpu_hour)
    refunds = 0
    for epoch in planned.epochs:
        left = planned.gpus
        for lease in leases:
            stopped = min(left, lease.gpus) if lease.covers(Epoch(epoch)) else 0
            refunds += stopped * lease.price_usd6_per_gpu_hour
            left -= stopped
    return refunds


def announce(record: Record, cluster_id: int, planned: Curtailment, operator: AccountAPI) -> None:
    """Publish it, unless that was done. With no GPUs, it withdraws the one with the same start."""
    if not planned.gpus:
        announced_at(record, cluster_id, planned.epochs.start)
    if planned not in read_curtailments(record, cluster_id):
        record.system().leases.announceCurtailment(
            cluster_id, planned.epochs.start, planned.epochs.stop, planned.gpus, sender=operator
        )
