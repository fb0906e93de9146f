"""Proofs, their verdicts, and a model of the rule that one chip counts for one cluster."""

from contextlib import suppress
from dataclasses import replace
from itertools import product
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.chain.platform import Platform
from rackstream.domain.attestation.admission import (
    NO_REPORT,
    JudgedProof,
    Listing,
    Verdict,
    admit,
    claims_in,
    contested,
    judge,
    relisted,
    standing,
)
from rackstream.domain.attestation.promise import Level, Name, check_chips, level_of, split_name
from rackstream.domain.attestation.proofs import GpuReport, TooFewChallenges, parse_proof
from rackstream.domain.errors import BadSignature, Duplicated, InvalidInput, Malformed
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.gpu_set import GpuRecord
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.rules import schedule_of
from rackstream.domain.types import LOCAL_CHAIN_ID, STILL_IN_SERVICE_MS
from rackstream.oracle.audit.chips.history import ChipHistory
from rackstream.simulate.localnet import dev_accounts
from tests.support.measuring.proving import FAMILY, MODEL, challenges_of, proof_of

(AGENT,) = dev_accounts.agents(1)
DOMAIN = agent_domain(LOCAL_CHAIN_ID, AGENT.address)
PDI = "00000000000000A1"
GPU_NAME, OTHER_GPU_NAME = f"GPU-a+{PDI}", "GPU-b+00000000000000B2"
GPU = gpu_id_of(GPU_NAME)
PROOF = proof_of(DOMAIN, AGENT, 1, 100, [GPU_NAME, OTHER_GPU_NAME])
REPORTERS = [reporter.address for reporter in dev_accounts.REPORTERS]


def gpu_record(name=GPU_NAME, from_ms=0, until_ms=STILL_IN_SERVICE_MS):
    return GpuRecord(name, AGENT.address, from_ms, until_ms, 60_000)


LISTED, DROPPED = Roster.of([gpu_record()]), Roster(b"")


def test_split_name__suffixes__are_told_apart():
    assert split_name(f"B200+{FAMILY}") == Name("B200", family=FAMILY)
    assert split_name(f"GPU-a+{PDI}") == Name("GPU-a", pdi=PDI)
    assert split_name("A100+NVLink") == Name("A100+NVLink")
    assert split_name("+GH100") == Name("+GH100")


def test_level_of__promise__is_attested_from_the_first_report_that_needs_proofs():
    """Version 4 of the rules requires proofs. A model's suffix promises them."""
    schedule = schedule_of(recorded={4: 100}, switch_overs={})

    assert level_of("B200+GB100", schedule, reported=None) is Level.PROMISED
    assert level_of("B200+GB100", schedule, reported=99) is Level.PROMISED
    assert level_of("B200+GB100", schedule, reported=100) is Level.ATTESTED
    assert level_of("B200", schedule, reported=100) is Level.DECLARED


def test_check_chips__name_without_a_pdi__is_refused():
    with pytest.raises(Malformed, match="--attested"):
        check_chips([gpu_record("GPU-a")])


def test_check_chips__one_pdi_in_two_records__is_refused_only_if_they_overlap():
    successor = gpu_record(f"GPU-c+{PDI}", from_ms=10)

    with pytest.raises(Duplicated):
        check_chips([gpu_record(f"GPU-a+{PDI}", until_ms=11), successor])
    check_chips([gpu_record(f"GPU-a+{PDI}", until_ms=10), successor])  # does not raise


def evidence_for(cluster_id=1, epoch=100, name=GPU_NAME, **changes):
    return proof_of(DOMAIN, AGENT, cluster_id, epoch, [name], **changes).reports[0].evidence


VALID_EVIDENCE = PROOF.reports[0].evidence


@pytest.mark.parametrize(
    ("name", "evidence", "reason"),
    [
        pytest.param(
            GPU_NAME,
            evidence_for(epoch=99),
            "the GPU's attestation report is for another challenge",
            id="another epoch",
        ),
        pytest.param(
            GPU_NAME,
            evidence_for(cluster_id=2),
            "the GPU's attestation report is for another challenge",
            id="another cluster",
        ),
        pytest.param(
            GPU_NAME,
            evidence_for(family="GH100"),
            "the chip is a GH100, but the cluster's specification promises GB100",
            id="another family",
        ),
        pytest.param(
            GPU_NAME,
            evidence_for(name=OTHER_GPU_NAME),
            "the GPU's attestation report comes from another chip",
            id="another chip",
        ),
        pytest.param(
            GPU_NAME,
            VALID_EVIDENCE._replace(report=VALID_EVIDENCE.report[:-1]),
            "the GPU's attestation report is damaged: it has",
            id="truncated",
        ),
        pytest.param(
            GPU_NAME,
            VALID_EVIDENCE._replace(certificates=VALID_EVIDENCE.certificates[1:]),
            "the GPU's attestation report has 4 certificates",
            id="missing certificate",
        ),
        pytest.param(
            "GPU-a",
            VALID_EVIDENCE,
            "the GPU's name in the manifest has no PDI",
            id="name without a chip id",
        ),
    ],
)
def test_judge__one_bad_report__leaves_only_its_gpu_unproven(name, evidence, reason):
    proof = replace(PROOF, reports=[GpuReport(name, evidence), PROOF.reports[1]])
    verdicts, chips = judge(proof, FAMILY, DOMAIN, {})
    assert verdicts[0].refusal.startswith(reason)
    assert not verdicts[1].refusal
    # With the verified chips cached, the verdicts are the same and no chip is new.
    assert judge(proof, FAMILY, DOMAIN, chips) == (verdicts, {})


def test_judge__simulated_chips_off_the_local_chain__prove_nothing():
    domain = replace(DOMAIN, chain_id=1)
    (verdict,), _ = judge(
        proof_of(domain, AGENT, cluster_id=1, epoch=100, names=[GPU_NAME]), FAMILY, domain, {}
    )
    assert "root of simulated chips" in verdict.refusal


def test_check_challenges__a_third_or_fewer__are_too_few():
    """There are four reporters, so two valid challenges are enough."""
    one, two = challenges_of(DOMAIN, epoch=100)
    two_valid = replace(PROOF, challenges=[one, bytes(65), two])

    two_valid.check_challenges(DOMAIN, [REPORTERS])  # does not raise
    for challenges in ([], [one, one], challenges_of(DOMAIN, epoch=99)):
        with pytest.raises(TooFewChallenges):
            replace(PROOF, challenges=challenges).check_challenges(DOMAIN, [REPORTERS])


PROOF_JSON = PROOF.to_json()


def test_parse_proof__own_json__has_the_same_id():
    assert parse_proof(PROOF_JSON).verify(DOMAIN) == PROOF.digest(DOMAIN)


@given(
    st.integers(0, 600) | st.integers(len(PROOF_JSON) - 200, len(PROOF_JSON)), st.binary(max_size=3)
)
def test_parse_proof__altered__raises_a_named_error_or_is_the_same_proof(offset, inserted):
    with suppress(InvalidInput, BadSignature):
        altered = parse_proof(PROOF_JSON[:offset] + inserted + PROOF_JSON[offset + 1 :])
        assert altered.verify(DOMAIN) == PROOF.digest(DOMAIN)


def judged_proof(cluster_id, epoch, gpu=GPU, refusal=""):
    return JudgedProof(
        (cluster_id, epoch, gpu, refusal), cluster_id, epoch, [Verdict(gpu, PDI, refusal)]
    )


def admission_of(cluster_id, epoch, proofs, listings, gpus=(GPU,)):
    claims = standing(contested(claims_in(proofs)).get(PDI, []), listings, epoch)
    own = [it for it in proofs if (it.cluster_id, it.epoch) == (cluster_id, epoch)]
    return admit(gpus, own, lambda _: claims, cluster_id)


def test_admit__every_history_of_two_clusters__follows_the_model():
    """In each of four hours, each cluster has dropped a chip, lists it, or lists and proves it.

    The model is a queue: a cluster joins with its first proof, and leaves when it drops the chip.
    """
    for history in product(product(("dropped", "listed", "proven"), repeat=2), repeat=4):
        queue = []
        proofs = []
        listings = {1: {}, 2: {}}
        for epoch, states in enumerate(history):
            for cluster_id, state in enumerate(states, 1):
                roster = DROPPED if state == "dropped" else LISTED
                listings[cluster_id] = relisted(listings[cluster_id], roster, epoch)
                if state == "dropped" and cluster_id in queue:
                    queue.remove(cluster_id)
                if state == "proven":
                    proofs.append(judged_proof(cluster_id, epoch))
                    queue += [] if cluster_id in queue else [cluster_id]
        for cluster_id, state in enumerate(history[-1], 1):
            admission = admission_of(cluster_id, epoch=3, proofs=proofs, listings=listings)
            is_proven_and_first = state == "proven" and queue[0] == cluster_id
            assert bool(admission.admitted) == is_proven_and_first, history
            # The proofs that the admission names are enough to repeat it.
            named = [proof for proof in proofs if proof.id in admission.proof_ids]
            repeated = admission_of(cluster_id, epoch=3, proofs=named, listings=listings)
            assert repeated.admitted == admission.admitted


def test_admit__chip_signs_for_two_gpus_of_one_cluster__neither_counts():
    twin = gpu_id_of("twin")
    silent = gpu_id_of("silent")
    listings = {1: dict.fromkeys((GPU, twin), Listing(first=0, last=9))}
    admission = admission_of(
        cluster_id=1,
        epoch=5,
        proofs=[judged_proof(cluster_id=1, epoch=5), judged_proof(cluster_id=1, epoch=5, gpu=twin)],
        listings=listings,
        gpus=(GPU, twin, silent),
    )
    twice = "its chip is in the manifest twice"

    assert admission.unproven == {GPU: twice, twin: twice, silent: NO_REPORT}


def test_admit__refused_and_then_proven__counts():
    proven = judged_proof(cluster_id=1, epoch=5, gpu=GPU)
    refused = judged_proof(cluster_id=1, epoch=5, gpu=GPU, refusal="old")

    admission = admission_of(cluster_id=1, epoch=5, proofs=[proven, refused], listings={})

    assert admission.admitted == {GPU}


def chip_history(specs, first_epoch, last_epoch):
    """`specs` has a cluster's model and GPU list from every tenth epoch on."""

    async def spec_at(_, epoch):
        since = epoch // 10 * 10
        return SimpleNamespace(gpu_model=specs[since][0], gpu_set_root=since), since

    async def cluster(_):
        return SimpleNamespace(first_epoch=first_epoch, last_epoch=last_epoch)

    async def roster_of(_, root):
        return specs[root][1]

    oracle = SimpleNamespace(block=0)
    deployment = SimpleNamespace(address_of=lambda _: AGENT.address, record_of=lambda _: oracle)
    history = ChipHistory(Platform(None, deployment), roster_of)
    history._registry = SimpleNamespace(spec_at=spec_at, cluster=cluster)
    return history


async def test_listings__changes_of_the_specification__only_known_ones_release_a_chip():
    spec_from_epoch = {
        0: (MODEL, LISTED),
        10: (MODEL, None),  # the GPU list is unknown
        20: (MODEL, DROPPED),
        30: (MODEL, LISTED),
        40: ("B200", LISTED),  # this model promises no proofs
        50: (MODEL, LISTED),
        60: (MODEL, Roster.of([gpu_record(until_ms=65 * EPOCH_MS)])),
        70: (MODEL, LISTED),
    }
    history = chip_history(spec_from_epoch, first_epoch=2, last_epoch=75)
    listed_since = {
        1: None,  # before the first epoch
        5: 0,
        15: 0,  # an unknown list interrupts nothing
        25: None,
        35: 30,
        45: None,
        55: 50,
        62: 50,
        75: 70,  # its service had ended in epoch 65
        76: None,  # after the last epoch
    }

    for epoch in (*listed_since, *reversed(listed_since)):
        listing = (await history.listings(1, epoch)).get(GPU)
        assert (listing and listing.first) == listed_since[epoch], epoch
