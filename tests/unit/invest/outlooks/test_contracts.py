"""Leases and prepayments in the outlook's cases."""

from dataclasses import replace

import pytest

from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.revenue.prepayments import Prepayment
from rackstream.invest.outlooks.contracts import Contracts
from rackstream.own.clusters.deal import file as deal_file
from tests.support.features.deal_files import EXAMPLES

USD = 10**6
NOW = 500_000
YEAR_HOURS = 8_760
CUSTOMER = "0x" + "12" * 20
MONTHLY_RENT = 8 * 730 * 2 * USD

PREPAYMENT = Prepayment(
    number=1,
    payer=CUSTOMER,
    ref=b"",
    amount_usd6=24 * MONTHLY_RENT,
    starts_at=(NOW - YEAR_HOURS) * 3_600,
    ends_at=(NOW + YEAR_HOURS) * 3_600,
    deposited_at=0,
    refund_to=CUSTOMER,
)
"""Pays for all GPUs, and has a year left."""

LEASE = GpuLease(
    lease_id=1,
    cluster_id=1,
    offer_id=b"",
    lessee=CUSTOMER,
    holder=CUSTOMER,
    gpus=8,
    price_usd6_per_gpu_hour=2 * USD,
    from_epoch=NOW - 100,
    until_epoch=NOW + YEAR_HOURS,
    end_fee_bps=2_500,
    paid_usd6=0,
    rented_block=1,
)


@pytest.fixture(scope="module")
def outlook():
    return deal_file.read(EXAMPLES / "five_years.toml").outlook().assuming(rent=2, utilisation=100)


def with_contracts(outlook, leases=(), prepayments=(), *, is_offered=False):
    return Contracts.of(leases, prepayments, now=NOW, is_offered=is_offered).added_to(outlook)


def monthly_incomes(case):
    return [month.income_usd6 for month in case.months]


@pytest.mark.parametrize(
    ("refund_to", "is_offered"),
    [(None, False), (CUSTOMER, True)],
    ids=["not refundable", "cluster with an offering"],
)
def test_cases__a_firm_prepayment__fixes_the_income_until_it_ends(outlook, refund_to, is_offered):
    """The prepayment has twelve months left."""
    prepayments = [replace(PREPAYMENT, refund_to=refund_to)]
    contracted = with_contracts(outlook, prepayments=prepayments, is_offered=is_offered)

    for case, uncontracted in zip(contracted.cases, outlook.cases, strict=True):
        assert monthly_incomes(case) == [MONTHLY_RENT] * 12 + monthly_incomes(uncontracted)[12:]
    assert contracted.contract_case is None


def test_cases__a_refundable_prepayment__counts_only_in_the_case_that_contracts_hold(outlook):
    """The prepayment has twelve months left. After them, the middle case applies."""
    contracted = with_contracts(outlook, prepayments=[PREPAYMENT])

    assert contracted.cases == outlook.cases
    assert (
        monthly_incomes(contracted.contract_case)
        == [MONTHLY_RENT] * 12 + monthly_incomes(outlook.cases[1])[12:]
    )


def test_cases__a_lease__has_its_end_fee_fixed_and_the_rest_only_if_it_holds(outlook):
    """Ending the lease costs a quarter of its rent. Month 11 is its last. In case 2, rents fall
    fastest."""
    contracted = with_contracts(outlook, [LEASE])

    falling = monthly_incomes(outlook.cases[2])[11]
    assert monthly_incomes(contracted.cases[2])[11] == MONTHLY_RENT // 4 + falling * 3 // 4
    assert monthly_incomes(contracted.contract_case)[11] == MONTHLY_RENT


def test_cases__a_small_prepayment__adds_no_more_than_its_amount(outlook):
    """Half of the $200 is still to be earned. It helps more where rents fall faster."""
    small = replace(PREPAYMENT, amount_usd6=200 * USD, refund_to=None)
    contracted = with_contracts(outlook, prepayments=[small])

    flat_gain, falling_gain, steep_gain = [
        sum(monthly_incomes(prepaid)) - sum(monthly_incomes(plain))
        for prepaid, plain in zip(contracted.cases, outlook.cases, strict=True)
    ]
    assert flat_gain == 0
    assert 0 < falling_gain < steep_gain < 100 * USD


def test_cases__a_prepayment_above_the_lasting_rent__is_renewed_only_at_that_rent(outlook):
    """A year is prepaid at $2 an hour, but only $0.50 is expected to last."""
    capped = replace(outlook, assumed=replace(outlook.assumed, lasting_rent_usd6=USD // 2))
    contracted = with_contracts(capped, prepayments=[PREPAYMENT], is_offered=True)

    assert monthly_incomes(contracted.cases[0]) == [MONTHLY_RENT] * 12 + [MONTHLY_RENT // 4] * 48
    assert monthly_incomes(contracted.assuming(rent=2).cases[0]) == [MONTHLY_RENT] * 60


def test_months__a_rent_for_each_year__changes_after_twelve(outlook):
    incomes = monthly_incomes(outlook.assuming(rents="2 1").cases[0])

    assert incomes[11:13] == [MONTHLY_RENT, MONTHLY_RENT // 2]
