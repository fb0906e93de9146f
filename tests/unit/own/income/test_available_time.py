"""A cluster that pays its operator for available GPUs only: audit, trace and keeper."""

import pytest
from ape import chain, networks

from rackstream.chain.client import ChainClient
from rackstream.domain.formatting import dollars
from rackstream.domain.revenue.payment_trace import Place
from rackstream.oracle.audit.checks.finding import Outcome, Section
from rackstream.own.clusters import tasks
from tests.support.contracts.oracle import let_name_reporters
from tests.support.contracts.revenue import CONTRACTED, SPEC, open_income_cluster
from tests.support.contracts.scenario import (
    USD,
    Scenario,
    current_epoch,
    default_spec,
    travel_to_epoch,
)
from tests.support.features.auditing import audited
from tests.support.features.keeper import send_tasks, task_context
from tests.support.gateway.receipts import amount_in, follow


@pytest.fixture(scope="module")
def income_cluster(
    record,
    deployer,
    registrar,
    kyc_provider,
    issuer,
    operator,
    trustee,
    oracle_admin,
    customer,
    holder,
    admin,
):
    system = record.system()
    let_name_reporters(system, oracle_admin, admin)
    scenario = Scenario(system, deployer, registrar, kyc_provider, issuer, operator, trustee)
    return open_income_cluster(scenario, oracle_admin, customer, holder, available_only=True)


def lower_the_rate(income_cluster, by_usd6):
    """Schedule a lower rate, and wait for its first hour."""
    epoch = current_epoch() + 2
    spec = default_spec(**SPEC | {"contractedRateUsd6PerGpuHour": CONTRACTED - by_usd6})
    scenario = income_cluster.scenario
    scenario.system.registry.scheduleSpec(
        income_cluster.cluster_id, epoch, spec, sender=scenario.issuer
    )
    travel_to_epoch(epoch)


def test_follow__downtime_and_a_late_report__the_operator_gets_the_available_time(
    record, income_cluster, charged
):
    """The one GPU was available for half an hour, and `CONTRACTED` is its hourly cost."""
    (first,) = charged(100 * USD)
    travel_to_epoch(income_cluster.first_epoch + 30)
    income_cluster.distribute()
    income_cluster.report(epochs_after_first=0, energy_wh=0, available=1_800)
    (second,) = charged(100 * USD)
    income_cluster.distribute()

    traces = [follow(record, signed) for signed in (first, second)]

    assert income_cluster.state.operatorEarned == CONTRACTED // 2
    assert sum(amount_in(trace, Place.OPERATOR) for trace in traces) == CONTRACTED // 2


async def test_audit__late_reports_around_a_new_specification__agrees(record, income_cluster):
    """A lower rate starts every two hours. The GPU is available for half of hour 0, at the first
    rate, and for a quarter of hour 2, at the second."""
    income_cluster.receive(100 * USD)
    lower_the_rate(income_cluster, by_usd6=1_000)
    lower_the_rate(income_cluster, by_usd6=2_000)
    travel_to_epoch(income_cluster.first_epoch + 40)
    income_cluster.distribute()
    for hour, available in enumerate((1_800, 0, 900)):
        income_cluster.report(epochs_after_first=hour, energy_wh=500, available=available)
    income_cluster.waterfall.applySpec(income_cluster.cluster_id, sender=income_cluster.customer)

    result = await audited(record.system())

    assert not result.of(Outcome.DIFFERS), result.of(Outcome.DIFFERS)
    assert result.counts(Section.WATERFALL)[Outcome.AGREES] >= 4
    assert income_cluster.state.operatorEarned == CONTRACTED // 2 + (CONTRACTED - 1_000) // 4


async def test_search__many_specifications_not_applied__books_their_costs_in_steps(
    record, income_cluster, keeper, monkeypatch
):
    monkeypatch.setattr(tasks, "SPECS_A_STEP", 2)
    income_cluster.receive(USD)
    for by_usd6 in (1, 2, 3):
        lower_the_rate(income_cluster, by_usd6)
    second_spec_epoch = income_cluster.first_epoch + 2 * 2  # One starts every two hours.
    for hour in range(6):
        income_cluster.report(epochs_after_first=hour, energy_wh=0)
    client = ChainClient(str(networks.active_provider.http_uri), chain_id=int(chain.chain_id))
    finder = tasks.SpecTasks(task_context(client, record.deployment, keeper.address))

    async def search():
        return await finder.search(await client.block())

    try:
        (task,) = await search()
        assert task.purpose == f"advance-costs/{income_cluster.cluster_id}/{second_spec_epoch}"

        # What remains is within one step, and needs no task.
        send_tasks([task], keeper)
        assert await search() == []
    finally:
        await client.close()


def test_notices__no_reports_for_ten_days__name_the_cost_that_is_not_held_back(
    terminal, income_cluster
):
    """Only the last 24 hours' cost is held back."""
    travel_to_epoch(income_cluster.first_epoch + 240)
    unbooked = dollars((240 - 24) * SPEC["gpuCount"] * CONTRACTED)

    assert f"can charge later income up to {unbooked} more" in terminal.ok("cluster view 1")
