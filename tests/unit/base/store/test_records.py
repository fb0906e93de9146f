"""Agreements, transactions and reports are read back as written."""

from dataclasses import replace

import pytest

from rackstream.base.store.agreements import AgreedReport, AgreementStore, PromisedRoot, SignedRoot
from rackstream.base.store.gpu_sets import GpuSetStore
from rackstream.base.store.posted_reports import (
    CountedEpoch,
    Position,
    PostedReport,
    ReportStore,
    WaitingFigures,
)
from rackstream.base.store.records import pack_words, unpack_words
from rackstream.base.store.tables.reporter import gpu_sets
from rackstream.base.store.transactions import (
    Outcome,
    StoredTransaction,
    TransactionState,
    TransactionStore,
)
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.types import Address, ClusterId, Digest, Epoch, Signature

ROOT, OTHER_ROOT = Digest(b"\x01" * 32), Digest(b"\x02" * 32)
EPOCH = Epoch(472_222)
SIGNED_ROOT = SignedRoot(1, EPOCH, 0, ROOT, Signature(b"\x03" * 65), b"[content]")
AGREED_REPORT = AgreedReport(1, EPOCH, 2, ROOT, (1 << 160, 2 << 160), b"\x04" * 195)
PAYER = Address("0x" + "22" * 20)
SENT_TX = StoredTransaction("report/1/01", PAYER, 5, Digest(b"\x05" * 32), b"raw", 100, 2, 77)
POSTED_REPORT = PostedReport(
    ROOT,
    EPOCH,
    1,
    Address("0x" + "11" * 20),
    2,
    (1 << 160,),
    b"\x04" * 195,
    1_700_000_000,
    Digest(b"\x06" * 32),
    10,
    Digest(b"\x07" * 32),
)
COUNTED = CountedEpoch(ClusterId(1), EPOCH, ROOT, figures=1 << 160, is_final=True)
POSITION = Position(10, Digest(b"\x07" * 32))


@pytest.mark.parametrize("words", [(), (0,), (2**256 - 1, 1)])
def test_pack_words__any_words__unpack_to_the_same(words):
    assert unpack_words(pack_words(words)) == words


async def test_add_signature__same_round_twice__keeps_the_first(database):
    store = AgreementStore(database)
    await store.add_signature(SIGNED_ROOT, at_ms=1)
    await store.add_signature(replace(SIGNED_ROOT, content=b"[other batches]"), at_ms=2)
    next_round = replace(SIGNED_ROOT, round=1)
    await store.add_signature(next_round, at_ms=3)
    assert await store.signed(reporter_set_id=1, epoch=EPOCH) == [SIGNED_ROOT, next_round]
    assert await store.signed(reporter_set_id=2, epoch=EPOCH) == []
    assert await store.proposal(SIGNED_ROOT.root) == SIGNED_ROOT.content


async def test_promise__signed_later__is_one_row(database):
    store = AgreementStore(database)
    promised = PromisedRoot(
        reporter_set_id=1, epoch=EPOCH, round=0, root=ROOT, content=b"[content]"
    )
    await store.promise(promised, at_ms=1)
    assert await store.promised(reporter_set_id=1, epoch=EPOCH) == [promised]
    assert await store.signed(reporter_set_id=1, epoch=EPOCH) == []

    await store.add_signature(SIGNED_ROOT, at_ms=2)
    await store.promise(promised, at_ms=3)
    assert await store.promised(reporter_set_id=1, epoch=EPOCH) == [promised]
    assert await store.signed(reporter_set_id=1, epoch=EPOCH) == [SIGNED_ROOT]


async def test_add_signature__another_signature__keeps_the_first(database):
    store = AgreementStore(database)
    await store.add_signature(SIGNED_ROOT, at_ms=1)
    await store.add_signature(replace(SIGNED_ROOT, signature=Signature(b"\x09" * 65)), at_ms=2)
    assert await store.signed(reporter_set_id=1, epoch=EPOCH) == [SIGNED_ROOT]


async def test_add_proposal__known_root__keeps_the_signed_content(database):
    store = AgreementStore(database)
    await store.add_signature(SIGNED_ROOT, at_ms=1)
    await store.add_proposal(SIGNED_ROOT.root, EPOCH, content=b"[hearsay]", received_at_ms=2)
    assert await store.proposal(SIGNED_ROOT.root) == SIGNED_ROOT.content
    assert await store.proposal(OTHER_ROOT) is None


async def test_unsettled__settled_then_reopened__is_included_again(database):
    agreements = AgreementStore(database)
    transactions = TransactionStore(database)
    await agreements.add_signature(SIGNED_ROOT, at_ms=1)
    await agreements.add_agreed(AGREED_REPORT, at_ms=2)
    await agreements.add_agreed(replace(AGREED_REPORT, signatures=b""), at_ms=3)
    assert await agreements.unsettled() == [AGREED_REPORT]

    await transactions.settle(reporter_set_id=1, root=ROOT, outcome=Outcome.ON_CHAIN, at_ms=4)
    await transactions.settle(reporter_set_id=1, root=ROOT, outcome=Outcome.SUPERSEDED, at_ms=5)
    assert await agreements.unsettled() == []

    await transactions.reopen(reporter_set_id=1, root=ROOT)
    assert await agreements.unsettled() == [AGREED_REPORT]


async def test_update__one_of_two_transactions_with_a_nonce_is_mined__each_query_shows_it(database):
    store = TransactionStore(database)
    await store.add(SENT_TX)
    await store.add(SENT_TX)  # A repetition is ignored.
    await store.add(replace(SENT_TX, hash=Digest(b"\x08" * 32)))
    await store.update(
        SENT_TX.hash, TransactionState.MINED, block_number=9, block_hash=Digest(b"\x09" * 32)
    )
    mined, pending = await store.of(SENT_TX.purpose)
    assert mined.state == TransactionState.MINED
    assert mined.block_number == 9
    assert pending == replace(SENT_TX, hash=Digest(b"\x08" * 32))
    assert await store.of("report/2/01") == []
    assert await store.pending() == [pending]
    assert await store.signed_with(PAYER, SENT_TX.nonce) == [mined, pending]
    assert await store.signed_with(PAYER, SENT_TX.nonce + 1) == []
    assert await store.signed_with(Address("0x" + "33" * 20), SENT_TX.nonce) == []


async def test_advance__range_of_blocks__is_stored_completely(database):
    store = ReportStore(database)
    assert await store.position() is None

    await store.advance(POSITION, [POSTED_REPORT], [replace(COUNTED, is_final=False)])
    await store.advance(replace(POSITION, block_number=11), [], [COUNTED])
    assert await store.position() == replace(POSITION, block_number=11)
    assert await store.report(POSTED_REPORT.root) == POSTED_REPORT
    assert await store.counted(ClusterId(1), EPOCH) == COUNTED
    assert await store.counted(ClusterId(2), EPOCH) is None
    assert await store.last_counted(ClusterId(1)) == COUNTED
    assert await store.last_counted(ClusterId(2)) is None


async def test_last_counted__several_epochs__is_the_newest_of_that_cluster(database):
    store = ReportStore(database)
    newest = replace(COUNTED, epoch=EPOCH + 1)
    of_other_cluster = replace(COUNTED, cluster_id=2, epoch=EPOCH + 2)
    await store.advance(POSITION, [POSTED_REPORT], [newest, COUNTED, of_other_cluster])
    assert await store.last_counted(ClusterId(1)) == newest


async def test_advance__same_root_twice__keeps_the_later_report(database):
    store = ReportStore(database)
    again = replace(POSTED_REPORT, round=POSTED_REPORT.round + 1)
    await store.advance(POSITION, [POSTED_REPORT, again], [])
    assert await store.report(POSTED_REPORT.root) == again


async def test_advance__report_without_figures__is_stored(database):
    store = ReportStore(database)
    await store.advance(POSITION, [replace(POSTED_REPORT, figures=None, signatures=None)], [])
    report = await store.report(POSTED_REPORT.root)
    assert report is not None
    assert report.figures is None
    assert report.signatures is None


async def store_with_two_epochs(database):
    store = ReportStore(database)
    later = replace(
        POSTED_REPORT, root=OTHER_ROOT, epoch=Epoch(EPOCH + 1), final_at=POSTED_REPORT.final_at + 9
    )
    await store.advance(
        POSITION,
        [POSTED_REPORT, later],
        [
            replace(COUNTED, cluster_id=ClusterId(2), is_final=True),
            replace(COUNTED, cluster_id=ClusterId(1), is_final=False),
            *(
                CountedEpoch(ClusterId(number), later.epoch, OTHER_ROOT, figures=0, is_final=False)
                for number in (1, 2)
            ),
        ],
    )
    return store, later


async def test_waiting__figures_not_final__oldest_epoch_of_each_cluster(database):
    """Cluster 1 waits for EPOCH and the later epoch, cluster 2 only for the later one."""
    store, later = await store_with_two_epochs(database)
    assert await store.waiting() == [
        WaitingFigures(
            ClusterId(1),
            EPOCH,
            count=2,
            held_count=0,
            final_at=POSTED_REPORT.final_at,
            is_held=False,
        ),
        WaitingFigures(
            ClusterId(2), later.epoch, count=1, held_count=0, final_at=later.final_at, is_held=False
        ),
    ]


async def test_waiting__disputed_epoch__holds_the_cluster_only_if_it_is_the_oldest(database):
    """Cluster 1 waits for EPOCH and the later epoch, cluster 2 only for the later one."""
    store, later = await store_with_two_epochs(database)

    # A dispute holds cluster 1's oldest epoch, and then its newest one instead.
    await store.advance(POSITION, [], [replace(COUNTED, is_final=False, is_held=True)])
    first, second = await store.waiting()
    assert first.held_count == 1
    assert first.is_held is True
    assert second.held_count == 0
    assert second.is_held is False
    newest_held = CountedEpoch(
        ClusterId(1), later.epoch, OTHER_ROOT, figures=0, is_final=False, is_held=True
    )
    await store.advance(POSITION, [], [newest_held, replace(COUNTED, is_final=False)])
    first, second = await store.waiting()
    assert first.count == 2
    assert first.held_count == 1
    assert first.is_held is False


async def test_clear__waiting_figures__are_removed(database):
    store, _ = await store_with_two_epochs(database)
    await store.clear()
    assert await store.waiting() == []


async def test_clear__after_a_reorganisation__keeps_only_proposals(database):
    store = ReportStore(database)
    agreements = AgreementStore(database)
    await agreements.add_signature(SIGNED_ROOT, at_ms=1)
    await store.advance(POSITION, [POSTED_REPORT], [COUNTED])
    await store.clear()
    assert await store.position() is None
    assert await store.report(POSTED_REPORT.root) is None
    assert await store.counted(ClusterId(1), EPOCH) is None
    assert await agreements.proposal(SIGNED_ROOT.root) == SIGNED_ROOT.content


async def test_without_proposal__unknown_proposal__is_listed(database):
    store = ReportStore(database)
    agreements = AgreementStore(database)
    other = replace(POSTED_REPORT, root=OTHER_ROOT)
    await agreements.add_signature(SIGNED_ROOT, at_ms=1)
    await store.advance(POSITION, [POSTED_REPORT, other], [])
    assert await store.without_proposal(limit=10) == [(OTHER_ROOT, EPOCH)]


async def test_gpu_sets__stored_manifest__never_changes(database):
    store = GpuSetStore(database)
    await store.add(ClusterId(1), ROOT, GpuTable.of([_gpu("first")]), received_at_ms=1)
    await store.add(ClusterId(1), ROOT, GpuTable.of([_gpu("second")]), received_at_ms=2)
    assert (await store.table(ClusterId(1), ROOT)).page(0) == [_gpu("first")]
    assert await store.table(ClusterId(2), ROOT) is None


async def test_gpu_sets__json_of_an_earlier_release__read(database):
    manifest = GpuSet(ClusterId(1), [_gpu("old")]).to_manifest().encode()
    async with database.writing() as connection:
        await connection.execute(
            gpu_sets.insert().values(cluster_id=1, root=ROOT, manifest=manifest, received_at_ms=1)
        )
    assert (await GpuSetStore(database).table(ClusterId(1), ROOT)).page(0) == [_gpu("old")]


def _gpu(uuid: str) -> GpuRecord:
    return GpuRecord(uuid, "0x" + "11" * 20, 0, 1, 60_000)
