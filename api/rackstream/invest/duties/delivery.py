"""Builds the notices of duties on the way from an open offering to paid GPUs."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from rackstream.chain.views import ClusterStatus
from rackstream.domain.formatting import UNIT, counted, dollars, utc
from rackstream.domain.terms import Risk
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS, ZERO_DIGEST, Address, ClusterId
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.loans.reader.loans import LoansReading
from rackstream.finance.offerings.acceptance import Acceptance
from rackstream.finance.offerings.contract import OfferingState
from rackstream.finance.offerings.delivery_risks import (
    describe_postponement,
    margin_warning,
    postpone_by,
)
from rackstream.finance.offerings.reader.offerings import OfferingReading
from rackstream.finance.offerings.reader.pending_calls import PendingCall, new_payee_of
from rackstream.invest.duties.messages import action_in
from rackstream.invest.notices.notice import ALERT, INFO, WARNING, Action, Kind, Notice, see
from rackstream.own.clusters.deal.funding import PlannedLoan
from rackstream.own.clusters.offering_terms import LoanLimits
from rackstream.own.clusters.reader.blocks import ClusterReading
from rackstream.own.clusters.reader.registry import postponement_command

_LAST_DAYS_SECONDS: Final = 14 * DAY_SECONDS
"""How long before its deadline a notice appears, if most offerings never need it."""


def undersubscribed(offering: OfferingReading, now: int) -> Iterator[Notice]:
    closes_at = offering.terms.closes_at
    missing = offering.terms.soft_cap_shares - offering.totals.subscribed_shares
    if missing > 0 and 0 < closes_at - now <= _LAST_DAYS_SECONDS and not offering.is_token_issue:
        needed = counted(missing, "more share")
        text = f"The offering fails unless it sells {needed} by {utc(closes_at)}."
        action = _view(offering)
        yield Notice(
            Kind.UNDERSUBSCRIBED, INFO, offering.cluster_id, text, action, deadline=closes_at
        )


def _view(offering: OfferingReading) -> Action:
    return see(offering.cluster_id, "See the offering", "/offering", "offering view")


def _awaits_hardware(cluster: ClusterReading, offering: OfferingReading) -> bool:
    return offering.state is OfferingState.SOLD and cluster.registered.status < ClusterStatus.LIVE


def _last_go_live(offering: OfferingReading) -> int:
    """Measuring begins at the next full hour, which must not be after the delivery date."""
    return offering.terms.deliver_by // EPOCH_SECONDS * EPOCH_SECONDS


def going_live(
    cluster: ClusterReading, offering: OfferingReading, *, has_scheduled_gpus: bool
) -> Iterator[Notice]:
    if not _awaits_hardware(cluster, offering):
        return
    deadline = _last_go_live(offering)
    cost = f"The offering fails unless the cluster is live before {utc(deadline)}."
    if cluster.spec.gpu_set_root != ZERO_DIGEST:
        text = f"The GPUs are registered: certify them when they run. {cost}"
        command = f"cluster go-live {cluster.id} --certificate DOCUMENT"
        action = action_in("Take the cluster live", cluster.id, "/offering", command)
        yield Notice(Kind.GO_LIVE_DUE, WARNING, cluster.id, text, action, deadline=deadline)
    elif not has_scheduled_gpus:
        text = f"The shares are sold: get the list of GPUs from the operator. {cost}"
        action = _register(cluster.id)
        yield Notice(Kind.GPUS_DUE, WARNING, cluster.id, text, action, deadline=deadline)


def _register(cluster_id: ClusterId) -> Action:
    command = f"cluster spec schedule {cluster_id} --gpus gpus.json"
    return action_in("Register the GPUs", cluster_id, "/offering", command)


def later_batch(acceptance: Acceptance) -> Iterator[Notice]:
    """Tell the trustee of a live cluster by when it must register the missing GPUs."""
    if not acceptance.unregistered_gpus or acceptance.is_late:
        return
    cluster_id = acceptance.offering.cluster_id
    deadline = acceptance.register_by
    text = (
        f"The offering awaits {counted(acceptance.unregistered_gpus, 'more GPU')}: get the list of"
        f" all GPUs from the operator. Those that are registered after {utc(deadline)} cannot pass"
        " their test in time, and are not paid for."
    )
    severity = WARNING if deadline - acceptance.now <= _LAST_DAYS_SECONDS else INFO
    action = _register(cluster_id)
    yield Notice(Kind.GPUS_DUE, severity, cluster_id, text, action, deadline=deadline, key="later")


def cancellation(cluster_id: ClusterId, risk: Risk) -> Notice:
    action = action_in(
        "Cancel the offering", cluster_id, "/offering", f"offering cancel {cluster_id}"
    )
    return Notice(
        Kind.CANCELLATION_DUE, ALERT, cluster_id, risk.text, action, headline=risk.heading
    )


def _is_postponing(calls: Iterable[PendingCall]) -> bool:
    return any(
        VehicleCall(call.target, call.data).arguments("Offering", "postpone") for call in calls
    )


def hardware(
    cluster: ClusterReading, offering: OfferingReading, calls: Iterable[PendingCall], now: int
) -> Iterator[Notice]:
    """Yield the deadline for going live, for supplier and sponsor."""
    if _awaits_hardware(cluster, offering):
        deadline = _last_go_live(offering)
        remedy = describe_postponement(offering, now)
        if _is_postponing(calls):
            remedy = f"A later date is requested: `rackstream consent list {cluster.id}`."
        text = (
            f"The shares are sold. Unless the GPUs are delivered and live before {utc(deadline)},"
            f" the offering fails, and its escrow is refunded. {remedy}"
        )
        action = _view(offering)
        yield Notice(Kind.DELIVERY_DUE, WARNING, cluster.id, text, action, deadline=deadline)


def acceptance_test(cluster: ClusterReading, acceptance: Acceptance) -> Notice:
    """Tell supplier and sponsor when the missing GPUs can be accepted, or to evaluate the test."""
    if acceptance.needs_evaluation:
        return _evaluation(acceptance)
    offering = acceptance.offering
    text = acceptance.describe()
    is_close = margin_warning(offering, acceptance.now) is not None
    if is_close and not acceptance.is_late:
        text += f" A dispute can delay the test. {describe_postponement(offering, acceptance.now)}"
    if cluster.reports.is_disputed:
        text = f"A dispute holds up the test: ask the arbiter to rule today. {text}"
    return Notice(
        Kind.ACCEPTANCE_DUE,
        WARNING if is_close or acceptance.is_late or cluster.reports.is_disputed else INFO,
        cluster.id,
        text,
        _view(offering),
        deadline=offering.terms.deliver_by,
        key="late" if acceptance.is_late else "",
    )


def _evaluation(acceptance: Acceptance) -> Notice:
    """It becomes a warning if no keeper has done it within a day."""
    offering = acceptance.offering
    text = (
        "GPUs are only paid for, and the next test only begins, once somebody evaluates this one."
        f" Do that by {utc(acceptance.evaluate_by)}."
    )
    if acceptance.is_late:
        text += f" {acceptance.describe()}"
    is_overdue = acceptance.now > acceptance.ends_at + acceptance.finality_seconds + DAY_SECONDS
    return Notice(
        Kind.ACCEPTANCE_DUE,
        WARNING if is_overdue or acceptance.is_late else INFO,
        offering.cluster_id,
        text,
        see(offering.cluster_id, "Evaluate it", "/offering", "offering pay-supplier"),
        deadline=acceptance.evaluate_by,
        key=offering.test_ends_with,
        headline="Acceptance test is over",
    )


def postponement(
    offering: OfferingReading, calls: Iterable[PendingCall], now: int, *, can_ask: bool
) -> Iterator[Notice]:
    """Remind of the last day to ask for a later delivery date, until somebody has asked."""
    deadline = postpone_by(offering)
    if (
        _is_postponing(calls)
        or not offering.awaits_gpus
        or not 0 < deadline - now <= _LAST_DAYS_SECONDS
    ):
        return
    cluster_id = offering.cluster_id
    text = (
        f"Delivery of {counted(offering.missing_gpus, 'GPU')} is due on"
        f" {utc(offering.terms.deliver_by)}. {describe_postponement(offering, now)}"
    )
    action = _view(offering)
    if can_ask:
        action = Action("Ask for a later date", action.path, postponement_command(cluster_id))
    kind = Kind.POSTPONEMENT_DUE
    yield Notice(kind, INFO, cluster_id, text, action, deadline=deadline, key=deadline)


def unproposed_loan(
    cluster: ClusterReading,
    offering: OfferingReading,
    loans: LoansReading,
    limits: Mapping[Address, LoanLimits],
    *,
    now: int,
) -> Iterator[Notice]:
    """Tell the sponsor of the loan that must pay for the hardware that the shares do not."""
    if not loans.undrawn_usd6 or any(now < loan.state.starts_at for loan in loans.loans):
        return
    rank, limit = next(
        (rank, limits[loan.address])
        for rank, loan in enumerate(loans.loans, start=1)
        if not (loan.state.lent_usd6 or limits[loan.address].is_spare)
    )
    needed_usd6 = loans.unfinanced_usd6 if offering.awaits_gpus else loans.undrawn_usd6
    usd6 = min(needed_usd6, limit.principal_usd6)
    if usd6 < UNIT:
        return
    planned = PlannedLoan.within(limit, usd6, cluster.spec.depreciation_life_seconds)
    text = (
        f"The shares did not pay for all of the hardware. The supplier waits for a loan of"
        f" {dollars(usd6)}, and nobody can lend until you and the trustee agree on its terms."
    )
    # Repayment in one sum is a risk that the sponsor has to choose itself.
    repayment = " --repayment equal" if planned.repayment == "equal" else ""
    command = (
        f"loan propose {cluster.id} --loan {rank} --principal {usd6 // UNIT} --rate-bps"
        f" {planned.rate_bps} --periods {planned.periods}{repayment} --lend-until DATE"
    )
    action = action_in("Propose it, at this rate or less", cluster.id, "/loans", command)
    yield Notice(Kind.LOAN_DUE, INFO, cluster.id, text, action, key=rank)


def supplier_money(offering: OfferingReading, calls: Iterable[PendingCall]) -> Iterator[Notice]:
    cluster_id = offering.cluster_id
    if usd6 := offering.releasable_usd6:
        text = f"{dollars(usd6)} is due to you, and stays in escrow until somebody releases it."
        action = action_in(
            "Release it", cluster_id, "/offering", f"offering pay-supplier {cluster_id}"
        )
        key = offering.totals.released_usd6
        yield Notice(Kind.PAYMENT_DUE, INFO, cluster_id, text, action, key=key)
    for call in calls:
        if payee := new_payee_of(call.data):
            text = f"It is proposed that {payee} replaces you as supplier, and gets the escrow."
            command = f"consent list {cluster_id}"
            action = action_in("See the change", cluster_id, "/loans#consents", command)
            kind = Kind.RUNNING_NOTICE
            yield Notice(kind, ALERT, cluster_id, text, action, deadline=call.ready_at, key=payee)
