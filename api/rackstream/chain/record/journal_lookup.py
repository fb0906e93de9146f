"""Asks the node what happened to the transactions in the journal."""

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from rackstream.chain import providers
from rackstream.chain.client import ChainClient
from rackstream.chain.node import hex_bytes
from rackstream.chain.record.journal import Entry, Unresolved
from rackstream.chain.views import TransactionReceipt
from rackstream.domain.errors import NodeRefused
from rackstream.domain.types import DAY_SECONDS, Address

_SEARCH_BLOCKS: Final = 32
"""On a node without past state, a transaction is sought in this many blocks after its signing."""


async def look_up(client: ChainClient, account: Address) -> None:
    """Update the journal's `open_nonces`, `logs` and `unresolved` for an account."""
    journal = client.journal
    entries = journal.entries(account)
    nonce = await client.nonce_of(account) if entries else 0
    journal.open_nonces.pop(account, None)
    if any(entry.nonce >= nonce for entry in entries):
        journal.open_nonces[account] = nonce
    search = _ReceiptSearch(client, account)
    journal.unresolved[account] = await search.run([e for e in entries if e.nonce < nonce])
    journal.logs[account] = [log for receipt in search.receipts.values() for log in receipt.logs]


async def find_by_nonce(
    client: ChainClient, account: Address, nonce: int, block: int
) -> dict[str, Any] | None:
    """Find the transaction that used a nonce, as raw JSON. It was signed at `block`, which is 0 if
    that is unknown."""
    blocks = range(block, (await client.block()).number + 1)
    return await client.find_transaction(
        account, nonce, blocks, max_read_blocks=_SEARCH_BLOCKS if block else 1
    )


class _ReceiptSearch:
    """Finds one receipt for each used nonce: by hash, or else in the block that used the nonce."""

    def __init__(self, client: ChainClient, account: Address) -> None:
        self._client = client
        self._account = account
        self.receipts: dict[int, TransactionReceipt] = {}
        self._refusals: dict[int, str] = {}

    async def run(self, entries: Sequence[Entry]) -> list[Unresolved]:
        """Fill `receipts`, and return the entries whose fate stays unknown."""
        missing = await self._fetch(entries)
        # Nodes drop old receipts. That raises no doubt about one that was seen at the time.
        yesterday = time.time() - DAY_SECONDS
        confirmed = {entry.nonce for entry in missing if 0 < entry.confirmed_at < yesterday}
        missing = [entry for entry in missing if entry.nonce not in confirmed]
        if not missing:
            return []
        other_hashes = await self._find_by_nonce(missing)
        await self._fetch_from_lagging_node([*missing, *other_hashes])
        return [
            Unresolved(entry, self._refusals.get(entry.nonce))
            for entry in missing
            if entry.nonce not in self.receipts
        ]

    async def _fetch_from_lagging_node(self, entries: Sequence[Entry]) -> None:
        """Ask for receipts, and retry while the node may not have seen their blocks yet."""
        pending = await self._fetch(entries)
        settled_nonce = await self._client.settled_nonce(self._account)
        for pause in providers.LAG_PAUSES:
            nonces = {entry.nonce for entry in pending}
            may_lag = any(nonce >= settled_nonce or nonce in self._refusals for nonce in nonces)
            if not may_lag:
                return
            await asyncio.sleep(pause)
            pending = await self._fetch(pending)

    async def _fetch(self, entries: Sequence[Entry]) -> list[Entry]:
        """Ask for each entry's receipt once. Return the entries whose nonce still has none."""
        for entry in entries:
            if not entry.tx_hash or entry.nonce in self.receipts:
                continue
            try:
                if receipt := await self._client.receipt(entry.tx_hash):
                    self.receipts[entry.nonce] = receipt
                    self._client.journal.confirm(self._account, entry)
            except NodeRefused as refusal:
                self._refusals[entry.nonce] = refusal.reason
        return [entry for entry in entries if entry.nonce not in self.receipts]

    async def _find_by_nonce(self, entries: Sequence[Entry]) -> list[Entry]:
        """Find the hashes that the journal lacks: of an intent, or of a wallet's replacement."""
        found = []
        for entry in entries:
            with suppress(NodeRefused):
                transaction = await find_by_nonce(
                    self._client, self._account, entry.nonce, entry.block
                )
                if transaction and (tx_hash := hex_bytes(transaction["hash"])) != entry.tx_hash:
                    found.append(entry._replace(tx_hash=tx_hash, confirmed_at=0))
        return found
