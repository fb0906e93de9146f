"""What subscriptions, loans and transferred shares are worth, against sums done by hand."""

from types import SimpleNamespace

import pytest

from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.domain.revenue.rate_of_return import CashFlow
from rackstream.domain.types import NO_REGION
from rackstream.finance.offerings.contract import OfferingState
from rackstream.invest.portfolios.holdings.lending import Lending
from rackstream.invest.portfolios.holdings.loan_position import LoanPart, value_loans
from rackstream.invest.portfolios.holdings.position import allotted_lot, with_subscription
from rackstream.invest.portfolios.holdings.worth import Basis, Holding, Lot, ValuedTransfer
from rackstream.invest.portfolios.positions import Position, PositionKind
from rackstream.invest.portfolios.reader import ClusterProfile, Valuation, _retired
from rackstream.invest.portfolios.returns.holders import flows_between
from rackstream.invest.portfolios.returns.investment import Ledger
from tests.support.features.money_events import SHARE, USD, at, event, transfer


def in_default(forced_sale):
    """Hardware of $100 and one share, behind a senior loan of $30 and a junior one of $20."""
    return BalanceSheet(
        hardware_usd6=100 * USD,
        debts_usd6=[30 * USD, 20 * USD],
        supply=SHARE,
        forced_sale_usd6=forced_sale * USD,
    )


def subscription(*, awaits_gpus, refunded=0, refundable=0, lost_advance=0):
    """Ten shares were allotted for $1,000. Six of eight GPUs are accepted."""
    totals = SimpleNamespace(planned_gpus=8, accepted_gpus=6)
    offering = SimpleNamespace(state=OfferingState.SOLD, awaits_gpus=awaits_gpus, totals=totals)
    own = SimpleNamespace(is_allotted=True, shares=10, refunded_usd6=refunded * USD)
    return SimpleNamespace(
        paid_usd6=1_000 * USD,
        lost_advance_usd6=lost_advance * USD,
        offering=SimpleNamespace(reading=offering),
        reading=SimpleNamespace(cluster_id=1, subscription=own, refundable_usd6=refundable * USD),
    )


def test_allotted_lot__two_gpus_never_came__costs_neither_their_refund_nor_their_advance():
    row = subscription(awaits_gpus=False, refunded=100, refundable=75, lost_advance=75)

    lot = allotted_lot(SimpleNamespace(subscriptions=[row]), 1)

    assert lot == Lot(10 * SHARE, (1_000 - 100 - 75 - 75) * USD)


def test_with_subscription__two_gpus_are_still_on_order__count_at_cost():
    shares = Position(
        kind=PositionKind.SHARES,
        cluster_id=1,
        paid_usd6=0,
        book_usd6=740 * USD,
        worth_usd6=700 * USD,
    )

    position = with_subscription(shares, subscription(awaits_gpus=True))

    assert position.worth_usd6 == (700 + 250) * USD
    assert position.book_usd6 == (740 + 250) * USD


def test_with_subscription__a_part_was_refunded__leaves_invested_and_withdrawn():
    shares = Position(kind=PositionKind.SHARES, cluster_id=1, paid_usd6=0, worth_usd6=750 * USD)

    position = with_subscription(shares, subscription(awaits_gpus=False, refunded=250))

    assert position.shown.terms == {"+ Withdrawn": 0, "− Invested": (1_000 - 250) * USD}
    assert position.paid_back_bps == 0
    assert position.current_gain_usd6 == 0


def test_totals__a_part_was_refunded__count_it_as_neither_invested_nor_received():
    refund = CashFlow(at(2), 250 * USD)
    payments = [CashFlow(at(1), -1_000 * USD), refund, CashFlow(at(3), 30 * USD)]
    ledger = Ledger(
        payments=payments, refunds=[refund], transfers=[], has_bought=True, is_open=True
    )

    assert ledger.totals_usd6(at(1)) == (1_000 * USD, 0)
    assert ledger.totals_usd6(at(3)) == ((1_000 - 250) * USD, 30 * USD)


def test_receive__during_a_default__counts_at_the_forced_sales_price():
    holding = Holding()

    holding.receive(at(1), SHARE, in_default(forced_sale=75))

    assert holding.transfers == [ValuedTransfer(at(1), (75 - 50) * USD)]


def test_transfer_flows__shares_come_and_go__are_paid_for_and_sold_at_their_value():
    transfers = [ValuedTransfer(at(1), 25 * USD), ValuedTransfer(at(2), -10 * USD)]
    ledger = Ledger(payments=[], transfers=transfers, has_bought=True, is_open=True)

    assert ledger.transfer_flows == [CashFlow(at(1), -25 * USD), CashFlow(at(2), 10 * USD)]


def test_flows_between__running_totals__are_their_differences_at_half_time():
    flows = flows_between([at(0), at(2), at(4)], [5, 12, 30])

    assert flows == [CashFlow(at(1), 12 - 5), CashFlow(at(3), 30 - 12)]


@pytest.mark.parametrize(
    ("forced_sale", "worth", "basis"), [(75, 20, Basis.DUE), (35, 35 - 30, Basis.BOOK)]
)
def test_value_loans__the_junior_loan_in_a_default__gets_what_the_senior_leaves(
    forced_sale, worth, basis
):
    lent = SimpleNamespace(owed_usd6=20 * USD, claimable_usd6=0, claimed_usd6=0, vault_shares=0)
    cluster = SimpleNamespace(
        id=1,
        sheet=in_default(forced_sale),
        is_in_default=True,
        is_retired=False,
        leading_bid=None,
        default_note="",
    )
    account = SimpleNamespace(entries_in=lambda *_: [])

    position = value_loans(account, cluster, [LoanPart(lent, seniority=1)])

    assert position.worth_usd6 == worth * USD
    assert position.written_down_usd6 == (20 - worth) * USD
    assert position.basis is basis


def test_lending__a_quarter_of_a_loan__gets_a_quarter_of_interest_and_principal():
    """$4,000 at 36.5 % earn $40 in ten days."""
    lending = Lending("lender", rate_bps=3_650)

    for dated in (
        transfer(0, 1_000, to="lender"),
        transfer(0, 3_000, to="others"),
        event(0, "Lent", amountUsd6=4_000 * USD),
        event(10, "ServiceBooked", amountUsd6=1_000 * USD),
    ):
        lending.apply(*dated)

    assert lending.received_usd6 == 250 * USD
    assert lending.interest_usd6 == 10 * USD
    assert lending.unpaid_principal_usd6 == (1_000 - 240) * USD


@pytest.mark.parametrize(("shortfall", "left"), [(0, 100 - 30 + 20), (50, 40), (91, 0)])
def test_retired__reserve_and_waiting_income__pay_unpaid_costs_first(shortfall, left):
    income = SimpleNamespace(
        reserve_assigned=100, reserve_drawn=30, undistributed=20, operator_shortfall=shortfall
    )
    cluster = SimpleNamespace(id=1, income=income, share=None)

    sheet = _retired(cluster, in_default(forced_sale=70), account=None).sheet

    assert sheet.hardware_usd6 == sheet.forced_sale_usd6 == left


def test_concentration__cluster_without_a_region__keeps_the_name_and_labels_only_the_region():
    sheet = BalanceSheet(hardware_usd6=USD, supply=SHARE)
    cluster = ClusterProfile(1, ("operator",), region=NO_REGION, gpu_model=NO_REGION, sheet=sheet)

    concentration = Valuation({cluster: USD}, claimable_usd6=0, at=0).concentration

    (region,) = concentration["Region"]
    (model,) = concentration["GPU model"]
    assert (region.name, region.label) == (NO_REGION, "Not stated")
    assert model.label == NO_REGION
