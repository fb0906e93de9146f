"""Builds the notices about a change of operator, for the old one, the new one and the trustee."""

from collections.abc import Iterator, Sequence
from typing import Final

from rackstream.domain.formatting import CENT, dollars, utc
from rackstream.domain.types import DAY_SECONDS, ClusterId
from rackstream.finance.loans.messages.calls import short_id
from rackstream.finance.votes.course import Course
from rackstream.invest.duties.messages import action_in
from rackstream.invest.notices.notice import ALERT, INFO, WARNING, Action, Kind, Notice
from rackstream.own.clusters.handover import TERMS_USED_UP
from rackstream.own.clusters.reader.operator_pay import OperatorAccount, OperatorPay

_REMINDER_SECONDS: Final = 30 * DAY_SECONDS
"""How long before its successor can take a former operator's pay the notice is repeated."""


def _withdrawal(cluster_id: ClusterId) -> Action:
    return action_in("Withdraw it", cluster_id, "/operator", f"income withdraw-costs {cluster_id}")


def former_pay(
    cluster_id: ClusterId, terms: Sequence[OperatorAccount], now: int
) -> Iterator[Notice]:
    """Tell a former operator of the pay for its `terms`. Pay after a withdrawal is news again."""
    ready = [term for term in terms if term.ready_usd6 >= CENT]
    if not ready:
        return
    until = min(term.kept_until for term in ready)
    since = f"From {utc(until)} on, the" if now < until else "The"
    text = (
        f"{dollars(sum(term.ready_usd6 for term in ready))} of pay for your hours as operator is"
        f" ready. {since} operator in office can take it instead."
    )
    is_urgent = now >= until - _REMINDER_SECONDS
    yield Notice(
        Kind.HANDOVER_DUE,
        ALERT if is_urgent else WARNING,
        cluster_id,
        text,
        _withdrawal(cluster_id),
        deadline=until if now < until else None,
        key=f"former-{sum(term.paid_usd6 for term in terms)}",
        step=f"last-days-{until}" if is_urgent else "",
    )


def shared_pay(cluster_id: ClusterId, pay: OperatorPay) -> Iterator[Notice]:
    """Tell an operator that the cluster records no more terms."""
    if pay.has_terms and pay.passes_on:
        text = f"{TERMS_USED_UP} That includes you: withdraw your pay often."
        yield Notice(Kind.SHARED_PAY, WARNING, cluster_id, text, _withdrawal(cluster_id))


def handover(cluster_id: ClusterId, usd6: int, call_id: bytes, ready_at: int | None) -> Notice:
    text = (
        f"A change of operator is proposed, and you have not withdrawn {dollars(usd6)} of your pay."
        " Withdraw it now and again just before the change, or the next operator can take it."
    )
    action = _withdrawal(cluster_id)
    key = short_id(call_id)
    return Notice(Kind.HANDOVER_DUE, WARNING, cluster_id, text, action, deadline=ready_at, key=key)


def takeover(course: Course) -> Notice:
    """Tell a new operator how to get its own keys registered."""
    cluster_id = course.cluster_id
    text = (
        "You are the new operator, but only your predecessor’s keys can sign measurements. Run this"
        " command in an empty folder on the GPUs’ machine, with the alias of this account, a node"
        " and the platform’s address. Then run `rackstream apply` and `rackstream serve`, and send"
        " gpus.json to the trustee. Until then, your hours count as down."
    )
    action = Action("Set up your agent", f"/cluster/{cluster_id}/operator", course.command or "")
    key = course.id[:10]
    return Notice(Kind.TAKEOVER_DUE, WARNING, cluster_id, text, action, key=key)


def dismissal(cluster_id: ClusterId, at: int, *, keeps_pay: bool, has_other_job: bool) -> Notice:
    powers = "It can no longer withdraw pay, set prices or lease out GPUs."
    if keeps_pay:
        powers = "It keeps the pay for its hours, but can no longer set prices or lease out GPUs."
    text = (
        f"On {utc(at)}, this account ceased to be the cluster’s operator. {powers} Keep the agent"
        " running until the successor’s list of GPUs is in force, or they count as down."
    )
    action = action_in("See the cluster", cluster_id, "/operator", f"cluster view {cluster_id}")
    # An issuer that hires an operator has dismissed itself.
    severity = INFO if has_other_job else WARNING
    return Notice(Kind.DISMISSED, severity, cluster_id, text, action, since=at, key=at)


def successors_gpus(course: Course) -> Notice:
    cluster_id = course.cluster_id
    text = (
        f"{course.successor} is the new operator: get its list of GPUs. Until you register that,"
        " only its predecessor’s keys can sign measurements."
    )
    command = f"cluster spec schedule {cluster_id} --gpus gpus.json"
    action = action_in("Register the GPUs", cluster_id, "/operator", command)
    return Notice(Kind.GPUS_DUE, WARNING, cluster_id, text, action, key=course.id[:10])
