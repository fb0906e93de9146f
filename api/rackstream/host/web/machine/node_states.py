"""Asks a reporter which of a cluster's GPU machines send samples. This is not recorded on chain."""

import asyncio
from collections.abc import Sequence
from typing import Final

import httpx
import structlog
from pydantic import TypeAdapter, ValidationError
from pydantic.alias_generators import to_snake

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.domain.errors import InvalidInput, reason_of
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.codec import parse_json, to_hex
from rackstream.domain.telemetry.nodes import NodeStates
from rackstream.domain.types import ClusterId
from rackstream.kit.caches import cached

_log = structlog.get_logger("rackstream.web")

_TIMEOUT_SECONDS: Final = 5
_LISTED_NODES: Final = 100
_KEPT_SECONDS: Final = 30
_KEPT_CLUSTERS: Final = 64


_NODE_STATES: Final = TypeAdapter(NodeStates)


class NodeStateReader:
    """Asks the reporters for the state of GPU machines, and caches the answer for all visitors."""

    def __init__(self, reporter_urls: Sequence[str]) -> None:
        self._urls = reporter_urls

    async def read(self, cluster_id: ClusterId, root: bytes, now: int) -> NodeStates | None:
        """Return the states of the machines in the GPU set `root`; None if no reporter answers."""
        return await self._ask(cluster_id, root, now - now % _KEPT_SECONDS)

    @cached(_KEPT_CLUSTERS)
    async def _ask(self, cluster_id: ClusterId, root: bytes, now: int) -> NodeStates | None:
        async with AsyncLimitedClient() as http:
            for url in self._urls:
                cluster = f"{url.rstrip('/')}/v1/clusters/{cluster_id}"
                try:
                    async with asyncio.timeout(_TIMEOUT_SECONDS):
                        return await _nodes(http, cluster, root)
                except (httpx.HTTPError, TimeoutError, InvalidInput, ValidationError) as error:
                    _log.warning("nodes unknown", reporter=host_of(url), reason=reason_of(error))
        return None


async def download(http: httpx.AsyncClient, url: str) -> bytes:
    return (await http.get(url)).raise_for_status().content


async def _nodes(http: httpx.AsyncClient, cluster: str, root: bytes) -> NodeStates:
    answer = await download(http, f"{cluster}/nodes?root={to_hex(root)}&limit={_LISTED_NODES}")
    return _NODE_STATES.validate_python(_snake_case(parse_json(answer, "nodes")))


def _snake_case(value: object) -> object:
    if isinstance(value, dict):
        return {to_snake(key): _snake_case(entry) for key, entry in value.items()}
    return [_snake_case(entry) for entry in value] if isinstance(value, list) else value
