"""Reads the last day of a balance for inference: repeated deposits, and gateways' locks."""

from typing import Final

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import InferencePayments
from rackstream.chain.views import Channel
from rackstream.domain.formatting import price, utc
from rackstream.domain.types import DAY_SECONDS, Address

_FIRST_SEARCH_BLOCKS: Final = 8_192


async def describe_same_deposit(
    payments: InferencePayments, sender: Address, payer: Address, usd6: int, now: int
) -> str | None:
    """Return a warning if the sender made the same deposit in the last 24 hours, or else None.
    Older deposits are ignored, so that regular top-ups need no confirmation."""
    client = payments.client
    since = now - DAY_SECONDS
    async for event in payments.newest_first(
        ["Deposited"], from_block=await _block_before(client, since), first_indexed=payer
    ):
        if (event.fields["from"], event.fields["amountUsd6"]) == (sender, usd6):
            at = (await client.block(event.log.block_number)).time
            return f"You already deposited {price(usd6)} at {utc(at)}." if at > since else None
    return None


async def locked_channels(payments: InferencePayments, payer: Address, now: int) -> list[Channel]:
    """Find the payer's channels whose money is locked now. No lock lasts longer than a day."""
    first = await _block_before(payments.client, now - DAY_SECONDS)
    events = payments.newest_first(["Locked"], from_block=first, first_indexed=payer)
    found = {(event.fields["key"], event.fields["gateway"]): None async for event in events}
    channels = [await payments.channel(payer, key, gateway) for key, gateway in found]
    return [channel for channel in channels if channel.locked_usd6]


async def _block_before(client: ChainClient, time: int) -> int:
    """Double a range of recent blocks until it reaches back to a Unix time. Return its start."""
    newest = (await client.block()).number
    blocks = _FIRST_SEARCH_BLOCKS
    while blocks < newest and (await client.block(newest - blocks)).time > time:
        blocks *= 2
    return max(newest - blocks, 0)
