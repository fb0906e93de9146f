"""Plans the start of an offering: the registrar's `create` and the sponsor's `finalize`.

Both continue from the chain's state, so an interrupted run never deploys a contract twice.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain import roles
from rackstream.chain.abi import encode_arguments
from rackstream.chain.contract_releases import Release
from rackstream.chain.contracts import ClusterShare, Contract
from rackstream.chain.plan import NEXT_BLOCK, Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.record.verification import created_address
from rackstream.chain.simulation import simulate
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import ConfigurationError, Conflict, DeploymentError
from rackstream.domain.formatting import at_least, dollars
from rackstream.domain.revenue.debt_service import PERIOD_SECONDS
from rackstream.domain.revenue.outlook.assumptions import MONTH_HOURS
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.terms import Risk, grave_risk, prefixed
from rackstream.domain.types import BPS, EPOCH_SECONDS, UINT32_MAX, Address, ClusterId
from rackstream.finance.offerings.contract import (
    CREATION_EVENTS,
    Offering,
    OfferingState,
    Vehicle,
    first_block,
)
from rackstream.finance.offerings.lost_wallets import pays_lost_wallets
from rackstream.finance.offerings.promises import (
    OLDER_RELEASES,
    Figures,
    has_safeguards,
    promises_of,
)
from rackstream.finance.offerings.reader.offerings import OfferingReader, read_loan_limits
from rackstream.finance.offerings.reader.vehicles import vehicle_of
from rackstream.own.clusters import plans as clusters
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.governance import governance_of
from rackstream.own.clusters.messages import both_offices
from rackstream.own.clusters.offering_terms import (
    ANY_PAYMENT_BPS,
    SPARE_SYMBOL,
    LoanLimits,
    OfferingPlan,
)
from rackstream.own.clusters.outlook import Outlook
from rackstream.own.clusters.reader.registry import find_vehicle
from rackstream.own.platform.known_issues import blocks_everywhere
from rackstream.own.platform.reader import members_of

_SEARCHED_TRANSACTIONS: Final = 100
_PARALLEL_CALLS: Final = 16
_MIN_COVERAGE_BPS: Final = 12_000

_CORE: Final = ("Authority", "ClusterRegistry", "IdentityRegistry", "MetricsOracle", "Waterfall")
"""The platform's contracts that the constructors of Vehicle and Facility take, in this order."""

_ADDRESS_BYTES: Final = 32
"""The size of an address in constructor arguments."""


@dataclass(frozen=True, slots=True)
class Offered:
    """A registered cluster with a Vehicle. `is_final` is true once the terms are fixed."""

    cluster_id: int
    vehicle: Vehicle
    is_final: bool


async def create(
    platform: Platform,
    sender: Address,
    cluster: ClusterFile,
    sponsor: Address | None = None,
    trustee: Address | None = None,
    *,
    deployer: Address | None = None,
    beyond_income: bool = False,
) -> Plan:
    """Plan the registrar's next stage in setting up an offering.

    1. Check signer and file. Deploy the sponsor's Vehicle, unless an interrupted run left one.
    2. Register the cluster and its share token, with the Vehicle as issuer. Appoint the trustee.
    3. Once the sponsor has run `finalize`, check that the terms match the file and that the
       contracts match their release. Then open the funding.

    `sponsor` and `trustee` default to the current ones, or to `sender` for a new cluster.

    Raises InvalidInput for terms that the contracts would refuse, and Conflict if the cluster has
    another trustee or other terms, or if its forecast income is too low for its loans.
    """
    wanted = _offering_in(cluster)
    appointment = f"Appoint {trustee or sender} as the trustee."
    platform.own_directory()
    await _require_replacement_notice(platform)
    offered = await find_offered(platform, cluster, sponsor)
    release = await _release_of(platform, offered.vehicle.address if offered else None)
    is_available_only = await _chooses_available_only(platform, cluster, release)
    terms = [
        f"Cluster “{cluster.name}” ({cluster.symbol}):",
        *_describe(platform, cluster, release, is_available_only),
    ]
    if (trustee or sender) == wanted.charter.transfer_agent and (trustee or not offered):
        terms.append(grave_risk(both_offices(wanted.charter.transfer_agent)))
    if offered is None:
        wanted.sale.check(await platform.now())
        if release.name not in OLDER_RELEASES:
            terms += compare_with_forecast(cluster, beyond_income)
        await clusters.require_registrable(platform, sender, cluster)
        issuer = await _find_unused_vehicle(platform, sponsor or sender, deployer or sender)
        if issuer is None:
            later = ["Register the cluster and its share.", appointment]
            return Plan.of(_vehicle_creation(platform, sponsor or sender), terms=terms, later=later)
    else:
        issuer = offered.vehicle.address
    registration = await clusters.register(platform, sender, cluster, issuer, opens_funding=False)
    if registration.steps or offered is None:
        later = [*registration.later, appointment]
        return replace(
            registration, terms=list(dict.fromkeys([*terms, *registration.terms])), later=later
        )
    cluster_id = offered.cluster_id
    trustees = await _check_trustees(platform, cluster_id, trustee)
    step = None
    if offered.is_final:
        await _require_terms(platform, offered, wanted, is_available_only)
        step = await funding_step(platform, cluster_id)
    elif not trustees:
        role = roles.over(roles.TRUSTEE, cluster_id)
        step = platform.authority.step("grantRole", role, trustee or sender, 0, text=appointment)
    return Plan.of(step, terms=terms)


async def _check_trustees(
    platform: Platform, cluster_id: int, trustee: Address | None
) -> Sequence[Address]:
    """Return the appointed trustees. Raises Conflict if `trustee` names somebody else."""
    trustees = await members_of(platform, roles.over(roles.TRUSTEE, cluster_id))
    if trustee is not None and trustees and trustee not in trustees:
        raise Conflict(
            f"the trustee of cluster {cluster_id} is {trustees[0]}, not {trustee}: leave"
            f" --trustee out to continue setting up this cluster. To create a new cluster, change"
            f" the name in the cluster file",
            value=trustee,
        )
    return trustees


async def funding_step(platform: Platform, cluster_id: int) -> Step | None:
    """Return the step that opens the subscriptions, or None if they were opened before."""
    if (await platform.cluster(cluster_id)).status is not ClusterStatus.PROPOSED:
        return None
    text = f"Open cluster {cluster_id} for subscriptions."
    return platform.registry.step("openFunding", cluster_id, text=text)


async def finalize(
    platform: Platform,
    sender: Address,
    cluster_id: int,
    cluster: ClusterFile,
    *,
    deployer: Address | None = None,
) -> Plan:
    """Plan the sponsor's next step. The steps deploy the holders' voting contract and each loan in
    the file, and then fix all terms permanently.

    Raises Conflict if the file describes another cluster.
    """
    wanted = _offering_in(cluster)
    vehicle = await vehicle_of(platform, cluster_id)
    if await vehicle.read("clusterId"):
        return Plan(note="nothing sent: the terms were fixed before")
    await _require_same_cluster(platform, cluster_id, cluster)
    wanted.sale.check(await platform.now())
    heading = f"Terms of cluster {cluster_id} ({cluster.name}), which cannot be changed later:"
    release = await _release_of(platform, vehicle.address)
    is_available_only = await _chooses_available_only(platform, cluster, release)
    terms = [heading, *_describe(platform, cluster, release, is_available_only)]
    text = "Fix these terms permanently."
    structs = (wanted.charter.as_struct(), wanted.sale.as_struct())
    preparation = []
    deployer = deployer or sender
    if _has_governor(release):
        naming = "Name the governor and the rule for the operator’s cost."
        creation = _governor_creation(platform, release, vehicle.address, cluster_id)
        governor = await find_created(platform, "HolderGovernor", creation, deployer)
        named = governor or vehicle.address
        preparation = [vehicle.step("prepare", named, is_available_only, text=naming)]
        if governor is None:
            # The signer is checked before the governor is deployed.
            await simulate(platform, preparation, sender)
            loans = ["Deploy the loans."] if wanted.loans else []
            return Plan.of(creation, terms=terms, later=[*loans, naming, text])
    # Signer and terms are checked before any loan is deployed.
    without_loans = vehicle.step("constitute", cluster_id, [], *structs, text=text)
    await simulate(platform, [*preparation, without_loans], sender)
    facilities = []
    for rank, loan in enumerate(wanted.loans, start=1):
        name = f"Loan {rank} of cluster {cluster_id}"
        prefix = SPARE_SYMBOL if loan.is_spare else "LOAN"
        symbol = f"{prefix}{cluster_id}"
        creation = _facility_creation(
            platform, release, vehicle.address, cluster_id, loan, name, symbol
        )
        facility = await find_created(platform, "Facility", creation, deployer)
        if facility is None:
            others = ["Deploy the other loans."] if rank < len(wanted.loans) else []
            later = [*others, *(step.text for step in preparation), text]
            return Plan.of(creation, terms=terms, later=later)
        facilities.append(facility)
    constitution = vehicle.step("constitute", cluster_id, facilities, *structs, text=text)
    # Append the forecast to publish it: the contract ignores data after its arguments.
    constitution = replace(constitution, data=constitution.data + cluster.forecast.published)
    return Plan.of(*preparation, constitution, terms=terms)


async def find_offered(
    platform: Platform, cluster: ClusterFile, sponsor: Address | None = None
) -> Offered | None:
    """Find the registered cluster that matches a cluster file, ignoring failed offerings.

    If `sponsor` is given, only that sponsor's clusters match. Names are compared as well as
    specifications, because identical racks have the same specification until their GPUs are known.
    """
    wanted = (cluster.authorised_shares, tuple(cluster.spec.values()))
    async for event in platform.registry.newest_first(
        ["ClusterRegistered"], from_block=first_block(platform)
    ):
        if (event.fields["authorisedShares"], tuple(event.fields["spec"])) != wanted:
            continue
        cluster_id = event.fields["clusterId"]
        vehicle = await find_vehicle(platform, cluster_id)
        if vehicle is None or sponsor not in (None, await vehicle.read("sponsor")):
            continue
        if offered := await unless_failed(platform, cluster_id, vehicle, cluster):
            return offered
    return None


async def unless_failed(
    platform: Platform, cluster_id: int, vehicle: Contract, cluster: ClusterFile
) -> Offered | None:
    """Return an offered cluster, unless its offering has failed or its name is not the file's."""
    state = await platform.get(Offering).state_of(cluster_id, block=NEXT_BLOCK)
    if state is OfferingState.FAILED or not await _has_name(platform, cluster_id, cluster):
        return None
    is_final = bool(await vehicle.read("clusterId"))
    return Offered(cluster_id, Vehicle(platform.client, vehicle.address), is_final)


async def require_genuine_facility(
    platform: Platform, address: Address, vehicle: Address, cluster_id: int, limits: LoanLimits
) -> None:
    """Raise Conflict unless the facility was created from its release's creation code."""
    facility = platform.contract("Facility", address)
    names = await facility.read("name"), await facility.read("symbol")
    release = await _release_of(platform, vehicle)
    creation = _facility_creation(platform, release, vehicle, cluster_id, limits, *names)
    await _require_created_by(platform, facility, creation.data)


async def require_genuine_governance(platform: Platform, vehicle: Vehicle, cluster_id: int) -> None:
    """Raise Conflict unless the Vehicle and its voting contract were created from released code.
    This also verifies Covenants and Auction, which the Vehicle's constructor creates. A Vehicle
    without a voting contract is not checked."""
    governance = await governance_of(vehicle)
    if governance is None or governance.governor is None:
        return
    release = await _release_of(platform, vehicle.address)
    # The last argument is the first sponsor, who can have been replaced.
    founding = _vehicle_creation(platform, vehicle.address, release).data[:-_ADDRESS_BYTES]
    await _require_created_by(platform, vehicle, founding)
    creation = _governor_creation(platform, release, vehicle.address, cluster_id)
    await _require_created_by(platform, governance.governor, creation.data)


async def _require_created_by(platform: Platform, contract: Contract, creation: bytes) -> None:
    if not await was_created_by(platform, contract, creation):
        raise Conflict(
            f"{contract.address} is not a genuine {contract.abi.name} contract of this Rackstream"
            " version: no transaction created it from the released code",
            value=contract.address,
        )


async def _release_of(platform: Platform, vehicle: Address | None) -> Release:
    """Find the contract release of a Vehicle, or the release that a new one would get if `vehicle`
    is None. Raises Conflict for unknown code."""
    if vehicle is None:
        return platform.releases.by_name()["Vehicle"]
    release = platform.releases.find_by_code("Vehicle", await platform.client.code_at(vehicle))
    if release is None:
        raise Conflict(
            f"the cluster's issuing contract (Vehicle) at {vehicle} belongs to no contract"
            f" release that this version of Rackstream knows",
            value=vehicle,
        )
    return release


def _has_governor(release: Release) -> bool:
    return "HolderGovernor" in release.contracts


async def _chooses_available_only(
    platform: Platform, cluster: ClusterFile, release: Release
) -> bool:
    is_old = not _has_governor(release)
    return await clusters.chooses_available_only(platform, cluster, has_old_vehicle=is_old)


def _describe(
    platform: Platform, cluster: ClusterFile, release: Release, is_available_only: bool
) -> list[str]:
    offering = _as_released(_offering_in(cluster), release)
    caps = offering.charter.max_tariff, offering.charter.max_contracted_rate
    shared = pays_lost_wallets(platform), has_safeguards(platform), blocks_everywhere(platform)
    figures = Figures(
        offering.hardware_usd6,
        *caps,
        offering.loans,
        offering.sale.deliver_by,
        *shared,
        risks_advance=offering.sale.on_order_bps > 0,
    )
    promises = promises_of(release.name, figures)
    rule = clusters.describe_cost_rule(is_available_only)
    told = [prefixed("  ", term.order_term) for term in (*promises.holders, *promises.supplier)]
    return [
        *offering.describe(),
        *cluster.describe(),
        *(grave_risk(f"{text}.") for text in cluster.funding_warnings()),
        rule,
        "Subscribers and supplier are told:",
        *told,
    ]


def compare_with_forecast(cluster: ClusterFile, takes_risk: bool) -> list[Risk]:
    """Warn if the forecast income, after running cost, is below 1.2 times the loan payments.

    The warning becomes a Conflict if the cluster file states its own forecast and `takes_risk` is
    false.
    """
    due = sum(loan.max_payment_usd6 for loan in _offering_in(cluster).loans if not loan.is_spare)
    earned = first_period_usd6(cluster.outlook())
    if earned * BPS >= due * _MIN_COVERAGE_BPS:
        return []
    text = (
        f"loan payments can reach {at_least(due)} every 30 days, but the forecast income after"
        f" running costs is only {dollars(earned)}. It should be at least 1.2 times the payments,"
        " because lenders can sell a cluster that falls behind"
    )
    if takes_risk or not cluster.forecast.is_stated:
        return [grave_risk(f"{text}.")]
    advice = "Lower maxPrincipal, raise shortestTerm, or take this risk with --beyond-income"
    raise Conflict(f"{text}. {advice}", value=due, limit=earned)


def first_period_usd6(outlook: Outlook) -> int:
    """Return an outlook's income after running costs in its first 30 days, rounded down."""
    first = outlook.middle_case.months[0]
    earned_usd6 = first.income_usd6 - first.operator_usd6
    return earned_usd6 * PERIOD_SECONDS // (MONTH_HOURS * EPOCH_SECONDS)


def _as_released(offering: OfferingPlan, release: Release) -> OfferingPlan:
    """Return the terms as `release` stores them. Older releases drop the loans' payment limits."""
    loans = tuple(replace(loan, payment_bps=ANY_PAYMENT_BPS) for loan in offering.loans)
    return replace(offering, loans=loans) if release.name in OLDER_RELEASES else offering


def _offering_in(cluster: ClusterFile) -> OfferingPlan:
    if cluster.offering is None:
        raise ConfigurationError(
            "the cluster's file has no section [offering]: docs/raise.md describes it. Without an"
            " offering, use `rackstream cluster register`"
        )
    return cluster.offering


async def _require_replacement_notice(platform: Platform) -> None:
    registry = platform.registry
    selector = registry.abi.functions["replaceIssuer"].selector
    role = await platform.authority.read("getTargetFunctionRole", registry.address, selector)
    if role != roles.REPLACEMENT_ROLE:
        raise DeploymentError(
            "the deployment is incomplete, so offerings are not safe yet: the platform's admin"
            " must finish `rackstream platform deploy` first"
        )


async def _has_name(platform: Platform, cluster_id: int, cluster: ClusterFile) -> bool:
    """Whether the cluster's share token is named as in the file. True if it has no token yet."""
    address = (await platform.registry.cluster(cluster_id)).share
    if address is None:
        return True
    share = ClusterShare(platform.client, address)
    return (await share.name(), await share.symbol()) == (cluster.name, cluster.symbol)


async def _require_same_cluster(platform: Platform, cluster_id: int, cluster: ClusterFile) -> None:
    different = [] if await _has_name(platform, cluster_id, cluster) else ["name or symbol"]
    registered = await platform.registry.read("cluster", cluster_id)
    if registered.authorisedShares != cluster.authorised_shares:
        different.append("authorisedShares")
    spec, _ = await platform.registry.read("specAt", cluster_id, UINT32_MAX)
    different += [field for field, value in cluster.spec.items() if getattr(spec, field) != value]
    if different:
        raise Conflict(
            f"the file does not describe cluster {cluster_id}: it differs in"
            f" {', '.join(different)}. Use the file that the cluster was registered with"
        )


async def _require_terms(
    platform: Platform, offered: Offered, wanted: OfferingPlan, available_only: bool
) -> None:
    """Raise Conflict if the sponsor fixed other terms than the file's, or used other code."""
    cluster_id = offered.cluster_id
    vehicle = offered.vehicle
    await require_genuine_governance(platform, vehicle, cluster_id)
    sale = await platform.get(Offering).read("termsOf", cluster_id)
    different = [
        name for name, value in wanted.sale.as_struct().items() if getattr(sale, name) != value
    ]
    reader = OfferingReader(platform)
    newest = (await platform.client.block()).number
    charter = (await reader.constitution(ClusterId(cluster_id), newest)).fields["charter"]
    kind = vehicle.abi.functions["constitute"].entry["inputs"][2:3]
    if encode_arguments(kind, [charter]) != encode_arguments(kind, [wanted.charter.as_struct()]):
        different.append("operator, transfer agent, limits or caps")
    loans = await read_loan_limits(vehicle)
    for address, limits in loans.items():
        await require_genuine_facility(platform, address, vehicle.address, cluster_id, limits)
    release = await _release_of(platform, vehicle.address)
    if tuple(loans.values()) != _as_released(wanted, release).loans:
        different.append("loans")
    if bool(await platform.waterfall.pays_available_only(cluster_id)) != available_only:
        different.append("payAvailableOnly")
    if different:
        raise Conflict(
            f"cluster {cluster_id} already exists, and its terms differ from this file's in:"
            f" {', '.join(different)}. Nothing was sent. To continue, use the file that its sponsor"
            " used. To change the terms, the sponsor must first run `rackstream offering cancel"
            f" {cluster_id}`. To create a new cluster, change the name in the file"
        )


def _system(platform: Platform, *others: str) -> list[Address]:
    return [*map(platform.deployment.address_of, (*_CORE, *others)), platform.stablecoin.address]


def _vehicle_creation(platform: Platform, sponsor: Address, release: Release | None = None) -> Step:
    system = _system(platform, "CapitalProceeds", "RelatedParties", "Offering")
    text = f"Deploy a Vehicle for the sponsor {sponsor}."
    return platform.creation("Vehicle", system, sponsor, text=text, release=release)


def _governor_creation(
    platform: Platform, release: Release, vehicle: Address, cluster_id: int
) -> Step:
    text = "Deploy the governor, through which the holders vote."
    return platform.creation("HolderGovernor", vehicle, cluster_id, text=text, release=release)


def _facility_creation(
    platform: Platform,
    release: Release,
    vehicle: Address,
    cluster_id: int,
    loan: LoanLimits,
    name: str,
    symbol: str,
) -> Step:
    payment = () if release.name in OLDER_RELEASES else (loan.payment_bps,)
    arguments = vehicle, cluster_id, loan.principal_usd6, loan.rate_bps, *payment, _system(platform)
    text = f"Deploy “{name}”."
    return platform.creation("Facility", name, symbol, *arguments, text=text, release=release)


async def _recent_creations(
    platform: Platform, name: str, creation: Step, deployer: Address
) -> AsyncIterator[Contract]:
    """Yield the contracts that `deployer` recently deployed using `creation`, newest first."""
    nonces = range(await platform.client.nonce_of(deployer))[: -_SEARCHED_TRANSACTIONS - 1 : -1]
    addresses = [created_address(deployer, nonce) for nonce in nonces]
    codes = await map_concurrently(platform.client.code_at, addresses, _PARALLEL_CALLS)
    for address, code in zip(addresses, codes, strict=True):
        if platform.releases.find_by_code(name, code) is not None:
            contract = platform.contract(name, address)
            if await was_created_by(platform, contract, creation.data):
                yield contract


async def find_created(
    platform: Platform, name: str, creation: Step, deployer: Address
) -> Address | None:
    """Find the contract that `deployer` deployed using `creation` in an interrupted run."""
    found = await anext(_recent_creations(platform, name, creation, deployer), None)
    return None if found is None else found.address


async def _find_unused_vehicle(
    platform: Platform, sponsor: Address, deployer: Address
) -> Address | None:
    """Find a Vehicle that was deployed for this sponsor, but has no cluster yet."""
    registrations = platform.registry.newest_first(
        ["ClusterRegistered"], from_block=first_block(platform)
    )
    used = {event.fields["issuer"] async for event in registrations}
    creation = _vehicle_creation(platform, sponsor)
    async for vehicle in _recent_creations(platform, "Vehicle", creation, deployer):
        if vehicle.address not in used and not await vehicle.read("clusterId"):
            return vehicle.address
    return None


async def was_created_by(platform: Platform, contract: Contract, creation: bytes) -> bool:
    """Whether the contract was deployed with the creation code `creation`.

    Comparing the deployed code is not enough. A forged constructor could deploy the same code with
    different storage, such as a debt to the sponsor. So this checks the deploying transaction,
    found through the event that the constructor emits.
    """
    async for event in contract.newest_first(
        [CREATION_EVENTS[contract.abi.name]], from_block=first_block(platform)
    ):
        log = event.log
        sent = await platform.client.past_transaction(log.tx_hash, log.block_number)
        if sent is None or sent.get("to") or not sent["input"].startswith(to_hex(creation)):
            continue
        if created_address(sent["from"], int(sent["nonce"], 16)) == contract.address:
            return True
    return False
