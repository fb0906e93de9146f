"""Portfolio, returns, statement and pages agree in `examples/one_year_later.py`.

The tests follow its story in order, from Dune's default to its sale at a loss.
"""

import re
from datetime import UTC, datetime

import httpx
import pytest

import rackstream
from examples.one_year_later import DEALER, HOLDER, LENDER, live_a_year
from rackstream.domain.formatting import CENT, dollars
from rackstream.sell.sales.messages import rough_count
from tests.support.features.aged_visitor import Visitor
from tests.support.website.pages import dollars_after, tips_of

pytestmark = pytest.mark.timeout(1_800)

USD = 10**6
DUNE = 4


@pytest.fixture(scope="module")
def platform():
    with rackstream.local(quiet=True, long_run=True) as platform:
        yield platform


@pytest.fixture(scope="module")
def story(platform):
    chapters = live_a_year(platform)
    next(line for line in chapters if "in default" in line)
    return chapters


@pytest.fixture(scope="module")
def visitor(platform, story):
    with httpx.Client(base_url=platform.start_pages(), timeout=120) as http:
        yield Visitor(platform, http)


def in_dune(platform, who):
    """An account's position, which must agree with its row of `returns`."""
    (position,) = (row for row in platform.portfolio(who).positions if row.cluster_id == DUNE)
    (row,) = platform.returns(DUNE, owner=who).rows
    assert row.received_usd6 == position.income_usd6 + position.returned_usd6
    assert row.is_in_default == position.is_in_default
    assert row.lost_usd6 == position.lost_usd6
    return position, row


def principal_of(platform):
    """The unpaid principal, as the contract has it."""
    (loan,) = platform.loan(DUNE).loans
    abi = platform.contract("Facility", address=loan.loan).abi
    facility = platform.web3.eth.contract(loan.loan, abi=abi, decode_tuples=True)
    return facility.functions.loan().call().principalUsd6


def statement_of(platform, who):
    year = datetime.now(UTC).year
    return platform.statement(who, first_day=f"{year - 1}-01-01", last_day=f"{year + 2}-12-31")


def paid_by_dune(platform, kind):
    rows = statement_of(platform, LENDER).paid.rows
    return sum(row["usd"] for row in rows if (row["cluster"], row["kind"]) == (DUNE, kind)) * USD


def portfolio_page(platform, visitor, who, part):
    visitor.rest("/clusters/1/holders")
    return visitor.page(f"/portfolio/{platform.as_account(who).address}", part)


def amount_before(label, text):
    return dollars_after("", re.search(rf"(\$[\d,.]+) {label}", text)[1])


def test_default__months_without_a_payment__lowers_the_value_and_asks_no_investor_to_pay(
    platform, visitor
):
    """The lender lent Dune $150,000."""
    platform.claim(LENDER).send()
    lent, row = in_dune(platform, LENDER)

    assert lent.is_in_default
    assert lent.returned_usd6 == pytest.approx(150_000 * USD - principal_of(platform), abs=2)
    assert lent.income_usd6 == paid_by_dune(platform, "loan interest")
    # The floor is three quarters of $240,000, after 300 of the hardware's 730 days.
    assert row.value_usd6 == pytest.approx(180_000 * USD * 430 / 730, rel=0.002)
    assert in_dune(platform, HOLDER)[1].value_usd6 == 0
    for who, action in (HOLDER, "See the loans"), (LENDER, "Force a sale"):
        page = portfolio_page(platform, visitor, who, action)
        assert "At risk: Dune (in default)" in page
        assert "Pay $" not in page
    visitor.page("/cluster/4/loans", "Pay the shortfall")
    visitor.page("/", "$0.00 per share, if sold at the auction’s floor")
    visitor.page("/cluster/4", "In default since")


@pytest.mark.parametrize("who", [HOLDER, LENDER])
def test_performance__ten_months_with_a_default__chart_runs_from_zero_to_the_gain(
    platform, visitor, who
):
    portfolio_page(platform, visitor, who, "Value plus payouts")
    html = visitor.html(f"/portfolio/{platform.as_account(who).address}")

    gains = [
        dollars_after("Gain: ", tip) if "Gain" in tip else -dollars_after("Loss: ", tip)
        for tip in tips_of(html)[0]
    ]

    total = platform.portfolio(who).total
    assert gains[0] == pytest.approx(0, abs=total.paid_usd6 // 500)
    assert gains[-1] == pytest.approx(total.current_gain_usd6, abs=5 * USD)
    # The last past day is replayed from events, and the present is read from the contracts.
    assert gains[-2] == pytest.approx(gains[-1], abs=total.paid_usd6 // 100)


def test_outlook__prepaid_cluster__is_not_called_self_reported(visitor):
    """Cluster 2 is prepaid for two years. Cluster 3 is paid by monthly invoice."""
    page = visitor.page("/cluster/2", "Prepaid by an unverified payer")
    assert "Income is self-reported" not in page
    visitor.page("/cluster/3", "Income is self-reported")


def test_gain__defaulted_loan_is_sent_away__keeps_its_loss(platform, story):
    (loan,) = platform.loan(DUNE).loans
    erc20 = platform.web3.eth.contract(loan.loan, abi=platform.contract("Stablecoin").abi)
    lender, dealer = (platform.as_account(who).address for who in (LENDER, DEALER))
    position, row = in_dune(platform, LENDER)

    for sender, receiver in (lender, dealer), (dealer, lender):
        erc20.functions.transfer(receiver, 50_000 * USD).transact({"from": sender})
        moved, moved_row = in_dune(platform, LENDER)
        assert moved.current_gain_usd6 == pytest.approx(position.current_gain_usd6, abs=USD)
        assert moved_row.irr_bps == pytest.approx(row.irr_bps, abs=1)


def test_return__extreme_bids_transfers_and_a_gift__is_unchanged(platform, story):
    """The holder has 100 shares each of AUR and BOR."""
    holder = platform.as_account(HOLDER)
    dealer = platform.as_account(DEALER)
    platform.fund(DEALER, 200_000)
    before = holder.portfolio()

    for order in (
        lambda: dealer.buy("AUR", 1_000, price=8),
        lambda: dealer.buy("BOR", 100, price=1_000),
        lambda: holder.transfer("AUR", DEALER, 10),
        lambda: dealer.transfer("AUR", HOLDER, 10),
        lambda: dealer.transfer("CIR", HOLDER, 0.2),
    ):
        order().send()
        after = holder.portfolio()
        gain_usd6 = after.total.current_gain_usd6
        assert gain_usd6 == pytest.approx(before.total.current_gain_usd6, abs=USD)
        assert after.annual_return.irr_bps == pytest.approx(before.annual_return.irr_bps, abs=1)
    assert after.total.bid_usd6 == (100 * 8 + 100 * 1_000) * USD


def test_income__shares_are_collateral__equals_the_statement(platform, visitor):
    """The holder bought 320 shares of four clusters, at $100 each."""
    before = platform.portfolio(HOLDER)
    platform.fund(DEALER, 4_000)
    terms = "--dollars 4000 --limit 50 --rate-bps 1000 --notice-days 30"
    visitor.command(f"share-loan offer AUR {terms} --account {DEALER} --yes")
    visitor.command(f"share-loan admit AUR --borrower {HOLDER} --yes")
    platform.as_account(HOLDER).borrow(platform.share_loans("AUR").offers[0], 4_000).send()

    after = platform.portfolio(HOLDER)
    assert after.total.paid_back_bps == pytest.approx(before.total.paid_back_bps, abs=1)
    per_day_usd6 = after.valuation.income_per_day_usd6
    assert per_day_usd6 == pytest.approx(before.valuation.income_per_day_usd6, rel=0.01)
    platform.simulate(["AUR", "BOR", "CIR", "DUN"], 1, rent=0)
    # That day may have crossed New Year.
    rows = statement_of(platform, HOLDER).earned.rows
    day = max(row["day"] for row in rows if row["source"] == "collateral")
    statement = platform.statement(HOLDER, year=int(day[:4]))
    year = f"Earned in {statement.year} {dollars(statement.earned.usd6)}"
    assert "Invested $32,000.00" in portfolio_page(platform, visitor, HOLDER, year)


def test_sale__below_the_debt__shows_the_same_losses_everywhere(platform, story, visitor):
    """The rest of the story sells Dune for $110,000. The lender had lent it $150,000, and the
    holder had paid $2,000 for shares."""
    list(story)
    (loan,) = platform.loan(DUNE).loans
    coin = platform.contract("Stablecoin")
    route = {"from": loan.loan, "to": platform.as_account(LENDER).address}
    received = sum(log.args.value for log in coin.events.Transfer.get_logs(route, from_block=1))
    lent, _ = in_dune(platform, LENDER)

    assert lent.lost_usd6 == principal_of(platform) == statement_of(platform, LENDER).losses.usd6
    assert lent.income_usd6 == paid_by_dune(platform, "loan interest")
    assert lent.returned_usd6 == paid_by_dune(platform, "loan principal")
    assert lent.current_gain_usd6 == pytest.approx(received - 150_000 * USD, abs=USD)
    held, _ = in_dune(platform, HOLDER)
    assert held.lost_usd6 == 2_000 * USD == statement_of(platform, HOLDER).losses.usd6
    portfolio_page(platform, visitor, HOLDER, "$2,000 capital lost on Dune")
    unpaid = round(lent.lost_usd6 / USD)
    lost = 150_000 - round(received / USD)
    explanation = f"${unpaid:,} unpaid − ${unpaid - lost:,} interest = ${lost:,} lost"
    page = portfolio_page(platform, visitor, LENDER, explanation)
    assert amount_before("capital lost on Dune", page) == pytest.approx(lent.lost_usd6, abs=USD)
    page = visitor.page("/cluster/4", f"Unpaid principal ${unpaid:,}")
    assert re.search(r"Late Default \d+ \w+ \d{4} Auction", page)
    for path in "/", "/cluster/4", "/cluster/4/loans":
        page = visitor.page(path, f"Lenders lost ${lost:,}")
        assert explanation in page
        assert "if repaid" not in page
        assert "after a loan default" in page


def test_record__a_year_of_inference__agrees_with_sales_and_history(platform, story, visitor):
    months = platform.history("AUR").rows
    tokens = sum(
        row["input_tokens"] + row["output_tokens"] for row in platform.sales("AUR", days=366).rows
    )

    page = visitor.page("/cluster/1", f"Tokens, self-reported {rough_count(tokens)}")

    for label, field in ("Received", "income_usd6"), ("Holders", "holders_usd6"):
        usd6 = sum(month[field] for month in months)
        assert dollars_after(label, page[page.index("Tokens, ") :]) == pytest.approx(usd6, abs=USD)
    assert "Tokens, self-reported" not in visitor.page("/cluster/2", "Prepaid rent")


def on_terminal(portfolio, cluster):
    """Read the figures from what `portfolio view --details` and `cluster view --details` print."""
    return {
        "invested": dollars_after("− invested", portfolio),
        "gain": dollars_after("= gain", portfolio),
        "earned": amount_before("earned", portfolio),
        "still to stream": amount_before("still to stream", portfolio),
        "paid to holders": amount_before("paid to holders", cluster),
        "expected per day": dollars_after("expected per day", cluster[cluster.index("Specif") :]),
    }


def by_rest(visitor, holder):
    total = visitor.rest(f"/portfolio/{holder}/positions")["total"]
    return {
        "invested": int(total["investedUsd6"]),
        "gain": int(total["currentGainUsd6"]),
        "earned": int(total["incomeUsd6"]),
        "still to stream": int(visitor.rest(f"/portfolio/{holder}")["streaming"]["toComeUsd6"]),
        "paid to holders": int(visitor.rest("/clusters/3")["streamedUsd6"]),
        "expected per day": int(visitor.rest("/clusters/3/yield")["incomePerDayUsd6"]),
    }


def test_figures__after_a_year__have_one_value_in_every_interface(platform, story, visitor):
    """Cirrus's last invoice is still streaming, and the holder has lost its money in Dune. The
    holder has had 100 shares of Borealis since their issue at $100. Income streams on while the
    interfaces are read, and some of them round to dollars."""
    list(story)
    holder = platform.as_account(HOLDER).address
    rest = by_rest(visitor, holder)
    console = visitor.console(
        f"portfolio({HOLDER!r}, details=True)", "cluster(3, details=True)", "loan(1)"
    )
    positions = visitor.rest(f"/portfolio/{holder}/positions")
    portfolio = portfolio_page(platform, visitor, HOLDER, "Expected per day")
    cluster = visitor.page("/cluster/3", "Expected per day")
    page = {
        "invested": dollars_after("Invested", portfolio),
        "gain": dollars_after("Gain +", portfolio),
        "earned": amount_before("earned", portfolio),
        "still to stream": amount_before("still to stream", portfolio),
        "paid to holders": dollars_after("Paid to holders", cluster),
        "expected per day": dollars_after("Expected per day", cluster),
    }
    command = on_terminal(
        visitor.command(f"portfolio view {holder} --details"),
        visitor.command("cluster view 3 --details"),
    )

    income_tab = portfolio[portfolio.index("What your holdings earn") :]
    earned = dollars_after("All", income_tab), statement_of(platform, HOLDER).earned.usd6
    later = by_rest(visitor, holder)

    assert rest["still to stream"] > 100 * USD
    for shown in page, command, on_terminal(console, console), *({"earned": e} for e in earned):
        for name, usd6 in shown.items():
            low, high = sorted((rest[name], later[name]))
            assert low - USD <= usd6 <= high + USD, name

    (borealis,) = (row for row in positions["positions"] if row["clusterId"] == 2)
    home = visitor.page("/", "Paid so far:")
    on_card = dollars_after("Paid so far:", home[home.index("Borealis") :])
    in_record = dollars_after("at $100.00 paid", visitor.page("/cluster/2", "$1,000 of shares"))
    assert [on_card, in_record] == pytest.approx(
        2 * [int(borealis["incomeUsd6"]) / 10], abs=CENT * 5
    )

    ltv_bps = visitor.rest("/clusters/1/loans")["loanToValueBps"]
    for text in visitor.page("/cluster/1/loans", "(LTV)"), visitor.command("loan view 1"), console:
        percent = re.search(r"LTV.*? ([\d.]+) ?%", text)[1]
        assert 100 * float(percent) == pytest.approx(ltv_bps, abs=1.5)
