"""Changes that need consent. tests/e2e/test_operator_events.py carries out new specifications."""

import re

import pytest
from ape import chain

from rackstream.domain.formatting import utc
from rackstream.finance.votes.tasks import VoteTasks
from rackstream.invest.duties.reader import DutyReader
from rackstream.invest.notices.notice import Kind
from rackstream.invest.notices.reader import NoticeReader
from rackstream.own.income.reader import newest_block
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import travel_to
from tests.support.features.owners import (  # noqa: F401
    days_later,
    deployment,
    financed_cluster,
    proposal_in,
    run_keeper,
)

# ruff: noqa: F811

pytestmark = pytest.mark.usefixtures("financed_cluster")

CHANGE_RESERVE = "cluster spec schedule 1 --set reserveTarget=9000000"
REPLACE_GPUS = f"cluster spec schedule 1 --set gpuSetRoot=0x{'ab' * 32}"


@pytest.fixture
def approve_by_all_parties(terminal, issuer, relayer, holder):
    """Gets the consent of sponsor, lender and holders."""

    def approve_by_all_parties(call_id):
        for party in (issuer, relayer):
            terminal.ok(f"consent approve 1 {call_id}", party)
        proposal = proposal_in(terminal.ok(f"vote propose 1 --agree {call_id}", holder))
        days_later(3)
        terminal.ok(f"vote cast 1 {proposal} for", holder)
        days_later(7)
        terminal.ok(f"vote execute 1 {proposal}", holder)

    return approve_by_all_parties


def test_schedule__repeated_then_executed_at_its_deadline__is_one_change(
    terminal, trustee, approve_by_all_parties
):
    request = terminal.json(CHANGE_RESERVE, trustee)
    days_later(1)
    assert terminal.json(CHANGE_RESERVE, trustee)["callId"] == request["callId"]
    approve_by_all_parties(request["callId"])
    travel_to(request["executeBy"])

    terminal.ok(f"consent execute 1 {request['callId']}")

    assert terminal.json("cluster spec view 1")["fromEpoch"] == request["fromEpoch"]
    assert terminal.json(CHANGE_RESERVE, trustee)["steps"] == []


def test_schedule__start_tomorrow__still_leaves_time_to_vote(terminal, issuer):
    now = chain.pending_timestamp
    request = terminal.json(f"{CHANGE_RESERVE} --start {utc(now + DAY)[:10]}", issuer)

    assert now + 12 * DAY < request["executeBy"] < now + 14 * DAY
    assert "The trustee agrees" in request["messages"][0]


def test_schedule__more_than_a_vote_can_approve__requests_nothing(terminal, trustee):
    """The refusal names the highest tariff that a vote can approve: $0.20 per kWh."""
    assert "and $0.20" in terminal.refused("cluster spec schedule 1 --set tariff=0.9", trustee)


def test_schedule__fewer_gpus_without_their_list__warns(terminal, trustee):
    result = terminal.run("cluster spec schedule 1 --set gpuCount=7 --dry-run", trustee)

    assert "the list of GPUs stays the same" in result.stderr


def test_schedule__documents_replaced_during_a_request__warns_of_the_request(terminal, trustee):
    call_id = terminal.json(CHANGE_RESERVE, trustee)["callId"]

    result = terminal.run(f"cluster spec schedule 1 --set documentsRoot=0x{'cd' * 32}", trustee)

    assert f"{call_id[:10]} would undo this change" in result.stderr


def test_schedule__gpus_replaced_during_a_request__nobody_can_bring_them_back(
    terminal, trustee, attacker, approve_by_all_parties
):
    """The pending request for a higher reserve still lists the old GPUs."""
    call_id = terminal.json(CHANGE_RESERVE, trustee)["callId"]
    approve_by_all_parties(call_id)

    repair = terminal.json(REPLACE_GPUS, trustee)
    assert terminal.json(REPLACE_GPUS, trustee)["steps"] == []
    days_later(1)

    assert "trustee" in terminal.refused(f"consent execute 1 {call_id}", attacker)
    # Without reports, the contracts allow one change a week.
    days_later(7)
    (renewal,) = re.findall("`rackstream (.*)`", " ".join(repair["terms"]))
    renewed = terminal.json(renewal, trustee)["callId"]
    assert renewed == terminal.json(CHANGE_RESERVE, trustee)["callId"] != call_id


@pytest.fixture
def repair_duties(record, operator):
    async def read(platform):
        reader = DutyReader(platform, NoticeReader(platform))
        duties = await reader.read(await newest_block(platform), operator.address)
        return [duty for duty in duties if duty.kind is Kind.REPAIR_DUE]

    return lambda: record.read(read)


@pytest.fixture
def outdated_call_id(terminal, trustee, repair_duties):
    """A request that is older than a repair, to which the trustee agrees again."""
    call_id = terminal.json(CHANGE_RESERVE, trustee)["callId"]
    terminal.ok(REPLACE_GPUS, trustee)
    days_later(1)
    assert repair_duties() == []
    terminal.ok(f"consent approve 1 {call_id}", trustee)
    return call_id


def run_suggested_command(terminal, duty, trustee):
    terminal.ok(duty.action.command.removeprefix("rackstream "), trustee)


def test_request__older_than_a_repair__warns_everybody_until_the_trustee_objects(
    terminal, outdated_call_id, repair_duties, trustee, holder
):
    """`CHANGE_RESERVE` was requested before GPUs were replaced, so it still names the old GPUs."""
    vote = terminal.run(f"vote propose 1 --agree {outdated_call_id}", holder)

    assert "would undo it" in vote.stderr
    assert "would undo it" in terminal.ok("vote list 1")
    assert "would undo it" in terminal.ok("consent list 1")

    # The notice suggests an objection, which ends it.
    (duty,) = repair_duties()
    run_suggested_command(terminal, duty, trustee)
    assert repair_duties() == []

    # Its text also has a command that requests the same change anew.
    renewed = terminal.json(re.search("`rackstream (.*)`", duty.text)[1], trustee)["callId"]
    assert renewed == terminal.json(CHANGE_RESERVE, trustee)["callId"] != outdated_call_id


def test_request__newer_than_the_repair__does_not_share_an_older_ones_warning(
    terminal, outdated_call_id, trustee, holder
):
    call_id = terminal.json(CHANGE_RESERVE, trustee)["callId"]

    assert "would undo it" not in terminal.run(f"vote propose 1 --agree {call_id}", holder).stderr


def test_request__older_than_a_repair_and_agreed__only_a_stranger_executes_it(
    terminal, outdated_call_id, approve_by_all_parties, run_keeper, repair_duties, trustee, attacker
):
    approve_by_all_parties(outdated_call_id)
    sent, warnings = run_keeper(VoteTasks)
    assert sent == []
    assert "would undo it" in warnings

    terminal.ok(f"consent execute 1 {outdated_call_id}", attacker)

    (duty,) = repair_duties()
    assert "was executed" in duty.text
    run_suggested_command(terminal, duty, trustee)
    assert repair_duties() == []


def test_schedule__repair_while_an_agreed_change_waits__withdraws_it(
    terminal, trustee, approve_by_all_parties
):
    request = terminal.json(CHANGE_RESERVE, trustee)
    approve_by_all_parties(request["callId"])
    terminal.ok(f"consent execute 1 {request['callId']}")

    repair = terminal.json(REPLACE_GPUS, trustee)

    assert any("it needs that again" in term for term in repair["terms"])
    assert repair["fromEpoch"] <= chain.pending_timestamp // 3_600 + 3


def test_request__related_party__is_declared_after_the_vote(
    terminal, recorded_scenario, trustee, other_holder, approve_by_all_parties
):
    call_id = terminal.json(f"consent request 1 --related-party {other_holder}", trustee)["callId"]
    approve_by_all_parties(call_id)

    terminal.ok(f"consent execute 1 {call_id}")

    assert recorded_scenario.system.related.relationOf(1, other_holder).isDeclared
