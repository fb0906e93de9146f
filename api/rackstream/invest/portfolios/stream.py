"""Shows what an account can claim and how fast that grows, once or as a running counter."""

import asyncio
import signal
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Final

from rich.live import Live
from rich.text import Text

from rackstream.domain.errors import RackstreamError
from rackstream.domain.formatting import exact_dollars, rough_duration
from rackstream.domain.revenue.stream.growing_amount import GrowingAmount, Rate, grown
from rackstream.invest.portfolios.account import AccountReading
from rackstream.kit.cli.parts import Fact
from rackstream.kit.cli.run import Run
from rackstream.own.income.tables import describe_stream

READ_SECONDS: Final = 5
"""The pause between two reads of the chain."""

MAX_EXTRAPOLATED_SECONDS: Final = 10
"""The counter stops this long after the last read. Somebody may have claimed meanwhile."""

_FRAME_SECONDS: Final = 0.1


def claimable_of(account: AccountReading, now: int) -> GrowingAmount:
    """Compute all that a claim pays at the Unix time `now`, rounded down."""
    page = account.page.at(now)
    income = page.claimable if page.rows else GrowingAmount(0, (Rate(now, Fraction()),))
    return replace(income, usd6=income.usd6 + account.due_usd6)


def stream_facts(claimable: GrowingAmount, step: str) -> list[Fact]:
    """`step` says how to claim. It can be empty."""
    amount = f"{exact_dollars(claimable.usd6)}  {step}" if claimable.usd6 else "$0.00"
    return [Fact("Claimable", amount.rstrip()), Fact("Streaming", describe_stream(claimable))]


@dataclass
class Counter:
    """A claimable amount that was read at `read_at`, on the monotonic clock."""

    claimable: GrowingAmount
    read_at: float
    _shown_at: int = 0

    def at(self, now: float) -> GrowingAmount:
        seconds = min(int(now - self.read_at), MAX_EXTRAPOLATED_SECONDS)
        # The chain's clock has whole seconds, so a new read can be a second behind the last frame.
        self._shown_at = max(self._shown_at, self.claimable.rates[0].since + seconds)
        return grown(self.claimable, self._shown_at)

    def status(self, now: float) -> Text:
        age = int(now - self.read_at)
        if age <= MAX_EXTRAPOLATED_SECONDS:
            return Text("Ctrl-C stops the counter.", "dim")
        return Text(f"Paused: the node has not answered for {rough_duration(age)}.", "yellow")

    async def keep_correct(self, read: Callable[[], Awaitable[GrowingAmount]]) -> None:
        while True:
            await asyncio.sleep(READ_SECONDS)
            with suppress(RackstreamError):
                self.claimable = await read()
                self.read_at = time.monotonic()


async def count_up(
    run: Run, claimable: GrowingAmount, read: Callable[[], Awaitable[GrowingAmount]], step: str
) -> None:
    """Let `claimable` count up until Ctrl-C. `read` reads it again."""
    counter = Counter(claimable, time.monotonic())
    correcting = asyncio.create_task(counter.keep_correct(read))
    screen = run.screen()
    try:
        with _ctrl_c_noted() as is_stopped, Live(console=screen.console) as live:
            while not (is_stopped() or correcting.done()):
                now = time.monotonic()
                live.update(
                    screen.text([*stream_facts(counter.at(now), step), counter.status(now)])
                )
                await asyncio.sleep(_FRAME_SECONDS)
            live.update(screen.text(stream_facts(counter.at(time.monotonic()), step)))
    finally:
        correcting.cancel()
        with suppress(asyncio.CancelledError):
            await correcting


@contextmanager
def _ctrl_c_noted() -> Iterator[Callable[[], bool]]:
    """Make Ctrl-C the normal end of the `with` block, instead of an exception."""
    pressed: list[int] = []
    if threading.current_thread() is not threading.main_thread():
        # No other thread gets signals, so the block ends at once.
        yield lambda: True
        return
    handler = signal.signal(signal.SIGINT, lambda number, _: pressed.append(number))
    try:
        yield lambda: bool(pressed)
    finally:
        signal.signal(signal.SIGINT, handler)
