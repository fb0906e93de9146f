"""What a batch brings, and to whom: newly due amounts of any payers, exactly allocated."""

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


def income_by_cluster(receipt: ReceiptAPI, waterfall: ContractInstance) -> dict[int, int]:
    return {
        int(event.clusterId): int(event.amountUsd6)
        for event in events(receipt, waterfall, "IncomeReceived")
    }


def packed_entry(payer: AccountAPI, key: str, amount: int) -> int:
    return int(payer.address, 16) << 96 | int(key, 16) % 2**40 << 56 | amount


UNCAPPED_SPLIT = [(FIRST_CLUSTER, 2**56 - 1)]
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
    receipt = collector.collect(
        collector.voucher(customer, session_key, cumulative=10 * USD, parts=parts)
    )

    assert events(receipt, collector.payments, "VouchersCollected") == [
        collector.payments.VouchersCollected(
            collector.gateway,
            ROOT,
            10 * USD,
            [packed_entry(customer, session_key.address, 10 * USD)],
        )
    ]
    assert events(receipt, collector.payments, "IncomeAllocated") == [
        collector.payments.IncomeAllocated(
            collector.clusters[0], collector.gateway, ROOT, 10 * USD, feeUsd6=0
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
    voucher = collector.voucher(customer, session_key, cumulative=10 * USD, parts=parts)
    receipt = collector.collect(voucher, voucher)
    assert income_by_cluster(receipt, waterfall) == {collector.clusters[0]: 10 * USD}

    receipt = collector.collect(voucher)
    assert income_by_cluster(receipt, waterfall) == {}
    assert events(receipt, collector.payments, "VoucherShort") == []
    assert collector.balance(customer) == INITIAL_BALANCE - 10 * USD


@pytest.mark.parametrize("parts", [FIRST_CLUSTER, UNCAPPED_SPLIT], ids=["plain", "split"])
def test_collect__cumulative_amounts_out_of_order__collects_the_largest(
    collector, customer, session_key, parts
):
    collector.collect(
        collector.voucher(customer, session_key, cumulative=10 * USD, parts=parts, before=0),
        collector.voucher(customer, session_key, cumulative=4 * USD, parts=parts, before=0),
        collector.voucher(customer, session_key, cumulative=25 * USD, parts=parts, before=10 * USD),
        collector.voucher(customer, session_key, cumulative=24 * USD, parts=parts, before=0),
    )

    assert collector.collected(customer, session_key) == 25 * USD
    assert collector.balance(customer) == INITIAL_BALANCE - 25 * USD


def test_collect__several_clusters__fills_the_parts_in_their_order(
    collector, customer, session_key, waterfall
):
    """The voucher covers $10, so the last part gets only $3 of its $5."""
    first, second = collector.clusters
    parts = [(SECOND_CLUSTER, 3 * USD), (FIRST_CLUSTER, 4 * USD), (SECOND_CLUSTER, 5 * USD)]
    receipt = collector.collect(
        collector.voucher(customer, session_key, cumulative=10 * USD, parts=parts)
    )
    assert income_by_cluster(receipt, waterfall) == {first: 4 * USD, second: (3 + 3) * USD}


def test_collect__less_allocated_than_promised__leaves_the_rest_for_later(
    collector, customer, session_key, waterfall
):
    receipt = collector.collect(
        collector.voucher(
            customer, session_key, cumulative=10 * USD, parts=[(SECOND_CLUSTER, 7 * USD)]
        )
    )
    assert events(receipt, collector.payments, "VoucherShort") == []
    assert income_by_cluster(receipt, waterfall) == {collector.clusters[1]: 7 * USD}
    receipt = collector.collect(
        collector.voucher(customer, session_key, cumulative=10 * USD, parts=FIRST_CLUSTER)
    )
    assert income_by_cluster(receipt, waterfall) == {collector.clusters[0]: (10 - 7) * USD}


def test_collect__many_payers__sends_one_payment_per_cluster(
    collector, customer, session_key, relayer, other_holder, waterfall
):
    second_payer = relayer
    third_payer = other_holder
    for payer in (second_payer, third_payer):
        collector.payments.depositFor(payer, 5 * USD, sender=customer)
    receipt = collector.collect(
        collector.voucher(customer, session_key, cumulative=3 * USD, parts=FIRST_CLUSTER),
        collector.voucher(second_payer, second_payer, cumulative=2 * USD, parts=SECOND_CLUSTER),
        collector.voucher(third_payer, third_payer, USD, [(FIRST_CLUSTER, USD)]),
        collector.voucher(customer, customer, cumulative=4 * USD, parts=SECOND_CLUSTER),
    )

    first, second = collector.clusters
    assert income_by_cluster(receipt, waterfall) == {first: (3 + 1) * USD, second: (2 + 4) * USD}
    (collected,) = events(receipt, collector.payments, "VouchersCollected")
    assert collected.collectedUsd6 == 10 * USD
    assert collected.entries == [
        packed_entry(customer, session_key.address, 3 * USD),
        packed_entry(second_payer, second_payer.address, 2 * USD),
        packed_entry(third_payer, third_payer.address, USD),
        packed_entry(customer, customer.address, 4 * USD),
    ]


def test_collect__two_gateways_of_one_key__have_separate_channels(
    collector, customer, session_key, relayer
):
    second_gateway = relayer
    other = collector.at(second_gateway)
    collector.payments.authorise(
        session_key.address, second_gateway, 5 * USD, FOREVER, sender=customer
    )
    collector.collect(collector.voucher(customer, session_key, cumulative=10 * USD))
    other.collect(other.voucher(customer, session_key, cumulative=4 * USD))
    collector.collect(collector.voucher(customer, session_key, cumulative=11 * USD))
    assert collector.collected(customer, session_key) == 11 * USD
    assert other.collected(customer, session_key) == 4 * USD
    assert collector.balance(customer) == INITIAL_BALANCE - (11 + 4) * USD


@pytest.mark.parametrize("parts", [FIRST_CLUSTER, UNCAPPED_SPLIT], ids=["plain", "split"])
def test_collect__more_than_the_balance__takes_the_balance_now_and_the_rest_later(
    collector, customer, relayer, parts
):
    payer = relayer
    collector.payments.depositFor(payer, 5 * USD, sender=customer)
    receipt = collector.collect(collector.voucher(payer, payer, cumulative=8 * USD, parts=parts))
    assert events(receipt, collector.payments, "VoucherShort") == [
        collector.payments.VoucherShort(
            collector.gateway,
            payer,
            payer,
            ShortReason.INSUFFICIENT,
            cumulativeUsd6=8 * USD,
            shortUsd6=(8 - 5) * USD,
        )
    ]
    assert collector.collected(payer, payer) == 5 * USD
    assert collector.balance(payer) == 0

    collector.payments.depositFor(payer, 5 * USD, sender=customer)
    receipt = collector.collect(collector.voucher(payer, payer, cumulative=8 * USD, parts=parts))
    assert events(receipt, collector.payments, "VoucherShort") == []
    assert collector.collected(payer, payer) == 8 * USD
    assert collector.balance(payer) == (5 + 5 - 8) * USD


def test_collect__partly_paid_split_is_replayed__takes_nothing_until_it_is_split_anew(
    collector, customer, relayer, waterfall
):
    """A split is valid only while the collected amount is the same as when it was made."""
    payer = relayer
    first, second = collector.clusters
    collector.payments.depositFor(payer, 5 * USD, sender=customer)
    voucher = collector.voucher(
        payer,
        payer,
        cumulative=8 * USD,
        parts=[(FIRST_CLUSTER, 4 * USD), (SECOND_CLUSTER, 4 * USD)],
    )

    # The payer's $5 cover the first part and $1 of the second.
    assert income_by_cluster(collector.collect(voucher), waterfall) == {first: 4 * USD, second: USD}

    collector.payments.depositFor(payer, 5 * USD, sender=customer)

    # Despite the new deposit, the replay takes nothing. Only the customer's $1 is collected.
    receipt = collector.collect(voucher, collector.voucher(customer, customer, USD, FIRST_CLUSTER))
    assert events(receipt, collector.payments, "VoucherShort") == [
        collector.payments.VoucherShort(
            collector.gateway,
            payer,
            payer,
            ShortReason.OUT_OF_STEP,
            cumulativeUsd6=8 * USD,
            shortUsd6=3 * USD,
        )
    ]
    assert income_by_cluster(receipt, waterfall) == {first: USD}

    receipt = collector.collect(
        collector.voucher(payer, payer, cumulative=8 * USD, parts=[(SECOND_CLUSTER, 3 * USD)])
    )
    assert income_by_cluster(receipt, waterfall) == {second: 3 * USD}
    assert collector.collected(payer, payer) == 8 * USD


def test_collect__split_below_the_voucher_is_replayed__collects_only_once(
    collector, customer, session_key
):
    voucher = collector.voucher(
        customer, session_key, cumulative=10 * USD, parts=[(SECOND_CLUSTER, 4 * USD)]
    )
    collector.collect(voucher, voucher)
    collector.collect(voucher)
    assert collector.collected(customer, session_key) == 4 * USD


def test_collect__two_consecutive_splits_in_a_batch__collects_both(
    collector, customer, session_key, waterfall
):
    receipt = collector.collect(
        collector.voucher(
            customer, session_key, cumulative=3 * USD, parts=[(FIRST_CLUSTER, 3 * USD)]
        ),
        collector.voucher(
            customer,
            session_key,
            cumulative=7 * USD,
            parts=[(SECOND_CLUSTER, 4 * USD)],
            before=3 * USD,
        ),
    )

    first, second = collector.clusters
    assert income_by_cluster(receipt, waterfall) == {first: 3 * USD, second: 4 * USD}


def test_collect__balance_covers_the_split_but_not_the_voucher__logs_no_shortfall(
    collector, customer, relayer
):
    collector.payments.depositFor(relayer, 5 * USD, sender=customer)
    receipt = collector.collect(
        collector.voucher(relayer, relayer, cumulative=8 * USD, parts=[(FIRST_CLUSTER, 4 * USD)])
    )
    assert events(receipt, collector.payments, "VoucherShort") == []
    assert collector.balance(relayer) == (5 - 4) * USD


@pytest.mark.parametrize("parts", [FIRST_CLUSTER, UNCAPPED_SPLIT], ids=["plain", "split"])
@pytest.mark.parametrize(
    ("cumulative", "still_locked", "beyond_lock"),
    [(10, 20, 0), (30, 0, 0), (45, 0, 15)],
    ids=["part of the lock", "the whole lock", "more than the lock"],
)
def test_collect__channel_has_a_lock__uses_the_lock_before_the_balance(
    collector, customer, session_key, parts, cumulative, still_locked, beyond_lock
):
    until = int(chain.pending_timestamp) + 3_600
    collector.lock(customer, session_key, 30 * USD, until)
    collector.collect(collector.voucher(customer, session_key, cumulative * USD, parts))
    channel = collector.channel(customer, session_key)
    assert channel.lockedUsd6 == still_locked * USD
    assert channel.lockedUntil == (until if still_locked else 0)
    assert collector.balance(customer) == INITIAL_BALANCE - (30 + beyond_lock) * USD
    assert channel.collectedUsd6 == cumulative * USD


def test_collect__no_vouchers__logs_an_empty_batch(collector, waterfall):
    receipt = collector.collect()
    (collected,) = events(receipt, collector.payments, "VouchersCollected")
    assert collected.collectedUsd6 == 0
    assert list(collected.entries) == []
    assert income_by_cluster(receipt, waterfall) == {}


def test_collect__signed_by_the_payer_itself__needs_no_session_key(collector, customer):
    collector.collect(collector.voucher(customer, customer, cumulative=INITIAL_BALANCE))
    assert collector.balance(customer) == 0
    assert collector.collected(customer, key_of("nobody")) == 0


@pytest.mark.parametrize("order", [(0, 1, 2, 3), (3, 2, 1, 0), (2, 0, 3, 1)], ids=str)
def test_collect__in_any_order__gives_the_same_balances(collector, customer, session_key, order):
    """The $20 voucher includes the $10 one. The stranger's key is not authorised."""
    vouchers = [
        collector.voucher(customer, session_key, cumulative=10 * USD),
        collector.voucher(
            customer, customer, cumulative=5 * USD, parts=[(SECOND_CLUSTER, 5 * USD)]
        ),
        collector.voucher(customer, session_key, cumulative=20 * USD),
        collector.voucher(customer, key_of("stranger"), cumulative=50 * USD),
    ]
    collector.collect(*(vouchers[index] for index in order))
    assert collector.balance(customer) == INITIAL_BALANCE - (20 + 5) * USD
    assert collector.collected(customer, session_key) == 20 * USD
    assert collector.collected(customer, customer) == 5 * USD


def test_collect__vouchers_without_a_split__cost_2000_gas_less_each(
    collector, customer, session_key
):
    """Each batch has ten vouchers that each add one unit."""

    def gas_of_ten(first: int, parts: Parts) -> int:
        steps = range(first, first + 10)
        vouchers = [
            collector.voucher(customer, session_key, cumulative=n, parts=parts, before=n - 1)
            for n in steps
        ]
        return int(collector.collect(*vouchers).gas_used)

    # Keep the one-time costs of a first collection out of the comparison.
    collector.collect(collector.voucher(customer, session_key, cumulative=1))

    with_split = gas_of_ten(first=2, parts=[(FIRST_CLUSTER, 1)])
    without_split = gas_of_ten(first=12, parts=FIRST_CLUSTER)

    assert without_split < with_split - 10 * 2_000
    assert collector.collected(customer, session_key) == 1 + 10 + 10
