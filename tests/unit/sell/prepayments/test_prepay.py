"""`rackstream income prepay`, and everything that releases, refunds or reads a prepayment."""

import asyncio
import re
from functools import partial

import pytest
from ape import chain

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import prepayments as wrapper
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import utc
from rackstream.oracle.audit.checks.finding import Outcome
from rackstream.oracle.audit.checks.prepayments import PrepaymentCheck
from rackstream.own.income.tasks import DistributionTasks
from rackstream.sell.prepayments.tasks import PrepaymentRefundTasks
from tests.support.cli.interruptions import stopping_before
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.owners import days_later, deployment, get, run_keeper  # noqa: F401
from tests.support.website.pages import text_of
from tests.support.website.server import EXAMPLES, shape_of

# ruff: noqa: F811

PREPAY_A_YEAR = "income prepay 1 --dollars 360000 --days 360"
DISTRIBUTION_TASKS = partial(DistributionTasks, interval_seconds=3_600)


@pytest.fixture(scope="module", autouse=True)
def system(recorded_scenario, holder, customer, operator):
    recorded_scenario.attest(holder)
    recorded_scenario.live_cluster([holder], [1_000 * SHARE])
    for payer in (customer, operator):
        recorded_scenario.give_usd(payer, 10**6 * USD)
    days_later(1)
    return recorded_scenario.system


def date_in(days):
    return utc(chain.pending_timestamp + days * DAY)[:10]


def about(dollars):
    """A year's prepayment earns $1 in 86 seconds, and the chain's clock runs on."""
    return pytest.approx(dollars * USD, abs=10 * USD)


def test_prepay__a_year__is_released_by_the_day_and_shown(terminal, system, get, customer):
    """$360,000 for 360 days are $1,000 a day."""
    terms = " ".join(terminal.json(f"{PREPAY_A_YEAR} --ref INV-7", customer)["terms"])
    assert f"{customer} gets the unearned rest" in terms
    assert "outages are not refunded" in terms
    days_later(10)

    page, answer = get("/cluster/1", "/v1/clusters/1/prepayments")
    assert shape_of(answer.json()) == shape_of(EXAMPLES["/v1/clusters/{id}/prepayments"])
    assert int(answer.json()["dueUsd6"]) == about(10_000)
    for shown in (text_of(page.text), terminal.ok("cluster view 1")):
        assert re.search(r"\$349,99\d\.\d\d of revenue is prepaid", shown)
        assert "the rest is refunded" in shown

    terminal.ok("income distribute 1")
    state = system.waterfall.state(1)
    assert state.received == about(10_000)
    assert state.undistributed == 0
    sales = [int(row["incomeUsd6"]) for row in terminal.json("cluster sales 1")["rows"]]
    assert sum(sales) == state.received
    assert sales[1:9] == [about(1_000)] * 8


@pytest.mark.parametrize("first", range(3), ids=["prepay", "pay", "import"])
def test_reference__paid_in_one_way__is_paid_in_no_other(
    terminal, system, operator, tmp_path, first
):
    file = tmp_path / "income.csv"
    file.write_text(f"date,amount,reference\n{date_in(days=0)},360000,A\n")
    ways = [
        f"{PREPAY_A_YEAR} --ref A",
        "income pay 1 --dollars 360000 --ref A",
        f"income import 1 {file} --expect 360000",
    ]
    terminal.ok(ways[first], operator)
    days_later(1)
    terminal.ok("income distribute 1")

    output = [terminal.ok(way, operator) for way in ways]

    assert system.stablecoin.balanceOf(operator) == (1_000_000 - 360_000) * USD
    assert "1 paid before, 0 changed" in output[-1]


@pytest.mark.parametrize(("reference", "first_payer"), [("'A 1'", "operator"), ("''", "customer")])
def test_prepay__may_be_a_repetition__needs_again(
    terminal, system, customer, request, reference, first_payer
):
    """Either somebody else has used the reference, or the payer repeats itself without one."""
    line = f"{PREPAY_A_YEAR} --ref {reference}"
    terminal.ok(line, request.getfixturevalue(first_payer))

    assert "--again" in terminal.refused(line, customer)
    terminal.ok(f"{line} --again", customer)
    assert system.prepayments.prepaymentCount(1) == 2


@pytest.mark.parametrize("reference", ["Acme's year", "x" * 40])
def test_import__line_for_next_year__suggests_a_command_that_pays_it(
    terminal, system, operator, tmp_path, reference
):
    file = tmp_path / "income.csv"
    file.write_text(
        f"date,amount,reference,period start,period end\n"
        f"{date_in(days=0)},9000,{reference},{date_in(days=0)},{date_in(days=359)}\n"
    )
    output = terminal.refused(f"income import 1 {file}", operator)

    terminal.ok(re.search(r"`rackstream (income prepay .*)`", output)[1], operator)

    assert "1 paid before" in terminal.ok(f"income import 1 {file}", operator)
    assert system.stablecoin.balanceOf(system.prepayments) == 9_000 * USD


def test_pay__a_month_ahead__is_planned(terminal, customer):
    period = f"--first-day {date_in(days=0)} --last-day {date_in(days=30)}"

    assert terminal.json(f"income pay 1 --dollars 900 {period} --dry-run", customer)["steps"]


def test_pay__a_reference_without_days__says_that_it_becomes_public(terminal, customer):
    terms = terminal.json("income pay 1 --dollars 900 --ref A --dry-run", customer)["terms"]

    assert "as you typed it, becomes public" in " ".join(terms)


@pytest.mark.parametrize("first_day", [0, -30])
def test_pay__an_advance__is_refused_with_the_command_that_prepays_it(
    terminal, system, customer, first_day
):
    period = f"--first-day {date_in(days=first_day)} --last-day {date_in(days=89)}"
    line = f"income pay 1 --dollars 900 --ref A {period}"

    refusal = terminal.refused(line, customer)
    terminal.ok(re.search(r"`rackstream (income prepay .*)`", refusal)[1], customer)

    assert system.stablecoin.balanceOf(customer) == (1_000_000 - 900) * USD
    assert system.prepayments.prepaymentCount(1) == 1
    assert "already paid" in terminal.ok(line, customer)


def test_prepay__period_began_35_days_ago__pays_the_earned_part_over_its_days(
    terminal, system, customer
):
    days_later(40)
    start = date_in(days=-35)

    steps = terminal.json(f"{PREPAY_A_YEAR} --start {start}", customer)["steps"]

    (payment,) = (step["data"] for step in steps if step["to"] == system.waterfall.address)
    assert int(payment[-64:], 16) == 35
    assert system.waterfall.state(1).received == 35_000 * USD
    assert system.stablecoin.balanceOf(system.prepayments) == 325_000 * USD
    assert system.prepayments.due(1, 1).releaseUsd6 < 1_001 * USD


@pytest.mark.parametrize("reference", ["A", "''"])
def test_prepay__stopped_after_the_earned_part__deposits_the_rest_once(
    terminal, system, customer, reference
):
    line = f"{PREPAY_A_YEAR} --start {date_in(days=-35)} --ref {reference}"
    with stopping_before(system.prepayments):
        assert terminal.run(line, customer).exit_code
    days_later(1)

    terminal.ok(line, customer)
    terminal.run(line, customer)

    assert system.stablecoin.balanceOf(system.prepayments) == 325_000 * USD
    assert system.stablecoin.balanceOf(customer) == (1_000_000 - 360_000) * USD


def test_import__line_was_prepaid_after_its_start__is_paid_and_unchanged(
    terminal, operator, tmp_path
):
    start = date_in(days=-35)
    terminal.ok(f"{PREPAY_A_YEAR} --start {start} --ref A", operator)
    file = tmp_path / "income.csv"
    file.write_text(
        f"date,amount,reference,period start,period end\n"
        f"{date_in(days=0)},360000,A,{start},{date_in(days=324)}\n"
    )

    assert "1 paid before, 0 changed" in terminal.ok(f"income import 1 {file}", operator)


def test_prepay__bad_input__is_refused_before_any_approval(terminal, system, customer, issuer):
    for options, reason in {
        "--dollars 99.99": "at least $100.00, not $99.99",
        f"--start {date_in(days=-361)}": "the period ended",
        f"--start {date_in(days=2_000)}": "must end by",
        f"--refund-to {system.leases.address}": "would be lost",
        "--refund-to TEST::3 --no-refund": "cannot be used together",
        "--dollars 2000000": "has $1,000,000.00",
    }.items():
        assert reason in terminal.refused(f"{PREPAY_A_YEAR} {options}", customer)
    system.registry.retire(1, sender=issuer)
    assert "cannot be prepaid" in terminal.refused(PREPAY_A_YEAR, customer)


def test_prepay__period_starts_before_the_cluster_was_live__warns(terminal, customer):
    """The cluster went live a day ago."""

    def review(days):
        return terminal.run(f"{PREPAY_A_YEAR} --start {date_in(days)} --dry-run", customer).stderr

    assert "before the cluster went live" in review(days=-3)
    assert "before the cluster went live" not in review(days=0)


def test_refund__wallet_is_blacklisted__warns(terminal, system, customer, issuer, deployer):
    terminal.ok(PREPAY_A_YEAR, customer)
    system.registry.retire(1, sender=issuer)
    system.stablecoin.blacklist(customer, sender=deployer)

    review = terminal.run("income refund-prepayments 1 --dry-run", customer).stderr

    assert "is blacklisted by the stablecoin. That wallet can redirect the refund" in review


def test_redirect_refund__unknown_or_not_refundable__is_refused(terminal, customer, newcomer):
    terminal.ok(f"{PREPAY_A_YEAR} --no-refund", customer)
    line = f"income redirect-refund --to {newcomer} 1"

    assert "prepayment 1 is not refundable" in terminal.refused(f"{line} 1", customer)
    assert "There is no prepayment 2" in terminal.refused(f"{line} 2", customer)


def test_distribute__during_a_pause__leaves_the_release_out(
    terminal, system, run_keeper, customer, guardian
):
    """The only step is the distribution itself."""
    terminal.ok(PREPAY_A_YEAR, customer)
    days_later(2)
    system.waterfall.pauseInflow(DAY, sender=guardian)

    assert len(terminal.json("income distribute 1")["steps"]) == 1
    sent, _ = run_keeper(DISTRIBUTION_TASKS)
    assert sent == []


def test_keeper__paused_stablecoin__counts_all_income_that_waits(
    terminal, system, run_keeper, customer, deployer
):
    """Nothing can be released or streamed, so the alert about waiting income must see both."""
    terminal.ok(PREPAY_A_YEAR, customer)
    days_later(2)
    system.stablecoin.pause(sender=deployer)
    run_keeper(DISTRIBUTION_TASKS)
    assert run_keeper.metric("undistributed_usd6") == about(2_000)

    system.stablecoin.unpause(sender=deployer)
    assert run_keeper(DISTRIBUTION_TASKS)[0] == ["release-prepaid"]
    system.stablecoin.pause(sender=deployer)
    assert run_keeper(DISTRIBUTION_TASKS)[0] == ["distribute"]
    run_keeper(DISTRIBUTION_TASKS)
    deferred_usd6 = system.waterfall.state(1).holdersAssigned
    assert deferred_usd6 > 1_000 * USD
    assert run_keeper.metric("undistributed_usd6") == about(deferred_usd6 / USD)


def test_keeper__holders_part_deferred_by_a_pause__streams_it_without_new_income(
    terminal, system, run_keeper, customer, deployer
):
    """A retry during the pause would only waste gas."""
    terminal.ok("income pay 1 --dollars 5000", customer)
    system.stablecoin.pause(sender=deployer)
    assert run_keeper(DISTRIBUTION_TASKS)[0] == ["distribute"]
    days_later(1)
    assert run_keeper(DISTRIBUTION_TASKS)[0] == []

    system.stablecoin.unpause(sender=deployer)
    assert run_keeper(DISTRIBUTION_TASKS)[0] == ["distribute"]

    state = system.waterfall.state(1)
    assert state.holdersStreamed == state.holdersAssigned > 0


def test_keeper__many_prepayments__releases_those_worth_it_then_distributes(
    system, run_keeper, customer, monkeypatch
):
    """A day of the smallest prepayment is not worth the gas. The other three take two batches."""
    monkeypatch.setattr(wrapper, "BATCH", 2)
    monkeypatch.setattr(wrapper, "_PAGE", 2)
    contract = system.prepayments
    now = chain.pending_timestamp
    system.stablecoin.approve(contract, 10**6 * USD, sender=customer)
    for number, dollars in enumerate([100, 3_600, 7_200, 360_000]):
        period = now, now + 360 * DAY
        contract.deposit(1, dollars * USD, *period, customer, number.to_bytes(32), sender=customer)
    days_later(1)

    first_run, _ = run_keeper(DISTRIBUTION_TASKS)
    second_run, _ = run_keeper(DISTRIBUTION_TASKS)
    third_run, _ = run_keeper(DISTRIBUTION_TASKS)

    assert first_run == ["release-prepaid"] * 2
    assert second_run == ["distribute"]
    assert third_run == []
    skipped = 0
    limit = 9
    is_released = [held.releasedUsd6 > 0 for held in contract.prepayments(1, skipped, limit)]
    assert is_released == [False, True, True, True]


def test_keeper__others_distribute_without_releasing__still_releases(
    terminal, system, run_keeper, customer
):
    terminal.ok(PREPAY_A_YEAR, customer)
    days_later(1)
    terminal.ok("income pay 1 --dollars 1", customer)
    system.waterfall.distribute(1, sender=customer)

    first_run, _ = run_keeper(DISTRIBUTION_TASKS)
    second_run, _ = run_keeper(DISTRIBUTION_TASKS)

    assert first_run == ["release-prepaid"]
    assert second_run == []


def test_keeper__retired_cluster__refunds_the_customer_but_not_the_operator(
    terminal, system, run_keeper, deployment, customer, operator, issuer, newcomer, deployer
):
    """`PREPAY_A_YEAR` pays $360,000 for 360 days. The operator starts with $1,000,000."""
    stablecoin = system.stablecoin
    for payer in (customer, operator):
        terminal.ok(PREPAY_A_YEAR, payer)
    terminal.ok("income prepay 1 --dollars 500 --days 500 --refund-to TEST::3", operator)
    days_later(90)
    terminal.ok("income distribute 1")
    assert "No refund is due" in terminal.ok("income refund-prepayments 1", customer)

    # The cluster retires. The small prepayment names a refund address, which gets 410 days' worth.
    system.registry.retire(1, sender=issuer)
    assert re.search(r"\$409\.9\d+ refunded", terminal.ok("income refund-prepayments 1", operator))

    # The customer's refund is blocked until the customer itself redirects it.
    stablecoin.blacklist(customer, sender=deployer)
    sent, warnings = run_keeper(PrepaymentRefundTasks)
    assert sent == []
    assert "is blacklisted" in warnings
    assert "Only" in terminal.refused(f"income redirect-refund 1 1 --to {newcomer}", operator)
    terminal.ok(f"income redirect-refund 1 1 --to {newcomer}", customer)
    assert run_keeper(PrepaymentRefundTasks) == (["refund-prepayment"], "")
    terminal.ok("income distribute 1")

    # The refund is just under 270 days' worth. The operator gets nothing back.
    assert 269_950 * USD < stablecoin.balanceOf(newcomer) < 270_000 * USD
    assert stablecoin.balanceOf(operator) == (1_000_000 - 360_000 - 500) * USD
    assert stablecoin.balanceOf(system.prepayments) == 0

    # All ten checks of the audit still agree.
    assert asyncio.run(audited(deployment)) == [Outcome.AGREES] * 10


async def audited(deployment):
    client = ChainClient(chain.provider.http_uri, chain_id=int(chain.chain_id))
    try:
        check = PrepaymentCheck(Platform(client, deployment), [1], await client.block())
        return [finding.outcome async for finding in check.findings()]
    finally:
        await client.close()


def test_payers__related_party_prepays__its_releases_are_related(
    terminal, system, customer, issuer
):
    """The prepayment releases $1,000 a day."""
    system.related.declare(1, customer, 0, bytes(32), sender=issuer)
    terminal.ok(PREPAY_A_YEAR, customer)
    days_later(4)
    terminal.ok("income distribute 1")

    payers = terminal.json("cluster view 1")["payers"]

    assert int(payers["relatedUsd6"]) == system.waterfall.state(1).received == about(4_000)
