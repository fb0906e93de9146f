"""Charges are recorded exactly once, however often an entry is written."""

from dataclasses import replace

from rackstream.base.store.database import Database
from rackstream.base.store.journal import JournalEntry, JournalStore, StoredReceipt
from rackstream.base.store.voucher_collections import CollectionStore, Due
from rackstream.domain.payments.receipts import NOBODY
from rackstream.domain.payments.work import NO_MODEL, Work
from rackstream.domain.types import Address, ClusterId, Digest, Signature

PAYER, KEY, OTHER = (
    Address("0x1111111111111111111111111111111111111111"),
    Address("0x2222222222222222222222222222222222222222"),
    Address("0x3333333333333333333333333333333333333333"),
)
FIRST_CLUSTER, SECOND_CLUSTER = ClusterId(1), ClusterId(2)
DEFAULT_PROMISE = 100


def signature(number: int) -> Signature:
    return Signature(bytes([number]) * 65)


def receipt(
    number: int,
    charge: int,
    *,
    is_open: bool = False,
    cluster: ClusterId = FIRST_CLUSTER,
    model: Digest = NO_MODEL,
) -> StoredReceipt:
    return StoredReceipt(
        bytes([number]) * 16,
        PAYER,
        KEY,
        Work(cluster, model),
        charge,
        1_700_000_000,
        b"{}",
        Digest(bytes([number, charge]) * 16),
        signature(9),
        is_open,
    )


def entry(one: StoredReceipt, added: int, promised: int = DEFAULT_PROMISE) -> JournalEntry:
    return JournalEntry(promised, signature(promised % 256), added, one)


async def due_by_cluster(database: Database) -> list[tuple[int, int]]:
    found, _ = await CollectionStore(database).due(limit=10)
    return [(due.work.cluster_id, due.due_usd6) for due in found]


async def test_write__streamed_response__is_due_after_it_is_closed(database):
    store = JournalStore(database)
    await store.write([entry(receipt(1, charge=10, is_open=True), added=10)])
    assert await due_by_cluster(database) == []

    await store.write(
        [
            entry(receipt(1, charge=15, is_open=True), added=5),
            entry(receipt(1, charge=12), added=-3),
        ]
    )
    assert await due_by_cluster(database) == [(FIRST_CLUSTER, 12)]
    channel = await store.channel(PAYER, KEY)
    assert channel is not None
    assert channel.spent_usd6 == 12
    assert channel.promised_usd6 == DEFAULT_PROMISE


async def test_write__closed_receipt__never_changes(database):
    store = JournalStore(database)
    await store.write([entry(receipt(1, charge=10), added=10)])
    await store.write(
        [entry(receipt(1, charge=10), added=0), entry(receipt(1, charge=99, is_open=True), added=0)]
    )
    await store.write([entry(receipt(1, charge=99), added=0)])
    assert await due_by_cluster(database) == [(FIRST_CLUSTER, 10)]
    stored = await store.receipt(receipt(1, charge=10).id)
    assert stored == receipt(1, charge=10)


async def test_write__vouchers_out_of_order__keeps_the_largest(database):
    store = JournalStore(database)
    await store.write(
        [
            entry(receipt(1, charge=1), added=1, promised=50),
            entry(receipt(2, charge=1), added=1, promised=70),
        ]
    )
    await store.write([entry(receipt(3, charge=1), added=1, promised=60)])
    channel = await store.channel(PAYER, KEY)
    assert channel is not None
    assert channel.promised_usd6 == 70
    assert channel.signature == signature(70)
    assert (await store.channels([(PAYER, KEY), (PAYER, OTHER)])) == {(PAYER, KEY): channel}


async def test_write__small_and_huge_charges_in_one_call__each_goes_to_its_channel(database):
    """Both sizes share one array parameter of the SQL statement."""
    store = JournalStore(database)
    of_other = replace(receipt(3, charge=0), payer=OTHER, charge_usd6=2**50)
    await store.write(
        [
            entry(receipt(1, charge=10), added=10),
            entry(receipt(2, charge=20), added=20),
            entry(of_other, added=2**50, promised=2**51),
        ]
    )
    channel = await store.channel(PAYER, KEY)
    other = await store.channel(OTHER, KEY)
    assert channel is not None
    assert other is not None
    assert channel.spent_usd6 == 10 + 20
    assert channel.promised_usd6 == DEFAULT_PROMISE
    assert other.spent_usd6 == 2**50
    assert other.promised_usd6 == 2**51
    assert sorted(await due_by_cluster(database)) == [
        (FIRST_CLUSTER, 10 + 20),
        (FIRST_CLUSTER, 2**50),
    ]


async def test_receipt__whole_or_interrupted__says_whether_it_was_cut_off(database):
    store = JournalStore(database)
    streaming = receipt(1, charge=10, is_open=True)
    whole = replace(receipt(2, charge=10), is_cut_off=False)
    broken = replace(receipt(3, charge=10), is_cut_off=True)
    await store.write([entry(one, added=10) for one in (streaming, whole, broken)])

    async def cut_off_flags() -> list[bool | None]:
        return [(await store.receipt(one.id)).is_cut_off for one in (streaming, whole, broken)]

    assert await cut_off_flags() == [None, False, True]
    await store.close_open()  # Interrupts the stream.
    assert await cut_off_flags() == [True, False, True]


async def test_close_open__some_live__closes_the_others(database):
    store = JournalStore(database)
    for number in (1, 2):
        await store.write(
            [entry(receipt(number, charge=10 * number, is_open=True), added=10 * number)]
        )
    await store.close_open(live=[receipt(2, charge=0).id])
    assert await due_by_cluster(database) == [(FIRST_CLUSTER, 10)]
    await store.close_open()
    await store.close_open()
    assert await due_by_cluster(database) == [(FIRST_CLUSTER, 10 + 20)]


async def test_write__id_of_another_payers_receipt__changes_nothing(database):
    """A customer knows the id of its open receipt, and may publish it."""
    store = JournalStore(database)
    streaming = receipt(1, charge=10, is_open=True)
    await store.write([entry(streaming, added=10)])
    await store.write(
        [
            JournalEntry(
                promised_usd6=0,
                signature=None,
                added_usd6=0,
                receipt=replace(receipt(1, charge=0), payer=OTHER, key=NOBODY),
            ),
            entry(receipt(2, charge=3), added=3),
        ]
    )
    assert await store.receipt(streaming.id) == streaming

    await store.write([entry(receipt(1, charge=12), added=2)])
    assert await due_by_cluster(database) == [(FIRST_CLUSTER, 12 + 3)]


async def test_write__x402_payment_without_a_key__is_never_due(database):
    store = JournalStore(database)
    streaming = replace(receipt(1, charge=10, is_open=True), key=NOBODY)
    closed = replace(receipt(2, charge=10), key=NOBODY)
    for paid in (streaming, closed):
        await store.write(
            [JournalEntry(promised_usd6=0, signature=None, added_usd6=0, receipt=paid)]
        )
    await store.close_open(live=[streaming.id])
    assert (await store.receipt(streaming.id)).is_open

    await store.close_open()

    assert not (await store.receipt(streaming.id)).is_open
    assert await due_by_cluster(database) == []
    assert await store.channel(PAYER, NOBODY) is None


async def test_due__partly_collected__is_the_rest_without_the_batchs_receipts(database):
    journal = JournalStore(database)
    store = CollectionStore(database)
    await journal.write(
        [
            entry(receipt(1, charge=10), added=10),
            entry(receipt(2, charge=30, cluster=SECOND_CLUSTER), added=30),
        ]
    )
    found, leaves = await store.due(limit=10)
    assert found == [
        Due(
            PAYER,
            KEY,
            Work(FIRST_CLUSTER),
            due_usd6=10,
            promised_usd6=DEFAULT_PROMISE,
            spent_usd6=10 + 30,
            signature=signature(DEFAULT_PROMISE),
        ),
        Due(
            PAYER,
            KEY,
            Work(SECOND_CLUSTER),
            due_usd6=30,
            promised_usd6=DEFAULT_PROMISE,
            spent_usd6=10 + 30,
            signature=signature(DEFAULT_PROMISE),
        ),
    ]
    assert [leaf.hash for leaf in leaves] == [
        receipt(1, charge=10).hash,
        receipt(2, charge=30).hash,
    ]
    batch = await store.form(
        Digest(b"\x07" * 32),
        calldata=b"call",
        content=b"[]",
        receipt_ids=[leaf.id for leaf in leaves],
        formed_at_ms=5,
    )
    assert await store.open() == batch

    await store.settle(
        batch, {(PAYER, KEY, Work(SECOND_CLUSTER)): 20}, Digest(b"\x08" * 32), block_number=9
    )
    found, leaves = await store.due(limit=10)
    assert [(due.work.cluster_id, due.due_usd6) for due in found] == [
        (FIRST_CLUSTER, 10),
        (SECOND_CLUSTER, 30 - 20),
    ]
    assert leaves == []
    assert await store.open() is None
    last = await store.last()
    assert last is not None
    assert last.collected_usd6 == 20
    assert last.block_number == 9


async def test_due__cluster_with_and_without_a_model__is_separate(database):
    journal = JournalStore(database)
    store = CollectionStore(database)
    model = Digest(b"\x05" * 32)
    await journal.write(
        [
            entry(receipt(1, charge=10), added=10),
            entry(receipt(2, charge=30, model=model), added=30),
            entry(receipt(3, charge=7, model=model, is_open=True), added=7),
        ]
    )
    await journal.close_open()
    found, leaves = await store.due(limit=10)
    plain = Work(FIRST_CLUSTER)
    with_model = Work(FIRST_CLUSTER, model)
    # Work with a royalty comes first, in case the money runs out.
    assert [(due.work, due.due_usd6) for due in found] == [(with_model, 30 + 7), (plain, 10)]
    batch = await store.form(
        Digest(b"\x07" * 32),
        calldata=b"call",
        content=b"[]",
        receipt_ids=[leaf.id for leaf in leaves],
        formed_at_ms=5,
    )
    amounts = {(PAYER, KEY, plain): 4, (PAYER, KEY, with_model): 30 + 7}
    await store.settle(batch, amounts, Digest(b"\x08" * 32), block_number=9)
    found, _ = await store.due(limit=10)
    assert [(due.work, due.due_usd6) for due in found] == [(plain, 10 - 4)]
    stored = await journal.receipt(receipt(2, charge=0).id)
    assert stored == replace(receipt(2, charge=30, model=model), collection_id=batch.id)


async def test_give_up__open_collection__releases_its_receipts(database):
    journal = JournalStore(database)
    store = CollectionStore(database)
    await journal.write([entry(receipt(1, charge=10), added=10)])
    _, leaves = await store.due(limit=10)
    batch = await store.form(
        Digest(b"\x07" * 32),
        calldata=b"call",
        content=b"[]",
        receipt_ids=[leaf.id for leaf in leaves],
        formed_at_ms=5,
    )
    await store.give_up(batch)
    assert await store.open() is None
    assert await store.last() is None
    assert (await store.due(limit=10))[1] == leaves


async def test_write_off__collected_by_a_lost_batch__leaves_the_newest_receipts_due(database):
    collections = CollectionStore(database)
    await JournalStore(database).write(
        [entry(receipt(one, charge=10 * one), added=10 * one) for one in (1, 2, 3)]
    )

    dues, _ = await collections.due(limit=10)
    await collections.write_off(dues, usd6=10 + 20, at_ms=1)

    _, leaves = await collections.due(limit=10)
    assert [leaf.id for leaf in leaves] == [receipt(3, charge=30).id]
    assert await collections.due_usd6() == 30
    assert await collections.open() is None
    assert await collections.last() is None
