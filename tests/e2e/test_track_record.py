"""Every headline figure is right in the second year: on pages, in REST, commands and the library.

The tests share one aged platform, whose time only moves forward.
"""

import csv
import json
import sys
from datetime import date
from decimal import Decimal
from subprocess import run

import httpx
import pytest
from pyxirr import xirr

import rackstream
from rackstream.domain.formatting import dollars, yearly
from tests.support.features.aged import (
    ALICE,
    ASK,
    BID,
    BOB,
    CAROL,
    DAN,
    DAY,
    EVE,
    FORECAST,
    MAKER,
    SUPPLY,
    SYMBOLS,
    USD,
    aged_platform,
    counted_reports,
)
from tests.support.features.aged_visitor import Visitor
from tests.support.website.pages import dollars_after

# The first test also builds the platform.
pytestmark = pytest.mark.timeout(1_800)


@pytest.fixture(scope="module")
def growing():
    with aged_platform(12) as aged:
        yield aged


@pytest.fixture(scope="module")
def visitor(growing):
    with httpx.Client(base_url=growing.platform.start_pages(), timeout=120) as http:
        yield Visitor(growing.platform, http)


@pytest.fixture(scope="module")
def aged(growing):
    """The platform in the middle of its 15th month."""
    growing.live_until(14)
    growing.pass_days(14)
    growing.quote(hours=24)
    return growing


def check_yields(aged, visitor):
    listed = {cluster.symbol: cluster for cluster in aged.platform.clusters()}
    for symbol, cluster in listed.items():
        # INV earns what DAY earns, but its last invoice can be a month old, when rents were higher.
        twin, tolerance = ("DAY", 0.03) if symbol == "INV" else (symbol, 0.001)
        per_day = sum(day.holders_usd6 for day in aged.days[twin][-30:]) / 30
        bps = per_day * 365 * 10_000 / (SUPPLY[symbol] * ASK * USD)
        assert cluster.income_per_day_usd6 == pytest.approx(per_day, rel=tolerance)
        assert cluster.recent_yield_bps == pytest.approx(bps, rel=tolerance)
        assert "unpaid-hours" not in [notice.kind for notice in cluster.notices]

        visitor.rest(f"/clusters/{symbol}/payers")
        rest = visitor.rest(f"/clusters/{symbol}/yield")
        assert int(rest["recentYieldBps"]) == cluster.recent_yield_bps
        assert int(rest["incomePerDayUsd6"]) == cluster.income_per_day_usd6
        shown = f"Annual yield {yearly(cluster.recent_yield_bps)}"
        page = visitor.page(f"/cluster/{cluster.id}", shown)
        assert f"Expected per day {dollars(cluster.income_per_day_usd6)}" in page
        assert "Unpaid" not in page
    table = visitor.command("cluster view INV")
    assert f"annual yield {listed['INV'].recent_yield_bps / 100:.2f}%" in table
    assert table.count("Income not checked") == 1
    visitor.page("/cluster/3", "30 billion tokens reported in 30 days to")


def test_yield__no_invoice_or_two_in_30_days__is_that_of_daily_payment(growing, visitor):
    """INV and DAY earn the same rent. INV is paid by monthly invoice, and DAY every day."""
    growing.finish_month()
    growing.quote(hours=1)
    check_yields(growing, visitor)

    growing.invoice()
    growing.live_until(14)
    growing.quote(hours=1)
    check_yields(growing, visitor)


def test_yield__between_invoices__is_that_of_daily_payment(aged, visitor):
    """INV and DAY earn the same rent. INV is paid by monthly invoice, and DAY every day."""
    check_yields(aged, visitor)


@pytest.mark.parametrize("symbol", SYMBOLS)
def test_history__each_month__equals_the_ledger(aged, visitor, symbol):
    """The clusters are 99% up and 70% busy, and rents fall 22% a year. Only FIN had an outage."""
    history = aged.platform.history(symbol)
    months = aged.hours_by_month(symbol)

    assert [row.start for row in history.rows] == list(months)
    for row in history.rows:
        hours = months[row.start]
        rents = [hour.rent_usd6 for hour in hours if hour.is_up]
        assert row.income_usd6 == aged.income[symbol][row.start]
        assert row.holders_usd6 == aged.holders[symbol][row.start]
        assert row.per_share_usd6 == row.holders_usd6 // SUPPLY[symbol]
        assert (
            row.costs_usd6 + row.lenders_usd6 + row.reserve_usd6 + row.holders_usd6
            == row.income_usd6
        )
        # The first month also has the hours of the set-up.
        assert row.availability_bps == pytest.approx(9_900 * len(rents) / len(hours), abs=2)
        assert row.utilisation_bps == pytest.approx(7_000 * len(rents) / len(hours), abs=25)
        # The ledger's debt is from the month's last payment, up to a day's interest earlier.
        assert row.debt_usd6 == pytest.approx(aged.debt[symbol][row.start], rel=0.1 / 365)
        # INV is paid by monthly invoice, so its last month has no rent yet.
        if symbol == "INV" and row is history.rows[-1]:
            assert row.rent_usd6 is None
        else:
            assert row.rent_usd6 == pytest.approx(sum(rents) / len(rents), rel=0.01)
    assert history.rent_trend_bps == pytest.approx(-2_200, abs=10)
    assert len(history.outages) == (symbol == "FIN")
    printed = json.loads(visitor.command(f"cluster history {symbol} --json"))
    assert visitor.rest(f"/clusters/{symbol}/history") == printed


def test_cluster__outage_and_missed_forecast__are_named_everywhere(aged, visitor):
    """FIN is 70% busy against a forecast of 75%, and its rent falls 22% a year. It was down for 20
    days in August."""
    forecast = aged.platform.cluster("FIN").forecast
    days = aged.days["FIN"]
    rent = sum(day.rent_usd6 for day in days[-30:]) / 30
    gap = round(100 - 100 * rent * 0.7 / (FORECAST["rent"] * FORECAST["utilisation"] * USD))

    assert forecast.rent_usd6 == pytest.approx(rent, abs=100)
    assert forecast.per_share_usd6 == aged.holders["FIN"].total() // SUPPLY["FIN"]
    # The first month had the forecast's rent, and sold 70 % of the hours instead of 75 %.
    unsold = 24 * 8 * 0.05 * FORECAST["rent"] * USD
    planned = (days[20].holders_usd6 + 0.9 * unsold) * len(days) / SUPPLY["FIN"]
    assert forecast.forecast_per_share_usd6 == pytest.approx(planned, rel=0.01)
    for text in visitor.page("/cluster/1", "Outage"), visitor.command("cluster history FIN"):
        assert f"Average revenue is {gap}% below the issuer’s forecast." in text
        assert f"Outage of 20 days: 6 Aug {aged.year} to 26 Aug {aged.year}." in text
        assert "falling 22% a year, faster than the lowest estimate" in text
    assert f"Feb {aged.year}" in visitor.page("/cluster/1?span=all", "Figures by month")
    assert f"Feb {aged.year}" not in visitor.page("/cluster/1?span=1y", "Figures by month")
    visitor.page("/cluster/1?span=30d", "Figures by day")


def test_outlook__all_income_invoiced__says_so_in_words(aged, visitor):
    table = visitor.command("cluster outlook INV")

    assert "All income is invoiced" in table
    assert "falling 22% a year" in table
    assert "−100" not in table


@pytest.mark.parametrize("who", [ALICE, BOB])
def test_portfolio__gain_and_annual_return__equal_the_ledger(aged, visitor, who):
    portfolio = aged.platform.portfolio(who)
    # Every purchase cost more than the shares' present book value.
    value = sum(aged.book_usd6(symbol) * aged.shares[symbol][who] for symbol in SYMBOLS)
    value += aged.uninvoiced_usd6() * aged.shares["INV"][who]
    unstreamed = sum(aged.unstreamed_usd6(symbol) * aged.shares[symbol][who] for symbol in SYMBOLS)
    flows = [flow for flow in (*aged.flows[who], (aged.now(), value)) if flow[1]]
    invested = -sum(min(usd6, 0) for _, usd6 in flows)
    gain = sum(usd6 for _, usd6 in flows)
    total = portfolio.total

    assert total.paid_usd6 == invested
    assert total.bid_usd6 == sum(shares[who] for shares in aged.shares.values()) * BID * USD
    # The ledger counts income at its distribution, before it has streamed.
    assert total.current_gain_usd6 == pytest.approx(gain, abs=invested / 1_000)
    assert total.paid_back_bps == pytest.approx(
        10_000 * (gain + invested - value - unstreamed) / invested, abs=10
    )
    assert portfolio.annual_return.irr_bps == pytest.approx(10_000 * xirr(flows), abs=20)
    path = f"/portfolio/{aged.address(who)}"
    rest = visitor.rest(f"{path}/positions")
    rate = yearly(rest["annualReturn"]["irrBps"])
    assert rest["annualReturn"]["irrBps"] == portfolio.annual_return.irr_bps
    assert f"Annual return: {rate} since" in visitor.command(f"portfolio view {who}")
    page = visitor.page(path, f"Annual return {rate}")
    assert f"1 Jan {aged.year} Now" in page
    for shown in dollars_after("Gain +", page), int(rest["total"]["currentGainUsd6"]):
        assert shown == pytest.approx(total.current_gain_usd6, abs=USD)
    assert "Cluster 2" not in page


def test_portfolio__income_by_month_and_year__equals_the_statement(aged, visitor):
    statement = aged.platform.statement(ALICE, aged.year)
    august = sum(row["earned_usd"] for row in statement.months if row["month"].endswith("-08"))
    visitor.rest("/clusters/1/holders")  # Waits until the server has the newest block.

    page = visitor.page(f"/portfolio/{aged.address(ALICE)}", "What your shares earned, by month")

    assert f"Earned in {aged.year} {dollars(statement.earned.usd6)}" in page
    assert f"Aug {aged.year} {dollars(int(august * USD))}" in page
    assert dollars(statement.earned.usd6) in str(statement)


@pytest.mark.parametrize("who", [ALICE, CAROL, DAN])
def test_statement__consecutive_periods__reconcile_with_each_other_and_the_chain(aged, who):
    platform = aged.platform
    split = date(aged.year, 4, 6)
    statements = [
        platform.statement(who, first_day=date(aged.year, 1, 1), last_day=split - DAY),
        platform.statement(who, first_day=split, last_day=f"{aged.year}-12-31"),
        platform.statement(who, year=aged.year + 1),
    ]

    for rows in zip(*(statement.balances for statement in statements), strict=True):
        symbol = rows[0]["share"]
        shares = unclaimed = 0
        for statement, row in zip(statements, rows, strict=True):
            assert row["opening_shares"] == shares
            assert row["opening_unclaimed_usd"] == unclaimed
            claims = [paid for paid in statement.paid.rows if paid["kind"] == "income"]
            shares += column_sum([*statement.trades.rows, *statement.transfers], symbol, "shares")
            unclaimed += column_sum(statement.earned.rows, symbol, "usd")
            unclaimed -= column_sum(claims, symbol, "usd")
            assert row["closing_shares"] == shares
            assert row["closing_unclaimed_usd"] == unclaimed
        claimable = platform.contract("ClusterShare", symbol).functions.claimableUsd6
        assert shares == aged.shares[symbol][who]
        assert unclaimed * USD == claimable(aged.address(who)).call()


def test_statement__each_month_of_each_cluster__equals_the_clusters_history(aged):
    rows = aged.platform.statement(ALICE, aged.year).clusters

    assert any(row["lenders_usd"] for row in rows)
    for symbol in {row["share"] for row in rows}:
        history = {f"{month.start:%Y-%m}": month for month in aged.platform.history(symbol).rows}
        for row in (row for row in rows if row["share"] == symbol):
            month = history[row["month"]]
            assert row["uptime_bps"] == month.availability_bps
            assert row["utilisation_bps"] == month.utilisation_bps
            assert row["revenue_usd"] * USD == month.income_usd6
            for part in ("costs", "lenders", "reserve", "holders"):
                assert row[f"{part}_usd"] * USD == getattr(month, f"{part}_usd6")


def column_sum(rows, symbol, column):
    return sum(row[column] for row in rows if row["share"] == symbol)


def test_statement_command__a_finished_period__names_its_days(aged, visitor, tmp_path):
    """Carol gave Dan 200 shares within the period."""
    first = f"{aged.year}-07-01"
    last = f"{aged.year + 1}-01-31"
    options = ["--account", DAN, "--from", first, "--to", last, "--out", tmp_path / "dan.csv"]

    done = run(
        [sys.executable, "-m", "rackstream", "statement", *options, *visitor.place],
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.stdout.startswith(f"{first} to {last}: $"), done.stderr
    (gift,) = csv.DictReader((tmp_path / "dan-transfers.csv").read_text().splitlines())
    assert gift["kind"] == "transfer in"
    assert Decimal(gift["shares"]) == 200
    assert gift["counterparty"] == aged.address(CAROL)


@pytest.mark.parametrize(("line", "days"), [("cluster view 2", 110), ("cluster uptime 2", 4)])
def test_command__old_cluster__reads_only_recent_reports(aged, visitor, line, days):
    with counted_reports() as reports:
        visitor.command(line)

    assert 0 < len(reports) <= 24 * days


def test_uptime__many_days__lists_all_hours_and_prints_days(aged):
    uptime = aged.platform.uptime("DAY", days=60)

    assert len(uptime.hours) == 60 * 24
    assert len(str(uptime).splitlines()) < 90


def test_quarter__by_library_and_by_rest__has_the_utilisation_of_its_hours(aged):
    uptime = aged.platform.uptime("DAY", days=92)
    period = {"from": uptime.hours[-1].epoch, "to": uptime.hours[0].epoch + 1}
    url = f"{aged.platform.urls['reporter']}/v1/clusters/DAY/metrics"
    series = httpx.get(url, params=period, timeout=120).raise_for_status().json()

    busy = sum(hour.busy_gpu_seconds for hour in uptime.hours)
    bps = busy * 10_000 // sum(hour.contracted_gpu_seconds for hour in uptime.hours)
    assert len(series["points"]) == 92
    assert series["total"]["utilisationBps"] == uptime.utilisation_bps == bps
    assert f"{bps / 100:.2f}%" in str(uptime)


def test_uptime__start_and_end__has_the_hours_between_them_and_their_total(aged):
    hours = aged.platform.uptime("DAY", days=30).hours
    period = hours[24:-24]

    uptime = aged.platform.uptime("DAY", start=period[-1].start, end=hours[23].start)

    assert uptime.hours == period
    busy = sum(hour.busy_gpu_seconds for hour in period)
    bps = busy * 10_000 // sum(hour.contracted_gpu_seconds for hour in period)
    assert uptime.utilisation_bps == bps
    assert "day (UTC)" in str(uptime)
    assert f"{bps / 100:.2f}%" in str(uptime).partition("total")[2]


def test_portfolio__only_a_gift__has_no_gain(aged, visitor):
    portfolio = aged.platform.portfolio(DAN)

    assert portfolio.total.current_gain_usd6 is None
    assert portfolio.annual_return.irr_bps is None
    visitor.page(f"/portfolio/{aged.address(DAN)}", "Gain – cost unknown")


@pytest.mark.parametrize("has_bids", [True, False])
def test_gain__claim_transfer_or_purchase__does_not_rise(aged, has_bids):
    platform = aged.platform
    if not has_bids:
        aged.pass_days(2)

    def gain(who):
        return platform.portfolio(who).total.current_gain_usd6

    # A purchase lowers the gain by what was paid above book value.
    before = gain(EVE)
    aged.trade(EVE, "FIN", 100, ASK)
    premium = 100 * max(ASK * USD - aged.book_usd6("FIN") - aged.unstreamed_usd6("FIN"), 0)
    assert gain(EVE) == pytest.approx(before - premium, abs=USD)

    before = [gain(ALICE), gain(EVE)]
    platform.as_account(ALICE).claim().send()
    # Both cases share a chain. Different amounts keep the second gift from being a repeat.
    aged.give(ALICE, "FIN", EVE, 120 + has_bids)
    assert [gain(ALICE), gain(EVE)] == pytest.approx(before, abs=USD)


def test_transfer__as_many_shares_as_an_earlier_sale__is_no_repetition(aged):
    maker = aged.platform.as_account(MAKER)
    assert maker.transfer("DAY", BOB, 100).send().transactions

    with pytest.raises(rackstream.RackstreamError, match=f"on {aged.now():%Y-%m-%d}"):
        maker.transfer("DAY", BOB, 100)
    with pytest.raises(rackstream.RackstreamError, match="the share contract itself"):
        maker.transfer("DAY", aged.platform.contract("ClusterShare", "DAY").address, 1)


def test_portfolio__retired_cluster__is_worth_its_reserve_until_that_is_paid(aged, visitor):
    """DAY is the second of Alice's three positions. Her part of its reserve is over $300."""
    platform = aged.platform
    visitor.command("cluster retire DAY --account TEST::0 --yes")
    _, before, _ = platform.portfolio(ALICE).positions

    platform.advance(hours=2)
    platform.distribute("DAY").send()
    platform.advance(days=2)

    _, after, _ = platform.portfolio(ALICE).positions
    assert before.book_usd6 > 300 * USD
    assert after.book_usd6 == 0
    assert before.current_gain_usd6 == pytest.approx(after.current_gain_usd6, abs=USD)
    assert sum(row.reserve_usd6 for row in platform.history("DAY").rows) == 0
