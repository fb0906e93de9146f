"""Transmitter: what it pays for gas, and what it does if the node refuses a transaction."""

from math import ceil

import pytest

from rackstream.domain.errors import ChainTimeout, NodeRefused
from rackstream.kit.service.transactions import sender as sending
from tests.unit.oracle.server.transmission_double import (
    FEE_LIMIT,
    GWEI,
    PURPOSE,
    reporter,  # noqa: F401
)

# ruff: noqa: F811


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


@pytest.mark.parametrize(("old", "market", "new"), [(0, 0, 0), (1, 0, 2), (4, 0, 5), (4, 9, 9)])
def test_replacement_fee__any_fee__is_25_percent_more_rounded_up_or_the_market(old, market, new):
    assert sending._replacement_fee(old, market) == new
