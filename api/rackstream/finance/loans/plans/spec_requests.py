"""Requests a specification change that an offered cluster's trustee cannot make alone.

The parties agree to one exact call, which includes the start time. The registry's notice period
begins only when that call is executed. So the start must leave time for both vote and notice.
"""

from dataclasses import dataclass, replace
from typing import Final

from rackstream.chain import roles
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.simulation import simulate
from rackstream.domain.errors import Conflict, ContractReverted
from rackstream.domain.formatting import utc
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.terms import grave_risk
from rackstream.domain.types import EPOCH_SECONDS, Address, Epoch
from rackstream.finance.loans.messages.calls import short_id
from rackstream.finance.loans.plans import consents
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.loans.reader.vehicles import pending_calls
from rackstream.finance.offerings.contract import Office, Vehicle
from rackstream.finance.offerings.reader.call_limits import LONGEST_VOTE_SECONDS
from rackstream.finance.offerings.reader.outdated_requests import renewal
from rackstream.finance.offerings.reader.pending_calls import PendingCall
from rackstream.finance.offerings.reader.vehicles import vehicle_of
from rackstream.own.clusters.governance import governance_of, keeps_promises
from rackstream.own.clusters.reader.registry import find_vehicle
from rackstream.own.clusters.spec_changes import Change, by_field, earliest_epoch, spec_at
from rackstream.own.platform.reader import members_of

_DEFAULT_HOURS: Final = 21 * 24
_MIN_HOURS: Final = LONGEST_VOTE_SECONDS // EPOCH_SECONDS + 24

_OLD_NOTICE_HOURS: Final = 14 * 24
"""Before contract release 0.5.0, the Vehicle has a notice period of its own."""

_NOT_ROUTINE: Final = ("Vehicle_NotRoutine", "Vehicle_TermOutOfRange")

_APPROVERS: Final = {
    Office.SPONSOR: "The sponsor",
    Office.TRUSTEE: "The trustee",
    Office.LEAD_AGENT: "The agent of each loan",
}


@dataclass(frozen=True, slots=True)
class SpecRequest:
    """A change, and the call that schedules it. After the Unix time `execute_by`, the call fails
    because too little notice is left."""

    change: Change
    call: VehicleCall
    execute_by: int


async def needs_consent(platform: Platform, change: Change) -> bool:
    """Whether the cluster's Vehicle would refuse this change from the trustee alone."""
    vehicle = await find_vehicle(platform, change.cluster_id)
    if vehicle is None or change.is_scheduled or not change.fields:
        return False
    step = vehicle.step("scheduleSpec", change.from_epoch, change.after, text="")
    revert = await _revert_for_trustee(platform, change.cluster_id, step)
    return revert is not None and revert.name in _NOT_ROUTINE


async def prepare(platform: Platform, change: Change, start: int | None) -> SpecRequest:
    """Choose the change's start, and build its call. A pending request for the same change is
    reused, unless the user asks for a later `start`. Raises Conflict or ContractReverted."""
    cluster_id = change.cluster_id
    if change.earlier_gpus is not None:
        raise Conflict(
            "this command combines a GPU replacement, which needs no consent, with another change"
            " that needs the parties' consent: replace the GPUs first, in a separate command"
        )
    vehicle = await vehicle_of(platform, cluster_id)
    earliest = await earliest_epoch(platform, cluster_id, change.after)
    notice_hours = earliest - epoch_at(await platform.now())
    hours = _DEFAULT_HOURS if start is None else _MIN_HOURS
    if not await keeps_promises(vehicle):
        hours += _OLD_NOTICE_HOURS
    from_epoch = max(earliest + hours, change.from_epoch)
    for known, pending in await _pending_changes(platform, change):
        is_same = pending.after == change.after and pending.from_epoch >= change.from_epoch
        if is_same and _is_unopposed(known):
            from_epoch = pending.from_epoch
    call = VehicleCall.to(platform.registry, "scheduleSpec", cluster_id, from_epoch, change.after)
    await _require_votable(platform, vehicle, cluster_id, call)
    return SpecRequest(
        change=replace(change, from_epoch=Epoch(from_epoch)),
        call=call,
        execute_by=epoch_start(Epoch(from_epoch - notice_hours)),
    )


async def plan_request(platform: Platform, sender: Address, request: SpecRequest) -> Plan:
    change = request.change
    plan = await consents.agree(platform, sender, change.cluster_id, request.call)
    terms = [
        *change.describe("would change"),
        "The trustee cannot make this change alone. You request it, which counts as your consent.",
        "If a GPU or a key is replaced before it starts, you must request it again.",
    ]
    if "gpuCount" in change.fields and "gpuSetRoot" not in change.fields:
        terms.append(grave_risk("the list of GPUs stays the same. Give the new list with --gpus."))
    return replace(plan, terms=terms)


async def next_steps(platform: Platform, request: SpecRequest) -> list[str]:
    """Say who must still agree to a request that was sent, by when, and with which commands."""
    cluster_id = request.change.cluster_id
    call_id = short_id(request.call.id)
    calls = await pending_calls(platform, await vehicle_of(platform, cluster_id))
    pending = next((call for call in calls if call.id == request.call.id), None)
    if pending is None:
        # Anybody can execute a call in the block after its last consent.
        return request.change.describe()
    missing = set(pending.waits_for) | ({Office.SPONSOR} - pending.consents.keys())
    steps = [
        f"{name} agrees: `rackstream consent approve {cluster_id} {call_id}`"
        for office, name in _APPROVERS.items()
        if office in missing
    ]
    if Office.HOLDERS in missing:
        propose_by = request.execute_by - LONGEST_VOTE_SECONDS
        steps.append(
            f"The holders vote, which takes 10 to 12 days. Start the vote by {utc(propose_by)}:"
            f" `rackstream vote propose {cluster_id} --agree {call_id}`"
        )
    steps.append(
        f"A keeper, or anybody else, runs `rackstream consent execute {cluster_id} {call_id}`"
    )
    lines = [
        *request.change.describe("would change"),
        f"Nothing is scheduled yet. These steps must be done by {utc(request.execute_by)}:",
        *(f"  {number}. {step}" for number, step in enumerate(steps, 1)),
    ]
    if "gpuSetRoot" in request.change.fields:
        lines.append(
            "The operator's `serve` then submits the GPU manifest to the reporters. To submit it"
            " yourself, repeat this command with --reporter URL."
        )
    return lines


async def guard_against_requests(platform: Platform, change: Change, plan: Plan) -> Plan:
    """Extend the trustee's plan for a change that pending requests would undo, because each states
    the whole specification. The plan objects to those that would bring back replaced GPUs. For
    other fields, the parties may want the request's value, so it only names the request."""
    cluster_id = change.cluster_id
    vehicle = await find_vehicle(platform, cluster_id)
    if vehicle is None:
        return plan
    steps = list(plan.steps)
    terms = list(plan.terms)
    for call, pending in await _pending_changes(platform, change):
        undone = [field for field in change.fields if pending.after[field] != change.after[field]]
        if not undone or pending.from_epoch <= change.from_epoch:
            continue
        call_id = short_id(call.id)
        if "gpuSetRoot" in undone and _has_trustees_consent(call):
            text = f"Object to request {call_id}."
            steps.append(vehicle.step("consent", call.target, call.data, False, text=text))
            terms.append(await _describe_objection(platform, call, pending))
        elif _is_unopposed(call):
            terms.append(
                grave_risk(
                    f"the pending request {call_id} would undo this change. Object to it with"
                    f" `rackstream consent object {cluster_id} {call_id}`, and request it again"
                    " once this change applies."
                )
            )
    return replace(plan, steps=steps, terms=terms)


def _has_trustees_consent(call: PendingCall) -> bool:
    """Before contract release 0.5.0, silence can count as consent."""
    answer = call.consents.get(Office.TRUSTEE)
    return answer.agreed if answer else not call.keeps_promises


def _is_unopposed(call: PendingCall) -> bool:
    return all(consent.agreed for consent in call.consents.values())


async def _describe_objection(platform: Platform, call: PendingCall, pending: Change) -> str:
    requested_at = min(consent.given_at for consent in call.consents.values())
    then = await spec_at(platform, pending.cluster_id, epoch_at(requested_at))
    return grave_risk(
        f"request {short_id(call.id)} would bring the old GPUs back, so you also object to it. Once"
        " this change applies, request it again:"
        f" `rackstream {renewal(pending.cluster_id, then, pending.after)}`. All parties must then"
        " agree again."
    )


async def _pending_changes(platform: Platform, change: Change) -> list[tuple[PendingCall, Change]]:
    """List the requests for a new specification of the same cluster."""
    found = []
    for call in await pending_calls(platform, await vehicle_of(platform, change.cluster_id)):
        arguments = VehicleCall(call.target, call.data).arguments("ClusterRegistry", "scheduleSpec")
        if arguments:
            _, from_epoch, spec = arguments
            found.append((call, replace(change, from_epoch=from_epoch, after=by_field(spec))))
    return found


async def _require_votable(
    platform: Platform, vehicle: Vehicle, cluster_id: int, call: VehicleCall
) -> None:
    """Raise ContractReverted if the change is beyond what any vote can approve."""
    governance = await governance_of(vehicle)
    if governance is None or governance.governor is None:
        return
    consent = vehicle.encode("consent", call.target, call.data, True)
    step = governance.governor.step("propose", [vehicle.address], [0], [consent], "", text="")
    revert = await _revert_for_trustee(platform, cluster_id, step)
    if revert is not None and revert.name == "HolderGovernor_TermOutOfRange":
        raise revert


async def _revert_for_trustee(
    platform: Platform, cluster_id: int, step: Step
) -> ContractReverted | None:
    """Simulate a step as the cluster's trustee, so that each release's own rules decide."""
    trustees = await members_of(platform, roles.over(roles.TRUSTEE, cluster_id))
    try:
        if trustees:
            await simulate(platform, [step], trustees[0])
    except ContractReverted as revert:
        return revert
    return None
