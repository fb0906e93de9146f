"""MetricsOracle.postReport: what a good report changes."""

import random

import pytest
from ape import chain
from ape.contracts import ContractInstance
from eth_abi.abi import encode
from eth_utils.crypto import keccak

from tests.support.contracts.oracle import (
    GRACE_SECONDS,
    UINT32_MAX,
    Figures,
    Reading,
    end_of,
)
from tests.support.contracts.scenario import EPOCH_SECONDS, travel_to_epoch


def test_post_report__first_epoch__counted_at_once(reporter_group, cluster_id, first_epoch):
    report = reporter_group.report(first_epoch, cluster_id)
    receipt = reporter_group.post_at(end_of(first_epoch), report)

    expected = Reading().plus(report.figures[0], first_epoch)
    assert reporter_group.reading(cluster_id) == expected
    assert reporter_group.events(receipt, "FiguresFinal") == [
        {
            "clusterId": cluster_id,
            "epoch": first_epoch,
            "figures": report.words[0],
            "reading": expected.word,
        }
    ]


def test_post_report__accepted__is_recorded_and_logged(
    reporter_group, oracle, cluster_id, first_epoch
):
    """Without a dispute window, a report is final as soon as it is posted."""
    report = reporter_group.report(first_epoch, cluster_id)
    posted_at = end_of(first_epoch) + 77
    receipt = reporter_group.post_at(posted_at, report)

    record = oracle.report(report.root)
    assert record.epoch == first_epoch
    assert record.reporterSetId == report.set_id
    assert record.postedAt == record.finalAt == posted_at
    assert reporter_group.events(receipt, "ReportPosted") == [
        {
            "root": report.root,
            "epoch": first_epoch,
            "transmitter": reporter_group.transmitter.address,
            "reporterSetId": report.set_id,
            "finalAt": posted_at,
        }
    ]


def test_post_report__several_epochs_and_clusters__counters_are_sums(
    reporter_group, clusters, first_epoch
):
    expected = dict.fromkeys(clusters, Reading())
    for step in range(4):
        epoch = first_epoch + step
        figures = [
            Figures(
                id_,
                energy_wh=1_000 * id_ + step,
                contracted=400 + step,
                available=300 + step,
                busy=200 + step,
                billable=100 + step,
            )
            for id_ in clusters
        ]
        reporter_group.post_at(end_of(epoch) + step, reporter_group.report(epoch, *figures))
        expected = {f.cluster_id: expected[f.cluster_id].plus(f, epoch) for f in figures}
        assert {id_: reporter_group.reading(id_) for id_ in clusters} == expected


def test_post_report__all_figures_zero__only_the_epoch_advances(
    reporter_group, cluster_id, first_epoch
):
    reporter_group.post_at(
        end_of(first_epoch),
        reporter_group.report(
            first_epoch,
            Figures(cluster_id, energy_wh=0, contracted=0, available=0, busy=0, billable=0),
        ),
    )
    assert reporter_group.reading(cluster_id) == Reading(epoch=first_epoch)


def test_post_report__anybody__may_transmit(
    oracle, reporter_group, scenario, cluster_id, first_epoch
):
    report = reporter_group.report(first_epoch, cluster_id)
    travel_to_epoch(first_epoch + 1)
    oracle.postReport(
        *report.args(report.signatures(reporter_group.quorum)), sender=scenario.deployer
    )
    assert reporter_group.reading(cluster_id).epoch == first_epoch


@pytest.mark.parametrize(
    "reorder",
    [
        pytest.param(lambda keys, seed: None, id="as set"),
        pytest.param(lambda keys, seed: keys.reverse(), id="reversed"),
        pytest.param(lambda keys, seed: random.Random(seed).shuffle(keys), id="shuffled"),
    ],
)
@pytest.mark.parametrize("extra_signers", [0, 1, 2])
def test_post_report__quorum_or_more_in_any_order__counted(
    reporter_group, cluster_id, first_epoch, reorder, extra_signers
):
    signers = list(reporter_group.keys[: len(reporter_group.quorum) + extra_signers])
    reorder(signers, seed=extra_signers)
    travel_to_epoch(first_epoch + 1)
    reporter_group.post(reporter_group.report(first_epoch, cluster_id), signers)
    assert reporter_group.reading(cluster_id).epoch == first_epoch


def test_post_report__largest_figures__no_counter_overflows_into_the_next(
    reporter_group, cluster_id, first_epoch
):
    largest = Figures(cluster_id, *[UINT32_MAX] * 5)
    expected = Reading()
    for epoch in range(first_epoch, first_epoch + 3):
        reporter_group.post_at(end_of(epoch), reporter_group.report(epoch, largest))
        expected = expected.plus(largest, epoch)
        assert reporter_group.reading(cluster_id) == expected


def test_post_report__counters_as_high_as_they_can_be_in_the_year_3000__still_exact(
    reporter_group, oracle, cluster_id, first_epoch
):
    """All four counters start as if every epoch since 1970 had reported the largest figures."""
    year_3000 = 32_503_680_000 // EPOCH_SECONDS
    sum_of_all = year_3000 * UINT32_MAX
    before = Reading(year_3000, *[sum_of_all] * 4)
    reporter_group.post_at(end_of(first_epoch), reporter_group.report(first_epoch, cluster_id))
    _overwrite_reading(oracle, cluster_id, reporter_group.reading(cluster_id), before)
    assert reporter_group.reading(cluster_id) == before

    largest = Figures(cluster_id, *[UINT32_MAX] * 5)
    reporter_group.post_at(end_of(year_3000 + 1), reporter_group.report(year_3000 + 1, largest))
    assert reporter_group.reading(cluster_id) == before.plus(largest, year_3000 + 1)


def test_post_report__random_figures__event_has_the_documented_bit_layout(
    reporter_group, cluster_id, first_epoch
):
    """`.word` packs the values in Python, by the table in `ClusterFigures`."""
    draw = random.Random(20_260_101)
    expected = Reading()
    for epoch in range(first_epoch, first_epoch + 20):
        bits = draw.choice([1, 8, 16, 31, 32])
        quantities = sorted((draw.randrange(2**bits) for _ in range(4)), reverse=True)
        figures = Figures(cluster_id, draw.randrange(2**bits), *quantities)
        receipt = reporter_group.post_at(end_of(epoch), reporter_group.report(epoch, figures))
        expected = expected.plus(figures, epoch)
        [event] = reporter_group.events(receipt, "FiguresFinal")
        assert event["figures"] == figures.word
        assert event["reading"] == expected.word
        assert reporter_group.reading(cluster_id) == expected


def test_post_report__last_second_of_grace__energy_counted(reporter_group, cluster_id, first_epoch):
    report = reporter_group.report(first_epoch, cluster_id)
    receipt = reporter_group.post_at(end_of(first_epoch) + GRACE_SECONDS - 1, report)
    assert reporter_group.reading(cluster_id) == Reading().plus(report.figures[0], first_epoch)
    assert reporter_group.events(receipt, "EnergyLapsed") == []


def test_post_report__grace_over__energy_lapses_and_the_rest_counts(
    reporter_group, cluster_id, first_epoch
):
    report = reporter_group.report(first_epoch, cluster_id)
    receipt = reporter_group.post_at(end_of(first_epoch) + GRACE_SECONDS, report)

    counted = report.figures[0].without_energy()
    expected = Reading().plus(counted, first_epoch)
    assert reporter_group.reading(cluster_id) == expected
    assert reporter_group.events(receipt, "EnergyLapsed") == [
        {
            "clusterId": cluster_id,
            "epoch": first_epoch,
            "energyWh": report.figures[0].energy_wh,
        }
    ]
    [event] = reporter_group.events(receipt, "FiguresFinal")
    assert event["figures"] == counted.word
    assert event["reading"] == expected.word


def _overwrite_reading(
    oracle: ContractInstance, cluster_id: int, present: Reading, reading: Reading
) -> None:
    """Put `reading` where the contract keeps `present`, which is found by looking for it."""
    provider = chain.provider
    for slot in range(16):
        place = int.from_bytes(keccak(encode(["uint256", "uint256"], [cluster_id, slot])))
        if int.from_bytes(provider.get_storage(oracle.address, place)) == present.word:
            provider.set_storage(oracle.address, place, reading.word.to_bytes(32))
            return
    raise AssertionError("the reading is not in a mapping among the first 16 slots")
