"""Transmitter: an agreed report is posted once, whatever happens to its transaction.

The node is a test double (`transmission_double.py`); the database is PostgreSQL.
"""

from __future__ import annotations

from dataclasses import replace
from math import ceil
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
    FEE_LIMIT,
    FINALIZE,
    FIRST_NONCE,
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
async def reporter(database: Database, monkeypatch: pytest.MonkeyPatch) -> TransmitterSetup:
    """A transmitter with one agreed report."""
    monkeypatch.setattr(sending, "PAUSE_SECONDS", 0.0)
    reporter = TransmitterSetup(database, Node())
    await reporter.agree_on_report()
    return reporter


async def test_run_once__agreed_report__sent_mined_settled(reporter):
    await reporter.run()
    assert await reporter.transaction_states() == ["pending"]
    reporter.node.mine()
    await reporter.run()
    assert await reporter.transaction_states() == ["mined"]
    assert await reporter.is_settled()
    assert len(reporter.node.received) == 1


async def test_run_once__nothing_new__sends_nothing_twice(reporter):
    await reporter.run(times=5)
    assert len(reporter.node.received) == 1


def among_four_reporters(reporter):
    """Put the reporter on a public chain. Returns the start of its first turn after round 0."""
    reporters = (SIGNER.address, *OTHERS)
    reporter.node.reporters = reporters
    reporter.node.has_regular_blocks = True
    reporter.node.set_lasts_seconds = 10**6
    reporter.node.block_time = epoch_end(EPOCH)
    own_round = next(n for n in range(1, 5) if proposer_of(reporters, EPOCH, n) == SIGNER.address)
    return epoch_end(EPOCH) + own_round * ROUND_SECONDS


async def run_at(reporter, second):
    reporter.clock.set_ms(second * 1_000)
    await reporter.run()


async def test_run_once__quorum_after_the_own_round__waits_for_the_next_turn(reporter):
    turn_start = among_four_reporters(reporter)
    next_turn = turn_start + 4 * ROUND_SECONDS

    for second in (turn_start + ROUND_SECONDS, turn_start + 2 * ROUND_SECONDS - 1, next_turn):
        await run_at(reporter, second)
    assert reporter.node.received == []

    await run_at(reporter, next_turn + HAND_OVER_SECONDS)
    assert len(reporter.node.received) == 1


async def test_run_once__pending_when_the_turn_ends__is_still_sent(reporter):
    turn_start = among_four_reporters(reporter)
    await run_at(reporter, turn_start + ROUND_SECONDS - 1)
    reporter.restart()

    await run_at(reporter, turn_start + ROUND_SECONDS + HAND_OVER_SECONDS)

    first, second = reporter.node.received
    assert first == second


async def test_run_once__newest_block_before_the_epochs_end__waits_for_a_block(reporter):
    turn_start = among_four_reporters(reporter)
    reporter.node.block_time -= 1
    await run_at(reporter, turn_start + HAND_OVER_SECONDS)
    assert reporter.node.received == []


class LockedSigner(LocalSigner):
    """A signer that fails until it is unlocked."""

    is_locked = True

    async def sign_transaction(self, transaction: Transaction) -> SignedTransaction:
        if self.is_locked:
            raise SignerUnavailable("signer.example", "locked")
        return await super().sign_transaction(transaction)


async def test_run_once__signer_unavailable__nothing_stored_until_it_is_back(reporter):
    reporter.payer = locked = LockedSigner(SIGNER)
    reporter.restart()
    for _ in range(2):
        with pytest.raises(SignerUnavailable):
            await reporter.run()
    assert reporter.node.received == []
    assert await reporter.transaction_states() == []
    locked.is_locked = False
    await reporter.run()
    assert await reporter.transaction_states() == ["pending"]
    assert len(reporter.node.received) == 1


async def test_run_once__transmitter_changed__each_account_has_its_own_nonces(reporter):
    reporter.node.refusal = ChainUnavailable("http://node", "killed here")
    with pytest.raises(ChainUnavailable):
        await reporter.run()
    reporter.node.refusal = None
    # Both accounts have the same next nonce: the old one never sent its transaction.
    reporter.node.nonces_before[SIGNER.address] = reporter.node.nonce
    reporter.payer = LocalSigner(OTHER_PAYER)
    reporter.restart()
    await reporter.run()
    unsent, sent = await reporter.transactions.of(PURPOSE)
    assert unsent.sender == SIGNER.address
    assert sent.sender == OTHER_PAYER.address
    assert unsent.nonce == sent.nonce
    assert reporter.node.received == [sent.raw]

    reporter.node.mine()
    await reporter.run()
    # Nothing has used the old account's nonce, so its transaction can still be mined.
    assert await reporter.transaction_states() == ["pending", "mined"]
    assert await reporter.is_settled()


async def test_run_once__stored_and_killed_before_sending__the_same_bytes_are_sent(reporter):
    reporter.node.refusal = ChainUnavailable("http://node", "killed here")
    with pytest.raises(ChainUnavailable):
        await reporter.run()
    (stored,) = await reporter.transactions.of(PURPOSE)
    assert reporter.node.received == []
    reporter.node.refusal = None
    reporter.restart()
    await reporter.run()
    assert reporter.node.received == [stored.raw]

    reporter.node.mine()
    await reporter.run()
    assert await reporter.is_settled()


async def test_run_once__killed_after_sending__the_same_bytes_are_sent_again(reporter):
    await reporter.run()
    reporter.restart()
    await reporter.run()
    assert len(reporter.node.received) == 2
    assert len(set(reporter.node.received)) == 1
    assert await reporter.transaction_states() == ["pending"]


async def test_run_once__killed_after_mining__settled_without_another(reporter):
    await reporter.run()
    reporter.node.mine()
    reporter.restart()
    await reporter.run()
    assert await reporter.transaction_states() == ["mined"]
    assert await reporter.is_settled()
    assert len(reporter.node.received) == 1


async def test_run_once__somebody_else_posted_it__settled_without_a_transaction(reporter):
    reporter.node.put_report_on_chain()
    await reporter.run()
    assert await reporter.is_settled()
    assert reporter.node.received == []


async def test_run_once__nonce_used_by_another_transaction__signed_again(reporter):
    await reporter.run()
    reporter.node.pool.clear()
    reporter.node.nonce += 1
    await reporter.run()
    assert await reporter.transaction_states() == ["displaced", "pending"]

    reporter.node.mine()
    await reporter.run()
    assert await reporter.is_settled()


async def test_run_once__nonce_used_before_the_receipt_exists__waits_for_the_receipt(reporter):
    """Anvil does this while it mines a block."""
    await reporter.run()
    reporter.node.nonce += 1
    await reporter.run(times=2)
    assert await reporter.transaction_states() == ["pending"]
    reporter.node.nonce -= 1
    reporter.node.mine()
    await reporter.run()
    assert await reporter.transaction_states() == ["mined"]
    assert len(reporter.node.received) == 1


async def test_advance__mined_since_the_outcomes_were_recorded__not_signed_again(reporter):
    sender = reporter.transmitter.sender
    call = Call("payment", OTHERS[0], b"pay")
    await sender.advance(call)
    reporter.node.mine()
    await sender.advance(call)
    assert len(reporter.node.received) == 1


async def test_run_once__displaced_but_still_in_a_public_nodes_pool__signed_again(reporter):
    reporter.node.is_public = True
    await reporter.run()
    reporter.node.nonce += 1
    await reporter.run()
    assert await reporter.transaction_states() == ["displaced", "pending"]


async def test_run_once__reverted__signed_again(reporter):
    await reporter.run()
    reporter.node.mine(succeeds=False)
    await reporter.run()
    assert await reporter.transaction_states() == ["reverted", "pending"]


async def test_run_once__block_reorganised_away__the_same_bytes_are_sent(reporter):
    await reporter.run()
    reporter.node.mine()
    await reporter.run()
    assert await reporter.is_settled()

    reporter.node.undo_newest_block()
    # The reporters agree on the same report again.
    await reporter.transmitter.enqueue(REPORT)
    reporter.restart()
    await reporter.run()
    assert len(set(reporter.node.received)) == 1

    reporter.node.mine()
    await reporter.run()
    assert await reporter.is_settled()


async def test_run_once__nonce_lower_than_before__signed_with_the_next_free_nonce(reporter):
    await reporter.run()
    # The chain lost an earlier transaction of this account.
    reporter.node.pool.clear()
    reporter.node.nonce -= 2
    await reporter.run()
    first, second = await reporter.transactions.of(PURPOSE)
    assert first.nonce == FIRST_NONCE
    assert second.nonce == FIRST_NONCE - 2


async def test_run_once__too_few_confirmations__not_settled_yet(database):
    reporter = TransmitterSetup(database, Node(), confirmations=2)
    await reporter.agree_on_report()
    await reporter.run()
    reporter.node.mine()
    await reporter.run()
    assert not await reporter.is_settled()
    reporter.node.number += 2
    await reporter.run()
    assert await reporter.is_settled()
    assert len(reporter.node.received) == 1


@pytest.mark.parametrize("change", [{"set_lasts_seconds": 0}, {"next_epoch_of_cluster": EPOCH + 1}])
async def test_run_once__chain_no_longer_expects_the_report__superseded(reporter, change):
    for name, value in change.items():
        setattr(reporter.node, name, value)
    await reporter.run()
    assert await reporter.is_settled()
    assert reporter.node.received == []


async def test_run_once__chain_expects_an_earlier_epoch__waits(reporter):
    reporter.node.next_epoch_of_cluster = EPOCH - 1
    await reporter.run()
    assert reporter.node.received == []
    assert not await reporter.is_settled()


async def test_run_once__would_revert__nothing_signed(reporter):
    reporter.node.estimate = ContractReverted("MetricsOracle_EpochNotOver", {"epoch": EPOCH})
    await reporter.run()
    assert await reporter.transaction_states() == []
    reporter.node.estimate = None
    await reporter.run()
    assert await reporter.transaction_states() == ["pending"]


async def test_run_once__base_fee_above_the_limit__waits_until_it_falls(reporter):
    reporter.node.base_fee = FEE_LIMIT + GWEI
    await reporter.run()
    assert await reporter.transaction_states() == []
    reporter.node.base_fee = FEE_LIMIT - 10 * GWEI
    await reporter.run()
    (stored,) = await reporter.transactions.of(PURPOSE)
    assert stored.max_fee == FEE_LIMIT


async def test_run_once__not_mined_for_long__replaced_with_a_25_percent_higher_fee(
    reporter, monkeypatch
):
    await reporter.run()
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    await reporter.run()
    first, second = await reporter.transactions.of(PURPOSE)
    assert first.nonce == second.nonce
    assert second.max_fee == ceil(first.max_fee * 1.25)
    assert second.max_priority_fee == ceil(first.max_priority_fee * 1.25)
    assert reporter.node.pool[second.nonce] == second.raw
    assert b'rackstream_transactions_total{event="replaced"} 1.0' in reporter.metrics.text()

    reporter.node.mine()
    await reporter.run()
    assert await reporter.transaction_states() == ["displaced", "mined"]


async def test_run_once__replacement_above_the_fee_limit__not_replaced(reporter, monkeypatch):
    """The first fee is 2 × 45 + 1 gwei. A quarter more would exceed the limit of 100."""
    reporter.node.base_fee = 45 * GWEI
    await reporter.run()
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    await reporter.run()
    assert await reporter.transaction_states() == ["pending"]


async def test_run_once__two_reports__one_after_the_other(reporter):
    later = replace(REPORT, root=Digest(b"\x02" * 32), epoch=Epoch(EPOCH + 1))
    promise = SignedRoot(
        SET, later.epoch, round=0, root=later.root, signature=Signature(b"\x03" * 65), content=b"[]"
    )
    await reporter.agreements.add_signature(promise, at_ms=2)
    await reporter.agreements.add_agreed(later, at_ms=2)
    await reporter.run(times=3)
    assert len(reporter.node.received) == 1

    reporter.node.mine()
    await reporter.run()
    assert len(reporter.node.received) == 2
    nonces = [int.from_bytes(rlp.decode(raw[1:])[1], "big") for raw in reporter.node.received]
    assert nonces == [FIRST_NONCE, FIRST_NONCE + 1]  # The nonce is the second RLP field.


def refused(words: str) -> NodeRefused:
    return NodeRefused("eth_sendRawTransaction", -32000, words)


async def test_run_once__rejected_for_long__signed_again_at_the_market_price(reporter, monkeypatch):
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    reporter.node.refusal = refused("max fee per gas less than block base fee")
    for base_fee in (GWEI, 3 * GWEI, 2 * GWEI, 2 * GWEI, GWEI, GWEI):
        reporter.node.base_fee = base_fee
        await reporter.run()
        assert reporter.node.offered[-1] == 2 * base_fee + GWEI  # The tip is 1 gwei.
    # There were three different fees, and a transaction is signed only once for each.
    assert len(await reporter.transaction_states()) == 3
    reporter.node.refusal = None
    await reporter.run()
    reporter.node.mine()
    await reporter.run()
    assert await reporter.is_settled()


async def test_run_once__rejected_and_restarted_repeatedly__never_above_the_market_price(
    reporter, monkeypatch
):
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    reporter.node.refusal = refused("txpool is full")
    for _ in range(5):
        await reporter.run(times=2)
        reporter.restart()
    assert set(reporter.node.offered) == {2 * reporter.node.base_fee + GWEI}


async def test_run_once__replacement_underpriced__fee_raised_by_25_percent(reporter, monkeypatch):
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    reporter.node.refusal = refused("replacement transaction underpriced")
    await reporter.run(times=2)
    first, second = await reporter.transactions.of(PURPOSE)
    assert second.max_fee == ceil(first.max_fee * 1.25)
    assert second.max_priority_fee == ceil(first.max_priority_fee * 1.25)


async def test_run_once__nonce_too_low_from_a_lagging_node__nothing_else_signed(
    reporter, monkeypatch
):
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    reporter.node.refusal = refused("nonce too low: next nonce 8, tx nonce 7")
    await reporter.run()
    reporter.node.base_fee = 2 * GWEI
    await reporter.run()
    assert await reporter.transaction_states() == ["pending"]


async def test_run_once__node_times_out__not_replaced_before_it_answers(reporter, monkeypatch):
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    monkeypatch.setattr(sending, "RESEND_SECONDS", 0.0)
    reporter.node.refusal = ChainTimeout("eth_sendRawTransaction", 10)
    for _ in range(3):
        with pytest.raises(ChainTimeout):
            await reporter.run()
    assert await reporter.transaction_states() == ["pending"]


async def test_run_once__dispute_window_over__figures_finalized(reporter):
    reporter.node.put_report_on_chain()
    await reporter.add_figures_final_at(NOW - 1, NOW, NOW + 1)
    await reporter.run(times=3)
    assert await reporter.transaction_states(FINALIZE) == ["pending"]
    assert len(reporter.node.received) == 1

    reporter.node.mine()
    await reporter.run(times=3)
    assert await reporter.transaction_states(FINALIZE) == ["mined"]
    assert len(reporter.node.received) == 1


async def test_run_once__mined__cost_counted_once_for_each_purpose(reporter):
    """The node's double charges 80,000 gas at 2 gwei for each transaction."""
    await reporter.run()
    reporter.node.mine()
    await reporter.add_figures_final_at(NOW - 1)
    await reporter.run(times=2)
    reporter.node.mine()
    await reporter.run(times=2)
    costs = {
        (sample.name, sample.labels["purpose"]): sample.value
        for family in text_string_to_metric_families(reporter.metrics.text().decode())
        for sample in family.samples
        if "purpose" in sample.labels
    }
    for purpose in ("report", "finalize"):
        assert costs["rackstream_gas_used_count", purpose] == 1
        assert costs["rackstream_gas_used_sum", purpose] == 80_000
        assert costs["rackstream_gas_cost_wei_sum", purpose] == 80_000 * 2 * GWEI
    # Kept for the forecast of what the next day costs.
    stored = await reporter.transactions.gas_used_since(at_ms=0)
    assert [(use.transactions, use.gas) for use in stored] == [(1, 80_000)] * 2


async def test_run_once__dispute_window_not_over__waits(reporter):
    reporter.node.put_report_on_chain()
    await reporter.add_figures_final_at(NOW + 1)
    await reporter.run()
    assert reporter.node.received == []


async def test_run_once__report_and_figures_due__report_first(reporter):
    await reporter.add_figures_final_at(NOW - 1)
    await reporter.run()
    assert await reporter.transaction_states() == ["pending"]
    assert await reporter.transaction_states(FINALIZE) == []

    reporter.node.mine()
    await reporter.run()
    assert await reporter.transaction_states() == ["mined"]
    assert await reporter.transaction_states(FINALIZE) == ["pending"]


async def test_run_once__report_due_while_another_transaction_is_pending__waits_for_it(database):
    reporter = TransmitterSetup(database, Node())
    await reporter.add_figures_final_at(NOW - 1)
    await reporter.run()
    await reporter.agree_on_report()
    await reporter.run(times=3)
    assert await reporter.transaction_states() == []
    assert await reporter.transaction_states(FINALIZE) == ["pending"]

    reporter.node.mine()
    await reporter.run()
    assert await reporter.transaction_states() == ["pending"]
    assert await reporter.transaction_states(FINALIZE) == ["mined"]


async def test_run_once__report_while_another_transaction_is_stuck__takes_its_nonce(
    database, monkeypatch
):
    reporter = TransmitterSetup(database, Node())
    await reporter.add_figures_final_at(NOW - 1)
    await reporter.run()
    await reporter.agree_on_report()
    monkeypatch.setattr(sending, "REPLACE_SECONDS", 0.0)
    await reporter.run()
    (stuck,) = await reporter.transactions.of(FINALIZE)
    (report,) = await reporter.transactions.of(PURPOSE)
    assert report.nonce == stuck.nonce
    assert report.max_fee > stuck.max_fee

    reporter.node.mine()
    await reporter.run()
    assert await reporter.transaction_states() == ["mined"]
    assert await reporter.transaction_states(FINALIZE) == ["displaced", "pending"]


async def test_run_once__figures_due__finalized_only_in_the_own_round(reporter):
    """Four reporters take turns. The order depends on the pending epoch and the cluster."""
    reporter.node.put_report_on_chain()
    reporter.node.reporters = (SIGNER.address, *OTHERS)
    await reporter.add_figures_final_at(NOW)
    due_rounds = []
    for round_ in range(8):
        reporter.clock.set_ms((NOW + 60 * round_ + 59) * 1_000)
        reporter.node.pool.clear()
        if await reporter.transmitter.finalizer.due() is not None:
            due_rounds.append(round_)
    pending_epoch = EPOCH - 10
    first_own_round = -(pending_epoch + CLUSTER) % 4
    assert due_rounds == [first_own_round, first_own_round + 4]


async def test_run_once__oldest_epoch_disputed__finalized_after_the_settlement(reporter):
    reporter.node.put_report_on_chain()
    await reporter.add_figures_final_at(NOW - 2, NOW - 1)
    epoch = Epoch(EPOCH - 10)  # The epoch and root of the first of those figures.
    root = Digest(b"\x40" * 32)
    held = CountedEpoch(CLUSTER, epoch, root, figures=0, is_final=False, is_held=True)
    position = Position(block_number=9, block_hash=Digest(b"\x44" * 32))
    await reporter.reports.advance(position, [], [held])
    await reporter.run(times=3)
    assert reporter.node.received == []
    assert reporter.node.finalizable_calls == 0

    await reporter.reports.advance(position, [], [replace(held, is_held=False)])
    await reporter.run()
    assert await reporter.transaction_states(FINALIZE) == ["pending"]
    assert reporter.node.finalizable_calls == 1


async def test_run_once__not_a_reporter__finalizes_nothing(reporter):
    reporter.node.put_report_on_chain()
    reporter.node.reporters = OTHERS
    await reporter.add_figures_final_at(NOW - 1)
    await reporter.run()
    assert reporter.node.received == []


async def test_states__each__is_accepted_by_the_table(reporter):
    await reporter.run()
    (stored,) = await reporter.transactions.of(PURPOSE)
    for state in TransactionState:
        await reporter.transactions.update(stored.hash, state)
        assert await reporter.transaction_states() == [state]


@pytest.mark.parametrize(("old", "market", "new"), [(0, 0, 0), (1, 0, 2), (4, 0, 5), (4, 9, 9)])
def test_replacement_fee__any_fee__is_25_percent_more_rounded_up_or_the_market(old, market, new):
    assert sending._replacement_fee(old, market) == new


async def test_refresh_outcomes__still_in_the_pool__stays_pending(reporter):
    await reporter.run()

    await reporter.transmitter.sender.refresh_outcomes(PURPOSE)

    assert await reporter.transaction_states() == ["pending"]


async def test_advance__mined_in_a_block_that_some_nodes_lack__concludes_nothing(reporter):
    await reporter.run()
    node = reporter.node
    sender = reporter.transmitter.sender
    node.settled_nonce = AsyncMock(return_value=node.nonce)  # A lagging node: the old nonce.
    receipt = node.receipts.pop(node.mine())  # Mined, but the node has no receipt.

    await sender.record_outcomes()
    await sender.advance(Call(PURPOSE, node.address, b"again"))

    assert await reporter.transaction_states() == ["pending"]
    node.receipts[receipt.tx_hash] = receipt
    await sender.record_outcomes()
    assert await reporter.transaction_states() == ["mined"]
