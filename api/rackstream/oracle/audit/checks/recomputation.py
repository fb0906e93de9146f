"""Recomputes a cluster's hour from the agents' signed samples, wherever the samples came from.

The code does no I/O, so it can run in worker processes. Hours split into shards use `shards.py`.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from rackstream.domain.errors import Incoherent, InvalidInput, RackstreamError, WrongAgent
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.telemetry.epochs import epoch_window_ms
from rackstream.domain.telemetry.figures import ClusterFigures, epoch_figures
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.manifest_pages import parse_whole
from rackstream.domain.telemetry.rules import RULES
from rackstream.domain.telemetry.samples import Sample, SampleBatch, SampleSet, parse_batch
from rackstream.domain.types import ClusterId, Digest, Epoch


@dataclass(frozen=True, slots=True)
class ClusterHour:
    """The on-chain inputs for recomputing a cluster's hour. `domain` comes from `agent_domain`."""

    cluster_id: ClusterId
    epoch: Epoch
    rules_version: int
    gpu_set_root: bytes
    max_watts: int
    domain: Eip712Domain


class Sampled(NamedTuple):
    """The number of shards that a spot check covered, and the number that the cluster has."""

    shards: Sequence[int]
    total: int


@dataclass(frozen=True, slots=True)
class RecomputedHour:
    """A cluster's metrics and sample root, recomputed from the signed batches.

    Attributes:
        faults: Each invalid batch, with the reason. Invalid batches are left out.
        chips: In an attested cluster, the ids (PDIs) of the GPU chips included in the metrics.
        sampled: Set if the metrics cover only some of the shards.
    """

    figures: ClusterFigures
    sample_root: Digest
    samples: int
    faults: Sequence[tuple[Digest, str]]
    chips: Sequence[str] = ()
    sampled: Sampled | None = None


def recompute(
    hour: ClusterHour, manifest: bytes, batches: Sequence[tuple[Digest, bytes]]
) -> RecomputedHour:
    """Verify the batches, given as JSON with their ids, and compute the metrics from them. Raises
    the errors of `registered_gpus`."""
    gpus = _cached_gpus(hour.cluster_id, hour.gpu_set_root, manifest)
    samples: list[Sample] = []
    faults = []
    for batch_id, body in batches:
        try:
            batch = _signed(batch_id, hour.domain, body)
            _check(hour, gpus, batch)
        except RackstreamError as error:
            faults.append((batch_id, error.message))
        else:
            samples.extend(batch.samples)
    counted = SampleSet(samples, *epoch_window_ms(hour.epoch))
    measure_gpu = RULES[hour.rules_version].measure_gpu
    figures = epoch_figures(gpus, hour.epoch, counted.samples, hour.max_watts, measure_gpu)
    return RecomputedHour(figures, counted.root, len(counted.samples), faults)


def registered_gpus(cluster_id: ClusterId, root: bytes, manifest: bytes) -> GpuTable:
    """Parse a manifest and check it against the registered `root`. Raises InvalidInput."""
    named, gpus = parse_whole(manifest)
    found = gpus.checked_root()
    if (named, found) != (cluster_id, root):
        raise Incoherent(
            f"the GPU manifest is not the registered one: it has the root {to_hex(found)}"
            f" (cluster {named}), expected {to_hex(root)} (cluster {cluster_id})",
            value=to_hex(found),
            limit=to_hex(root),
        )
    return gpus


@lru_cache(maxsize=16)
def _cached_gpus(cluster_id: ClusterId, root: bytes, manifest: bytes) -> GpuSet:
    gpus = registered_gpus(cluster_id, root, manifest)
    return GpuSet(cluster_id, gpus.records(0, len(gpus)))


def fault_of_batch(batch_id: Digest, domain: Eip712Domain, body: bytes) -> str:
    """Return the reason why `body` is not the signed batch with this id; empty if it is."""
    try:
        _signed(batch_id, domain, body)
    except RackstreamError as error:
        return error.message
    return ""


def _signed(batch_id: Digest, domain: Eip712Domain, body: bytes) -> SampleBatch:
    """Parse a batch, and verify its id and its agent's signature. Raises if either is wrong."""
    signed = parse_batch(body)
    found = signed.verify(domain)
    if found != batch_id:
        raise InvalidInput(
            f"the sample batch is not the requested one: its content has the id {to_hex(found)},"
            f" not {to_hex(batch_id)}",
            value=to_hex(found),
        )
    return signed.batch


def _check(hour: ClusterHour, gpus: GpuSet, batch: SampleBatch) -> None:
    """Check that a batch belongs to the cluster, and has no sample of another agent's GPU. Samples
    from outside the epoch are not checked, because the GPU may have had another agent then."""
    if batch.cluster_id != hour.cluster_id:
        raise InvalidInput(
            f"the batch belongs to cluster {batch.cluster_id}, not to the audited cluster"
            f" {hour.cluster_id}",
            value=batch.cluster_id,
        )
    start_ms, end_ms = epoch_window_ms(hour.epoch)
    for sample in batch.samples:
        record = gpus.get(sample.gpu)
        if record is not None and record.agent != batch.agent and start_ms <= sample.at_ms < end_ms:
            raise WrongAgent(to_hex(sample.gpu), batch.agent, record.agent)
