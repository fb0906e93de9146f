"""The parts of the market page, the loan page and the reviews that need no chain."""

import re
from types import SimpleNamespace

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.domain.types import DAY_SECONDS
from rackstream.host.web.app import ROUTES
from rackstream.invest.share_loans.contract import RepaymentSource
from rackstream.invest.share_loans.loan_page import falls_below_at, history_lines, shares_kept
from rackstream.invest.trades.collateral import CollateralSale
from rackstream.invest.trades.contract import ShareOffer
from rackstream.invest.trades.order_book import OrderBook
from rackstream.invest.trades.reader import CoveredOffer

USD = SHARE = 10**6
ADA = "0x" + "a" * 40
BEN = "0x" + "b" * 40


def sell_offer(dollars: int, maker: str = BEN, covered: int = 100 * SHARE) -> CoveredOffer:
    terms = ShareOffer(
        maker=maker,
        taker=ZERO_ADDRESS,
        cluster_id=1,
        is_sale=True,
        shares=100 * SHARE,
        min_shares=0,
        price_usd6=dollars * USD,
        expires_at=0,
        salt=0,
    )
    return CoveredOffer(bytes([dollars]), terms, 100 * SHARE, covered)


def collateral(dollars: int, shares: int) -> CollateralSale:
    return CollateralSale(1, BEN, shares * SHARE, dollars * USD, is_auction=True)


def test_best__long_book__keeps_the_cheapest_funded_rows_and_my_own():
    offers = [sell_offer(1, covered=0), sell_offer(90), sell_offer(95), sell_offer(99, ADA)]

    book = OrderBook.of(offers, [collateral(60, shares=50)]).best(2, ADA)

    assert [row.price_usd6 // USD for row in book.asks] == [60, 90, 99]


def test_collateral_below__a_few_dollars_of_it__sets_no_price():
    book = OrderBook.of([], [collateral(10, shares=1), collateral(60, shares=50)])

    assert book.collateral_below(90 * USD).price_usd6 == 60 * USD
    assert book.collateral_below(50 * USD) is None


def called_loan() -> SimpleNamespace:
    """$24,000 on 400 shares. The auction starts on day 7 at $360, and its floor is $60."""
    stored = SimpleNamespace(
        notice_ends_at=7 * DAY_SECONDS,
        lower_from_at=8 * DAY_SECONDS,
        auction_usd6_per_share=360 * USD,
    )
    return SimpleNamespace(
        stored=stored,
        debt_usd6=24_000 * USD,
        uncollected_usd6=1_000 * USD,
        shares=400 * SHARE,
        floor_usd6=60 * USD,
    )


def test_falls_below_at__a_fifth_less_each_day__stops_at_the_floor():
    """360 × 0.8⁵ is 118, and 360 × 0.8⁶ is 94."""
    assert falls_below_at(called_loan(), 100 * USD) == (7 + 6) * DAY_SECONDS
    assert falls_below_at(called_loan(), 60 * USD) is None


def test_shares_kept__uncollected_income__repays_first():
    assert shares_kept(called_loan(), 100 * USD) == (400 - (24_000 - 1_000) // 100) * SHARE


def test_history_lines__daily_income__is_summed_by_month():
    def repaid(day: int, source: RepaymentSource) -> SimpleNamespace:
        fields = {"source": source, "interestUsd6": USD, "principalUsd6": 9 * USD}
        event = SimpleNamespace(name="Repaid", fields=fields)
        return SimpleNamespace(event=event, time=day * DAY_SECONDS)

    income = [repaid(day, RepaymentSource.INCOME) for day in (28, 29, 30, 31)]

    lines = history_lines([*income, repaid(32, RepaymentSource.PAYMENT)])

    assert [(line.month, str(line)) for line in lines] == [
        ("Feb 1970", "Repaid $10.00"),
        ("Feb 1970", "Income repaid $10.00"),
        ("Jan 1970", "Income repaid $30.00"),
    ]


def test_order_routes__titles__are_short_and_have_no_id():
    titles = [route.summary for each in ROUTES for route in each.wallets.routes if route.summary]

    assert len(titles) > 30
    assert [title for title in titles if len(title) > 40 or re.search(r"\d", title)] == []
