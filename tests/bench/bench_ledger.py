"""How accurate the ledger's estimates are, and how soon they show bad news."""

from dataclasses import replace
from itertools import product
from statistics import mean

from rackstream.domain.revenue.ledger.cross_check import uneven_rates
from tests.bench.tables import Aim, Table, publish
from tests.support.features.billing_models import BILLING_MODELS, BilledBusiness
from tests.support.features.businesses import (
    DAYS,
    PERIODS,
    Business,
    Customer,
    draw_any,
    estimate_ratios,
    recent_ratios,
    status_on,
)
from tests.support.features.uneven_billing import UNEVEN_MODELS

SEEDS = range(1_000, 1_120)
CHANGE = 273
CUSTOMERS = {
    "daily": Customer("daily"),
    "monthly, net 30": Customer("monthly", net=30),
    "monthly, net 30, no periods": Customer("monthly", net=30, is_dated=False),
    "quarterly, net 30": Customer("quarterly", net=30),
}


def shares_of_days(periods):
    accurate = []
    current = []
    inflated = []
    warned = []
    for seed in SEEDS:
        business = draw_any(seed, periods)
        steady = draw_any(seed, periods, is_steady=True)
        days = range(business.established_on + seed % 90, DAYS, 90)
        accurate += (abs(ratio - 1) <= 0.15 for ratio in estimate_ratios(business, days))
        current += (abs(ratio - 1) <= 0.15 for ratio in recent_ratios(business, days))
        days = range(steady.established_on + seed % 90, DAYS, 90)
        inflated += (ratio > 1.25 for ratio in estimate_ratios(steady, days))
        warned += (status_on(steady, day).is_warning for day in days)
    return [sum(found) / len(found) for found in (accurate, current, inflated, warned)]


def test_ledger__drawn_businesses__is_accurate():
    shares = {periods: shares_of_days(periods) for periods in PERIODS}
    stated, *rough = (accurate for accurate, *_ in shares.values())
    warned = max(warned for *_, warned in shares.values())
    columns = ["within 15 %", "of the last 30 days", "steady, over 25 % too high", "steady, warned"]
    rows = [[name, *(f"{share:.1%}" for share in found)] for name, found in shares.items()]
    publish(
        "ledger",
        Table("Share of days", ["periods", *columns], rows),
        Aim("accurate on 95 % of days with periods", stated >= 0.95, f"{stated:.1%}"),
        Aim("accurate on 90 % of days without, or mixed", min(rough) >= 0.9, f"{min(rough):.1%}"),
        Aim("punctual clusters are warned on under 0.5 % of days", warned < 0.005, f"{warned:.1%}"),
    )


def scores_of(business, days, *, is_dated):
    """Yield for each day whether the estimate is within 15 %, and whether there is a warning."""
    for day in days:
        ledger, status = business.on(day, is_dated=is_dated)
        yield abs(business.estimate_ratio(ledger) - 1) <= 0.15, status.is_warning


def test_ledger__other_ways_of_billing__is_accurate_with_periods():
    scores = {True: [], False: []}
    for model, seed in product(BILLING_MODELS, range(4)):
        business = BilledBusiness(model, seed)
        for is_dated, found in scores.items():
            found += scores_of(business, range(120 + 4 * seed, 420, 17), is_dated=is_dated)
    stated, undated = (
        [mean(column) for column in zip(*found, strict=True)] for found in scores.values()
    )
    rows = [
        [name, *(f"{share:.1%}" for share in shares)]
        for name, shares in (("stated", stated), ("not stated", undated))
    ]
    publish(
        "ledger-billing",
        Table("Share of days", ["periods", "within 15 %", "warned"], rows),
        Aim("accurate on 95 % of days with periods", stated[0] >= 0.95, f"{stated[0]:.1%}"),
    )


def label_scores(ledger, day, earned):
    """Return whether the estimate misses the lasting revenue by over 15 % without a label, and
    whether it has one. The lasting revenue is that of the 30 days before and after `day`."""
    estimate = ledger.estimate
    if estimate is None or estimate.is_capped or ledger.overdue or uneven_rates(ledger):
        return False, True
    lasting = mean(earned[max(day - 30, 0) : day + 30])
    return abs(24 * estimate.rate / lasting - 1) > 0.15, False


def drawn_label_scores(*, is_steady):
    for periods, seed in product(PERIODS, SEEDS):
        business = draw_any(seed, periods, is_steady=is_steady)
        earned = [sum(sales) for sales in zip(*business.sales, strict=True)]
        for day in range(business.established_on + seed % 90, DAYS, 90):
            yield label_scores(business.ledger(day), day, earned)


def billed_label_scores(models):
    for model, seed, is_dated in product(models, range(4), (True, False)):
        business = BilledBusiness(model, seed)
        for day in range(120 + 4 * seed, 420, 17):
            ledger, _ = business.on(day, is_dated=is_dated)
            yield label_scores(ledger, day, business.earned)


def test_ledger__misleading_months__are_labelled():
    scores = {
        "120 businesses": drawn_label_scores(is_steady=False),
        "120 steady businesses": drawn_label_scores(is_steady=True),
        "14 ways of billing": billed_label_scores(BILLING_MODELS),
        "10 uneven ways of billing": billed_label_scores(UNEVEN_MODELS),
    }
    shares = {name: list(map(mean, zip(*found, strict=True))) for name, found in scores.items()}
    missed, _ = shares["120 businesses"]
    _, labelled = shares["120 steady businesses"]
    rows = [[name, *(f"{share:.1%}" for share in found)] for name, found in shares.items()]
    publish(
        "ledger-labels",
        Table("Share of days", ["businesses", "over 15 % off, without a label", "labelled"], rows),
        Aim("at most 7 % of days miss without a label", missed <= 0.07, f"{missed:.1%}"),
        Aim("at most 3.5 % of steady days are labelled", labelled <= 0.035, f"{labelled:.1%}"),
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
