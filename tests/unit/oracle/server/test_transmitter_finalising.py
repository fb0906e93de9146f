"""Transmitter: it makes hours final after their dispute window, but reports come first."""

from dataclasses import replace

from prometheus_client.parser import text_string_to_metric_families

from rackstream.base.store.posted_reports import CountedEpoch, Position
from rackstream.domain.types import Digest, Epoch
from rackstream.kit.service.transactions import sender as sending
from tests.unit.oracle.server.transmission_double import (
    CLUSTER,
    EPOCH,
    FINALIZE,
    GWEI,
    NOW,
    OTHERS,
    PURPOSE,
    SIGNER,
    Node,
    TransmitterSetup,
    reporter,  # noqa: F401
)

# ruff: noqa: F811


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
