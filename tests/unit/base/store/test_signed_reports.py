"""Signed reports are stored once, and repeated ones of a round are found."""

from dataclasses import replace

import pytest

from rackstream.base.store.database import Database
from rackstream.base.store.signed_reports import SignedReportStore
from rackstream.domain.telemetry.equivocation import SignedReport
from rackstream.domain.types import Address, Digest, Epoch, Signature

EPOCH = Epoch(480_000)
SIGNER, OTHER_SIGNER = Address("0x" + "11" * 20), Address("0x" + "22" * 20)
REPORT = SignedReport(
    1, EPOCH, 0, Digest(b"\x01" * 32), (1 << 160, 2 << 160), Signature(b"\x04" * 65)
)


def digest(number: int) -> Digest:
    return Digest(bytes([number]) * 32)


@pytest.fixture
def store(database: Database) -> SignedReportStore:
    return SignedReportStore(database)


async def test_add__received_twice__is_stored_once(store):
    assert await store.add(SIGNER, REPORT, digest(1), at_ms=5)
    assert not await store.add(SIGNER, REPORT, digest(1), at_ms=6)
    assert await store.list_round(REPORT.reporter_set_id, REPORT.epoch, REPORT.round, SIGNER) == [
        REPORT
    ]
    assert await store.list_epoch(REPORT.reporter_set_id, REPORT.epoch) == [REPORT]
    assert await store.repeated(limit=9) == []


async def test_repeated__two_reports_of_a_signer_in_a_round__returns_both(store):
    other = replace(REPORT, root=Digest(b"\x02" * 32))
    for report, number in ((REPORT, 1), (other, 2)):
        await store.add(SIGNER, report, digest(number), number)
        later = replace(report, epoch=Epoch(EPOCH + 1))
        await store.add(OTHER_SIGNER, later, digest(number + 2), number)
    # Of other rounds, sets and signers: nothing repeated.
    await store.add(OTHER_SIGNER, REPORT, digest(1), at_ms=1)
    await store.add(SIGNER, replace(REPORT, round=1), digest(7), at_ms=1)
    await store.add(SIGNER, replace(REPORT, reporter_set_id=2), digest(8), at_ms=1)
    found = await store.repeated(limit=9)
    assert [(signer, [report.root for report in reports]) for signer, reports in found] == [
        (OTHER_SIGNER, [REPORT.root, other.root]),
        (SIGNER, [REPORT.root, other.root]),
    ]
    assert len(await store.repeated(limit=1)) == 1
