"""A month's rent goes with the shares. Their value counts it, and a seller is told."""

import re

import pytest

from rackstream.domain.revenue.balance_sheet import AccruedIncome, BalanceSheet
from rackstream.invest.history.books import BooksReader
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.outlooks.reader import OutlookReader
from rackstream.invest.share_loans.reader.share_value import ShareValueReader
from rackstream.invest.trades.accrued_terms import left_out_down
from rackstream.invest.trades.book_value import read_balance_sheet
from rackstream.own.income.reader import newest_block
from rackstream.own.income.sources import PayerReader
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.owners import days_later, deployment, get  # noqa: F401
from tests.support.website.pages import dollars_after

# ruff: noqa: F811


@pytest.mark.parametrize(
    ("income", "price", "dollars"),
    [(2, 102, 0), (2, 101.8, 0), (2, 101, 10), (2, 100, 20), (2, 0, 20), (0.4, 0, 0)],
)
def test_left_out__ten_shares_with_100_dollars_of_hardware__is_the_material_income_not_paid_for(
    income, price, dollars
):
    accrued = AccruedIncome(unstreamed_usd6=round(income * USD))
    sheet = BalanceSheet(hardware_usd6=100 * USD, accrued=accrued, supply=SHARE)

    assert left_out_down(sheet, 10 * SHARE, round(price * USD)) == dollars * USD


@pytest.fixture(scope="module")
def cluster(recorded_scenario, holder, other_holder, customer):
    """`holder` has all 1,000 shares."""
    recorded_scenario.attest(holder, other_holder)
    recorded_scenario.live_cluster([holder], [1_000 * SHARE])
    recorded_scenario.give_usd(customer, 60_000 * USD)
    recorded_scenario.give_usd(other_holder, 1_000 * USD)


@pytest.fixture
def pay_month(cluster, terminal, customer):
    return lambda: terminal.ok("income pay 1 --dollars 11000", customer)


@pytest.fixture
def second_payday(pay_month):
    days_later(30)
    pay_month()
    days_later(30)


def review_of_sale(terminal, holder, price):
    return terminal.run(f"trade sell 1 --shares 100 --price {price} --dry-run", holder).stderr


def test_sell__invoice_is_written_down__names_the_overdue_rent(
    second_payday, pay_month, terminal, holder
):
    """At $11,000 a month, 100 of 1,000 shares are owed about $3,300 for three months."""
    pay_month()
    days_later(90)

    review = review_of_sale(terminal, holder, 1)

    assert "Overdue rent goes with the shares" in review
    assert 2_500 * USD < dollars_after("these shares get about", review) < 3_400 * USD


def test_sell__before_the_first_invoice__says_that_the_income_is_not_known(
    cluster, terminal, holder
):
    days_later(20)

    review = review_of_sale(terminal, holder, 100)

    assert re.search(r"Book value per share: \$[\d.]+ \(income not known yet\)", review)
    assert "Income not known yet. Whatever customers still owe" in review


def test_book_value__the_invoice_is_paid__stays(second_payday, pay_month, terminal, holder):
    before = review_of_sale(terminal, holder, 100)
    pay_month()
    after = review_of_sale(terminal, holder, 100)

    assert "is a rough estimate of the rent since" in before
    assert "estimate" not in after
    for label in "Book value per share:", "hardware +":
        assert dollars_after(label, after) == pytest.approx(
            dollars_after(label, before), abs=50_000
        )


def test_sell__at_the_hardwares_value__first_names_the_income_that_it_leaves_out(
    second_payday, terminal, get, holder
):
    review = review_of_sale(terminal, holder, 100)
    income_usd6 = dollars_after("hardware +", review)
    value_usd6 = dollars_after("Book value per share:", review)
    sale = f"trade sell 1 --shares 100 --price {(value_usd6 - income_usd6) / USD}"

    first, *_ = terminal.json(f"{sale} --dry-run", holder)["terms"]
    terminal.ok(sale, holder)

    assert dollars_after("You give away", first) == pytest.approx(100 * income_usd6, abs=USD)
    notices = get(f"/v1/portfolio/{holder}/notices")[0].json()["notices"]
    (notice,) = (notice["text"] for notice in notices if notice["kind"] == "accrued-income")
    assert dollars_after("leaves out", notice) == pytest.approx(100 * income_usd6, abs=USD)
    assert "give away" not in review_of_sale(terminal, holder, value_usd6 / USD)


def test_transfer__a_gift__first_names_its_income(second_payday, terminal, holder, other_holder):
    income_usd6 = dollars_after("hardware +", review_of_sale(terminal, holder, 100))

    gift = f"share transfer 1 --to {other_holder} --shares 100 --dry-run"
    first, *_ = terminal.json(gift, holder)["terms"]

    assert dollars_after("You give away", first) == pytest.approx(100 * income_usd6, abs=USD)


def test_past_book_value__just_before_and_after_a_payday__is_what_was_shown_then(
    second_payday, pay_month, record
):
    async def present(platform):
        return await read_balance_sheet(NoticeReader(platform), await newest_block(platform), 1)

    async def past(platform):
        books = BooksReader(platform, NoticeReader(platform))
        times = [sheet.time for sheet in shown]
        return await books.balance_sheets(await newest_block(platform), 1, times)

    shown = [record.read(present)]
    pay_month()
    shown.append(record.read(present))
    days_later(3)
    shown.append(record.read(present))
    days_later(10)

    replayed = record.read(past)

    for sheet in shown:
        assert replayed[sheet.time].equity_usd6 == pytest.approx(sheet.equity_usd6, abs=100 * USD)


def test_outlook__the_invoice_is_paid__pays_the_holders_the_same(second_payday, pay_month, record):
    async def accrued_usd6(platform):
        reader = OutlookReader.of(platform, PayerReader(platform))
        return (await reader.read(await newest_block(platform), 1)).outlook.deal.accrued_usd6

    before_usd6 = record.read(accrued_usd6)
    pay_month()

    assert before_usd6 > 5_000 * USD
    assert record.read(accrued_usd6) == pytest.approx(before_usd6, abs=100 * USD)


def test_cover__rent_is_owed__leaves_the_estimate_out(second_payday, record):
    async def read(platform):
        return await ShareValueReader(platform).read(1, await platform.client.block())

    value = record.read(read)

    assert value.book_usd6 - value.cover_usd6 == pytest.approx(11_000 * USD // 1_000, rel=0.01)
