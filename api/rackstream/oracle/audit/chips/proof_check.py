"""Verifies the chip proofs from which a shard's root was computed, without trusting reporters."""

import asyncio
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor
from dataclasses import replace
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.domain.attestation.admission import (
    JudgedProof,
    admit,
    claims_in,
    in_service,
    judge,
    own_reports,
)
from rackstream.domain.attestation.promise import required_family
from rackstream.domain.attestation.proofs import parse_proof
from rackstream.domain.errors import BadSignature, Incoherent, InvalidInput, NotFound, WrongAgent
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.types import ClusterId, Digest, Epoch, GpuId
from rackstream.oracle.audit.chips.history import ChipHistory

_MAX_ROSTERS: Final = 64

# Reports of one hour are posted at about the same time, and checked in that order.
_COMPARED_EPOCHS: Final = 4


class ProofCheck:
    """Verifies the chip proofs of attested clusters for the audit. `manifest` fetches a cluster's
    manifest by root, or raises NotFound."""

    def __init__(
        self,
        platform: Platform,
        manifest: Callable[[ClusterId, bytes], Awaitable[bytes]],
        schedule: RuleSchedule,
        workers: Executor | None = None,
    ) -> None:
        self._oracle = platform.oracle
        self._registry = platform.registry
        self._domain = agent_domain(platform.chain_id, self._oracle.address)
        self._history = ChipHistory(platform, self._roster)
        self._manifest = manifest
        self._schedule = schedule
        self._workers = workers
        self._rosters: dict[tuple[ClusterId, Digest], Roster | None] = {}
        self._loading = asyncio.Lock()
        self._first_epochs: dict[ClusterId, int] = {}
        self._set_id: int | None = None
        self._counted: dict[Epoch, set[str]] = {}

    async def is_needed(self, cluster_id: ClusterId, epoch: Epoch) -> bool:
        """Whether the cluster's GPUs need chip proofs in order to count in `epoch`."""
        spec, _ = await self._history.spec(cluster_id, epoch)
        return required_family(spec.gpu_model, self._schedule, epoch) is not None

    async def admitted(
        self, cluster_id: ClusterId, epoch: Epoch, shard: int, lines: bytes
    ) -> dict[GpuId, str]:
        """Verify the proofs in `lines`, and ignore invalid ones. Return the chip id (PDI) of each
        proven GPU in the shard. Raises Unavailable, ChainError, or NotFound for a missing
        manifest."""
        judged = [await self._judged(line, epoch) for line in lines.splitlines()]
        valid = [proof for proof in judged if proof is not None]
        own = [proof for proof in valid if (proof.cluster_id, proof.epoch) == (cluster_id, epoch)]
        by_chip = await self._history.standing(claims_in(valid), epoch)
        gpus = in_service((await self._roster_at(cluster_id, epoch)).shard(shard), epoch)
        admitted = admit(gpus, own, lambda pdi: by_chip.get(pdi, ()), cluster_id).admitted
        return {claim.gpu_id: claim.pdi for claim in claims_in(own) if claim.gpu_id in admitted}

    def counted_twice(self, epoch: Epoch, pdis: list[str]) -> int:
        """Record a report's chips, and return how many of them were already counted in that hour.

        This catches reporters that count one chip for two clusters. No other check would notice.
        """
        counted = self._counted.setdefault(epoch, set())
        for old in sorted(self._counted)[:-_COMPARED_EPOCHS]:
            del self._counted[old]
        before = len(counted)
        counted.update(pdis)
        return before + len(pdis) - len(counted)

    async def _judged(self, line: bytes, latest: Epoch) -> JudgedProof | None:
        if self._set_id is None:
            self._set_id = await self._oracle.reporter_set_id()
        try:
            proof = parse_proof(line)
            proof_id = proof.verify(self._domain)
            cluster_id = proof.cluster_id
            epoch = proof.epoch
            if not 0 < await self._first_epoch(cluster_id) <= epoch <= latest:
                raise Incoherent(
                    "the hardware proof is for an hour in which the cluster was not measured"
                )
            spec, _ = await self._history.spec(cluster_id, epoch)
            family = required_family(spec.gpu_model, self._schedule, epoch)
            if family is None:
                raise Incoherent(
                    "the hardware proof is for an hour in which the cluster did not need proofs"
                )
            reporter_sets = await self._history.reporter_sets(epoch, self._set_id)
            proof.check_challenges(self._domain, reporter_sets)
            reports = own_reports(proof, await self._roster_at(cluster_id, epoch))
        except InvalidInput, BadSignature, WrongAgent:
            return None
        verdicts, _ = await asyncio.get_running_loop().run_in_executor(
            self._workers, judge, replace(proof, reports=reports), family, self._domain, {}
        )
        return JudgedProof(proof_id, cluster_id, epoch, verdicts)

    async def _first_epoch(self, cluster_id: ClusterId) -> int:
        if cluster_id not in self._first_epochs:
            first, _ = await self._registry.read_all("epochRange", cluster_id)
            self._first_epochs[cluster_id] = first
        return self._first_epochs[cluster_id]

    async def _roster_at(self, cluster_id: ClusterId, epoch: Epoch) -> Roster:
        spec, _ = await self._history.spec(cluster_id, epoch)
        roster = await self._roster(cluster_id, Digest(spec.gpu_set_root))
        if roster is None:
            raise NotFound(
                f"the audit has no GPU manifest of cluster {cluster_id} for epoch {epoch}"
            )
        return roster

    async def _roster(self, cluster_id: ClusterId, root: Digest) -> Roster | None:
        async with self._loading:
            if (cluster_id, root) not in self._rosters:
                if len(self._rosters) >= _MAX_ROSTERS:
                    self._rosters.clear()
                try:
                    manifest = await self._manifest(cluster_id, root)
                    roster = await asyncio.to_thread(_roster_of, manifest, root)
                except NotFound, InvalidInput:
                    roster = None
                self._rosters[cluster_id, root] = roster
            return self._rosters[cluster_id, root]


def _roster_of(manifest: bytes, root: Digest) -> Roster | None:
    gpus = GpuSet.from_manifest(manifest)
    return Roster.of(gpus) if gpus.root == root else None
