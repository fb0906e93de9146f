"""`rackstream vote`, its keeper tasks and its routes."""

import io
import re
from dataclasses import replace

import pytest
from ape import chain
from rich.console import Console

from rackstream.chain import roles
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.console.investor_verbs import InvestorConsole
from rackstream.domain.formatting import utc
from rackstream.finance.loans.contract import Facility
from rackstream.finance.votes import plans
from rackstream.finance.votes.tasks import VoteTasks
from rackstream.kit.web.filters import sentence
from tests.support.contracts.borrowing import offer_and_borrow
from tests.support.contracts.enforcement import attest_replacement
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import USD, current_epoch, default_spec
from tests.support.contracts.system import instance
from tests.support.features.consents import ids_in
from tests.support.features.owners import (  # noqa: F401
    days_later,
    deployment,
    financed_cluster,
    get,
    proposal_in,
    run_keeper,
)
from tests.support.website.pages import text_of
from tests.support.website.server import EXAMPLES, shape_of

# ruff: noqa: F811

pytestmark = pytest.mark.usefixtures("financed_cluster")


def test_vote__holders_replace_the_operator__the_keeper_carries_it_out(
    terminal, recorded_scenario, run_keeper, holder, other_holder, operator, customer
):
    """Of 1,500 shares, `holder` has 1,000 and `other_holder` 10. A proposal needs 1 %."""
    new_operator = customer
    line = f"vote propose 1 --operator {new_operator} --dismiss-operator {operator}"
    assert "has 10 votes, and a proposal needs 15" in terminal.refused(line, other_holder)
    proposal = proposal_in(terminal.ok(line, holder))
    assert f"You proposed this as {proposal}" in terminal.ok(line, holder)
    assert "Delegate to vote" in terminal.ok(f"portfolio view {other_holder}")
    assert "Delegate to vote" not in terminal.ok("cluster view 1")
    assert "Voting begins" in terminal.refused(f"vote cast 1 {proposal} for", holder)

    # Voting begins. `other_holder` has not delegated in time, so only `holder` can vote.
    days_later(3)
    assert "too late for proposal" in terminal.run("vote delegate 1", other_holder).stderr
    refusal = terminal.refused(f"vote cast 1 {proposal} against", other_holder)
    assert "no shares were delegated to it" in refusal
    assert "Cast your 1,000 votes" in terminal.ok(f"vote waiting {holder}")
    terminal.ok(f"vote cast 1 {proposal} for", holder)
    assert "a vote is final" in terminal.refused(f"vote cast 1 {proposal} against", holder)
    assert terminal.json(f"vote waiting {holder}")["votes"] == []
    sent, warnings = run_keeper(VoteTasks)
    assert sent == []
    assert f"Dismiss {operator} as operator. Voting ends" in warnings

    # Voting ends, and the keeper executes the proposal once.
    days_later(7)
    assert run_keeper(VoteTasks)[0] == ["execute-proposal"]
    assert run_keeper(VoteTasks) == ([], "")

    # After the notice, it makes both calls: the appointment and the dismissal.
    days_later(14)
    assert run_keeper(VoteTasks)[0] == ["make-call", "make-call"]

    role = roles.over(roles.OPERATOR, 1)
    authority = recorded_scenario.system.authority
    assert not authority.hasRole(role, operator)[0]
    assert authority.hasRole(role, new_operator)[0]


def test_page__delegations__are_shown_against_the_quorum(
    terminal, financed_cluster, get, holder, other_holder, issuer, operator
):
    """Of 1,500 shares, `holder` has 1,000 and `other_holder` 10. The quorum is 20 % of all."""

    def votes_page_text():
        return text_of(get("/cluster/1/votes")[0].text).replace(" .", ".")

    terminal.ok("vote delegate 1", other_holder)
    # The sponsor has no vote.
    financed_cluster.raised.share.invoke_transaction("delegate", issuer, sender=issuer)
    assert "delegated now: 10. The quorum is 300. No new proposal can pass" in votes_page_text()

    # Voting begins three days after a proposal, so `holder` delegates too late for it.
    terminal.ok(f"vote propose 1 --dismiss-operator {operator}", issuer)
    days_later(3)
    terminal.ok("vote delegate 1", holder)

    page = votes_page_text()
    assert "delegated now: 1,010." in page
    assert "10 yet to vote" in page
    assert "Too few shares were delegated in time" in page


def _pass_and_execute_proposal(terminal, run_keeper, holder, options):
    """The largest holder proposes and votes, and the keeper executes the result."""
    proposal = proposal_in(terminal.ok(f"vote propose 1 {options}", holder))
    days_later(3)
    terminal.ok(f"vote cast 1 {proposal} for", holder)
    days_later(7)
    assert run_keeper(VoteTasks)[0] == ["execute-proposal"]


@pytest.mark.parametrize("role", ["operator", "sponsor", "replace-transfer-agent", "trustee"])
def test_propose__zero_address_as_successor__is_refused(terminal, holder, role):
    refusal = terminal.refused(f"vote propose 1 --{role} {ZERO_ADDRESS}", holder)

    assert "the zero address cannot take over a role" in refusal


def test_vote__officers_order_shares_away__holders_cancel_that_and_replace_the_agent(
    terminal,
    recorded_scenario,
    run_keeper,
    get,
    holder,
    other_holder,
    transfer_agent,
    trustee,
    customer,
):
    new_agent = customer

    # Transfer agent and trustee order the holder's shares away.
    terminal.ok(f"share freeze create 1 --wallet {holder} --whole --reference a", transfer_agent)
    parties = f"--owner {holder} --to {other_holder} --shares 1000 --reference a"
    terminal.ok(f"legal-order transfer 1 {parties}", transfer_agent)
    terminal.ok("legal-order confirm 1", trustee)
    (form,) = get(f"/portfolio/{trustee}/propose?clusters=1&change=cancel-transfers")
    assert "Cancel the open forced transfers up to order 1" in form.text
    assert "<bdi>Propose a change to the cluster</bdi></h2>" in form.json()["review"]

    _pass_and_execute_proposal(
        terminal, run_keeper, holder, f"--cancel-transfers 1 --replace-transfer-agent {new_agent}"
    )

    # The order is cancelled at once.
    assert run_keeper(VoteTasks)[0] == ["make-call"]
    assert terminal.json("legal-order view 1")["status"] == "cancelled"

    # The agent is replaced after 14 days of notice.
    days_later(14)
    assert run_keeper(VoteTasks)[0] == ["make-call"]
    role = roles.over(roles.TRANSFER_AGENT, 1)
    authority = recorded_scenario.system.authority
    assert not authority.hasRole(role, transfer_agent)[0]
    assert authority.hasRole(role, new_agent)[0]


def test_draw_reserve__above_the_yearly_limit__needs_the_holders_yes(
    terminal,
    financed_cluster,
    recorded_scenario,
    run_keeper,
    holder,
    issuer,
    trustee,
    customer,
    attacker,
):
    """The trustee alone can draw a quarter of the reserve's target per year, and asks for half."""
    financed_cluster.earn(customer, 5_000_000 * USD)  # This fills the reserve.
    dollars = default_spec()["reserveTargetUsd6"] // USD // 2
    draw = f"draw-reserve 1 --dollars {dollars} --payee {attacker}"
    assert "consent draw-reserve" in terminal.refused(f"cluster {draw} --reference a", trustee)
    (call,) = ids_in(terminal.ok(f"consent {draw} --document a", trustee))
    terminal.ok(f"consent approve 1 {call}", issuer)

    _pass_and_execute_proposal(terminal, run_keeper, holder, f"--agree {call}")

    assert run_keeper(VoteTasks)[0] == ["make-call"]
    assert recorded_scenario.system.stablecoin.balanceOf(attacker) == dollars * USD


def test_propose__after_a_failed_vote__can_be_repeated(terminal, trustee, customer):
    line = f"vote propose 1 --sponsor {customer} --text 'Too slow'"
    first = proposal_in(terminal.ok(line, trustee))
    days_later(10)

    assert "missed the quorum" in terminal.refused(f"vote execute 1 {first}")
    assert proposal_in(terminal.ok(line, trustee)) != first


def test_propose__another_proposer_has_the_same_open__warns(terminal, holder, trustee, customer):
    line = f"vote propose 1 --operator {customer}"
    proposal = proposal_in(terminal.ok(line, holder))
    review = terminal.run(f"{line} --dry-run", trustee)
    assert f"Proposal {proposal} is open for the same change" in review.stdout + review.stderr


def test_propose__text_at_and_above_the_limit__only_the_first_is_accepted(terminal, trustee):
    line = f"vote propose 1 --sponsor {trustee} --dry-run --text {'a' * plans.MAX_TEXT}"

    terminal.ok(line, trustee)
    assert f"has {plans.MAX_TEXT + 1:,} characters" in terminal.refused(f"{line}a", trustee)


def test_propose__shares_are_not_allotted__is_refused(terminal, financed_cluster, holder, keeper):
    scenario = financed_cluster.scenario
    offer_and_borrow(scenario, scenario.issuer, keeper, keeper, keeper)

    assert "once its shares are sold" in terminal.refused(
        f"vote propose 2 --operator {keeper}", holder
    )


def test_propose__new_delegation_never_counts__says_to_try_again(
    terminal, holder, keeper, monkeypatch
):
    terminal.ok("vote delegate 1", holder)
    monkeypatch.setattr(plans, "_DELEGATION_SECONDS", 0)

    assert "try again" in terminal.refused(f"vote propose 1 --operator {keeper}", holder)


def test_propose__cancelling_a_recovery__is_refused(
    terminal, recorded_scenario, holder, other_holder, transfer_agent, customer
):
    attest_replacement(recorded_scenario, other_holder, customer)
    enforcement = recorded_scenario.system.enforcement
    enforcement.freeze(1, other_holder, 2**64 - 1, b"case", sender=transfer_agent)
    enforcement.proposeRecovery(1, other_holder, customer, b"case", sender=transfer_agent)

    refusal = terminal.refused("vote propose 1 --cancel-transfers 1", holder)

    assert "order 1 is not a forced transfer" in refusal


def test_cast__request_that_nobody_has_proposed__is_refused(terminal, trustee, holder, customer):
    sale = terminal.ok(f"consent wind-up 1 --payer {customer} --document s --price 250000", trustee)

    assert "is no proposal" in terminal.refused(f"vote cast 1 {ids_in(sale)[0]} for", holder)


def test_list__higher_cost_and_sale__says_what_they_change_in_dollars(
    terminal, financed_cluster, recorded_scenario, trustee, customer
):
    """A GPU-hour costs $0.25 today. The cluster has 1,500 shares, and owes $100,000."""
    spec = default_spec()
    registry = recorded_scenario.system.registry
    rate = "contractedRateUsd6PerGpuHour"

    # The trustee requests two raises. The second exceeds the limit, so it cannot be put to a vote.
    for more_usd6 in (250_000, USD):
        costlier = spec | {rate: spec[rate] + more_usd6}
        data = registry.scheduleSpec.encode_input(1, current_epoch() + 1_000, costlier)
        financed_cluster.consent(registry, data, trustee)
    cost, ruinous = (call["id"] for call in terminal.json("consent list 1")["waitingCalls"])
    refusal = terminal.refused(f"vote propose 1 --agree {ruinous}", trustee)
    assert "cost of a GPU-hour is $1.25, but must be between $0.00 and $0.60" in refusal

    # One proposal agrees to the first raise, and objects to a sale for $250,000.
    sale = terminal.run(
        f"consent wind-up 1 --payer {customer} --document s --price 250000", trustee
    )
    assert "vote propose 1 --agree" in sale.stderr
    terminal.ok(f"vote propose 1 --agree {cost} --object {ids_in(sale.stdout)[0]}", trustee)

    raised, sold = terminal.json("vote list 1")["proposals"][0]["calls"]

    # A quarter more for each GPU-hour of a year, on 1,500 shares.
    assert f"${spec['gpuCount'] * 8_760 / 4 / 1_500:,.2f} per share more" in raised["effect"]
    assert sold["title"].startswith("Object to this: Wind up")
    assert "first bid in a 30-day auction" in sold["effect"]

    # Holders would get the price less the debt, and the running cost of about $5.
    assert "holders $149,994." in sold["effect"]
    assert "$99.99 per share" in sold["effect"]


def test_promises__buyer_and_lender__see_the_same_sentences_everywhere(
    terminal, get, recorded_scenario, holder, other_holder
):
    """An auction's first floor is three quarters of the hardware's $300,000."""
    recorded_scenario.give_usd(other_holder, 100 * USD)
    offering, offers, loans, bid, *pages = get(
        "/v1/offerings/1",
        "/v1/clusters/1/offers",
        "/v1/clusters/1/loans",
        f"/portfolio/{other_holder}/post-offer?clusters=1&side=buy&shares=1&price=100",
        *(f"/cluster/1{page}" for page in ("", "/loans", "/offering")),
    )
    promises = offering.json()["promises"]

    assert "only with the holders’ approval" in promises["holders"][0]["text"]
    assert "first floor is $225,000.00" in promises["holders"][1]["text"]
    assert offers.json()["promises"] == promises["holders"]
    assert loans.json()["promises"] == promises["lenders"]
    for party, page in zip(("holders", "lenders", "supplier"), pages, strict=True):
        texts = (text_of(sentence(term["text"])) for term in promises[party])
        assert all(text in text_of(page.text) for text in texts)
    assert all(term["text"] in bid.json()["text"] for term in promises["holders"])

    # A trade shows the promises to the buyer, and not to the seller.
    sell = terminal.run("trade sell 1 --shares 1 --price 100", holder)
    assert "holders’ approval" not in sell.stderr
    (offer,) = terminal.json("trade list 1")["offers"]
    take = terminal.run(f"trade take {offer['offerId']} --dry-run", other_holder)
    assert "only with the holders’ approval" in take.stderr


def test_sale__proposed__waits_for_a_yes_and_asks_for_no_objection(
    terminal, run_keeper, trustee, holder, customer
):
    """The floor is three quarters of the nearly new hardware's $300,000."""
    printed = terminal.run(
        f"consent wind-up 1 --payer {customer} --document s --price 150000", trustee
    )

    assert "unless a bid reaches the floor, $224,9" in printed.stderr
    assert printed.stdout.endswith("waits for the holders\n")
    assert terminal.json(f"vote waiting {holder}")["objections"] == []
    assert run_keeper(VoteTasks) == ([], "")


def test_fund__part_of_a_loan_in_default__is_refused(
    terminal, financed_cluster, recorded_scenario, holder
):
    """A spare facility is to refinance the old loan of $100,000."""
    vehicle = financed_cluster.raised.vehicle
    old = financed_cluster.facility
    spare = instance("Facility", vehicle.facilities()[1])
    rate_bps = 600
    lend_until = int(chain.pending_timestamp) + 200 * DAY
    grace_seconds = 60 * DAY
    terms = (100_000 * USD, rate_bps, lend_until, grace_seconds, old, holder)
    owed_bps_by_period = [5_000, 0]
    data = spare.open.encode_input(terms, owed_bps_by_period)
    financed_cluster.consent(spare, data)
    financed_cluster.raised.holders_answer(spare, data)
    vehicle.act(spare, data, sender=holder)
    days_later(90)  # The old loan goes unpaid into default.
    recorded_scenario.give_usd(holder, 100_000 * USD)

    refusal = terminal.refused("loan fund 1 --loan 2 --amount 36500 --part-refinancing", holder)

    assert "in full or not at all" in refusal


def test_page__misleading_text_and_related_delegation__shows_the_calls_and_warns(
    terminal, financed_cluster, get, issuer, holder, other_holder, operator
):
    """The sponsor, who has 490 shares, proposes a dismissal with a text that promises money and
    contains markup and an invalid byte."""
    vehicle = financed_cluster.raised.vehicle
    authority = financed_cluster.scenario.system.authority
    governor = instance("HolderGovernor", vehicle.governor())
    dismissal = authority.revokeRole.encode_input(roles.over(roles.OPERATOR, 1), operator)
    calls = [vehicle.consent.encode_input(authority, dismissal, True)]
    data = governor.propose.encode_input([vehicle], [0], calls, "<b>Pay</b>\nIn dollars: +$9 ~")
    issuer.transfer(governor, 0, data=bytes(data).replace(b"$9 ~", b"$9 \xff"))

    # The sponsor cannot vote itself, so it delegates to another wallet.
    assert "it belongs to the sponsor" in terminal.refused("vote delegate 1", issuer)
    terminal.ok(f"vote delegate 1 --to {other_holder}", issuer)

    portfolio, due = get(f"/portfolio/{holder}", f"/v1/portfolio/{holder}/votes")

    # Undelegating after voting has begun must not hide those votes.
    days_later(3)
    terminal.ok("vote undelegate 1", issuer)
    page, answer = get("/cluster/1/votes", "/v1/clusters/1/votes")
    page, answer, due = page.text, answer.json(), due.json()

    assert "Only shares that are delegated by" in portfolio.text
    assert f'<bdi>Dismiss <code class="hash">{operator}</code> as operator</bdi>' in page
    assert "<blockquote><bdi>&lt;b&gt;Pay&lt;/b&gt; In dollars: +$9 �</bdi>" in page
    assert f"It has delegated to {other_holder}, who has 490 votes" in text_of(page)
    assert "who writes: “<b>Pay</b> In dollars: +$9 �”" in terminal.ok("vote list 1")
    assert due["votes"][0]["action"] == "delegate"
    assert shape_of(answer) == shape_of(EXAMPLES["/v1/clusters/{id}/votes"])
    assert shape_of(due) == shape_of(EXAMPLES["/v1/portfolio/{address}/votes"])


def test_refinance__holders_agree__new_lenders_repay_the_old_loan(
    terminal, record, get, financed_cluster, recorded_scenario, issuer, trustee, holder
):
    """The old loan is $100,000 at 12 %, and the cluster has 1,500 shares."""
    terms = "--rate-bps 600 --periods 24 --lend-until"
    line = f"loan refinance 1 {terms} {utc(int(chain.pending_timestamp) + 30 * DAY)[:10]}"
    assert "--without-refinancing" in terminal.refused(f"{line} --repayment end", issuer)
    form = "clusters=1&rank=1&rate=6&periods=24&days=30"
    page, step = get("/cluster/1/loans", f"/portfolio/{issuer}/refinance?{form}")
    assert 'data-sign="refinance"' in page.text
    assert "Refinance loan 1" in step.json()["text"]

    # Sponsor and trustee request the same loan at 6 %, and a holder proposes to agree.
    (call,) = ids_in(terminal.ok(line, issuer))
    assert ids_in(terminal.ok(line, trustee)) == [call]
    changed = "Changed: the annual interest is 6.00 %, instead of 12.00 %"
    assert changed in terminal.ok("consent list 1")
    output = Console(file=io.StringIO(), width=300)
    console = InvestorConsole(record.directory, output).verbs()
    console["propose"](1, holder, agree=call)
    printed = output.file.getvalue()
    assert "Without the holders’ approval, it cannot happen" in printed
    assert "Refinance loan 1. Borrow up to $100,000.00 at 6.00 %" in printed
    assert "$6,000.00 a year, instead of $12,000.00: $4.00 per share less" in printed
    assert changed in printed

    # The vote passes, and the new loan opens.
    days_later(3)
    console["vote"](1, proposal_in(printed), "for", holder)
    days_later(7)
    terminal.ok(f"vote execute 1 {proposal_in(printed)}")
    terminal.ok(f"consent execute 1 {call}")

    # The holder lends enough to repay the old debt, and becomes the lenders' lead agent.
    financed_cluster.earn(holder, 30_000 * USD)
    debt = financed_cluster.facility.debtUsd6()
    recorded_scenario.give_usd(holder, debt + 100 * USD)
    assert "Warning: loan 1 is still owed $" in terminal.ok("loan view 1")
    quote = f"/portfolio/{holder}/loan-quote?clusters=1&rank=2&dollars={debt // USD + 100}"
    (quoted,) = get(quote)
    lending = terminal.run(f"loan fund 1 --loan 2 --amount {debt // USD + 100}", holder)

    # Only the debt is lent, so only the debt earns interest.
    assert lending.exit_code == 0
    assert "is still owed" not in lending.stderr
    (loan,) = terminal.json("loan view 1")["loans"][1:]
    scheduled = sum(int(part["amountUsd6"]) for part in loan["schedule"]) / USD
    for text in (lending.stderr, quoted.json()["text"]):
        promised = re.search(r"(?:if repaid:|you get about) \$([\d,.]+)", text)[1]
        assert float(promised.replace(",", "")) == pytest.approx(scheduled, abs=1)
    assert "Warning" not in terminal.ok("loan view 1")
    assert financed_cluster.facility.debtUsd6() == 0
    assert financed_cluster.raised.vehicle.leadAgent()[0] == holder


def test_refinance__longer_grace_period__is_kept_and_changes_are_named(
    terminal, issuer, monkeypatch
):
    """The old loan is at 12 %. It is read as if its grace period were 120 days."""
    read_loan = Facility.loan

    async def with_long_grace(facility, **at):
        state = await read_loan(facility, **at)
        return replace(state, terms=replace(state.terms, grace_seconds=120 * DAY))

    monkeypatch.setattr(Facility, "loan", with_long_grace)
    until = utc(int(chain.pending_timestamp) + 30 * DAY)[:10]
    line = f"loan refinance 1 --dry-run --periods 24 --lend-until {until} --beyond-income"

    kept = terminal.run(f"{line} --rate-bps 600", issuer).stderr
    shortened = terminal.run(f"{line} --rate-bps 1200 --grace-days 60", issuer).stderr

    assert "annual interest is 6.00 %, instead of 12.00 %" in kept
    assert "grace period is" not in kept
    assert "grace period is 60 days, instead of 120 days" in shortened
    assert "annual interest is" not in shortened


def test_refinance__nothing_is_owed__is_refused(terminal, recorded_scenario, issuer):
    recorded_scenario.give_usd(issuer, 101_000 * USD)
    terminal.ok("loan repay 1 --amount 101000", issuer)
    line = "loan refinance 1 --rate-bps 600 --periods 24 --lend-until 2099-01-01"

    assert "nothing is owed on it" in terminal.refused(line, issuer)
