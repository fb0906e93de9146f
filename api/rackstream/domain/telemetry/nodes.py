"""Shows which of a cluster's GPU machines send samples, and which are silent."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from rackstream.domain.signing.codec import to_address
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.types import SILENT_AFTER_SECONDS, Address


@dataclass(frozen=True, slots=True)
class NodeState:
    """One GPU machine. `sampled_until` is None if its agent has sent nothing for hours."""

    agent: Address
    gpus: int
    first_uuid: str
    sampled_until: int | None
    is_silent: bool


@dataclass(frozen=True, slots=True)
class NodeStates:
    """The numbers of machines and GPUs in a cluster, with one page of the list of machines."""

    nodes: int
    gpus: int
    silent_nodes: int
    silent_gpus: int
    listed: Sequence[NodeState]


class NodeCensus:
    """Lists the GPU machines in service at the Unix time `now`. Silent machines come first."""

    def __init__(self, table: GpuTable, through_ms: Mapping[bytes, int], now: int) -> None:
        self._table = table
        self._through_ms = through_ms
        # Include GPUs that enter service within an hour, because their agents must be ready then.
        self._window = start_ms, end_ms = now * 1_000, now * 1_000 + EPOCH_MS
        self._gpus = Counter(
            row.agent for row in table.roster if row.from_ms < end_ms and start_ms < row.until_ms
        )
        recently_ms = (now - SILENT_AFTER_SECONDS) * 1_000
        self._silent = {agent for agent in self._gpus if through_ms.get(agent, 0) < recently_ms}
        self._agents = sorted(self._gpus, key=lambda agent: agent not in self._silent)
        self._silent_gpus = sum(self._gpus[agent] for agent in self._silent)

    def page(self, offset: int, limit: int) -> NodeStates:
        return NodeStates(
            nodes=len(self._agents),
            gpus=self._gpus.total(),
            silent_nodes=len(self._silent),
            silent_gpus=self._silent_gpus,
            listed=[self._state(agent) for agent in self._agents[offset : offset + limit]],
        )

    def _state(self, agent: bytes) -> NodeState:
        uuids = [gpu.uuid for gpu in self._table.agent_gpus(agent) if gpu.in_service(*self._window)]
        through_ms = self._through_ms.get(agent)
        until = None if through_ms is None else through_ms // 1_000
        return NodeState(to_address(agent), len(uuids), min(uuids), until, agent in self._silent)
