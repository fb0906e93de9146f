"""Judges a recomputed hour in the light of its dispute, and names the next step against it.

- After a ruling, the samples are compared with the settled metrics. A corrected report only warns.
- After an expired dispute, nobody has vouched for the metrics, and nobody can change them. So a
  difference only warns.
- Otherwise a difference fails the audit, and comes with the command that moves its dispute on.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from rackstream.chain.platform import Platform
from rackstream.domain.formatting import utc
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import ClusterId, Epoch
from rackstream.oracle.audit.checks.event_stream import EventStream
from rackstream.oracle.audit.checks.figure_lines import changes, figure_lines, lines_of_sample
from rackstream.oracle.audit.checks.finding import AuditWarning, Line


class Undecided(NamedTuple):
    deadline_at: int


class Settled(NamedTuple):
    disputed: ClusterFigures
    counted: ClusterFigures
    is_by_arbiter: bool

    @property
    def is_upheld(self) -> bool:
        return self.is_by_arbiter and self.counted == self.disputed


Disputes = dict[tuple[ClusterId, Epoch], Undecided | Settled]


async def read_disputes(platform: Platform, to_block: int) -> Disputes:
    """Return the state of every hour that has been disputed."""
    disputes: Disputes = {}
    if (record := platform.deployment.find("Disputes")) is None:
        return disputes
    wanted = {platform.contract("Disputes"): ("Challenged", "Refuted", "DisputeSettled")}
    async for event in EventStream(platform.client, wanted, record.block, to_block):
        fields = event.event.fields
        key = fields["clusterId"], fields["epoch"]
        if event.name == "DisputeSettled":
            disputes[key] = Settled(
                disputed=ClusterFigures.unpack(fields["figures"]),
                counted=ClusterFigures.unpack(fields["counted"]),
                is_by_arbiter=fields["byArbiter"],
            )
        else:
            disputes[key] = Undecided(fields["deadlineAt"])
    return disputes


class Judgement(NamedTuple):
    lines: Sequence[Line]
    remedy: str = ""
    warning: AuditWarning | None = None


@dataclass(frozen=True, kw_only=True)
class ComparedHour:
    """A cluster's hour, as it was reported and as its samples give it.

    Attributes:
        evidence: The comparisons of the samples' root, signatures and chips.
        is_bound: Whether the report's Merkle root commits to the listed samples.
        is_partial: Whether `computed` covers only some shards.
        is_late: Whether the report came too late for its energy to count.
        final_at: The end of the dispute window.
    """

    epoch: Epoch
    reported: ClusterFigures
    computed: ClusterFigures
    evidence: Sequence[Line]
    is_bound: bool
    is_partial: bool
    is_late: bool
    final_at: int

    def judge(self, dispute: Undecided | Settled | None, now: int) -> Judgement:
        if isinstance(dispute, Settled):
            return self._after(dispute)
        lines = [*self._compare(self.computed, self.reported), *self.evidence]
        # The arbiter cannot correct what does not count, so such a dispute would lose its bond.
        if _agree(self._compare_counted(self.reported)):
            return Judgement(lines)
        return Judgement(lines, self._next_step(dispute, now))

    def counted(self, figures: ClusterFigures) -> ClusterFigures:
        return replace(figures, energy_wh=0) if self.is_late else figures

    def _after(self, dispute: Settled) -> Judgement:
        lines = self._compare_counted(dispute.counted)
        view = f"`rackstream dispute view {self._arguments}`"
        remedy = "" if _agree(lines) else f"The arbiter's ruling contradicts the samples: {view}."
        if dispute.is_upheld:
            return Judgement([*lines, *self.evidence], remedy)
        if dispute.is_by_arbiter:
            text = f"the arbiter set {changes(dispute.disputed, dispute.counted)} ({view})"
            return Judgement(lines, remedy, self._warning("corrected report", text))
        lines += self.evidence
        if _agree(lines):
            return Judgement(lines)
        names = "; ".join(line.name for line in lines if not line.agrees)
        text = f"nobody ruled, and the counted metrics differ from the samples in: {names} ({view})"
        agreeing = [line for line in lines if line.agrees]
        return Judgement(agreeing, warning=self._warning("expired dispute", text))

    def _next_step(self, dispute: Undecided | None, now: int) -> str:
        hour = f"This hour (epoch {self.epoch})"
        if dispute is None and now >= self.final_at:
            return f"{hour} could be disputed only until {utc(self.final_at)}."
        if dispute is not None and now >= dispute.deadline_at:
            command = f"rackstream dispute expire {self._arguments}"
            return f"{hour} is disputed, but the arbiter's time is over. End it:\n  {command}"
        right = changes(self.counted(self.reported), self.counted(self.computed))
        if dispute is None:
            state = f"{hour} can be disputed until {utc(self.final_at)}, with a bond."
            command = f"open {self._arguments} --statement 'The signed samples give {right}'"
        else:
            state = f"{hour} is disputed. The arbiter can rule until {utc(dispute.deadline_at)}."
            command = f"rule {self._arguments} --figures {right} --blame"
        if self.is_partial:
            return f"{state} For the right metrics and the command, leave out --shards."
        if not (self.is_bound and _agree(self.evidence)):
            state += "\nThese samples may not be the report's: first audit with another --reporter."
        return f"{state}\n  rackstream dispute {command}"

    @property
    def _arguments(self) -> str:
        return f"{self.reported.cluster_id} --epoch {self.epoch}"

    def _compare(self, computed: ClusterFigures, found: ClusterFigures) -> list[Line]:
        return (lines_of_sample if self.is_partial else figure_lines)(computed, found)

    def _compare_counted(self, found: ClusterFigures) -> list[Line]:
        return self._compare(self.counted(self.computed), self.counted(found))

    def _warning(self, kind: str, text: str) -> AuditWarning:
        start = epoch_start(self.epoch)
        return AuditWarning(
            kind=kind,
            cluster_id=self.reported.cluster_id,
            start=start,
            end=epoch_end(self.epoch),
            text=f"for the hour from {utc(start)}, {text}",
        )


def _agree(lines: Sequence[Line]) -> bool:
    return all(line.agrees for line in lines)
