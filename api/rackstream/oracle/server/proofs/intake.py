"""Hands out challenges, and verifies and stores proofs. A proof must pass these checks:

1. A proof has at most 1 MiB and 64 reports, and the agent that it names signed it.
2. Its hour has begun, and its cluster is measured and requires attestation in that hour.
3. It has reports of GPUs that are in service and assigned to its agent. Other reports are ignored.
4. If the proof is already stored, the earlier answer is returned.
5. Its hour is not reported yet, and ended less than two hours ago.
6. Each of its GPUs has fewer than eight proofs stored for this hour.
7. More than a third of the hour's reporters signed its challenges.

Each report is then verified separately. Proofs from a peer skip 5 and 6, which the peer checked.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from compression import zstd
from dataclasses import dataclass, replace
from typing import Final, NamedTuple, Protocol

from rackstream.base.clock import Clock
from rackstream.base.store.samples.proofs import ProofStore
from rackstream.domain.attestation.admission import (
    JudgedProof,
    Verdict,
    chain_digest,
    judge,
    own_reports,
)
from rackstream.domain.attestation.promise import required_family
from rackstream.domain.attestation.proofs import LATE_EPOCHS, Proof, challenge, parse_proof
from rackstream.domain.attestation.verifier import Chip
from rackstream.domain.errors import Incoherent, InTheFuture, Overloaded
from rackstream.domain.signing.codec import address_bytes, gpu_id_of
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_at
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.types import ClusterId, Epoch, GpuId, Signature
from rackstream.kit.service.transactions.signers import SigningAccount
from rackstream.oracle.audit.chips.history import ChipHistory
from rackstream.oracle.server.errors import Backdated
from rackstream.oracle.server.onchain.chain_watch import ChainWatch

MAX_PROOFS_OF_GPU: Final = 8
"""The most proofs accepted per GPU and hour. An agent that keeps failing sends seven."""

MAX_WAITING: Final = 256
"""The maximum number of agents' proofs that may wait for verification at one time."""

# The maximum proofs in progress. More would starve samples and reports of database connections.
_PARALLEL: Final = 4

# Agents get this much time per GPU of the cluster to send their proofs, up to half an hour.
_SPREAD_MS_PER_GPU: Final = 2


class Runner(Protocol):
    """Runs a pure function in a thread, or in a process if the GPU count `gpus` is large."""

    async def run[Result, *Arguments](
        self, gpus: int, function: Callable[[*Arguments], Result], *arguments: *Arguments
    ) -> Result: ...


class Need(NamedTuple):
    """Whether a cluster needs proofs for an hour. Agents spread their proofs over `spread_ms`."""

    is_needed: bool
    spread_ms: int


@dataclass(kw_only=True, eq=False, repr=False)
class ProofIntake:
    """Issues hourly challenges, and verifies and stores the agents' chip proofs. `domain` comes
    from `agent_domain`."""

    watch: ChainWatch
    clock: Clock
    history: ChipHistory
    roster_at: Callable[[ClusterId, Epoch], Awaitable[Roster]]
    store: ProofStore
    schedule: RuleSchedule
    workers: Runner
    signer: SigningAccount
    domain: Eip712Domain

    def __post_init__(self) -> None:
        self._challenges: dict[Epoch, Signature] = {}
        self._signing = asyncio.Lock()
        self._waiting = 0
        self._turns = asyncio.Semaphore(_PARALLEL)

    async def challenge(self, epoch: Epoch) -> Signature:
        """Sign the challenge for `epoch`. Raises InTheFuture, Backdated or Unavailable."""
        await self._check_begun(epoch)
        oldest = epoch_at(self.clock.now()) - LATE_EPOCHS
        if epoch < oldest:
            raise _backdated(epoch, oldest)
        async with self._signing:
            if epoch not in self._challenges:
                message = challenge(self.domain, epoch)
                signature = await self.signer.sign(message, affects_health=False)
                kept = {hour: signed for hour, signed in self._challenges.items() if hour >= oldest}
                self._challenges = kept | {epoch: signature}
            return self._challenges[epoch]

    async def need(self, cluster_id: ClusterId, epoch: Epoch) -> Need:
        """Whether a cluster needs proofs in `epoch`. Raises UnknownCluster or Unavailable."""
        family = await self._family(cluster_id, epoch)
        gpus = (await self.watch.spec(cluster_id, epoch)).gpu_count
        is_needed = family is not None and epoch >= self._open_from(cluster_id)
        return Need(is_needed, min(gpus * _SPREAD_MS_PER_GPU, EPOCH_MS // 2))

    async def submit(self, body: bytes) -> JudgedProof:
        """Verify and store an agent's proof. Raises the error of the first failed check."""
        if self._waiting >= MAX_WAITING:
            raise Overloaded("hardware proofs in its queue", self._waiting, MAX_WAITING)
        self._waiting += 1
        try:
            async with self._turns:
                return await self._accept(body, is_from_peer=False)
        finally:
            self._waiting -= 1

    async def accept_from_peer(self, body: bytes) -> JudgedProof:
        """Accept a proof that a peer forwarded. Raises the same errors as `submit`."""
        return await self._accept(body, is_from_peer=True)

    async def _accept(self, body: bytes, *, is_from_peer: bool) -> JudgedProof:
        proof = parse_proof(body)
        proof_id = proof.verify(self.domain)
        cluster_id = proof.cluster_id
        epoch = proof.epoch
        agent = address_bytes(proof.agent)
        await self._check_begun(epoch)
        family = await self._family(cluster_id, epoch)
        if family is None:
            raise Incoherent(
                f"cluster {cluster_id} needs no hardware proofs in epoch {epoch}, so this proof"
                f" is not accepted",
                value=epoch,
            )
        roster = await self.roster_at(cluster_id, epoch)
        own = replace(proof, reports=own_reports(proof, roster))
        digests = [chain_digest(report.evidence) for report in own.reports]
        stored, certified = await self.store.known(cluster_id, epoch, agent, digests)
        for known in stored:
            if known.id == proof_id:
                return known
        if not is_from_peer:
            open_from = self._open_from(cluster_id)
            if epoch < open_from:
                raise _backdated(epoch, open_from)
            _check_load(own, stored)
        set_id = self.watch.snapshot.reporter_set_id
        proof.check_challenges(self.domain, await self.history.reporter_sets(epoch, set_id))
        verdicts, chips, compressed = await self.workers.run(
            len(roster), _examine, body, own, family, self.domain, certified
        )
        judged = JudgedProof(id=proof_id, cluster_id=cluster_id, epoch=epoch, verdicts=verdicts)
        _, spec_epoch = await self.history.spec(cluster_id, epoch)
        await self.store.add(
            judged,
            agent=agent,
            body=compressed,
            spec_epoch=spec_epoch,
            chips=chips,
            received_at_ms=self.clock.now_ms(),
        )
        return judged

    async def _check_begun(self, epoch: Epoch) -> None:
        self.watch.current()
        if epoch > epoch_at(self.clock.now()):
            # The chain's clock may be behind.
            await self.watch.refresh()
        if epoch > epoch_at(self.clock.now()):
            raise InTheFuture(
                "the start of the proof's hour", epoch * EPOCH_MS, self.clock.now_ms()
            )

    async def _family(self, cluster_id: ClusterId, epoch: Epoch) -> str | None:
        """Return the chip family that the cluster must prove in `epoch`, if it needs proofs."""
        cluster = await self.watch.cluster(cluster_id)
        has_started = 0 < cluster.first_epoch <= epoch
        has_retired = 0 < cluster.last_epoch < epoch
        if not has_started or has_retired:
            return None
        spec = await self.watch.spec(cluster_id, epoch)
        return required_family(spec.gpu_model, self.schedule, epoch)

    def _open_from(self, cluster_id: ClusterId) -> int:
        reported = self.watch.snapshot.next_epochs.get(cluster_id, 0)
        return max(reported, epoch_at(self.clock.now()) - LATE_EPOCHS)


def _examine(
    body: bytes, own: Proof, family: str, domain: Eip712Domain, certified: Mapping[bytes, Chip]
) -> tuple[list[Verdict], dict[bytes, Chip], bytes]:
    """Verify the reports in `own`, which is the proof reduced to its agent's own GPUs. Return the
    verdicts, the newly certified chips, and the whole proof as a compressed line of JSON."""
    is_line = body.isascii() and body.splitlines() == [body] and b"\0" not in body
    line = body if is_line else parse_proof(body).to_json()
    verdicts, chips = judge(own, family, domain, certified=certified)
    return verdicts, chips, zstd.compress(line, 1)


def _check_load(proof: Proof, stored: Sequence[JudgedProof]) -> None:
    """Raise Overloaded if one of the proof's GPUs is already in too many stored proofs."""
    counts: Counter[GpuId] = Counter()
    for earlier in stored:
        counts.update({verdict.gpu_id for verdict in earlier.verdicts})
    for name, _ in proof.reports:
        count = counts[gpu_id_of(name)]
        if count >= MAX_PROOFS_OF_GPU:
            raise Overloaded(f"proofs of GPU {name} in this hour", count, MAX_PROOFS_OF_GPU)


def _backdated(epoch: Epoch, open_from: int) -> Backdated:
    return Backdated("the start of the proof's hour", epoch * EPOCH_MS, open_from * EPOCH_MS)
