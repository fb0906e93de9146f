"""The state of nodes, from a reporter that has no summary of them."""

import httpx
import pytest

from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.nodes import NodeState, NodeStates
from rackstream.types import STILL_IN_SERVICE_MS
from rackstream.web.machine import node_states

NOW = 1_000_000
ACTIVE_AGENT, SILENT_AGENT, RETIRED_AGENT = ("0x" + digit * 40 for digit in "123")


@pytest.mark.asyncio
async def test_nodes__reporter_of_an_earlier_release__counted_from_the_manifest():
    in_service = {"a": ACTIVE_AGENT, "b1": SILENT_AGENT, "b2": SILENT_AGENT}
    records = [GpuRecord(*gpu, 0, STILL_IN_SERVICE_MS, 60_000) for gpu in in_service.items()]
    gpus = GpuSet(1, [*records, GpuRecord("gone", RETIRED_AGENT, 0, 1, 60_000)])
    answers = {
        "/1/gpus": gpus.to_json(),
        "/1": {"agents": [{"agent": ACTIVE_AGENT, "throughMs": NOW * 1_000}]},
    }

    def answer(request):
        found = answers.get(request.url.path)
        return httpx.Response(200 if found else 404, json=found)

    async with httpx.AsyncClient(transport=httpx.MockTransport(answer)) as http:
        states = await node_states._nodes(http, "http://reporter.invalid/1", gpus.root, NOW)

    listed = [
        NodeState(SILENT_AGENT, gpus=2, first_uuid="b1", sampled_until=None, is_silent=True),
        NodeState(ACTIVE_AGENT, gpus=1, first_uuid="a", sampled_until=NOW, is_silent=False),
    ]
    assert states == NodeStates(nodes=2, gpus=3, silent_nodes=1, silent_gpus=2, listed=listed)
