"""A loan against shares is worth no more than its collateral."""

import re

import pytest

from rackstream.finance.loans.reader.cache import LoanCache
from rackstream.invest.share_loans.reader.share_value import ShareValueReader
from rackstream.invest.trades.holder_income import read_holder_income
from rackstream.own.income.reader import newest_block
from rackstream.own.income.sources import PayerReader
from tests.support.contracts.revenue import REF
from tests.support.contracts.scenario import USD
from tests.support.features.owners import days_later, financed_cluster  # noqa: F401
from tests.support.website.pages import dollars_after

pytestmark = pytest.mark.usefixtures("financed_cluster")

WARNING = "Limit above a share’s value"


@pytest.fixture
def lender(recorded_scenario, customer):
    recorded_scenario.give_usd(customer, 100_000 * USD)
    return customer


def offer(limit):
    return f"share-loan offer 1 --dollars 100000 --limit {limit} --rate-bps 1000 --notice-days 7"


def test_offer__limit_above_the_cover__warns(terminal, lender):
    sound = terminal.run(f"{offer(1)} --dry-run", lender).stderr
    cover_usd6 = dollars_after("Cover per share:", sound)

    risky = terminal.run(f"{offer(cover_usd6 // USD + 1)} --dry-run", lender).stderr

    assert WARNING not in sound
    assert WARNING in risky


async def _read_income(platform):
    reading = await newest_block(platform)
    payers = await PayerReader(platform).read(reading, 1)
    return await read_holder_income(reading, await reading.cluster(1), payers, LoanCache(platform))


def test_cover__income_of_a_year_exceeds_book_value__is_that_income(
    record, recorded_scenario, keeper
):
    system = recorded_scenario.system
    recorded_scenario.give_usd(keeper, 60_000 * USD)
    system.stablecoin.approve(system.waterfall, 60_000 * USD, sender=keeper)
    for _ in range(3):
        days_later(1)
        system.waterfall.receiveIncome(1, 20_000 * USD, 0, REF, sender=keeper)
        system.waterfall.distribute(1, sender=keeper)

    async def read_value(platform):
        return await ShareValueReader(platform).read(1, await platform.client.block())

    value = record.read(read_value)

    # The cluster's three days count as thirty. It has 1,500 shares.
    year_usd6 = record.read(_read_income).lasting_usd6 * 365 // 30
    assert value.cover_usd6 == year_usd6 // 1_500 > value.book_usd6


def test_portfolio__cluster_defaults__counts_the_loan_at_its_cover(
    terminal, lender, holder, kyc_provider
):
    """The holder borrows against all its shares, at almost their value."""
    cover_usd6 = dollars_after(
        "Cover per share:", terminal.run(f"{offer(1)} --dry-run", lender).stderr
    )
    limit = cover_usd6 // USD - 1
    posted = re.search(r"Offer (\w+) is posted", terminal.ok(offer(limit), lender))[1]
    terminal.ok(f"share-loan admit 1 --borrower {holder}", kyc_provider)
    terminal.ok(
        f"share-loan borrow {posted} --dollars {min(1_000 * limit, 100_000)} --shares 1000", holder
    )
    days_later(70)  # The cluster's unpaid loan is now in default.

    loan = terminal.json(f"share-loan view 1 --borrower {holder}")
    lent = terminal.json(f"portfolio view {lender}")
    borrowed = terminal.json(f"portfolio view {holder}")

    assert int(loan["coverUsd6"]) < int(loan["debtUsd6"])
    assert int(lent["total"]["currentValueUsd6"]) == int(loan["coverUsd6"])
    assert int(lent["total"]["bookUsd6"]) == pytest.approx(int(loan["debtUsd6"]), abs=USD)
    assert int(borrowed["total"]["currentValueUsd6"]) == pytest.approx(0, abs=USD)
    (notice,) = (notice for notice in lent["notices"] if notice["kind"] == "uncovered-loan")
    terminal.ok(notice["command"].removeprefix("rackstream "), lender)
