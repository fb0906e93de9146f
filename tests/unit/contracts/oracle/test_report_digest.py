"""MetricsOracle.reportDigest: the bytes that reporters sign, against eth_account's encoder."""

import random

from ape import chain

from tests.support.contracts.oracle import Figures, Report


def test_report_digest__random_reports__as_eip_712_says(reporter_group, oracle):
    draw = random.Random(712)
    for size in (1, 2, 3, 17, 100):
        report = Report(
            chain_id=int(chain.chain_id),
            oracle=str(oracle.address),
            set_id=draw.randrange(2**32),
            epoch=draw.randrange(2**32),
            round=draw.randrange(2**32),
            figures=tuple(
                Figures(draw.randrange(2**32), *(draw.randrange(2**32) for _ in range(5)))
                for _ in range(size)
            ),
        )
        assert bytes(oracle.reportDigest(report.header, report.words)) == report.digest


def test_report_digest__no_figures__hash_of_no_bytes(reporter_group, oracle):
    epoch = cluster_id = 1
    empty = reporter_group.report(epoch)
    with_figures = reporter_group.report(epoch, cluster_id)
    assert bytes(oracle.reportDigest(with_figures.header, [])) == empty.digest_over(
        with_figures.root
    )
    assert (
        bytes(oracle.reportDigest(with_figures.header, with_figures.words)) == with_figures.digest
    )


def test_eip712_domain__as_deployed__as_documented(oracle):
    domain = oracle.eip712Domain()
    assert domain.name == "Rackstream MetricsOracle"
    assert domain.version == "1"
    assert domain.chainId == chain.chain_id
    assert domain.verifyingContract == oracle.address
