"""Reads a model server's Prometheus metrics."""

import asyncio
import re
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from rackstream.domain.errors import UpstreamUnavailable
from rackstream.sell.gateway.inference.upstream import Upstream, Upstreams

READ_SECONDS: Final = 2.0

# vLLM has a thousand samples, and a full parser would hold up the streams.
_SAMPLE: Final = rb"\n(%b)(?:\{.*\})? +(\d{1,20}(?:\.\d+)?(?:e\+?\d{1,2})?)"


async def read_metrics(
    upstreams: Upstreams, server: Upstream, names: Iterable[bytes]
) -> dict[bytes, float]:
    """Return the sum of each metric's samples. Metrics that cannot be read are left out."""
    sums: dict[bytes, float] = {}
    with suppress(UpstreamUnavailable, TimeoutError):
        async with asyncio.timeout(READ_SECONDS):
            _, text = await upstreams.read(server, "/metrics")
        for name, value in re.findall(_SAMPLE % b"|".join(names), b"\n" + text):
            sums[name] = sums.get(name, 0.0) + float(value)
    return sums
