"""Turns readings of a cluster into notices, without doing any I/O."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import takewhile
from typing import Final

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.views import ClusterSpec, ClusterStatus
from rackstream.domain.formatting import dollars, percent, price, utc
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.track_record import idle_hours, is_down
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import BPS, DAY_HOURS, Address, ClusterId, Epoch
from rackstream.finance.auctions.messages import (
    describe_reserve,
)
from rackstream.finance.loans.messages.calls import describe_call
from rackstream.finance.offerings.reader.pending_calls import PendingCall
from rackstream.invest.notices.notice import (
    ALERT,
    INFO,
    LASTING_DAYS,
    WARNING,
    Action,
    Kind,
    Notice,
    Severity,
    see,
)
from rackstream.oracle.reporters.bonds import Bonds
from rackstream.own.clusters.reader.blocks import ClusterReading
from rackstream.own.income.status import describe_day

_COSTS: Final[Mapping[str, tuple[str, Callable[[int], str]]]] = {
    "tariff_usd6_per_kwh": ("the price of a kWh", price),
    "contracted_rate_usd6_per_gpu_hour": ("the operator’s rate for a GPU-hour", price),
    "pue_bps": ("the energy charged for each kWh that the GPUs use", lambda bps: percent(bps, BPS)),
    "gpu_max_power_watts": ("the power limit of a GPU", "{} W".format),
    "gpu_count": ("the number of GPUs", str),
    "reserve_share_bps": ("the reserve’s part of the income", lambda bps: percent(bps, BPS)),
    "reserve_target_usd6": ("the reserve’s target", price),
}
"""The label and formatter of each specification field whose increase lowers holders' income."""

_SUPERSEDED: Final = {Kind.RETIRED: Kind.SOLD, Kind.STALE: Kind.DISPUTED}
"""Maps a kind of notice to the kind that hides it when both are present."""


def without_superseded(notices: Sequence[Notice]) -> list[Notice]:
    kinds = {notice.kind for notice in notices}
    return [notice for notice in notices if _SUPERSEDED.get(notice.kind) not in kinds]


def for_buyer(notices: Iterable[Notice]) -> Iterator[Notice]:
    """A pending vote asks holders to act. To a buyer it is news, and no risk to accept."""
    for notice in notices:
        is_vote = notice.kind in (Kind.REQUEST, Kind.DELEGATION, Kind.VOTE)
        yield replace(notice, severity=INFO) if is_vote else notice


def not_checked(cluster_id: ClusterId, what: str, severity: Severity = WARNING) -> Notice:
    text = f"This cluster’s {what} could not be read, so a warning may be missing."
    action = see(cluster_id, "Try again", "", "cluster view")
    return Notice(Kind.NOT_CHECKED, severity, cluster_id, text, action, key=what.split()[0])


def warn_bonds(cluster_id: ClusterId, bonds: Bonds) -> Iterator[Notice]:
    if count := len(bonds.unbonded):
        text = (
            f"The bond of {count} of the {len(bonds.members)} reporters is lost. Until the oracle"
            " admin replaces them, they count towards the quorum, and false metrics cost them"
            " nothing."
        )
        action = Action("See the reporters", f"/cluster/{cluster_id}", "rackstream reporter list")
        yield Notice(Kind.UNBONDED, WARNING, cluster_id, text, action, key=count)


def warn_state(cluster: ClusterReading, unbooked_usd6: int = 0) -> Iterator[Notice]:
    """Yield notices if a cluster is retired or suspended, or its metrics are stale or disputed."""
    status = cluster.registered.status
    reports = cluster.reports
    action = see(cluster.id, "See the cluster", "", "cluster view")
    if status is ClusterStatus.RETIRED:
        text = "This cluster is retired: it earns nothing more, and its shares are not traded."
        text += reserve_note(cluster)
        yield Notice(Kind.RETIRED, WARNING, cluster.id, text, action, since=retired_at(cluster))
        return
    if status is ClusterStatus.SUSPENDED:
        text = "This cluster is suspended: it gets no new leases or loans, so its income can fall."
        yield Notice(Kind.SUSPENDED, WARNING, cluster.id, text, action)
    action = see(cluster.id, "See the last measured hours", "#machine", "cluster uptime")
    epoch = reports.meters.epoch or cluster.registered.first_epoch - 1
    held = "new income is held back for the highest possible running cost"
    if reports.is_disputed:
        text = f"Metrics of this cluster are disputed: until the arbiter has decided, {held}."
        yield Notice(Kind.DISPUTED, WARNING, cluster.id, text, action, key=epoch)
    if reports.is_stale and status >= ClusterStatus.LIVE:
        since = epoch_end(Epoch(epoch))
        text = f"No new metrics since {utc(since)}: nobody knows what the GPUs did, and {held}."
        if unbooked_usd6:
            text += (
                f" That covers only the last day. Late reports can charge later income up to"
                f" {dollars(unbooked_usd6)} more."
            )
        yield Notice(Kind.STALE, WARNING, cluster.id, text, action, since=since, key=epoch)


def warn_lost_work(
    cluster_id: ClusterId, ledger: Ledger, posted: Mapping[Epoch, ClusterFigures]
) -> Iterator[Notice]:
    """Yield one notice if the GPUs are down or idle. `posted` has hours that are not final yet."""
    measured = {**ledger.measured, **posted}
    newest_first = sorted(measured, reverse=True)
    down = list(takewhile(lambda epoch: is_down(measured[epoch]), newest_first))
    if down:
        available = sum(measured[epoch].available_gpu_seconds for epoch in down)
        contracted = sum(measured[epoch].contracted_gpu_seconds for epoch in down)
        since = epoch_start(down[-1])
        text = (
            f"The GPUs were available {percent(available, contracted, decimals=1)} of the measured"
            f" time since {utc(since)}. They earn nothing while they are down."
        )
        action = see(cluster_id, "See the machine", "#machine", "cluster uptime")
        notice = Notice(Kind.OUTAGE, WARNING, cluster_id, text, action, since=since, key=since)
        if (days := (down[0] - down[-1] + 1) // DAY_HOURS) >= LASTING_DAYS:
            notice = replace(notice, headline=f"GPUs down for {days} days", is_lasting=True)
        yield notice
    elif idle := idle_hours(ledger):
        recent, usual = (
            percent(time.busy_gpu_seconds, time.contracted_gpu_seconds, decimals=1)
            for time in map(ledger.work.gpu_time, (idle, ledger.basis))
        )
        since = epoch_start(Epoch(idle.start))
        text = (
            f"They were busy {recent} of the time, against {usual} in the period behind the"
            " estimate. Little has been paid for these days, so the estimate may be far too high."
        )
        action = see(cluster_id, "See the record", "", "cluster uptime")
        headline = f"{Kind.IDLE} since {describe_day(since)}"
        yield Notice(
            Kind.IDLE,
            WARNING,
            cluster_id,
            text,
            action,
            since=since,
            key=since,
            headline=headline,
            is_lasting=len(idle) >= LASTING_DAYS * DAY_HOURS,
        )


def warn_offices(
    cluster_id: ClusterId, offices: Mapping[str, Sequence[Address]]
) -> Iterator[Notice]:
    """Yield a notice if an offered cluster has lost its operator."""
    if "sponsor" in offices and not offices["operator"]:
        text = "The operator was dismissed, and income can stop until a successor takes over."
        action = see(cluster_id, "See the votes", "/votes", "vote list")
        yield Notice(Kind.NO_OPERATOR, WARNING, cluster_id, text, action, is_lasting=True)


def reserve_note(cluster: ClusterReading) -> str:
    is_final = cluster.reports.meters.epoch >= cluster.registered.last_epoch
    note = describe_reserve(cluster.income, retired_at(cluster), is_final=is_final)
    return f" {note}" if note else ""


def retired_at(cluster: ClusterReading) -> int | None:
    last = cluster.registered.last_epoch
    return epoch_end(Epoch(last)) if cluster.registered.first_epoch and last else None


def warn_scheduled_spec(cluster: ClusterReading, spec: ClusterSpec, at: int) -> Iterator[Notice]:
    """Yield a notice if the specification that starts at Unix time `at` raises costs."""
    rises = []
    for field, (label, format_value) in _COSTS.items():
        before = getattr(cluster.spec, field)
        after = getattr(spec, field)
        if before < after:
            rises.append(f"{label} rises from {format_value(before)} to {format_value(after)}")
    if rises:
        changes = ", and ".join(rises)
        text = f"On {utc(at)}, {changes}, which is paid before holders."
        action = see(cluster.id, "Sell before then, if you disagree", "/market", "trade list")
        yield Notice(Kind.COST_RISE, WARNING, cluster.id, text, action, deadline=at, key=at)


def reserve_draw_notice(event: DecodedEvent, at: int) -> Notice:
    fields = event.fields
    cluster_id = event.fields["clusterId"]
    text = (
        f"On {utc(at)} the trustee paid {dollars(fields['amountUsd6'])} from the reserve for new"
        f" hardware to {fields['payee']}, and income fills the reserve again before holders get it."
    )
    action = see(cluster_id, "See the reserve", "#spec", "cluster view")
    key = fields["totalUsd6"]
    return Notice(Kind.RESERVE_DRAW, INFO, cluster_id, text, action, since=at, key=key)


def warn_vehicle(cluster_id: ClusterId, is_replaced: bool, at: int | None) -> Iterator[Notice]:
    """Yield a notice if the registrar has replaced the Vehicle, or can do so from time `at` on."""
    if is_replaced or at:
        verb = f"can replace, from {utc(at)} on," if at else "has replaced"
        text = (
            f"The registrar {verb} the contract that issues this cluster’s shares (its Vehicle),"
            " which ends the offering’s limits, the holders’ vote and the lenders’ enforcement."
        )
        action = see(cluster_id, "See the terms at stake", "/offering", "offering view")
        kind = Kind.VEHICLE_REPLACED
        yield Notice(kind, ALERT, cluster_id, text, action, deadline=at, key=at or "")


def new_issuer(cluster_id: ClusterId, at: int, *, is_done: bool) -> Notice:
    change = f"was replaced on {utc(at)}" if is_done else f"can be replaced from {utc(at)} on"
    text = (
        f"This cluster’s issuer {change}. The new one can raise costs, retire the cluster, and"
        " appoint a transfer agent who can freeze your shares and income."
    )
    action = see(cluster_id, "See the cluster", "", "cluster view")
    deadline = None if is_done else at
    key = f"done-{at}" if is_done else at
    return Notice(Kind.NEW_ISSUER, ALERT, cluster_id, text, action, deadline=deadline, key=key)


def warn_calls(
    cluster_id: ClusterId, calls: Iterable[PendingCall], debts: Mapping[Address, int], now: int
) -> Iterator[Notice]:
    """Yield a notice for each agreed change that is not made yet. `debts` has each loan's debt."""
    action = see(cluster_id, "See the change", "/loans#consents", "consent list")
    for call in calls:
        if call.ready_at is not None:
            deadline = call.ready_at if call.ready_at > now else None
            when = f"from {utc(deadline)} on" if deadline else "at any time"
            title = describe_call(call.data, call.target, debts).title
            text = f"This change is agreed, and can be made {when}: {title}."
            kind = Kind.NEW_LOAN if call.target in debts else Kind.RUNNING_NOTICE
            key = call.id.hex()[:16]
            yield Notice(kind, WARNING, cluster_id, text, action, deadline=deadline, key=key)
