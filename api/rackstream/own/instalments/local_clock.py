"""Releases instalments on a local chain, as a keeper does on a real one."""

from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.sending.plans import send_plan
from rackstream.chain.signer import KeySigner
from rackstream.kit.local_node import give_gas, move_clock
from rackstream.own.instalments.plans import release_step
from rackstream.own.instalments.reader import release_times


def releases_until(platform: Platform, times: dict[int, int], now: int) -> list[Step]:
    return [release_step(platform, cluster_id) for cluster_id, at in times.items() if at <= now]


async def release_due(platform: Platform, signer: KeySigner) -> None:
    if steps := releases_until(platform, await release_times(platform), await platform.now()):
        await give_gas(platform.client, signer.address)
        await send_plan(platform, Plan(steps), signer)


async def move_clock_releasing(platform: Platform, signer: KeySigner, at: int) -> None:
    """Move the clock to `at`, and release each instalment on the way when it is due."""
    tried_at = 0
    # A share that refuses its instalment leaves the time as it was.
    while times := [
        due for due in (await release_times(platform)).values() if tried_at < due <= at
    ]:
        await move_clock(platform, min(times))
        await release_due(platform, signer)
        tried_at = await platform.now()
    await move_clock(platform, at)
