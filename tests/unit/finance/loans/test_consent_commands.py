"""Consents of a cluster's offices, from the request to its execution."""

import json
import re

import pytest
from ape import chain

from rackstream.chain import roles, simulation
from rackstream.domain.formatting import utc
from tests.support.contracts.borrowing import PRINCIPAL, RATE_BPS
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import USD, current_epoch, default_spec
from tests.support.features.consents import ids_in, pass_days

pytestmark = pytest.mark.usefixtures("borrowing")


def holders_vote(terminal, borrowing, *, agreed):
    """The holders answer the only pending call."""
    (call,) = terminal.json("consent list 1")["waitingCalls"]
    borrowing.raised.holders_answer(call["target"], call["data"], agreed)


def date(second):
    return utc(second)[:10]


@pytest.fixture
def loan_options(newcomer):
    """Options of `loan propose`."""
    return (
        f"--principal 100000 --rate-bps {RATE_BPS} --periods 36 --payee {newcomer}"
        f" --lend-until {date(chain.pending_timestamp + 10 * DAY)}"
    )


def test_propose__sponsor_and_trustee_agree__the_loan_is_open(
    terminal, borrowing, loan_options, issuer, trustee, relayer
):
    """`loan_options` ask for $100,000 at 12 %, paid to the supplier."""
    sponsor = issuer
    stranger = relayer

    # The proposal waits for the trustee. A stranger can neither execute nor approve it.
    (call,) = ids_in(terminal.ok(f"loan propose 1 {loan_options}", sponsor))
    listed = terminal.ok("consent list 1")
    assert f"{call}: Borrow up to $100,000.00 at 12.00 % a year" in listed
    assert "waits for the trustee" in listed
    (waiting,) = terminal.json("consent list 1")["waitingCalls"]
    assert waiting["id"][:10] == call
    assert waiting["waitsFor"] == ["trustee"]
    assert "waits for the trustee" in terminal.refused(f"consent execute 1 {call}", stranger)
    assert "is not the cluster’s sponsor" in terminal.refused(f"consent approve 1 {call}", stranger)

    # Once the trustee agrees, anybody can execute it.
    output = terminal.ok(f"consent approve 1 {call}", trustee)
    assert f"can be done now by anybody, with `rackstream consent execute 1 {call}" in output
    terminal.ok(f"consent execute 1 {call}", stranger)

    opened = borrowing.facility.loan().terms
    assert opened.principalUsd6 == PRINCIPAL
    assert opened.rateBps == RATE_BPS
    assert opened.payee == borrowing.raised.supplier
    assert "nothing waits" in terminal.ok("consent list 1")
    assert "no proposed changes" in terminal.refused(f"consent execute 1 {call}", stranger)


def test_propose__terms_beyond_what_buyers_were_promised__are_refused_with_the_limit(
    terminal, borrowing, loan_options, issuer
):
    """The offering allows a loan of at most $100,000 at 12 %."""
    for change, message in (
        ("--principal 100000.000001", r"principal is \$100,000.000001, .*\$100,000.00\b"),
        (f"--rate-bps {RATE_BPS + 1}", r"interest is 12.01 %, .* 12.00 %"),
        (f"--payee {borrowing.raised.offering.address}", "cannot be paid to"),
        ("--lend-until 2020-01-01", "end of lending is 2020-01-01.* must be between"),
    ):
        assert re.search(
            message, terminal.refused(f"loan propose 1 {loan_options} {change}", issuer)
        )


def test_propose__income_cannot_serve_the_loan__needs_the_flag(
    terminal, borrowing, loan_options, issuer, customer
):
    """The loan is $100,000 at 12 %. In the default 36 periods, each payment is just over $3,300. In
    one period, it is the principal and just under $500 of interest."""
    line = f"loan propose 1 {loan_options} --dry-run"

    # Before income is measured, 36 periods get a warning, and fewer are refused.
    assert "Warning: the cluster's loans would need $3,3" in terminal.run(line, issuer).stderr
    assert "--beyond-income" in terminal.refused(f"{line} --periods 35", issuer)

    # After a month without income, 36 periods are refused too.
    pass_days(31)
    line += f" --lend-until {date(chain.pending_timestamp + 10 * DAY)}"
    assert "--beyond-income" in terminal.refused(line, issuer)

    # $12,000 a month can repay the loan in twelve periods, but not in one.
    borrowing.earn(customer, 12_000 * USD)

    assert "Warning" not in terminal.run(f"{line} --periods 12", issuer).stderr
    assert "would need $100,4" in terminal.refused(f"{line} --periods 1", issuer)
    terminal.ok(f"{line} --periods 1 --beyond-income", issuer)


def test_object__by_the_sponsor__the_call_waits_for_it(
    terminal, borrowing, issuer, trustee, customer
):
    output = terminal.run(f"consent request 1 --sponsor {customer}", trustee)
    assert f"Name {customer} as sponsor" in output.stderr
    (call,) = ids_in(output.stdout)

    assert "and the sponsor" in terminal.ok(f"consent object 1 {call}", issuer)

    holders_vote(terminal, borrowing, agreed=True)
    terminal.ok(f"consent approve 1 {call}", issuer)
    terminal.ok(f"consent execute 1 {call}", customer)
    assert borrowing.raised.vehicle.sponsor() == customer


def test_request__every_change__is_shown_in_words_and_executed(
    terminal, borrowing, issuer, trustee, operator, customer
):
    offering = borrowing.raised.offering
    authority = borrowing.scenario.system.authority
    later = (offering.termsOf(1).deliverBy // DAY + 2) * DAY
    powers = [roles.over(power, 1) for power in (roles.OPERATOR, roles.TRANSFER_AGENT)]

    def request_and_execute(option, value=customer):
        output = terminal.run(f"consent request 1 {option} {value}", trustee)
        (call,) = ids_in(output.stdout)
        terminal.ok(f"consent approve 1 {call}", issuer)
        if not option.startswith("--dismiss"):
            assert "waits for the holders" in terminal.refused(f"consent execute 1 {call}", issuer)
            holders_vote(terminal, borrowing, agreed=True)
        terminal.ok(f"consent execute 1 {call}", customer)
        return output.stderr

    # The customer gets both offices, and the delivery is postponed.
    output = request_and_execute("--operator")
    assert f"Appoint {customer} as operator" in output
    assert f"In addition to: {operator}" in output
    assert f"Appoint {customer} as transfer agent" in request_and_execute("--transfer-agent")
    assert "Postpone the delivery" in request_and_execute("--deliver-by", date(later))

    # The payee of a live cluster cannot be changed.
    assert "is live" in terminal.refused(f"consent request 1 --payee {customer}", trustee)
    assert all(authority.hasRole(role, customer)[0] for role in powers)
    assert offering.termsOf(1).deliverBy == later

    # The customer loses both offices, without a vote, and cannot be dismissed twice.
    assert f"Dismiss {customer} as operator" in request_and_execute("--dismiss-operator")
    assert f"Dismiss {customer} as transfer agent" in request_and_execute(
        "--dismiss-transfer-agent"
    )
    assert not any(authority.hasRole(role, customer)[0] for role in powers)
    refusal = terminal.refused(f"consent request 1 --dismiss-operator {customer}", trustee)
    assert f"{customer} is not operator of cluster 1" in refusal


@pytest.mark.parametrize("options", ["", "--sponsor TEST::1 --payee TEST::1"])
def test_request__no_change_or_two__is_refused(terminal, trustee, options):
    assert "exactly one of --sponsor" in terminal.refused(f"consent request 1 {options}", trustee)


def test_approve__agreed_before__does_not_restart_the_notice(
    terminal, borrowing, issuer, trustee, customer
):
    offering = borrowing.raised.offering
    change = offering.changePayee.encode_input(1, customer)
    borrowing.raised.vehicle.consent(offering, change, True, sender=trustee)
    (call,) = (waiting["id"][:10] for waiting in terminal.json("consent list 1")["waitingCalls"])
    holders_vote(terminal, borrowing, agreed=True)
    ends = terminal.ok(f"consent approve 1 {call}", issuer).partition("waits until ")[2]
    pass_days(3)

    for office in (trustee, issuer):
        again = terminal.ok(f"consent approve 1 {call}", office)
        assert again == f"call {call}: nothing sent, agreed before; waits until {ends}"


def test_approve__lenders_agent_agreed_before__sends_nothing(terminal, lent, issuer, trustee):
    registry = lent.scenario.system.registry
    dearer = default_spec(tariffUsd6PerKwh=150_000)
    change = registry.scheduleSpec.encode_input(1, current_epoch() + 30 * 24, dearer)
    lent.consent(registry, change, trustee, issuer, lent.lender)
    holders_vote(terminal, lent, agreed=True)
    (call,) = terminal.json("consent list 1")["waitingCalls"]

    again = terminal.ok(f"consent approve 1 {call['id'][:10]}", lent.lender)

    assert "nothing sent, agreed before" in again


def test_approve__trustee_signs_elsewhere__gets_a_batch_that_gives_its_consent(
    terminal, issuer, trustee, operator, tmp_path
):
    (call,) = ids_in(terminal.ok(f"consent request 1 --dismiss-operator {operator}", issuer))
    batch = tmp_path / "batch.json"

    terminal.ok(f"consent approve 1 {call} --from {trustee} --safe-batch {batch}")

    assert "waits for the trustee" in terminal.ok("consent list 1")
    (step,) = json.loads(batch.read_text())["transactions"]
    trustee.transfer(step["to"], 0, data=step["data"])
    assert "can be done now" in terminal.ok("consent list 1")


def test_list__a_call_that_cannot_be_decoded__is_quoted_beside_the_others(
    terminal, borrowing, loan_options, issuer
):
    terminal.ok(f"loan propose 1 {loan_options}", issuer)

    # The second call has the selector of `open`, followed by garbage in place of its arguments.
    selector = bytes(borrowing.facility.open.encode_input((1, 1, 1, 1, *2 * [bytes(20)]), [0]))[:4]
    borrowing.consent(borrowing.facility, selector + b"\x01" * 160)

    listed = terminal.ok("consent list 1")

    assert "Borrow up to $100,000.00" in listed
    assert f"Data: 0x{selector.hex()}01" in listed


def test_wind_up__offices_and_holders_agree__opens_an_auction(
    terminal, lent, issuer, trustee, customer
):
    """The price must cover the debt of $100,000, and 30 days' interest at 12 %."""
    sale = f"consent wind-up 1 --payer {customer} --document sale --price"
    # The interest of 30 days is $986.30.
    refusal = terminal.refused(f"{sale} 100986", trustee)
    assert re.search(r"price is \$100,986.00, .* \$100,986.3.* 30 days of bidding", refusal)

    output = terminal.run(f"{sale} 150000", trustee)
    assert "first bid in a 30-day auction" in output.stderr
    (call,) = ids_in(output.stdout)
    assert terminal.ok(f"consent approve 1 {call}", issuer).endswith("waits for the holders\n")

    # The holders' objection blocks the sale, until they agree in a second vote.
    holders_vote(terminal, lent, agreed=False)
    assert terminal.json("consent list 1")["waitingCalls"][0]["readyAt"] is None
    assert "the holders objected" in terminal.ok("consent list 1")
    holders_vote(terminal, lent, agreed=True)

    lent.scenario.give_usd(customer, 150_000 * USD)
    terminal.ok(f"consent execute 1 {call}", customer)

    lot = lent.raised.auction.lot()
    assert lot.bidder == customer
    assert lot.bidUsd6 == 150_000 * USD


def test_list__holders_alone_replace_the_sponsor__waits_only_for_the_notice(
    terminal, borrowing, customer
):
    vehicle = borrowing.raised.vehicle
    borrowing.raised.holders_answer(vehicle, vehicle.changeSponsor.encode_input(customer))

    (waiting,) = terminal.json("consent list 1")["waitingCalls"]

    (consent,) = waiting["consents"]
    assert consent["office"] == "holders"
    assert waiting["waitsFor"] == []
    assert waiting["readyAt"] == consent["givenAt"] + 14 * DAY


@pytest.mark.parametrize(("node_simulates", "transactions"), [(True, 0), (False, 2)])
def test_execute__price_no_longer_repays_the_lenders__leaves_no_approval(
    terminal, lent, issuer, trustee, customer, monkeypatch, node_simulates, transactions
):
    """Interest of 45 days lifts the debt of $100,000 above the price. A node that simulates refuses
    at once. Otherwise the approval is sent, and then revoked."""

    async def no_failure(*_):
        return None

    sale = f"consent wind-up 1 --payer {customer} --document sale --price 101000 --yes"
    (call,) = ids_in(terminal.run(sale, trustee).stdout)
    for office in (lent.lender, issuer):
        terminal.ok(f"consent approve 1 {call}", office)
    holders_vote(terminal, lent, agreed=True)
    pass_days(45)
    lent.scenario.give_usd(customer, 101_000 * USD)
    if not node_simulates:
        monkeypatch.setattr(simulation, "_first_failure", no_failure)
    nonce = customer.nonce

    result = terminal.run(f"consent execute 1 {call}", customer)

    assert result.exit_code == 1
    assert "unpaid" in result.stderr
    assert customer.nonce - nonce == transactions
    assert lent.scenario.system.stablecoin.allowance(customer, lent.raised.vehicle) == 0
