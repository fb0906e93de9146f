"""Decides which GPUs of an attested cluster count in an hour.

1. An agent sends *proofs*: reports in which its GPUs' chips sign a nonce. A GPU is *proven* if its
   chip signed in a proof for that hour.
2. A cluster *claims* a chip with the first proof after the cluster's manifest lists the chip. The
   claim ends when the manifest drops the chip, or the cluster retires or stops being attested.
3. A proven GPU is *admitted* if its cluster has the oldest claim. Ties go to the lower cluster id.
   A chip that has signed for two GPUs of one cluster counts for neither.

So a cluster gains nothing by listing somebody else's chip. If a lessee makes a rented chip sign for
another cluster, the owner's older claim still wins. Anybody can verify a claim from its proof, so
new reporters and auditors need no trusted table of claims. A cluster's hourly report never has to
wait for the report of another cluster.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256
from typing import Final, NamedTuple

from rackstream.domain.attestation.promise import split_name
from rackstream.domain.attestation.proofs import GpuReport, Proof
from rackstream.domain.attestation.verifier import (
    Chip,
    Evidence,
    ReportRefused,
    certified_chip,
    check_report,
    roots_of,
)
from rackstream.domain.errors import WrongAgent
from rackstream.domain.signing.codec import address_bytes, gpu_id_of
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_window_ms
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.types import ClusterId, Digest, Epoch, GpuId

NO_REPORT: Final = "its agent sent no attestation report for its chip"


class Verdict(NamedTuple):
    """The result of verifying one GPU's attestation report. `refusal` is empty if it passed."""

    gpu_id: GpuId
    pdi: str
    refusal: str


class JudgedProof(NamedTuple):
    """A verified proof, with a verdict on each GPU of the agent that sent it."""

    id: Digest
    cluster_id: ClusterId
    epoch: Epoch
    verdicts: Sequence[Verdict]


class Claim(NamedTuple):
    """A record that a chip signed for a GPU of a cluster. Claims sort oldest first."""

    epoch: Epoch
    cluster_id: ClusterId
    gpu_id: GpuId
    proof_id: Digest
    pdi: str


class Listing(NamedTuple):
    """The unbroken, inclusive range of epochs in which a cluster's manifest lists a GPU."""

    first: int
    last: int


Listings = Mapping[ClusterId, Mapping[GpuId, Listing]]


@dataclass(frozen=True, slots=True)
class Admission:
    """Which of a cluster's GPUs count in an hour, and why the others do not.

    Attributes:
        unproven: The reason for each GPU in service that is not admitted.
        proof_ids: The proofs that are enough to reproduce this result.
    """

    admitted: frozenset[GpuId]
    unproven: Mapping[GpuId, str]
    proof_ids: frozenset[Digest]


def in_service(gpus: Roster, epoch: Epoch, agent: bytes | None = None) -> set[GpuId]:
    """Return the GPUs that need a proof in `epoch`. If `agent` is given, return only its GPUs."""
    start_ms, end_ms = epoch_window_ms(epoch)
    rows = gpus if agent is None else gpus.node(agent)
    return {row.gpu_id for row in rows if row.from_ms < end_ms and start_ms < row.until_ms}


def own_reports(proof: Proof, gpus: Roster) -> list[GpuReport]:
    """Keep the reports on GPUs that the proof's agent runs. Raises WrongAgent if there are none."""
    own = in_service(gpus, proof.epoch, address_bytes(proof.agent))
    reports = [report for report in proof.reports if gpu_id_of(report.gpu) in own]
    if not reports:
        raise WrongAgent(WrongAgent.ANY_GPU, proof.agent, f"cluster {proof.cluster_id}'s agents")
    return reports


def chain_digest(evidence: Evidence) -> bytes:
    """Hash a report's certificate chain, for use as a cache key."""
    return sha256(b"".join(sha256(der).digest() for der in evidence.certificates)).digest()


def judge(
    proof: Proof, family: str, domain: Eip712Domain, certified: Mapping[bytes, Chip]
) -> tuple[list[Verdict], dict[bytes, Chip]]:
    """Verify each report of a proof. Returns the verdicts and the newly certified chips.

    `certified` holds the chips whose certificates were verified earlier, by `chain_digest`. For
    these chips only the report's signature is checked, which saves two of three signature checks.
    """
    nonce = proof.nonce(domain)
    verdicts = []
    new = {}
    for name, evidence in proof.reports:
        pdi = split_name(name).pdi or ""
        refusal = ""
        try:
            if not pdi:
                raise ReportRefused("the GPU's name in the manifest has no PDI (chip id)")
            digest = chain_digest(evidence)
            chip = certified.get(digest)
            if chip is None:
                chip = new[digest] = certified_chip(
                    evidence.certificates, roots_of(domain.chain_id)
                )
            if chip.pdi != pdi:
                raise ReportRefused(
                    f"the GPU's attestation report comes from another chip than the manifest"
                    f" names: its chip id is {chip.pdi}, not {pdi}"
                )
            if chip.family != family:
                raise ReportRefused(
                    f"the chip is a {chip.family}, but the cluster's specification promises"
                    f" {family}"
                )
            check_report(evidence.report, nonce, chip.key)
        except ReportRefused as error:
            refusal = error.message
        verdicts.append(Verdict(gpu_id_of(name), pdi, refusal))
    return verdicts, new


def claims_in(proofs: Iterable[JudgedProof]) -> list[Claim]:
    return [
        Claim(proof.epoch, proof.cluster_id, gpu_id, proof.id, pdi)
        for proof in proofs
        for gpu_id, pdi, refusal in proof.verdicts
        if not refusal
    ]


def contested(claims: Iterable[Claim]) -> dict[str, list[Claim]]:
    """Find the chips that signed for several GPUs. Return their claims by PDI (the chip's id)."""
    by_chip: defaultdict[str, list[Claim]] = defaultdict(list)
    for claim in claims:
        by_chip[claim.pdi].append(claim)
    return {
        pdi: listed
        for pdi, listed in by_chip.items()
        if len(listed) > 1 and len({(claim.cluster_id, claim.gpu_id) for claim in listed}) > 1
    }


def standing(claims: Iterable[Claim], listings: Listings, epoch: Epoch) -> list[Claim]:
    """Return the claims to a chip that are valid in `epoch`, one per GPU, oldest first."""
    oldest: dict[tuple[ClusterId, GpuId], Claim] = {}
    for claim in sorted(claims):
        listing = listings[claim.cluster_id].get(claim.gpu_id)
        if listing is not None and listing.first <= claim.epoch <= epoch <= listing.last:
            oldest.setdefault((claim.cluster_id, claim.gpu_id), claim)
    return list(oldest.values())


def admit(
    gpus: Collection[GpuId],
    proofs: Iterable[JudgedProof],
    claims_of: Callable[[str], Sequence[Claim]],
    cluster_id: ClusterId,
) -> Admission:
    """Decide which of `gpus`, a cluster's GPUs in service, are admitted in an hour.

    `proofs` are the cluster's proofs for that hour. `claims_of` takes a chip's PDI and returns the
    valid claims to that chip (see `standing`), or nothing if only one GPU has claimed the chip.
    """
    unproven = dict.fromkeys(gpus, NO_REPORT)
    admitted: set[GpuId] = set()
    used: set[Digest] = set()
    # Refusals first, so that a later success replaces them.
    found = [(not it.refusal, proof.id, it) for proof in proofs for it in proof.verdicts]
    for is_proven, proof_id, (gpu_id, pdi, refusal) in sorted(found):
        if gpu_id not in unproven:
            continue
        used.add(proof_id)
        claims = claims_of(pdi) if is_proven else ()
        used.update(claim.proof_id for claim in claims)
        if claims and (holder := claims[0]).cluster_id != cluster_id:
            refusal = f"its chip counts for cluster {holder.cluster_id}, which proved it first"
        elif sum(claim.cluster_id == cluster_id for claim in claims) > 1:
            refusal = "its chip is in the manifest twice"
        if refusal:
            unproven[gpu_id] = refusal
        else:
            del unproven[gpu_id]
            admitted.add(gpu_id)
    return Admission(frozenset(admitted), unproven, frozenset(used))


def relisted(before: Mapping[GpuId, Listing], gpus: Roster, epoch: int) -> dict[GpuId, Listing]:
    """Update each GPU's range of listed epochs, for a manifest that takes effect in `epoch`."""
    listings = {}
    for _, gpu_id, from_ms, until_ms, _ in gpus:
        first = max(from_ms // EPOCH_MS, epoch)
        earlier = before.get(gpu_id)
        if earlier is not None and first == epoch and earlier.first < epoch <= earlier.last + 1:
            first = earlier.first
        listings[gpu_id] = Listing(first, (until_ms - 1) // EPOCH_MS)
    return listings
