"""A live cluster that can borrow, and one whose loan is open."""

import pytest
from ape import chain

from rackstream.finance.loans.plans import borrowing as borrowing_plans
from rackstream.finance.loans.plans import consents
from tests.support.contracts.borrowing import PRINCIPAL, RATE_BPS, offer_and_borrow
from tests.support.contracts.oracle import ReporterGroup, let_name_reporters, reporter_keys
from tests.support.contracts.raising import DAY, HARD_CAP


@pytest.fixture(scope="module")
def borrowing(
    recorded_scenario,
    admin,
    issuer,
    transfer_agent,
    oracle_admin,
    keeper,
    holder,
    newcomer,
    relayer,
):
    """Cluster 1, whose GPUs are accepted. `issuer` is its sponsor, `newcomer` the supplier, and
    `relayer` the lender."""
    system = recorded_scenario.system
    found = offer_and_borrow(recorded_scenario, issuer, newcomer, transfer_agent, relayer)
    let_name_reporters(system, oracle_admin, admin)
    keys = tuple(reporter_keys(4))
    system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    recorded_scenario.attest(holder)
    found.sell([holder], [HARD_CAP])
    found.accept(ReporterGroup(system.oracle, keys, keeper))
    return found


@pytest.fixture
def opened(record, borrowing, issuer, trustee, newcomer, relayer):
    until = int(chain.pending_timestamp) + 10 * DAY
    loan = borrowing_plans.WantedLoan(
        PRINCIPAL, RATE_BPS, 12, "level", until, 60, newcomer.address, relayer.address
    )
    call = record.read(
        lambda platform: borrowing_plans.opening(platform, 1, None, loan, beyond_income=True)
    )
    for office in (issuer, trustee):
        record.send(office, consents.agree, 1, call)
    record.send(relayer, consents.execute, 1, call.id.hex())
    return borrowing


@pytest.fixture
def lent(opened, terminal):
    """The whole principal is lent."""
    opened.scenario.give_usd(opened.lender, PRINCIPAL)
    terminal.ok("loan fund 1 --amount 100000", opened.lender)
    return opened
