"""What holders and customers do in the demo, planned."""

from collections.abc import Awaitable
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import AsyncMock

import pytest

from rackstream.chain.client import ChainClient
from rackstream.chain.views import IncomeKind
from rackstream.domain.formatting import UNIT
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import LOCAL_CHAIN_ID, Address, ClusterId
from rackstream.simulate.demo.scenario import CONFIRMATIONS, DemoScenario
from rackstream.simulate.localnet import dev_accounts as actors
from rackstream.simulate.localnet.cluster_setup import LocalCluster, gpus_at_once
from rackstream.simulate.localnet.customers.inference import Charged, InferenceCustomers
from rackstream.simulate.localnet.customers.leases import LeaseCustomers, bill_usd6
from rackstream.simulate.localnet.customers.request_plan import RequestPlan
from rackstream.simulate.localnet.local_chain import LocalChain
from rackstream.simulate.localnet.local_financing import SUBSCRIPTIONS

FIRST_EPOCH = 480_000


class RecordingChain:
    """A chain that books what is sent to it: (sender, calldata)."""

    def __init__(self) -> None:
        self.client = ChainClient("http://127.0.0.1:1", chain_id=LOCAL_CHAIN_ID)
        self.sent: list[tuple[Address, bytes]] = []

    async def send(self, signer: Any, to: Address, data: bytes) -> None:
        self.sent.append((signer.address, data))

    async def retry(self, ask: Any) -> Any:
        answer = ask()
        return await answer if isinstance(answer, Awaitable) else answer


def opened_cluster() -> LocalCluster:
    place = Address("0x" + "3" * 40)
    return cast(
        LocalCluster,
        SimpleNamespace(
            cluster_id=ClusterId(1),
            oracle=place,
            share=place,
            waterfall=place,
            stablecoin=place,
            settler=place,
            financing=SimpleNamespace(
                offering=place, vehicle=place, facility=place, principal_usd6=0, steps=()
            ),
        ),
    )


def demo_scenario(epochs: int, chain: RecordingChain) -> DemoScenario:
    return DemoScenario(
        opened=opened_cluster(),
        chain=cast(LocalChain, chain),
        customers=cast(InferenceCustomers, None),
        plan=RequestPlan("a.csv", ((),) * epochs, 0, 0),
        price_usd6=2_350_000,
        epochs=range(FIRST_EPOCH, FIRST_EPOCH + epochs),
        samples=1_000,
        on_epoch=lambda _: None,
    )


@pytest.mark.parametrize("epochs", [1, 2, 3, 8, 23, 720])
def test_agenda__a_trace_of_any_length__is_in_time_order(epochs):
    acts = demo_scenario(epochs, RecordingChain())._agenda
    assert [act.at for act in acts] == sorted(act.at for act in acts)
    # After the first hour, when income streams; and early enough for the days after the trace.
    assert acts[0].at > (FIRST_EPOCH + 1) * 3_600
    assert acts[-1].at < (FIRST_EPOCH + max(epochs, 2) + 1) * 3_600


@pytest.mark.parametrize("epochs", [1, 2, 3, 8, 23, 720])
async def test_agenda__its_three_trades__nobody_sells_more_than_they_own(epochs):
    chain = RecordingChain()
    acts = demo_scenario(epochs, chain)._agenda
    trades = [act for act in acts if "sells" in act.words]
    for act in trades:
        await act.perform()
    balances = {holder.address: whole * UNIT for holder, whole in SUBSCRIPTIONS.items()}
    for sender, data in chain.sent:
        balances[sender] -= int.from_bytes(data[-32:], "big")  # The amount is the last argument.
        assert balances[sender] >= 0

    assert len(chain.sent) == len(trades) == 3


class UnsavedPayment(RecordingChain):
    """A chain with one open payment. The payment is mined as soon as somebody asks about it."""

    def __init__(self) -> None:
        super().__init__()
        self.node = SimpleNamespace(generation=1)
        self.is_mined = self.is_payment_saved = False
        self.blocks_per_checkpoint: list[int] = []

    async def open_usd6(self, _: Address) -> int:
        was_mined = self.is_mined
        self.is_mined = True
        return 0 if was_mined else 400_590

    async def checkpoint(self, blocks: int = 0) -> None:
        """The first attempt to save the payment meets a crash, which undoes the payment."""
        if self.is_mined and self.node.generation == 1:
            self.node.generation += 1
            self.is_mined = False
        self.is_payment_saved = self.is_mined
        self.blocks_per_checkpoint.append(blocks)


async def collect_with_one_node_crash() -> UnsavedPayment:
    chain = UnsavedPayment()
    demo = demo_scenario(1, chain)
    chain.client.nonce_of = AsyncMock(return_value=7)
    demo.stablecoin = SimpleNamespace(balance_of=chain.open_usd6)
    demo.customers = AsyncMock(**{"charged.return_value": Charged(5, 5)})
    demo.customers.receipts.return_value = []
    await demo._collect()
    return chain


async def test_collect__node_dies_after_the_last_payment__waits_until_it_is_saved():
    chain = await collect_with_one_node_crash()
    assert chain.is_payment_saved


async def test_collect__mining_confirmations__spreads_them_over_several_checkpoints():
    chain = await collect_with_one_node_crash()
    assert max(chain.blocks_per_checkpoint) < CONFIRMATIONS <= sum(chain.blocks_per_checkpoint)


@pytest.mark.parametrize(
    ("until_ms", "count"),
    [
        pytest.param(1, 2, id="at the start"),
        pytest.param(20, 2, id="after the replacement at 10"),
        pytest.param(21, 3, id="after the addition at 20"),
        pytest.param(99, 3, id="peak of the whole time"),
    ],
)
def test_gpus_at_once__one_replaces_another__counts_once(until_ms, count):
    """`spans` are the times in which four GPUs are in service."""
    spans = [(0, 10), (10, 30), (0, 30), (20, 25)]
    gpus = (GpuRecord(str(span), actors.GATEWAY.address, *span, 1_000) for span in spans)
    assert gpus_at_once(GpuSet(ClusterId(1), gpus), until_ms) == count


def test_bill_usd6__billable_seconds__rounded_down():
    assert bill_usd6(billable_gpu_seconds=3_600, price_usd6=2_350_000) == 2_350_000
    assert bill_usd6(billable_gpu_seconds=1, price_usd6=2_350_000) == 652  # Of 652.8.
    assert bill_usd6(billable_gpu_seconds=0, price_usd6=2_350_000) == 0


async def test_pay__bill_after_bill__the_sum_is_that_of_one_bill():
    """A call has a 4-byte selector, then 32 bytes each for the cluster, amount and kind."""
    hourly_usd6 = 2_350_000
    chain = RecordingChain()
    lease_customers = LeaseCustomers(opened_cluster(), cast(LocalChain, chain), hourly_usd6)
    for epoch, total_billable_seconds in enumerate((1, 2, 3, 3, 1_000_001), start=FIRST_EPOCH):
        await lease_customers.pay(epoch, total_billable_seconds)
        assert lease_customers.paid_usd6 == bill_usd6(total_billable_seconds, hourly_usd6)
    amounts = [int.from_bytes(data[36:68], "big") for _, data in chain.sent]

    # The hour without new billable seconds sends no payment of zero.
    assert all(amounts)
    assert sum(amounts) == lease_customers.paid_usd6
    assert {int.from_bytes(data[68:100], "big") for _, data in chain.sent} == {IncomeKind.LEASE}
