"""Moves and repairs the clock of a local node, and gives accounts gas.

Only chain 31337 with test money gets these shortcuts. A fork with a real stablecoin does not.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.chain.record import local_urls
from rackstream.domain.errors import ConfigurationError, EventsUnavailable, NodeRefused
from rackstream.domain.formatting import utc
from rackstream.domain.types import LOCAL_CHAIN_ID, Address

START_AGAIN: Final = (
    "To start again, stop a saved chain and delete its folder, or call platform.reset() on a"
    " temporary one"
)

_OWN_STABLECOIN: Final = (
    ", which the shortcuts cannot mint, and which may be real money on a fork. To use them, deploy"
    " without a stablecoin of your own, or call rackstream.local() without `node`. Orders such as"
    " pay, distribute and claim also work with your stablecoin"
)

_GAS_WEI: Final = 10**21

_MAX_BLOCK_AGE_SECONDS: Final = 600
"""If the newest block is older, a reading command mines one, so that it shows the present."""

_SEARCHED_BLOCKS: Final = 500


class NotLocal(ConfigurationError):
    """A shortcut was asked of a chain that does not get any."""

    code = "not-local"


def has_shortcuts(platform: Platform) -> bool:
    return platform.chain_id == LOCAL_CHAIN_ID and platform.deployment.is_test_money


def local_system(platform: Platform) -> local_urls.LocalUrls | None:
    """Return the URLs of the local system that runs this chain, or has run it."""
    # A record that came from a URL has no folder.
    with suppress(ConfigurationError):
        return local_urls.load(platform.own_directory()) if has_shortcuts(platform) else None
    return None


def require_shortcuts(platform: Platform, action: str) -> None:
    if not has_shortcuts(platform):
        money = "test money" if platform.deployment.is_test_money else "another stablecoin"
        message = (
            f"only a local chain (id {LOCAL_CHAIN_ID}) with test money can {action}. This is chain"
            f" {platform.chain_id} with {money}"
        )
        if platform.chain_id == LOCAL_CHAIN_ID:
            message += _OWN_STABLECOIN
        raise NotLocal(message, value=platform.chain_id, limit=LOCAL_CHAIN_ID)


async def is_fork(platform: Platform) -> bool:
    """Whether the node is a forking Anvil, as that of `rackstream.local(long_run=True)` is."""
    try:
        node = await platform.client.request("anvil_nodeInfo", [])
    except NodeRefused:
        return False
    return bool(node["forkConfig"]["forkUrl"])


async def give_gas(client: ChainClient, account: Address) -> None:
    """Give an account ETH for gas, if it has none."""
    if not await client.balance_of(account):
        # Anvil and Hardhat both know this name. On another node, sending reports the lack of gas.
        with suppress(NodeRefused):
            await client.request("hardhat_setBalance", [account, hex(_GAS_WEI)])


async def move_clock(platform: Platform, at: int) -> None:
    """Mine a block at the time `at`, or at the clock's time if that is later."""
    client = platform.client
    if await platform.now() < at:
        try:
            await client.request("evm_setNextBlockTimestamp", [at])
        except NodeRefused:
            # Somebody else may have mined a later block meanwhile.
            if (await client.block()).time < at:
                raise
    await client.request("evm_mine", [])


async def align_clock(platform: Platform, warn: Callable[[str], None], *, is_reading: bool) -> None:
    """Make the newest block agree with the node's clock, after the user has travelled in time.

    - `evm_increaseTime` mines no block, so a reader would still see the past.
    - A restart of `anvil --state` sets the clock back to the machine's. The contracts rely on time
      never going back, as on every real chain, and would compute absurd incomes.
    """
    with suppress(NodeRefused, EventsUnavailable):
        newest = await platform.client.block()
        reached = max(newest.time, await _time_of_last_share_event(platform, newest.number))
        now = await platform.now()
        if min(now, newest.time) < reached:
            await move_clock(platform, reached + 1)
            warn(f"warning: the node's clock had gone back. It now continues from {utc(reached)}.")
        elif is_reading and now - newest.time > _MAX_BLOCK_AGE_SECONDS:
            await move_clock(platform, now)


async def _time_of_last_share_event(platform: Platform, newest: int) -> int:
    """Return the latest time that a share has seen in the recent blocks, or 0."""
    shares = [share.address for share in platform.deployment.shares.values()]
    if not shares:
        return 0
    first = max(newest - _SEARCHED_BLOCKS, 0)
    logs = await platform.client.logs(
        addresses=shares, topics=[], from_block=first, to_block=newest
    )
    return max((log.time or 0 for log in logs), default=0)
