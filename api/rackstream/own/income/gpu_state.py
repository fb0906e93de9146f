"""Says whether a cluster's GPUs are up now."""

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import takewhile

from rackstream.chain.views import ClusterStatus
from rackstream.domain.formatting import percent, rough_duration, utc
from rackstream.domain.revenue.track_record import is_disrupted, is_down
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import Epoch
from rackstream.own.clusters.reader.blocks import ClusterReading


@dataclass(frozen=True)
class GpuState:
    """The state in a word for a table, and in a sentence that goes on after the cluster's name."""

    word: str
    sentence: str
    colour: str = "default"

    @property
    def cell(self) -> str:
        return f"[{self.colour}]{self.word}[/]"


def gpu_state(cluster: ClusterReading, hours: Mapping[Epoch, ClusterFigures], now: int) -> GpuState:
    """Judge by the newest of the reported `hours`, whether it is final or not."""
    status = cluster.registered.status
    if status is ClusterStatus.RETIRED:
        return GpuState("retired", "is retired.")
    if status < ClusterStatus.LIVE:
        return GpuState(status.name.lower(), "is not live.")
    newest_first = sorted(hours, reverse=True)
    newest = newest_first[0] if hours else Epoch(cluster.registered.first_epoch - 1)
    age = rough_duration(now - epoch_end(newest))
    if cluster.reports.is_stale:
        text = f"has had no report for {age}: nobody knows whether its GPUs are up."
        return GpuState("unknown", text, "yellow")
    if not hours:
        return GpuState("no report", "has no report yet.")
    reading = f"The reading is {age} old."
    if down := list(takewhile(lambda epoch: is_down(hours[epoch]), newest_first)):
        since = epoch_start(down[-1])
        is_whole = len(down) < len(hours) or down[-1] <= cluster.registered.first_epoch
        length = rough_duration(epoch_end(newest) - since)
        start = f"since {utc(since)} ({length})" if is_whole else f"for at least {length}"
        return GpuState(f"down {length}", f"has been DOWN {start}. {reading}", "red")
    hour = hours[newest]
    if is_disrupted(hour):
        part = percent(hour.available_gpu_seconds, hour.contracted_gpu_seconds)
        return GpuState("partly up", f"is partly up, at {part}. {reading}", "yellow")
    return GpuState("up", f"is up. {reading}", "green")
