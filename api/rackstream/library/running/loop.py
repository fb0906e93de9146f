"""Runs a connection's commands on an event loop, and releases what they leave behind.

The garbage collector can run a finalizer anywhere, even while its own thread holds a lock. So no
finalizer here does any work:

- The event loop exists only while a command runs or is paused. An idle connection has no socket or
  thread, and needs no finalizer.
- A dropped order only notes its command. The next call on any connection cancels it.
"""

import asyncio
import atexit
import os
import threading
import weakref
from collections import deque
from collections.abc import Awaitable, Collection, Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from rackstream.domain.errors import Conflict
from rackstream.library.running.guards.interrupts import interrupt_deferred

_Task = asyncio.Task[Any]

_open_loops: set[Loop] = set()


class Loop:
    """An event loop that runs only while a caller waits for it, for one thread at a time."""

    def __init__(self) -> None:
        self._events: asyncio.AbstractEventLoop | None = None
        self._commands: list[_Task] = []
        self._abandoned: deque[weakref.ref[_Task]] = deque()
        self._lock = threading.RLock()
        self._turns = 0
        self._running: _Task | None = None
        self._is_interrupted = False
        self._is_closed = False
        self._process = os.getpid()

    @property
    def events(self) -> asyncio.AbstractEventLoop:
        """The event loop, which is opened if necessary. Use it only within `turn`."""
        if self._events is None:
            self._events = asyncio.new_event_loop()
            self._process = os.getpid()
            _open_loops.add(self)
        return self._events

    @property
    def is_idle(self) -> bool:
        return self._events is None

    @contextmanager
    def turn(self) -> Iterator[None]:
        """Keep other threads out during the `with` block. Raises Conflict if the loop is closed.

        Ctrl-C cancels the running command, and is raised once that has cleaned up. Raised within
        the event loop's own code, it could lose a task's wake-up.
        """
        for loop in _open_loops.copy():
            if loop._abandoned:
                loop.release_unless_busy()
        with self._lock:
            if self._is_closed:
                raise Conflict(
                    "the connection is closed: make this call inside its `with` block, or connect"
                    " again"
                )
            self._is_interrupted = False
            with interrupt_deferred(self._interrupt):
                self._turns += 1
                try:
                    yield
                finally:
                    self._turns -= 1
                    self._release()

    def start(self, command: Coroutine[Any, Any, object]) -> _Task:
        self._commands.append(self.events.create_task(command))
        return self._commands[-1]

    def run(self, command: _Task, paused: asyncio.Future[None]) -> None:
        """Run a command until it ends, or until it completes `paused`."""
        waited: list[asyncio.Future[Any]] = [command, paused]
        self._running = command
        try:
            if not self._is_interrupted:
                self.wait_for(asyncio.wait(waited, return_when=asyncio.FIRST_COMPLETED))
        except BaseException:
            self._is_interrupted = True
            raise
        finally:
            self._running = None
            if self._is_interrupted:
                # The verb must not go on sending during the caller's next call.
                self.cancel([command])

    def _interrupt(self) -> None:
        self._is_interrupted = True
        if self._running is not None:
            self.events.call_soon_threadsafe(self._running.cancel)

    def abandon(self, command: weakref.ref[_Task]) -> None:
        """Have a paused command cancelled later. This takes no lock, so a finalizer can call it."""
        self._abandoned.append(command)

    def wait_for(self, work: Awaitable[object]) -> None:
        """Run the loop until `work` is done. Uses a second thread if this thread already runs an
        event loop, as in a notebook."""
        if not _has_running_loop():
            self.events.run_until_complete(work)
            return
        with ThreadPoolExecutor(1) as thread:
            running = thread.submit(self.events.run_until_complete, work)
            try:
                running.result()
            except KeyboardInterrupt:
                if not running.done():
                    self.events.call_soon_threadsafe(self.events.stop)
                raise

    def cancel(self, tasks: Collection[_Task]) -> None:
        """Cancel tasks, and wait until they have closed their connections."""
        if running := [task for task in tasks if task.cancel()]:
            self.wait_for(asyncio.wait(running))

    def close(self) -> None:
        """Cancel all paused commands, and refuse new ones."""
        with self._lock, interrupt_deferred():
            self._is_closed = True
            self._release()

    def release_unless_busy(self, *, closes: bool = False) -> None:
        """Cancel the abandoned commands, or with `closes` all. Never waits for another thread."""
        # A forked child shares its parent's selector, and must leave it alone.
        if self._process == os.getpid() and self._lock.acquire(blocking=False):
            try:
                self._is_closed |= closes
                with interrupt_deferred():
                    self._release()
            finally:
                self._lock.release()

    def _release(self) -> None:
        if self._turns or self._events is None:
            return
        while self._abandoned:
            if command := self._abandoned.popleft()():
                self.cancel([command])
        self._commands = [command for command in self._commands if not command.done()]
        if self._is_closed or not self._commands:
            self.cancel(asyncio.all_tasks(self._events))
            self.wait_for(self._events.shutdown_asyncgens())
            events = self._events
            self._events = None
            _open_loops.discard(self)
            events.close()


@atexit.register
def _close_all() -> None:
    for loop in _open_loops.copy():
        loop.release_unless_busy(closes=True)


def _has_running_loop() -> bool:
    try:
        return asyncio.get_running_loop().is_running()
    except RuntimeError:
        return False
