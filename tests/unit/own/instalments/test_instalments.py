"""On contract release 0.9.0, a payment for several days reaches the holders day by day."""

from dataclasses import replace
from functools import partial

import pytest
from ape import chain

from rackstream.chain import roles
from rackstream.chain.abi import contract_abi
from rackstream.domain.formatting import utc
from rackstream.oracle.audit.checks.finding import Outcome
from rackstream.own.income.tasks import DistributionTasks
from tests.support.contracts.scenario import SHARE, USD
from tests.support.deployments.record import Record, roll_out
from tests.support.features.auditing import audited
from tests.support.features.owners import days_later, deployment, get, run_keeper  # noqa: F401

# ruff: noqa: F811

HOUR = 3_600
DAY = 86_400
KEEPER = partial(DistributionTasks, interval_seconds=7 * DAY)


@pytest.fixture(scope="module")
def record(deployer, role_holders, records):
    list(roll_out(deployer, role_holders, None, records, release="0.9.0"))
    return Record(records)


@pytest.fixture(scope="module", autouse=True)
def system(recorded_scenario, holder, customer, operator):
    """A cluster that is 40 days old, and has one holder."""
    recorded_scenario.attest(holder)
    recorded_scenario.live_cluster([holder], [1_000 * SHARE])
    for payer in (customer, operator):
        recorded_scenario.give_usd(payer, 10**6 * USD)
    days_later(40)
    return recorded_scenario.system


@pytest.fixture
def invoiced(terminal, system, customer):
    """The plan of an undated payment that has just arrived."""
    terminal.ok("income pay 1 --dollars 50000", customer)
    return system.waterfall.instalments(1)


def held_days(system):
    plan = system.waterfall.instalments(1)
    return plan.heldUsd6 // plan.dailyUsd6 if plan.heldUsd6 else 0


def test_pay__no_days__holds_a_month_back_and_names_the_keeper(terminal, system, customer):
    result = terminal.run("income pay 1 --dollars 50000", customer)

    assert "a keeper must release" in " ".join((result.stdout + result.stderr).split())
    assert held_days(system) == 30
    distributed = terminal.json("income distribute 1")
    assert int(distributed["instalmentsUsd6"]) == system.waterfall.instalments(1).heldUsd6


def test_claim__an_instalment_is_due__releases_it(terminal, system, invoiced, holder):
    chain.mine(timestamp=invoiced.dueAt)

    assert "now streams" in terminal.ok("income claim", holder)
    assert held_days(system) == 29
    assert "now streams" not in terminal.ok("income claim", holder)


def test_move_clock__on_a_local_chain__releases_each_days_instalment(terminal, system, invoiced):
    terminal.ok("dev advance --days 3")

    assert held_days(system) == 27


def test_appoint__two_operators_share_the_office__the_newest_keeps_its_hours(
    terminal, system, issuer, operator, customer, keeper
):
    system.authority.grantRole(roles.over(roles.OPERATOR, 1), customer, 0, sender=issuer)
    days_later(30)

    terminal.ok(f"cluster appoint 1 --power operator --who {keeper}", issuer)

    assert [term.operator for term in system.registry.operatorTerms(1)] == [operator, customer]


def test_status__two_instalments_overlap__shows_one_days_rate(terminal, system, invoiced, keeper):
    chain.mine(timestamp=invoiced.dueAt)
    system.waterfall.release(1, sender=keeper)

    (cluster,) = terminal.json("platform status")["clusters"]

    assert int(cluster["holdersUsd6PerDay"]) == pytest.approx(invoiced.dailyUsd6, rel=0.05)


def test_portfolio__two_instalments_overlap__shows_one_days_rate_everywhere(
    terminal, system, invoiced, holder, keeper, get
):
    chain.mine(timestamp=invoiced.dueAt)
    system.waterfall.release(1, sender=keeper)

    portfolio = terminal.json("portfolio view", holder)
    streaming = portfolio["streaming"]
    assert int(portfolio["rates"][0]["usd18PerSecond"]) * DAY > 1.7 * invoiced.dailyUsd6 * 10**12
    assert int(streaming["perDayUsd6"]) == pytest.approx(invoiced.dailyUsd6, rel=0.05)
    assert int(streaming["instalmentsUsd6"]) == 29 * invoiced.dailyUsd6
    assigned_usd6 = system.waterfall.state(1).holdersAssigned
    assert int(streaming["toComeUsd6"]) + int(portfolio["earnedUsd6"]) == pytest.approx(
        assigned_usd6, abs=2
    )
    assert DAY <= streaming["until"] - invoiced.lastDueAt <= 28 * HOUR
    assert f"still to stream, until {utc(streaming['until'])}" in " ".join(
        terminal.ok("portfolio view", holder).split()
    )
    of_holder, of_cluster = get(f"/v1/portfolio/{holder}", "/v1/clusters/1")
    assert of_holder.json()["streaming"] == of_cluster.json()["streaming"] == streaming


def test_keeper__an_instalment_is_due__releases_it_once(system, invoiced, run_keeper):
    assert run_keeper(KEEPER)[0] == []
    assert run_keeper.metric("undistributed_usd6") == 0

    chain.mine(timestamp=invoiced.dueAt)

    assert run_keeper(KEEPER)[0] == ["release-instalment"]
    assert run_keeper(KEEPER)[0] == []
    assert held_days(system) == 29


def test_keeper__a_strangers_dust__releases_it_so_that_no_invoice_waits_behind_it(
    system, invoiced, run_keeper, customer
):
    chain.mine(timestamp=invoiced.lastDueAt + 31 * DAY)
    system.stablecoin.approve(system.waterfall, 10**6 * USD, sender=customer)
    # The first payment covers the running costs, so that the dust reaches the holders.
    system.waterfall.receiveIncomeOver(1, 50_000 * USD, 0, bytes(32), 1, sender=customer)
    system.waterfall.receiveIncomeOver(1, USD // 2, 0, bytes(32), 92, sender=customer)
    assert 0 < system.waterfall.instalments(1).dailyUsd6 < USD // 100

    chain.mine(timestamp=system.waterfall.instalments(1).dueAt)

    assert run_keeper(KEEPER)[0] == ["release-instalment"]


def test_keeper__the_stablecoin_is_paused__sends_nothing_and_counts_the_instalment(
    system, invoiced, run_keeper, deployer
):
    system.stablecoin.pause(sender=deployer)
    chain.mine(timestamp=invoiced.dueAt)

    assert run_keeper(KEEPER)[0] == []
    assert run_keeper.metric("undistributed_usd6") == invoiced.dailyUsd6


def test_notices__releases_are_late__advise_what_releases_them(
    terminal, system, invoiced, holder, get
):
    def late():
        notices = terminal.json("portfolio notices", holder)["notices"]
        return [notice for notice in notices if notice["kind"] == "late-instalments"]

    chain.mine(timestamp=invoiced.dueAt + 3 * HOUR)
    assert late() == []

    days_later(2)
    (notice,) = late()
    (page,) = get(f"/portfolio/{holder}")
    assert 'data-sign="release"' in page.text
    assert "waits in instalments" in terminal.ok("portfolio view", holder)

    sent = terminal.json(notice["command"].removeprefix("rackstream "), holder)
    assert int(sent["releasedUsd6"]) == 2 * invoiced.dailyUsd6
    assert late() == []


@pytest.fixture
def eventful(terminal, system, invoiced, customer, keeper):
    """Three payments at other hours, with releases on time, late and very late."""
    first_day, last_day = (utc(chain.pending_timestamp - days * DAY)[:10] for days in (7, 1))
    week = f"--first-day {first_day} --last-day {last_day}"
    for hours, order in [
        (5, f"income pay 1 --dollars 7000 {week}"),
        (19, "income distribute 1"),
        (4 * 24, "income pay 1 --dollars 9000"),
        (40 * 24, "income distribute 1"),
    ]:
        chain.mine(timestamp=chain.pending_timestamp + hours * HOUR)
        terminal.ok(order, customer)


async def test_audit__instalments__are_replayed(system, eventful, deployment):
    result = await audited(system, deployment=deployment)

    subjects = [finding.subject for finding in result.findings]
    assert sum("instalments for" in subject for subject in subjects) == 3
    assert sum("release of" in subject for subject in subjects) >= 4
    assert {finding.outcome for finding in result.findings} == {Outcome.AGREES}


async def test_audit__an_instalment_is_smaller_than_its_share__differs(
    system, invoiced, deployment
):
    topic = contract_abi("Waterfall").events["InstalmentsScheduled"].topic

    def halved(log):
        daily = (invoiced.dailyUsd6 // 2).to_bytes(32)
        return [replace(log, data=daily + log.data[32:]) if log.topics[0] == topic else log]

    result = await audited(system, deployment=deployment, change=halved)

    differing = {
        line.name for finding in result.findings for line in finding.lines if not line.agrees
    }
    assert differing == {"per day", "passed to the stream so far", "held in instalments"}
