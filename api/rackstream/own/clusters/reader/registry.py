"""Reads a cluster's registration and issuer from the registry."""

from typing import Any, Final

from rackstream.chain.contracts import At, Contract
from rackstream.chain.contracts.symbols import read_symbols
from rackstream.chain.deployments import OFFERING
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.formatting import utc
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.terms import Risk, grave_risk
from rackstream.domain.types import DAY_SECONDS, Address, Epoch
from rackstream.own.clusters.cluster_file import SPEC_FIELDS, ClusterFile
from rackstream.own.clusters.governance import governance_of, keeps_promises

OLD_MARGIN_SECONDS: Final = 11 * DAY_SECONDS
"""The longest time by which a dispute can delay an acceptance test. Since release 0.4.0, the
contracts extend the deadline `deliverBy` to cover this delay when a cluster goes live."""


async def find_registered(platform: Platform, cluster: ClusterFile, issuer: Address) -> int | None:
    """Find the id of the newest cluster with this specification, issuer and number of shares."""
    wanted = (issuer, cluster.authorised_shares, [cluster.spec[field] for field in SPEC_FIELDS])
    async for event in platform.registry.newest_first(
        ["ClusterRegistered"], from_block=platform.block_of("ClusterRegistry")
    ):
        fields = event.fields
        if (fields["issuer"], fields["authorisedShares"], list(fields["spec"])) == wanted:
            return int(fields["clusterId"])
    return None


async def registered_spec(platform: Platform, symbol: str) -> dict[str, Any] | None:
    """Read the specification with which the cluster of this symbol was registered, by field."""
    ids = (await read_symbols(platform.registry)).get(symbol.casefold())
    if ids:
        async for event in platform.registry.newest_first(
            ["ClusterRegistered"], from_block=platform.block_of("ClusterRegistry")
        ):
            if event.fields["clusterId"] in ids:
                return dict(zip(SPEC_FIELDS, event.fields["spec"], strict=True))
    return None


async def find_vehicle(platform: Platform, cluster_id: int) -> Contract | None:
    """Return the cluster's issuer if it is a Vehicle, else None. Raises UnknownCluster."""
    await platform.cluster(cluster_id)
    return await vehicle_at(platform, await platform.registry.read("issuerOf", cluster_id))


async def vehicle_at(platform: Platform, issuer: Address) -> Contract | None:
    """Return the Vehicle at an address, or None if this deployment has no Vehicle there."""
    offering = platform.deployment.find(OFFERING)
    if offering is None or not await platform.client.code_at(issuer):
        return None
    vehicle = platform.contract("Vehicle", issuer)
    try:
        return vehicle if await vehicle.read("OFFERING") == offering.address else None
    except ContractReverted, UndecodableAnswer:
        # The issuer is another kind of contract, such as a Safe.
        return None


async def late_test_warning(platform: Platform, cluster_id: int) -> Risk | None:
    """Return a warning if an offered cluster's acceptance test may end after its deadline."""
    vehicle = await find_vehicle(platform, cluster_id)
    if vehicle is None:
        return None
    ends_at = epoch_end(Epoch(await vehicle.read("testEndsWith")))
    deliver_by = (await platform.contract(OFFERING).read("termsOf", cluster_id)).deliverBy
    has_vote = await governance_of(vehicle) is not None
    if has_vote and not await keeps_promises(vehicle):
        # In release 0.4.0, the test must end before the margin that going live has added.
        deliver_by -= await vehicle.read("DISPUTE_MARGIN_SECONDS")
    else:
        ends_at += await platform.oracle.dispute_window_seconds()
    if ends_at >= deliver_by:
        risk = (
            f"the acceptance test ends on {utc(ends_at)} at the earliest. GPUs are only paid"
            f" for if they are accepted by {utc(deliver_by)}."
        )
    elif not has_vote and deliver_by - ends_at < OLD_MARGIN_SECONDS:
        risk = dispute_risk(deliver_by)
    else:
        return None
    return grave_risk(f"{risk} Ask for a later date now: `{postponement_command(cluster_id)}`")


def dispute_risk(deliver_by: int) -> str:
    """Warn that a dispute can leave the supplier unpaid."""
    return (
        f"A dispute can delay the acceptance test by up to {OLD_MARGIN_SECONDS // DAY_SECONDS}"
        f" days, and GPUs are only paid for if they are accepted by {utc(deliver_by)}."
    )


def postponement_command(cluster_id: int) -> str:
    return f"rackstream consent request {cluster_id} --deliver-by DATE"


async def is_issuer_fixed(platform: Platform, cluster_id: int, block: At = "latest") -> bool:
    """Whether the issuer cannot be replaced. Always false before release 0.6.0."""
    try:
        return bool(await platform.registry.read("isIssuerFixed", cluster_id, block=block))
    except ContractReverted:
        return False
