"""Fourteen ways in which honest businesses with 32 GPUs bill. Every customer pays as agreed.

Unlike in `businesses.py`, work varies from day to day, and banks close at weekends.
"""

import random
from dataclasses import replace
from statistics import fmean

from rackstream.domain.revenue.income_check import Basis, Yardstick, check_income, income_days
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.status import income_status
from rackstream.domain.revenue.ledger.thresholds import MEMORY_DAYS
from rackstream.domain.revenue.plausibility import MeteredHour
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.telemetry.figures import ClusterFigures
from tests.support.features.businesses import FIRST, RENT_USD6, USD, direct, epochs

GPUS = 32
DAYS = 420
BOOKED_DAYS = 900


def is_weekend(day):
    return day % 7 > 4


class BilledBusiness:
    def __init__(self, billing_model, seed):
        self.draw = random.Random(f"{billing_model.__name__}{seed}")
        self.rent_usd6 = self.draw.uniform(1.6, 2.3) * USD
        self.loads = [0.0] * BOOKED_DAYS
        self.earned = [0.0] * BOOKED_DAYS
        self.payments = []
        billing_model(self)

    def customer(self, part, start=0, stop=BOOKED_DAYS):
        """Add a customer who uses a part of the GPUs. Returns what it owes for each day."""
        owed = [0.0] * BOOKED_DAYS
        for day in range(start, min(stop, BOOKED_DAYS)):
            load = part * (0.85 if is_weekend(day) else 1.06) * self.draw.uniform(0.92, 1.08)
            owed[day] = load * GPUS * 24 * self.rent_usd6
            self.loads[day] += load
            self.earned[day] += owed[day]
        return owed

    def parts(self, count, total=0.8):
        sizes = [self.draw.lognormvariate(0, 0.9) for _ in range(count)]
        return [total * size / sum(sizes) for size in sizes]

    def bill(self, owed, days, *, net, in_advance=False, part=1.0):
        """Pay for `days`, `net` days after their end or, in advance, after their start."""
        paid_on = (days.start if in_advance else days.stop) + net
        while is_weekend(paid_on):
            paid_on += 1
        if usd6 := sum(owed[days.start : days.stop]) * part:
            payment = direct(max(paid_on, 0), usd6, days)
            self.payments.append(replace(payment, epoch=payment.epoch + self.draw.randrange(8)))

    def bill_every(self, length, owed, *, start=0, **terms):
        """`length` is a number of days, or a function that draws one."""
        while start < DAYS + 40:
            days = range(start, start + (length() if callable(length) else length))
            self.bill(owed, days, **terms)
            start = days.stop

    def _report(self, day, hours):
        full = hours * GPUS * 3_600
        busy = int(full * min(self.loads[day], 1))
        return ClusterFigures(1, 0, full, full, busy, busy)

    def on(self, today, *, is_dated):
        """Return the ledger and the income status at the start of a day."""
        life = epochs(range(today))
        known = range(max(today - MEMORY_DAYS, 0), today)
        stated = [paid if is_dated else replace(paid, period=None) for paid in self.payments]
        payments = [
            paid
            for paid in sorted(stated, key=lambda paid: paid.epoch)
            if paid.epoch <= life.stop
            and max(paid.epoch, 24 * paid.days.stop) > life.stop - 24 * MEMORY_DAYS
        ]
        measured = {}
        for day in known:
            measured |= dict.fromkeys(epochs(range(day, day + 1)), self._report(day, hours=1))
        ledger = Ledger(life, measured, payments, GPUS * RENT_USD6)
        days = [MeteredHour(FIRST + 24 * day, self._report(day, 24), 700, 90) for day in known]
        forecast = Yardstick(Basis.FORECAST, int(self.rent_usd6), FIRST // 24, -2_000, 7_000)
        check = check_income(ledger, income_days(ledger, days, payments), forecast)
        return ledger, income_status(ledger, is_low=check.is_warning)

    def estimate_ratio(self, ledger):
        """The estimate as a multiple of its dates' true revenue, less any fall in work."""
        if ledger.estimate is None:
            return 0
        load = min(
            fmean(self.loads[(epoch - FIRST) // 24] for epoch in hours)
            for hours in (ledger.estimate.hours, ledger.life[-720:])
        )
        return ledger.estimate.rate / (load * GPUS * self.rent_usd6)


BILLING_MODELS = []


def billing_model(function):
    BILLING_MODELS.append(function)
    return function


@billing_model
def card_payouts(business):
    business.bill_every(1, business.customer(0.8), net=2)


@billing_model
def weekly_marketplace(business):
    business.bill_every(7, business.customer(0.8), net=11)


@billing_model
def router_net_45(business):
    business.bill_every(lambda: business.draw.choice([30, 31]), business.customer(0.8), net=45)


@billing_model
def tokens_at_twice_the_rent(business):
    business.rent_usd6 *= 2
    router_net_45(business)


@billing_model
def subscriptions(business):
    for part in business.parts(25):
        start = business.draw.randrange(30)
        business.bill_every(30, business.customer(part, start), start=start, net=0, in_advance=True)


@billing_model
def churning_subscriptions(business):
    draw = business.draw
    for part in business.parts(8):
        start = draw.randrange(20)
        while start < DAYS:
            stop = start + 30 * draw.randint(2, 9)
            owed = business.customer(part * draw.uniform(0.8, 1.2), start, stop)
            business.bill_every(30, owed, start=start, net=0, in_advance=True)
            start = stop + draw.randrange(12)


@billing_model
def credit_top_ups(business):
    def about(days):
        return lambda: round(days * business.draw.uniform(0.7, 1.3))

    for part in business.parts(6):
        length = about(business.draw.randint(10, 50))
        business.bill_every(length, business.customer(part), net=-2, in_advance=True)


def _bookings(business, **terms):
    for part in business.parts(3, total=0.85):
        start = 0
        while start < DAYS + 30:
            stop = start + 7 * business.draw.choice([1, 2, 2, 4, 6, 8])
            business.bill(business.customer(part, start, stop), range(start, stop), **terms)
            start = stop + business.draw.randrange(4)


@billing_model
def bookings_in_advance(business):
    _bookings(business, net=-3, in_advance=True)


@billing_model
def bookings_net_14(business):
    _bookings(business, net=14)


@billing_model
def deposit_and_balance(business):
    owed = business.customer(0.8)
    for start in range(0, DAYS + 60, 60):
        business.bill(owed, range(start, start + 60), net=0, in_advance=True, part=0.3)
        business.bill(owed, range(start, start + 60), net=7, part=0.7)


@billing_model
def commit_and_overage(business):
    business.bill_every(91, business.customer(0.6), net=5, in_advance=True)
    business.bill_every(30, business.customer(0.2), net=15)


@billing_model
def manual_withdrawals(business):
    business.bill_every(lambda: business.draw.randint(8, 35), business.customer(0.8), net=1)


@billing_model
def gateway_and_invoice(business):
    part = business.draw.uniform(0.2, 0.6)
    for day, usd6 in enumerate(business.customer(part)):
        business.payments.append(Payment(FIRST + 24 * day + 23, None, int(usd6), Source.INFERENCE))
    business.bill_every(30, business.customer(0.8 - part), net=20)


@billing_model
def half_year_and_spot(business):
    business.bill_every(182, business.customer(0.45), net=3, in_advance=True)
    business.bill_every(7, business.customer(0.35), net=4)
