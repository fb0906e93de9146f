"""Parses batches and verifies their signatures. This is most of a reporter's work on a batch, so
the functions do no I/O and can run in worker processes.

Agents normally send canonical JSON: one reading of their GPUs, or a long backlog. A fast path
converts such text directly to a `PackedBatch`. Every other batch, valid or not, goes through
`parse_batch`, so errors come only from there.
"""

import re
from binascii import unhexlify
from collections.abc import Sequence
from itertools import starmap
from typing import Any, Final

from rackstream.domain.errors import BadSignature, OutOfRange, RackstreamError
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.merkle import merkle_root
from rackstream.domain.signing.signatures import recover
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.packed_batches import HEADER, SAMPLE, PackedBatch, PackedSamples
from rackstream.domain.telemetry.samples import batch_digest, parse_batch, sample_leaves
from rackstream.domain.types import (
    BPS,
    MAX_BATCH_BYTES,
    MAX_BATCH_SAMPLES,
    ClusterId,
    EnergySource,
)

MIN_SAMPLES_FOR_ARRAYS: Final = 512

# The largest bigint in PostgreSQL.
_MAX_SEQUENCE: Final = 2**63 - 1

# The numbers of digits keep all values in range, except `busyBps` and `billableBps`.
_NUMBER: Final = rb"(0|[1-9][0-9]{0,14})"
_BATCH: Final = re.compile(
    rb'\{"clusterId":([1-9][0-9]{0,8}),"agent":"(0x[0-9a-fA-F]{40})","sequence":([1-9][0-9]{0,14}),'
    rb'"throughMs":%b,"energySource":"(metered|modelled)","samples":\[([^\]]+)\],'
    rb'"signature":"0x([0-9a-f]{130})"\}' % _NUMBER
)
_SAMPLE: Final = re.compile(
    rb'(\{"gpu":"0x([0-9a-f]{64})","atMs":%b,"busyBps":%b,"billableBps":%b,"energyMj":%b,'
    rb'"xid":(0|[1-9][0-9]{0,3})\})' % (4 * (_NUMBER,))
)
# For long batches, where capturing the fields would take most of the time.
_SAMPLE_AND_COMMA: Final = re.compile(_SAMPLE.pattern.replace(b"(", b"(?:") + b",")
_SOURCES: Final = {source.label.encode(): source for source in EnergySource}

Verified = PackedBatch | RackstreamError
"""A verified batch, or its error: BadSignature or a subclass of InvalidInput."""


def verify_batches(bodies: Sequence[bytes], domain: Eip712Domain) -> list[Verified]:
    return [_canonical(body, domain) or _verified(body, domain) for body in bodies]


def _verified(body: bytes, domain: Eip712Domain) -> Verified:
    try:
        signed = parse_batch(body)
        batch_id = signed.verify(domain)
    except RackstreamError as error:
        return error
    if signed.batch.sequence > _MAX_SEQUENCE:
        return OutOfRange("sequence", signed.batch.sequence, 1, _MAX_SEQUENCE)
    return PackedBatch.of(batch_id, signed)


def _canonical(body: bytes, domain: Eip712Domain) -> PackedBatch | None:
    """Verify and pack a batch on the fast path. Return None for any other batch, including an
    invalid one."""
    if len(body) > MAX_BATCH_BYTES:
        return None
    if (match := _BATCH.fullmatch(body)) is None:
        return None
    cluster, agent, number, through, label, listed, signed = match.groups()
    samples = _pack_samples(listed)
    if samples is None:
        return None
    cluster_id = ClusterId(int(cluster))
    sequence = int(number)
    through_ms = int(through)
    account = unhexlify(agent[2:])
    signature = unhexlify(signed)
    source = _SOURCES[label]
    count, first_at_ms, last_at_ms, gpus, root, packed = samples
    batch_id = batch_digest(domain, cluster_id, account, sequence, through_ms, source, root)
    try:
        signer = recover(batch_id, signature)
    except BadSignature:
        return None
    if signer != agent.decode():
        return None
    header = count, cluster_id, account, sequence, through_ms, 0, source, root, signature
    return PackedBatch(
        id=batch_id,
        cluster_id=cluster_id,
        agent=signer,
        account=account,
        sequence=sequence,
        through_ms=through_ms,
        first_at_ms=first_at_ms,
        last_at_ms=last_at_ms,
        sample_count=count,
        gpus=gpus,
        packed=HEADER.pack(*header) + packed,
    )


def _pack_samples(listed: bytes) -> PackedSamples | None:
    count = listed.count(b"{")
    if count < MIN_SAMPLES_FOR_ARRAYS:
        return _pack_reading(listed)
    other_text = _SAMPLE_AND_COMMA.sub(b"", listed + b",")
    if other_text or count > MAX_BATCH_SAMPLES:
        return None

    from rackstream.domain.telemetry.backlogs import pack_backlog

    return pack_backlog(listed)


def _pack_reading(listed: bytes) -> PackedSamples | None:
    """Pack samples, if they are valid, in order, and share one time."""
    # Each match has the sample's whole text, and then its six fields.
    matches = _SAMPLE.findall(listed)
    if b",".join([match[0] for match in matches]) != listed:
        return None
    at_text = matches[0][2]
    at_ms = int(at_text)
    previous_gpu = b""
    samples: list[Any] = []
    for _, gpu, at, busy, billable, energy, xid in matches:
        busy_bps = int(busy)
        billable_bps = int(billable)
        if at != at_text or gpu <= previous_gpu or not billable_bps <= busy_bps <= BPS:
            return None
        samples.append((unhexlify(gpu), at_ms, busy_bps, billable_bps, int(energy), int(xid)))
        previous_gpu = gpu
    return PackedSamples(
        sample_count=len(samples),
        first_at_ms=at_ms,
        last_at_ms=at_ms,
        gpus={at_ms // EPOCH_MS: [sample[0] for sample in samples]},
        root=merkle_root(sample_leaves(samples)),
        packed=b"".join(starmap(SAMPLE.pack, samples)),
    )
