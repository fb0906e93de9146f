"""One offering as a command sees it, and its terms in plain lines."""

from __future__ import annotations

from dataclasses import astuple

from rackstream.chain.plan import NEXT_BLOCK
from rackstream.chain.platform import Platform
from rackstream.errors import NotFound
from rackstream.features.clusters.offering_terms import LoanLimits, PriorClaims, SaleTerms
from rackstream.features.offerings.contract import Vehicle
from rackstream.features.offerings.reader.offerings import OfferingReader, OfferingReading
from rackstream.features.offerings.reader.vehicles import vehicle_of
from rackstream.types import Address, ClusterId


class NoOffering(NotFound):
    """A cluster whose shares were never offered."""

    code = "no-offering"


async def read_offering(platform: Platform, cluster_id: int) -> OfferingReading:
    """A cluster's offering in the next block. Raises UnknownCluster, NoVehicle, NoOffering."""
    await platform.cluster(cluster_id)
    reader = OfferingReader(platform.client, platform.deployment)
    found = await reader.read(ClusterId(cluster_id), NEXT_BLOCK)
    if found is None:
        await vehicle_of(platform, cluster_id)
        raise NoOffering(
            f"cluster {cluster_id} has no terms yet: its sponsor fixes them with `rackstream"
            f" offering finalize {cluster_id} --file FILE`",
            value=cluster_id,
        )
    return found


async def read_loan_limits(platform: Platform, vehicle: Vehicle) -> dict[Address, LoanLimits]:
    """The highest terms of a Vehicle's facilities, the most senior first."""
    limits = {}
    for address in await vehicle.facilities():
        facility = platform.contract("Facility", address)
        limits[address] = LoanLimits(
            await facility.read("PRINCIPAL_LIMIT_USD6"), await facility.read("RATE_LIMIT_BPS")
        )
    return limits


async def describe_terms(platform: Platform, offering: OfferingReading) -> list[str]:
    """The sale's terms, the claims that rank before the holders, and the lock-ups."""
    reader = OfferingReader(platform.client, platform.deployment)
    block = await platform.client.block()
    charter = await reader.charter(offering.cluster_id, block.number)
    loans = await read_loan_limits(platform, Vehicle(platform.client, offering.totals.vehicle))
    prior_claims = PriorClaims(
        charter.maxTariffUsd6PerKwh, charter.maxContractedRateUsd6PerGpuHour, tuple(loans.values())
    )
    return [
        *SaleTerms(*astuple(offering.terms)).describe(),
        *prior_claims.describe(),
        *(f"lock-up: {line}" for line in await reader.lock_up(offering.cluster_id, block)),
    ]
