"""Leaves out GPUs that are not registered for this agent.

A reporter refuses a whole batch if it contains such a GPU, because the signature covers the whole
batch. After such a refusal:

1. Ask all reporters for this agent's list of GPUs. Each GPU that more than half of them do not list
   is left out, although the refusal names only one.
2. Sign the batch and all later ones again without those samples. Keep the batches in order,
   because a reporter accepts no sample of an hour that an earlier batch has declared complete.
3. Ask the reporters again at the start of each hour, because registrations change only then.

A batch can be old, because the machine was offline, and the GPU may have been registered since.
Then only the samples from hours in which the GPU was not yet registered are removed.
"""

import asyncio
from collections import defaultdict
from collections.abc import Sequence, Set
from dataclasses import dataclass, replace

import httpx
import structlog

from rackstream.domain.errors import InvalidInput, reason_of
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import epoch_at_ms
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.samples import SignedBatch, parse_batch, sign_batch
from rackstream.domain.types import Address, ClusterId, Epoch, GpuId
from rackstream.oracle.agent.outbox import Delivery, Outbox

_log = structlog.get_logger(__name__)

ANSWER_SECONDS = 5.0
"""The timeout for fetching a reporter's GPU list. It is short, as the fetch delays sampling."""

CLOCK_TOLERANCE_MS = 60_000
"""How far a reporter's clock may lag. For this long after an hour begins, a reporter may still
serve the previous hour's GPU list."""


async def request_gpus(
    client: httpx.AsyncClient,
    reporter: str,
    cluster_id: ClusterId,
    agent: Address,
    epoch: Epoch | None = None,
) -> httpx.Response:
    """Ask a reporter for an agent's GPUs, now or in an epoch. Older reporters ignore these filters,
    and return all of the cluster's GPUs. Raises the errors of `client.get`."""
    parameters = {"agent": str(agent)} | ({} if epoch is None else {"epoch": str(epoch)})
    return await client.get(f"{reporter}/v1/clusters/{cluster_id}/gpus", params=parameters)


@dataclass(eq=False, repr=False)
class UnregisteredGpus:
    """Tracks GPUs that are not registered for this agent, and removes their samples from batches.
    `domain` is the EIP-712 domain in which batches are signed (`agent_domain`)."""

    outbox: Outbox
    client: httpx.AsyncClient
    reporters: Sequence[str]
    cluster_id: ClusterId
    signer: Signer
    domain: Eip712Domain

    def __post_init__(self) -> None:
        self._hours: tuple[Epoch, Epoch] | None = None
        # Several reporters can refuse a batch at the same time.
        self._lock = asyncio.Lock()
        self.left_out: frozenset[GpuId] = frozenset()

    async def leave_out(self, gpu: GpuId, delivery: Delivery) -> bool:
        """Remove all unregistered GPUs from a batch that was refused because of `gpu`, and from all
        later batches, and sign them again.

        This happens only if a majority of reporters confirm that `gpu` is not registered. Returns
        whether it happened. If OutboxUnavailable is raised, no batch was changed.
        """
        sampled: defaultdict[Epoch, set[GpuId]] = defaultdict(set)
        for sample in parse_batch(delivery.body).batch.samples:
            sampled[epoch_at_ms(sample.at_ms)].add(sample.gpu)
        if not any(gpu in gpus for gpus in sampled.values()):
            return False
        async with self._lock:
            unlisted: dict[Epoch, frozenset[GpuId]] = {}
            if gpu not in self.left_out:
                unlisted = {at: await self._unlisted(gpus, at) for at, gpus in sampled.items()}
                refused = frozenset().union(*unlisted.values())
                if gpu not in refused:
                    return False
                self.left_out |= await self._unlisted(refused)

            def sign_again(body: bytes, sequence: int) -> SignedBatch:
                batch = parse_batch(body).batch
                samples = tuple(
                    sample
                    for sample in batch.samples
                    if sample.gpu not in unlisted.get(epoch_at_ms(sample.at_ms), self.left_out)
                )
                again = replace(batch, sequence=sequence, samples=samples)
                return sign_batch(again, self.signer, self.domain)

            self.outbox.replace_from(delivery.sequence, sign_again)
        return True

    async def refresh(self, now_ms: int) -> None:
        """Check whether the left-out GPUs have been registered, and if so include them again.

        Call this before sampling. It queries only on the hour, and again CLOCK_TOLERANCE_MS later.
        """
        hours = epoch_at_ms(now_ms), epoch_at_ms(now_ms - CLOCK_TOLERANCE_MS)
        if hours == self._hours:
            return
        self._hours = hours
        if self.left_out:
            async with self._lock:
                self.left_out = await self._unlisted(self.left_out)

    async def _unlisted(self, gpus: Set[GpuId], epoch: Epoch | None = None) -> frozenset[GpuId]:
        """Return the GPUs that a majority of reporters omit from this agent's list for `epoch`."""
        lists = await asyncio.gather(*(self._listed_by(url, epoch) for url in self.reporters))
        known = [listed for listed in lists if listed is not None]
        return frozenset(
            gpu for gpu in gpus if 2 * sum(gpu not in listed for listed in known) > len(lists)
        )

    async def _listed_by(self, reporter: str, epoch: Epoch | None) -> frozenset[GpuId] | None:
        """The GPUs that a reporter lists for this agent; None if it has no list."""
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                answer = await request_gpus(
                    self.client, reporter, self.cluster_id, self.signer.address, epoch
                )
            gpus = GpuSet.from_manifest(answer.raise_for_status().content)
        except (httpx.HTTPError, TimeoutError, InvalidInput) as error:
            _log.warning("no list of GPUs", reporter=reporter, reason=reason_of(error))
            return None
        return frozenset(gpu.gpu_id for gpu in gpus.agent_gpus(self.signer.address))
