"""Versions of the rules for computing an epoch's metrics, and the epochs that each applies to.

Reporters co-sign a report only if they compute the same metrics, so all must use the same version
for an epoch. The version depends on the epoch, not on when its metrics are computed.
`CONTRIBUTING.md` explains how to add a version.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from rackstream.domain.errors import Incoherent, Malformed, OutOfRange
from rackstream.domain.signing.codec import parse_uint
from rackstream.domain.telemetry.figures import Measured, ServiceWindow, measure_gpu
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.telemetry.xids import DRAINING_XIDS_1, DRAINING_XIDS_2, DRAINING_XIDS_4
from rackstream.domain.types import UINT32_MAX, Epoch


@dataclass(frozen=True, slots=True)
class Rules:
    """One version of the rules. It has a field for each rule that differs between versions."""

    draining_xids: frozenset[int]
    """The GPU error codes (XIDs) that count as downtime."""
    is_sharded: bool = False
    """Whether samples are grouped into shards (see `sample_tree`). If not, one flat tree covers all
    samples (`SampleSet`), and proposals list individual batches."""
    needs_proofs: bool = False
    """Whether a GPU of an attested cluster counts only if its chip signed a proof. Without the
    proof, the GPU's samples are dropped (`rackstream.domain.attestation.admission`)."""

    def measure_gpu(
        self, gpu: ServiceWindow, samples: Iterable[Sample], start_ms: int, end_ms: int
    ) -> Measured:
        return measure_gpu(gpu, samples, start_ms, end_ms, self.draining_xids)


FIRST_VERSION: Final = 1
"""The rules version from epoch 0 on. A reporter that publishes no version uses this one."""

RULES: Final[dict[int, Rules]] = {
    FIRST_VERSION: Rules(DRAINING_XIDS_1),
    2: Rules(DRAINING_XIDS_2),
    3: Rules(DRAINING_XIDS_2, is_sharded=True),
    4: Rules(DRAINING_XIDS_4, is_sharded=True, needs_proofs=True),
}
"""The rules by version. Never change or remove an entry: past epochs are recomputed with it."""

DEFAULT_SWITCH_OVERS: Final[Mapping[int, Epoch]] = {
    2: Epoch(501_816),  # 2027-04-01 00:00 UTC
    3: Epoch(504_000),  # 2027-07-01 00:00 UTC
    4: Epoch(506_208),  # 2027-10-01 00:00 UTC
}
"""The epoch in which each version after 1 starts, unless the deployment record has a schedule."""

NEW_SWITCH_OVERS: Final[Mapping[int, Epoch]] = {4: Epoch(1)}
"""The first epoch of each later rules version, as written into a new deployment's record."""


class RuleDifference(NamedTuple):
    """The first epoch in which two reporters use different rules, and each reporter's version."""

    epoch: Epoch
    own: int
    other: int


@dataclass(frozen=True, slots=True)
class RuleSchedule:
    """Maps each version of the rules to the epoch in which it takes effect (None: not scheduled).

    Raises Incoherent unless version 1 starts at epoch 0 and the start epochs strictly increase.
    """

    first_epochs: Mapping[int, Epoch | None]

    def __post_init__(self) -> None:
        if self.first_epochs.get(FIRST_VERSION) != 0:
            raise Incoherent(
                f"version {FIRST_VERSION} of the measurement rules starts with epoch"
                f" {self.first_epochs.get(FIRST_VERSION)}, expected epoch 0",
                value=self.first_epochs.get(FIRST_VERSION),
                limit=0,
            )
        latest = -1
        for version, epoch in sorted(self.first_epochs.items()):
            if epoch is None:
                continue
            if epoch <= latest:
                raise Incoherent(
                    f"version {version} of the measurement rules starts with epoch {epoch}, but"
                    f" must start later than the previous version (epoch {latest})",
                    value=epoch,
                    limit=latest,
                )
            latest = epoch

    def version_at(self, epoch: Epoch) -> int:
        return max(
            version
            for version, first in self.first_epochs.items()
            if first is not None and first <= epoch
        )

    def rules_at(self, epoch: Epoch) -> Rules:
        """Return the rules that apply to `epoch`. Do not call this on another reporter's schedule,
        which may contain versions that this release does not know."""
        return RULES[self.version_at(epoch)]

    def first_sharded_epoch(self) -> Epoch | None:
        """The first epoch whose rules use shards, or None if no such epoch is scheduled."""
        starts = self.first_epochs.items()
        return min(
            (first for n, first in starts if first is not None and RULES[n].is_sharded),
            default=None,
        )

    def next_switch_over(self, epoch: Epoch) -> Epoch | None:
        """Return the first epoch after `epoch` in which the version changes, or None."""
        return min(self._starts_after(epoch), default=None)

    def difference(self, other: RuleSchedule, since: Epoch) -> RuleDifference | None:
        """The first epoch from `since` on for which the schedules differ; None if there is none."""
        for epoch in sorted({since, *self._starts_after(since), *other._starts_after(since)}):
            own = self.version_at(epoch)
            others = other.version_at(epoch)
            if own != others:
                return RuleDifference(epoch, own, others)
        return None

    def _starts_after(self, epoch: Epoch) -> list[Epoch]:
        return [
            first for first in self.first_epochs.values() if first is not None and first > epoch
        ]


def schedule_of(recorded: Mapping[int, Epoch], switch_overs: Mapping[int, Epoch]) -> RuleSchedule:
    """Build a deployment's schedule of rule versions.

    Both arguments map versions to their first epochs. `recorded` comes from the deployment record.
    If it is empty, DEFAULT_SWITCH_OVERS is used instead. `switch_overs` comes from the settings,
    and overrides `recorded`. The settings may postpone a version so far that it no longer starts
    before a newer version. That newer version is then dropped, unless the settings list it too.

    If the settings postpone a version to or past the start of a newer version, the newer version
    is dropped from the schedule, unless the settings list it too.

    Raises:
        OutOfRange: This release does not know a version.
        Incoherent: See `RuleSchedule`.
    """
    planned = {
        version: first
        for version, first in (recorded or DEFAULT_SWITCH_OVERS).items()
        if all(epoch < first for earlier, epoch in switch_overs.items() if earlier < version)
    }
    first_epochs = {FIRST_VERSION: Epoch(0), **planned, **switch_overs}
    for version in first_epochs:
        if version not in RULES:
            raise OutOfRange(
                "the version of the measurement rules", version, min(RULES), max(RULES)
            )
    return RuleSchedule({version: first_epochs.get(version) for version in sorted(RULES)})


def parse_schedule(value: object) -> RuleSchedule:
    """Parse the schedule that a reporter publishes: `[{"version": 1, "firstEpoch": 0}, …]`.

    Old releases publish no schedule, so None means version 1 only. Raises InvalidInput.
    """
    if value is None:
        return RuleSchedule({FIRST_VERSION: Epoch(0)})
    if not isinstance(value, list) or not all(isinstance(entry, Mapping) for entry in value):
        raise Malformed("rules", value, "a list of objects")
    return RuleSchedule(
        {
            parse_uint(entry.get("version"), "version", UINT32_MAX): (
                None
                if entry.get("firstEpoch") is None
                else Epoch(parse_uint(entry["firstEpoch"], "firstEpoch", UINT32_MAX))
            )
            for entry in value
        }
    )
