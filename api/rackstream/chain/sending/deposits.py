"""Reads the recent events of a balance for inference: deposits, and gateways' locks."""

from rackstream.chain.contracts import InferencePayments
from rackstream.chain.sending.repeats import History, Logged, block_before
from rackstream.chain.views import Channel
from rackstream.domain.formatting import price
from rackstream.domain.types import DAY_SECONDS, Address


def same_deposit(
    payments: InferencePayments, sender: Address, payer: Address, usd6: int
) -> History:
    same = {"payer": payer, "from": sender, "amountUsd6": usd6}
    return Logged(f"deposited {price(usd6)}", payments, "Deposited", same)


async def locked_channels(payments: InferencePayments, payer: Address, now: int) -> list[Channel]:
    """Find the payer's channels whose money is locked now. No lock lasts longer than a day."""
    first = await block_before(payments.client, now - DAY_SECONDS)
    events = payments.newest_first(["Locked"], from_block=first, first_indexed=payer)
    found = {(event.fields["key"], event.fields["gateway"]): None async for event in events}
    channels = [await payments.channel(payer, key, gateway) for key, gateway in found]
    return [channel for channel in channels if channel.locked_usd6]
