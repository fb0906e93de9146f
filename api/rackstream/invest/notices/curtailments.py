"""Tells holders of a curtailment. An announcement explains an outage, and never hides it."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from rackstream.domain.revenue.track_record import Outage, is_down, outages
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import ClusterId, Epoch
from rackstream.invest.notices.notice import INFO, Action, Kind, Notice
from rackstream.sell.leases.reader.curtailments import Curtailment, find_cause


def with_curtailments(
    notices: Iterable[Notice],
    cluster_id: ClusterId,
    curtailments: Sequence[Curtailment],
    *,
    measured: Mapping[Epoch, ClusterFigures],
    now: int,
) -> Iterator[Notice]:
    """Name the curtailment behind an outage among `notices`, and announce the next one."""
    cause = None
    for notice in notices:
        if notice.kind is Kind.OUTAGE and curtailments:
            *_, outage = outages(measured, is_down)
            cause = find_cause(curtailments, outage)
            yield _explained(notice, cause, outage) if cause else notice
        else:
            yield notice
    coming = [found for found in curtailments if found.epochs.stop > epoch_at(now)]
    if coming and coming[0] != cause:
        first = coming[0]
        text = f"The operator announced {first}. These GPUs earn nothing then."
        if len(coming) > 1:
            text += f" {len(coming) - 1:,} more will follow."
        command = f"rackstream power curtailments {cluster_id}"
        action = Action("See the machine", f"/cluster/{cluster_id}#machine", command)
        since = epoch_start(Epoch(first.epochs.start))
        yield Notice(Kind.CURTAILMENT, INFO, cluster_id, text, action, key=since)


def _explained(notice: Notice, cause: Curtailment, outage: Outage) -> Notice:
    text = f"{notice.text} {cause.explain(outage)}"
    headline = "GPUs are curtailed" if cause.accounts_for(outage) else notice.headline
    return replace(notice, text=text, headline=headline)
