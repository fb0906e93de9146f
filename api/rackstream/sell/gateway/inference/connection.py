"""Cancels a request when its client disconnects or its answer takes too long."""

import asyncio
from collections.abc import Awaitable, Callable
from types import TracebackType

from rackstream.domain.errors import ClientDisconnected, UpstreamFault
from rackstream.sell.gateway.billing.request_payment import MAX_ANSWER_SECONDS


class WhileConnected:
    """Cancels a `with` block when `disconnected` completes, or after MAX_ANSWER_SECONDS.

    Entering the block returns a function that tells whether the time has run out. If `disconnected`
    is a coroutine, it is cancelled when the block ends. If it is a future, it is not cancelled.

    Raises:
        ClientDisconnected: The client has closed the connection.
        UpstreamFault: The answer took too long.
    """

    __slots__ = ("_cancelling", "_given", "_has_cancelled", "_task", "_timer", "_watcher")

    def __init__(self, disconnected: Awaitable[object]) -> None:
        self._given = disconnected
        self._watcher = asyncio.ensure_future(disconnected)
        self._has_cancelled = False

    def __enter__(self) -> Callable[[], bool]:
        task = asyncio.current_task()
        assert task is not None
        self._task: asyncio.Task[object] | None = task
        self._cancelling = task.cancelling()
        self._timer = task.get_loop().call_later(MAX_ANSWER_SECONDS, self._cancel, None)
        self._watcher.add_done_callback(self._cancel)
        return self._is_too_late

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        task = self._task
        self._task = None
        assert task is not None
        has_left = self._watcher.done()
        self._timer.cancel()
        self._watcher.remove_done_callback(self._cancel)
        if self._watcher is not self._given:
            self._watcher.cancel()
        # As in `asyncio.timeout`, a cancellation from elsewhere propagates.
        is_only_canceller = self._has_cancelled and task.uncancel() <= self._cancelling
        is_own_cancellation = is_only_canceller and kind is asyncio.CancelledError
        if not is_own_cancellation and not isinstance(error, TimeoutError):
            return
        if has_left:
            raise ClientDisconnected from None
        raise UpstreamFault(
            f"the answer took longer than {MAX_ANSWER_SECONDS:.0f} s; set a lower max_tokens"
        ) from None

    def _cancel(self, _: object) -> None:
        # The `with` block may have ended at the same moment.
        if self._task is not None and not self._has_cancelled:
            self._has_cancelled = True
            self._task.cancel()

    def _is_too_late(self) -> bool:
        return self._has_cancelled and not self._watcher.done()
