"""Determines whether a cluster's GPU chips must prove that they exist, and which chips.

A cluster promises such proofs by appending the chip family to the `gpuModel` of its specification:
`B200+GB100`. The manifest then identifies the chips. Each GPU's name ends in the per-device
identifier (PDI) of its chip: `GPU-…+2921CE551E4EEDA3`.
"""

import re
from collections import defaultdict
from collections.abc import Iterable
from enum import StrEnum
from itertools import pairwise
from typing import Final, NamedTuple

from rackstream.domain.errors import Duplicated, Malformed
from rackstream.domain.telemetry.gpu_set import GpuRecord
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.types import Epoch

_SUFFIXED: Final = re.compile(r"(.+)\+(G[A-Z][0-9]{3}|[0-9A-F]{16})")
_PDI_DIGITS: Final = 16


class Level(StrEnum):
    """The kind of evidence that a cluster's GPUs exist."""

    DECLARED = "declared"
    """Only the operator's agents say that the GPUs exist."""
    PROMISED = "promised"
    """The specification promises proofs. But so far, no hour has been reported under a version of
    the rules that requires proofs."""
    ATTESTED = "attested"
    """A GPU counts as available in an hour only if its chip signed in that hour."""


class Name(NamedTuple):
    """A `gpuModel` or GPU name, split into its base and optional suffix (chip family or PDI)."""

    base: str
    family: str | None = None
    pdi: str | None = None


def split_name(name: str) -> Name:
    """Split a `gpuModel` into model and family, or a GPU's name into UUID and PDI."""
    match = _SUFFIXED.fullmatch(name)
    if match is None:
        return Name(name)
    base, suffix = match.groups()
    return Name(base, pdi=suffix) if len(suffix) == _PDI_DIGITS else Name(base, family=suffix)


def name_with_pdi(uuid: str, pdi: int) -> str:
    return f"{uuid}+{pdi:016X}"


def required_family(gpu_model: str, schedule: RuleSchedule, epoch: Epoch) -> str | None:
    """Return the chip family that must sign in `epoch`, or None if no proofs are required.
    `gpu_model` comes from that epoch's specification."""
    return split_name(gpu_model).family if schedule.rules_at(epoch).needs_proofs else None


def level_of(gpu_model: str, schedule: RuleSchedule, reported: Epoch | None) -> Level:
    """Return how well it is proven that a cluster's GPUs exist. `reported` is the newest epoch that
    was reported for the cluster with this `gpu_model`, or None if there is none."""
    if split_name(gpu_model).family is None:
        return Level.DECLARED
    is_enforced = reported is not None and schedule.rules_at(reported).needs_proofs
    return Level.ATTESTED if is_enforced else Level.PROMISED


def check_chips(gpus: Iterable[GpuRecord]) -> None:
    """Check that each GPU in the manifest of an attested cluster names a chip of its own.

    Raises Malformed if a GPU's name has no PDI. Raises Duplicated if two entries have the same PDI
    and their periods of service overlap.
    """
    windows: defaultdict[str, list[tuple[int, int]]] = defaultdict(list)
    for gpu in gpus:
        pdi = split_name(gpu.uuid).pdi
        if pdi is None:
            raise Malformed(
                "uuid",
                gpu.uuid,
                "UUID+PDI (the chip id) in an attested cluster. Run `rackstream agent manifest"
                " --attested` on each node",
            )
        windows[pdi].append((gpu.from_ms, gpu.until_ms))
    for pdi, listed in windows.items():
        if any(later[0] < earlier[1] for earlier, later in pairwise(sorted(listed))):
            raise Duplicated("chip", pdi)
