"""A cluster that pays its operator for available GPUs only: audit, trace and keeper."""

import pytest
from ape import chain, networks

from rackstream.audit.checks.finding import Outcome, Section
from rackstream.chain.client import ChainClient
from rackstream.domain.revenue.payment_trace import Place
from rackstream.features.clusters import tasks
from rackstream.formatting import dollars
from tests.support.auditing import audited
from tests.support.keeper import send_tasks, task_context
from tests.support.oracle import let_name_reporters
from tests.support.receipts import amount_in, follow
from tests.support.revenue import CONTRACTED, SPEC, open_books
from tests.support.scenario import USD, Scenario, current_epoch, default_spec, travel_to_epoch


@pytest.fixture(scope="module")
def books(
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
    life = Scenario(system, deployer, registrar, kyc_provider, issuer, operator, trustee)
    return open_books(life, oracle_admin, customer, holder, available_only=True)


def lower_the_rate(books, by_usd6):
    """Schedule a lower rate, and wait for its first hour."""
    epoch = current_epoch() + 2
    spec = default_spec(**SPEC | {"contractedRateUsd6PerGpuHour": CONTRACTED - by_usd6})
    scenario = books.scenario
    scenario.system.registry.scheduleSpec(books.cluster_id, epoch, spec, sender=scenario.issuer)
    travel_to_epoch(epoch)


def test_follow__downtime_and_a_late_report__the_operator_gets_the_available_time(
    record, books, charged
):
    (first,) = charged(100 * USD)
    travel_to_epoch(books.first_epoch + 30)
    books.distribute()
    books.report(0, 0, available=1_800)
    (second,) = charged(100 * USD)
    books.distribute()

    ways = [follow(record, one) for one in (first, second)]

    assert books.state.operatorEarned == CONTRACTED // 2
    assert sum(amount_in(way, Place.OPERATOR) for way in ways) == CONTRACTED // 2


async def test_audit__late_reports_around_a_new_specification__agrees(record, books):
    books.receive(100 * USD)
    lower_the_rate(books, 1_000)
    lower_the_rate(books, 2_000)
    travel_to_epoch(books.first_epoch + 40)
    books.distribute()
    for hour, available in enumerate((1_800, 0, 900)):
        books.report(hour, 500, available)
    books.waterfall.applySpec(books.cluster_id, sender=books.customer)

    result = await audited(record.system())

    assert not result.of(Outcome.DIFFERS), result.of(Outcome.DIFFERS)
    assert result.counts(Section.WATERFALL)[Outcome.AGREES] >= 4
    assert books.state.operatorEarned == CONTRACTED // 2 + (CONTRACTED - 1_000) // 4


async def test_search__many_specifications_not_applied__books_their_costs_in_steps(
    record, books, keeper, monkeypatch
):
    monkeypatch.setattr(tasks, "SPECS_A_STEP", 2)
    books.receive(USD)
    for step in range(1, 4):
        lower_the_rate(books, step)
    for hour in range(6):
        books.report(hour, 0)
    client = ChainClient(str(networks.active_provider.http_uri), chain_id=int(chain.chain_id))
    finder = tasks.SpecTasks(task_context(client, record.deployment, keeper.address))

    async def search():
        return await finder.search(await client.block())

    try:
        (task,) = await search()
        assert task.purpose == f"advance-costs/{books.cluster_id}/{books.first_epoch + 4}"
        send_tasks([task], keeper)
        assert await search() == []
    finally:
        await client.close()


def test_notices__no_reports_for_ten_days__name_the_cost_that_is_not_held_back(terminal, books):
    travel_to_epoch(books.first_epoch + 240)
    unbooked = dollars(216 * SPEC["gpuCount"] * CONTRACTED)

    assert f"can charge later income up to {unbooked} more" in terminal.ok("cluster view 1")
