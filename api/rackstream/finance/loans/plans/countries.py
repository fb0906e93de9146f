"""Makes a cluster's loans exclude the same countries as its shares.

Only contracts before release 0.4.0 need these extra calls, and the cluster's parties must agree to
them. If a loan has no lenders yet, its exclusions take effect at once.
"""

from rackstream.chain.platform import Platform
from rackstream.domain.types import ClusterId
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.offerings.reader.offerings import OfferingReader


async def country_exclusions(
    platform: Platform, cluster_id: int, call: VehicleCall
) -> list[VehicleCall]:
    """If `call` opens a loan, return the calls still needed to apply the country exclusions."""
    if call.arguments("Facility", "open") is None:
        return []
    reader = OfferingReader(platform)
    block = await platform.client.scanned_head()
    offering = await reader.read(ClusterId(cluster_id), block.number)
    if offering is None or offering.has_vote:
        return []
    countries = list((await reader.term_sheet(offering, block)).excluded_countries)
    if not countries:
        return []
    identity = platform.identity
    loan = call.target
    calls = []
    *others, excludes_countries = await identity.read("limitsOf", loan)
    if not excludes_countries:
        calls.append(VehicleCall.to(identity, "scheduleLimits", loan, (*others, True)))
    if not all([await identity.read("isCountryExcluded", loan, code) for code in countries]):
        calls.append(VehicleCall.to(identity, "scheduleCountries", loan, countries, True))
    return calls
