"""The audit of loans against shares."""

import asyncio

from rackstream.audit.checks.finding import Section
from rackstream.chain.abi import contract_abi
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
    loans = loans_of(marketplace)
    ada = marketplace.holder
    coin = marketplace.stablecoin
    lend_to_holder(marketplace)
    offer = post_loan_offer(marketplace, OFFER.replace("1100", "900"), marketplace.other_holder)
    marketplace.run(f"share_loan --borrow {offer} --dollars 8000", ada)
    loans.assign(1, ada, marketplace.lender, sender=marketplace.other_holder)
    loans.callLoan(1, ada, sender=marketplace.lender)
    pass_days(9)
    loans.lower(1, ada, sender=marketplace.newcomer)
    coin.blacklist(marketplace.lender, sender=marketplace.scenario.deployer)
    coin.approve(loans, FUNDS, sender=marketplace.other_holder)
    loans.buy(1, ada, 10 * SHARE, 72 * USD, sender=marketplace.other_holder)

    def lines(change=lambda log: [log]):
        system = marketplace.scenario.system
        deployment = marketplace.record.deployment
        result = asyncio.run(audited(system, deployment=deployment, change=change))
        found = [finding for finding in result.findings if finding.section is Section.SHARE_LOANS]
        return [line for section in found for line in section.lines]

    agreeing = lines()
    assert [line for line in agreeing if not line.agrees] == []
    values = {line.name: line.computed for line in agreeing}
    assert values["first price"] == 90 * USD
    assert values["repaid by the sale"] == 720 * USD
    assert values["deferred"] == loans.owedUsd6(marketplace.lender) > 0
    assert 0 < values["paid out"] < 500 * USD

    lowered = contract_abi("ShareLoans").events["PriceLowered"].topic
    without = lines(lambda log: [] if log.topics[0] == lowered else [log])
    assert [(section.name, section.computed) for section in without if not section.agrees] == [
        ("price", 90 * USD)
    ]
