"""Transmitter: an agreed report is posted once, whatever happens to its transaction.

The node is a test double (`transmission_double.py`); the database is PostgreSQL.
"""

from dataclasses import replace
from unittest.mock import AsyncMock

import pytest
import rlp

from rackstream.base.store.agreements import SignedRoot
from rackstream.base.store.transactions import TransactionState
from rackstream.chain.transactions import SignedTransaction, Transaction
from rackstream.domain.errors import ChainUnavailable, ContractReverted
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.telemetry.rounds import HAND_OVER_SECONDS, proposer_of
from rackstream.domain.types import ROUND_SECONDS, Digest, Epoch, Signature
from rackstream.kit.service.transactions.remote_signer import SignerUnavailable
from rackstream.kit.service.transactions.sender import Call
from rackstream.kit.service.transactions.signers import LocalSigner
from tests.unit.oracle.server.transmission_double import (
    EPOCH,
    FIRST_NONCE,
    OTHER_PAYER,
    OTHERS,
    PURPOSE,
    REPORT,
    SET,
    SIGNER,
    Node,
    TransmitterSetup,
    reporter,  # noqa: F401
)

# ruff: noqa: F811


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


async def test_states__each__is_accepted_by_the_table(reporter):
    await reporter.run()
    (stored,) = await reporter.transactions.of(PURPOSE)
    for state in TransactionState:
        await reporter.transactions.update(stored.hash, state)
        assert await reporter.transaction_states() == [state]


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
