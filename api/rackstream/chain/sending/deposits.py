"""Detects a repeated deposit into a balance for inference."""

from __future__ import annotations

from typing import Final

from rackstream.chain.contracts import InferencePayments
from rackstream.formatting import price, utc
from rackstream.types import DAY_SECONDS, Address

_FIRST_SEARCH_BLOCKS: Final = 8_192


async def describe_same_deposit(
    payments: InferencePayments, sender: Address, payer: Address, usd6: int, now: int
) -> str | None:
    """Return a warning if the sender made the same deposit in the last 24 hours, or else None.
    Older deposits are ignored, so that regular top-ups need no confirmation."""
    client = payments.client
    since = now - DAY_SECONDS
    newest = (await client.block()).number
    # Double the range of blocks until it covers the whole day.
    blocks = _FIRST_SEARCH_BLOCKS
    while blocks < newest and (await client.block(newest - blocks)).time > since:
        blocks *= 2
    async for event in payments.newest_first(
        ["Deposited"], from_block=max(newest - blocks, 0), first_indexed=payer
    ):
        if (event.fields["from"], event.fields["amountUsd6"]) == (sender, usd6):
            at = (await client.block(event.log.block_number)).time
            return f"You already deposited {price(usd6)} at {utc(at)}." if at > since else None
    return None
