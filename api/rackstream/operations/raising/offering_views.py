"""Reads offerings from the chain, at the pending block: on a quiet chain the newest can be old."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from ape import chain
from ape.contracts import ContractInstance

from rackstream.chain.deployments import OFFERING
from rackstream.deployment.financing_contracts import (
    offering_of,
    vehicle_of,
)
from rackstream.deployment.record import Record
from rackstream.deployment.system import instance
from rackstream.errors import DeploymentError
from rackstream.features.clusters.offering_terms import LoanLimits, PriorClaims, SaleTerms
from rackstream.features.offerings.contract import OfferingState
from rackstream.features.offerings.reader.lock_up import describe_lock_up
from rackstream.formatting import exact_dollars
from rackstream.operations.clusters import require_cluster, share_of
from rackstream.operations.events import newest_first
from rackstream.operations.raising.offering_refusals import STATE_WORDS

NOW = "pending"


@dataclass(frozen=True)
class OfferingView:
    """An offering with its totals, in whole shares and 10⁻⁶ dollars; see IOffering.sol."""

    cluster_id: int
    name: str
    state: OfferingState
    terms: SaleTerms
    vehicle: str
    subscribers: int
    subscribed: int
    issued: int
    planned_gpus: int
    accepted_gpus: int
    released_usd6: int
    returned_usd6: int
    refunded_usd6: int
    due_usd6: int
    escrow_usd6: int

    def describe(self) -> Iterator[str]:
        """State and terms in plain lines."""
        yield f"{self.name} (cluster {self.cluster_id}) is {STATE_WORDS[self.state]}"
        for line in self.terms.describe():
            yield f"  {line}"
        yield (
            f"  {self.subscribed:,} shares are subscribed,"
            f" {exact_dollars(self.escrow_usd6)} are held for the investors"
        )


def read_offering(record: Record, cluster_id: int) -> OfferingView:
    """A cluster's offering. Raises UnknownCluster, NoVehicle, or DeploymentError before there are
    terms."""
    require_cluster(record.system(), cluster_id)
    view = _read(record, cluster_id)
    if view is None:
        vehicle_of(record, cluster_id)
        raise DeploymentError(
            f"cluster {cluster_id} has no terms yet: its sponsor fixes them with `rackstream run"
            " constitute`"
        )
    return view


def read_prior_claims(record: Record, view: OfferingView) -> PriorClaims:
    """What ranks before the holders, as the sponsor fixed it."""
    vehicle = instance("Vehicle", view.vehicle)
    _, _, max_tariff, max_contracted_rate, *_ = charter_of(record, vehicle)
    loans = tuple(
        LoanLimits(int(one.PRINCIPAL_LIMIT_USD6()), int(one.RATE_LIMIT_BPS()))
        for one in (instance("Facility", str(address)) for address in vehicle.facilities())
    )
    return PriorClaims(int(max_tariff), int(max_contracted_rate), loans)


def read_lock_up(record: Record, view: OfferingView) -> list[str]:
    """The lock-ups of the offered shares, one a line."""
    system = record.system()
    charter = charter_of(record, instance("Vehicle", view.vehicle))
    limits = tuple(system.identity.limitsOf(share_of(system, view.cluster_id)))
    return describe_lock_up(charter, limits, int(chain.pending_timestamp))


def charter_of(record: Record, vehicle: ContractInstance) -> tuple[Any, ...]:
    """The fields of the `Charter` with which a Vehicle was constituted."""
    event = next(
        newest_first(
            "Vehicle",
            str(vehicle.address),
            ["VehicleConstituted"],
            from_block=record.deployment.record_of(OFFERING).block,
        )
    )
    return tuple(event.fields["charter"])


def read_offerings(record: Record) -> Iterator[OfferingView]:
    """All offerings, the newest last."""
    for cluster_id in range(1, int(record.system().registry.clusterCount()) + 1):
        view = _read(record, cluster_id)
        if view is not None:
            yield view


def _read(record: Record, cluster_id: int) -> OfferingView | None:
    offering = offering_of(record)
    state = OfferingState(int(offering.stateOf(cluster_id, block_identifier=NOW)))
    if state is OfferingState.NONE:
        return None
    price, soft_cap, hard_cap, closes_at, deliver_by, on_order, payee, prospectus = (
        offering.termsOf(cluster_id, block_identifier=NOW)
    )
    totals = offering.totalsOf(cluster_id, block_identifier=NOW)
    return OfferingView(
        cluster_id,
        str(share_of(record.system(), cluster_id).name()),
        state,
        SaleTerms(
            int(price),
            int(soft_cap),
            int(hard_cap),
            int(closes_at),
            int(deliver_by),
            int(on_order),
            payee,
            bytes(prospectus),
        ),
        vehicle=str(totals.vehicle),
        subscribers=int(totals.subscribers),
        subscribed=int(totals.subscribedShares),
        issued=int(totals.issuedShares),
        planned_gpus=int(totals.plannedGpus),
        accepted_gpus=int(totals.acceptedGpus),
        released_usd6=int(totals.releasedUsd6),
        returned_usd6=int(totals.returnedUsd6),
        refunded_usd6=int(totals.refundedUsd6),
        due_usd6=int(totals.dueUsd6),
        escrow_usd6=int(totals.escrowUsd6),
    )
