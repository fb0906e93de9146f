"""What a batch brings, and to whom: newly due amounts of any payers, exactly allocated."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from ape import chain
from ape.api import AccountAPI, ReceiptAPI
from ape.contracts import ContractInstance

from tests.support.contracts.payments import (
    FIRST_CLUSTER,
    FOREVER,
    INFERENCE_INCOME,
    ROOT,
    SECOND_CLUSTER,
    Parts,
    ShortReason,
    events,
    key_of,
)
from tests.support.contracts.scenario import USD
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE


def incomes(receipt: ReceiptAPI, waterfall: ContractInstance) -> dict[int, int]:
    return {
        int(event.clusterId): int(event.amountUsd6)
        for event in events(receipt, waterfall, "IncomeReceived")
    }


def entry(payer: AccountAPI, key: str, amount: int) -> int:
    return int(payer.address, 16) << 96 | int(key, 16) % 2**40 << 56 | amount


ALL_TO_FIRST_CLUSTER: Sequence[Parts] = (
    0,
    [(FIRST_CLUSTER, 10 * USD)],
    [(FIRST_CLUSTER, 4 * USD), (FIRST_CLUSTER, 9 * USD)],
)
"""Three ways to give the first cluster all of a $10 voucher."""


@pytest.mark.parametrize("parts", ALL_TO_FIRST_CLUSTER, ids=str)
def test_collect__one_voucher__is_income_of_its_cluster(
    collector, customer, session_key, waterfall, stablecoin, parts
):
    balance_before = stablecoin.balanceOf(waterfall)
    receipt = collector.collect(collector.voucher(customer, session_key, 10 * USD, parts))
    assert events(receipt, collector.payments, "VouchersCollected") == [
        collector.payments.VouchersCollected(
            collector.gateway, ROOT, 10 * USD, [entry(customer, session_key.address, 10 * USD)]
        )
    ]
    assert events(receipt, collector.payments, "IncomeAllocated") == [
        collector.payments.IncomeAllocated(
            collector.clusters[0], collector.gateway, ROOT, 10 * USD, 0
        )
    ]
    (income,) = events(receipt, waterfall, "IncomeReceived")
    assert income.clusterId == collector.clusters[0]
    assert income.kind == INFERENCE_INCOME
    assert income.ref == ROOT
    assert income.payer == collector.payments.address
    assert stablecoin.balanceOf(waterfall) == balance_before + 10 * USD
    assert collector.balance(customer) == INITIAL_BALANCE - 10 * USD
    assert collector.collected(customer, session_key) == 10 * USD


@pytest.mark.parametrize("parts", ALL_TO_FIRST_CLUSTER, ids=str)
def test_collect__replayed__collects_only_once(collector, customer, session_key, waterfall, parts):
    voucher = collector.voucher(customer, session_key, 10 * USD, parts)
    receipt = collector.collect(voucher, voucher)
    assert incomes(receipt, waterfall) == {collector.clusters[0]: 10 * USD}
    receipt = collector.collect(voucher)
    assert incomes(receipt, waterfall) == {}
    assert events(receipt, collector.payments, "VoucherShort") == []
    assert collector.balance(customer) == INITIAL_BALANCE - 10 * USD


@pytest.mark.parametrize("parts", [FIRST_CLUSTER, [(FIRST_CLUSTER, 2**56 - 1)]], ids=str)
def test_collect__cumulative_amounts_out_of_order__collects_the_largest(
    collector, customer, session_key, parts
):
    amounts = (10 * USD, 4 * USD, 25 * USD, 24 * USD)
    befores = (0, 0, 10 * USD, 0)
    collector.collect(
        *(
            collector.voucher(customer, session_key, amount, parts, before=before)
            for amount, before in zip(amounts, befores, strict=True)
        )
    )
    assert collector.collected(customer, session_key) == 25 * USD
    assert collector.balance(customer) == INITIAL_BALANCE - 25 * USD


def test_collect__several_clusters__fills_the_parts_in_their_order(
    collector, customer, session_key, waterfall
):
    """The voucher covers $10, so the last part gets only $3 of its $5."""
    first, second = collector.clusters
    parts = [(SECOND_CLUSTER, 3 * USD), (FIRST_CLUSTER, 4 * USD), (SECOND_CLUSTER, 5 * USD)]
    receipt = collector.collect(collector.voucher(customer, session_key, 10 * USD, parts))
    assert incomes(receipt, waterfall) == {first: 4 * USD, second: (3 + 3) * USD}


def test_collect__less_allocated_than_promised__leaves_the_rest_for_later(
    collector, customer, session_key, waterfall
):
    receipt = collector.collect(
        collector.voucher(customer, session_key, 10 * USD, [(SECOND_CLUSTER, 7 * USD)])
    )
    assert events(receipt, collector.payments, "VoucherShort") == []
    assert incomes(receipt, waterfall) == {collector.clusters[1]: 7 * USD}
    receipt = collector.collect(collector.voucher(customer, session_key, 10 * USD))
    assert incomes(receipt, waterfall) == {collector.clusters[0]: (10 - 7) * USD}


def test_collect__many_payers__sends_one_payment_per_cluster(
    collector, customer, session_key, relayer, other_holder, waterfall
):
    for payer in (relayer, other_holder):
        collector.payments.depositFor(payer, 5 * USD, sender=customer)
    receipt = collector.collect(
        collector.voucher(customer, session_key, 3 * USD),
        collector.voucher(relayer, relayer, 2 * USD, SECOND_CLUSTER),
        collector.voucher(other_holder, other_holder, USD, [(FIRST_CLUSTER, USD)]),
        collector.voucher(customer, customer, 4 * USD, SECOND_CLUSTER),
    )
    first, second = collector.clusters
    assert incomes(receipt, waterfall) == {first: (3 + 1) * USD, second: (2 + 4) * USD}
    (collected,) = events(receipt, collector.payments, "VouchersCollected")
    assert collected.collectedUsd6 == 10 * USD
    assert collected.entries == [
        entry(customer, session_key.address, 3 * USD),
        entry(relayer, relayer.address, 2 * USD),
        entry(other_holder, other_holder.address, USD),
        entry(customer, customer.address, 4 * USD),
    ]


def test_collect__two_gateways_of_one_key__have_separate_channels(
    collector, customer, session_key, relayer
):
    other = collector.at(relayer)
    collector.payments.authorise(session_key.address, relayer, 5 * USD, FOREVER, sender=customer)
    collector.collect(collector.voucher(customer, session_key, 10 * USD))
    other.collect(other.voucher(customer, session_key, 4 * USD))
    collector.collect(collector.voucher(customer, session_key, 11 * USD))
    assert collector.collected(customer, session_key) == 11 * USD
    assert other.collected(customer, session_key) == 4 * USD
    assert collector.balance(customer) == INITIAL_BALANCE - (11 + 4) * USD


@pytest.mark.parametrize("parts", [FIRST_CLUSTER, [(FIRST_CLUSTER, 2**56 - 1)]], ids=str)
def test_collect__more_than_the_balance__takes_the_balance_now_and_the_rest_later(
    collector, customer, relayer, parts
):
    collector.payments.depositFor(relayer, 5 * USD, sender=customer)
    receipt = collector.collect(collector.voucher(relayer, relayer, 8 * USD, parts))
    assert events(receipt, collector.payments, "VoucherShort") == [
        collector.payments.VoucherShort(
            collector.gateway, relayer, relayer, ShortReason.INSUFFICIENT, 8 * USD, 3 * USD
        )
    ]
    assert collector.collected(relayer, relayer) == 5 * USD
    assert collector.balance(relayer) == 0

    collector.payments.depositFor(relayer, 5 * USD, sender=customer)
    receipt = collector.collect(collector.voucher(relayer, relayer, 8 * USD, parts))
    assert events(receipt, collector.payments, "VoucherShort") == []
    assert collector.collected(relayer, relayer) == 8 * USD
    assert collector.balance(relayer) == 2 * USD


def test_collect__partly_paid_split_is_replayed__takes_nothing_until_it_is_split_anew(
    collector, customer, relayer, waterfall
):
    first, second = collector.clusters
    collector.payments.depositFor(relayer, 5 * USD, sender=customer)
    voucher = collector.voucher(
        relayer, relayer, 8 * USD, [(FIRST_CLUSTER, 4 * USD), (SECOND_CLUSTER, 4 * USD)]
    )
    assert incomes(collector.collect(voucher), waterfall) == {first: 4 * USD, second: USD}

    collector.payments.depositFor(relayer, 5 * USD, sender=customer)
    receipt = collector.collect(voucher, collector.voucher(customer, customer, USD))
    assert events(receipt, collector.payments, "VoucherShort") == [
        collector.payments.VoucherShort(
            collector.gateway, relayer, relayer, ShortReason.OUT_OF_STEP, 8 * USD, 3 * USD
        )
    ]
    assert incomes(receipt, waterfall) == {first: USD}

    receipt = collector.collect(
        collector.voucher(relayer, relayer, 8 * USD, [(SECOND_CLUSTER, 3 * USD)])
    )
    assert incomes(receipt, waterfall) == {second: 3 * USD}
    assert collector.collected(relayer, relayer) == 8 * USD


def test_collect__split_below_the_voucher_is_replayed__collects_only_once(
    collector, customer, session_key
):
    voucher = collector.voucher(customer, session_key, 10 * USD, [(SECOND_CLUSTER, 4 * USD)])
    collector.collect(voucher, voucher)
    collector.collect(voucher)
    assert collector.collected(customer, session_key) == 4 * USD


def test_collect__two_consecutive_splits_in_a_batch__collects_both(
    collector, customer, session_key, waterfall
):
    receipt = collector.collect(
        collector.voucher(customer, session_key, 3 * USD, [(FIRST_CLUSTER, 3 * USD)]),
        collector.voucher(
            customer, session_key, 7 * USD, [(SECOND_CLUSTER, 4 * USD)], before=3 * USD
        ),
    )
    assert incomes(receipt, waterfall) == dict(
        zip(collector.clusters, (3 * USD, 4 * USD), strict=True)
    )


def test_collect__balance_covers_the_split_but_not_the_voucher__logs_no_shortfall(
    collector, customer, relayer
):
    collector.payments.depositFor(relayer, 5 * USD, sender=customer)
    receipt = collector.collect(
        collector.voucher(relayer, relayer, 8 * USD, [(FIRST_CLUSTER, 4 * USD)])
    )
    assert events(receipt, collector.payments, "VoucherShort") == []
    assert collector.balance(relayer) == USD


@pytest.mark.parametrize("parts", [FIRST_CLUSTER, [(FIRST_CLUSTER, 2**56 - 1)]], ids=str)
@pytest.mark.parametrize("cumulative", [10, 30, 45])
def test_collect__channel_has_a_lock__uses_the_lock_before_the_balance(
    collector, customer, session_key, parts, cumulative
):
    until = int(chain.pending_timestamp) + 3_600
    collector.lock(customer, session_key, 30 * USD, until)
    collector.collect(collector.voucher(customer, session_key, cumulative * USD, parts))
    left = max(0, 30 - cumulative) * USD
    channel = collector.channel(customer, session_key)
    assert channel.lockedUsd6 == left
    assert channel.lockedUntil == (until if left else 0)
    assert collector.balance(customer) == INITIAL_BALANCE - max(30, cumulative) * USD
    assert channel.collectedUsd6 == cumulative * USD


def test_collect__no_vouchers__logs_an_empty_batch(collector, waterfall):
    receipt = collector.collect()
    (collected,) = events(receipt, collector.payments, "VouchersCollected")
    assert collected.collectedUsd6 == 0
    assert list(collected.entries) == []
    assert incomes(receipt, waterfall) == {}


def test_collect__signed_by_the_payer_itself__needs_no_session_key(collector, customer):
    collector.collect(collector.voucher(customer, customer, INITIAL_BALANCE))
    assert collector.balance(customer) == 0
    assert collector.collected(customer, key_of("nobody")) == 0


@pytest.mark.parametrize("order", [(FIRST_CLUSTER, 1, 2, 3), (3, 2, 1, 0), (2, 0, 3, 1)], ids=str)
def test_collect__in_any_order__gives_the_same_balances(collector, customer, session_key, order):
    vouchers = [
        collector.voucher(customer, session_key, 10 * USD),
        collector.voucher(customer, customer, 5 * USD, [(SECOND_CLUSTER, 5 * USD)]),
        collector.voucher(customer, session_key, 20 * USD),
        collector.voucher(customer, key_of("stranger"), 50 * USD),
    ]
    collector.collect(*(vouchers[each] for each in order))
    assert collector.balance(customer) == INITIAL_BALANCE - (20 + 5) * USD
    assert collector.collected(customer, session_key) == 20 * USD
    assert collector.collected(customer, customer) == 5 * USD


def test_collect__vouchers_without_a_split__cost_2000_gas_less_each(
    collector, customer, session_key
):
    """Each batch has ten vouchers that each add one unit."""

    def gas(first: int, parts: Parts) -> int:
        steps = range(first, first + 10)
        vouchers = [collector.voucher(customer, session_key, n, parts, before=n - 1) for n in steps]
        return int(collector.collect(*vouchers).gas_used)

    collector.collect(collector.voucher(customer, session_key, 1))
    in_parts = gas(2, [(FIRST_CLUSTER, 1)])
    assert gas(12, 0) < in_parts - 10 * 2_000
    assert collector.collected(customer, session_key) == 1 + 10 + 10
