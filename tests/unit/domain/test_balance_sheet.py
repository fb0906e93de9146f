"""Book value around a payday. A month brings $30,000, of which costs take $6,000, the lenders
$10,000, and the reserve a tenth of the rest."""

import pytest

from rackstream.domain.revenue.balance_sheet import AccruedIncome, BalanceSheet, Deductions

MONTH = Deductions(
    costs_usd6=6_000, lenders_usd6=10_000, reserve_bps=1_000, reserve_room_usd6=9_000
)


def before_payday(hardware_usd6, **accrued):
    return BalanceSheet(
        hardware_usd6=hardware_usd6,
        debts_usd6=[100_000],
        unpaid_costs_usd6=6_000,
        accrued=AccruedIncome(deductions=MONTH, **accrued),
    )


def after_payday(hardware_usd6, **accrued):
    return BalanceSheet(
        hardware_usd6=hardware_usd6,
        reserve_usd6=1_400,
        debts_usd6=[90_000],
        accrued=AccruedIncome(unstreamed_usd6=12_600, **accrued),
    )


@pytest.mark.parametrize("hardware_usd6", [200_000, 0])
def test_equity__an_invoice_is_paid_and_distributed__stays(hardware_usd6):
    sheets = [
        before_payday(hardware_usd6, uninvoiced_usd6=30_000),
        before_payday(hardware_usd6, waiting_usd6=30_000),
        after_payday(hardware_usd6),
    ]

    assert len({sheet.equity_usd6 for sheet in sheets}) == 1
    assert {sheet.income_usd6 for sheet in sheets} == {12_600}


def test_equity__next_month_is_paid_in_advance__stays():
    paid = after_payday(200_000, unearned_usd6=30_000)

    assert paid.equity_usd6 == before_payday(200_000).equity_usd6
    assert paid.income_usd6 == 0


def test_without_estimate__rent_is_owed__keeps_only_the_money_on_chain():
    sheet = before_payday(200_000, uninvoiced_usd6=30_000, unstreamed_usd6=500)

    assert sheet.without_estimate().equity_usd6 == 200_000 - 100_000 - 6_000 + 500
