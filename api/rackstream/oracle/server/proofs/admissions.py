"""Decides which GPUs of a shard have valid proofs, by the rules in
`domain.attestation.admission`."""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Final

from rackstream.base.store.samples.proofs import ProofStore
from rackstream.domain.attestation.admission import (
    Admission,
    Claim,
    admit,
    claims_in,
    in_service,
    standing,
)
from rackstream.domain.attestation.promise import required_family
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.telemetry.shards import Selection, split_roots
from rackstream.domain.types import ClusterId, Epoch, GpuId
from rackstream.oracle.audit.chips.history import ChipHistory
from rackstream.oracle.server.onchain.chain_watch import ChainWatch

_ALL: Final = Selection(b"", received_before_ms=2**62)


@dataclass(kw_only=True, eq=False, repr=False)
class Admissions:
    """Decides which GPUs have valid chip proofs and so count in an hour. All methods raise
    UnknownCluster or Unavailable."""

    watch: ChainWatch
    history: ChipHistory
    store: ProofStore
    schedule: RuleSchedule

    def __post_init__(self) -> None:
        self._manifests = 0

    async def are_needed(self, cluster_id: ClusterId, epoch: Epoch) -> bool:
        """Whether the cluster's GPUs need chip proofs to count in `epoch`."""
        if not self.schedule.rules_at(epoch).needs_proofs:
            return False
        spec = await self.watch.spec(cluster_id, epoch)
        return required_family(spec.gpu_model, self.schedule, epoch) is not None

    async def fingerprints(self, cluster_id: ClusterId, epoch: Epoch) -> Callable[[int], list[int]]:
        """Return a function that gives the cache key for a shard's result. The key changes with
        each new proof, chip claim or manifest that could affect which GPUs count."""
        if not await self.are_needed(cluster_id, epoch):
            return lambda _: []
        proofs, claims, manifests = await self.store.counts(cluster_id, epoch)
        if manifests != self._manifests:
            self._manifests = manifests
            self.history.forget_listings()
        return lambda shard: [proofs.get(shard, 0), claims, manifests]

    async def admit_shard(
        self,
        cluster_id: ClusterId,
        epoch: Epoch,
        gpus: Roster,
        shard: int,
        selection: Selection | None = None,
    ) -> Admission | None:
        """Decide which GPUs of a shard count. Return None if the cluster needs no proofs."""
        if not await self.are_needed(cluster_id, epoch):
            return None
        selection = selection or _ALL
        before_ms = selection.received_before_ms
        named = await self.store.with_ids(split_roots(selection.proof_ids))
        proofs = [
            proof for proof in named if proof.cluster_id == cluster_id and proof.epoch == epoch
        ]
        proofs += await self.store.read_shard(
            cluster_id, epoch, shard, received_before_ms=before_ms
        )
        claims = claims_in([*named, *proofs])
        claims += await self.store.claims({claim.pdi for claim in claims}, epoch, before_ms)
        by_chip = await self.history.standing(claims, epoch)
        wanted = in_service(gpus.shard(shard), epoch)
        return admit(
            wanted, proofs, claims_of=lambda pdi: by_chip.get(pdi, ()), cluster_id=cluster_id
        )

    async def unproven(
        self, cluster_id: ClusterId, epoch: Epoch, gpus: Roster, shards: Collection[int]
    ) -> dict[GpuId, str]:
        """Find the GPUs in these shards that lack a valid proof. Maps each to the reason."""
        found: dict[GpuId, str] = {}
        for shard in shards:
            admission = await self.admit_shard(cluster_id, epoch, gpus, shard)
            if admission is None:
                break
            found.update(admission.unproven)
        return found

    async def holders(self, pdis: Collection[str], epoch: Epoch) -> list[Claim]:
        """Return the oldest valid claim to each of these chips, sorted by the chip's id (PDI)."""
        by_chip: dict[str, list[Claim]] = {}
        for claim in await self.store.claims(pdis, epoch, _ALL.received_before_ms):
            by_chip.setdefault(claim.pdi, []).append(claim)
        clusters = {claim.cluster_id for claims in by_chip.values() for claim in claims}
        listings = {cluster: await self.history.listings(cluster, epoch) for cluster in clusters}
        oldest = []
        for pdi in sorted(by_chip):
            valid = standing(by_chip[pdi], listings, epoch)
            if valid:
                oldest.append(valid[0])
        return oldest
