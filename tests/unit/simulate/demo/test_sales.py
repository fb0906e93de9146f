"""The demo's equations of inference: they hold of sound sales, and each wrong unit breaks one."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from rackstream.domain.payments.prices import Price
from rackstream.simulate.demo.sales import Sales, equations_of_sales, summary_of_sales
from rackstream.simulate.localnet import dev_accounts as actors
from rackstream.simulate.localnet.customers.inference import Charged
from tests.support.gateway.sold import INFERENCE_USD6, TRANSFERRED_USD6, proven, sold


def failing_equations(sales: Sales) -> set[str]:
    """The equations that do not hold."""
    return {equation.text for equation in equations_of_sales(sales) if not equation.holds}


def _add_to_income(**changes: int) -> Callable[[Sales], Sales]:
    def tamper(sales: Sales) -> Sales:
        more = {name: getattr(sales.income, name) + by for name, by in changes.items()}
        return replace(sales, income=replace(sales.income, **more))

    return tamper


def _change_first_bill(**changes: Any) -> Callable[[Sales], Sales]:
    """The first customer is told something else."""
    return lambda sales: replace(
        sales, bills=[replace(sales.bills[0], **changes), *sales.bills[1:]]
    )


def _change_first_receipt(**changes: Any) -> Callable[[Sales], Sales]:
    """The first receipt says something else, and is signed like that."""

    def tamper(sales: Sales) -> Sales:
        first = sales.receipts[0]
        return replace(
            sales,
            receipts=[*proven([replace(first.receipt, **changes)]), *sales.receipts[1:]],
        )

    return tamper


def _drop_first_proof(sales: Sales) -> Sales:
    first = sales.receipts[0]
    return replace(sales, receipts=[replace(first, proof=()), *sales.receipts[1:]])


def _swap_first_signature(sales: Sales) -> Sales:
    first, second, *rest = sales.receipts
    return replace(sales, receipts=[replace(first, signature=second.signature), second, *rest])


def _collect_one_unit_less(sales: Sales) -> Sales:
    first, *rest = sales.income.collections
    short = (replace(first, amount_usd6=first.amount_usd6 - 1), *rest)
    return replace(sales, income=replace(sales.income, collections=short))


def _change_x402_settlement(**changes: Any) -> Callable[[Sales], Sales]:
    """The payment of x402 went otherwise."""

    def tamper(sales: Sales) -> Sales:
        settlements = (replace(sales.income.settlements[0], **changes),)
        return replace(sales, income=replace(sales.income, settlements=settlements))

    return tamper


def test_equations_of_sales__correct_sales__all_hold():
    assert failing_equations(sold(leases_usd6=0)) == set()
    assert len(equations_of_sales(sold(leases_usd6=0))) == 16


@pytest.mark.parametrize(
    ("tamper", "equation_text"),
    [
        (lambda sales: replace(sales, bills=sales.bills[1:]), "answered and paid"),
        (_change_first_receipt(input_tokens=101), "tokens in"),
        (_change_first_receipt(output_tokens=8), "tokens out"),
        (_change_first_bill(charge_usd6=1), "quoted price"),
        (_change_first_receipt(charge_usd6=1), "charged in receipts"),
        (_change_first_receipt(price=Price(1, 1)), "proven by a root"),
        (_drop_first_proof, "proven by a root"),
        (_swap_first_signature, "proven by a root"),
        (_change_x402_settlement(root=None), "proven by a root"),
        (_collect_one_unit_less, "collected from vouchers"),
        (_change_x402_settlement(paid_usd6=TRANSFERRED_USD6 + 1), "paid by x402 − credited"),
        (_change_x402_settlement(credited_usd6=0), "paid by x402 − credited"),
        (_change_x402_settlement(credited_usd6=0), "customers' balances"),
        (_add_to_income(pending_usd6=1), "not passed on"),
        (_add_to_income(collected_usd6=-1), "not collected"),
        (lambda sales: replace(sales, charged=Charged(1 << 40, 1 << 40)), "not collected"),
        (_add_to_income(inference_usd6=-1), "the waterfall's income of inference"),
        (_add_to_income(fee_usd6=1), "the waterfall's income of inference"),
        (_add_to_income(royalty_usd6=1, inference_usd6=-1), "each rounded down"),
        (_add_to_income(balances_usd6=1), "customers' balances"),
        (_add_to_income(held_usd6=-1), "stablecoin in InferencePayments"),
    ],
)
def test_equations_of_sales__one_thing_wrong__fails(tamper, equation_text):
    assert any(equation_text in text for text in failing_equations(tamper(sold(leases_usd6=0))))


def _overcharged_by_voucher(by: int) -> Sales:
    """The gateway has collected more by voucher than it has billed."""
    sales = sold(leases_usd6=0)
    more = _add_to_income(collected_usd6=by, inference_usd6=by, balances_usd6=-by, held_usd6=-by)(
        sales
    )
    (collection,) = more.income.collections
    collections = (replace(collection, amount_usd6=collection.amount_usd6 + by),)
    return replace(
        more,
        income=replace(more.income, collections=collections),
        charged=Charged(sales.charged.spent_usd6 + by, sales.charged.collected_usd6 + by),
    )


def test_equations_of_sales__overcharge_with_a_repeated_request__counts_as_a_cut_off_answer():
    """The gateway collected 9 more than it billed. Only a repeated request explains that."""
    overcharged = _overcharged_by_voucher(by=9)
    assert any("billed to voucher customers" in text for text in failing_equations(overcharged))
    with_repeat = replace(overcharged, repeats={actors.DEPOSITORS[0]: 1})
    assert failing_equations(with_repeat) == set()
    assert with_repeat.by_voucher.cut_off_usd6 == 9
    assert with_repeat.by_x402.cut_off_usd6 == 0


@pytest.mark.parametrize("by", [-1, 100_651])
def test_equations_of_sales__impossible_charge_for_an_interrupted_answer__fails(by):
    """A repeated request explains an extra charge from 0 to the dearest request's 100,650."""
    with_repeat = replace(_overcharged_by_voucher(by), repeats={actors.DEPOSITORS[0]: 1})
    assert any("cut off, by voucher" in text for text in failing_equations(with_repeat))


def test_equations_of_sales__voucher_overcharge_but_only_an_x402_payer_repeated__fails():
    with_repeat = replace(_overcharged_by_voucher(by=9), repeats={actors.PAYER_BY_REQUEST: 1})
    assert any("billed to voucher customers" in text for text in failing_equations(with_repeat))


def test_summary_of_sales__correct_sales__is_in_units_and_whole_numbers():
    """Two requests, of 1/1 and 100/7 tokens in/out, were collected by voucher for 100,000 gas. One
    of 3,333/11 tokens was paid by x402 for 250,001 gas."""
    summary = summary_of_sales(sold(leases_usd6=0))
    assert summary["requests"] == 3
    assert summary["tokens"] == {"in": 1 + 100 + 3_333, "out": 1 + 7 + 11}
    kept = summary["feeUsd6"] + summary["royaltyUsd6"]
    assert summary["incomeUsd6"] == INFERENCE_USD6 == summary["billedUsd6"] - kept
    assert summary["byVoucher"]["requests"] == 2
    assert summary["byX402"]["requests"] == 1
    assert (
        summary["byVoucher"]["billedUsd6"] + summary["byX402"]["billedUsd6"]
        == summary["billedUsd6"]
    )
    assert summary["byVoucher"]["gas"] == 100_000
    assert summary["byVoucher"]["gasPerRequest"] == 100_000 // 2
    assert summary["byX402"]["gasPerRequest"] == 250_001
    assert summary["byX402"]["transferredUsd6"] == TRANSFERRED_USD6
    # An input token costs 30 units, and an output token 60.
    assert summary["medianRequestUsd6"] == 100 * 30 + 7 * 60
    assert summary["largestRequestUsd6"] == 3_333 * 30 + 11 * 60
