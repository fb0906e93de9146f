"""The guards for a cluster of contract release 0.4.0, which lacks the promises."""

from functools import partial

import pytest
from ape import chain

from rackstream.domain.formatting import utc
from rackstream.finance.auctions.tasks import AuctionTasks
from rackstream.finance.votes.tasks import VoteTasks
from tests.support.contracts.borrowing import offer_and_borrow
from tests.support.contracts.raising import DAY, HARD_CAP, with_old_vehicles
from tests.support.contracts.scenario import USD, Scenario
from tests.support.contracts.system import instance
from tests.support.deployments.record import Record, roll_out
from tests.support.features.consents import ids_in
from tests.support.features.owners import (  # noqa: F401
    days_later,
    deployment,
    financed_cluster,
    get,
    proposal_in,
    run_keeper,
)

# ruff: noqa: F811

pytestmark = pytest.mark.usefixtures("financed_cluster")


@pytest.fixture(scope="module")
def record(deployer, role_holders, records):
    """Later platforms lack what older Vehicles call."""
    list(roll_out(deployer, role_holders, None, records, release="0.8.0"))
    return Record(records)


@pytest.fixture(scope="module")
def recorded_scenario(record, deployer, registrar, kyc_provider, issuer, operator, trustee):
    actors = deployer, registrar, kyc_provider, issuer, operator, trustee
    return with_old_vehicles(Scenario(record.system(), *actors), "0.4.0")


def test_offering__older_release__names_each_promise_that_it_lacks(terminal):
    """The release lacks ten promises and four safeguards."""
    promises = terminal.json("offering view 1")["promises"]
    lacking = [term["name"] for party in promises.values() for term in party]
    assert len({name for name in lacking if name.startswith("Lacks promise")}) == 10 + 4
    assert "even if you vote no" in promises["holders"][0]["text"]


def test_sale__proposed__holders_are_asked_to_object_and_to_renew_that(
    terminal, financed_cluster, get, run_keeper, trustee, holder, customer
):
    sale = terminal.ok(f"consent wind-up 1 --payer {customer} --document s --price 250000", trustee)
    command = f"vote propose 1 --object {ids_in(sale)[0]}"

    # Holders are asked to object. The buyer, who has no shares, is not.
    page, portfolio = get("/cluster/1/votes", f"/portfolio/{holder}")
    assert '<button class="button">Object to this sale</button>' in page.text
    assert "Only an objection stops it" in portfolio.text
    assert command in terminal.ok(f"vote waiting {holder}")
    assert "No vote waits" in terminal.ok(f"vote waiting {customer}")

    # They object, but an objection lapses.
    (call,) = terminal.json("consent list 1")["waitingCalls"]
    financed_cluster.raised.holders_answer(call["target"], call["data"], False)
    *_, objection = terminal.json("consent list 1")["waitingCalls"][0]["consents"]
    lapses_at = objection["givenAt"] + financed_cluster.raised.vehicle.CONSENT_SECONDS()
    assert objection["lapsesAt"] == lapses_at
    assert f"until {utc(lapses_at)}" in terminal.ok("consent list 1")

    # The reminder to renew it comes on day 90, and not before.
    days_later(89)
    assert run_keeper(VoteTasks) == ([], "")
    assert run_keeper.metric("objections_due") == 0

    days_later(1)
    assert f"lapses on {utc(lapses_at)}" in run_keeper(VoteTasks)[1]
    assert run_keeper.metric("objections_due") == 1
    (due,) = get(f"/v1/portfolio/{holder}/votes")[0].json()["objections"]
    assert due["callId"] == call["id"]
    assert due["lapsesAt"] == lapses_at

    # Proposing the renewal ends the reminder.
    terminal.ok(command, holder)
    assert terminal.json(f"vote waiting {holder}")["objections"] == []


def test_fund__part_of_a_loan_in_default__needs_the_flag(
    terminal, financed_cluster, recorded_scenario, holder
):
    """A spare facility is to refinance the old loan of $100,000. Only the whole debt needs no
    flag."""
    vehicle = financed_cluster.raised.vehicle
    old_loan = financed_cluster.facility
    new_loan = instance("Facility", vehicle.facilities()[1])
    rate_bps = 600
    lend_until = int(chain.pending_timestamp) + 200 * DAY
    grace_seconds = 60 * DAY
    terms = (100_000 * USD, rate_bps, lend_until, grace_seconds, old_loan, holder)
    data = new_loan.open.encode_input(terms, [5_000, 0])
    financed_cluster.consent(new_loan, data)

    # The old loan goes unpaid into default, and the new one opens.
    days_later(90)
    vehicle.act(new_loan, data, sender=holder)
    recorded_scenario.give_usd(holder, 100_000 * USD)
    line = "loan fund 1 --loan 2 --dry-run --amount"

    assert "--part-refinancing" in terminal.refused(f"{line} 36500", holder)
    terminal.ok(f"{line} 36500 --part-refinancing", holder)

    # A repayment brings the debt with interest below the new loan's $100,000, so all of it fits.
    recorded_scenario.give_usd(holder, 10_000 * USD)
    recorded_scenario.system.stablecoin.approve(old_loan, 10_000 * USD, sender=holder)
    old_loan.repay(5_000 * USD, sender=holder)
    assert old_loan.isInDefault()
    terminal.ok(f"{line} {old_loan.debtUsd6() // USD}", holder)


def test_refinance__outside_agent_or_higher_payments__needs_the_flag(
    terminal, financed_cluster, issuer, holder, customer
):
    outsider = customer
    until = utc(int(chain.pending_timestamp) + 30 * DAY)[:10]
    line = f"loan refinance 1 --dry-run --rate-bps 600 --lend-until {until} --periods"

    assert "name it with --agent" in terminal.refused(f"{line} 24", issuer)
    assert "--outside-agent" in terminal.refused(f"{line} 24 --agent {outsider}", issuer)
    assert "--beyond-income" in terminal.refused(f"{line} 1 --agent {holder}", issuer)
    terminal.ok(f"{line} 1 --agent {outsider} --outside-agent --beyond-income", issuer)
    assert "loans would need" in terminal.run(f"{line} 24 --agent {holder}", issuer).stderr


def test_keeper__bid_is_far_below_book_value__leaves_the_auction_open(
    terminal, run_keeper, relayer
):
    """The keeper requires three quarters of the hardware's book value, about $212,000."""
    days_later(70)
    terminal.ok("auction enforce 1 --amount 0", relayer)
    days_later(30)

    sent, warnings = run_keeper(AuctionTasks)

    assert sent == []
    assert run_keeper.metric("auction_held") == 1
    assert "does not close this auction: the bid is below $212," in warnings
    assert "the bid is below $212," in terminal.run("auction close 1 --dry-run").stderr
    assert run_keeper(partial(AuctionTasks, closes_any=True))[0] == ["close-auction"]


def test_request__new_payee__holds_back_the_supplier_money(terminal, issuer, trustee, customer):
    (change,) = ids_in(terminal.ok(f"consent request 1 --payee {customer}", trustee))
    terminal.ok(f"consent approve 1 {change}", issuer)

    assert f"being replaced by {customer.address}" in terminal.refused("offering pay-supplier 1")
    assert "paid to" in terminal.ok("offering pay-supplier 1 --pay-old-payee")


def test_propose__replacing_the_transfer_agent_alone__names_the_old_way(terminal, holder, customer):
    refusal = terminal.refused(f"vote propose 1 --replace-transfer-agent {customer}", holder)

    assert "--dismiss-transfer-agent" in refusal


def test_hand_over__old_vehicle__holders_vote_as_its_sponsor(
    terminal,
    recorded_scenario,
    issuer,
    trustee,
    holder,
    newcomer,
    transfer_agent,
    relayer,
    customer,
):
    old = offer_and_borrow(
        with_old_vehicles(recorded_scenario), issuer, newcomer, transfer_agent, relayer
    )
    old.sell([holder], [HARD_CAP])

    # Cluster 2 has no votes yet. The hand-over needs a settled offering, and the sponsor first.
    assert "vote hand-over 2" in terminal.refused("vote list 2")
    assert "not settled" in terminal.refused("vote hand-over 2", issuer)
    days_later(100)  # The delivery date passes, which settles the offering.
    assert "must run this command first" in terminal.refused("vote hand-over 2", trustee)

    # Sponsor and trustee hand the sponsor's office to the holders.
    (call,) = ids_in(terminal.ok("vote hand-over 2", issuer))
    assert ids_in(terminal.ok("vote hand-over 2", trustee)) == [call]
    terminal.ok(f"consent execute 2 {call}")

    # The former sponsor cannot vote. The holders' vote now counts as the sponsor's consent.
    assert "it belongs to a related party" in terminal.refused("vote delegate 2", issuer)
    proposal = proposal_in(terminal.ok(f"vote propose 2 --operator {customer}", holder))
    days_later(3)
    terminal.ok(f"vote cast 2 {proposal} for", holder)
    days_later(7)
    terminal.ok(f"vote execute 2 {proposal}")
    assert "the sponsor agreed" in terminal.ok("consent list 2")
