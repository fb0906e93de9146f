"""Traces of vouchers' payments: exact, additive, and equal to what contracts hold and pay."""

import json
from dataclasses import replace
from fractions import Fraction
from typing import Any

import pytest
from ape import chain

from rackstream.chain.client import ChainClient
from rackstream.chain.views import EARNED_SCALE
from rackstream.domain.errors import BadSignature, Incoherent, NodeRefused, NotFound
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.payments.work import NO_MODEL, model_id_of
from rackstream.domain.revenue.payment_trace import Event, PaymentTrace, Place, ProvenReceipt
from rackstream.domain.types import Address
from tests.support.contracts.payments import FEE_NOTICE
from tests.support.contracts.scenario import SHARE, USD
from tests.support.deployments.record import Record
from tests.support.gateway.receipts import amount_in, by_place, follow

HOUR = 3_600


def follow_all(record: Record, proven: list[ProvenReceipt]) -> list[PaymentTrace]:
    return [follow(record, signed) for signed in proven]


@pytest.fixture
def forgetful_node(monkeypatch: pytest.MonkeyPatch) -> None:
    """It keeps every block, and of the states the newest alone."""
    call = ChainClient.call

    async def answered(
        client: ChainClient, to: Address, data: bytes, *, block: int | str = "latest", **rest: Any
    ) -> bytes:
        if block not in ("latest", (await client.block()).number):
            raise NodeRefused("eth_call", -32_000, "missing trie node")
        return await call(client, to, data, block=block, **rest)

    monkeypatch.setattr(ChainClient, "call", answered)


def test_follow__collected_and_not_distributed__is_undistributed_income(record, charged):
    """Two requests, of $3 and $7, are collected in one batch."""
    first, second = follow_all(record, charged(3 * USD, 7 * USD))

    assert amount_in(first, Place.UNDISTRIBUTED) == 3 * USD
    assert [step.event for step in second.steps] == [Event.COLLECTED, Event.RECEIVED]
    assert second.steps[1].of_usd6 == 10 * USD


def test_follow__a_platform_fee__takes_its_part_of_each(record, charged, admin):
    record.system().payments.schedulePlatformFee(250, sender=admin)
    chain.pending_timestamp = int(chain.pending_timestamp) + FEE_NOTICE

    traces = follow_all(record, charged(33, 1_000_000))

    fee = record.system().payments.treasuryOwedUsd6()
    assert fee == 1_000_033 * 250 // 10_000
    assert sum(amount_in(trace, Place.PLATFORM) for trace in traces) == fee
    assert amount_in(traces[0], Place.PLATFORM) == Fraction(33 * fee, 1_000_033)


def test_follow__models_of_several_owners__each_pays_its_own_royalty(
    record, counter, income_cluster, admin, customer, session_key, other_holder, keeper
):
    """One batch has four requests: one for an unregistered model, two at a royalty of 7.33 %, and
    one at 10 %. The platform fee is 2.5 %."""
    system = record.system()
    system.payments.schedulePlatformFee(250, sender=admin)
    chain.pending_timestamp = int(chain.pending_timestamp) + FEE_NOTICE
    payees = {}
    for name, payee, bps in (("small", other_holder, 733), ("large", keeper, 1_000)):
        model = system.models.register(name, payee, bps, bytes(32), sender=other_holder)
        payees[bytes(model.return_value)] = payee
    till = counter.till
    model_till = replace(till, clusters=till.clusters * 3, models=(NO_MODEL, *sorted(payees)))
    charges = {"unregistered": (1_000_003,), "small": (33, 2_000_017), "large": (777_777,)}
    owner = Address(str(other_holder.address))
    model_index = {"unregistered": 0} | {
        name: model_till.models.index(model_id_of(owner, name)) for name in ("small", "large")
    }
    receipts = [
        replace(
            counter.receipt(customer, session_key, income_cluster.cluster_id, charge), model=name
        )
        for name, amounts in charges.items()
        for charge in amounts
    ]
    proven = counter.proven(receipts)
    parts = [(model_index[name], sum(amounts)) for name, amounts in charges.items()]
    spent = till.collected(customer, session_key) + sum(amount for _, amount in parts)
    assert proven[0].root is not None
    model_till.collect(model_till.voucher(customer, session_key, spent, parts), root=proven[0].root)

    traces = follow_all(record, proven)

    paid = sum(amount for _, amount in parts)
    fee = paid * 250 // 10_000
    royalties = {
        other_holder: sum(charges["small"]) * 733 // 10_000,
        keeper: sum(charges["large"]) * 1_000 // 10_000,
    }

    # Each payee's traced parts add up to what the contract owes it.
    for payee, royalty in royalties.items():
        assert system.payments.royaltyOwedUsd6(payee) == royalty
        found = [
            part.amount
            for trace in traces
            for part in trace.parts
            if (part.place, part.who) == (Place.ROYALTY, payee.address)
        ]
        assert sum(found) == royalty

    # The unregistered model pays no royalty. The request of 33 units pays its part of its model's.
    assert amount_in(traces[0], Place.ROYALTY) == 0
    small = sum(charges["small"])
    assert amount_in(traces[1], Place.ROYALTY) == Fraction(33 * royalties[other_holder], small)

    # All requests share the fee in proportion, and the rest is the cluster's income.
    assert [amount_in(trace, Place.PLATFORM) for trace in traces] == [
        Fraction(fee * trace.receipt.charge_usd6, paid) for trace in traces
    ]
    income = paid - fee - sum(royalties.values())
    assert sum(amount_in(trace, Place.UNDISTRIBUTED) for trace in traces) == income
    assert traces[0].steps[1].of_usd6 == income


def test_follow__nothing_collected_yet__is_due(
    record, counter, income_cluster, customer, session_key
):
    (proven,) = counter.proven(
        [counter.receipt(customer, session_key, income_cluster.cluster_id, charge_usd6=5)]
    )
    trace = follow(record, replace(proven, root=None, proof=()))
    assert amount_in(trace, Place.DUE) == 5
    assert trace.steps == []


def test_follow__balance_too_low__pays_each_request_pro_rata_and_the_rest_later(
    record, charged, counter, customer, session_key
):
    """The customer's balance is $100, so each of the first two requests is a sixth short."""
    proven = charged(90 * USD, 30 * USD)
    short = follow_all(record, proven)
    record.system().payments.deposit(50 * USD, sender=customer)
    more = charged(12 * USD)

    assert [amount_in(trace, Place.DUE) for trace in short] == [15 * USD, 5 * USD]
    assert sum(amount_in(trace, Place.UNDISTRIBUTED) for trace in short) == 100 * USD
    paid = follow_all(record, [*proven, *more])
    assert [amount_in(trace, Place.DUE) for trace in paid] == [0, 0, 0]
    assert sum(amount_in(trace, Place.UNDISTRIBUTED) for trace in paid) == (90 + 30 + 12) * USD
    assert [step.event for step in paid[0].steps] == [Event.COLLECTED, Event.RECEIVED] * 2


def test_follow__the_waterfall_paused__is_owed_until_it_is_forwarded(
    record, charged, income_cluster, guardian, customer
):
    income_cluster.waterfall.pauseInflow(HOUR, sender=guardian)
    proven = charged(2 * USD, 3 * USD)
    deferred = follow_all(record, proven)
    income_cluster.waterfall.resumeInflow(sender=guardian)
    record.system().payments.forward(income_cluster.cluster_id, proven[0].root, sender=customer)

    assert [amount_in(trace, Place.DEFERRED) for trace in deferred] == [2 * USD, 3 * USD]
    forwarded = follow_all(record, proven)
    assert [amount_in(trace, Place.UNDISTRIBUTED) for trace in forwarded] == [2 * USD, 3 * USD]


def test_follow__down_to_the_holders__is_what_everybody_holds_and_can_claim(
    record, charged, income_cluster, holder, other_holder, trustee, keeper, forgetful_node
):
    """These three receipts are the cluster's only income, so their traces must add up to the
    contracts' totals."""
    # The senior tranche is owed $7 when the first two requests are distributed.
    income_cluster.senior.accrue(7 * USD, 0, sender=keeper)
    proven = charged(11 * USD, 13 * USD + 1)
    income_cluster.distribute(at=income_cluster.start + HOUR - 60)

    # Shares change hands before the third request and the second distribution.
    income_cluster.scenario.attest(other_holder)
    income_cluster.share.transfer(other_holder, 333 * SHARE, sender=holder)
    proven += charged(5 * USD + 7)
    chain.pending_timestamp = income_cluster.start + HOUR + 5
    income_cluster.report(0, energy_wh=400)
    income_cluster.distribute()

    # The trustee draws $1 from the reserve, and the new holder names a payee.
    income_cluster.waterfall.drawReserve(
        income_cluster.cluster_id, 10**6, trustee, b"\x01" * 32, sender=trustee
    )
    income_cluster.share.setPayee(keeper, sender=other_holder)
    chain.mine(timestamp=income_cluster.start + 9 * HOUR)

    traces = follow_all(record, proven)

    state = income_cluster.waterfall.state(income_cluster.cluster_id)
    stream = income_cluster.share.streamState()
    together = by_place(traces)

    def total_in(place: Place) -> Fraction:
        return sum((amount for key, amount in together.items() if key[0] is place), Fraction(0))

    assert total_in(Place.OPERATOR) == state.operatorEarned
    assert total_in(Place.ESCROW) == state.escrowed
    assert together[Place.TRANCHE, str(income_cluster.senior.address), None] == 7 * USD
    assert total_in(Place.RESERVE) == state.reserveAssigned - state.reserveDrawn
    assert total_in(Place.DRAWN) == state.reserveDrawn == 10**6

    # Traces are exact fractions, so they may differ from the contract by less than one unit.
    assert abs(total_in(Place.STREAMING) - Fraction(int(stream.unstreamed), EARNED_SCALE)) < 1
    for account, payee in ((holder, None), (other_holder, keeper.address)):
        exact = together[Place.HOLDER, account.address, payee]
        earned = Fraction(int(income_cluster.share.accountState(account).earned), EARNED_SCALE)
        assert abs(exact - earned) < 1
    assert total_in(Place.HOLDER) + total_in(Place.STREAMING) == state.holdersStreamed
    # The first payment was distributed again when its escrow was released.
    assert [step.event for step in traces[0].steps].count(Event.DISTRIBUTED) == 2


def test_follow__income_assigned__is_the_payees(
    record, charged, income_cluster, holder, keeper, admin, relayer
):
    """The income of 250 of the holder's 1,000 shares is assigned."""
    from rackstream.chain import roles

    record.system().authority.grantRole(roles.ENCUMBRANCER_ROLE, relayer, 0, sender=admin)
    income_cluster.share.encumber(relayer, 400 * SHARE, sender=holder)
    income_cluster.share.assignIncome(relayer, 250 * SHARE, keeper, sender=holder)
    proven = charged(40 * USD)
    income_cluster.distribute()
    chain.mine(timestamp=int(chain.pending_timestamp) + 30 * HOUR)

    (trace,) = follow_all(record, proven)

    (mine,) = [part for part in trace.parts if part.place is Place.HOLDER and not part.is_assigned]
    (given,) = [part for part in trace.parts if part.is_assigned]
    assert given.who == holder.address
    assert given.payee == keeper.address
    assert mine.amount == 3 * given.amount
    _, earned, _ = income_cluster.share.interestState(holder, keeper)
    assert abs(given.amount - Fraction(int(earned), EARNED_SCALE)) < 1


def test_follow__forged_receipt_or_wrong_root__is_refused(record, charged):
    (proven,) = charged(4 * USD)
    (other,) = charged(1)
    forged: Receipt = replace(proven.receipt, charge_usd6=3 * USD)
    with pytest.raises(BadSignature):
        follow(record, replace(proven, receipt=forged))
    with pytest.raises(Incoherent):
        follow(record, replace(proven, root=other.root))


def test_follow__under_a_root_that_was_never_collected__not_found(
    record, counter, income_cluster, customer, session_key
):
    (proven,) = counter.proven(
        [counter.receipt(customer, session_key, income_cluster.cluster_id, charge_usd6=5)]
    )
    with pytest.raises(NotFound):
        follow(record, proven)


def test_trace__saved_receipt__shows_every_amount(terminal, charged, income_cluster, tmp_path):
    (proven, _) = charged(1 * USD, 2 * USD)
    income_cluster.distribute()
    path = tmp_path / "receipt.json"
    path.write_text(
        json.dumps(
            {
                "receipt": proven.receipt.to_json(),
                "signature": "0x" + proven.signature.hex(),
                "collection": {
                    "root": "0x" + proven.root.hex(),
                    "proof": ["0x" + node.hex() for node in proven.proof],
                },
            }
        )
    )
    shown = terminal.ok(f"payment trace --file {path}")
    words = " ".join(shown.split())
    assert "split by the" in words
    assert "holders, still to stream" in words
    assert "$1.000000000000000" in words
    document = terminal.json(f"payment trace --file {path}")
    assert sum(Fraction(part["amountUsd6"]) for part in document["parts"]) == USD


def test_trace__id_without_a_gateway__is_refused(terminal):
    assert "--gateway, or --file" in terminal.refused("payment trace abc")
