"""Consents with a Vehicle of release 0.3.0, which has no vote and no auction."""

import re

import pytest
from ape import chain

from rackstream.domain.formatting import utc
from tests.support.contracts.borrowing import PRINCIPAL, offer_and_borrow
from tests.support.contracts.raising import DAY, with_old_vehicles
from tests.support.contracts.scenario import USD
from tests.support.deployments.record import Record, roll_out
from tests.support.features.consents import ids_in, pass_days


@pytest.fixture(scope="module")
def record(deployer, role_holders, records):
    """Later platforms lack what older Vehicles call."""
    list(roll_out(deployer, role_holders, None, records, release="0.8.0"))
    return Record(records)


@pytest.fixture(scope="module")
def recorded_scenario(recorded_scenario):
    return with_old_vehicles(recorded_scenario)


def test_borrow__before_acceptance__needs_the_flag(
    terminal, borrowing, recorded_scenario, issuer, keeper
):
    """`offer_and_borrow` adds cluster 2, whose eight GPUs are not tested yet."""
    offer_and_borrow(recorded_scenario, issuer, keeper, keeper, keeper)
    line = (
        "loan propose 2 --loan 1 --principal 1000 --rate-bps 100 --periods 12 --yes"
        f" --lend-until {utc(chain.pending_timestamp + 100 * DAY)[:10]}"
        f" --payee {keeper.address} --agent {keeper.address}"
    )
    before = chain.blocks.height

    refusal = terminal.run(line, issuer).stderr

    assert "0 of 8 GPUs have passed the acceptance test" in refusal
    assert "--before-acceptance" in refusal
    assert chain.blocks.height == before
    with_flag = terminal.run(f"{line} --before-acceptance", issuer)
    assert "waits for the trustee" in with_flag.stdout


def test_request__new_payee_while_a_loan_is_open__blocks_deposits_until_it_is_unblocked(
    terminal, opened, issuer, trustee, customer
):
    # The request makes two calls. The block is executed, while the change of payee still waits.
    output = terminal.run(f"consent request 1 --payee {customer}", trustee)

    assert "Block deposits to loan 1" in output.stderr
    block, change = ids_in(output.stdout)
    terminal.ok(f"consent approve 1 {change}", issuer)
    terminal.ok(f"consent execute 1 {block}", customer)
    assert opened.facility.maxDeposit(opened.lender) == 0
    assert "blocked deposits" in terminal.refused("loan fund 1 --amount 100000", opened.lender)

    # Meanwhile, paying the old supplier from the escrow needs a flag.
    refusal = terminal.refused("offering pay-supplier 1", customer)
    assert f"being replaced by {customer}" in refusal
    paid = terminal.ok("offering pay-supplier 1 --pay-old-payee", customer)
    assert f"paid to {opened.raised.supplier}" in paid

    # Trustee and sponsor reopen the loan.
    (unblock,) = ids_in(terminal.ok("consent request 1 --unblock-loan 1", trustee))
    terminal.ok(f"consent approve 1 {unblock}", issuer)
    terminal.ok(f"consent execute 1 {unblock}", customer)
    assert opened.facility.maxDeposit(opened.lender) == PRINCIPAL


def test_wind_up__all_agree_and_notice_ends__the_price_is_divided_by_rank(
    terminal, lent, issuer, trustee, customer
):
    """The price must cover the debt of $100,000, and 14 days' interest at 12 %."""
    sale = f"consent wind-up 1 --payer {customer} --document sale --price"
    # The interest of the notice is $460.27.
    refusal = terminal.refused(f"{sale} 100460", trustee)
    assert re.search(r"price is \$100,460.00, .* \$100,460.2.* 14 days", refusal)

    output = terminal.run(f"{sale} 150000", trustee)
    assert "Wind up the cluster with the sale of $150,000.00" in output.stderr
    assert "to the lenders $100,000." in output.stderr
    assert "waits for the lenders' lead agent" in output.stdout
    (call,) = ids_in(output.stdout)

    # The lender and the sponsor agree, which starts the notice.
    terminal.ok(f"consent approve 1 {call}", lent.lender)
    assert "when its notice ends" in terminal.ok(f"consent approve 1 {call}", issuer)
    pass_days(14)

    # Nobody else can execute the sale until the buyer has approved its payment.
    refusal = terminal.refused(f"consent execute 1 {call}", lent.lender)
    assert "has not approved the payment of" in refusal

    lent.scenario.give_usd(customer, 150_000 * USD)
    terminal.ok(f"consent execute 1 {call}", customer)

    # The loan is repaid first, and only the rest becomes proceeds.
    loan = lent.facility.loan()
    system = lent.scenario.system
    assert lent.facility.debtUsd6() == 0
    assert loan.repaidUsd6 == PRINCIPAL + loan.interestUsd6 - loan.bookedUsd6
    assert system.capital.proceeds(1).receivedUsd6 <= 150_000 * USD - loan.repaidUsd6
    assert system.stablecoin.balanceOf(customer) == 0
