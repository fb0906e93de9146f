"""Finds a transaction by its sender and nonce, for which nodes have no standard method."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from rackstream.chain.client import ChainClient
from rackstream.chain.node import integer
from rackstream.errors import BlockMissing, NodeRefused
from rackstream.types import Address


async def find_transaction(
    client: ChainClient, sender: Address, nonce: int, blocks: range, *, max_read_blocks: int = 1
) -> Mapping[str, Any] | None:
    """Find the transaction in `blocks` that used `nonce`, as raw JSON; None if none was found.

    The sender's past nonces show the block. Most nodes keep such state for only a few minutes.
    Without it, the first `max_read_blocks` possible blocks are read.
    """
    possible = await _possible_blocks(client, sender, nonce, blocks)
    for number in possible[:max_read_blocks]:
        for transaction in await client.transactions_in(number) or ():
            is_from_sender = transaction["from"].lower() == sender.lower()
            if is_from_sender and integer(transaction["nonce"]) == nonce:
                return dict(transaction)
    return None


async def _possible_blocks(
    client: ChainClient, sender: Address, nonce: int, blocks: range
) -> range:
    """Bisect `blocks` for the one that used `nonce`, as far as the node has their state."""
    try:
        if not blocks or await client.nonce_of(sender, blocks[-1]) <= nonce:
            return range(0)
        while len(blocks) > 1:
            half = len(blocks) // 2
            is_used = await client.nonce_of(sender, blocks[half - 1]) > nonce
            blocks = blocks[:half] if is_used else blocks[half:]
    except (NodeRefused, BlockMissing):
        return blocks
    return blocks
