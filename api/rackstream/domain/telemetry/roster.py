"""A compact list of a cluster's GPUs, without their UUIDs. Each GPU takes 72 bytes.

Here, a *node* is the set of GPUs that one agent samples. Nodes are grouped into *shards* by the
first byte of the agent's address.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cached_property
from struct import Struct
from typing import Final, NamedTuple

from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.telemetry.gpu_set import GpuRecord
from rackstream.domain.types import GpuId

SHARDS: Final = 256

_ROW: Final = Struct("<20s32sQQI")
ROW_BYTES: Final = _ROW.size
_AGENT_BYTES: Final = 20


class RosterRow(NamedTuple):
    """A `GpuRecord` without its UUID, with the agent's address as bytes."""

    agent: bytes
    gpu_id: GpuId
    from_ms: int
    until_ms: int
    sample_interval_ms: int


def pack_row(gpu: GpuRecord) -> bytes:
    agent = address_bytes(gpu.agent)
    return _ROW.pack(agent, gpu.gpu_id, gpu.from_ms, gpu.until_ms, gpu.sample_interval_ms)


class Roster:
    """A cluster's GPUs as packed binary rows without UUIDs, sorted by agent and GPU id."""

    def __init__(self, packed: bytes) -> None:
        self.packed = packed

    @classmethod
    def of(cls, gpus: Iterable[GpuRecord]) -> Roster:
        return cls(b"".join(sorted(map(pack_row, gpus))))

    def __len__(self) -> int:
        return len(self.packed) // _ROW.size

    def __iter__(self) -> Iterator[RosterRow]:
        return map(RosterRow._make, _ROW.iter_unpack(self.packed))

    @property
    def shards(self) -> list[int]:
        """The numbers of the shards that have GPUs, in ascending order."""
        starts = self._shard_starts
        return [shard for shard in range(SHARDS) if starts[shard] < starts[shard + 1]]

    def shard(self, shard: int) -> Roster:
        return Roster(self.packed[self._shard_starts[shard] : self._shard_starts[shard + 1]])

    def gpu_ids(self, agent: bytes) -> list[bytes]:
        packed = self.packed
        ids = []
        at = self._node_starts.get(agent, len(packed))
        while packed.startswith(agent, at):
            ids.append(packed[at + _AGENT_BYTES : at + _AGENT_BYTES + 32])
            at += _ROW.size
        return ids

    def node(self, agent: bytes) -> Roster:
        at = self._node_starts.get(agent, 0)
        return Roster(self.packed[at : at + len(self.gpu_ids(agent)) * _ROW.size])

    def find(self, gpu_id: GpuId) -> RosterRow | None:
        """Find a GPU's row by a linear search, which takes about 30 ms for a million rows."""
        at = self.packed.find(gpu_id)
        while at >= 0 and at % _ROW.size != _AGENT_BYTES:
            at = self.packed.find(gpu_id, at + 1)
        return None if at < 0 else RosterRow._make(_ROW.unpack_from(self.packed, at - _AGENT_BYTES))

    def agents(self, start_ms: int, end_ms: int) -> frozenset[bytes]:
        """Return the agents whose GPUs are in service at any time in [start_ms, end_ms)."""
        return frozenset(
            agent
            for agent, _, from_ms, until_ms, _ in _ROW.iter_unpack(self.packed)
            if from_ms < end_ms and start_ms < until_ms
        )

    def former_shards(self, earlier: Roster) -> dict[int, list[int]]:
        """Map each shard that took over GPUs since `earlier` to the shards that they came from."""
        left: dict[GpuId, int] = {}
        joined: dict[GpuId, int] = {}
        for shard in range(SHARDS):
            before = earlier.shard(shard)
            now = self.shard(shard)
            if before.packed != now.packed:
                old, new = ({row.gpu_id for row in rows} for rows in (before, now))
                left.update(dict.fromkeys(old - new, shard))
                joined.update(dict.fromkeys(new - old, shard))
        former: defaultdict[int, set[int]] = defaultdict(set)
        for gpu_id in joined.keys() & left.keys():
            former[joined[gpu_id]].add(left[gpu_id])
        return {shard: sorted(shards) for shard, shards in former.items()}

    @cached_property
    def _shard_starts(self) -> list[int]:
        first_bytes = self.packed[:: _ROW.size]
        return [bisect_left(first_bytes, shard) * _ROW.size for shard in range(SHARDS + 1)]

    @cached_property
    def _node_starts(self) -> dict[bytes, int]:
        packed = self.packed
        backwards = range(len(packed) - _ROW.size, -1, -_ROW.size)
        return {packed[at : at + _AGENT_BYTES]: at for at in backwards}
