"""EquivocationDetector: finds contradicting reports, and limits what it stores."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any, cast

import pytest

from rackstream.base.store.database import Database
from rackstream.base.store.signed_reports import SignedReportStore
from rackstream.chain.views import Block
from rackstream.domain.errors import PeerUnavailable
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.telemetry.equivocation import SignedReport
from rackstream.domain.types import ROUND_SECONDS, Address, Digest, Epoch, Signature
from rackstream.oracle.server.http import responses
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.onchain.chain_watch import ChainSnapshot, ChainWatch
from rackstream.oracle.server.peers.client import Peer
from rackstream.oracle.server.quorum.equivocation_detector import (
    MAX_REPORTS_PER_EPOCH,
    MAX_REPORTS_PER_ROUND,
    TRACKED_EPOCHS,
    EquivocationDetector,
)
from tests.support.clock import ManualClock

DOMAIN = oracle_domain(31337, Address("0x2222222222222222222222222222222222222222"))
REPORTER, OTHER_REPORTER, STRANGER = (Signer(bytes([number]) * 32) for number in (5, 6, 7))
SET_ID = 3
EPOCH = Epoch(480_000)
NOW = epoch_end(EPOCH) + ROUND_SECONDS
"""The second round of EPOCH has begun."""


@dataclass
class PeerDouble:
    """A peer that returns these entries for every request."""

    entries: Sequence[Mapping[str, Any]] = ()
    address: Address = OTHER_REPORTER.address
    is_unavailable: bool = False
    requests: list[tuple[int, int]] = field(default_factory=list)

    async def claims(self, reporter_set_id: int, epoch: Epoch) -> Sequence[Mapping[str, Any]]:
        if self.is_unavailable:
            raise PeerUnavailable(self.address, "unavailable")
        self.requests.append((reporter_set_id, epoch))
        return self.entries


@dataclass
class Setup:
    """A detector with its clock, database and peers."""

    detector: EquivocationDetector
    store: SignedReportStore
    clock: ManualClock
    metrics: Metrics
    peers: list[PeerDouble]

    async def stored_count(self, epoch: int = EPOCH, signer: Signer = REPORTER) -> int:
        return await self.store.count(SET_ID, Epoch(epoch), signer.address)


@pytest.fixture
def setup(database: Database) -> Setup:
    reporters = (REPORTER.address, OTHER_REPORTER.address)
    snapshot = ChainSnapshot(Block(9, NOW, b"", b"", 1), SET_ID, reporters, 2, {})
    watch = SimpleNamespace(snapshot=snapshot, current=lambda: snapshot)
    clock = ManualClock(NOW * 1_000)
    store = SignedReportStore(database)
    metrics = Metrics()
    peers: list[PeerDouble] = []
    detector = EquivocationDetector(
        watch=cast(ChainWatch, watch),
        clock=clock,
        store=store,
        peers=lambda: cast(Sequence[Peer], peers),
        domain=DOMAIN,
        metrics=metrics,
    )
    return Setup(detector, store, clock, metrics, peers)


def signed_report(
    signer: Signer = REPORTER, root: int = 1, clusters: int = 1, **change: Any
) -> SignedReport:
    """A signed report of round 0 of EPOCH, with these changes."""
    words = tuple(cluster << 160 for cluster in range(1, clusters + 1))
    unsigned = SignedReport(SET_ID, EPOCH, 0, Digest(root.to_bytes(32)), words, Signature(b""))
    unsigned = replace(unsigned, **change)
    return replace(unsigned, signature=signer.sign(unsigned.digest(DOMAIN)))


def as_json(*reports: SignedReport) -> list[dict[str, Any]]:
    """The reports as the HTTP API returns them."""
    return [responses.claim(one).model_dump(by_alias=True) for one in reports]


async def test_record__two_reports_in_one_round__stored_counted_and_proven(setup):
    first = signed_report(root=1)
    second = signed_report(root=2)
    await setup.detector.record(first)
    assert await setup.detector.equivocations() == []

    await setup.detector.record(second)
    await setup.detector.record(second)
    (proof,) = await setup.detector.equivocations()
    assert proof.reporter == REPORTER.address
    assert proof.first == first
    assert proof.second == second
    series = f'rackstream_equivocations_total{{reporter="{REPORTER.address}"}} 1.0'
    assert series in setup.metrics.text().decode()
    assert await setup.detector.signed_reports(SET_ID, EPOCH) == [first, second]


@pytest.mark.parametrize(
    "one",
    [
        signed_report(STRANGER),
        signed_report(reporter_set_id=SET_ID - 1),
        signed_report(clusters=3),
        replace(signed_report(), signature=Signature(bytes(65))),
    ],
    ids=["not a reporter", "another set", "more clusters than exist", "unsigned"],
)
async def test_record__not_signed_by_a_current_reporter__not_stored(setup, one):
    await setup.detector.record(one)
    assert await setup.detector.signed_reports(one.reporter_set_id, EPOCH) == []


@pytest.mark.parametrize(
    ("age", "is_stored"),
    [(-1, False), (0, False), (1, True), (TRACKED_EPOCHS, True), (TRACKED_EPOCHS + 1, False)],
)
async def test_record__epochs_of_different_ages__stored_for_a_day_after_its_end(
    setup, age, is_stored
):
    current_epoch = EPOCH + 1
    epoch = Epoch(current_epoch - age)
    await setup.detector.record(signed_report(epoch=epoch))
    assert await setup.stored_count(epoch) == is_stored
    assert TRACKED_EPOCHS == 25


@pytest.mark.parametrize(
    ("round_", "is_stored"), [(0, True), (2, True), (3, False), (2**32 - 1, False)]
)
async def test_record__future_rounds__only_the_next_one_is_stored(setup, round_, is_stored):
    """The current round is 1."""
    await setup.detector.record(signed_report(round=round_))
    assert await setup.stored_count() == is_stored


async def test_record__many_in_one_round__limited(setup):
    for root in range(1, MAX_REPORTS_PER_ROUND + 3):
        await setup.detector.record(signed_report(root=root))
    assert await setup.stored_count() == MAX_REPORTS_PER_ROUND
    assert len(await setup.detector.equivocations()) == 1


async def test_record__many_in_one_epoch__limited_for_each_signer(setup):
    # Reports of future rounds are ignored, so move past all the rounds that are used below.
    setup.clock.advance_ms(80 * ROUND_SECONDS * 1_000)
    rounds = MAX_REPORTS_PER_EPOCH // MAX_REPORTS_PER_ROUND
    for number in range(MAX_REPORTS_PER_EPOCH + MAX_REPORTS_PER_ROUND):
        await setup.detector.record(
            signed_report(root=number + 1, round=number // MAX_REPORTS_PER_ROUND)
        )
    assert await setup.stored_count() == MAX_REPORTS_PER_EPOCH
    last = signed_report(root=999, round=rounds)
    await setup.detector.record(last)
    assert last not in await setup.detector.signed_reports(SET_ID, EPOCH)

    # Another signer and another epoch have their own limits.
    await setup.detector.record(signed_report(OTHER_REPORTER))
    await setup.detector.record(signed_report(epoch=Epoch(EPOCH - 1)))
    assert await setup.stored_count(signer=OTHER_REPORTER) == 1
    assert await setup.stored_count(EPOCH - 1) == 1


async def test_ask_peers__peers_have_different_reports__proof_found(setup):
    setup.peers += [
        PeerDouble(as_json(signed_report(root=1))),
        PeerDouble(as_json(signed_report(root=2))),
        PeerDouble(is_unavailable=True),
        PeerDouble([{"reporterSetId": SET_ID}]),
    ]
    await setup.detector.ask_peers()
    assert setup.peers[0].requests == [(SET_ID, EPOCH - 1), (SET_ID, EPOCH)]
    assert len(await setup.detector.equivocations()) == 1


async def test_ask_peers__peer_returns_other_epochs__not_stored(setup):
    too_old = Epoch(EPOCH - TRACKED_EPOCHS)
    not_ended = Epoch(EPOCH + 1)
    setup.peers.append(
        PeerDouble(as_json(*(signed_report(epoch=epoch) for epoch in (too_old, not_ended, EPOCH))))
    )
    await setup.detector.ask_peers()
    assert [await setup.stored_count(epoch) for epoch in (too_old, not_ended, EPOCH)] == [0, 0, 1]
