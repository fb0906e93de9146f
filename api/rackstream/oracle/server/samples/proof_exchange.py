"""Downloads the chip proofs of a peer's shard, and the manifests needed to verify them."""

from collections.abc import Sequence
from dataclasses import dataclass

from rackstream.base.store.samples.proofs import ProofStore
from rackstream.domain.errors import RackstreamError, Unavailable
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.shards import split_roots
from rackstream.domain.types import ClusterId, Digest, Epoch
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.peers.client import Peer
from rackstream.oracle.server.proofs.intake import ProofIntake
from rackstream.oracle.server.samples.manifests import Manifests


@dataclass(kw_only=True, eq=False, repr=False)
class ProofExchange:
    """Downloads chip proofs from peers, and verifies them like proofs from agents."""

    intake: ProofIntake
    store: ProofStore
    manifests: Manifests

    async def download(
        self, cluster_id: ClusterId, epoch: Epoch, shard: int, root: Digest, peer: Peer
    ) -> bytes:
        """Download and store the missing attestation proofs that `peer` used for a shard's root.

        Returns the ids of all proofs that it used, concatenated. Raises Unavailable or Malformed.
        """
        named = await peer.proof_ids(cluster_id, epoch, shard, root)
        ids = set(split_roots(named))
        stored = {proof.id for proof in await self.store.with_ids(ids)}
        for proof_id in sorted(ids - stored):
            try:
                found = await self._accept(await peer.proof(proof_id), peer)
            except RackstreamError as error:
                raise Unavailable(
                    f"cannot get hardware proof {to_hex(proof_id)} from another reporter:"
                    f" {error.message}"
                ) from error
            if found != proof_id:
                raise Unavailable(
                    f"another reporter was asked for hardware proof {to_hex(proof_id)}, but sent"
                    f" a different proof"
                )
        return named

    async def _accept(self, body: bytes, peer: Peer) -> Digest:
        try:
            return (await self.intake.accept_from_peer(body)).id
        except GpuSetUnknown as unknown:
            # A claim may date from before this reporter joined.
            if not await self.manifests.fetch(unknown, [peer]):
                raise
        return (await self.intake.accept_from_peer(body)).id


async def known_roster(
    manifests: Manifests, peers: Sequence[Peer], cluster_id: ClusterId, root: Digest
) -> Roster | None:
    """Return a manifest's roster, downloading it from a peer if needed. None if nobody has it."""
    try:
        return await manifests.roster_with_root(cluster_id, root)
    except GpuSetUnknown as unknown:
        if not await manifests.fetch(unknown, peers):
            return None
    return await manifests.roster_with_root(cluster_id, root)
