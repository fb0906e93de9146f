"""A change of operator: each is paid for its own hours, and is told so."""

import pytest
from ape import chain

from rackstream.chain import roles
from rackstream.domain.formatting import utc
from rackstream.finance.votes.tasks import VoteTasks
from rackstream.own.clusters.reader.operator_pay import MAX_TERMS
from tests.support.contracts.scenario import USD, current_epoch, travel_to_epoch
from tests.support.features.owners import (  # noqa: F401
    days_later,
    deployment,
    financed_cluster,
    get,
    proposal_in,
    run_keeper,
)
from tests.support.website.pages import text_of

# ruff: noqa: F811


@pytest.fixture
def notices(terminal):
    def read(account):
        found = terminal.json(f"portfolio notices {account}")["notices"]
        return {notice["kind"]: notice for notice in found}

    return read


@pytest.fixture
def replaced(terminal, financed_cluster, recorded_scenario, run_keeper, holder, operator, customer):
    """The holders have replaced `operator` by `customer`, just after a payment. Returns the cost of
    the old operator's final hours."""
    line = f"vote propose 1 --operator {customer} --dismiss-operator {operator}"
    proposal = proposal_in(terminal.ok(line, holder))
    days_later(3)
    terminal.ok(f"vote cast 1 {proposal} for", holder)
    days_later(7)
    run_keeper(VoteTasks)
    days_later(14)
    recorded_scenario.give_usd(holder, 50_000 * USD)
    today = utc(chain.pending_timestamp)[:10]
    terminal.ok(f"income pay 1 --dollars 30000 --first-day {today}", holder)
    sent, _ = run_keeper(VoteTasks)
    assert sent == ["pay-old-operator", "make-call", "make-call"]
    cost_usd6, _ = recorded_scenario.system.waterfall.operatorDueUsd6(1)
    assert cost_usd6 > USD
    return cost_usd6


def test_withdraw__after_a_change__pays_the_former_operator_alone(
    terminal, replaced, notices, get, operator, customer, holder
):
    assert "keeps the pay for its hours" in notices(operator)["dismissed"]["text"]
    assert "withdraw-costs 1" in terminal.ok("income claim", operator)
    assert "For former operators" in text_of(get("/cluster/1/operator")[0].text)
    assert "no final cost" in terminal.ok("income withdraw-costs 1", customer)
    assert "operator" in terminal.refused("income withdraw-costs 1", holder)

    command = notices(operator)["handover-due"]["command"].removeprefix("rackstream")

    assert int(terminal.json(command, operator)["amountUsd6"]) == replaced
    assert "handover-due" not in notices(operator)


def test_withdraw__former_operator_leaves_its_pay__is_warned_before_its_successor_gets_it(
    terminal, replaced, notices, operator, customer
):
    """The 180 days begin with the first distribution after the change."""
    terminal.ok("income distribute 1")
    assert notices(operator)["handover-due"]["weight"] == "warning"
    days_later(151)
    assert notices(operator)["handover-due"]["weight"] == "alert"
    days_later(30)

    review = terminal.run("income withdraw-costs 1 --dry-run", customer).stderr

    assert f"the former operator {operator} has left for 180 days" in " ".join(review.split())


@pytest.fixture
def direct_cluster(financed_cluster, recorded_scenario, holder):
    """Cluster 2, whose issuer appoints the operator."""
    recorded_scenario.live_cluster([holder], [USD])
    days_later(1)


@pytest.mark.usefixtures("direct_cluster")
def test_appoint__income_waits__sets_it_aside_for_the_old_operator(
    terminal, recorded_scenario, issuer, operator, customer
):
    recorded_scenario.give_usd(customer, 5 * USD)
    terminal.ok("income pay 2 --dollars 5", customer)

    terminal.ok(f"cluster appoint 2 --power operator --who {customer}", issuer)

    former, _ = recorded_scenario.system.waterfall.operatorAccounts(2)
    assert former[0] == operator.address
    assert former[3] == 5 * USD


@pytest.mark.usefixtures("direct_cluster")
def test_withdraw__former_operator_in_arrears__is_told_what_it_is_owed(
    terminal, issuer, operator, customer
):
    terminal.ok(f"cluster appoint 2 --power operator --who {customer}", issuer)
    terminal.ok(f"cluster dismiss-operator 2 --who {operator}", issuer)
    days_later(2)

    assert "income has not covered your $" in terminal.ok("income withdraw-costs 2", operator)


@pytest.mark.usefixtures("direct_cluster")
def test_appoint__terms_are_used_up__issuer_and_new_operator_are_told(
    terminal, recorded_scenario, notices, issuer, operator, customer
):
    authority = recorded_scenario.system.authority
    role = roles.over(roles.OPERATOR, 2)
    assert "shared-pay" not in notices(operator)
    for _ in range(MAX_TERMS):
        authority.revokeRole(role, operator, sender=issuer)
        authority.grantRole(role, operator, 0, sender=issuer)
        travel_to_epoch(current_epoch() + 1)

    review = terminal.run(f"cluster appoint 2 --power operator --who {customer}", issuer).stderr

    assert "only 32 past operators" in review
    assert "only 32 past operators" in notices(customer)["shared-pay"]["text"]
