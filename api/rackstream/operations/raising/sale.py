"""The steps of an offering: offer a cluster's shares, fix the terms, allot the shares, pay the
supplier, take the cluster live.

Functions take the accounts that sign, and skip steps that are already done.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from rackstream.chain.deployments import OFFERING
from rackstream.chain.views import ClusterStatus
from rackstream.deployment.financing_contracts import (
    LoanCeiling,
    deploy_facility,
    deploy_vehicle,
    find_unused_vehicle,
    find_vehicle,
    has_replacement_notice,
    offering_of,
    require_genuine_facility,
    vehicle_of,
)
from rackstream.deployment.network import simulate
from rackstream.deployment.record import Record
from rackstream.deployment.role_holders import members_of
from rackstream.deployment.system import instance
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.errors import ConfigurationError, DeploymentError
from rackstream.features.clusters.cluster_file import ClusterFile
from rackstream.features.clusters.offering_terms import OfferingPlan
from rackstream.features.offerings.contract import OfferingState
from rackstream.features.shares.contract import HoldingRefusal
from rackstream.formatting import SECONDS_A_DAY, utc
from rackstream.operations import clusters
from rackstream.operations.events import events_of, newest_first
from rackstream.operations.raising.offering_refusals import holding_rule, require_possible
from rackstream.operations.raising.offering_views import charter_of
from rackstream.types import UINT32_MAX, Epoch

ALLOTTED_AT_ONCE: Final = 100
"""Investors in one transaction, at about 70,000 gas each."""


@dataclass(frozen=True)
class Offered:
    """A cluster whose shares are to be offered. `done` lists the steps of this run."""

    cluster_id: int
    vehicle: str
    is_constituted: bool
    done: tuple[str, ...]


@dataclass(frozen=True)
class Allotment:
    """What happened to the subscribers. `refused` has the reason by investor."""

    issued: dict[str, int]
    refused: dict[str, str]


@dataclass(frozen=True)
class SupplierPayment:
    """`passed` is the result of the acceptance test that ended now; None if none did. A test that
    would fail now is not ended before `failing_until`, a Unix second."""

    payee: str
    amount_usd6: int
    passed: bool | None
    failing_until: int | None
    accepted_gpus: int
    planned_gpus: int


def plan_of(cluster: ClusterFile) -> OfferingPlan:
    """The file's terms. Raises ConfigurationError if it has none."""
    if cluster.offering is None:
        raise ConfigurationError(
            "the cluster's file has no section [offering]: docs/raise.md describes it. Without an"
            " offering, use `rackstream run register_cluster`"
        )
    return cluster.offering


def pending_time() -> int:
    """The time of the next block. On a quiet chain the newest block can be old."""
    return int(chain.pending_timestamp)


def offer(
    record: Record,
    cluster: ClusterFile,
    sponsor: str | None,
    trustee: str | None,
    registrar: AccountAPI,
) -> Offered:
    """Prepare an offering, for the registrar. Run it again after the sponsor's `constitute`.

    1. Check signer and file. Deploy the sponsor's Vehicle, unless an interrupted run left one.
    2. Register the cluster with the Vehicle as issuer, and its share; appoint the trustee.
    3. Once the sponsor has constituted the Vehicle: compare its terms with the file's, and open the
       funding. Investors can subscribe from then on.

    Without `sponsor` or `trustee`, those of the cluster are kept; a new cluster gets the registrar.

    Raises InvalidInput for terms that the contracts would refuse, before anything is signed, and
    DeploymentError if the cluster has another trustee or other terms.
    """
    plan, system = plan_of(cluster), record.system()
    offering_of(record)
    if not has_replacement_notice(record):
        raise DeploymentError(
            "the registrar could replace a Vehicle without notice: the Authority's admin must"
            " finish `rackstream run deploy` first"
        )
    done = []
    vehicle = _find_own_vehicle(record, cluster, sponsor)
    if vehicle is None:
        plan.sale.check(pending_time())
        owner = sponsor or str(registrar.address)
        clusters.require_registrable(system, cluster, str(registrar.address))
        vehicle = find_unused_vehicle(record, owner, str(registrar.address))
        if vehicle is None:
            vehicle = deploy_vehicle(system, owner, registrar)
            done.append("Vehicle deployed")
    is_constituted = bool(vehicle.clusterId())
    registered = clusters.register_cluster(
        record, system, cluster, str(vehicle.address), registrar, opens_funding=False
    )
    done += registered.done
    cluster_id = registered.cluster_id
    trustees = members_of(record, roles.over(roles.TRUSTEE, cluster_id))
    if trustee is not None and trustees and trustee not in trustees:
        raise DeploymentError(
            f"the trustee of cluster {cluster_id} is {trustees[0]}, not {trustee}: leave --trustee"
            " out to continue this cluster. Another cluster needs another name in its file"
        )
    if is_constituted:
        _require_terms(record, cluster_id, vehicle, plan)
        if system.registry.cluster(cluster_id).status == ClusterStatus.PROPOSED:
            system.registry.openFunding(cluster_id, sender=registrar)
            done.append("funding opened")
    elif not trustees:
        appointed = trustee or str(registrar.address)
        clusters.appoint(system, roles.TRUSTEE, cluster_id, appointed, registrar)
        done.append("trustee appointed")
    return Offered(cluster_id, str(vehicle.address), is_constituted, tuple(done))


def _find_own_vehicle(
    record: Record, cluster: ClusterFile, sponsor: str | None
) -> ContractInstance | None:
    """The Vehicle for this cluster, unless its offering has failed. `sponsor` None: anybody's.

    Until serial numbers are known, equal racks have the same specification, but another name.
    """
    wanted = (cluster.authorised_shares, tuple(cluster.spec.values()))
    for event in newest_first(
        "ClusterRegistry",
        record.system().registry.address,
        ["ClusterRegistered"],
        from_block=record.deployment.contracts["ClusterRegistry"].block,
    ):
        if (event.fields["authorisedShares"], tuple(event.fields["spec"])) != wanted:
            continue
        cluster_id = int(event.fields["clusterId"])
        vehicle = find_vehicle(record, cluster_id)
        if vehicle is None or sponsor not in (None, vehicle.sponsor()):
            continue
        if not _has_name(record, cluster_id, cluster):
            continue
        if state_of(record, cluster_id) is not OfferingState.FAILED:
            return vehicle
    return None


def _has_name(record: Record, cluster_id: int, cluster: ClusterFile) -> bool:
    """Whether the cluster's share has the file's name, or is not deployed yet."""
    system = record.system()
    address = system.registry.cluster(cluster_id).share
    if address == clusters.ZERO_ADDRESS:
        return True
    share = system.share_at(address)
    return (share.name(), share.symbol()) == (cluster.name, cluster.symbol)


def _require_terms(
    record: Record, cluster_id: int, vehicle: ContractInstance, plan: OfferingPlan
) -> None:
    """Raise DeploymentError if the sponsor constituted other terms than the file's."""
    terms = offering_of(record).termsOf(cluster_id)
    found = dict(zip(plan.sale.as_struct(), terms, strict=True))
    different = [name for name, value in plan.sale.as_struct().items() if found[name] != value]
    if _values(charter_of(record, vehicle)) != _values(plan.charter.as_struct()):
        different.append("operator, transfer agent, limits or caps")
    ceilings = [(loan.principal_usd6, loan.rate_bps) for loan in plan.loans]
    facilities = [instance("Facility", str(one)) for one in vehicle.facilities()]
    for facility in facilities:
        require_genuine_facility(record, facility, vehicle, cluster_id)
    limits = [(one.PRINCIPAL_LIMIT_USD6(), one.RATE_LIMIT_BPS()) for one in facilities]
    if limits != ceilings:
        different.append("loans")
    if different:
        raise DeploymentError(
            f"cluster {cluster_id} has other terms than this file's: {', '.join(different)}."
            " Nothing was sent. To continue, use the file that its sponsor used. For other terms,"
            " the sponsor first cancels this offering (`rackstream run cancel`). Another cluster"
            " needs another name"
        )


def _values(value: Any) -> Any:
    """Nested structs as tuples of plain values, to compare them."""
    if isinstance(value, dict):
        return tuple(_values(one) for one in value.values())
    if isinstance(value, list | tuple):
        return tuple(_values(one) for one in value)
    return str(value).lower()


def is_constituted(record: Record, cluster_id: int) -> bool:
    """Whether the sponsor has fixed the terms. Raises UnknownCluster or NoVehicle."""
    clusters.require_cluster(record.system(), cluster_id)
    return bool(vehicle_of(record, cluster_id).clusterId())


def require_same_cluster(record: Record, cluster_id: int, cluster: ClusterFile) -> None:
    """Raise DeploymentError, with the fields, if the file describes another cluster."""
    registry = record.system().registry
    different = [] if _has_name(record, cluster_id, cluster) else ["name or symbol"]
    if int(registry.cluster(cluster_id).authorisedShares) != cluster.authorised_shares:
        different.append("authorisedShares")
    spec, _ = registry.specAt(cluster_id, UINT32_MAX)
    for (field, value), registered in zip(cluster.spec.items(), spec, strict=True):
        if registered != value:
            different.append(field)
    if different:
        raise DeploymentError(
            f"the file does not describe cluster {cluster_id}: it differs in"
            f" {', '.join(different)}. Use the file that the cluster was registered with"
        )


def constitute(record: Record, cluster_id: int, plan: OfferingPlan, sponsor: AccountAPI) -> bool:
    """Fix all terms for good, for the sponsor; False if that was done.

    Deploys the file's loans, which stay closed until all parties open them.
    """
    vehicle, system = vehicle_of(record, cluster_id), record.system()
    if vehicle.clusterId():
        return False
    plan.sale.check(pending_time())
    charter, terms = plan.charter.as_struct(), plan.sale.as_struct()
    # Without the loans, which do not exist yet.
    without_loans: list[object] = [cluster_id, [], charter, terms]
    require_possible(vehicle, "constitute", without_loans, str(sponsor.address))
    facilities = [
        deploy_facility(
            system,
            vehicle,
            cluster_id,
            f"Loan {rank} of cluster {cluster_id}",
            LoanCeiling(loan.principal_usd6, loan.rate_bps),
            sponsor,
        )
        for rank, loan in enumerate(plan.loans, start=1)
    ]
    vehicle.constitute(cluster_id, facilities, charter, terms, sender=sponsor)
    return True


def cancel(record: Record, cluster_id: int, party: AccountAPI) -> None:
    """Cancel an offering for good, for its sponsor or trustee. Investors then get refunds."""
    clusters.require_cluster(record.system(), cluster_id)
    offering = offering_of(record)
    require_possible(offering, "cancel", (cluster_id,), str(party.address))
    offering.cancel(cluster_id, sender=party)


def go_live(
    record: Record, vehicle: ContractInstance, cluster_id: int, certificate: bytes, who: AccountAPI
) -> bool:
    """Take a cluster with a Vehicle live, for its trustee; False if it already is."""
    system = record.system()
    if clusters.require_cluster(system, cluster_id).status == ClusterStatus.LIVE:
        return False
    require_possible(vehicle, "goLive", (certificate,), str(who.address))
    vehicle.goLive(certificate, sender=who)
    return True


def warn_of_late_test(record: Record, vehicle: ContractInstance, cluster_id: int) -> str | None:
    """A warning if the running acceptance test cannot be evaluated by `deliverBy`."""
    window = int(record.system().oracle.disputeWindowSeconds())
    ends_at = epoch_end(Epoch(int(vehicle.testEndsWith()))) + window
    deliver_by = int(offering_of(record).termsOf(cluster_id).deliverBy)
    if ends_at < deliver_by:
        return None
    return (
        f"Warning: the acceptance test ends on {utc(ends_at)} at the earliest. GPUs are only paid"
        f" for if they are accepted by {utc(deliver_by)}. Sponsor and trustee can agree on a later"
        f" date before then: rackstream run consent --cluster {cluster_id} --deliver-by DATE"
    )


def state_of(record: Record, cluster_id: int) -> OfferingState:
    """Where the offering is now. On a quiet chain the newest block can be old."""
    offering = offering_of(record)
    return OfferingState(int(offering.stateOf(cluster_id, block_identifier="pending")))


def pay_supplier(record: Record, cluster_id: int, sender: AccountAPI) -> SupplierPayment:
    """Pay the payee what is due, for anybody. First evaluates an acceptance test that has ended.

    A failed test starts again. One that has just ended may still pass some hours later, so it may
    fail only a day after its end.

    Raises OfferingRefused if nothing is due.
    """
    offering, vehicle = offering_of(record), vehicle_of(record, cluster_id)
    passed = failing_until = None
    last_epoch = Epoch(int(vehicle.testEndsWith()))
    if last_epoch and int(record.system().oracle.reading(cluster_id).epoch) >= last_epoch:
        would_pass = any(simulate(vehicle, "accept", (), str(sender.address)))
        patient_until = epoch_end(last_epoch) + SECONDS_A_DAY
        if would_pass or pending_time() >= patient_until:
            receipt = vehicle.accept(sender=sender)
            passed = bool(events_of(vehicle, receipt, "HardwareTested")[0].passed)
        else:
            failing_until = patient_until
    amount = int(offering.releasableUsd6(cluster_id, block_identifier="pending"))
    if amount or (passed is None and failing_until is None):
        require_possible(offering, "release", (cluster_id,), str(sender.address))
        receipt = offering.release(cluster_id, sender=sender)
        amount = int(events_of(offering, receipt, "MoneyReleased")[0].amountUsd6)
    totals = offering.totalsOf(cluster_id)
    return SupplierPayment(
        str(offering.termsOf(cluster_id).payee),
        amount,
        passed,
        failing_until,
        int(totals.acceptedGpus),
        int(totals.plannedGpus),
    )


def subscribers(record: Record, cluster_id: int) -> list[str]:
    """All accounts that ever subscribed, the first ones first."""
    entry = record.deployment.record_of(OFFERING)
    events = newest_first(
        OFFERING,
        str(entry.address),
        ["SharesSubscribed"],
        from_block=entry.block,
        first_indexed=cluster_id,
    )
    newest = [str(event.fields["investor"]) for event in events]
    return list(dict.fromkeys(reversed(newest)))


def allot(record: Record, cluster_id: int, sender: AccountAPI) -> Allotment:
    """Issue the shares that were paid for, for anybody. Investors whom the holding rules refuse can
    be tried again within the week."""
    offering = offering_of(record)
    waiting = []
    for investor in subscribers(record, cluster_id):
        subscription = offering.subscriptionOf(cluster_id, investor)
        if subscription.shares and not subscription.isAllotted:
            waiting.append(investor)
    issued: dict[str, int] = {}
    refused: dict[str, str] = {}
    if not waiting:
        return Allotment(issued, refused)
    for part in _parts(waiting):
        require_possible(offering, "allot", (cluster_id, part), str(sender.address))
        receipt = offering.allot(cluster_id, part, sender=sender)
        for event in events_of(offering, receipt, "SharesAllotted"):
            issued[str(event.investor)] = int(event.shares)
        for event in events_of(offering, receipt, "AllotmentRefused"):
            investor = str(event.investor)
            wanted = int(offering.subscriptionOf(cluster_id, investor).shares)
            refusal = HoldingRefusal(int(event.refusal))
            refused[investor] = holding_rule(refusal, int(event.limit), investor, wanted)
    return Allotment(issued, refused)


def _parts(investors: Sequence[str]) -> Iterator[list[str]]:
    for first in range(0, len(investors), ALLOTTED_AT_ONCE):
        yield list(investors[first : first + ALLOTTED_AT_ONCE])
