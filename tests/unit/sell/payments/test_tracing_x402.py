"""Traces of x402 payments on a chain, for every path that one can take."""

from dataclasses import replace
from fractions import Fraction
from typing import NamedTuple

import pytest
from ape import chain
from ape.api import AccountAPI
from rich.console import Console

from rackstream.domain.errors import Incoherent
from rackstream.domain.revenue.payment_trace import Event, Place
from rackstream.domain.types import ClusterId
from rackstream.sell.payments.tables import trace_tables
from tests.support.contracts import x402
from tests.support.contracts.payments import FEE_NOTICE
from tests.support.contracts.scenario import USD
from tests.support.gateway.receipts import amount_in, follow

HOUR, DAY = 3_600, 86_400


class Purchase(NamedTuple):
    payer: AccountAPI
    paid: int
    used: int
    nonce: int


def places_and_amounts(trace):
    return [(part.place, part.amount) for part in trace.parts]


def test_follow__settled__income_and_credit_are_the_payment(exact, record, customer, attacker):
    """The unused part becomes the payer's credit."""
    bought = (
        Purchase(customer, paid=5 * USD, used=2 * USD, nonce=1),
        Purchase(attacker, paid=USD, used=USD, nonce=2),
        Purchase(customer, paid=9, used=4, nonce=3),
    )
    traces = [follow(record, signed) for signed in exact.settle(*bought)]

    assert [amount_in(trace, Place.CREDIT) for trace in traces] == [3 * USD, 0, 5]
    assert [amount_in(trace, Place.UNDISTRIBUTED) for trace in traces] == [2 * USD, USD, 4]
    assert [trace.paid_usd6 for trace in traces] == [5 * USD, USD, 9]
    assert [step.event for step in traces[0].steps] == [
        Event.SETTLED, Event.CREDITED, Event.RECEIVED,
    ]  # fmt: skip
    assert traces[2].steps[0].of_usd6 == 6 * USD + 9
    assert traces[0].transfer is not None
    assert traces[0].transfer.nonce == x402.nonce_of(1)


def test_follow__two_payments_of_one_payer__credits_only_the_partly_used_one(
    exact, record, customer
):
    bought = (
        Purchase(customer, paid=50, used=50, nonce=1),
        Purchase(customer, paid=70, used=30, nonce=2),
    )
    traces = [follow(record, signed) for signed in exact.settle(*bought)]
    assert [amount_in(trace, Place.CREDIT) for trace in traces] == [0, 70 - 30]


def test_follow__nothing_used__is_all_credit(exact, record, customer):
    (proven,) = exact.settle(Purchase(customer, paid=50, used=0, nonce=1))
    trace = follow(record, proven)
    assert [(part.place, part.amount, part.who) for part in trace.parts] == [
        (Place.CREDIT, 50, customer.address)
    ]


def test_follow__a_platform_fee__takes_its_part_of_what_was_used(exact, record, customer, admin):
    """The fee is 2.5 %."""
    record.system().payments.schedulePlatformFee(250, sender=admin)
    chain.pending_timestamp = int(chain.pending_timestamp) + FEE_NOTICE
    bought = (
        Purchase(customer, paid=100, used=33, nonce=1),
        Purchase(customer, paid=1_000_000, used=1_000_000, nonce=2),
    )

    traces = [follow(record, signed) for signed in exact.settle(*bought)]

    fee = 1_000_033 * 250 // 10_000
    assert amount_in(traces[0], Place.PLATFORM) == Fraction(33 * fee, 1_000_033)
    assert sum(amount_in(trace, Place.PLATFORM) for trace in traces) == fee


def test_follow__settled_ahead__waits_and_then_is_what_was_used(exact, record, customer):
    """The customer pays $5 in advance. The gateway later reports that $3 were not used."""
    bought = Purchase(customer, paid=5 * USD, used=2 * USD, nonce=1)
    receipt = exact.receipt(*bought)
    batch = exact.ahead(bought)
    waiting = follow(record, exact.unproven(receipt))
    (proven,) = exact.proven([receipt])
    assert proven.root is not None
    exact.till.allocate(batch.entries, credits={0: 3 * USD}, root=proven.root)

    trace = follow(record, proven)

    assert places_and_amounts(waiting) == [(Place.PENDING, 5 * USD)]
    assert [step.event for step in waiting.steps] == [Event.SETTLED_AHEAD]
    assert amount_in(trace, Place.CREDIT) == 3 * USD
    assert amount_in(trace, Place.UNDISTRIBUTED) == 2 * USD
    assert [step.event for step in trace.steps] == [
        Event.SETTLED_AHEAD, Event.ALLOCATED, Event.CREDITED, Event.RECEIVED,
    ]  # fmt: skip
    # The earlier receipt, which has no proof, gives the same result.
    assert follow(record, exact.unproven(receipt)).parts == trace.parts


def test_follow__usage_not_reported_for_a_day__the_whole_payment_is_income(
    exact, record, customer, attacker
):
    """The customer pays $5 in advance, and the gateway never reports its use."""
    bought = Purchase(customer, paid=5 * USD, used=2 * USD, nonce=1)
    batch = exact.ahead(bought)
    chain.pending_timestamp = int(chain.pending_timestamp) + DAY
    exact.till.pass_on(batch.entries, attacker)

    trace = follow(record, exact.unproven(exact.receipt(*bought)))

    assert [step.event for step in trace.steps] == [
        Event.SETTLED_AHEAD, Event.PASSED_ON, Event.RECEIVED,
    ]  # fmt: skip
    assert places_and_amounts(trace) == [(Place.UNDISTRIBUTED, 5 * USD)]


def test_follow__brought_by_somebody_else__waits_for_the_sweep_and_shows_the_refund(
    exact, record, customer, attacker, keeper, deployer
):
    stranger = attacker
    gateway = keeper
    system = record.system()
    receipt = exact.receipt(*Purchase(customer, paid=5 * USD, used=2 * USD, nonce=1))
    proven = exact.unproven(receipt)
    unpaid = follow(record, proven)

    # A stranger submits the customer's payment straight to the stablecoin.
    exact.front(payer=customer, value=5 * USD, name=1, by=stranger)
    fronted = follow(record, proven)
    # A later settlement does not sweep the payment.
    exact.settle(Purchase(customer, paid=7, used=7, nonce=2))

    # The gateway refunds the unused $3.
    system.stablecoin.mint(gateway, 3 * USD, sender=deployer)
    system.stablecoin.approve(system.payments, 3 * USD, sender=gateway)
    leaf = receipt.message(exact.books.domain).struct_hash
    system.payments.refund(customer, 3 * USD, leaf, sender=gateway)

    # The payment is swept together with another of $1.
    exact.front(payer=customer, value=USD, name=3, by=stranger)
    system.settler.sweep(exact.till.cluster, gateway, sender=stranger)

    trace = follow(record, proven)

    assert places_and_amounts(unpaid) == [(Place.DUE, 5 * USD)]
    assert unpaid.transfer is None
    assert places_and_amounts(fronted) == [(Place.UNSWEPT, 5 * USD)]
    assert [(step.event, int(step.amount)) for step in trace.steps] == [
        (Event.EXTERNAL, 5 * USD),
        (Event.REFUNDED, 3 * USD),
        (Event.SWEPT, 5 * USD),
        (Event.RECEIVED, 5 * USD),
    ]
    assert trace.steps[2].of_usd6 == (5 + 1) * USD
    # The refund is the gateway's own money: the cluster has all of the payment.
    assert amount_in(trace, Place.UNDISTRIBUTED) == 5 * USD


def test_follow__receipt_states_other_usage_than_the_batch__is_refused(exact, record, customer):
    exact.settle(Purchase(customer, paid=50, used=20, nonce=1))
    (other,) = exact.proven([exact.receipt(*Purchase(customer, paid=50, used=30, nonce=1))])
    with pytest.raises(Incoherent, match="this payment's usage with the Merkle root"):
        follow(record, other)


def test_follow__same_nonce_was_paid_to_another_cluster__is_still_due(exact, record, customer):
    """A receipt's id names only the payer and the nonce. This one's 50 were never paid."""
    exact.settle(Purchase(customer, paid=50, used=20, nonce=1))
    receipt = exact.receipt(*Purchase(customer, paid=50, used=20, nonce=1))
    other = replace(receipt, cluster_id=ClusterId(int(receipt.cluster_id) + 1))
    assert amount_in(follow(record, exact.unproven(other)), Place.DUE) == 50


def test_follow__distributed_to_the_last_holder__adds_up_exactly(
    exact, record, income_cluster, customer, session_key
):
    """Holders earn in proportion to the used parts."""
    exact.settle(Purchase(customer, paid=20 * USD, used=20 * USD, nonce=0))
    proven = exact.settle(
        Purchase(customer, paid=9_000_007, used=7_000_003, nonce=1),
        Purchase(customer, paid=1_000, used=999, nonce=2),
    )
    income_cluster.distribute()
    chain.pending_timestamp = int(chain.pending_timestamp) + 5 * HOUR
    chain.mine()

    traces = [follow(record, signed) for signed in proven]

    for trace, paid in zip(traces, (9_000_007, 1_000), strict=True):
        assert sum((part.amount for part in trace.parts), Fraction(0)) == paid
        assert amount_in(trace, Place.HOLDER) > 0
        assert amount_in(trace, Place.STREAMING) > 0
        assert trace.steps[-1].event is Event.STREAMED
    shares = [amount_in(trace, Place.HOLDER) for trace in traces]
    assert shares[0] / shares[1] == Fraction(7_000_003, 999)


def test_trace_tables__x402_payment__show_its_credit_and_total(exact, record, customer):
    (proven,) = exact.settle(Purchase(customer, paid=5 * USD, used=2 * USD, nonce=1))
    output = Console(width=200, record=True)
    for table in trace_tables(follow(record, proven)):
        output.print(table)
    shown = output.export_text()
    assert "credit for the unused part" in shown
    assert "paid by x402" in shown
    assert "5,000,000" in shown
