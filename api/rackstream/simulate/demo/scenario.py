"""The demo's scenario: replays a trace and its payments, epoch by epoch.

For each epoch of the trace:

1. Customers send the requests of that hour to the gateway and pay for each. The gateway collects
   and settles the payments. As in reality, this overlaps with the previous hour's steps 3 to 8.
2. At half past the hour, holders carry out their planned trades and claims.
3. The chain's clock moves past the end of the epoch. Agents send their samples, the reporters agree
   on the metrics, and one of them posts the report. If that takes long, the clock moves on, so that
   the next reporter can propose instead of a dead one.
4. Customers pay their leases for the measured billable GPU time. If the demo includes the market
   contracts, the leases are prepaid, and are settled instead. A wholesale customer, if there is
   one, pays for the tokens of the GPUs that are not leased.
5. The income is distributed, and the holders' part starts streaming.
6. The GPUs take the acceptance test. Once they pass, the escrow and the lenders pay the supplier.
   In later hours, this step credits the lenders with their part of the income.
7. With the market contracts, a holder borrows against shares. Later, their income repays the loan.
8. A snapshot is taken.

The chain's node can die at any time and restart from its newest checkpoint. Reports and x402
payments (valid for a minute) have deadlines, so they are saved in a checkpoint before the clock
moves on. Extra blocks after each hour make collections final for the gateway.

While the last epoch is reported, the scenario waits until all payments are on chain. Then reporters
and agents stop. Two days pass, in which the stream runs out and all holders and lenders claim.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial

from rackstream.base.deadline import Deadline
from rackstream.chain.contracts import ClusterShare, MetricsOracle, Stablecoin, Waterfall
from rackstream.chain.views import RATE_SCALE, MeterReading, WaterfallState
from rackstream.domain.errors import RackstreamError
from rackstream.domain.formatting import UNIT, price, share_count
from rackstream.domain.payments.eip3009 import Authorization
from rackstream.domain.revenue.payment_trace import ProvenReceipt
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.types import CLOSE_SECONDS, DAY_SECONDS, EPOCH_SECONDS, Address, Epoch
from rackstream.sell.leases.reader.statements import AgreedStatement
from rackstream.simulate.demo.market import BUYER, SELLER, TRADED_SHARES, DemoMarket
from rackstream.simulate.demo.share_loan import BORROWER, DemoShareLoan
from rackstream.simulate.demo.wholesale import DemoWholesale
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import LocalCluster
from rackstream.simulate.localnet.customers.inference import Charged, InferenceCustomers, Purchase
from rackstream.simulate.localnet.customers.leases import LeaseCustomers
from rackstream.simulate.localnet.customers.request_plan import RequestPlan
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.financiers import Financiers
from rackstream.simulate.localnet.local_chain import LocalChain

RUN_OUT_SECONDS = 2 * DAY_SECONDS
"""The time for the income stream to end after the last payment. A stream lasts at most 28 hours."""
RUN_OUT_STEP_SECONDS = 4 * 3_600

CONFIRMATIONS = 32
"""The number of blocks after which the gateway treats a collection as final. The demo mines fewer
blocks than this between two checkpoints, so a crash cannot undo a final collection."""
_BLOCKS_ON_TOP = 6
"""The number of empty blocks mined after each hour, to make the gateway's collections final."""
_PAYMENTS_A_CHECKPOINT = 10
"""The number of x402 payments between two checkpoints. It limits the blocks mined in between:
each payment takes up to two transactions, besides those of the hour's pay-out."""

_COLLECT_PATIENCE_SECONDS = 120.0
_POLL_SECONDS = 0.015
_NUDGE_SECONDS = 20
_SAMPLES_A_SECOND = 3_000
"""The slowest expected rate at which reporters process samples. Timeouts are derived from it."""


class ScenarioFailure(RackstreamError):
    """The scenario cannot continue, because something did not happen in time."""


@dataclass(frozen=True)
class Snapshot:
    """The state on chain at one moment.

    Attributes:
        at: The time, in Unix seconds.
        epoch: The epoch that just became final; None once the trace has ended.
        reading: The oracle's totals.
        leased_usd6: Total lease payments.
        loan_due_usd6: Total interest and principal that have fallen due.
        rate_usd6_per_hour: The rate at which all holders together now earn, rounded down.
        earned_usd6: Each holder's total earnings, including those of shares pledged for a loan. The
            order is that of `dev_accounts.HOLDERS`.
    """

    at: int
    epoch: int | None
    reading: MeterReading
    waterfall: WaterfallState
    leased_usd6: int
    loan_due_usd6: int
    rate_usd6_per_hour: int
    earned_usd6: tuple[int, ...]

    @property
    def inference_usd6(self) -> int:
        return self.waterfall.received - self.leased_usd6


@dataclass(frozen=True)
class Act:
    at: int
    words: str
    perform: Callable[[], Awaitable[object]]


@asynccontextmanager
async def _meanwhile(work: Coroutine[None, None, None]) -> AsyncIterator[asyncio.Task[None]]:
    """Run `work` during the `with` block, and then wait for it."""
    task = asyncio.create_task(work)
    try:
        yield task
        await task
    finally:
        task.cancel()


@dataclass
class DemoScenario:
    """One run of the demo. `snapshots` grows as it proceeds. `price_usd6` is the price of a busy
    leased GPU-hour, and `plan` has the requests of each epoch."""

    opened: LocalCluster
    chain: LocalChain
    customers: InferenceCustomers
    plan: RequestPlan
    price_usd6: int
    epochs: Sequence[int]
    samples: int
    on_epoch: Callable[[Snapshot], None]
    market: DemoMarket | None = None
    share_loan: DemoShareLoan | None = None
    wholesale: DemoWholesale | None = None
    snapshots: list[Snapshot] = field(default_factory=list)
    acts: list[str] = field(default_factory=list)
    receipts: Sequence[ProvenReceipt] = ()
    charged: Charged = field(default_factory=lambda: Charged(0, 0))
    """The gateway's total charges, once everything is collected."""
    final_cost_usd6: int = 0
    """The operator's cost for all replayed epochs, as the waterfall computed it."""
    shortfall_usd6: int = 0
    """The part of the operator's cost that was still unpaid after the last epoch."""

    def __post_init__(self) -> None:
        client = self.chain.client
        self.oracle = MetricsOracle(client, self.opened.oracle)
        self.share = ClusterShare(client, self.opened.share)
        self.waterfall = Waterfall(client, self.opened.waterfall)
        self.stablecoin = Stablecoin(client, self.opened.stablecoin)
        self.lease_customers = LeaseCustomers(self.opened, self.chain, self.price_usd6)
        assert self.opened.financing is not None, "the demo's cluster is offered"
        self.financing = self.opened.financing
        self.financing_steps = list(self.financing.steps)
        self._financiers = Financiers(
            self.opened.cluster_id,
            self.financing,
            self.chain,
            dev_accounts.LENDERS,
            lambda at, words: self.financing_steps.append((at, words)),
        )
        self._agenda = self._planned()

    # -- steps ------------------------------------------------------------------------------------

    async def replay(self, stop_measuring: Callable[[], None]) -> None:
        """Replay all epochs. Raises ScenarioFailure if one does not become final in time.

        `stop_measuring` must stop the reporters and agents, so that no later hour is reported.
        """
        await self._sell(0)
        for next_hour, epoch in enumerate(self.epochs[:-1], 1):
            await self._advance_to(epoch_end(Epoch(epoch)) + 1)
            async with _meanwhile(self._sell(next_hour)) as selling:
                statements = await self._measure(epoch, selling)
                await self._pay_for(epoch, statements)
        last = self.epochs[-1]
        await self._advance_to(epoch_end(Epoch(last)) + 1)
        async with _meanwhile(self._collect()) as collecting:
            statements = await self._measure(last, collecting)
            await asyncio.to_thread(stop_measuring)
        await self._pay_for(last, statements)
        self.final_cost_usd6, _ = await self.chain.retry(
            lambda: self.waterfall.operator_due_usd6(self.opened.cluster_id)
        )
        self.shortfall_usd6 = self.snapshots[-1].waterfall.operator_shortfall
        await self._withdraw_operating_cost()
        await self.chain.checkpoint()

    async def run_out(self, on_step: Callable[[], None]) -> None:
        """Let two days without income pass until the stream has run out, then claim everything."""
        ended_at = await self.chain.now()
        for step in range(RUN_OUT_STEP_SECONDS, RUN_OUT_SECONDS + 1, RUN_OUT_STEP_SECONDS):
            await self._advance_to(ended_at + step)
            if self.share_loan is not None:
                await self.share_loan.collect()
            await self._look(None)
            on_step()
        await self._advance_to(self.snapshots[-1].at)
        for holder in dev_accounts.HOLDERS:
            await self._claim(holder)
        await self._financiers.pay_out()
        await self.chain.checkpoint()
        await self._look(None)

    @property
    def run_out_steps(self) -> int:
        return RUN_OUT_SECONDS // RUN_OUT_STEP_SECONDS

    def wallets_of(self, holder: Account) -> list[Address]:
        """Return the holder's own wallet, and its loan wallet if it has borrowed."""
        if holder == BORROWER and self.share_loan and self.share_loan.wallet:
            return [holder.address, self.share_loan.wallet]
        return [holder.address]

    async def _advance_to(self, at: int) -> None:
        """Carry out the acts planned before the Unix second `at`, and move the clock there. The
        new time is saved, so a crash of the node cannot undo it."""
        await self._perform_until(at)
        await self._kept(partial(self.chain.move_to, at))

    async def _measure(self, epoch: int, paying: asyncio.Task[None]) -> list[AgreedStatement]:
        """Wait for the report of an ended epoch, and return the statements of its leases."""
        # The agents need a moment to see the new time, so these two steps delay nothing.
        await self.chain.checkpoint(_BLOCKS_ON_TOP)
        leases = await self.chain.retry(self.market.leases) if self.market else []
        await self._kept(partial(self._until_final, epoch, paying))
        return await self.market.statements(leases, epoch) if self.market else []

    async def _pay_for(self, epoch: int, statements: Sequence[AgreedStatement]) -> None:
        """Carry out steps 4 to 8 for a final epoch."""
        reading = await self._reading()
        leased_gpu_seconds = reading.billable_gpu_seconds
        if self.wholesale is not None:
            await self.wholesale.pay(reading)
            leased_gpu_seconds = self.wholesale.leased_gpu_seconds(reading.epoch)
        if self.market is None:
            await self.lease_customers.pay(reading.epoch, leased_gpu_seconds)
        else:
            await self.market.settle(statements)
        await self.lease_customers.distribute()
        await self._financiers.after_epoch()
        if self.share_loan is not None:
            await self.share_loan.collect()
            if 2 * (epoch - self.epochs[0] + 1) >= len(self.epochs):
                await self.share_loan.borrow()
        await self._look(epoch)

    async def _sell(self, hour: int) -> None:
        """Carry out step 1 for an hour of the trace, counted from 0."""
        purchases = self.customers.assign(self.plan.hours[hour])
        by_x402 = [purchase for purchase in purchases if purchase.is_x402]
        by_voucher = [purchase for purchase in purchases if not purchase.is_x402]
        async with _meanwhile(self.customers.buy(by_voucher)):
            await self._sell_by_x402(by_x402)

    async def _sell_by_x402(self, purchases: Sequence[Purchase]) -> None:
        await self.customers.wait_for_gateway_clock()
        for at in range(0, len(purchases), _PAYMENTS_A_CHECKPOINT):
            self.customers.taken.clear()
            await self.customers.buy(purchases[at : at + _PAYMENTS_A_CHECKPOINT])
            await self._kept(self._until_settled)

    async def _kept(self, reach: Callable[[], Awaitable[None]]) -> None:
        """Run the callback `reach`, then save a checkpoint. If the node restarted meanwhile, the
        callback's effects may be lost, so repeat both steps."""
        while True:
            generation = self.chain.node.generation
            await reach()
            await self.chain.checkpoint()
            if self.chain.node.generation == generation:
                return

    async def _confirm(self) -> None:
        """Mine empty blocks that confirm the gateway's transactions. They come in two halves, so
        that a transaction is saved before it is final."""
        for _ in range(2):
            await self.chain.checkpoint(CONFIRMATIONS // 2)

    # -- acts -------------------------------------------------------------------------------------

    def _planned(self) -> list[Act]:
        """Schedule the holders' trades and claims, spread over the replayed hours. With a short
        trace, some take place after its end."""
        aster, birch, cedar, dune, _, fern = dev_accounts.HOLDERS

        def half_past(numerator: int) -> int:
            number = max(1, len(self.epochs) * numerator // 8)
            return epoch_start(Epoch(self.epochs[0] + number)) + EPOCH_SECONDS // 2

        first = self._trade(half_past(2), SELLER, BUYER, TRADED_SHARES * UNIT)
        if self.market is not None:
            trade = partial(self.market.trade, self.financing.terms.price_usd6)
            first = Act(first.at, f"{first.words} on the market", trade)
        return [
            first,
            self._claiming(half_past(3), aster),
            self._trade(half_past(4), cedar, dune, 200_000 * UNIT),
            self._claiming(half_past(5), birch),
            self._trade(half_past(6), birch, fern, 12_345_678_901),
            self._claiming(half_past(7), dune),
        ]

    def _trade(self, at: int, seller: Account, buyer: Account, units: int) -> Act:
        return Act(
            at,
            f"{seller.name} sells {share_count(units)} to {buyer.name}",
            lambda: self.chain.send(
                seller.signer,
                self.opened.share,
                self.share.encode("transfer", buyer.address, units),
            ),
        )

    def _claiming(self, at: int, holder: Account) -> Act:
        return Act(at, f"{holder.name} claims", lambda: self._claim(holder))

    async def _perform_until(self, until: int) -> None:
        while self._agenda and self._agenda[0].at < until:
            act = self._agenda.pop(0)
            await self.chain.move_to(act.at)
            await act.perform()
            self.acts.append(act.words)

    async def _claim(self, holder: Account) -> None:
        claimable = await self.chain.retry(lambda: self.share.claimable_usd6(holder.address))
        if claimable:
            await self.chain.send(holder.signer, self.opened.share, self.share.encode("claim"))

    # -- income -----------------------------------------------------------------------------------

    async def _withdraw_operating_cost(self) -> None:
        operator = dev_accounts.operator()
        state = await self._state()
        if state.operator_earned > state.operator_paid:
            await self.chain.send(
                operator,
                self.opened.waterfall,
                self.waterfall.encode(
                    "withdrawOperatingCost", self.opened.cluster_id, operator.address
                ),
            )

    async def _until_settled(self) -> None:
        """Wait until the x402 payments of all answered requests are on chain."""
        deadline = Deadline(_COLLECT_PATIENCE_SECONDS)
        while waiting := [auth for auth in self.customers.taken if not await self._is_used(auth)]:
            if deadline.has_passed():
                raise ScenarioFailure(
                    f"the gateway did not settle {len(waiting)} x402 payments within"
                    f" {deadline.waited_seconds:.0f} seconds: see its log"
                )
            await asyncio.sleep(_POLL_SECONDS)

    async def _is_used(self, auth: Authorization) -> bool:
        return await self.chain.retry(lambda: self.stablecoin.is_used(auth.payer, auth.nonce))

    async def _collect(self) -> None:
        """Wait until the gateway's last transactions are mined, and save them in a checkpoint."""
        await self._kept(self._until_collected)

    async def _until_collected(self) -> None:
        """Wait until all vouchers are collected, the usage of all x402 payments is reported, and
        all receipts have proofs."""
        deadline = Deadline(_COLLECT_PATIENCE_SECONDS)
        sent = -1
        while True:
            # Each of the gateway's transactions must be final before it sends the next one.
            before = sent
            sent = await self.chain.retry(self._gateway_nonce)
            if sent != before:
                await self._confirm()
            self.charged = await self.customers.charged()
            waiting = await self.chain.retry(
                lambda: self.stablecoin.balance_of(self.opened.settler)
            )
            if self.charged.spent_usd6 == self.charged.collected_usd6 and not waiting:
                self.receipts = await self.customers.receipts()
                if all(proven.root is not None for proven in self.receipts):
                    return
            if deadline.has_passed():
                raise ScenarioFailure(
                    f"the gateway did not finish its payments within {deadline.waited_seconds:.0f}"
                    f" seconds: see its log. It collected {price(self.charged.collected_usd6)} of"
                    f" the {price(self.charged.spent_usd6)} charged, and {price(waiting)} of x402"
                    " payments still need a usage report"
                )
            await asyncio.sleep(_POLL_SECONDS)

    async def _gateway_nonce(self) -> int:
        return await self.chain.client.nonce_of(dev_accounts.GATEWAY.address)

    # -- reading ----------------------------------------------------------------------------------

    async def _until_final(self, epoch: int, paying: asyncio.Task[None]) -> None:
        """Move the clock past the end of `epoch` and wait until its metrics are final.

        A proposer may be dead, so the clock keeps advancing, to give the next reporter its turn.
        These further advances wait until the task `paying` has ended, because they would make its
        payments expire. The clock also pauses just before the agents' deadline, so that a slow
        machine loses no samples.
        """
        patience = 2.0 + self.samples / len(self.epochs) / _SAMPLES_A_SECOND
        started = time.monotonic()
        closing = Deadline(60 + 20 * patience)
        giving_up = Deadline(120 + 40 * patience)
        ended = epoch_end(Epoch(epoch)) + 1
        last_open = epoch_end(Epoch(epoch)) + CLOSE_SECONDS - 1
        await self.chain.move_to(ended)
        nudge_at = started + patience
        while (await self._reading()).epoch < epoch:
            if paying.done():
                paying.result()
            now = time.monotonic()
            if giving_up.has_passed():
                raise ScenarioFailure(
                    f"the hourly report of epoch {epoch} did not become final within"
                    f" {now - started:.0f} seconds: see the reporters' logs"
                )
            if now > nudge_at and paying.done():
                # A restarted node's clock can be back before the end of the epoch.
                at = max(await self.chain.now() + _NUDGE_SECONDS, ended)
                is_closing = closing.has_passed()
                await self.chain.move_to(at if is_closing else min(at, last_open))
                if is_closing:
                    # Keep fewer than CONFIRMATIONS blocks between two checkpoints.
                    await self.chain.checkpoint()
                nudge_at = now + patience / 4
            await asyncio.sleep(_POLL_SECONDS)

    async def _look(self, epoch: int | None) -> None:
        earned = tuple(await asyncio.gather(*map(self._earned, dev_accounts.HOLDERS)))
        stream = await self.chain.retry(self.share.stream_state)
        now = await self.chain.now()
        snapshot = Snapshot(
            at=now,
            epoch=epoch,
            reading=await self._reading(),
            waterfall=await self._state(),
            leased_usd6=(self.market or self.lease_customers).paid_usd6,
            loan_due_usd6=await self._financiers.due_usd6(now),
            rate_usd6_per_hour=stream.rate_per_second * EPOCH_SECONDS // RATE_SCALE,
            earned_usd6=earned,
        )
        self.snapshots.append(snapshot)
        if epoch is not None:
            self.on_epoch(snapshot)

    async def _earned(self, holder: Account) -> int:
        earned = self.share.earned_usd6
        return sum(
            [await self.chain.retry(partial(earned, wallet)) for wallet in self.wallets_of(holder)]
        )

    async def _reading(self) -> MeterReading:
        return await self.chain.retry(lambda: self.oracle.reading(self.opened.cluster_id))

    async def _state(self) -> WaterfallState:
        return await self.chain.retry(lambda: self.waterfall.state(self.opened.cluster_id))
