"""A portfolio finds an account's subscriptions and loans from events."""

from rackstream.finance.offerings.contract import Offering, first_block
from rackstream.invest.portfolios.investor_book import InvestorBook


def test_of__subscriber_lender_and_buyer_of_the_loan__each_has_its_own(
    record, lent, holder, other_holder, keeper
):
    """`holder` has subscribed to cluster 1, and `other_holder` buys the lender's whole loan."""
    lent.scenario.attest(other_holder)
    lent.facility.transfer(other_holder, lent.facility.balanceOf(lent.lender), sender=lent.lender)

    async def read(platform):
        book = InvestorBook(platform.get(Offering), first_block(platform))
        newest = await platform.client.block()
        before = await book.of(other_holder.address, await platform.client.block(newest.number - 1))
        accounts = holder, lent.lender, other_holder, keeper
        return [before, *[await book.of(account.address, newest) for account in accounts]]

    buyer_before, subscriber, lender, buyer, stranger = record.read(read)

    assert subscriber.clusters == [1]
    assert subscriber.facilities == []
    assert lender.clusters == buyer.clusters == []
    assert lender.facilities == buyer.facilities == [(1, lent.facility.address)]
    for uninvolved in (buyer_before, stranger):
        assert uninvolved.clusters == uninvolved.facilities == []
