"""Ten ways of billing in which one month's payments mislead about the lasting revenue.

They were written before the ledger's cross-check was scored on them.
"""

from tests.support.features.billing_models import BOOKED_DAYS, DAYS

MONTHS = [range(start, start + 30) for start in range(0, DAYS + 60, 30)]
UNEVEN_MODELS = []


def uneven_model(function):
    UNEVEN_MODELS.append(function)
    return function


@uneven_model
def some_invoices_in_halves(business):
    owed = business.customer(0.8)
    for month in MONTHS:
        terms = [15, 35] if business.draw.random() < 0.3 else [15]
        for net in terms:
            business.bill(owed, month, net=net, part=1 / len(terms))


@uneven_model
def half_yearly_retention(business):
    owed = business.customer(0.8)
    business.bill_every(30, owed, net=10, part=0.8)
    business.bill_every(180, owed, net=20, part=0.2)


@uneven_model
def quarterly_true_up(business):
    owed = business.customer(0.8)
    business.bill_every(30, owed, net=0, in_advance=True, part=0.65)
    business.bill_every(90, owed, net=25, part=0.35)


@uneven_model
def arrears_become_advances(business):
    owed = business.customer(0.8)
    change = business.draw.randrange(150, 300)
    for month in MONTHS:
        is_advance = month.start > change
        business.bill(owed, month, net=0 if is_advance else 15, in_advance=is_advance)


@uneven_model
def weekly_payouts_become_monthly(business):
    owed = business.customer(0.8)
    change = 7 * business.draw.randrange(20, 40)
    for start in range(0, change, 7):
        business.bill(owed, range(start, start + 7), net=2)
    business.bill_every(30, owed, start=change, net=2)


@uneven_model
def flat_fee_with_quiet_months(business):
    business.bill_every(30, business.customer(0.8), net=15)
    for month in business.draw.sample(MONTHS[4:], 3):
        for day in month:
            business.loads[day] *= 0.4


@uneven_model
def milestones(business):
    business.bill_every(lambda: business.draw.randint(20, 80), business.customer(0.8), net=20)


@uneven_model
def invoices_paid_in_batches(business):
    owed = business.customer(0.8)
    paid_on = 0
    for month in MONTHS:
        while paid_on < month.stop:
            paid_on += business.draw.choice([30, 30, 60, 90])
        business.bill(owed, month, net=paid_on - month.stop + 5)


@uneven_model
def short_bursts_beside_a_tenant(business):
    business.bill_every(30, business.customer(0.45), net=10)
    start = business.draw.randrange(40, 120)
    while start < DAYS:
        days = range(start, start + business.draw.randint(10, 25))
        business.bill(business.customer(0.45, days.start, days.stop), days, net=5)
        start += business.draw.randrange(90, 180)


@uneven_model
def rent_falls_every_month(business):
    owed = business.customer(0.8)
    for day in range(BOOKED_DAYS):
        owed[day] *= 0.96 ** (day // 30)
    business.earned = owed
    business.bill_every(30, owed, net=30)
