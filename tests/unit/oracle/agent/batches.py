"""Signed batches for an outbox, and its undelivered ones."""

from collections.abc import Callable, Sequence

import httpx

from rackstream.domain.signing.codec import to_address
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.samples import (
    Sample,
    SampleBatch,
    SignedBatch,
    parse_batch,
    sign_batch,
)
from rackstream.domain.types import ClusterId, EnergySource
from rackstream.oracle.agent.outbox import Outbox
from rackstream.oracle.agent.unregistered_gpus import UnregisteredGpus

SIGNER = Signer(b"\x07" * 32)
ORACLE = to_address(b"\x33" * 20)
DOMAIN = agent_domain(31337, ORACLE)
REPORTER_A, REPORTER_B, REPORTER_C = "http://a", "http://b", "http://c"


def batch_factory(through_ms: int = 1_000, *samples: Sample) -> Callable[[int], SignedBatch]:
    def signed(sequence: int) -> SignedBatch:
        batch = SampleBatch.of(
            ClusterId(1), SIGNER.address, sequence, through_ms, EnergySource.METERED, samples
        )
        return sign_batch(batch, SIGNER, DOMAIN)

    return signed


def unregistered_gpus(
    outbox: Outbox, client: httpx.AsyncClient, reporters: Sequence[str] = (REPORTER_A, REPORTER_B)
) -> UnregisteredGpus:
    return UnregisteredGpus(outbox, client, reporters, ClusterId(1), SIGNER, DOMAIN)


def undelivered(outbox: Outbox, reporter: str) -> list[SampleBatch]:
    """The reporter's undelivered batches, oldest first, with verified signatures."""
    found: list[SampleBatch] = []
    while delivery := outbox.next_for(reporter, found[-1].sequence if found else 0):
        signed = parse_batch(delivery.body)
        signed.verify(DOMAIN)
        found.append(signed.batch)
    return found


def undelivered_sequences(outbox: Outbox, reporter: str) -> list[int]:
    """The reporter's undelivered batches, oldest first."""
    found: list[int] = []
    while delivery := outbox.next_for(reporter, found[-1] if found else 0):
        found.append(delivery.sequence)
    return found
