"""A decision has one course, which commands, notices, REST and the page all show."""

import re

import pytest
from ape import chain

from rackstream.chain import roles
from tests.support.contracts.oracle import ReporterGroup, reporter_keys
from tests.support.contracts.raising import DAY
from tests.support.features.owners import (  # noqa: F401
    days_later,
    deployment,
    financed_cluster,
    get,
    proposal_in,
)
from tests.support.website.pages import text_of

# ruff: noqa: F811

pytestmark = pytest.mark.usefixtures("financed_cluster")

NO_OPERATOR = "Warning: This leaves the cluster without an operator"


@pytest.fixture
def notices(terminal):
    def read(account):
        found = terminal.json(f"portfolio notices {account}")["notices"]
        return {notice["kind"]: notice for notice in found}

    return read


@pytest.fixture
def course(terminal):
    """The course of the newest proposal."""
    return lambda: terminal.json("vote list 1")["proposals"][0]["course"]


@pytest.fixture
def win(terminal, holder):
    def win(options):
        proposal = proposal_in(terminal.ok(f"vote propose 1 {options}", holder))
        days_later(3)
        terminal.ok(f"vote cast 1 {proposal} for", holder)
        days_later(7)
        return proposal

    return win


def follow(terminal, told, account):
    return terminal.ok(told["command"].removeprefix("rackstream "), account)


def test_course__operator_is_replaced__has_a_notice_until_the_gpus_are_registered(
    terminal, financed_cluster, notices, course, win, holder, operator, trustee, customer, keeper
):
    successor = customer
    system = financed_cluster.scenario.system
    proposal = win(f"--operator {successor} --dismiss-operator {operator}")
    (listed,) = terminal.json("vote list 1")["proposals"]
    won = notices(holder)["won-vote"]
    assert won["deadline"] == listed["course"]["deadline"] == listed["endsAt"] + 14 * DAY
    assert (listed["course"]["actors"], listed["risks"]) == (["anybody"], [])
    assert terminal.json(f"vote waiting {holder}")["lapsing"] == [listed["course"]]

    assert "unless the sponsor and the trustee agree too" in follow(terminal, won, holder)
    executed_at = chain.blocks.head.timestamp
    assert notices(holder)["running-notice"]["deadline"] == executed_at + 14 * DAY
    assert "cannot be completed now" in terminal.refused(f"vote complete 1 {proposal}", holder)

    days_later(14)
    ready = notices(holder)["running-notice"]
    assert ready["deadline"] == executed_at + 120 * DAY
    follow(terminal, ready, holder)
    role = roles.over(roles.OPERATOR, 1)
    assert [system.authority.hasRole(role, one)[0] for one in (operator, successor)] == [0, 1]
    assert "already made" in follow(terminal, ready, holder)
    assert "hand-over" in notices(holder)
    assert notices(successor)["takeover-due"]["command"] == (
        "rackstream init --cluster 1 --account ALIAS --rpc-url URL --platform URL"
    )
    assert notices(operator)["dismissed"]["weight"] == "warning"
    assert "gpus-due" in notices(trustee)

    # A late report of an hour under the predecessor ends nothing.
    financed_cluster.raised.measure(
        ReporterGroup(system.oracle, tuple(reporter_keys(4)), keeper), 1
    )
    assert course()["stage"] == "hand-over"

    terminal.ok(f"cluster spec schedule 1 --set gpuSetRoot=0x{'ab' * 32}", trustee)
    assert course()["stage"] == "done"
    assert "gpus-due" not in notices(trustee)


def test_notices__dismissal_is_made_first__lead_holders_to_the_pending_appointment(
    terminal, notices, win, holder, relayer, operator, customer
):
    proposal = win(f"--operator {customer} --dismiss-operator {operator}")
    terminal.ok(f"vote execute 1 {proposal}")
    days_later(14)
    _, dismissal = terminal.json("vote list 1")["proposals"][0]["calls"]
    terminal.ok(f"consent execute 1 {dismissal['callId']}")

    vacancy = notices(holder)["no-operator"]

    assert vacancy["path"].startswith(f"/cluster/1/votes#proposal{proposal[2:]}")
    assert "unless somebody completes it" in vacancy["text"]
    assert "#proposal" not in notices(relayer)["no-operator"]["path"], "a lender has no remedy"


def test_course__nobody_acts__lapses_at_each_deadline(
    terminal, notices, course, win, holder, customer
):
    win(f"--sponsor {customer}")
    days_later(14)
    assert course()["stage"] == "lapsed"
    assert "won-vote" not in notices(holder)

    terminal.ok(f"vote execute 1 {win(f'--sponsor {customer}')}")
    days_later(120)
    (newest, _) = terminal.json("vote list 1")["proposals"]
    assert (newest["state"], newest["course"]["stage"]) == ("executed", "lapsed")


def test_course__requested_sale__asks_the_holders_until_they_reject_it(
    terminal, get, notices, trustee, holder, relayer, customer
):
    terminal.ok(f"consent wind-up 1 --payer {customer} --document s --price 250000", trustee)
    request = notices(holder)["request"]
    # The request lasts 120 days, and a vote can take 12.
    assert request["deadline"] == chain.blocks.head.timestamp + (120 - 12) * DAY
    assert "request" not in notices(relayer), "a lender has no vote"

    proposal = proposal_in(follow(terminal, request, holder))
    assert "request" not in notices(holder)
    days_later(3)
    terminal.ok(f"vote cast 1 {proposal} against", holder)
    days_later(7)

    assert terminal.json("vote list 1")["requests"] == []
    assert '<span class="tag">Rejected</span>' in get("/cluster/1/votes")[0].text


def test_course__change_with_a_start__waits_for_the_others_until_it_is_too_late(
    terminal, course, win, trustee, holder
):
    request = terminal.json("cluster spec schedule 1 --set reserveTarget=9000000", trustee)
    proposal = win(f"--agree {request['callId']}")
    terminal.ok(f"vote execute 1 {proposal}")

    assert course()["stage"] == "approved"
    assert "lenders" in course()["actors"]
    deadline = course()["deadline"]
    assert deadline == request["executeBy"] + 3_600
    # The next block's time must not matter, although the registry rounds it up to a full hour.
    chain.mine(timestamp=deadline - 1)
    chain.pending_timestamp = deadline + 1
    before = course()["stage"]
    chain.mine(timestamp=deadline)
    chain.pending_timestamp = deadline
    assert (before, course()["stage"]) == ("approved", "lapsed")


def test_propose__dismissal_of_the_last_operator__warns_proposer_voters_and_readers(
    terminal, get, holder, operator
):
    proposing = terminal.run(f"vote propose 1 --dismiss-operator {operator}", holder)
    days_later(3)
    proposal = proposal_in(proposing.stdout)

    review, page = get(
        f"/portfolio/{holder}/vote?clusters=1&proposal={proposal}&choice=for", "/cluster/1/votes"
    )

    assert NO_OPERATOR in proposing.stderr
    assert NO_OPERATOR in terminal.ok("vote list 1")
    assert review.json()["risks"][0].startswith(NO_OPERATOR)
    assert NO_OPERATOR.removeprefix("Warning: ") in page.text


@pytest.mark.parametrize(("delegates_first", "votes"), [(False, "1,010"), (True, "1,000")])
def test_propose__enough_votes_from_others__own_shares_vote_unless_delegated_away(
    terminal, financed_cluster, holder, other_holder, relayer, customer, delegates_first, votes
):
    """`other_holder` has 10 shares, and the votes of 1,000 more."""
    terminal.ok(f"vote delegate 1 --to {other_holder}", holder)
    if delegates_first:
        terminal.ok(f"vote delegate 1 --to {relayer}", other_holder)
    days_later(1)

    proposal = proposal_in(terminal.ok(f"vote propose 1 --sponsor {customer}", other_holder))

    days_later(3)
    assert f"Your {votes} votes count" in terminal.ok(f"vote cast 1 {proposal} for", other_holder)


def test_withdraw__by_the_proposer__works_until_voting_begins(
    terminal, notices, holder, other_holder, customer
):
    line = f"vote propose 1 --sponsor {customer}"
    withdrawal = f"vote withdraw 1 {proposal_in(terminal.ok(line, holder))}"
    assert "only its proposer" in terminal.refused(withdrawal, other_holder)

    assert "is withdrawn" in terminal.ok(withdrawal, holder)

    assert "already withdrawn" in terminal.ok(withdrawal, holder)
    assert "vote" not in notices(other_holder)
    second = proposal_in(terminal.ok(line, holder))
    days_later(3)
    assert "too late" in terminal.refused(f"vote withdraw 1 {second}", holder)


def test_page__each_reader__gets_only_buttons_that_work(
    terminal, get, holder, other_holder, issuer, customer
):
    def card(reader):
        html = get(f"/cluster/1/votes?for={reader}")[0].text.partition("</article>")[0]
        return text_of(html), re.findall(r'<form data-sign="([\w-]+)"', html)

    proposal = proposal_in(terminal.ok(f"vote propose 1 --sponsor {customer}", holder))
    assert card(holder)[1] == ["withdraw-proposal"]
    assert card(other_holder)[1] == ["delegate"]
    text, buttons = card(issuer)
    assert "it belongs to the sponsor" in text
    assert buttons == []

    terminal.ok(f"vote delegate 1 --to {holder}", other_holder)
    days_later(3)
    text, buttons = card(other_holder)
    assert f"{holder.address[-4:]} votes with your shares" in text
    assert buttons == []
    assert card(holder)[1] == ["vote"] * 3

    terminal.ok(f"vote cast 1 {proposal} abstain", holder)
    text, buttons = card(holder)
    assert "Your 1,010 votes counted: abstain" in text
    assert buttons == []
