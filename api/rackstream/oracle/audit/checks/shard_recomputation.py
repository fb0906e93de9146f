"""Recomputes one hour of a shard from the agents' signed batches, which may come from anybody.

These functions run in other processes or on other machines, and hold one shard in memory. They
compute the Merkle tree and the sums in the simplest way, not with the reporters' optimised code.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise

from rackstream.domain.errors import InvalidInput, NotFound, RackstreamError, WrongAgent
from rackstream.domain.signing.codec import address_bytes, to_address, to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.telemetry.epochs import epoch_window_ms
from rackstream.domain.telemetry.figures import Measured, total
from rackstream.domain.telemetry.packed_batches import batch_starts, unpack_batches
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.rules import RULES
from rackstream.domain.telemetry.sample_tree import counted_samples, shard_roots
from rackstream.domain.telemetry.samples import Sample, SignedBatch, checked_sample, parse_batch
from rackstream.domain.types import ZERO_DIGEST, ClusterId, Digest, Epoch, GpuId
from rackstream.oracle.archive.files import Archive, shard_name


@dataclass(frozen=True, slots=True)
class ShardHour:
    """Everything needed to recompute one shard's hour, except its batches.

    Attributes:
        gpus: The shard's registered GPUs.
        domain: The domain of the agents' signatures (`agent_domain`).
        admitted: In an attested cluster, the GPUs whose samples count.
    """

    cluster_id: ClusterId
    epoch: Epoch
    shard: int
    rules_version: int
    gpus: Roster
    domain: Eip712Domain
    admitted: Collection[GpuId] | None = None


@dataclass(frozen=True, slots=True)
class RecomputedShard:
    """A shard's recomputed Merkle root and sums. `faults` lists the invalid batches."""

    root: Digest
    measured: Measured
    samples: int
    faults: Sequence[tuple[Digest, str]]

    def fault(self, root: Digest) -> str:
        """Describe the first invalid batch, or a mismatch with `root`; empty if all is correct."""
        if self.faults:
            return self.faults[0][1]
        return "" if self.root == root else f"the samples have the root {to_hex(self.root)}"


def recompute_lines(hour: ShardHour, lines: bytes) -> RecomputedShard:
    """Recompute a shard from lines of JSON, each of which holds one signed batch."""
    return _recompute(hour, lines.splitlines(), parse_batch)


def recompute_file(hour: ShardHour, archive: Archive) -> RecomputedShard:
    """Recompute a shard from its archived file. Raises NotFound or ArchiveUnavailable."""
    from rackstream.oracle.archive.parquet import used_batches

    name = shard_name(hour.cluster_id, hour.epoch, hour.shard)
    content = archive.read(name)
    if content is None:
        raise NotFound("the archive lacks a file of this hour's samples", value=name)
    if not (packed := used_batches(name, content)):
        raise NotFound(
            f"cannot recompute the hourly report: the archive's {name} does not say which batches"
            f" of samples it used"
        )
    edges = pairwise([*batch_starts(packed), len(packed)])
    return _recompute(hour, (packed[start:end] for start, end in edges), _unpacked)


def _unpacked(packed: bytes) -> SignedBatch:
    try:
        (found,) = unpack_batches(packed)
    except ValueError as error:
        raise InvalidInput(str(error)) from error
    for sample in found.signed.batch.samples:
        checked_sample(sample)
    return found.signed


def _recompute(
    hour: ShardHour, bodies: Iterable[bytes], parse: Callable[[bytes], SignedBatch]
) -> RecomputedShard:
    window = epoch_window_ms(hour.epoch)
    agents = {gpu.gpu_id: gpu.agent for gpu in hour.gpus}
    samples: list[Sample] = []
    faults = []
    for body in bodies:
        signed = None
        try:
            signed = parse(body)
            _check(hour, signed, agents)
        except RackstreamError as error:
            batch_id = ZERO_DIGEST if signed is None else signed.batch.digest(hour.domain)
            faults.append((batch_id, error.message))
        else:
            samples += signed.batch.samples
    if hour.admitted is not None:
        samples = [sample for sample in samples if sample.gpu in hour.admitted]
    counted = counted_samples(hour.gpus, samples, *window)
    by_gpu: defaultdict[GpuId, list[Sample]] = defaultdict(list)
    for sample in counted:
        by_gpu[sample.gpu].append(sample)
    measure_gpu = RULES[hour.rules_version].measure_gpu
    return RecomputedShard(
        shard_roots(hour.gpus, counted).get(hour.shard, ZERO_DIGEST),
        total(measure_gpu(gpu, by_gpu[gpu.gpu_id], *window) for gpu in hour.gpus),
        len(counted),
        faults,
    )


def _check(hour: ShardHour, signed: SignedBatch, agents: dict[GpuId, bytes]) -> None:
    """Check a batch's signature and cluster, and that its samples come from each GPU's agent.
    Samples outside the epoch are exempt, because the GPU may have had another agent then."""
    signed.verify(hour.domain)
    batch = signed.batch
    if batch.cluster_id != hour.cluster_id:
        raise InvalidInput(
            f"the batch belongs to cluster {batch.cluster_id}, not to the audited cluster"
            f" {hour.cluster_id}",
            value=batch.cluster_id,
        )
    start_ms, end_ms = epoch_window_ms(hour.epoch)
    agent = address_bytes(batch.agent)
    for sample in batch.samples:
        if agents.get(sample.gpu, agent) != agent and start_ms <= sample.at_ms < end_ms:
            raise WrongAgent(to_hex(sample.gpu), batch.agent, to_address(agents[sample.gpu]))
