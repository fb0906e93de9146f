"""The demo's equations: they hold of a sound ending, and each wrong unit breaks one."""

from collections.abc import Callable
from dataclasses import replace
from fractions import Fraction
from types import SimpleNamespace
from typing import Any, cast

import pytest

from rackstream.chain.views import (
    EARNED_SCALE,
    AccountState,
    MeterReading,
    StreamState,
    WaterfallState,
)
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.loans.contract import LoanState, LoanTerms
from rackstream.finance.offerings.contract import OfferingTotals, Subscription
from rackstream.own.clusters.offering_terms import SaleTerms
from rackstream.simulate.demo.equations import Ending, equations_of, operating_cost_usd6
from rackstream.simulate.demo.expected_figures import EpochFigures
from rackstream.simulate.demo.funding import Funding, LoanMovement
from rackstream.simulate.demo.funding_equations import equations_of_offering, exact_interest
from rackstream.simulate.demo.market_result import MarketResult
from rackstream.simulate.demo.scenario import DemoScenario
from rackstream.simulate.localnet import dev_accounts as actors
from rackstream.simulate.localnet.cluster_setup import (
    CUSTOMER_FUNDS_USD6,
    INFERENCE_FUNDS_USD6,
    LocalCluster,
)
from rackstream.simulate.localnet.customers.leases import bill_usd6
from rackstream.simulate.localnet.local_financing import SUBSCRIPTIONS, TABLE, LocalFinancing
from tests.support.gateway.sold import INFERENCE_USD6, TRANSFERRED_USD6, sold

EPOCHS = range(480_000, 480_002)
PRICE = 2_350_000
FIGURES = EpochFigures(
    energy_wh=5_000, contracted=28_800, available=28_000, busy=9_000, billable=9_000
)
WATERFALL = Address("0x" + "1" * 40)
SHARE = Address("0x" + "2" * 40)
OFFERING, VEHICLE, FACILITY = (Address("0x" + digit * 40) for digit in "345")
USD = 10**6
LENT, TO_LENDERS = 20_000 * USD, 100_000


class Terms:
    """An opened cluster, as far as equations look at it."""

    waterfall = WATERFALL
    share = SHARE
    first_epoch = EPOCHS[0]

    def term(self, field: str) -> int:
        return {
            "gpuCount": 8,
            "gpuMaxPowerWatts": 700,
            "pueBps": 13_000,
            "tariffUsd6PerKwh": 92_900,
            "contractedRateUsd6PerGpuHour": 250_000,
            "pricePaidUsd6": 200_000 * USD,
            "depreciationLifeSeconds": 10**8,
        }[field]


class FinishedScenario:
    """A story that was told, as far as equations look at it."""

    def __init__(self) -> None:
        self.opened = cast(LocalCluster, Terms())
        self.epochs = EPOCHS
        self.snapshots = [SimpleNamespace(loan_due_usd6=due) for due in (0, 5, 5)]
        self.price_usd6 = PRICE
        self.final_cost_usd6 = operating_cost_usd6(self.opened, 2, 10_000, 2 * FIGURES.available)


def completed_funding() -> Funding:
    """Shares for $180,000; a loan of two hours, of whose interest a part was paid."""
    lent_at = EPOCHS[1] * 3_600
    supplier = actors.SUPPLIER.address
    terms = SaleTerms(180_000, 10**6, 1_050_000, 0, 0, 3_000, supplier, bytes(32))
    released = 180_000 * USD
    refunded = 9_000 * USD
    interest = 410_959  # $20,000 × 9 % × 2 / 8,760, rounded up
    principal_due = -(-LENT * (10_000 - TABLE[0]) * 2 // (10_000 * 720))
    loan_terms = LoanTerms(LENT, 900, 0, 0, supplier, supplier)
    return Funding(
        financing=LocalFinancing(OFFERING, VEHICLE, FACILITY, terms, LENT, ()),
        totals=OfferingTotals(
            VEHICLE, 6, 1_050_000, 10**6, 8, 8, released, 0, refunded, released, 0
        ),
        subscriptions={
            **{one.address: Subscription(shares, True, 0) for one, shares in SUBSCRIPTIONS.items()},
            actors.REFUSED_INVESTOR.address: Subscription(0, False, 0),
            actors.REFUNDED_INVESTOR.address: Subscription(50_000, False, refunded),
        },
        loan=LoanState(loan_terms, lent_at, False, LENT, LENT, interest, TO_LENDERS, 0, 99_999, 7),
        movements=(LoanMovement(lent_at, LENT), LoanMovement(lent_at + 3_600, 0, TO_LENDERS)),
        debt_usd6=LENT + interest - TO_LENDERS,
        due_usd6=interest + principal_due,
        unclaimed=EARNED_SCALE - 7,
        balances={
            OFFERING: 0,
            VEHICLE: 0,
            FACILITY: 1,
            supplier: released + LENT,
            actors.REFUSED_INVESTOR.address: refunded,
            actors.REFUNDED_INVESTOR.address: refunded,
            actors.LENDERS[0].address: 60_000,
            actors.LENDERS[1].address: 39_999,
        },
    )


def correct_ending() -> Ending:
    """Two hours, two of the holders, everything streamed and claimed but fractions of a unit."""
    leases = bill_usd6(18_000, PRICE)
    received = leases + INFERENCE_USD6
    cost = operating_cost_usd6(cast(LocalCluster, Terms()), 2, 10_000, 2 * FIGURES.available)
    reserve = (received - cost) // 20
    holders = received - cost - TO_LENDERS - reserve
    claimed = [holders // 2, holders - holders // 2 - 1]
    accounts = {}
    exact = {}
    for number, holder in enumerate(actors.HOLDERS):
        amount = claimed[number] if number < 2 else 0
        left = EARNED_SCALE // 2 if number < 2 else 0
        held = SUBSCRIPTIONS.get(holder, 0) * 10**6
        accounts[holder.address] = AccountState(held, 0, 0, 0, amount, left, holder.address)
        exact[holder.address] = Fraction(left, EARNED_SCALE) + amount
    balances = {
        WATERFALL: received - cost - TO_LENDERS - holders,
        SHARE: 1,
        actors.operator().address: cost,
        **{holder.address: accounts[holder.address].claimed_usd6 for holder in actors.HOLDERS},
        **{
            depositor.address: CUSTOMER_FUNDS_USD6 - INFERENCE_FUNDS_USD6
            for depositor in actors.DEPOSITORS
        },
        actors.PAYER_BY_REQUEST.address: CUSTOMER_FUNDS_USD6 - TRANSFERRED_USD6,
    }
    balances[actors.CUSTOMERS[0].address] -= leases
    figures = ClusterFigures(ClusterId(1), 5_000, 28_800, 28_000, 9_000, 9_000)
    return Ending(
        at=EPOCHS[-1] * 3_600 + 7_200,
        waterfall=WaterfallState(
            received,
            0,
            cost,
            cost,
            cost,
            0,
            0,
            TO_LENDERS,
            TO_LENDERS,
            reserve,
            0,
            holders,
            holders,
        ),
        stream=StreamState(holders, 0, 0, 0, 0, 0),
        accounts=accounts,
        reading=MeterReading(EPOCHS[-1], 10_000, 57_600, 56_000, 18_000),
        figures=dict.fromkeys(EPOCHS, figures),
        counted=dict.fromkeys(EPOCHS, 1),
        exact=exact,
        holders=(),
        distributions=2,
        supply=10**12,
        balances=balances,
        sales=sold(leases),
        funding=completed_funding(),
    )


def failing_equations(end: Ending, finished: FinishedScenario | None = None) -> set[str]:
    """The equations that do not hold."""
    scenario = cast(DemoScenario, finished or FinishedScenario())
    equations = equations_of(scenario, end, dict.fromkeys(EPOCHS, FIGURES))
    assert len(equations) == 54
    assert len({equation.text for equation in equations}) == 54
    return {equation.text for equation in equations if not equation.holds}


def test_equations_of__correct_ending__all_hold():
    assert failing_equations(correct_ending()) == set()


def _with(part: str, **changes: Any) -> Callable[[Ending], Ending]:
    return lambda end: replace(end, **{part: replace(getattr(end, part), **changes)})


def _increase(part: str, field: str, by: int = 1) -> Callable[[Ending], Ending]:
    return lambda end: _with(part, **{field: getattr(getattr(end, part), field) + by})(end)


def _add_to_balance(owner: Address) -> Callable[[Ending], Ending]:
    return lambda end: replace(end, balances={**end.balances, owner: end.balances[owner] + 1})


def _change_first_account(**changes: Any) -> Callable[[Ending], Ending]:
    holder = actors.HOLDERS[0].address
    return lambda end: replace(
        end, accounts={**end.accounts, holder: replace(end.accounts[holder], **changes)}
    )


def _in_funding(tamper: Callable[[Any], Any]) -> Callable[[Ending], Ending]:
    return lambda end: replace(end, funding=tamper(end.funding))


def _increase_lease_income(end: Ending) -> Ending:
    sales = end.sales
    income = replace(sales.income, leases_usd6=sales.income.leases_usd6 + 1)
    return replace(end, sales=replace(sales, income=income))


@pytest.mark.parametrize(
    ("tamper", "equation_text"),
    [
        (_increase("waterfall", "received"), "received = operator"),
        (_increase("waterfall", "received"), "received = leases + inference"),
        (_increase_lease_income, "income of leases"),
        (_increase_lease_income, "what left the customers"),
        (lambda end: replace(end, sales=replace(end.sales, bills=())), "answered and paid"),
        (_increase("waterfall", "undistributed"), "received = operator"),
        (_increase("waterfall", "operator_paid"), "stablecoin in the waterfall"),
        (_increase("waterfall", "holders_streamed"), "holders' part"),
        (_increase("stream", "funded_usd6"), "passed to the stream"),
        (_increase("stream", "index_remainder"), "funded = claimed"),
        (_increase("stream", "unstreamed"), "still to stream"),
        (_increase("reading", "contracted_gpu_seconds"), "contracted GPU-seconds"),
        (_increase("reading", "available_gpu_seconds"), "available GPU-seconds"),
        (_increase("reading", "billable_gpu_seconds"), "billable GPU-seconds"),
        (_increase("reading", "energy_wh"), "modelled energy"),
        (_add_to_balance(WATERFALL), "stablecoin in the waterfall"),
        (_add_to_balance(SHARE), "stablecoin in the share"),
        (_add_to_balance(actors.HOLDERS[3].address), "stablecoin of the holders"),
        (_add_to_balance(actors.operator().address), "stablecoin of the operator"),
        (_add_to_balance(actors.CUSTOMERS[2].address), "what left the customers"),
        (_in_funding(_add_to_balance(OFFERING)), "stablecoin in the offering"),
        (_in_funding(_add_to_balance(VEHICLE)), "stablecoin in the Vehicle"),
        (_in_funding(_add_to_balance(FACILITY)), "lenders and facility"),
        (_in_funding(_add_to_balance(actors.SUPPLIER.address)), "of the supplier"),
        (_in_funding(_add_to_balance(actors.REFUSED_INVESTOR.address)), "what they came with"),
        (_in_funding(_increase("totals", "accepted_gpus", -1)), "GPUs accepted"),
        (_in_funding(_increase("totals", "released_usd6")), "released = price"),
        (_in_funding(_increase("totals", "released_usd6")), "investors refunded"),
        (_in_funding(_increase("totals", "escrow_usd6", 5)), "left in escrow"),
        (_in_funding(_increase("totals", "issued_shares")), "lent ≤"),
        (_in_funding(_increase("loan", "remainder")), "booked − claimed"),
        (_increase("funding", "debt_usd6"), "debt = lent"),
        (_increase("funding", "due_usd6"), "fallen due = lent"),
        (lambda end: replace(end, supply=end.supply + 1), "paid for and allotted"),
        (_change_first_account(balance=101), "shares in issue"),
        (_change_first_account(earned=EARNED_SCALE), "most that is left"),
        (_change_first_account(earned=0), "funded = claimed"),
        (lambda end: replace(end, counted={EPOCHS[0]: 1}), "Final exactly once"),
        (lambda end: replace(end, counted={**end.counted, 1: 1}), "Final in all"),
        (lambda end: replace(end, counted=dict.fromkeys(EPOCHS, 2)), "Final exactly once"),
        (
            lambda end: replace(
                end,
                figures={
                    **end.figures,
                    EPOCHS[1]: replace(end.figures[EPOCHS[1]], busy_gpu_seconds=9_001),
                },
            ),
            "every figure",
        ),
        (
            lambda end: replace(end, exact={**end.exact, actors.HOLDERS[2].address: Fraction(1)}),
            "exact model",
        ),
    ],
)
def test_equations_of__one_unit_wrong__fails(tamper, equation_text):
    assert any(equation_text in text for text in failing_equations(tamper(correct_ending())))


def test_equations_of__the_cost_is_a_unit_off__fails():
    finished = FinishedScenario()
    finished.final_cost_usd6 += 1
    (text,) = failing_equations(correct_ending(), finished)
    assert "operator's cost" in text


def test_equations_of__less_is_due_than_before__fails():
    finished = FinishedScenario()
    finished.snapshots[-1].loan_due_usd6 -= 1
    (text,) = failing_equations(correct_ending(), finished)
    assert "less had fallen due" in text


@pytest.mark.parametrize(
    ("available", "holds"),
    [
        pytest.param(27_360, True, id="exactly 95 %"),
        pytest.param(27_359, False, id="a second less"),
    ],
)
def test_equations_of_offering__paid_in_full__needs_95_percent_availability(available, holds):
    hour = replace(FIGURES, contracted=28_800, available=available)

    equations = equations_of_offering(completed_funding(), gpus=8, hours=[hour], supply=10**12)

    assert all(equation.holds for equation in equations) is holds


@pytest.mark.parametrize(
    ("paid", "second_year"),
    [
        pytest.param(40, 90, id="part of the interest"),
        pytest.param(90, 90, id="all interest"),
        pytest.param(590, 45, id="interest and half the principal"),
    ],
)
def test_exact_interest__a_payment__covers_interest_first(paid, second_year):
    """The loan is 1,000 at 9 %. A payment above the first year's 90 repays principal."""
    year = 365 * 86_400
    movements = [LoanMovement(0, lent_usd6=1_000), LoanMovement(year, booked_usd6=paid)]
    assert exact_interest(movements, 2 * year) == 90 + second_year


@pytest.mark.parametrize(
    "field", ["hours", "stated_gpu_seconds", "refunded_usd6", "held_usd6", "traded_usd6"]
)
def test_market_result__one_figure_wrong__one_equation_fails(field):
    """One GPU is leased for two hours, and is down for a second in each."""
    refund = 2 * (2_350_000 // 3_600)  # Each hour's refund is rounded down.
    correct = MarketResult(
        gpus=1,
        hours=2,
        rent_usd6=2_350_000,
        gaps=(1, 1),
        stated_gpu_seconds=2,
        refunded_usd6=refund,
        held_usd6=0,
        traded_usd6=USD,
    )
    wrong = replace(correct, **{field: getattr(correct, field) + 1})
    received = {"income_usd6": 2 * 2_350_000 - refund, "seller_usd6": USD}

    assert all(equation.holds for equation in correct.equations(**received))
    assert [equation.holds for equation in wrong.equations(**received)].count(False) == 1


def test_operating_cost_usd6__two_epochs__is_the_contracted_rate_plus_energy():
    """15 GPU-hours at $0.25, and 10 kWh at PUE 1.3 and $0.0929."""
    cluster = cast(LocalCluster, Terms())
    cost = operating_cost_usd6(cluster, epochs=2, energy_wh=10_000, available=15 * 3_600)
    assert cost == 15 * 250_000 + 10 * 92_900 * 13 // 10


def test_operating_cost_usd6__impossible_energy__capped_at_the_maximum():
    opened = cast(LocalCluster, Terms())
    max_wh = opened.term("gpuCount") * opened.term("gpuMaxPowerWatts") * 2

    at_maximum = operating_cost_usd6(opened, epochs=2, energy_wh=max_wh, available=0)
    above_maximum = operating_cost_usd6(opened, epochs=2, energy_wh=10 * max_wh, available=0)

    assert above_maximum == at_maximum
