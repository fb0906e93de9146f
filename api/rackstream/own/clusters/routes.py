"""Defines the REST routes for clusters."""

from pathlib import Path
from typing import Final

from fastapi import Request, Response

from rackstream.kit.web.api import AfterQuery, ClusterIdPath, LastEventId, LimitQuery
from rackstream.kit.web.event_streams import EventStreams, FollowedState
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import site_of
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader, news_of_cluster
from rackstream.own.clusters.schemas import (
    ClusterAnswer,
    ListedClusters,
    cluster_answer,
    clusters_answer,
)

routes: Final = Routes(Path(__file__).parent, "clusters")


@routes.api("/v1/clusters", "List clusters")
async def get_clusters(
    request: Request, after: AfterQuery = 0, limit: LimitQuery = 50
) -> ListedClusters:
    """Clusters are sorted by id. New ones appear at the end, so earlier pages never change."""
    reading = await site_of(request).get(ChainReader).latest()
    found = await reading.clusters(after, limit)
    return clusters_answer(reading.block, reading.cluster_count, after, found)


@routes.api("/v1/clusters/{id}", "Get a cluster", 404)
async def get_cluster(request: Request, cluster_id: ClusterIdPath) -> ClusterAnswer:
    """Returns the holders' income, the GPUs' measured work, and the specification."""
    reading = await site_of(request).get(ChainReader).latest()
    return cluster_answer(reading.block, await reading.cluster(cluster_id))


@routes.events("/v1/clusters/{id}/events", "Follow a cluster", 404)
async def get_cluster_events(
    request: Request, cluster_id: ClusterIdPath, last_event_id: LastEventId = ""
) -> Response:
    """Streams server-sent events, each with the same data as `/v1/clusters/{id}`. The first event
    is sent at once, and another after each final block that changes the cluster. An amount that
    merely keeps growing at its stated rate does not count as a change."""

    async def read(reading: BlockReader) -> FollowedState:
        cluster = await reading.cluster(cluster_id)
        return FollowedState(cluster_answer(reading.block, cluster), news_of_cluster(cluster))

    return await site_of(request).get(EventStreams).follow(read, last_event_id)
