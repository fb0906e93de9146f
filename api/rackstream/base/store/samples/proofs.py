"""Stores the data of GPU attestation: verified proofs, GPUs' claims to chips, and certificates."""

import json
from collections.abc import Collection, Mapping
from compression import zstd
from typing import Any, Final

from rackstream.base.store.database import Database
from rackstream.base.store.driver import driver
from rackstream.domain.attestation.admission import Claim, JudgedProof, Verdict, claims_in
from rackstream.domain.attestation.verifier import Chip
from rackstream.domain.types import ClusterId, Digest, Epoch, GpuId

_JUDGED: Final = "select id, cluster_id, epoch, verdicts from proofs where "
_CLAIMS: Final = "select epoch, cluster_id, gpu_id, proof_id, pdi from claims_of_chips where "

# Rows of two kinds in one query, because a query costs as much as two signatures.
_KNOWN: Final = """
select id, cluster_id, epoch, verdicts, null, null, null, null from proofs
where cluster_id = %(cluster)s and epoch = %(epoch)s and get_byte(agent, 0) = %(shard)s
    and agent = %(agent)b
union all
select digest, null, null, null, family, pdi, is_simulated, key from certified_chips
where digest = any(%(digests)b)
"""

# One statement, so that a proof is never stored without its claims. A claim is kept for each
# specification, because a later one may list a GPU again that had been dropped.
_ADD: Final = """
with proof as (
    insert into proofs (id, cluster_id, epoch, agent, received_at_ms, verdicts, body)
    values (%(id)b, %(cluster)s, %(epoch)s, %(agent)b, %(at)s, %(verdicts)s::jsonb, %(body)b)
    on conflict do nothing
), chips as (
    insert into certified_chips (digest, family, pdi, is_simulated, key)
    select * from unnest(%(digests)s::bytea[], %(families)s::text[], %(chips)s::text[],
        %(simulated)s::boolean[], %(keys)s::bytea[]) order by 1
    on conflict do nothing
)
insert into claims_of_chips (pdi, cluster_id, gpu_id, spec_epoch, epoch, proof_id, received_at_ms)
select pdi, %(cluster)s, gpu_id, %(spec)s, %(epoch)s, %(id)b, %(at)s
from unnest(%(pdis)s::text[], %(gpus)s::bytea[]) as new (pdi, gpu_id)
where not exists (
    select from claims_of_chips as old where old.pdi = new.pdi and old.cluster_id = %(cluster)s
        and old.gpu_id = new.gpu_id and old.spec_epoch = %(spec)s and old.epoch <= %(epoch)s
)
order by 1 on conflict do nothing
"""


class ProofStore:
    """Stores GPU attestation proofs, chip claims and certificates. The store is append-only."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def add(
        self,
        proof: JudgedProof,
        *,
        agent: bytes,
        body: bytes,
        spec_epoch: int,
        chips: Mapping[bytes, Chip],
        received_at_ms: int,
    ) -> None:
        """Store a proof durably; no effect if it is stored.

        Args:
            body: Its JSON, compressed with zstd.
            spec_epoch: The first epoch of the cluster specification used to verify the proof.
            chips: The newly certified chips, by `chain_digest`.
        """
        claims = claims_in([proof])
        values = {
            "id": proof.id,
            "cluster": proof.cluster_id,
            "epoch": proof.epoch,
            "agent": agent,
            "at": received_at_ms,
            "verdicts": json.dumps(
                [(it.gpu_id.hex(), it.pdi, it.refusal) for it in proof.verdicts]
            ),
            "body": body,
            "spec": spec_epoch,
            "pdis": [claim.pdi for claim in claims],
            "gpus": [claim.gpu_id for claim in claims],
            "digests": list(chips),
            "families": [chip.family for chip in chips.values()],
            "chips": [chip.pdi for chip in chips.values()],
            "simulated": [chip.is_simulated for chip in chips.values()],
            "keys": [chip.key for chip in chips.values()],
        }
        async with driver(self._database.writing()) as connection:
            await connection.execute(_ADD, values, prepare=False)

    async def known(
        self, cluster_id: ClusterId, epoch: Epoch, agent: bytes, digests: Collection[bytes]
    ) -> tuple[list[JudgedProof], dict[bytes, Chip]]:
        """Load an agent's proofs for an epoch, and the certified chips with these `digests`."""
        rows = await self._database.fetch(
            _KNOWN,
            cluster=cluster_id,
            epoch=epoch,
            shard=agent[0],
            agent=agent,
            digests=list(digests),
        )
        proofs = [_judged(row[:4]) for row in rows if row[3] is not None]
        return proofs, {row[0]: Chip(*row[4:]) for row in rows if row[3] is None}

    async def read_shard(
        self, cluster_id: ClusterId, epoch: Epoch, shard: int, received_before_ms: int
    ) -> list[JudgedProof]:
        query = (
            _JUDGED + "cluster_id = %(cluster)s and epoch = %(epoch)s"
            " and get_byte(agent, 0) = %(shard)s and received_at_ms < %(before)s"
        )
        rows = await self._database.fetch(
            query, cluster=cluster_id, epoch=epoch, shard=shard, before=received_before_ms
        )
        return list(map(_judged, rows))

    async def with_ids(self, ids: Collection[Digest]) -> list[JudgedProof]:
        rows = (
            await self._database.fetch(_JUDGED + "id = any(%(ids)s)", ids=list(ids)) if ids else []
        )
        return list(map(_judged, rows))

    async def bodies(self, ids: Collection[Digest]) -> list[bytes]:
        """Load the JSON of the stored proofs with these ids, sorted by id."""
        query = "select body from proofs where id = any(%(ids)s) order by id"
        return [
            zstd.decompress(body) for (body,) in await self._database.fetch(query, ids=list(ids))
        ]

    async def claims(
        self, pdis: Collection[str], epoch: Epoch, received_before_ms: int
    ) -> list[Claim]:
        """Return every cluster's claims to the chips with these device ids (PDIs), up to
        `epoch`."""
        query = (
            _CLAIMS + "pdi = any(%(pdis)s) and epoch <= %(epoch)s and received_at_ms < %(before)s"
        )
        rows = await self._database.fetch(
            query, pdis=list(pdis), epoch=epoch, before=received_before_ms
        )
        return list(map(Claim._make, rows))

    async def counts(self, cluster_id: ClusterId, epoch: Epoch) -> tuple[dict[int, int], int, int]:
        """Count the cluster's proofs in `epoch`, per shard. Also return two totals over all
        clusters: the number of claims to chips up to `epoch`, and the number of manifests."""
        by_shard = await self._database.fetch(
            "select get_byte(agent, 0), count(*) from proofs"
            " where cluster_id = %(cluster)s and epoch = %(epoch)s group by 1",
            cluster=cluster_id,
            epoch=epoch,
        )
        ((claims, manifests),) = await self._database.fetch(
            "select (select count(*) from claims_of_chips where epoch <= %(epoch)s),"
            " (select count(*) from gpu_sets)",
            epoch=epoch,
        )
        return {row[0]: row[1] for row in by_shard}, claims, manifests


def _judged(row: tuple[Any, ...]) -> JudgedProof:
    proof_id, cluster_id, epoch, verdicts = row
    parsed = [Verdict(GpuId(bytes.fromhex(gpu)), pdi, refusal) for gpu, pdi, refusal in verdicts]
    return JudgedProof(proof_id, cluster_id, epoch, parsed)
