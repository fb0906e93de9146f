"""Transmitter: an agreed report is posted once, whatever happens to its transaction.

The node is a test double (`transmission_double.py`); the database is PostgreSQL.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any
from unittest.mock import AsyncMock

import pytest
import rlp
from prometheus_client.parser import text_string_to_metric_families

from rackstream.chain.transactions import SignedTransaction, Transaction
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.telemetry.rounds import HAND_OVER_SECONDS, proposer_of
from rackstream.errors import ChainTimeout, ChainUnavailable, ContractReverted, NodeRefused
from rackstream.service.transactions import sender as sending
from rackstream.service.transactions.remote_signer import SignerUnavailable
from rackstream.service.transactions.sender import Call
from rackstream.service.transactions.signers import LocalSigner
from rackstream.store.agreements import SignedRoot
from rackstream.store.database import Database
from rackstream.store.posted_reports import CountedEpoch, Position
from rackstream.store.transactions import TransactionState
from rackstream.types import ROUND_SECONDS, Digest, Epoch, Signature
from tests.unit.oracle.transmission_double import (
    CLUSTER,
    EPOCH,
    FINALIZE,
    GWEI,
    NOW,
    OTHER_PAYER,
    OTHERS,
    PURPOSE,
    REPORT,
    SET,
    SIGNER,
    Node,
    TransmitterSetup,
)


@pytest.fixture
async def setup(database: Database, monkeypatch: pytest.MonkeyPatch) -> TransmitterSetup:
    """A transmitter with one agreed report."""
    monkeypatch.setattr(sending, "PAUSE_SECONDS", 0.0)
    setup = TransmitterSetup(database, Node())
    await setup.agree()
    return setup


async def test_run_once__agreed_report__sent_mined_settled(setup):
    await setup.run()
    assert await setup.states() == ["pending"]
    setup.node.mine()
    await setup.run()
    assert await setup.states() == ["mined"]
    assert await setup.is_settled()
    assert len(setup.node.received) == 1


async def test_run_once__nothing_new__sends_nothing_twice(setup):
    await setup.run(times=5)
    assert len(setup.node.received) == 1


def among_four_reporters(setup):
    """Put the reporter on a public chain. Returns the start of its first turn after round 0."""
    reporters = (SIGNER.address, *OTHERS)
    setup.node.reporters = reporters
    setup.node.has_regular_blocks = True
    setup.node.set_lasts_seconds = 10**6
    setup.node.block_time = epoch_end(EPOCH)
    own_round = next(n for n in range(1, 5) if proposer_of(reporters, EPOCH, n) == SIGNER.address)
    return epoch_end(EPOCH) + own_round * ROUND_SECONDS


async def run_at(setup, second):
    setup.clock.set_ms(second * 1_000)
    await setup.run()


async def test_run_once__quorum_after_the_own_round__waits_for_the_next_turn(setup):
    turn = among_four_reporters(setup)
    next_turn = turn + 4 * ROUND_SECONDS

    for second in (turn + ROUND_SECONDS, turn + 2 * ROUND_SECONDS - 1, next_turn):
        await run_at(setup, second)
    assert setup.node.received == []

    await run_at(setup, next_turn + HAND_OVER_SECONDS)
    assert len(setup.node.received) == 1


async def test_run_once__pending_when_the_turn_ends__is_still_sent(setup):
    turn = among_four_reporters(setup)
    await run_at(setup, turn + ROUND_SECONDS - 1)
    setup.restart()

    await run_at(setup, turn + ROUND_SECONDS + HAND_OVER_SECONDS)

    first, second = setup.node.received
    assert first == second


async def test_run_once__newest_block_before_the_epochs_end__waits_for_a_block(setup):
    turn = among_four_reporters(setup)
    setup.node.block_time -= 1
    await run_at(setup, turn + HAND_OVER_SECONDS)
    assert setup.node.received == []


class Locked(LocalSigner):
    """A signer that fails until it is unlocked."""

    is_locked = True

    async def sign_transaction(self, transaction: Transaction) -> SignedTransaction:
        if self.is_locked:
            raise SignerUnavailable("signer.example", "locked")
        return await super().sign_transaction(transaction)


async def test_run_once__signer_unavailable__nothing_stored_until_it_is_back(setup):
    setup.payer = locked = Locked(SIGNER)
    setup.restart()
    for _ in range(2):
        with pytest.raises(SignerUnavailable):
            await setup.run()
    assert setup.node.received == []
    assert await setup.states() == []
    locked.is_locked = False
    await setup.run()
    assert await setup.states() == ["pending"]
    assert len(setup.node.received) == 1


async def test_run_once__transmitter_changed__each_account_has_its_own_nonces(setup):
    setup.node.refusal = ChainUnavailable("http://node", "killed here")
    with pytest.raises(ChainUnavailable):
        await setup.run()
    setup.node.refusal = None
    # Both accounts have the same next nonce: the old one never sent its transaction.
    setup.node.nonces_before[SIGNER.address] = setup.node.nonce
    setup.payer = LocalSigner(OTHER_PAYER)
    setup.restart()
    await setup.run()
    unsent, sent = await setup.transactions.of(PURPOSE)
    assert unsent.sender == SIGNER.address
    assert sent.sender == OTHER_PAYER.address
    assert unsent.nonce == sent.nonce
    assert setup.node.received == [sent.raw]
    setup.node.mine()
    await setup.run()
    # Nothing has used the old account's nonce, so its transaction can still be mined.
    assert await setup.states() == ["pending", "mined"]
    assert await setup.is_settled()


async def test_run_once__stored_and_killed_before_sending__the_same_bytes_are_sent(setup):
    setup.node.refusal = ChainUnavailable("http://node", "killed here")
    with pytest.raises(ChainUnavailable):
        await setup.run()
    (stored,) = await setup.transactions.of(PURPOSE)
    assert setup.node.received == []
    setup.node.refusal = None
    setup.restart()
    await setup.run()
    assert setup.node.received == [stored.raw]
    setup.node.mine()
    await setup.run()
    assert await setup.is_settled()


async def test_run_once__killed_after_sending__the_same_bytes_are_sent_again(setup):
    await setup.run()
    setup.restart()
    await setup.run()
    assert len(setup.node.received) == 2
    assert len(set(setup.node.received)) == 1
    assert await setup.states() == ["pending"]


async def test_run_once__killed_after_mining__settled_without_another(setup):
    await setup.run()
    setup.node.mine()
    setup.restart()
    await setup.run()
    assert await setup.states() == ["mined"]
    assert await setup.is_settled()
    assert len(setup.node.received) == 1


async def test_run_once__somebody_else_posted_it__settled_without_a_transaction(setup):
    setup.node.take_report()
    await setup.run()
    assert await setup.is_settled()
    assert setup.node.received == []


async def test_run_once__nonce_used_by_another_transaction__signed_again(setup):
    await setup.run()
    setup.node.pool.clear()
    setup.node.nonce += 1
    await setup.run()
    assert await setup.states() == ["displaced", "pending"]
    setup.node.mine()
    await setup.run()
    assert await setup.is_settled()


async def test_run_once__nonce_used_before_the_receipt_exists__waits_for_the_receipt(setup):
    """Anvil does this while it mines a block."""
    await setup.run()
    setup.node.nonce += 1
    await setup.run(times=2)
    assert await setup.states() == ["pending"]
    setup.node.nonce -= 1
    setup.node.mine()
    await setup.run()
    assert await setup.states() == ["mined"]
    assert len(setup.node.received) == 1


async def test_advance__mined_since_the_outcomes_were_recorded__not_signed_again(setup):
    sender = setup.transmitter.sender
    call = Call("payment", OTHERS[0], b"pay")
    await sender.advance(call)
    setup.node.mine()
    await sender.advance(call)
    assert len(setup.node.received) == 1


async def test_run_once__displaced_but_still_in_a_public_nodes_pool__signed_again(setup):
    setup.node.is_public = True
    await setup.run()
    setup.node.nonce += 1
    await setup.run()
    assert await setup.states() == ["displaced", "pending"]


async def test_run_once__reverted__signed_again(setup):
    await setup.run()
    setup.node.mine(succeeds=False)
    await setup.run()
    assert await setup.states() == ["reverted", "pending"]


async def test_run_once__block_reorganised_away__the_same_bytes_are_sent(setup):
    await setup.run()
    setup.node.mine()
    await setup.run()
    assert await setup.is_settled()
    setup.node.take_back()
    # The reporters agree on the same report again.
    await setup.transmitter.enqueue(REPORT)
    setup.restart()
    await setup.run()
    assert len(set(setup.node.received)) == 1
    setup.node.mine()
    await setup.run()
    assert await setup.is_settled()


async def test_run_once__nonce_lower_than_before__signed_with_the_next_free_nonce(setup):
    await setup.run()
    # The chain lost an earlier transaction of this account.
    setup.node.pool.clear()
    setup.node.nonce -= 2
    await setup.run()
    first, second = await setup.transactions.of(PURPOSE)
    assert first.nonce == 7
    assert second.nonce == 5


async def test_run_once__too_few_confirmations__not_settled_yet(database):
    setup = TransmitterSetup(database, Node(), confirmations=2)
    await setup.agree()
    await setup.run()
    setup.node.mine()
    await setup.run()
    assert not await setup.is_settled()
    setup.node.number += 2
    await setup.run()
    assert await setup.is_settled()
    assert len(setup.node.received) == 1


@pytest.mark.parametrize("change", [{"set_lasts_seconds": 0}, {"next_epoch_of_cluster": EPOCH + 1}])
async def test_run_once__chain_no_longer_expects_the_report__superseded(setup, change):
    for name, value in change.items():
        setattr(setup.node, name, value)
    await setup.run()
    assert await setup.is_settled()
    assert setup.node.received == []


async def test_run_once__chain_expects_an_earlier_epoch__waits(setup):
    setup.node.next_epoch_of_cluster = EPOCH - 1
    await setup.run()
    assert setup.node.received == []
    assert not await setup.is_settled()


async def test_run_once__would_revert__nothing_signed(setup):
    setup.node.estimate = ContractReverted("MetricsOracle_EpochNotOver", {"epoch": EPOCH})
    await setup.run()
    assert await setup.states() == []
    setup.node.estimate = None
    await setup.run()
    assert await setup.states() == ["pending"]


async def test_run_once__base_fee_above_the_limit__waits_until_it_falls(setup):
    setup.node.base_fee = 101 * GWEI
    await setup.run()
    assert await setup.states() == []
    setup.node.base_fee = 90 * GWEI
    await setup.run()
    (stored,) = await setup.transactions.of(PURPOSE)
    assert stored.max_fee == 100 * GWEI


async def test_run_once__not_mined_for_long__replaced_with_a_25_percent_higher_fee(
    setup, monkeypatch
):
    await setup.run()
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    await setup.run()
    first, second = await setup.transactions.of(PURPOSE)
    assert first.nonce == second.nonce
    assert second.max_fee == -(-first.max_fee * 5 // 4)
    assert second.max_priority_fee == -(-first.max_priority_fee * 5 // 4)
    assert setup.node.pool[second.nonce] == second.raw
    assert b'rackstream_transactions_total{event="replaced"} 1.0' in setup.metrics.text()
    setup.node.mine()
    await setup.run()
    assert await setup.states() == ["displaced", "mined"]


async def test_run_once__replacement_above_the_fee_limit__not_replaced(setup, monkeypatch):
    setup.node.base_fee = 45 * GWEI
    await setup.run()
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    await setup.run()
    assert await setup.states() == ["pending"]


async def test_run_once__two_reports__one_after_the_other(setup):
    later = replace(REPORT, root=Digest(b"\x02" * 32), epoch=Epoch(EPOCH + 1))
    promise = SignedRoot(SET, later.epoch, 0, later.root, Signature(b"\x03" * 65), b"[]")
    await setup.agreements.add_signature(promise, 2)
    await setup.agreements.add_agreed(later, 2)
    await setup.run(times=3)
    assert len(setup.node.received) == 1
    setup.node.mine()
    await setup.run()
    assert len(setup.node.received) == 2
    nonces = [int.from_bytes(rlp.decode(raw[1:])[1], "big") for raw in setup.node.received]
    assert nonces == [7, 8]


def refused(words: str) -> NodeRefused:
    return NodeRefused("eth_sendRawTransaction", -32000, words)


async def test_run_once__rejected_for_long__signed_again_at_the_market_price(setup, monkeypatch):
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    setup.node.refusal = refused("max fee per gas less than block base fee")
    for base_fee in (GWEI, 3 * GWEI, 2 * GWEI, 2 * GWEI, GWEI, GWEI):
        setup.node.base_fee = base_fee
        await setup.run()
        assert setup.node.offered[-1] == 2 * base_fee + GWEI
    # Transactions that were signed before are reused.
    assert len(await setup.states()) == 3
    setup.node.refusal = None
    await setup.run()
    setup.node.mine()
    await setup.run()
    assert await setup.is_settled()


async def test_run_once__rejected_and_restarted_repeatedly__never_above_the_market_price(
    setup, monkeypatch
):
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    setup.node.refusal = refused("txpool is full")
    for _ in range(5):
        await setup.run(times=2)
        setup.restart()
    assert set(setup.node.offered) == {3 * GWEI}


async def test_run_once__replacement_underpriced__fee_raised_by_25_percent(setup, monkeypatch):
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    setup.node.refusal = refused("replacement transaction underpriced")
    await setup.run(times=2)
    first, second = await setup.transactions.of(PURPOSE)
    assert second.max_fee == -(-first.max_fee * 5 // 4)
    assert second.max_priority_fee == -(-first.max_priority_fee * 5 // 4)


async def test_run_once__nonce_too_low_from_a_lagging_node__nothing_else_signed(setup, monkeypatch):
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    setup.node.refusal = refused("nonce too low: next nonce 8, tx nonce 7")
    await setup.run()
    setup.node.base_fee = 2 * GWEI
    await setup.run()
    assert await setup.states() == ["pending"]


async def test_run_once__node_times_out__not_replaced_before_it_answers(setup, monkeypatch):
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    monkeypatch.setattr(sending, "RESEND_SECONDS", 0.0)
    setup.node.refusal = ChainTimeout("eth_sendRawTransaction", 10)
    for _ in range(3):
        with pytest.raises(ChainTimeout):
            await setup.run()
    assert await setup.states() == ["pending"]


async def test_run_once__dispute_window_over__figures_finalized(setup):
    setup.node.take_report()
    await setup.add_pending(NOW - 1, NOW, NOW + 1)
    await setup.run(times=3)
    assert await setup.states(FINALIZE) == ["pending"]
    assert len(setup.node.received) == 1
    setup.node.mine()
    await setup.run(times=3)
    assert await setup.states(FINALIZE) == ["mined"]
    assert len(setup.node.received) == 1


async def test_run_once__mined__cost_counted_once_for_each_purpose(setup):
    await setup.run()
    setup.node.mine()
    await setup.add_pending(NOW - 1)
    await setup.run(times=2)
    setup.node.mine()
    await setup.run(times=2)
    costs = {
        (sample.name, sample.labels["purpose"]): sample.value
        for family in text_string_to_metric_families(setup.metrics.text().decode())
        for sample in family.samples
        if "purpose" in sample.labels
    }
    for purpose in ("report", "finalize"):
        assert costs["rackstream_gas_used_count", purpose] == 1
        assert costs["rackstream_gas_used_sum", purpose] == 80_000
        assert costs["rackstream_gas_cost_wei_sum", purpose] == 80_000 * 2 * GWEI
    # Kept for the forecast of what the next day costs.
    stored = await setup.transactions.gas_used_since(0)
    assert [(use.transactions, use.gas) for use in stored] == [(1, 80_000)] * 2


async def test_run_once__dispute_window_not_over__waits(setup):
    setup.node.take_report()
    await setup.add_pending(NOW + 1)
    await setup.run()
    assert setup.node.received == []


async def test_run_once__report_and_figures_due__report_first(setup):
    await setup.add_pending(NOW - 1)
    await setup.run()
    assert await setup.states() == ["pending"]
    assert await setup.states(FINALIZE) == []
    setup.node.mine()
    await setup.run()
    assert await setup.states() == ["mined"]
    assert await setup.states(FINALIZE) == ["pending"]


async def test_run_once__report_due_while_another_transaction_is_pending__waits_for_it(database):
    setup = TransmitterSetup(database, Node())
    await setup.add_pending(NOW - 1)
    await setup.run()
    await setup.agree()
    await setup.run(times=3)
    assert await setup.states() == []
    assert await setup.states(FINALIZE) == ["pending"]
    setup.node.mine()
    await setup.run()
    assert await setup.states() == ["pending"]
    assert await setup.states(FINALIZE) == ["mined"]


async def test_run_once__report_while_another_transaction_is_stuck__takes_its_nonce(
    database, monkeypatch
):
    setup = TransmitterSetup(database, Node())
    await setup.add_pending(NOW - 1)
    await setup.run()
    await setup.agree()
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    await setup.run()
    (stuck,), (report,) = (
        await setup.transactions.of(FINALIZE),
        await setup.transactions.of(PURPOSE),
    )
    assert report.nonce == stuck.nonce
    assert report.max_fee > stuck.max_fee
    setup.node.mine()
    await setup.run()
    assert await setup.states() == ["mined"]
    assert await setup.states(FINALIZE) == ["displaced", "pending"]


async def test_run_once__figures_due__finalized_only_in_the_own_round(setup):
    setup.node.take_report()
    setup.node.reporters = (SIGNER.address, *OTHERS)
    await setup.add_pending(NOW)
    rounds = []
    for round_ in range(8):
        setup.clock.set_ms((NOW + 60 * round_ + 59) * 1_000)
        setup.node.pool.clear()
        if await setup.transmitter.finalizer.due() is not None:
            rounds.append(round_)
    own = -(EPOCH - 10 + CLUSTER) % 4
    assert rounds == [own, own + 4]


async def test_run_once__oldest_epoch_disputed__finalized_after_the_settlement(setup):
    setup.node.take_report()
    await setup.add_pending(NOW - 2, NOW - 1)
    epoch = Epoch(EPOCH - 10)
    root = Digest(b"\x40" * 32)
    held = CountedEpoch(CLUSTER, epoch, root, 0, is_final=False, is_held=True)
    position = Position(9, Digest(b"\x44" * 32))
    await setup.reports.advance(position, [], [held])
    await setup.run(times=3)
    assert setup.node.received == []
    assert setup.node.finalizable_calls == 0
    await setup.reports.advance(position, [], [replace(held, is_held=False)])
    await setup.run()
    assert await setup.states(FINALIZE) == ["pending"]
    assert setup.node.finalizable_calls == 1


async def test_run_once__not_a_reporter__finalizes_nothing(setup):
    setup.node.take_report()
    setup.node.reporters = OTHERS
    await setup.add_pending(NOW - 1)
    await setup.run()
    assert setup.node.received == []


async def test_states__each__is_accepted_by_the_table(setup):
    await setup.run()
    (stored,) = await setup.transactions.of(PURPOSE)
    for state in TransactionState:
        await setup.transactions.update(stored.hash, state)


def test_raised__any_fee__25_percent_more_rounded_up():
    values: list[tuple[Any, ...]] = [(0, 0, 0), (1, 0, 2), (4, 0, 5), (4, 9, 9)]
    for before, now, expected in values:
        assert sending._replacement_fee(before, now) == expected


async def test_refresh_outcomes__still_in_the_pool__stays_pending(setup):
    await setup.run()

    await setup.transmitter.sender.refresh_outcomes(PURPOSE)

    assert await setup.states() == ["pending"]


async def test_advance__mined_in_a_block_that_some_nodes_lack__concludes_nothing(setup):
    await setup.run()
    node = setup.node
    sender = setup.transmitter.sender
    node.settled_nonce = AsyncMock(return_value=node.nonce)
    receipt = node.receipts.pop(node.mine())

    await sender.record_outcomes()
    await sender.advance(Call(PURPOSE, node.address, b"again"))

    assert await setup.states() == ["pending"]
    node.receipts[receipt.tx_hash] = receipt
    await sender.record_outcomes()
    assert await setup.states() == ["mined"]
