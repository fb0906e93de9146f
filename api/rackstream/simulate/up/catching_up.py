"""Advances the chain of `rackstream up` from the past to the present.

The functions take two callbacks. `settle` makes the customers pay for epochs that have become
final. `counted` returns the newest final epoch.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable

from rackstream.base.deadline import Deadline
from rackstream.domain.telemetry.epochs import epoch_at, epoch_end
from rackstream.domain.types import CLOSE_SECONDS, Epoch
from rackstream.kit.processes import ProcessFailure
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import LocalCluster
from rackstream.simulate.localnet.financiers import Financiers
from rackstream.simulate.localnet.local_chain import LocalChain

CATCH_UP_EPOCHS = 3
_CATCH_UP_SECONDS = 180


async def catch_up(
    opened: LocalCluster,
    chain: LocalChain,
    settle: Callable[[], Awaitable[None]],
    distribute: Callable[[], Awaitable[None]],
    counted: Callable[[], int],
    say: Callable[[str], None],
) -> None:
    """Replay the past hours as fast as the reporters can process them. The keeper must be off.

    Only one simulated lender funds the cluster's loan, so that users can still lend the rest.
    """
    assert opened.financing is not None, "a chain that starts in the past has an offering"
    lenders = dev_accounts.LENDERS[:1]
    financiers = Financiers(
        opened.cluster_id, opened.financing, chain, lenders, lambda _, words: say(words)
    )
    epochs = range(opened.first_epoch, epoch_at(int(time.time())))
    for epoch in epochs:
        say(f"catching up: epoch {epoch}")
        await _until_final(Epoch(epoch), epoch_end(Epoch(epoch)) + 1, chain, settle, counted)
        if epoch != epochs[-1]:
            await distribute()
        await financiers.after_epoch()
    await chain.move_to(int(time.time()))
    # The last hour's rent also covers the running hour's cost so far. Otherwise that cost would
    # take all income of the first minutes' requests, and the holders would get nothing.
    await distribute()


async def pass_downtime(
    chain: LocalChain,
    settle: Callable[[], Awaitable[None]],
    counted: Callable[[], int],
    say: Callable[[str], None],
) -> None:
    """Move the chain's clock from the time of the last shutdown to now.

    This does not wait until the missed hours are reported, because there can be thousands, and each
    needs its own report.
    """
    last = epoch_at(await chain.now())
    if last - counted() <= CATCH_UP_EPOCHS and last < epoch_at(int(time.time())):
        # Energy must be reported within a day, so report this hour before the clock jumps.
        await _until_final(last, epoch_end(last) + CLOSE_SECONDS, chain, settle, counted)
    await chain.move_to(int(time.time()))
    await chain.checkpoint()
    missed = epoch_at(int(time.time())) - 1 - counted()
    if missed > 0:
        say(f"{missed:,} missed hours count as downtime; they are reported in the background")


async def _until_final(
    epoch: Epoch,
    at: int,
    chain: LocalChain,
    settle: Callable[[], Awaitable[None]],
    counted: Callable[[], int],
) -> None:
    """Move the clock to `at` and wait until the epoch is final. Raises ProcessFailure."""
    deadline = Deadline(_CATCH_UP_SECONDS)
    while counted() < epoch:
        if deadline.has_passed():
            raise ProcessFailure(
                f"the hourly metrics of epoch {epoch} did not become final within"
                f" {deadline.waited_seconds:.0f} seconds"
            )
        # A restarted node's clock can be back before the epoch's end.
        await chain.move_to(min(at, int(time.time())))
        await settle()
        await asyncio.sleep(0.03)
    await chain.checkpoint()
