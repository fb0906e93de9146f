"""All ways of verifying a batch give the same result."""

from unittest.mock import patch

from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.errors import BadSignature
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.signing.merkle import merkle_root
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry import verification
from rackstream.domain.telemetry.packed_batches import PackedBatch
from rackstream.domain.telemetry.samples import Sample, SampleBatch, sample_leaves, sign_batch
from rackstream.domain.types import EnergySource

AGENT = Signer(bytes([1]) * 32)
DOMAIN = agent_domain(31337, "0x" + "11" * 20)
READING = [Sample(bytes([gpu]) * 32, 1_700_000_000_000, 9_000, 10, 5, 79) for gpu in (1, 2)]


def signed_json(samples, cluster=1, sequence=1, through_ms=0, source=EnergySource.METERED):
    """The agent signs whatever it is given, in this order."""
    batch = SampleBatch(cluster, AGENT.address, sequence, through_ms, source, ())
    object.__setattr__(batch, "samples", tuple(samples))
    return sign_batch(batch, AGENT, DOMAIN).to_json()


def assert_fast_path_agrees_with_parser(body):
    for threshold in (verification.MIN_SAMPLES_FOR_ARRAYS, 1):
        with patch.object(verification, "MIN_SAMPLES_FOR_ARRAYS", threshold):
            found = verification._canonical(body, DOMAIN)
        assert found is None or found == verification._verified(body, DOMAIN), body


def test_reading__canonical_text__needs_no_parser():
    found = verification._canonical(signed_json(READING), DOMAIN)
    assert isinstance(found, PackedBatch)
    # A leading space makes the text non-canonical, so the parser reads it.
    assert [found] == verification.verify_batches([b" " + signed_json(READING)], DOMAIN)


def test_reading__one_byte_changed_added_or_removed__equals_the_parser():
    body = signed_json(READING)
    for at in range(len(body) + 1):
        for text in (b"", b"0", b"A", b",", b"]"):
            assert_fast_path_agrees_with_parser(body[:at] + text + body[at:])
            assert_fast_path_agrees_with_parser(body[:at] + text + body[at + 1 :])


def test_verify_batches__backlog_of_many_samples__has_the_agents_root():
    """The batch is large enough for the fast path, `_canonical`, which must agree with the full
    parser and detect tampering. Its energy counters have every length up to 15 digits."""
    count = verification.MIN_SAMPLES_FOR_ARRAYS + 3
    samples = [
        READING[0]._replace(
            gpu=bytes([at // 100]) * 32, at_ms=at * 57_000, energy_mj=10**15 - 1 >> at % 64, xid=79
        )
        for at in range(count)
    ]
    body = signed_json(samples)
    with_one_xid_erased = body.replace(b":79}", b":0}", 1)

    good, changed = verification.verify_batches([body, with_one_xid_erased], DOMAIN)

    assert good.samples_root == merkle_root(sample_leaves(samples))
    assert verification._canonical(body, DOMAIN) == verification._verified(body, DOMAIN)
    assert isinstance(changed, BadSignature)


NUMBERS = st.sampled_from([1, 2, 10**15 - 1, 2**53, 2**63])
SHARES = st.sampled_from([0, 1, 10_000, 10_001])
SAMPLES = st.builds(
    Sample,
    st.sampled_from([bytes([gpu]) * 32 for gpu in (0, 9, 10, 255)]),
    st.just(1) | NUMBERS,
    SHARES,
    st.just(0) | SHARES,
    st.just(0) | NUMBERS,
    st.sampled_from([0, 9_999, 65_535]),
)


@given(
    st.lists(SAMPLES, max_size=3),
    st.sampled_from([1, 10**9 - 1, 2**32 - 1]),
    st.just(1) | NUMBERS,
    st.just(0) | NUMBERS,
    st.sampled_from(EnergySource),
)
def test_reading__signed_values_at_the_limits__equal_the_parser(
    samples, cluster, sequence, through_ms, source
):
    assert_fast_path_agrees_with_parser(signed_json(samples, cluster, sequence, through_ms, source))
