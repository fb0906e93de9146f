"""The journal: many entries per commit, and the entries of a failed commit."""

import asyncio
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager, suppress

import pytest

from rackstream.base.store.database import Database
from rackstream.base.store.journal import JournalEntry, JournalStore, StoredReceipt
from rackstream.domain.errors import StoreUnavailable
from rackstream.domain.payments.work import Work
from rackstream.domain.types import Address, ClusterId, Digest, Signature
from rackstream.sell.gateway.billing.journal import Journal

PAYER, KEY = Address("0x" + "1" * 40), Address("0x" + "2" * 40)
SIGNATURE = Signature(bytes(65))


def entry(number: int, usd6: int = 1, *, is_open: bool = False) -> JournalEntry:
    receipt = StoredReceipt(
        bytes([number]) * 16, PAYER, KEY, Work(ClusterId(1)), usd6, 1, b"{}",
        Digest(bytes([number]) * 32), SIGNATURE, is_open,
    )  # fmt: skip
    return JournalEntry(100, SIGNATURE, usd6, receipt)


class FlakyStore(JournalStore):
    """The real database over a connection that breaks before or after a commit reaches it."""

    def __init__(self, database: Database) -> None:
        super().__init__(database)
        self.commit_sizes: list[int] = []
        self.breaks_before = self.breaks_after = False
        self.kept_open: list[set[bytes]] = []

    async def write(self, entries: Sequence[JournalEntry]) -> None:
        self.commit_sizes.append(len(entries))
        if self.breaks_before:
            raise StoreUnavailable("gone before")
        await super().write(entries)
        if self.breaks_after:
            raise StoreUnavailable("gone after")

    async def close_open(self, live: Collection[bytes] = ()) -> None:
        if self.breaks_before:
            raise StoreUnavailable("still gone")
        self.kept_open.append(set(live))
        await super().close_open(live)

    async def spent(self) -> int:
        known = await self.channel(PAYER, KEY)
        return 0 if known is None else known.spent_usd6


class Reloader:
    """Reads the stored state again after a failure."""

    def __init__(self) -> None:
        self.reloads = 0

    async def __call__(self) -> None:
        self.reloads += 1


@asynccontextmanager
async def running(journal: Journal) -> AsyncIterator[None]:
    loop = asyncio.create_task(journal.run())
    try:
        yield
    finally:
        loop.cancel()
        with suppress(asyncio.CancelledError):
            await loop


async def wait_for_recovery(journal: Journal) -> None:
    async with asyncio.timeout(60):
        while journal.failure is not None:  # noqa: ASYNC110 - as a gateway asks at each request
            await asyncio.sleep(0.05)


async def test_write__during_a_commit__entries_share_the_next_one(database):
    store = FlakyStore(database)
    journal = Journal(store, Reloader())
    waiting = [asyncio.ensure_future(journal.write(entry(number, usd6=1))) for number in range(40)]
    await asyncio.sleep(0)
    async with running(journal):
        await asyncio.gather(*waiting)
        await journal.write(entry(number=40, usd6=1))

    assert store.commit_sizes == [40, 1]
    assert await store.spent() == 41


@pytest.mark.parametrize(("is_committed", "spent"), [(False, 0), (True, 2)])
async def test_write__commit_fails__raises_for_all_until_state_is_reloaded(
    database, is_committed, spent
):
    """The commit's outcome is unknown, so all of its requests fail."""
    store = FlakyStore(database)
    reloader = Reloader()
    journal = Journal(store, reloader)
    store.breaks_before = not is_committed
    store.breaks_after = is_committed
    async with running(journal):
        results = await asyncio.gather(
            journal.write(entry(number=1, usd6=1)),
            journal.write(entry(number=2, usd6=1)),
            return_exceptions=True,
        )
        assert [type(one) for one in results] == [StoreUnavailable] * 2
        with pytest.raises(StoreUnavailable):
            journal.require_working()
        with pytest.raises(StoreUnavailable):
            await journal.write(entry(number=3, usd6=1))
        assert reloader.reloads == 0

        # After the reload, the two entries count only if their commit reached the database.
        store.breaks_before = store.breaks_after = False
        await wait_for_recovery(journal)
        assert reloader.reloads >= 1
        assert await store.spent() == spent
        await journal.write(entry(number=4, usd6=1))

    assert await store.spent() == spent + 1


async def test_write__database_unavailable__retries_until_it_is_back(database):
    store = FlakyStore(database)
    reloader = Reloader()
    journal = Journal(store, reloader)
    store.breaks_before = True
    async with running(journal):
        with pytest.raises(StoreUnavailable):
            await journal.write(entry(number=1, usd6=1))
        async with asyncio.timeout(60):
            while reloader.reloads < 2:  # noqa: ASYNC110 - a second try
                await asyncio.sleep(0.05)
        with pytest.raises(StoreUnavailable):
            journal.require_working()
        store.breaks_before = False
        await wait_for_recovery(journal)
        await journal.write(entry(number=2, usd6=1))  # No longer raises.


async def test_recover__answers_in_progress__stay_open_and_others_are_closed(database):
    store = FlakyStore(database)
    journal = Journal(store, Reloader())
    live = entry(number=1, usd6=5, is_open=True)
    ended = entry(number=2, usd6=7, is_open=True)
    async with running(journal):
        await asyncio.gather(journal.write(live), journal.write(ended))
        journal.ended(ended.receipt.id)
        store.breaks_after = True
        with pytest.raises(StoreUnavailable):
            await journal.write(entry(number=3, usd6=1))
        store.breaks_after = False
        await wait_for_recovery(journal)
    assert store.kept_open[-1] == {live.receipt.id}
    assert (await store.receipt(live.receipt.id)).is_open is True
    assert (await store.receipt(ended.receipt.id)).is_open is False


async def test_write__caller_cancelled__entry_is_still_written(database):
    store = FlakyStore(database)
    journal = Journal(store, Reloader())
    waiting = asyncio.ensure_future(journal.write(entry(number=1, usd6=1)))
    await asyncio.sleep(0)
    waiting.cancel()
    async with running(journal):
        await journal.write(entry(number=2, usd6=1))

    assert await store.spent() == 2
