"""Lets a posted reading name a cluster. It then stands for that cluster's unnamed GPUs."""

from __future__ import annotations

from collections.abc import Container, Sequence
from contextlib import suppress
from typing import Any

from rackstream.agent.sources.posts import ALL_OTHERS
from rackstream.chain.contracts.symbols import ClusterNames
from rackstream.chain.platform import Platform
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.errors import Duplicated, Incoherent, Malformed, NotFound, OutOfRange, short_repr


async def expand_clusters(
    platform: Platform, entries: Sequence[dict[str, Any]], clusters: Sequence[GpuSet]
) -> list[dict[str, Any]]:
    """Replace each reading of a cluster by one for each of its GPUs that the post does not name.

    The cluster's name is in the field `cluster`, or in `gpu` if no GPU has that name.
    """
    names = ClusterNames(platform.registry, "GET /v1/clusters")
    gpus = {int(cluster.cluster_id): [gpu.uuid for gpu in cluster] for cluster in clusters}
    owners = {uuid: cluster_id for cluster_id, uuids in gpus.items() for uuid in uuids}

    async def cluster_of(entry: dict[str, Any]) -> int | None:
        """The cluster that the entry stands for. None if it is for one GPU, or for all."""
        gpu = str(entry.get("gpu", ALL_OTHERS))
        if "cluster" in entry:
            cluster_id = await _simulated_cluster(names, entry.pop("cluster"), gpus)
            if owners.get(gpu, cluster_id) != cluster_id:
                raise Incoherent(
                    f"the GPU {short_repr(gpu)} is in cluster {owners[gpu]}, not {cluster_id}"
                )
            return cluster_id if gpu == ALL_OTHERS else None
        # A number here is more likely a GPU's index than a cluster's id.
        if gpu != ALL_OTHERS and gpu not in owners and not gpu.isdecimal():
            # Any other name is refused later, as an unknown GPU.
            with suppress(NotFound, OutOfRange):
                return await _simulated_cluster(names, gpu, gpus)
        return None

    of_gpus = []
    of_clusters: dict[int, dict[str, Any]] = {}
    for reading in map(dict, entries):
        cluster_id = await cluster_of(reading)
        if cluster_id is None:
            of_gpus.append(reading)
        elif cluster_id in of_clusters:
            raise Duplicated("cluster", cluster_id)
        else:
            of_clusters[cluster_id] = reading
    named = {str(reading.get("gpu")) for reading in of_gpus}
    return of_gpus + [
        reading | {"gpu": uuid}
        for cluster_id, reading in of_clusters.items()
        for uuid in gpus[cluster_id]
        if uuid not in named
    ]


async def _simulated_cluster(names: ClusterNames, name: object, simulated: Container[int]) -> int:
    if isinstance(name, bool) or not isinstance(name, str | int):
        raise Malformed("the field cluster", name, 'a symbol such as "MINE", or an id')
    cluster_id = await names.find(str(name))
    if cluster_id not in simulated:
        raise NotFound(
            f"cluster {cluster_id} is not a live cluster with simulated GPUs", value=cluster_id
        )
    return cluster_id
