"""Posts the reports that a quorum has signed, and finalizes their metrics on chain.

For each report with a quorum, oldest epoch first:

1. If the report is on chain with `confirmations` blocks on top, mark it as settled, whoever sent
   it. Waiting for these blocks protects against reorganisations.
2. If the contract can no longer accept the report, wait `confirmations` blocks and mark it as
   superseded. This happens if the reporter set changed, or no cluster in it still needs the epoch.
3. If the report still lacks confirmations, or the contract does not expect it yet, do nothing.
4. Otherwise send it, but only in this reporter's turn (`rounds.sender_at`). After that turn, the
   next proposer takes the report over, and a second copy would revert.

If there is no report to send, finalize metrics whose dispute window is over (`finalizer`).
`api/rackstream/kit/service/transactions` gets the transactions mined.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass

import structlog

from rackstream.base.clock import Clock
from rackstream.base.store.agreements import AgreedReport, AgreementStore
from rackstream.base.store.transactions import Outcome, TransactionState
from rackstream.chain.client import depth_of
from rackstream.chain.views import ReportHeader
from rackstream.domain.errors import ChainError, Unavailable
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.telemetry.figures import clusters_in
from rackstream.domain.telemetry.rounds import sender_at
from rackstream.domain.types import MAX_REPORTERS, Address
from rackstream.kit.service.transactions.sender import PAUSE_SECONDS, Call, Sender
from rackstream.oracle.server.onchain.chain_watch import ChainSnapshot, ChainWatch
from rackstream.oracle.server.onchain.finalizer import Finalizer

_log = structlog.get_logger(__name__)


@dataclass(kw_only=True, eq=False, repr=False)
class Transmitter:
    """Posts agreed reports on chain, and finalizes metrics after their dispute window.
    `account` is this reporter's signing address."""

    account: Address
    watch: ChainWatch
    clock: Clock
    agreements: AgreementStore
    sender: Sender
    finalizer: Finalizer
    confirmations: int | None

    def __post_init__(self) -> None:
        self._oracle = self.watch.oracle
        self._wake = asyncio.Event()
        self._is_idle = False

    def on_block(self) -> None:
        """Run the next iteration now if a report or a transaction is waiting for a new block."""
        if not self._is_idle:
            self._wake.set()

    async def enqueue(self, report: AgreedReport) -> None:
        """Queue a stored report for posting. This also resends one that a reorganisation undid."""
        await self.sender.store.reopen(report.reporter_set_id, report.root)
        self._wake.set()

    async def run(self, poll_seconds: float) -> None:
        while True:
            self._wake.clear()
            pause = 0.0
            try:
                await self.run_once()
            except Unavailable as error:
                _log.warning("transmission postponed", reason=error.message)
            except ChainError as error:
                _log.error("transmission rejected", reason=error.message)
                pause = PAUSE_SECONDS
            await asyncio.sleep(pause)
            with suppress(TimeoutError):
                await asyncio.wait_for(self._wake.wait(), timeout=max(poll_seconds, 1.0))

    async def run_once(self) -> None:
        """Take one step towards posting the oldest due report. If none is due, finalize metrics."""
        self._is_idle = False
        await self.sender.record_outcomes()
        unsettled = await self.agreements.unsettled()
        for report in unsettled:
            if not await self._is_settled(report) and await self._is_due(report):
                header = ReportHeader(
                    reporter_set_id=report.reporter_set_id,
                    epoch=report.epoch,
                    round=report.round,
                    root=report.root,
                )
                data = self._oracle.encode_post_report(header, report.figures, report.signatures)
                await self._advance(Call(_purpose(report), self._oracle.address, data))
                return
        call = await self.finalizer.due()
        if call is not None:
            await self._advance(call)
        self._is_idle = not unsettled and call is None

    async def has_forgotten(self, first_block: int) -> bool:
        """Whether the database has lost data. It has if this account posted a report on chain, and
        the database has no record of sending that report."""
        account = self.sender.account.address
        nonce = await self.watch.client.nonce_of(account)
        if not nonce or await self.sender.store.signed_with(account, nonce - 1):
            return False
        # People may use the account too, so an unknown nonce does not prove that data was lost.
        others = 0
        async for event in self._oracle.newest_first(["ReportPosted"], from_block=first_block):
            if event.fields["transmitter"] == account:
                purpose = f"report/{event.fields['reporterSetId']}/{event.fields['root'].hex()}"
                return not await self.sender.store.of(purpose)
            others += 1
            if others > MAX_REPORTERS:
                break
        return False

    async def _advance(self, call: Call) -> None:
        await self.sender.advance(call)
        # A local chain mines at once.
        await self.watch.refresh()

    async def _is_settled(self, report: AgreedReport) -> bool:
        """Mark the report as settled if it is confirmed or superseded. Return whether it is."""
        newest = (await self.watch.refresh()).block.number
        confirmed = max(newest - await depth_of(self.watch.client, self.confirmations), 0)
        record = await self._oracle.report(report.root, block=confirmed)
        if record.posted_at:
            outcome = Outcome.ON_CHAIN
        elif await self._is_superseded(report, confirmed):
            outcome = Outcome.SUPERSEDED
        else:
            return False
        await self.sender.store.settle(
            report.reporter_set_id, report.root, outcome, self.clock.now_ms()
        )
        await self.sender.refresh_outcomes(_purpose(report))
        _log.info(
            "report settled", epoch=report.epoch, root=to_hex(report.root), outcome=str(outcome)
        )
        return True

    async def _is_due(self, report: AgreedReport) -> bool:
        """Whether the contract expects this report now. If not, sending it would have no effect."""
        snapshot = await self.watch.refresh()
        epochs = snapshot.next_epochs
        if all(epochs.get(cluster) != report.epoch for cluster in clusters_in(report.figures)):
            return False
        if self.watch.client.has_regular_blocks and not await self._has_turn(report, snapshot):
            return False
        # A report can be posted once. If it is on chain and one of its clusters still expects the
        # epoch, that cluster was not ready when it was posted, and needs another report.
        return not (await self._oracle.report(report.root)).posted_at

    async def _has_turn(self, report: AgreedReport, snapshot: ChainSnapshot) -> bool:
        """Whether this reporter may send the report now. It always continues a pending one."""
        sent = await self.sender.store.of(_purpose(report))
        if any(transaction.state is TransactionState.PENDING for transaction in sent):
            return True
        # Gas is estimated in the newest block, which can be older than the end of the epoch.
        if snapshot.block.time < epoch_end(report.epoch):
            return False
        # A reporter that has left the set has no turn, and nobody takes over its report.
        has_left = self.account not in snapshot.reporters
        sender = sender_at(snapshot.reporters, report.epoch, self.clock.now())
        return has_left or sender == self.account

    async def _is_superseded(self, report: AgreedReport, block: int) -> bool:
        until = await self._oracle.reporter_set_until(report.reporter_set_id, block=block)
        if until <= self.clock.now():
            return True
        clusters = clusters_in(report.figures)
        waiting = await asyncio.gather(
            *(self._oracle.next_epoch(cluster_id, block=block) for cluster_id in clusters)
        )
        # At this depth, clusters may still expect an earlier epoch: the report is not superseded.
        return all(epoch == 0 or epoch > report.epoch for epoch in waiting)


def _purpose(report: AgreedReport) -> str:
    return f"report/{report.reporter_set_id}/{report.root.hex()}"
