"""An outlook starts from a cluster's real loans."""

from ape import chain

from tests.support.contracts.borrowing import PRINCIPAL
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import USD


def time_and_monthly_loan_payments(terminal):
    outlook = terminal.json("cluster outlook 1 --rent 50 --utilisation 100 --rent-change 0")
    months = outlook["cases"][0]["months"]
    return outlook["block"]["time"], [int(month["lendersUsd6"]) for month in months]


def test_outlook__a_running_loan__first_pays_what_the_contract_has_due(lent, terminal):
    """An outlook's month has 730 hours. The loan is repaid within twelve months."""
    chain.mine(timestamp=chain.pending_timestamp + 45 * DAY)

    now, paid = time_and_monthly_loan_payments(terminal)

    end_of_first_month = (now // 3_600 + 730) * 3_600
    due = lent.facility.serviceDueUsd6(end_of_first_month)
    # The outlook starts with the present hour, and rounds the debt up by as much as $30.
    assert due <= paid[0] < due + 50 * USD
    assert PRINCIPAL < sum(paid[:12]) == sum(paid)


def test_outlook__a_loan_that_is_still_to_be_drawn__is_repaid_too(opened, terminal):
    """The lenders get the principal, and less than $10,000 of interest."""
    _, paid = time_and_monthly_loan_payments(terminal)
    assert PRINCIPAL < sum(paid) < PRINCIPAL + 10_000 * USD
