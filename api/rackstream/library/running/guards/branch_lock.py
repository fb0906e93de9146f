"""Makes other threads wait while one thread has a branch open."""

import logging
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final
from weakref import WeakValueDictionary

PATIENCE_SECONDS = 10.0
"""A branch that makes no call for this long is probably waiting for the thread that it blocks."""

_JOINING: Final = (
    "Another thread has a branch open, and seems to wait for this one. So calls of all threads now"
    " run inside that branch, and are undone with it."
)
_WAITING: Final = "Waiting for another thread to leave its branch."

_log = logging.getLogger("rackstream")
_locks: WeakValueDictionary[str, BranchLock] = WeakValueDictionary()


class BranchLock:
    """Calls share a chain, but a branch needs it alone. The branches of one thread can nest."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._owner: threading.Thread | None = None
        self._branches: list[object] = []
        self._callers: set[threading.Thread] = set()
        self._is_joined = False

    @classmethod
    def of(cls, url: str) -> BranchLock:
        """The lock that all of this program's connections to a node share."""
        return _locks.setdefault(url, cls())

    @property
    def admits_this_thread(self) -> bool:
        return self._is_joined or self._owner in (None, threading.current_thread())

    @contextmanager
    def calling(self) -> Iterator[None]:
        """Wait for another thread's branch to end, and keep new ones out during the block."""
        thread = threading.current_thread()
        try:
            with self._changed:
                while not self.admits_this_thread:
                    if self._has_stalled() and not self.admits_this_thread:
                        _log.warning(_JOINING)
                        self._is_joined = True
                        self._changed.notify_all()
                self._callers.add(thread)
            yield
        finally:
            with self._changed:
                self._callers.discard(thread)
                self._changed.notify_all()

    def acquire(self, branch: object) -> None:
        """Wait for other threads' branches and calls. Call `release` even if this raises."""
        thread = threading.current_thread()
        has_warned = False
        with self._changed:
            while self._owner not in (None, thread):
                if self._has_stalled() and not has_warned:
                    _log.warning(_WAITING)
                    has_warned = True
            self._branches.append(branch)
            self._owner = thread
            self._changed.wait_for(lambda: not self._callers)

    def release(self, branch: object | None = None) -> None:
        """Release the hold of `branch`, if it has one. By default, release all."""
        with self._changed:
            self._branches = [held for held in self._branches if branch not in (None, held)]
            if not self._branches:
                self._owner = None
                self._is_joined = False
                self._changed.notify_all()

    def _has_stalled(self) -> bool:
        """Wait for a change. Returns True if there was none, and no call is running."""
        return not self._changed.wait(PATIENCE_SECONDS) and not self._callers
