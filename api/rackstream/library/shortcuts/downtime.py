"""Counts the hours that become downtime when a shortcut moves the clock, so that it can say so."""

from collections.abc import Collection, Mapping
from contextlib import suppress

from rackstream.chain.platform import Platform
from rackstream.domain.errors import PeerUnavailable
from rackstream.domain.formatting import abridged, counted
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import Epoch
from rackstream.library.shortcuts.hours import has_samples, local_reporters


async def skipped_hours(platform: Platform, until: int) -> dict[int, int]:
    """Count each cluster's hours without samples, from the running one up to the epoch `until`.

    Clusters that have no such hour are left out. Call this before the clock moves.
    """
    running = epoch_at(await platform.now())
    if until <= running:
        return {}
    reporters = local_reporters(platform)
    skipped = {}
    for cluster_id in range(1, await platform.registry.cluster_count() + 1):
        expected = await platform.oracle.next_epoch(cluster_id)
        if not expected:
            continue
        _, last = await platform.registry.epoch_range(cluster_id)
        first = Epoch(max(expected, running))
        count = min(until, last + 1 if last else until) - first
        # A reporter that does not know the cluster yet has no samples of it.
        with suppress(PeerUnavailable):
            if count > 0 and reporters and await has_samples(reporters[0], cluster_id, first):
                count -= 1
        if count > 0:
            skipped[cluster_id] = count
    return skipped


def describe_downtime(skipped: Mapping[int, int]) -> str:
    """Such as "Cluster 1 counts as down for 48 hours without readings." """
    return " ".join(
        _describe([number for number in skipped if skipped[number] == hours], hours)
        for hours in sorted(set(skipped.values()), reverse=True)
    )


def describe_early_hours(skipped: Mapping[int, int]) -> list[str]:
    """Warn of the hours that pass before a new cluster's first one."""
    if not skipped:
        return []
    return [
        "The clock skipped to a new cluster's first hour, which is the next full one."
        f" {describe_downtime(skipped)}"
    ]


def name_clusters(cluster_ids: Collection[int]) -> str:
    names = ", ".join(abridged([str(number) for number in cluster_ids]))
    return f"cluster {names}" if len(cluster_ids) == 1 else f"clusters {names}"


def _describe(cluster_ids: Collection[int], hours: int) -> str:
    verb = "counts" if len(cluster_ids) == 1 else "count"
    subject = name_clusters(cluster_ids).capitalize()
    return f"{subject} {verb} as down for {counted(hours, 'hour')} without readings."
