"""Finds the GPUs that two clusters have in service at the same time, now or later.

Only the names that a manufacturer gave are compared: UUIDs and serial numbers, without case, prefix
and chip id. Names such as MINE-0 or node7/3 can rightly occur in many clusters.

1. Each manifest is reduced once to `fingerprints`, which take eight bytes a GPU.
2. `repeated` finds the fingerprints that several clusters have. Usually there are none.
3. `find_overlaps` compares the names and the times in service of those GPUs alone.
"""

import re
from array import array
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import Final, NamedTuple

from rackstream.domain.formatting import LAST_DATE, counted, utc
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.types import STILL_IN_SERVICE_MS

_MAKERS_NAME: Final = re.compile(
    rb" *(?:gpu-)?([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d{10,}|pcb\d{6}-\d{4})"
    rb"(?:\+[0-9a-f]{16})? *"
)


class Listing(NamedTuple):
    """A GPU manifest, and the Unix milliseconds in which a cluster uses it."""

    cluster_id: int
    root: bytes
    from_ms: int
    until_ms: int


class Overlap(NamedTuple):
    """A time in which two clusters, the older one first, both have some GPUs in service."""

    cluster_ids: tuple[int, int]
    from_ms: int
    until_ms: int


class _Claim(NamedTuple):
    cluster_id: int
    from_ms: int
    until_ms: int


@dataclass(frozen=True, slots=True)
class SharedGpus:
    """The number of GPUs that two clusters both list. Times are Unix seconds: `starts_at` is None
    if the overlap has begun, and `ends_at` is None if no end is scheduled."""

    cluster_ids: tuple[int, int]
    gpu_count: int
    starts_at: int | None
    ends_at: int | None

    def other_than(self, cluster_id: int) -> int:
        older, newer = self.cluster_ids
        return older if cluster_id == newer else newer

    def describe(self, cluster_id: int) -> str:
        """Describe the overlap to the investors of one of the two clusters."""
        start = f" from {utc(self.starts_at)} on" if self.starts_at else ""
        end = f" A scheduled change ends this on {utc(self.ends_at)}." if self.ends_at else ""
        return (
            f"Cluster {self.other_than(cluster_id)} also lists {counted(self.gpu_count, 'GPU')} of"
            f" this cluster{start}. A GPU can back only one of them.{end}"
        )


@dataclass(frozen=True, slots=True)
class Comparison:
    """The result of comparing the GPU manifests of all open clusters."""

    shared: Sequence[SharedGpus] = ()
    compared: Sequence[int] = ()
    missing: Sequence[int] = ()

    def of(self, cluster_id: int) -> list[SharedGpus]:
        return [pair for pair in self.shared if cluster_id in pair.cluster_ids]


def identity_of(name: bytes) -> bytes | None:
    """Return a GPU's name without case, prefix and chip id; None if no manufacturer gave it."""
    match = _MAKERS_NAME.fullmatch(name.lower())
    return match[1] if match else None


def fingerprints(table: GpuTable) -> array[int]:
    """Hash the identities of a manifest's GPUs. The hashes are valid only in this process."""
    return array("q", map(hash, filter(None, map(identity_of, table.names()))))


def repeated(by_cluster: Iterable[Sequence[array[int]]]) -> set[int]:
    """Find the fingerprints that occur in several clusters. Each cluster has one array for each of
    its manifests. The largest cluster is only scanned, so it needs no memory."""
    seen = set[int]()
    found = set[int]()
    clusters = sorted(by_cluster, key=lambda manifests: sum(map(len, manifests)))
    for manifests in clusters:
        for manifest in manifests:
            found |= seen.intersection(manifest)
        if manifests is not clusters[-1]:
            seen.update(*manifests)
    return found


def find_overlaps(
    lists: Iterable[tuple[Listing, GpuTable]], suspects: Collection[int]
) -> Counter[Overlap]:
    """Count the GPUs of each overlap. Only those whose fingerprint is a suspect are compared."""
    claims = defaultdict[bytes, tuple[_Claim, ...]](tuple)
    known: dict[_Claim, _Claim] = {}
    for listing, table in lists:
        for name, row in zip(table.names(), table.roster, strict=True):
            if (identity := identity_of(name)) and hash(identity) in suspects:
                from_ms = max(row.from_ms, listing.from_ms)
                claim = _Claim(listing.cluster_id, from_ms, min(row.until_ms, listing.until_ms))
                claims[identity] += (known.setdefault(claim, claim),)
    overlaps = Counter[Overlap]()
    for same_claims, count in Counter(claims.values()).items():
        overlaps.update(dict.fromkeys(_overlaps_of(same_claims), count))
    return overlaps


def _overlaps_of(claims: Iterable[_Claim]) -> Iterator[Overlap]:
    """Yield one overlap for each pair of clusters that have one GPU at the same time."""
    spans = defaultdict[tuple[int, int], list[int]](list)
    for older, newer in combinations(sorted(claims), 2):
        from_ms = max(older.from_ms, newer.from_ms)
        until_ms = min(older.until_ms, newer.until_ms)
        if older.cluster_id != newer.cluster_id and from_ms < until_ms:
            spans[older.cluster_id, newer.cluster_id] += from_ms, until_ms
    for cluster_ids, times in spans.items():
        yield Overlap(cluster_ids, min(times), max(times))


def shared_at(overlaps: Mapping[Overlap, int], now_ms: int) -> list[SharedGpus]:
    """Add up each pair's overlaps that have not ended."""
    pairs = defaultdict[tuple[int, int], list[Overlap]](list)
    for overlap in sorted(overlaps):
        if overlap.until_ms > now_ms:
            pairs[overlap.cluster_ids].append(overlap)
    shared = []
    for cluster_ids, found in pairs.items():
        from_ms = min(overlap.from_ms for overlap in found)
        until_ms = max(overlap.until_ms for overlap in found)
        shared.append(
            SharedGpus(
                cluster_ids=cluster_ids,
                gpu_count=sum(overlaps[overlap] for overlap in found),
                starts_at=_seconds(from_ms) if from_ms > now_ms else None,
                ends_at=_seconds(until_ms) if until_ms < STILL_IN_SERVICE_MS else None,
            )
        )
    return shared


def _seconds(ms: int) -> int:
    """A manifest may name a time that no calendar has."""
    return min(ms // 1_000, LAST_DATE)
