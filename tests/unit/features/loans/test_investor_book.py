"""A portfolio finds an account's subscriptions and loans from events."""

from __future__ import annotations

from rackstream.features.offerings.contract import Offering, first_block
from rackstream.features.portfolios.investor_book import InvestorBook


def test_of__subscriber_lender_and_buyer_of_the_loan__each_has_its_own(
    record, lent, holder, other_holder, keeper
):
    """Each result is (subscribed clusters, loans): for the buyer before its purchase, then for the
    subscriber, the lender, the buyer and a stranger."""
    lent.scenario.attest(other_holder)
    lent.facility.transfer(other_holder, lent.facility.balanceOf(lent.lender), sender=lent.lender)

    async def read(platform):
        book = InvestorBook(platform.get(Offering), first_block(platform))
        newest = await platform.client.block()
        before = await book.of(other_holder.address, await platform.client.block(newest.number - 1))
        accounts = holder, lent.lender, other_holder, keeper
        return [before, *[await book.of(account.address, newest) for account in accounts]]

    nothing = ([], [])
    loan = ([], [(1, lent.facility.address)])
    found = [(book.clusters, book.facilities) for book in record.read(read)]
    assert found == [nothing, ([1], []), loan, loan, nothing]
