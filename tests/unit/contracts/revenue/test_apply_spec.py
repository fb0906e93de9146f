"""Waterfall.applySpec: each epoch costs by the specification of its time, whenever it is called."""

from __future__ import annotations

from typing import Any

import ape
import pytest
from ape import chain

from tests.support.contracts.income import DAY
from tests.support.contracts.revenue import (
    CONTRACTED,
    ENERGY_PER_KWH,
    MAXIMUM,
    SPEC,
    IncomeCluster,
    up,
)
from tests.support.contracts.scenario import EPOCH_SECONDS, USD, default_spec, travel_to

NOTICE_EPOCHS = 7 * 24


def _schedule(income_cluster: IncomeCluster, epochs_after_first: int, **changes: Any) -> int:
    """A change of the specification: the epoch from which it acts."""
    epoch = income_cluster.first_epoch + epochs_after_first
    income_cluster.scenario.system.registry.scheduleSpec(
        income_cluster.cluster_id,
        epoch,
        default_spec(**(SPEC | changes)),
        sender=income_cluster.scenario.issuer,
    )
    return epoch


def _report_to(income_cluster: IncomeCluster, epochs: range, energy_wh: int) -> None:
    for n in epochs:
        income_cluster.report(n, energy_wh)


def test_apply_spec__epoch_before_it_resolved__later_ones_cost_the_new_rate(
    income_cluster, waterfall, customer
):
    income_cluster.receive(100 * USD)
    epoch = _schedule(income_cluster, 2, contractedRateUsd6PerGpuHour=100_000)
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    _report_to(income_cluster, range(2), 400)
    receipt = waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    [event] = receipt.decode_logs(waterfall.SpecApplied)
    assert event.clusterId == income_cluster.cluster_id
    assert event.specEpoch == epoch
    assert event.sinceEpoch == epoch - 1
    travel_to(income_cluster.start + 3 * EPOCH_SECONDS)
    income_cluster.receive(10 * USD)
    income_cluster.report(2, 400)
    income_cluster.distribute()
    energy = 3 * 400 * ENERGY_PER_KWH // 1_000
    assert income_cluster.state.operatorEarned == 2 * CONTRACTED + 100_000 + energy
    assert income_cluster.is_conserved()


def test_apply_spec__called_late_or_never__each_epoch_costs_by_its_own(
    income_cluster, waterfall, customer
):
    income_cluster.receive(100 * USD)
    epoch = _schedule(
        income_cluster, 2, contractedRateUsd6PerGpuHour=100_000, tariffUsd6PerKwh=10_000
    )
    travel_to(income_cluster.start + 5 * EPOCH_SECONDS)
    _report_to(income_cluster, range(5), 400)
    income_cluster.distribute()
    before = 2 * (CONTRACTED + 400 * ENERGY_PER_KWH // 1_000)
    since = 3 * (100_000 + 400 * ENERGY_PER_KWH // 10_000)
    assert income_cluster.state.operatorEarned == before + since
    receipt = waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    [event] = receipt.decode_logs(waterfall.SpecApplied)
    assert event.specEpoch == epoch
    assert event.sinceEpoch == epoch - 1
    assert income_cluster.state.operatorEarned == before + since


def test_apply_spec__three_wait__one_call_and_each_epoch_costs_by_its_own(
    income_cluster, waterfall, customer
):
    income_cluster.receive(100 * USD)
    for epochs, rate in ((3, 200_000), (5, 100_000), (7, 0)):
        _schedule(income_cluster, epochs, contractedRateUsd6PerGpuHour=rate)
        travel_to(income_cluster.start + epochs * EPOCH_SECONDS + 1)
    _report_to(income_cluster, range(7), 400)
    cost = 3 * CONTRACTED + 2 * 200_000 + 2 * 100_000 + 7 * 400 * ENERGY_PER_KWH // 1_000
    income_cluster.distribute()
    assert income_cluster.state.operatorEarned == cost
    receipt = waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    [event] = receipt.decode_logs(waterfall.SpecApplied)
    assert event.sinceEpoch == income_cluster.first_epoch + 6
    assert income_cluster.state.operatorEarned == cost
    travel_to(income_cluster.start + 8 * EPOCH_SECONDS)
    income_cluster.receive(10 * USD)
    income_cluster.report(7, 400)
    income_cluster.distribute()
    assert income_cluster.state.operatorEarned == cost + 400 * ENERGY_PER_KWH // 1_000


@pytest.mark.parametrize("rate", [100_000, 0, CONTRACTED])
def test_apply_spec__epochs_on_both_sides_become_final_at_once__each_costs_by_its_own(
    income_cluster, waterfall, oracle, oracle_admin, customer, rate
):
    """What a dispute of the epoch before a change does, or whoever finalises a day late."""
    oracle.setDisputeWindow(6 * EPOCH_SECONDS, sender=oracle_admin)
    income_cluster.receive(100 * USD)
    epoch = _schedule(income_cluster, 2, contractedRateUsd6PerGpuHour=rate, tariffUsd6PerKwh=20_000)
    for n in range(4):
        travel_to(income_cluster.start + (n + 1) * EPOCH_SECONDS)
        income_cluster.report(n, 100 + n)
    travel_to(income_cluster.start + 11 * EPOCH_SECONDS)
    oracle.finalize(income_cluster.cluster_id, 48, sender=customer)
    assert oracle.resolvedEpoch(income_cluster.cluster_id) == epoch + 1
    waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    energy = 201 * ENERGY_PER_KWH // 1_000 + 205 * ENERGY_PER_KWH // 5_000
    assert income_cluster.state.operatorEarned == 2 * CONTRACTED + 2 * rate + energy
    assert income_cluster.is_conserved()


def test_apply_spec__reports_lapsed_around_it__only_energy_in_time_costs(
    income_cluster, waterfall, customer
):
    """Epochs 0 and 1 in time, 2 to 4 late: the change acts from 3."""
    income_cluster.receive(100 * USD)
    _schedule(income_cluster, 3, contractedRateUsd6PerGpuHour=100_000, tariffUsd6PerKwh=10_000)
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    _report_to(income_cluster, range(2), 500)
    travel_to(income_cluster.start + 5 * EPOCH_SECONDS + DAY)
    income_cluster.distribute()
    lapsed = 3 * CONTRACTED + 2 * 100_000 + 1_000 * ENERGY_PER_KWH // 1_000
    assert income_cluster.state.operatorEarned == lapsed
    _report_to(income_cluster, range(2, 5), 700)
    assert income_cluster.state.operatorEarned == lapsed
    waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    assert income_cluster.state.operatorEarned == lapsed
    travel_to(income_cluster.start + 5 * EPOCH_SECONDS + DAY + 1_800)
    income_cluster.receive(10 * USD)
    income_cluster.report(5, 1_000)
    income_cluster.distribute()
    assert income_cluster.state.operatorEarned == lapsed + 100_000 + ENERGY_PER_KWH // 10


def test_apply_spec__fewer_gpus__energy_is_capped_on_each_side_by_its_own_hardware(
    income_cluster, waterfall, customer
):
    income_cluster.receive(100 * USD)
    _schedule(income_cluster, 2, gpuMaxPowerWatts=500)
    travel_to(income_cluster.start + 4 * EPOCH_SECONDS)
    _report_to(income_cluster, range(4), 900)
    income_cluster.distribute()
    energy = 2 * (900 + 500) * ENERGY_PER_KWH // 1_000
    assert income_cluster.state.operatorEarned == 4 * CONTRACTED + energy
    waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    assert income_cluster.state.operatorEarned == 4 * CONTRACTED + energy


def test_apply_spec__other_energy_price__metered_since_by_the_new_price(
    income_cluster, waterfall, customer
):
    income_cluster.receive(100 * USD)
    _schedule(income_cluster, 2, tariffUsd6PerKwh=10_000)
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    _report_to(income_cluster, range(2), 600)
    waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    travel_to(income_cluster.start + 3 * EPOCH_SECONDS)
    income_cluster.receive(10 * USD)
    income_cluster.report(2, 600)
    income_cluster.distribute()
    energy = 2 * 600 * ENERGY_PER_KWH // 1_000 + 600 * ENERGY_PER_KWH // 10_000
    assert income_cluster.state.operatorEarned == 3 * CONTRACTED + energy


def test_apply_spec__not_yet_resolved_up_to_it__refused(income_cluster, waterfall, customer):
    _schedule(income_cluster, 2, contractedRateUsd6PerGpuHour=0)
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    income_cluster.report(0, 0)
    with ape.reverts(
        waterfall.Waterfall_NoSpecToApply,
        clusterId=income_cluster.cluster_id,
        specEpoch=0,
        resolvedEpoch=income_cluster.first_epoch,
    ):
        waterfall.applySpec(income_cluster.cluster_id, sender=customer)


def test_apply_spec__nothing_new_or_not_in_force_yet__refused(income_cluster, waterfall, customer):
    with ape.reverts(waterfall.Waterfall_NoSpecToApply, specEpoch=0):
        waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    _schedule(income_cluster, 2, contractedRateUsd6PerGpuHour=0)
    travel_to(income_cluster.start + EPOCH_SECONDS)
    income_cluster.report(0, 0)
    with ape.reverts(waterfall.Waterfall_NoSpecToApply, specEpoch=0):
        waterfall.applySpec(income_cluster.cluster_id, sender=customer)


def test_apply_spec__twice__second_refused(income_cluster, waterfall, customer):
    epoch = _schedule(income_cluster, 2, contractedRateUsd6PerGpuHour=0)
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    _report_to(income_cluster, range(2), 0)
    waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    with ape.reverts(waterfall.Waterfall_NoSpecToApply, specEpoch=epoch):
        waterfall.applySpec(income_cluster.cluster_id, sender=customer)


@pytest.mark.parametrize("rate", [1_000_000, 100_000])
def test_apply_spec__in_force_and_not_applied__its_time_is_escrowed_at_its_own_maximum(
    income_cluster, waterfall, customer, rate
):
    income_cluster.receive(10_000 * USD)
    epoch = _schedule(income_cluster, NOTICE_EPOCHS + 1, contractedRateUsd6PerGpuHour=rate)
    start = epoch * EPOCH_SECONDS
    # A day before it the metered part of all but the last day has lapsed.
    income_cluster.distribute(at=start)
    at_start = income_cluster.state.operatorAssigned
    assert at_start == (NOTICE_EPOCHS + 1 - 24) * CONTRACTED + 24 * MAXIMUM
    income_cluster.receive(10 * USD)
    income_cluster.distribute(at=start + 1_800)
    maximum = rate + ENERGY_PER_KWH
    assert income_cluster.state.operatorAssigned == at_start + maximum // 2
    income_cluster.receive(100 * USD)
    # The last epoch before it lapses.
    chain.pending_timestamp = start + DAY + 600
    waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    assert income_cluster.state.operatorShortfall == 0
    assert income_cluster.state.operatorAssigned == (NOTICE_EPOCHS + 1) * CONTRACTED + up(
        maximum * (DAY + 600), EPOCH_SECONDS
    )
    assert income_cluster.is_conserved()


def test_apply_spec__new_reserve_share__acts_on_income_from_then_on(
    income_cluster, waterfall, customer
):
    _schedule(income_cluster, 2, reserveShareBps=0)
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    _report_to(income_cluster, range(2), 1_000)
    income_cluster.receive(50 * USD)
    chain.pending_timestamp = income_cluster.start + 2 * EPOCH_SECONDS + 10
    receipt = waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    assert len(list(receipt.decode_logs(waterfall.IncomeDistributed))) == 1
    kept = income_cluster.state.reserveAssigned
    assert kept == (50 * USD - 2 * MAXIMUM - MAXIMUM * 10 // EPOCH_SECONDS) // 10
    income_cluster.receive(50 * USD)
    income_cluster.distribute()
    assert income_cluster.state.reserveAssigned == kept


def test_apply_spec__before_live__refused(waterfall, scenario, customer):
    cluster_id = scenario.register_cluster()
    with ape.reverts(waterfall.Waterfall_NotEarning, clusterId=cluster_id):
        waterfall.applySpec(cluster_id, sender=customer)
