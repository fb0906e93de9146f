"""Proposals: encoding, decoding, and detection of changes."""

import json
from contextlib import suppress

import pytest
from hypothesis import given

from rackstream.domain.errors import (
    BadSignature,
    Incoherent,
    InvalidInput,
    Malformed,
    OutOfRange,
    Oversized,
)
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.domain.telemetry.rounds import proposer_of, round_at
from rackstream.domain.types import Address, ClusterId, Digest, Epoch
from rackstream.oracle.server.peers.proposals import (
    MAX_PROPOSAL_BYTES,
    ClusterProposal,
    Proposal,
    parse_proposal,
    restore,
)
from tests.support.mangled import mangled_json
from tests.support.search import searched

SIGNER = Signer(b"\x05" * 32)
ORACLE = Address("0x2222222222222222222222222222222222222222")
DOMAIN = oracle_domain(31337, ORACLE)


def part(cluster_id: int, *ids: int) -> ClusterProposal:
    figures = ClusterFigures(ClusterId(cluster_id), 5, 3_600, 3_500, 3_000, 2_000)
    batch_ids = tuple(Digest(bytes([number]) * 32) for number in sorted(ids))
    return ClusterProposal(batch_ids, ClusterReport(figures, Digest(b"\x09" * 32)))


PROPOSAL = Proposal(3, Epoch(472_222), 1, (part(1, 4, 2), part(2)))
SIGNED_PROPOSAL_JSON = PROPOSAL.signed_json(SIGNER.sign(PROPOSAL.report.digest(DOMAIN)))


def test_parse_proposal__output_of_signed_json__is_the_same_proposal():
    signed = parse_proposal(SIGNED_PROPOSAL_JSON)
    assert signed.proposal == PROPOSAL
    assert signed.proposer(DOMAIN) == SIGNER.address


def test_parse_proposal__version_of_the_rules__defaults_to_1():
    value = json.loads(
        PROPOSAL.signed_json(SIGNER.sign(PROPOSAL.report.digest(DOMAIN)), rules_version=2)
    )
    assert parse_proposal(json.dumps(value).encode()).rules_version == 2
    del value["rulesVersion"]
    assert parse_proposal(json.dumps(value).encode()).rules_version == 1


def test_restore__stored_content__is_the_same_proposal():
    restored = restore(PROPOSAL.reporter_set_id, PROPOSAL.epoch, PROPOSAL.round, PROPOSAL.content)
    assert restored == PROPOSAL


@pytest.mark.parametrize(
    "change",
    [
        lambda value: value.update(reporterSetId=PROPOSAL.reporter_set_id + 1),
        lambda value: value.update(round=PROPOSAL.round + 1),
    ],
)
def test_proposer__report_changed__is_another_account(change):
    value = json.loads(SIGNED_PROPOSAL_JSON)
    change(value)
    assert parse_proposal(json.dumps(value).encode()).proposer(DOMAIN) != SIGNER.address


@pytest.mark.parametrize(
    ("change", "error"),
    [
        (lambda value: value.pop("epoch"), Malformed),
        (lambda value: value.update(epoch=2**32), OutOfRange),
        (lambda value: value.update(epoch=PROPOSAL.epoch + 1), Incoherent),
        (lambda value: value.update(root="0x00"), Malformed),
        (lambda value: value.update(root="0x" + "00" * 32), Incoherent),
        (lambda value: value.update(signature="0x"), Malformed),
        (lambda value: value.update(rulesVersion="one"), Malformed),
        (lambda value: value.update(clusters={}), Malformed),
        (lambda value: value.update(clusters=[]), InvalidInput),
        (lambda value: value.update(clusters=[1]), Malformed),
        (lambda value: value["clusters"][0].update(clusterId=7), Incoherent),
        (lambda value: value["clusters"][0].update(figures=-1), OutOfRange),
        (lambda value: value["clusters"][0].update(figures=str(2**200)), Incoherent),
        (lambda value: value["clusters"][0].update(batchIds="all"), Malformed),
        (lambda value: value["clusters"][0].update(batchIds=["0x12"]), Malformed),
        (lambda value: value["clusters"][0].update(sampleRoot=None), Malformed),
        (lambda value: value["clusters"].append(value["clusters"][0]), InvalidInput),
    ],
)
def test_parse_proposal__invalid_field__rejected(change, error):
    value = json.loads(SIGNED_PROPOSAL_JSON)
    change(value)
    with pytest.raises(error):
        parse_proposal(json.dumps(value).encode())


@pytest.mark.parametrize("body", [b"", b"[]", b"{", b'"x"', b"[" * 100_000])
def test_parse_proposal__not_an_object__malformed(body):
    with pytest.raises(Malformed):
        parse_proposal(body)


def test_parse_proposal__too_long__oversized():
    with pytest.raises(Oversized):
        parse_proposal(b" " * (MAX_PROPOSAL_BYTES + 1))


@pytest.mark.property
@searched(300)
@given(mangled_json(json.loads(SIGNED_PROPOSAL_JSON)))
def test_parse_proposal__any_bytes__parsed_or_rejected(body):
    try:
        signed = parse_proposal(body)
    except InvalidInput:
        return
    proposal = signed.proposal
    assert (
        restore(proposal.reporter_set_id, proposal.epoch, proposal.round, proposal.content)
        == proposal
    )
    with suppress(BadSignature):
        signed.proposer(DOMAIN)


REPORTERS = tuple(Address(f"0x{number:040x}") for number in range(4))


@pytest.mark.parametrize(
    ("epoch", "round_", "index"), [(8, 0, 0), (9, 0, 1), (8, 1, 1), (11, 1, 0), (8, 7, 3)]
)
def test_proposer_of__epoch_and_round__takes_turns(epoch, round_, index):
    """Of four reporters, the one at (epoch + round) % 4 proposes."""
    assert proposer_of(REPORTERS, Epoch(epoch), round_) == REPORTERS[index]


@pytest.mark.parametrize(("after_end", "round_"), [(-1, -1), (0, 0), (59, 0), (60, 1), (3_600, 60)])
def test_round_at__seconds_after_the_end__one_round_a_minute(after_end, round_):
    end_of_epoch_8 = 9 * 3_600
    assert round_at(end_of_epoch_8 + after_end, Epoch(8)) == round_
