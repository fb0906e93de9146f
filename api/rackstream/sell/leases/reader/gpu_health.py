"""Asks a reporter which of a cluster's GPUs are failing."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import httpx

from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import LimitedClient
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.types import BPS, EPOCH_SECONDS, GpuId

_HEALTHY_BPS: Final = 9_000
"""A healthy GPU has at least this share of the best GPU's uptime. The clock would be the wrong
measure, because the newest samples have not arrived yet."""


def failing_gpus(urls: Sequence[str], cluster_id: int, now: int) -> set[GpuId] | None:
    """Judge the GPUs by the hour before `now`. None if no reporter has seen a GPU work in it."""
    query = {"from": now - EPOCH_SECONDS, "to": now, "step": EPOCH_SECONDS, "byGpu": True}
    with LimitedClient(max_bytes=BULK_MAX_BYTES, timeout=60) as http:
        for url in urls:
            with suppress(httpx.HTTPError, httpx.InvalidURL, ValueError, LookupError, TypeError):
                answer = http.get(
                    f"{url.rstrip('/')}/v1/clusters/{cluster_id}/metrics", params=query
                )
                gpus = answer.raise_for_status().json()["points"][0]["gpus"]
                uptimes = {str(gpu["uuid"]): gpu["availableGpuSeconds"] for gpu in gpus}
                if needed := max(uptimes.values(), default=0) * _HEALTHY_BPS // BPS:
                    return {
                        gpu_id_of(uuid) for uuid, seconds in uptimes.items() if seconds < needed
                    }
    return None
