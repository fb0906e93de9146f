"""Runs computations outside the event loop: small ones in a thread, large ones in processes.

Work on numpy arrays always runs in a thread. It releases the GIL, and copying its input to a
process would take longer than the work itself.
"""

import asyncio
import gc
import multiprocessing
import os
import signal
import threading
from collections.abc import Callable
from concurrent.futures import BrokenExecutor, Executor, ThreadPoolExecutor
from typing import Final

from rackstream.domain.errors import Unavailable

LARGE_GPUS: Final = 4_096
"""A cluster with more GPUs than this is large. Its metrics are computed in worker processes, in
jobs of about this many GPUs, and its batches are compressed into blocks."""

PROCESSES: Final = min(os.cpu_count() or 1, 8)

# One core is left to the event loop and the database. More threads would wait for each other.
_THREADS: Final = max(min(PROCESSES - 1, 3), 1)


class Workers:
    """Runs CPU-heavy functions in threads or processes. Processes start only when first needed."""

    def __init__(self) -> None:
        self._pool: Executor | None = None
        self._threads = ThreadPoolExecutor(_THREADS, "arrays", initializer=_keep_freed_memory)

    async def run_on_arrays[Result, *Arguments](
        self, function: Callable[[*Arguments], Result], *arguments: *Arguments
    ) -> Result:
        """Run a pure numpy function in a thread. Avoid Python loops in it: they hold the GIL."""
        return await asyncio.get_running_loop().run_in_executor(self._threads, function, *arguments)

    async def run[Result, *Arguments](
        self, gpus: int, function: Callable[[*Arguments], Result], *arguments: *Arguments
    ) -> Result:
        """Run a pure function off the event loop: in a thread, or in a process if `gpus` is large.

        Raises Unavailable if a process was killed; the next call starts new ones.
        """
        if gpus <= LARGE_GPUS:
            return await asyncio.to_thread(function, *arguments)
        if self._pool is None:
            from concurrent.futures import ProcessPoolExecutor

            context = multiprocessing.get_context("spawn")
            self._pool = ProcessPoolExecutor(PROCESSES, context, initializer=_prepare)
        pool = self._pool
        try:
            return await asyncio.get_running_loop().run_in_executor(pool, function, *arguments)
        except BrokenExecutor as error:
            if self._pool is pool:
                self.close()
            raise Unavailable(
                f"a worker process of the reporter ended unexpectedly: {error}"
            ) from error

    def close(self) -> None:
        if self._pool is not None:
            self._pool.shutdown(wait=False, cancel_futures=True)
            self._pool = None


def _keep_freed_memory() -> None:
    """Make glibc keep freed memory for reuse.

    Otherwise, getting new pages takes a fifth of the time needed to compute a shard. The trick is
    to free one block just below 32 MiB. glibc then keeps up to twice that much.
    """
    bytes(31 * 1024 * 1024)


def _prepare() -> None:
    """Lower a worker's priority. Make the worker exit when the reporter ends or is killed."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    _keep_freed_memory()
    # Jobs make many objects, but hardly any cycles.
    gc.set_threshold(20_000)
    if hasattr(os, "nice"):
        os.nice(5)

    def exit_with_parent() -> None:
        parent = multiprocessing.parent_process()
        assert parent is not None
        parent.join()
        os._exit(0)

    threading.Thread(target=exit_with_parent, daemon=True).start()
