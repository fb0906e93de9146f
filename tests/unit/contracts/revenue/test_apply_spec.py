"""Waterfall.applySpec: each epoch costs by the specification of its time, whenever it is called."""

from typing import Any

import ape
import pytest
from ape import chain

from tests.support.contracts.income import DAY
from tests.support.contracts.revenue import (
    CONTRACTED,
    ENERGY_PER_KWH,
    MAX_HOURLY_COST,
    SPEC,
    IncomeCluster,
    divide_up,
)
from tests.support.contracts.scenario import EPOCH_SECONDS, USD, default_spec, travel_to

COST_PER_WH = ENERGY_PER_KWH // 1_000
NOTICE_EPOCHS = 7 * 24
OLD_TARIFF = SPEC["tariffUsd6PerKwh"]


def _schedule_spec(income_cluster: IncomeCluster, epochs_after_first: int, **changes: Any) -> int:
    """A change of the specification: the epoch from which it acts."""
    epoch = income_cluster.first_epoch + epochs_after_first
    income_cluster.scenario.system.registry.scheduleSpec(
        income_cluster.cluster_id,
        epoch,
        default_spec(**(SPEC | changes)),
        sender=income_cluster.scenario.issuer,
    )
    return epoch


def _report_epochs(income_cluster: IncomeCluster, epochs: range, energy_wh: int) -> None:
    for n in epochs:
        income_cluster.report(n, energy_wh)


def test_apply_spec__lower_rate__applies_from_its_epoch_on(income_cluster, waterfall, customer):
    """Epochs 0 and 1 cost the old hourly rate, `CONTRACTED`. Epoch 2 costs the new one."""
    income_cluster.receive(100 * USD)
    epoch = _schedule_spec(
        income_cluster, epochs_after_first=2, contractedRateUsd6PerGpuHour=100_000
    )
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    _report_epochs(income_cluster, range(2), energy_wh=400)

    receipt = waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    [event] = receipt.decode_logs(waterfall.SpecApplied)
    assert event.clusterId == income_cluster.cluster_id
    assert event.specEpoch == epoch
    assert event.sinceEpoch == epoch - 1  # The last epoch under the old spec.

    travel_to(income_cluster.start + 3 * EPOCH_SECONDS)
    income_cluster.receive(10 * USD)  # Pays the new costs; earlier income is distributed.
    income_cluster.report(epochs_after_first=2, energy_wh=400)
    income_cluster.distribute()
    energy = 3 * 400 * COST_PER_WH
    assert income_cluster.state.operatorEarned == 2 * CONTRACTED + 100_000 + energy
    assert income_cluster.is_conserved()


def test_apply_spec__called_late__each_epoch_is_charged_by_its_own_spec(
    income_cluster, waterfall, customer
):
    """From the third epoch on, the rate is lower and energy costs a tenth."""
    income_cluster.receive(100 * USD)
    epoch = _schedule_spec(
        income_cluster,
        epochs_after_first=2,
        contractedRateUsd6PerGpuHour=100_000,
        tariffUsd6PerKwh=OLD_TARIFF // 10,
    )
    travel_to(income_cluster.start + 5 * EPOCH_SECONDS)
    _report_epochs(income_cluster, range(5), energy_wh=400)
    income_cluster.distribute()
    cost_before_change = 2 * (CONTRACTED + 400 * COST_PER_WH)
    cost_after_change = 3 * (100_000 + 400 * COST_PER_WH // 10)

    assert income_cluster.state.operatorEarned == cost_before_change + cost_after_change

    receipt = waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    [event] = receipt.decode_logs(waterfall.SpecApplied)
    assert event.specEpoch == epoch
    assert event.sinceEpoch == epoch - 1  # The last epoch under the old spec.
    assert income_cluster.state.operatorEarned == cost_before_change + cost_after_change


def test_apply_spec__three_pending_changes__one_call_charges_each_epoch_by_its_own_spec(
    income_cluster, waterfall, customer
):
    # The rate drops at epochs 3, 5 and 7. Epochs 0 to 6 are charged before `applySpec`.
    income_cluster.receive(100 * USD)
    for epochs, rate in ((3, 200_000), (5, 100_000), (7, 0)):
        _schedule_spec(income_cluster, epochs, contractedRateUsd6PerGpuHour=rate)
        travel_to(income_cluster.start + epochs * EPOCH_SECONDS + 1)
    _report_epochs(income_cluster, range(7), energy_wh=400)
    cost = 3 * CONTRACTED + 2 * 200_000 + 2 * 100_000 + 7 * 400 * COST_PER_WH
    income_cluster.distribute()

    assert income_cluster.state.operatorEarned == cost

    # Applying the changes charges nothing more. Epoch 6 is the last before the newest change.
    receipt = waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    [event] = receipt.decode_logs(waterfall.SpecApplied)
    assert event.sinceEpoch == income_cluster.first_epoch + 6
    assert income_cluster.state.operatorEarned == cost

    # Epoch 7 has a rate of 0, so only its energy is charged.
    travel_to(income_cluster.start + 8 * EPOCH_SECONDS)
    income_cluster.receive(10 * USD)  # Pays the new costs; earlier income is distributed.
    income_cluster.report(epochs_after_first=7, energy_wh=400)
    income_cluster.distribute()
    assert income_cluster.state.operatorEarned == cost + 400 * COST_PER_WH


@pytest.mark.parametrize("rate", [100_000, 0, CONTRACTED])
def test_apply_spec__epochs_around_the_change_finalized_together__each_uses_its_own_spec(
    income_cluster, waterfall, oracle, oracle_admin, customer, rate
):
    """This happens after a dispute, or a late `finalize`."""
    oracle.setDisputeWindow(6 * EPOCH_SECONDS, sender=oracle_admin)
    income_cluster.receive(100 * USD)
    epoch = _schedule_spec(
        income_cluster,
        epochs_after_first=2,
        contractedRateUsd6PerGpuHour=rate,
        tariffUsd6PerKwh=OLD_TARIFF // 5,
    )
    for n in range(4):
        travel_to(income_cluster.start + (n + 1) * EPOCH_SECONDS)
        income_cluster.report(epochs_after_first=n, energy_wh=100 + n)

    # The last report came after 4 epochs, and its dispute window lasts 6 more.
    travel_to(income_cluster.start + 11 * EPOCH_SECONDS)
    max_epochs = 48
    oracle.finalize(income_cluster.cluster_id, max_epochs, sender=customer)

    assert oracle.resolvedEpoch(income_cluster.cluster_id) == epoch + 1

    waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    energy = (100 + 101) * COST_PER_WH + (102 + 103) * COST_PER_WH // 5
    assert income_cluster.state.operatorEarned == 2 * CONTRACTED + 2 * rate + energy
    assert income_cluster.is_conserved()


def test_apply_spec__late_reports_around_the_change__their_energy_is_not_charged(
    income_cluster, waterfall, customer
):
    """Epochs 0 and 1 are reported in time, and 2 to 4 late. The change applies from epoch 3."""
    new_rate = 100_000
    income_cluster.receive(100 * USD)
    _schedule_spec(
        income_cluster,
        epochs_after_first=3,
        contractedRateUsd6PerGpuHour=new_rate,
        tariffUsd6PerKwh=OLD_TARIFF // 10,
    )
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    _report_epochs(income_cluster, range(2), energy_wh=500)
    travel_to(income_cluster.start + 5 * EPOCH_SECONDS + DAY)
    income_cluster.distribute()
    cost_without_late_energy = 3 * CONTRACTED + 2 * new_rate + 2 * 500 * COST_PER_WH

    assert income_cluster.state.operatorEarned == cost_without_late_energy

    # Neither the late reports nor applying the change adds any cost.
    _report_epochs(income_cluster, range(2, 5), energy_wh=700)
    assert income_cluster.state.operatorEarned == cost_without_late_energy

    waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    assert income_cluster.state.operatorEarned == cost_without_late_energy

    # Epoch 5 is reported just in time, so its 1 kWh is charged at the new tariff.
    travel_to(income_cluster.start + 5 * EPOCH_SECONDS + DAY + EPOCH_SECONDS // 2)
    income_cluster.receive(10 * USD)  # Pays the new costs; earlier income is distributed.
    income_cluster.report(epochs_after_first=5, energy_wh=1_000)
    income_cluster.distribute()
    assert (
        income_cluster.state.operatorEarned
        == cost_without_late_energy + new_rate + ENERGY_PER_KWH // 10
    )


def test_apply_spec__lower_maximum_power__caps_energy_only_after_the_change(
    income_cluster, waterfall, customer
):
    """Each of four epochs reports 900 Wh. The last two are capped at 500 Wh."""
    income_cluster.receive(100 * USD)
    _schedule_spec(income_cluster, epochs_after_first=2, gpuMaxPowerWatts=500)
    travel_to(income_cluster.start + 4 * EPOCH_SECONDS)
    _report_epochs(income_cluster, range(4), energy_wh=900)
    income_cluster.distribute()
    energy = 2 * (900 + 500) * COST_PER_WH
    assert income_cluster.state.operatorEarned == 4 * CONTRACTED + energy

    waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    assert income_cluster.state.operatorEarned == 4 * CONTRACTED + energy


def test_apply_spec__tariff_cut_to_a_tenth__applies_to_later_energy(
    income_cluster, waterfall, customer
):
    income_cluster.receive(100 * USD)
    _schedule_spec(income_cluster, epochs_after_first=2, tariffUsd6PerKwh=OLD_TARIFF // 10)
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    _report_epochs(income_cluster, range(2), energy_wh=600)
    waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    travel_to(income_cluster.start + 3 * EPOCH_SECONDS)
    income_cluster.receive(10 * USD)  # Pays the new costs; earlier income is distributed.
    income_cluster.report(epochs_after_first=2, energy_wh=600)
    income_cluster.distribute()
    energy = 2 * 600 * COST_PER_WH + 600 * COST_PER_WH // 10

    assert income_cluster.state.operatorEarned == 3 * CONTRACTED + energy


def test_apply_spec__epoch_before_the_change_is_unreported__refused(
    income_cluster, waterfall, customer
):
    _schedule_spec(income_cluster, epochs_after_first=2, contractedRateUsd6PerGpuHour=0)
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    income_cluster.report(epochs_after_first=0, energy_wh=0)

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
    _schedule_spec(income_cluster, epochs_after_first=2, contractedRateUsd6PerGpuHour=0)
    travel_to(income_cluster.start + EPOCH_SECONDS)
    income_cluster.report(epochs_after_first=0, energy_wh=0)
    with ape.reverts(waterfall.Waterfall_NoSpecToApply, specEpoch=0):
        waterfall.applySpec(income_cluster.cluster_id, sender=customer)


def test_apply_spec__twice__second_refused(income_cluster, waterfall, customer):
    epoch = _schedule_spec(income_cluster, epochs_after_first=2, contractedRateUsd6PerGpuHour=0)
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    _report_epochs(income_cluster, range(2), energy_wh=0)
    waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    with ape.reverts(waterfall.Waterfall_NoSpecToApply, specEpoch=epoch):
        waterfall.applySpec(income_cluster.cluster_id, sender=customer)


@pytest.mark.parametrize("rate", [1_000_000, 100_000])
def test_apply_spec__change_in_force_but_not_applied__escrow_uses_the_new_maximum_cost(
    income_cluster, waterfall, customer, rate
):
    """Nothing is reported. The last 24 epochs are escrowed at the maximum cost. Older ones are past
    the report deadline, and cost only the contracted rate."""
    income_cluster.receive(10_000 * USD)
    epoch = _schedule_spec(income_cluster, NOTICE_EPOCHS + 1, contractedRateUsd6PerGpuHour=rate)
    start = epoch * EPOCH_SECONDS
    # Without reports, energy is escrowed only for the last 24 hours.
    income_cluster.distribute(at=start)
    at_start = income_cluster.state.operatorAssigned
    assert at_start == (NOTICE_EPOCHS + 1 - 24) * CONTRACTED + 24 * MAX_HOURLY_COST

    income_cluster.receive(10 * USD)
    income_cluster.distribute(at=start + EPOCH_SECONDS // 2)
    new_max_hourly_cost = rate + ENERGY_PER_KWH
    assert income_cluster.state.operatorAssigned == at_start + new_max_hourly_cost // 2

    income_cluster.receive(100 * USD)
    # A day later, every epoch before the change is past its report deadline.
    chain.pending_timestamp = start + DAY + 600
    waterfall.applySpec(income_cluster.cluster_id, sender=customer)

    assert income_cluster.state.operatorShortfall == 0
    assert income_cluster.state.operatorAssigned == (NOTICE_EPOCHS + 1) * CONTRACTED + divide_up(
        new_max_hourly_cost * (DAY + 600), EPOCH_SECONDS
    )
    assert income_cluster.is_conserved()


def test_apply_spec__reserve_share_set_to_zero__applies_only_to_later_income(
    income_cluster, waterfall, customer
):
    """Before the change, the reserve gets a tenth of the income after costs."""
    _schedule_spec(income_cluster, epochs_after_first=2, reserveShareBps=0)
    travel_to(income_cluster.start + 2 * EPOCH_SECONDS)
    _report_epochs(income_cluster, range(2), energy_wh=1_000)
    income_cluster.receive(50 * USD)
    chain.pending_timestamp = income_cluster.start + 2 * EPOCH_SECONDS + 10

    receipt = waterfall.applySpec(income_cluster.cluster_id, sender=customer)
    assert len(list(receipt.decode_logs(waterfall.IncomeDistributed))) == 1
    reserve_before_change = income_cluster.state.reserveAssigned
    costs = 2 * MAX_HOURLY_COST + MAX_HOURLY_COST * 10 // EPOCH_SECONDS  # Two hours and 10 s.
    assert reserve_before_change == (50 * USD - costs) // 10

    income_cluster.receive(50 * USD)
    income_cluster.distribute()
    assert income_cluster.state.reserveAssigned == reserve_before_change


def test_apply_spec__before_live__refused(waterfall, scenario, customer):
    cluster_id = scenario.register_cluster()
    with ape.reverts(waterfall.Waterfall_NotEarning, clusterId=cluster_id):
        waterfall.applySpec(cluster_id, sender=customer)
