"""The demo's equations: they hold of a sound ending, and each wrong unit breaks one."""

from __future__ import annotations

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
from rackstream.dev.demo.equations import Ending, equations_of, operating_cost_usd6
from rackstream.dev.demo.expected_figures import EpochFigures
from rackstream.dev.demo.funding import Funding, LoanMovement
from rackstream.dev.demo.funding_equations import equations_of_offering, exact_interest
from rackstream.dev.demo.market_result import MarketResult
from rackstream.dev.demo.scenario import DemoScenario
from rackstream.dev.localnet import dev_accounts as actors
from rackstream.dev.localnet.cluster_setup import (
    CUSTOMER_FUNDS_USD6,
    INFERENCE_FUNDS_USD6,
    LocalCluster,
)
from rackstream.dev.localnet.customers.leases import bill_usd6
from rackstream.dev.localnet.local_financing import SUBSCRIPTIONS, TABLE, LocalFinancing
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.features.clusters.offering_terms import SaleTerms
from rackstream.features.loans.contract import LoanState, LoanTerms
from rackstream.features.offerings.contract import OfferingTotals, Subscription
from rackstream.types import Address, ClusterId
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


def funded() -> Funding:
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


def sound() -> Ending:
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
        funding=funded(),
    )


def failing(end: Ending, told: FinishedScenario | None = None) -> set[str]:
    """The equations that do not hold."""
    scenario = cast(DemoScenario, told or FinishedScenario())
    equations = equations_of(scenario, end, dict.fromkeys(EPOCHS, FIGURES))
    assert len(equations) == 54
    assert len({equation.text for equation in equations}) == 54
    return {equation.text for equation in equations if not equation.holds}


def test_equations_of__a_sound_ending__all_hold():
    assert failing(sound()) == set()


def _with(part: str, **changes: Any) -> Callable[[Ending], Ending]:
    return lambda end: replace(end, **{part: replace(getattr(end, part), **changes)})


def _more(part: str, field: str, by: int = 1) -> Callable[[Ending], Ending]:
    return lambda end: _with(part, **{field: getattr(getattr(end, part), field) + by})(end)


def _richer(owner: Address) -> Callable[[Ending], Ending]:
    return lambda end: replace(end, balances={**end.balances, owner: end.balances[owner] + 1})


def _account(**changes: Any) -> Callable[[Ending], Ending]:
    holder = actors.HOLDERS[0].address
    return lambda end: replace(
        end, accounts={**end.accounts, holder: replace(end.accounts[holder], **changes)}
    )


def _funding(tamper: Callable[[Any], Any]) -> Callable[[Ending], Ending]:
    return lambda end: replace(end, funding=tamper(end.funding))


def _leases(end: Ending) -> Ending:
    sales = end.sales
    income = replace(sales.income, leases_usd6=sales.income.leases_usd6 + 1)
    return replace(end, sales=replace(sales, income=income))


@pytest.mark.parametrize(
    ("tamper", "broken"),
    [
        (_more("waterfall", "received"), "received = operator"),
        (_more("waterfall", "received"), "received = leases + inference"),
        (_leases, "income of leases"),
        (_leases, "what left the customers"),
        (lambda end: replace(end, sales=replace(end.sales, bills=())), "answered and paid"),
        (_more("waterfall", "undistributed"), "received = operator"),
        (_more("waterfall", "operator_paid"), "stablecoin in the waterfall"),
        (_more("waterfall", "holders_streamed"), "holders' part"),
        (_more("stream", "funded_usd6"), "passed to the stream"),
        (_more("stream", "index_remainder"), "funded = claimed"),
        (_more("stream", "unstreamed"), "still to stream"),
        (_more("reading", "contracted_gpu_seconds"), "contracted GPU-seconds"),
        (_more("reading", "available_gpu_seconds"), "available GPU-seconds"),
        (_more("reading", "billable_gpu_seconds"), "billable GPU-seconds"),
        (_more("reading", "energy_wh"), "modelled energy"),
        (_richer(WATERFALL), "stablecoin in the waterfall"),
        (_richer(SHARE), "stablecoin in the share"),
        (_richer(actors.HOLDERS[3].address), "stablecoin of the holders"),
        (_richer(actors.operator().address), "stablecoin of the operator"),
        (_richer(actors.CUSTOMERS[2].address), "what left the customers"),
        (_funding(_richer(OFFERING)), "stablecoin in the offering"),
        (_funding(_richer(VEHICLE)), "stablecoin in the Vehicle"),
        (_funding(_richer(FACILITY)), "lenders and facility"),
        (_funding(_richer(actors.SUPPLIER.address)), "of the supplier"),
        (_funding(_richer(actors.REFUSED_INVESTOR.address)), "what they came with"),
        (_funding(_more("totals", "accepted_gpus", -1)), "GPUs accepted"),
        (_funding(_more("totals", "released_usd6")), "released = price"),
        (_funding(_more("totals", "released_usd6")), "investors refunded"),
        (_funding(_more("totals", "escrow_usd6", 5)), "left in escrow"),
        (_funding(_more("totals", "issued_shares")), "lent ≤"),
        (_funding(_more("loan", "remainder")), "booked − claimed"),
        (_more("funding", "debt_usd6"), "debt = lent"),
        (_more("funding", "due_usd6"), "fallen due = lent"),
        (lambda end: replace(end, supply=end.supply + 1), "paid for and allotted"),
        (_account(balance=101), "shares in issue"),
        (_account(earned=EARNED_SCALE), "most that is left"),
        (_account(earned=0), "funded = claimed"),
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
def test_equations_of__one_unit_wrong__fails(tamper, broken):
    assert any(broken in text for text in failing(tamper(sound())))


def test_equations_of__the_cost_is_a_unit_off__fails():
    told = FinishedScenario()
    told.final_cost_usd6 += 1
    (text,) = failing(sound(), told)
    assert "operator's cost" in text


def test_equations_of__less_is_due_than_before__fails():
    told = FinishedScenario()
    told.snapshots[-1].loan_due_usd6 -= 1
    (text,) = failing(sound(), told)
    assert "less had fallen due" in text


@pytest.mark.parametrize(("available", "holds"), [(27_360, True), (27_359, False)])
def test_equations_of_offering__paid_in_full__needs_95_per_cent(available, holds):
    equations = equations_of_offering(funded(), 8, [replace(FIGURES, available=available)], 10**12)
    assert all(equation.holds for equation in equations) is holds


@pytest.mark.parametrize(("paid", "second_year"), [(40, 90), (90, 90), (590, 45)])
def test_exact_interest__a_payment__covers_interest_first(paid, second_year):
    """The loan is 1,000 at 9 %. A payment above the first year's 90 repays principal."""
    year = 365 * 86_400
    movements = [LoanMovement(0, lent_usd6=1_000), LoanMovement(year, booked_usd6=paid)]
    assert exact_interest(movements, 2 * year) == 90 + second_year


@pytest.mark.parametrize(
    "field", ["hours", "stated_gpu_seconds", "refunded_usd6", "held_usd6", "traded_usd6"]
)
def test_market_result__one_figure_wrong__one_equation_fails(field):
    # A second at $2.35 an hour is 652.8 units, and each hour's refund is rounded down.
    result = MarketResult(1, 2, PRICE, (1, 1), 2, 1_304, 0, USD)
    wrong = replace(result, **{field: getattr(result, field) + 1})
    for one, failures in ((result, 0), (wrong, 1)):
        assert sum(not it.holds for it in one.equations(2 * PRICE - 1_304, USD)) == failures


def test_operating_cost_usd6__by_hand__power_and_rate():
    """15 GPU-hours at $0.25, and 10 kWh at PUE 1.3 and $0.0929."""
    # 15 of 16 GPU-hours at $0.25, and 10 kWh × 1.3 × $0.0929.
    cost = operating_cost_usd6(cast(LocalCluster, Terms()), 2, 10_000, 15 * 3_600)
    assert cost == 3_750_000 + 10 * 13 * 92_900 // 10


def test_operating_cost_usd6__impossible_energy__capped_at_the_maximum():
    opened = cast(LocalCluster, Terms())
    most = 8 * 700 * 2
    assert operating_cost_usd6(opened, 2, most, 0) == operating_cost_usd6(opened, 2, 10 * most, 0)
