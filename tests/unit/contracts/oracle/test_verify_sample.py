"""MetricsOracle.verifySample: a reading of one GPU behind a report stays provable."""

import pytest
from ape.contracts import ContractInstance

from tests.support.contracts.oracle import ReporterGroup, Sampled, end_of, samples_of

SAMPLE_FIELDS = ("gpuId", "atMs", "busyBps", "billableBps", "energyMj", "xid")


@pytest.fixture(params=[1, 5, 64])
def report(
    request: pytest.FixtureRequest,
    reporter_group: ReporterGroup,
    clusters: list[int],
    first_epoch: int,
) -> Sampled:
    """A posted report of three clusters with so many samples behind the last."""
    plain = reporter_group.report(first_epoch, *clusters)
    report = Sampled(
        plain.chain_id,
        plain.oracle,
        plain.set_id,
        plain.epoch,
        plain.figures,
        samples=samples_of(request.param),
    )
    reporter_group.post_at(end_of(first_epoch), report)
    return report


def verify(oracle: ContractInstance, report: Sampled, number: int, **changes: object) -> bool:
    parts = {
        "root": report.root,
        "epoch": report.epoch,
        "figures": report.words[2],
        "proof": report.proof(2),
        "sample": report.samples[number],
        "sample_proof": report.sample_proof(number),
    } | changes
    return bool(oracle.verifySample(*parts.values()))


def test_verify_sample__samples_of_a_posted_report__true(oracle, report):
    for number in {0, len(report.samples) // 2, len(report.samples) - 1}:
        assert verify(oracle, report, number)


@pytest.mark.parametrize("field", ["atMs", "busyBps", "billableBps", "energyMj", "xid"])
def test_verify_sample__a_number_in_the_sample_changed__false(oracle, report, field):
    sample = dict(zip(SAMPLE_FIELDS, report.samples[0], strict=True))
    sample[field] += 1
    assert not verify(oracle, report, number=0, sample=tuple(sample.values()))


def test_verify_sample__gpu_id_changed__false(oracle, report):
    _, *numbers = report.samples[0]
    assert not verify(oracle, report, number=0, sample=(bytes(32), *numbers))


def test_verify_sample__anything_else_changed__false(oracle, report):
    """The samples belong to the cluster at index 2 of the report."""
    for changes in (
        {"root": bytes(32)},
        {"epoch": report.epoch + 1},
        {"figures": report.words[2] + 1},
        {"figures": report.words[1]},
        {"proof": report.proof(1)},
        {"sample_proof": [*report.sample_proof(0), bytes(32)]},
    ):
        assert not verify(oracle, report, number=0, **changes), changes
