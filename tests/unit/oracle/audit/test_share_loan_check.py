"""The audit of loans against shares."""

import asyncio

from rackstream.chain.abi import contract_abi
from rackstream.oracle.audit.checks.finding import Section
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.auditing import audited
from tests.support.features.marketplace import FUNDS
from tests.support.features.share_loans import (
    OFFER,
    lend_to_holder,
    loans_of,
    pass_days,
    post_loan_offer,
)


def test_audit__loan_refinanced_called_and_auctioned__recomputes_each_step(marketplace):
    """The loan of $7,500 is refinanced with $8,000. Its auction starts at $90, and falls to $72."""
    loans = loans_of(marketplace)
    borrower = marketplace.holder
    stablecoin = marketplace.stablecoin
    lend_to_holder(marketplace)
    at_a_lower_rate = OFFER.replace("1100", "900")
    offer = post_loan_offer(marketplace, at_a_lower_rate, marketplace.other_holder)
    marketplace.run(f"share-loan borrow {offer} --dollars 8000", borrower)

    # The new lender passes the loan on. It is called, and its seven days' notice runs out.
    loans.assign(1, borrower, marketplace.lender, sender=marketplace.other_holder)
    loans.callLoan(1, borrower, sender=marketplace.lender)
    pass_days(9)
    loans.lower(1, borrower, sender=marketplace.newcomer)
    # The payment to a blacklisted lender is deferred.
    stablecoin.blacklist(marketplace.lender, sender=marketplace.scenario.deployer)
    stablecoin.approve(loans, FUNDS, sender=marketplace.other_holder)
    loans.buy(1, borrower, 10 * SHARE, 72 * USD, sender=marketplace.other_holder)

    def audit_lines(change=lambda log: [log]):
        system = marketplace.scenario.system
        deployment = marketplace.record.deployment
        result = asyncio.run(audited(system, deployment=deployment, change=change))
        found = [finding for finding in result.findings if finding.section is Section.SHARE_LOANS]
        return [line for finding in found for line in finding.lines]

    agreeing = audit_lines()
    assert [line for line in agreeing if not line.agrees] == []
    values = {line.name: line.computed for line in agreeing}
    assert values["first price"] == 90 * USD
    assert values["repaid by the sale"] == 10 * 72 * USD
    assert values["deferred"] == loans.owedUsd6(marketplace.lender) > 0
    assert values["held"] == values["deferred"]
    assert 0 < values["paid out"] < (8_000 - 7_500) * USD

    # If the lowering's event is hidden, the audit expects the first price and disagrees.
    lowered = contract_abi("ShareLoans").events["PriceLowered"].topic
    without_lowering = audit_lines(lambda log: [] if log.topics[0] == lowered else [log])
    assert [(line.name, line.computed) for line in without_lowering if not line.agrees] == [
        ("price", 90 * USD)
    ]
