"""Detects equivocation: a reporter signs two different reports of a cluster in the same round.

1. This reporter stores the signed reports that it sees: peers' proposals, peers' signatures of its
   own proposals, and reports on chain.
2. After each new report, and every 30 s, this reporter asks its peers for the signed reports of the
   last two finished epochs. This finds a reporter that sends different reports to different peers.
3. A malicious reporter could sign any number of reports, so storage is limited. The signer must be
   a current reporter, the epoch about a day old at most, and the round at most one ahead of the
   current one. MAX_REPORTS_PER_ROUND and MAX_REPORTS_PER_EPOCH also limit each signer.

`/v1/equivocations` serves the proofs, in the form that the contract accepts.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain, combinations
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.base.store.signed_reports import SignedReportStore
from rackstream.domain.errors import BadSignature, InvalidInput, Unavailable
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.equivocation import (
    Equivocation,
    SignedReport,
    equivocation,
    parse_signed_report,
)
from rackstream.domain.telemetry.reports import Report
from rackstream.domain.telemetry.rounds import round_at
from rackstream.domain.types import EPOCH_SECONDS, GRACE_SECONDS, Address, Epoch, Signature
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from rackstream.oracle.server.peers.client import Peer

_log = structlog.get_logger(__name__)

_PEERS_SECONDS: Final = 30.0
_PAUSE_SECONDS: Final = 5.0

MAX_REPORTS_PER_ROUND: Final = 4
"""The most reports stored per signer and round. Two are already enough to prove equivocation."""

MAX_REPORTS_PER_EPOCH: Final = 256
"""The most reports stored per signer and epoch. An honest reporter signs one per round, and reaches
this limit only after four hours of rounds without a quorum."""

TRACKED_EPOCHS: Final = 1 + GRACE_SECONDS // EPOCH_SECONDS
"""How many past epochs' reports are stored. This covers the epochs that can still be reported
within the grace period, plus one."""

_MAX_PROOFS: Final = 100

# The size of the cache of stored reports: two epochs of 32 reporters.
_MAX_REMEMBERED: Final = 64


@dataclass(kw_only=True, eq=False, repr=False)
class EquivocationDetector:
    """Collects signed reports to catch a reporter that signs two different ones in a round.
    `domain` comes from `oracle_domain`."""

    watch: ChainWatch
    clock: Clock
    store: SignedReportStore
    peers: Callable[[], Sequence[Peer]]
    domain: Eip712Domain
    metrics: Metrics

    def __post_init__(self) -> None:
        self._wake = asyncio.Event()
        self._stored: deque[SignedReport] = deque(maxlen=_MAX_REMEMBERED)

    async def run(self) -> None:
        while True:
            self._wake.clear()
            try:
                await self.ask_peers()
            except Unavailable as error:
                _log.info("equivocation check postponed", reason=error.message)
            # Signed reports arrive in bursts: ask once for all of them.
            await asyncio.sleep(_PAUSE_SECONDS)
            with suppress(TimeoutError):
                await asyncio.wait_for(self._wake.wait(), _PEERS_SECONDS)

    async def record_report(self, report: Report, signature: Signature) -> None:
        """Store a report together with one signature of it. Raises StoreUnavailable."""
        await self.record(
            SignedReport(
                reporter_set_id=report.reporter_set_id,
                epoch=report.epoch,
                round=report.round,
                root=report.root,
                figures=tuple(report.figures),
                signature=signature,
            )
        )

    async def record(self, report: SignedReport) -> None:
        """Store a signed report if a current reporter signed it. Raises StoreUnavailable."""
        # Every peer lists the same reports, again and again.
        if report in self._stored:
            return
        signer = self._signer_of(report)
        if signer is None:
            return
        count = await self.store.count(report.reporter_set_id, report.epoch, signer)
        if count >= MAX_REPORTS_PER_EPOCH:
            return
        known = []
        if count:
            known = await self.store.list_round(
                report.reporter_set_id, report.epoch, report.round, signer
            )
        if len(known) >= MAX_REPORTS_PER_ROUND:
            return
        is_new = await self.store.add(
            signer, report, digest=report.digest(self.domain), at_ms=self.clock.now_ms()
        )
        self._stored.append(report)
        if not is_new:
            return
        self._wake.set()
        if any(equivocation(signer, other, report) for other in known):
            self.metrics.equivocations.labels(signer).inc()
            _log.error(
                "reporter signed two different reports",
                reporter=signer,
                epoch=report.epoch,
                round=report.round,
            )

    def _signer_of(self, report: SignedReport) -> Address | None:
        """Recover the report's signer. Return None if it is not a current reporter, or if the
        report's reporter set, epoch, round or number of clusters is out of range."""
        snapshot = self.watch.snapshot
        now = self.clock.now()
        age = epoch_at(now) - report.epoch
        if (
            report.reporter_set_id != snapshot.reporter_set_id
            or not 1 <= age <= TRACKED_EPOCHS
            or not 0 <= report.round <= round_at(now, report.epoch) + 1
            or len(report.figures) > snapshot.cluster_count
        ):
            return None
        try:
            signer = report.signer(self.domain)
        except BadSignature:
            return None
        return signer if signer in snapshot.reporters else None

    async def signed_reports(self, reporter_set_id: int, epoch: Epoch) -> list[SignedReport]:
        return await self.store.list_epoch(reporter_set_id, epoch)

    async def equivocations(self) -> list[Equivocation]:
        """Return up to 100 proofs of double signing, newest first: one per signer and round."""
        found = []
        for signer, reports in await self.store.repeated(_MAX_PROOFS):
            for first, second in combinations(reports, 2):
                proof = equivocation(signer, first, second)
                if proof is not None:
                    found.append(proof)
                    break
        return found

    async def ask_peers(self) -> None:
        """Store the signed reports that the peers have seen."""
        set_id = self.watch.current().reporter_set_id
        running = epoch_at(self.clock.now())
        for epoch in (Epoch(running - 2), Epoch(running - 1)):
            seen = await asyncio.gather(*(_seen_by(peer, set_id, epoch) for peer in self.peers()))
            for report in chain.from_iterable(seen):
                await self.record(report)


async def _seen_by(peer: Peer, reporter_set_id: int, epoch: Epoch) -> list[SignedReport]:
    try:
        entries = await peer.claims(reporter_set_id, epoch)
        return [parse_signed_report(entry, "claims") for entry in entries]
    except (Unavailable, InvalidInput) as error:
        _log.info("signed reports not received", peer=peer.address, reason=error.message)
        return []
