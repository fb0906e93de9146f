"""Tells the parties of a cluster if another cluster lists its GPUs. It warns, and never refuses."""

from collections.abc import Sequence
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.domain.attestation.shared_gpus import Comparison
from rackstream.domain.formatting import counted
from rackstream.domain.terms import Risk, grave_risk

HEADING: Final = "Same GPUs in two clusters"


async def read_risks(platform: Platform, cluster_id: int, urls: Sequence[str] = ()) -> list[Risk]:
    """Ask a reporter afresh: one of `urls`, if there are any."""
    if urls:
        platform.reporters.urls = urls
    found = await platform.reporters.shared_gpus(fresh=True)
    return [
        grave_risk(pair.describe(cluster_id), heading=HEADING, cluster_id=cluster_id)
        for pair in found.of(cluster_id)
    ]


def describe_check(found: Comparison, cluster_id: int) -> str:
    """Say how far a cluster's GPUs were compared. Empty if they are shared: a notice says that."""
    if found.of(cluster_id):
        return ""
    if cluster_id not in found.compared:
        return "They were not compared with other clusters’ GPUs."
    if found.missing:
        others = counted(len(found.missing), "other cluster")
        return f"They were not compared with the GPUs of {others}."
    return "No other cluster here lists their UUIDs or serial numbers."
