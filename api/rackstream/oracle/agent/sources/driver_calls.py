"""Calls a GPU driver with a deadline, because such calls can block for ever."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future


class CallHangs(Exception):
    """The call did not return in time, or an earlier one still has not returned."""


class DriverCalls[T]:
    """Runs blocking GPU driver calls with a deadline, one at a time, each in its own thread.

    A call that misses its deadline is abandoned: its thread cannot be ended and its result is
    discarded. Until it returns, further calls fail at once, so there is never more than one thread.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._running: Future[T] | None = None

    @property
    def hangs(self) -> bool:
        """Whether a call has not returned yet."""
        return self._running is not None and not self._running.done()

    async def run(self, call: Callable[[], T], seconds: float) -> T:
        """Run `call` in a thread, and return its result. Raises its exception, or CallHangs."""
        if self.hangs:
            raise CallHangs("an earlier call to the GPU driver has not returned")
        running = self._running = Future[T]()
        # A running future cannot be cancelled, so the thread can always store its result.
        running.set_running_or_notify_cancel()
        # The interpreter does not wait for a daemon thread when it exits.
        threading.Thread(
            target=_store_result, args=(running, call), name=self._name, daemon=True
        ).start()
        try:
            return await asyncio.wait_for(asyncio.wrap_future(running), seconds)
        except TimeoutError:
            if running.done():
                return running.result()
            raise CallHangs(f"the GPU driver did not answer within {seconds:.3g} s") from None


def _store_result[T](running: Future[T], call: Callable[[], T]) -> None:
    try:
        result = call()
    except BaseException as error:  # noqa: BLE001 - the caller gets whatever it was
        running.set_exception(error)
    else:
        running.set_result(result)
