"""How accurate the ledger's estimates are, and how soon they show bad news."""

from dataclasses import replace

from tests.bench.tables import Aim, Table, publish
from tests.support.businesses import (
    DAYS,
    Business,
    Customer,
    draw_business,
    estimate_ratios,
    status_on,
)

SEEDS = range(1_000, 1_200)
CHANGE = 273
CUSTOMERS = {
    "daily": Customer("daily"),
    "monthly, net 30": Customer("monthly", net=30),
    "monthly, net 30, no periods": Customer("monthly", net=30, is_dated=False),
    "quarterly, net 30": Customer("quarterly", net=30),
}


def shares_of_days(is_dated):
    accurate = []
    inflated = []
    warned = []
    for seed in SEEDS:
        business = draw_business(seed, is_dated=is_dated)
        steady = draw_business(seed, is_dated=is_dated, is_steady=True)
        days = range(business.established_on + seed % 50, DAYS, 50)
        accurate += (abs(ratio - 1) <= 0.15 for ratio in estimate_ratios(business, days))
        inflated += (ratio > 1.25 for ratio in estimate_ratios(steady, days))
        warned += (status_on(steady, day).is_warning for day in days)
    return [sum(found) / len(found) for found in (accurate, inflated, warned)]


def test_ledger__drawn_businesses__is_accurate():
    dated = shares_of_days(True)
    undated = shares_of_days(False)
    publish(
        "ledger",
        Table(
            "Share of days",
            ["periods", "within 15 %", "steady, over 25 % too high", "steady, with a warning"],
            [
                [name, *(f"{share:.1%}" for share in shares)]
                for name, shares in (("stated", dated), ("not stated", undated))
            ],
        ),
        Aim("accurate on 95 % of days with periods", dated[0] >= 0.95, f"{dated[0]:.1%}"),
        Aim("accurate on 90 % of days without", undated[0] >= 0.9, f"{undated[0]:.1%}"),
    )


def days_until_shown(business):
    """Revenue halves. Count the days until the estimate shows half of that fall."""
    before = business.ledger(CHANGE).estimate.rate
    days = (
        day for day in range(CHANGE, DAYS) if business.ledger(day).estimate.rate <= 0.75 * before
    )
    return str(next(days) - CHANGE)


def test_ledger__bad_news__shows_in_time():
    rows = []
    for name, customer in CUSTOMERS.items():
        half = replace(customer, part=customer.part / 2)
        lost = Business([half, replace(half, days=range(CHANGE))])
        cut = Business([customer], prices={0: 1, CHANGE: 0.5})
        rows.append([name, days_until_shown(lost), days_until_shown(cut)])
    columns = ["customers pay", "lost customer", "price cut"]
    publish("ledger-delays", Table("Days until half of a fall shows", columns, rows))
