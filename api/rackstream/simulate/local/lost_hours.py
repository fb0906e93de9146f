"""Reports hours again that the reporter has, and the chain has lost.

A chain loses blocks by `evm_revert`, or in a crash that its journal does not cover. The reporter
keeps their samples, and would refuse other samples for the same time.
"""

from collections.abc import Callable

from rackstream.base.store.database import Database
from rackstream.base.store.samples.batches import BatchStore
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import utc
from rackstream.domain.telemetry.epochs import FUTURE_TOLERANCE_MS
from rackstream.library.shortcuts.hours import AGENT_SIGNER, catch_up
from rackstream.own.instalments.local_clock import move_clock_releasing


async def report_again(platform: Platform, database_url: str, say: Callable[[str], None]) -> None:
    """Move the clock to the reporter's newest sample, if the chain has gone back behind it."""
    database = Database(database_url)
    try:
        through_ms = await BatchStore(database).newest_declared_ms()
    finally:
        await database.close()
    now = await platform.now()
    # A reporter accepts no later sample, so the chain's clock must have been further on.
    if through_ms <= now * 1000 + FUTURE_TOLERANCE_MS:
        return
    await move_clock_releasing(platform, AGENT_SIGNER, through_ms // 1000)
    await catch_up(platform, say, closes_last_hour=False)
    say(
        f"The chain had lost its blocks after {utc(now)}. The readings since then were reported"
        " again. Send other transactions of that time again."
    )
