"""Which pairs of signed reports prove an equivocation."""

from dataclasses import replace
from typing import Any

import pytest

from rackstream.domain.errors import BadSignature, InvalidInput
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.equivocation import SignedReport, equivocation, parse_signed_report
from rackstream.domain.types import Address, ClusterId, Digest, Epoch, Signature

DOMAIN = oracle_domain(31337, Address("0x2222222222222222222222222222222222222222"))
KEY = Signer(b"\x05" * 32)


def report(clusters: list[int], root: int = 1, figure: int = 0, **change: Any) -> SignedReport:
    """A report for round 2 of epoch 480,000, signed by KEY, with some fields changed."""
    words = tuple(cluster << 160 | figure for cluster in clusters)
    unsigned = SignedReport(1, Epoch(480_000), 2, Digest(bytes([root]) * 32), words, Signature(b""))
    unsigned = replace(unsigned, **change)
    return replace(unsigned, signature=KEY.sign(unsigned.digest(DOMAIN)))


def test_signer__unchanged_report__is_the_key():
    assert report(clusters=[1, 2]).signer(DOMAIN) == KEY.address


def test_signer__invalid_signature__refused():
    with pytest.raises(BadSignature):
        replace(report(clusters=[1]), signature=Signature(bytes(65))).signer(DOMAIN)


@pytest.mark.parametrize(
    "second",
    [
        pytest.param(report(clusters=[1, 2, 5], root=2), id="other root"),
        pytest.param(report(clusters=[1, 2, 5], figure=1), id="other figures"),
        pytest.param(report(clusters=[2], root=2), id="subset"),
        pytest.param(report(clusters=[2, 7], root=2, figure=1), id="overlap"),
    ],
)
def test_equivocation__one_common_cluster__proof_has_its_positions(second):
    cluster_id_shift = 160  # Its position in the packed figures.
    first = report(clusters=[1, 2, 5])
    for one, other in ((first, second), (second, first)):
        proof = equivocation(KEY.address, one, other)
        assert proof is not None
        assert proof.reporter == KEY.address
        assert proof.first == one
        assert proof.second == other
        assert one.figures[proof.first_index] >> cluster_id_shift == proof.cluster_id
        assert other.figures[proof.second_index] >> cluster_id_shift == proof.cluster_id


def test_equivocation__several_common_clusters__uses_the_lowest():
    proof = equivocation(
        KEY.address, report(clusters=[2, 5, 9]), report(clusters=[1, 5, 9], root=2)
    )
    assert proof is not None
    assert proof.cluster_id == ClusterId(5)
    assert proof.first_index == 1
    assert proof.second_index == 1


@pytest.mark.parametrize(
    "second",
    [
        pytest.param(report(clusters=[1, 2]), id="the same report"),
        pytest.param(report(clusters=[3, 4], root=2), id="other clusters"),
        pytest.param(report(clusters=[1, 2], root=2, round=3), id="another round"),
        pytest.param(report(clusters=[1, 2], root=2, epoch=480_001), id="another epoch"),
        pytest.param(report(clusters=[1, 2], root=2, reporter_set_id=2), id="another set"),
    ],
)
def test_equivocation__reports_that_may_both_be_signed__none(second):
    assert equivocation(KEY.address, report(clusters=[1, 2]), second) is None


def test_equivocation__same_report_with_two_signatures__none():
    again = replace(report(clusters=[1]), signature=Signature(bytes(65)))
    assert equivocation(KEY.address, report(clusters=[1]), again) is None


def report_json(**change: Any) -> dict[str, Any]:
    """A report as JSON."""
    signed = report(clusters=[1, 2])
    return {
        "reporterSetId": signed.reporter_set_id,
        "epoch": signed.epoch,
        "round": signed.round,
        "root": to_hex(signed.root),
        "figures": [str(word) for word in signed.figures],
        "signature": to_hex(signed.signature),
    } | change


def test_parse_signed_report__valid_json__is_the_report():
    assert parse_signed_report(report_json(), "first") == report(clusters=[1, 2])


@pytest.mark.parametrize(
    ("value", "field"),
    [
        (None, "first"),
        ([], "first"),
        ({}, "reporterSetId"),
        (report_json(epoch=2**32), "epoch"),
        (report_json(round=-1), "round"),
        (report_json(root="0x12"), "root"),
        (report_json(figures="1"), "figures"),
        (report_json(figures=[str(2**256)]), "figures"),
        (report_json(signature="0x"), "signature"),
    ],
)
def test_parse_signed_report__invalid_field__is_named(value, field):
    with pytest.raises(InvalidInput, match=field):
        parse_signed_report(value, "first")
