"""The binary form in which reporters store a verified batch: a header, then its samples.

Packed batches can be concatenated. A packed batch holds enough to rebuild the signed JSON, so the
signature can still be verified. Integers are little-endian.
"""

from collections.abc import Iterator
from itertools import starmap
from struct import Struct
from typing import Final, NamedTuple

from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.samples import Sample, SampleBatch, SignedBatch
from rackstream.domain.types import Address, ClusterId, Digest, EnergySource, GpuId

HEADER: Final = Struct("<II20sQQQB32s65s")
"""The header's fields are the sample count, cluster, agent, sequence, throughMs, arrival time in
milliseconds, energy source, samples' Merkle root and signature."""

ROOT_AT: Final = HEADER.size - 65 - 32
"""The byte offset of the samples' Merkle root in a packed batch."""

_ARRIVAL_AT: Final = ROOT_AT - 1 - 8

_COUNT: Final = Struct("<I")

SAMPLE: Final = Struct("<32sQHHQH")
"""The binary layout of a `Sample`, with its fields in their declared order."""


class ReceivedBatch(NamedTuple):
    """A signed batch, with its samples' Merkle root and its time of arrival."""

    signed: SignedBatch
    samples_root: Digest
    received_at_ms: int


class PackedSamples(NamedTuple):
    """A batch's samples in binary form, their Merkle root, and their GPUs by epoch."""

    sample_count: int
    first_at_ms: int
    last_at_ms: int
    gpus: dict[int, list[GpuId]]
    root: Digest
    packed: bytes


class PackedBatch(NamedTuple):
    """A sample batch in binary form, with the fields needed to check and store it. It holds no
    object per sample, so it is cheap to pass between processes.

    Attributes:
        account: The agent's address as bytes.
        gpus: The GPUs of its samples, by epoch.
        packed: The binary form, without a time of arrival.
    """

    id: Digest
    cluster_id: ClusterId
    agent: Address
    account: bytes
    sequence: int
    through_ms: int
    first_at_ms: int
    last_at_ms: int
    sample_count: int
    gpus: dict[int, list[GpuId]]
    packed: bytes

    @classmethod
    def of(cls, batch_id: Digest, signed: SignedBatch) -> PackedBatch:
        batch = signed.batch
        gpus: dict[int, list[GpuId]] = {}
        for sample in batch.samples:
            gpus.setdefault(sample.at_ms // EPOCH_MS, []).append(sample.gpu)
        return cls(
            id=batch_id,
            cluster_id=batch.cluster_id,
            agent=batch.agent,
            account=address_bytes(batch.agent),
            sequence=batch.sequence,
            through_ms=batch.through_ms,
            first_at_ms=batch.first_at_ms,
            last_at_ms=batch.last_at_ms,
            sample_count=len(batch.samples),
            gpus=gpus,
            packed=pack_batch(signed, 0),
        )

    @property
    def samples_root(self) -> Digest:
        return Digest(self.packed[ROOT_AT : ROOT_AT + 32])

    @property
    def energy_source(self) -> EnergySource:
        return EnergySource(self.packed[ROOT_AT - 1])

    def received(self, at_ms: int) -> bytes:
        """Return a copy of `packed` whose arrival time is `at_ms`."""
        packed = self.packed
        return packed[:_ARRIVAL_AT] + at_ms.to_bytes(8, "little") + packed[_ARRIVAL_AT + 8 :]


def pack_batch(signed: SignedBatch, received_at_ms: int) -> bytes:
    batch = signed.batch
    header = HEADER.pack(
        len(batch.samples),
        batch.cluster_id,
        address_bytes(batch.agent),
        batch.sequence,
        batch.through_ms,
        received_at_ms,
        batch.energy_source,
        batch.samples_root,
        signed.signature,
    )
    return header + b"".join(starmap(SAMPLE.pack, batch.samples))


def batch_starts(packed: bytes) -> list[int]:
    starts = []
    at = 0
    end = len(packed)
    read_count = _COUNT.unpack_from
    header = HEADER.size
    sample = SAMPLE.size
    while at < end:
        starts.append(at)
        at += header + read_count(packed, at)[0] * sample
    return starts


def unpack_batches(packed: bytes) -> Iterator[ReceivedBatch]:
    for at in batch_starts(packed):
        count, cluster_id, agent, sequence, through_ms, received_at_ms, source, root, signature = (
            HEADER.unpack_from(packed, at)
        )
        rows = packed[at + HEADER.size : at + HEADER.size + count * SAMPLE.size]
        samples = tuple(map(Sample._make, SAMPLE.iter_unpack(rows)))
        batch = SampleBatch(
            cluster_id=cluster_id,
            agent=to_address(agent),
            sequence=sequence,
            through_ms=through_ms,
            energy_source=EnergySource(source),
            samples=samples,
        )
        yield ReceivedBatch(SignedBatch(batch, signature), root, received_at_ms)


def json_lines(packed: bytes) -> bytes:
    """Convert packed batches to their signed JSON, one per line."""
    return b"".join(found.signed.to_json() + b"\n" for found in unpack_batches(packed))
