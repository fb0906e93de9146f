"""The registered GPUs of a cluster. Their Merkle root is `gpuSetRoot` in its specification on
chain.

The manifest is public JSON. Anyone may upload it to a reporter, which accepts it if its root equals
the one on chain:

    {"clusterId": 1, "gpus": [{"uuid": "GPU-…", "gpuId": "0x…", "agent": "0x…", "fromMs":
      1700000000000, "untilMs": "18446744073709551615", "sampleIntervalMs": 57000}, …]}
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import pairwise

from rackstream.domain.errors import (
    Duplicated,
    Incoherent,
    Malformed,
    OutOfRange,
    Oversized,
    UnknownGpu,
)
from rackstream.domain.signing.codec import (
    gpu_id_of,
    json_integer,
    parse_address,
    parse_hex,
    parse_list,
    parse_object,
    parse_uint,
    to_hex,
)
from rackstream.domain.signing.eip712 import address_word, word
from rackstream.domain.signing.hashing import hash_leaf
from rackstream.domain.signing.merkle import MerkleTree, merkle_root
from rackstream.domain.types import (
    MAX_GPUS,
    MAX_SAMPLE_INTERVAL_MS,
    MIN_SAMPLE_INTERVAL_MS,
    UINT32_MAX,
    UINT64_MAX,
    Address,
    ClusterId,
    Digest,
    GpuId,
)

MAX_MANIFEST_BYTES = 500 * MAX_GPUS

_UUID_MAX_CHARS = 256


@dataclass(frozen=True, slots=True)
class GpuRecord:
    """One GPU's entry in a cluster's manifest.

    Attributes:
        uuid: The GPU's UUID, or the container's hash in a recorded trace; 1 to 256 characters.
        agent: The account that signs this GPU's samples.
        from_ms: When the GPU enters service, in Unix milliseconds.
        until_ms: When the GPU leaves service (exclusive); 2^64 − 1 if no end is planned.
        sample_interval_ms: The sampling interval, 1,000 to 300,000. It is registered, so that an
            agent cannot lengthen it to hide downtime.
        gpu_id: keccak256 of the UUID.
    """

    uuid: str
    agent: Address
    from_ms: int
    until_ms: int
    sample_interval_ms: int
    gpu_id: GpuId = field(init=False)

    def __post_init__(self) -> None:
        """Validate the fields. Raises Malformed, OutOfRange or Incoherent."""
        # Printable text excludes lone surrogates (invalid in UTF-8) and NUL (in PostgreSQL).
        if not 0 < len(self.uuid) <= _UUID_MAX_CHARS or not self.uuid.isprintable():
            raise Malformed("uuid", self.uuid, f"1 to {_UUID_MAX_CHARS} printable characters")
        object.__setattr__(self, "gpu_id", gpu_id_of(self.uuid))
        for name, value in (("fromMs", self.from_ms), ("untilMs", self.until_ms)):
            if not 0 <= value <= UINT64_MAX:
                raise OutOfRange(name, value, 0, UINT64_MAX)
        if self.from_ms >= self.until_ms:
            raise Incoherent(
                f"GPU {self.uuid} is in service from {self.from_ms} until {self.until_ms} (Unix"
                f" milliseconds), but"
                f" the end must come after the start",
                value=self.from_ms,
                limit=self.until_ms,
            )
        if not MIN_SAMPLE_INTERVAL_MS <= self.sample_interval_ms <= MAX_SAMPLE_INTERVAL_MS:
            raise OutOfRange(
                "sampleIntervalMs",
                self.sample_interval_ms,
                MIN_SAMPLE_INTERVAL_MS,
                MAX_SAMPLE_INTERVAL_MS,
            )

    @property
    def leaf(self) -> Digest:
        """The GPU's Merkle leaf: `keccak256(keccak256(abi.encode(gpuId, agent, fromMs, untilMs,
        sampleIntervalMs)))`."""
        return hash_leaf(
            self.gpu_id
            + address_word(self.agent)
            + word(self.from_ms)
            + word(self.until_ms)
            + word(self.sample_interval_ms)
        )

    def in_service(self, start_ms: int, end_ms: int) -> bool:
        """Whether the GPU is in service at any time in [start_ms, end_ms)."""
        return self.from_ms < end_ms and start_ms < self.until_ms

    def to_json(self) -> dict[str, object]:
        return {
            "uuid": self.uuid,
            "gpuId": to_hex(self.gpu_id),
            "agent": self.agent,
            "fromMs": json_integer(self.from_ms),
            "untilMs": json_integer(self.until_ms),
            "sampleIntervalMs": self.sample_interval_ms,
        }

    @classmethod
    def from_json(cls, value: object) -> GpuRecord:
        """Parse a record, and check that `gpuId` is the UUID's hash. Raises InvalidInput."""
        if not isinstance(value, Mapping):
            raise Malformed("gpus", value, "a list with one JSON object per GPU")
        uuid = value.get("uuid")
        if not isinstance(uuid, str):
            raise Malformed("uuid", uuid, "text")
        record = cls(
            uuid=uuid,
            agent=parse_address(value.get("agent"), "agent"),
            from_ms=parse_uint(value.get("fromMs"), "fromMs"),
            until_ms=parse_uint(value.get("untilMs"), "untilMs"),
            sample_interval_ms=parse_uint(
                value.get("sampleIntervalMs"), "sampleIntervalMs", UINT32_MAX
            ),
        )
        if parse_hex(value.get("gpuId"), "gpuId", 32) != record.gpu_id:
            raise Incoherent(
                f"gpuId of GPU {uuid} is {value.get('gpuId')}, expected {to_hex(record.gpu_id)}",
                value=value.get("gpuId"),
                limit=to_hex(record.gpu_id),
            )
        return record


class GpuSet:
    """A cluster's manifest: its registered GPUs, sorted by id."""

    def __init__(self, cluster_id: ClusterId, gpus: Iterable[GpuRecord]) -> None:
        """Build a manifest. Raises OutOfRange, Oversized, or (for a repeated GPU) Duplicated."""
        if not 1 <= cluster_id <= UINT32_MAX:
            raise OutOfRange("clusterId", cluster_id, 1, UINT32_MAX)
        self.cluster_id = cluster_id
        self.gpus: tuple[GpuRecord, ...] = tuple(sorted(gpus, key=lambda gpu: gpu.gpu_id))
        if len(self.gpus) > MAX_GPUS:
            raise Oversized("GPUs in the manifest", len(self.gpus), MAX_GPUS)
        self._by_id = {gpu.gpu_id: gpu for gpu in self.gpus}
        if len(self._by_id) < len(self.gpus):
            twice = next(a for a, b in pairwise(self.gpus) if a.gpu_id == b.gpu_id)
            raise Duplicated("GPU", twice.uuid)

    def __iter__(self) -> Iterator[GpuRecord]:
        return iter(self.gpus)

    def __len__(self) -> int:
        return len(self.gpus)

    def __contains__(self, gpu_id: object) -> bool:
        return gpu_id in self._by_id

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, GpuSet):
            return NotImplemented
        return self.cluster_id == other.cluster_id and self.gpus == other.gpus

    def __hash__(self) -> int:
        return hash((self.cluster_id, self.gpus))

    def get(self, gpu_id: GpuId) -> GpuRecord | None:
        return self._by_id.get(gpu_id)

    @cached_property
    def _tree(self) -> MerkleTree:
        return MerkleTree(gpu.leaf for gpu in self.gpus)

    @cached_property
    def root(self) -> Digest:
        """The manifest's Merkle root, which must equal `gpuSetRoot` on chain."""
        return merkle_root(gpu.leaf for gpu in self.gpus)

    def proof(self, gpu_id: GpuId) -> list[Digest]:
        """Return the Merkle proof that this GPU is registered. Raises UnknownGpu."""
        gpu = self._by_id.get(gpu_id)
        if gpu is None:
            raise UnknownGpu(to_hex(gpu_id), self.cluster_id)
        return self._tree.proof(gpu.leaf)

    def agent_gpus(self, agent: Address) -> tuple[GpuRecord, ...]:
        return tuple(self._by_agent.get(agent, ()))

    @cached_property
    def _by_agent(self) -> Mapping[Address, Sequence[GpuRecord]]:
        by_agent: dict[Address, list[GpuRecord]] = {}
        for gpu in self.gpus:
            by_agent.setdefault(gpu.agent, []).append(gpu)
        return by_agent

    def to_json(self) -> dict[str, object]:
        return {"clusterId": self.cluster_id, "gpus": [gpu.to_json() for gpu in self.gpus]}

    def to_manifest(self) -> str:
        return json.dumps(self.to_json(), indent=1, ensure_ascii=False)

    @classmethod
    def from_json(cls, value: object) -> GpuSet:
        """Parse a manifest object. Raises a subclass of InvalidInput that names the bad value."""
        value = parse_object(value, "manifest")
        gpus = parse_list(value.get("gpus"), "gpus")
        if len(gpus) > MAX_GPUS:
            raise Oversized("GPUs in the manifest", len(gpus), MAX_GPUS)
        cluster_id = ClusterId(parse_uint(value.get("clusterId"), "clusterId", UINT32_MAX))
        return cls(cluster_id, (GpuRecord.from_json(gpu) for gpu in gpus))

    @classmethod
    def from_manifest(cls, text: str | bytes) -> GpuSet:
        """Parse a manifest's text. Raises a subclass of InvalidInput that names the bad value."""
        try:
            value = json.loads(text)
        except (ValueError, RecursionError) as error:
            raise Malformed("manifest", text, f"JSON ({error})") from None
        return cls.from_json(value)
