"""Builds the notices of duties. Each says what waits, what silence costs, and the command."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from rackstream.domain.formatting import counted, utc
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.finance.loans.messages.calls import describe_call, short_id
from rackstream.finance.offerings.contract import OfferingState, Office
from rackstream.finance.offerings.reader.offerings import OfferingReading
from rackstream.finance.offerings.reader.outdated_requests import OutdatedRequest
from rackstream.finance.offerings.reader.pending_calls import PendingCall
from rackstream.invest.notices.notice import ALERT, INFO, WARNING, Action, Kind, Notice
from rackstream.oracle.reporters.reader import OpenDispute
from rackstream.own.clusters.offering_terms import ALLOTMENT_SECONDS
from rackstream.own.shares.contract import Order, OrderKind, OrderStatus


def action_in(label: str, cluster_id: int, page: str, command: str) -> Action:
    return Action(label, f"/cluster/{cluster_id}{page}", f"rackstream {command}")


# -- the platform's roles -----------------------------------------------------------------------


def ruling(dispute: OpenDispute, now: int, *, delays_acceptance: bool) -> Notice:
    cluster_id = dispute.cluster_id
    subject = f"{cluster_id} --epoch {dispute.epoch}"
    outcome = "the hour counts as down" if dispute.is_refuted else "the posted metrics count"
    text = (
        f"The metrics of the hour from {utc(epoch_start(dispute.epoch))} are disputed, and no later"
        f" hour becomes final. Without your ruling by {utc(dispute.deadline_at)}, {outcome}."
    )
    if delays_acceptance:
        text += " Rule today: the acceptance test waits, which can cost the supplier its escrow."
    label = "Rule, with --stand or --figures"
    action = action_in(label, cluster_id, "#machine", f"dispute rule {subject}")
    if now >= dispute.deadline_at:
        action = action_in("Close it", cluster_id, "#machine", f"dispute expire {subject}")
    return Notice(
        Kind.RULING_DUE,
        ALERT if delays_acceptance else WARNING,
        cluster_id,
        text,
        action,
        deadline=dispute.deadline_at,
        key=dispute.epoch,
    )


def opening(offering: OfferingReading) -> Notice:
    cluster_id = offering.cluster_id
    closes_at = offering.terms.closes_at
    text = (
        "The sponsor has fixed the terms. Nobody can subscribe until you open the offering, and"
        f" without subscribers it fails on {utc(closes_at)}."
    )
    command = "offering create --file cluster.toml"
    action = action_in("Check and open it", cluster_id, "/offering", command)
    return Notice(Kind.OPENING_DUE, WARNING, cluster_id, text, action, deadline=closes_at)


def appointment(cluster_id: ClusterId, elected: Address | None) -> Notice:
    text = "The cluster has no trustee. It cannot go live, borrow or recover a wallet without one."
    if elected:
        text = f"The holders have voted for {elected} as trustee. Only you can make that change."
    command = f"cluster appoint {cluster_id} --power trustee --who {elected or 'ADDRESS'}"
    action = action_in("Appoint the trustee", cluster_id, "", command)
    return Notice(Kind.TRUSTEE_DUE, WARNING, cluster_id, text, action, key=elected or "")


# -- a cluster's roles --------------------------------------------------------------------------


def final_terms(cluster_id: ClusterId) -> Notice:
    text = "The cluster is registered. Its offering cannot open until you fix the terms."
    command = f"offering finalize {cluster_id} --file cluster.toml"
    action = action_in("Fix the terms", cluster_id, "", command)
    return Notice(Kind.TERMS_DUE, WARNING, cluster_id, text, action)


def allotment(offering: OfferingReading, now: int) -> Iterator[Notice]:
    """Yield the deadline for issuing the shares. It becomes an alert if a day was not enough."""
    if offering.state is not OfferingState.ALLOTTING:
        return
    cluster_id = offering.cluster_id
    totals = offering.totals
    deadline = offering.terms.closes_at + ALLOTMENT_SECONDS
    would_fail = totals.issued_shares < offering.terms.soft_cap_shares
    outcome = "the offering fails" if would_fail else "their investors get a refund instead"
    text = (
        f"Only {totals.issued_shares:,} of {counted(totals.subscribed_shares, 'paid share')} are"
        " issued, and a keeper’s budget may not cover the rest. Unless they are issued by"
        f" {utc(deadline)}, {outcome}."
    )
    action = action_in("Issue them", cluster_id, "/offering", f"offering allot {cluster_id}")
    severity = ALERT if now >= offering.terms.closes_at + DAY_SECONDS else WARNING
    yield Notice(Kind.ALLOTMENT_DUE, severity, cluster_id, text, action, deadline=deadline)


def consent(
    cluster_id: ClusterId,
    call: PendingCall,
    office: Office,
    *,
    debts: Mapping[Address, int],
    now: int,
) -> Iterator[Notice]:
    """Yield a notice if the call waits for this role's answer, or only for its execution."""
    is_requested = any(answer.agreed for answer in call.consents.values())
    if not is_requested or call.outdated or call.lapses_at <= now:
        return
    key = short_id(call.id)
    title = describe_call(call.data, call.target, debts).title
    deadline = call.lapses_at
    is_asked = office is Office.SPONSOR or office in call.waits_for
    if call.ready_at is not None and call.ready_at <= now:
        kind = Kind.EXECUTION_DUE
        verb = "execute"
        text = f"This change is agreed, and lapses on {utc(deadline)} unless executed: {title}."
    elif is_asked and office not in call.consents:
        kind = Kind.CONSENT_DUE
        verb = "approve"
        deadline = min(call.ready_at or deadline, deadline)
        outcome = "can be made without you" if deadline == call.ready_at else "lapses"
        text = f"Approve this change, or object: {title}. On {utc(deadline)} it {outcome}."
    else:
        return
    command = f"consent {verb} {cluster_id} {key}"
    action = action_in(f"{verb.capitalize()} it", cluster_id, "/loans#consents", command)
    yield Notice(kind, WARNING, cluster_id, text, action, deadline=deadline, key=key)


def outdated_request(cluster_id: ClusterId, call: PendingCall) -> Iterator[Notice]:
    """Yield a notice if a request would undo a later repair, and nobody objects to it yet."""
    if call.outdated is None or not all(answer.agreed for answer in call.consents.values()):
        return
    key = short_id(call.id)
    text = (
        f"Request {key} is older than the last change of GPUs, and would bring dead GPUs and stolen"
        " keys back. The keeper leaves it, but anybody can execute it once it is agreed. The"
        f" trustee must object, and request it anew: `rackstream {call.outdated.command}`."
    )
    command = f"consent object {cluster_id} {key}"
    action = action_in("The trustee objects", cluster_id, "/loans#consents", command)
    severity = WARNING if call.ready_at is None else ALERT
    yield Notice(Kind.REPAIR_DUE, severity, cluster_id, text, action, key=key)


def undone_repair(cluster_id: ClusterId, made: OutdatedRequest, now: int) -> Notice:
    start = epoch_start(made.from_epoch)
    text = (
        "A request that is older than the last change of GPUs was executed. From"
        f" {utc(start)} on, it brings dead GPUs and stolen keys back."
    )
    label = "The trustee registers the operator’s list"
    command = f"cluster spec schedule {cluster_id} --gpus gpus.json"
    deadline = None
    if now < start:
        text += f" The trustee must withdraw it, and request it anew: `rackstream {made.command}`."
        label = "The trustee withdraws it"
        command = f"cluster spec cancel {cluster_id}"
        deadline = start
    action = action_in(label, cluster_id, "/operator", command)
    return Notice(Kind.REPAIR_DUE, ALERT, cluster_id, text, action, deadline=deadline, key=start)


def legal_order(
    order: Order, now: int, refusal: str | None = None, *, is_trustee: bool
) -> Iterator[Notice]:
    """Yield the next step of an order, for the trustee or the transfer agent. `refusal` says why an
    order that is due cannot be executed."""
    if order.dismissed_agent:
        verb = "view" if is_trustee else "adopt"
        step = f"a transfer agent to adopt or cancel it, because {order.dismissed_agent} has left"
    elif order.status is OrderStatus.PROPOSED:
        verb = "confirm" if is_trustee else "view"
        step = "the trustee’s confirmation"
    elif is_trustee or now < order.executable_at:
        return
    elif order.kind is OrderKind.RECOVERY:
        verb = "view"
        step = f"its execution by the new wallet, {order.to}"
    else:
        verb = "view" if refusal else "execute"
        step = "its execution"
    text = (
        f"Legal order {order.order_id} against {order.owner} waits for {step}. It lapses on"
        f" {utc(order.expires_at)}."
    )
    if refusal:
        text += f" It would fail now. {refusal}"
    command = f"legal-order {verb} {order.order_id}"
    yield Notice(
        Kind.ORDER_DUE,
        INFO if verb == "view" and not refusal else WARNING,
        ClusterId(order.cluster_id),
        text,
        action_in(f"{verb.capitalize()} it", order.cluster_id, "", command),
        deadline=order.expires_at,
        key=f"{order.order_id}-{'adopt' if order.dismissed_agent else int(order.status)}",
    )


def passed_on(duty: Notice, role: str, wallet: Address) -> Notice:
    """Fit a duty about `wallet` to a reader who must know of it, but may not send its order."""
    text = f"{duty.text} Ask {role} to run `{duty.action.command}`."
    action = Action("See the wallet", f"/portfolio/{wallet}", f"rackstream portfolio view {wallet}")
    return replace(duty, text=text, action=action)


def freeze(cluster_id: ClusterId, wallet: Address, ends_at: int) -> Notice:
    text = (
        f"The transfer agent has frozen shares of {wallet}. Unless the trustee confirms the freeze,"
        f" anybody can lift it from {utc(ends_at)} on."
    )
    command = f"share freeze confirm {cluster_id} --wallet {wallet}"
    action = action_in("Confirm it", cluster_id, "", command)
    return Notice(Kind.FREEZE_DUE, WARNING, cluster_id, text, action, deadline=ends_at, key=wallet)
