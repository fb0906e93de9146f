"""Reads a single offering and its terms, for commands."""

from pathlib import Path

from rackstream.base.files.config import sha256_of
from rackstream.chain.plan import NEXT_BLOCK
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Incoherent, NotFound
from rackstream.domain.types import ClusterId
from rackstream.finance.offerings.reader.offerings import OfferingReader, OfferingReading
from rackstream.finance.offerings.reader.vehicles import vehicle_of
from rackstream.finance.offerings.terms import Term


class NoOffering(NotFound):
    """The cluster has no offering, or its sponsor has not fixed the terms yet."""

    code = "no-offering"


async def read_offering(platform: Platform, cluster_id: int) -> OfferingReading:
    """Read a cluster's current offering. Raises UnknownCluster, NoVehicle, NoOffering."""
    await platform.cluster(cluster_id)
    reader = OfferingReader(platform)
    found = await reader.read(ClusterId(cluster_id), NEXT_BLOCK)
    if found is None:
        await vehicle_of(platform, cluster_id)
        raise NoOffering(
            f"cluster {cluster_id} has no offering terms yet: its sponsor sets them with"
            f" `rackstream offering finalize {cluster_id} --file FILE`",
            value=cluster_id,
        )
    return found


async def read_terms(platform: Platform, offering: OfferingReading) -> list[Term]:
    """Read all terms of an offering as text, at the newest block."""
    reader = OfferingReader(platform)
    return (await reader.term_sheet(offering, await platform.client.scanned_head())).terms()


def require_prospectus(path: Path, offering: OfferingReading) -> None:
    """Raise Incoherent unless the file is the offering's prospectus."""
    if not offering.terms.has_prospectus:
        raise Incoherent(f"cluster {offering.cluster_id} has no prospectus", value=str(path))
    found = sha256_of(path).hex()
    expected = offering.terms.prospectus.hex()
    if found != expected:
        raise Incoherent(
            f"{path} is not the prospectus of cluster {offering.cluster_id}: its SHA-256 is"
            f" {found}, but the offering recorded {expected}",
            value=found,
            limit=expected,
        )
