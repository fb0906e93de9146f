"""The background work of a running `rackstream up`.

The chain's clock follows the machine's. Simulated customers send recorded requests, and pay for
each one. Rent and wholesale tokens are paid whenever an epoch becomes final. Simulated operators
assign GPUs to new leases. The keeper distributes all income.
"""

import asyncio
import time
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from functools import partial
from itertools import cycle

from rackstream.chain.contracts import MetricsOracle
from rackstream.chain.views import IncomeKind, MeterReading
from rackstream.domain.errors import ContractReverted, InvalidInput, RackstreamError
from rackstream.domain.formatting import dollars
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.oracle.recordings.request_trace import LlmRequest
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import Anvil
from rackstream.simulate.localnet.cluster_setup import LocalCluster
from rackstream.simulate.localnet.customers.inference import InferenceCustomers
from rackstream.simulate.localnet.customers.leases import LeaseCustomers
from rackstream.simulate.localnet.customers.wholesale import WholesaleCustomer
from rackstream.simulate.localnet.local_chain import LocalChain
from rackstream.simulate.up.lessors import Lessors

CONFIRMATIONS = 10
"""The number of blocks after which the gateway treats a collection as final. Checkpoints come more
often, so a crash cannot undo a final collection. The number also sets how often income arrives,
because the gateway runs one collection at a time."""

_POLL_SECONDS = 0.25
_MAX_TICK_SECONDS = 20
_BLOCKS_PER_TICK_SECOND = 2_000
"""Empty blocks come a second apart at first. The interval grows with the chain, because a longer
chain makes checkpoints slower."""
_CHECKPOINT_SECONDS = 30
_BACKLOG_SECONDS = 15
"""The pause between progress messages while the reporters catch up on missed hours."""

_BUY_SECONDS = 3
"""The pause between two rounds of the customers' requests."""
_SPENT_USD6_PER_SECOND = 2_000
"""The customers' spending rate. It is twice the first cluster's costs, so holders always earn."""
_STARTING_SECONDS = 60
"""The services' start-up time. The cluster has costs during this time too, so the customers spend
extra at first to cover them."""

_LEASED_PERCENT = 15
_WHOLESALE_PERCENT = 65
"""The division of the first cluster's busy time, if it has a wholesale customer. The rest is left
for the gateway's requests and the users' own leases."""


class HourlyPayments:
    """Makes each live cluster's simulated customers pay for the final epochs."""

    def __init__(
        self,
        opened: LocalCluster,
        chain: LocalChain,
        customers: Sequence[LeaseCustomers],
        *,
        wholesale: WholesaleCustomer | None,
        say: Callable[[str], None],
    ) -> None:
        self._oracle = MetricsOracle(chain.client, opened.oracle)
        self._chain = chain
        self._customers = customers
        self._wholesale = wholesale
        self._say = say
        self._counted = opened.first_epoch - 1
        self._told_at = time.monotonic()

    def counted(self) -> int:
        """The newest epoch that is final in all clusters."""
        return self._counted

    async def resume(self) -> None:
        """Load the payments of an earlier run, to continue after them."""
        for customers in self._customers:
            await customers.resume()
        if self._wholesale is not None:
            await self._wholesale.resume()
        self._counted = max(self._counted, min(reading.epoch for reading in await self._readings()))

    async def settle(self) -> None:
        """Pay for newly final epochs. Pay nothing while reporters are catching up."""
        readings = await self._readings()
        epoch = min(reading.epoch for reading in readings)
        if epoch <= self._counted:
            return
        if (missing := epoch_at(await self._chain.now()) - 1 - epoch) > 0:
            self._counted = epoch
            if time.monotonic() > self._told_at + _BACKLOG_SECONDS:
                self._told_at = time.monotonic()
                self._say(f"{missing:,} missed hours are not reported yet")
            return
        for customers, reading in zip(self._customers, readings, strict=True):
            await self._pay(customers, reading)
        self._counted = epoch
        began = datetime.fromtimestamp(epoch * EPOCH_SECONDS, UTC)
        leased, sold = [
            sum([await customers.income_usd6(kind) for customers in self._customers])
            for kind in (IncomeKind.LEASE, IncomeKind.INFERENCE)
        ]
        self._say(
            f"epoch {epoch} ({began:%H:%M} UTC) is Final; customers have paid"
            f" {dollars(leased)} for leases, {dollars(sold)} for inference"
        )

    async def distribute(self) -> None:
        for customers in self._customers:
            await customers.distribute()

    async def _pay(self, lessees: LeaseCustomers, reading: MeterReading) -> None:
        billable = reading.billable_gpu_seconds
        if self._wholesale is None or self._wholesale.cluster_id != lessees.cluster_id:
            await lessees.pay(reading.epoch, billable)
            return
        try:
            await self._wholesale.pay(billable * _WHOLESALE_PERCENT // 100)
        except ContractReverted as refusal:
            # Users also sign as the operator, so its allowance can change at any moment.
            self._say(f"the wholesale invoice is postponed to the next hour: {refusal}")
        # Keep fewer than CONFIRMATIONS blocks between two checkpoints.
        await self._chain.checkpoint()
        await lessees.pay(reading.epoch, billable * _LEASED_PERCENT // 100)

    async def _readings(self) -> list[MeterReading]:
        return [
            await self._chain.retry(partial(self._oracle.reading, customers.cluster_id))
            for customers in self._customers
        ]


async def keep_running(
    chain: LocalChain,
    payments: HourlyPayments,
    lessors: Lessors,
    customers: InferenceCustomers,
    requests: Sequence[LlmRequest],
    say: Callable[[str], None],
) -> None:
    """Run until cancelled. Raises ProcessFailure."""
    buying = asyncio.create_task(_buy(customers, requests, say))
    tick_at = 0.0
    checkpoint_at = 0.0
    kept = 0
    try:
        while True:
            if time.monotonic() >= tick_at:
                tick_seconds = min(1 + kept // _BLOCKS_PER_TICK_SECOND, _MAX_TICK_SECONDS)
                tick_at = time.monotonic() + tick_seconds
                if isinstance(chain.node, Anvil):
                    await chain.move_to(int(time.time()))
                await payments.settle()
                try:
                    await lessors.assign()
                except (ContractReverted, InvalidInput) as refusal:
                    say(f"a lease got no GPUs: {refusal}")
            newest = (await chain.retry(chain.client.block)).number
            now = time.monotonic()
            # Missed hours are reported quickly, and final blocks must be in a checkpoint.
            if newest >= kept + CONFIRMATIONS // 2 or (newest > kept and now > checkpoint_at):
                await chain.checkpoint()
                checkpoint_at = now + _CHECKPOINT_SECONDS
                kept = newest
            await asyncio.sleep(_POLL_SECONDS)
    finally:
        buying.cancel()


async def _buy(
    customers: InferenceCustomers, requests: Sequence[LlmRequest], say: Callable[[str], None]
) -> None:
    """Replay the recorded requests endlessly. Pause whenever spending by voucher exceeds the target
    rate. Payments by x402 do not count towards that rate."""
    paid_until = time.monotonic() - _STARTING_SECONDS
    spent_usd6 = 0
    for request in cycle(requests):
        try:
            await customers.ask([request])
        except RackstreamError as failure:
            say(str(failure))
        else:
            bill = customers.bills.pop()
            if bill.customer is not dev_accounts.PAYER_BY_REQUEST:
                spent_usd6 += bill.charge_usd6
            seconds = min(time.monotonic() - paid_until, _STARTING_SECONDS)
            if spent_usd6 < seconds * _SPENT_USD6_PER_SECOND:
                continue
        paid_until = time.monotonic()
        spent_usd6 = 0
        await asyncio.sleep(_BUY_SECONDS)
