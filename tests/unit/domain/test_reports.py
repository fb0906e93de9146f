from fractions import Fraction

import pytest
from eth_abi.abi import encode
from eth_account.messages import encode_typed_data
from eth_utils.crypto import keccak
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.errors import Duplicated, InvalidInput, NotFound, OutOfRange
from rackstream.domain.signing.codec import to_address
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.signing.merkle import verify_proof
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport, Report, quorum
from rackstream.domain.types import ZERO_DIGEST, ClusterId, Digest, Epoch
from tests.support.search import searched

ORACLE = to_address(b"\x33" * 20)
EPOCH = Epoch(480_000)


def cluster(cluster_id: int, sample_root: bytes = ZERO_DIGEST) -> ClusterReport:
    return ClusterReport(
        ClusterFigures(ClusterId(cluster_id), 700, 3_600, 3_500, 1_800, 900), Digest(sample_root)
    )


def report_of(clusters: list[ClusterReport]) -> Report:
    return Report(reporter_set_id=1, epoch=EPOCH, round_=0, clusters=clusters)


cluster_lists = st.lists(
    st.builds(cluster, st.integers(1, 2**32 - 1), st.binary(min_size=32, max_size=32)),
    min_size=1,
    max_size=12,
    unique_by=lambda one: one.cluster_id,
)


@pytest.mark.property
@searched(100)
@given(cluster_lists, *[st.integers(0, 2**32 - 1)] * 3)
def test_digest__any_report__equals_eth_account(clusters, set_id, epoch, round_):
    report = Report(set_id, Epoch(epoch), round_, clusters)
    ascending = sorted(clusters, key=lambda one: one.cluster_id)
    message = encode_typed_data(
        {
            "name": "Rackstream MetricsOracle",
            "version": "1",
            "chainId": 31337,
            "verifyingContract": ORACLE,
        },
        {
            "Report": [
                {"name": "reporterSetId", "type": "uint32"},
                {"name": "epoch", "type": "uint32"},
                {"name": "round", "type": "uint32"},
                {"name": "root", "type": "bytes32"},
                {"name": "figuresHash", "type": "bytes32"},
            ]
        },
        {
            "reporterSetId": set_id,
            "epoch": epoch,
            "round": round_,
            "root": bytes(report.root),
            "figuresHash": keccak(
                b"".join(encode(("uint256",), (cluster.figures.pack(),)) for cluster in ascending)
            ),
        },
    )
    expected = keccak(b"\x19" + message.version + message.header + message.body)
    domain = oracle_domain(chain_id=31337, metrics_oracle=ORACLE)
    assert report.digest(domain) == expected
    # What a remote signer is shown is what is signed.
    shown = encode_typed_data(full_message=report.message(domain).typed_data())
    assert shown.header == message.header
    assert shown.body == message.body


@pytest.mark.property
@searched(100)
@given(cluster_lists)
def test_proof__of_every_cluster__verifies_its_abi_encoded_leaf(clusters):
    report = report_of(clusters)
    for cluster in clusters:
        encoded = encode(
            ("uint32", "uint32", "uint256", "bytes32"),
            (cluster.cluster_id, EPOCH, cluster.figures.pack(), bytes(cluster.sample_root)),
        )
        leaf = Digest(keccak(keccak(encoded)))
        assert verify_proof(report.root, leaf, report.proof(cluster.cluster_id))


def test_figures__clusters_in_any_order__are_ascending():
    report = report_of([cluster(9), cluster(2), cluster(5)])
    assert [cluster.cluster_id for cluster in report.clusters] == [2, 5, 9]
    assert report.figures == [cluster(number).figures.pack() for number in (2, 5, 9)]


def test_report__cluster_twice__is_refused():
    with pytest.raises(Duplicated, match="cluster 2 occurs twice"):
        report_of([cluster(2), cluster(cluster_id=2, sample_root=b"\x01" * 32)])


def test_report__no_cluster__is_refused():
    with pytest.raises(InvalidInput, match="at least one cluster"):
        report_of([])


@pytest.mark.parametrize(
    ("set_id", "epoch", "round_"),
    [(2**32, 1, 0), (1, 2**32, 0), (-1, 1, 0), (1, 1, 2**32), (1, 1, -1)],
)
def test_report__not_a_uint32__is_refused(set_id, epoch, round_):
    with pytest.raises(OutOfRange):
        Report(set_id, Epoch(epoch), round_, [cluster(1)])


def test_proof__cluster_not_covered__is_refused():
    with pytest.raises(NotFound, match="does not cover cluster 2"):
        report_of([cluster(1)]).proof(ClusterId(2))


@pytest.mark.parametrize("reporters", range(1, 32))
def test_quorum__any_number__is_the_smallest_above_two_thirds(reporters):
    assert Fraction(quorum(reporters)) > Fraction(2 * reporters, 3)
    assert Fraction(quorum(reporters) - 1) <= Fraction(2 * reporters, 3)
    faults = (reporters - 1) // 3
    assert quorum(reporters) + faults == reporters
    # Two quorums share at least one more than may lie.
    assert 2 * quorum(reporters) - reporters > faults


def test_quorum__four_reporters__is_three_and_tolerates_one():
    assert quorum(4) == 3


@pytest.mark.parametrize("reporters", [0, 32])
def test_quorum__invalid_number__is_refused(reporters):
    with pytest.raises(OutOfRange, match=f"reporters is {reporters}, but must be between 1 and 31"):
        quorum(reporters)
