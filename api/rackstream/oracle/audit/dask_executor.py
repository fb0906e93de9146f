"""Runs the audit's computations on a Dask cluster."""

from collections.abc import Callable
from concurrent.futures import BrokenExecutor, CancelledError, Executor, Future
from functools import partial
from typing import Any, Final
from uuid import uuid4

import distributed

from rackstream.domain.errors import ConfigurationError, RackstreamError, Unavailable
from rackstream.version import VERSION

_CONNECT_SECONDS: Final = 10
_WORKER_SECONDS: Final = 60


class DaskExecutor(Executor):
    """Runs tasks on Dask, which retries them if a worker dies.

    If Dask gives up on a task, the task's future raises BrokenExecutor, as in a process pool.
    Dask's own executor is not used, because it would cancel the task silently.
    """

    def __init__(self, address: str) -> None:
        """Connect. Raises Unavailable, or ConfigurationError if a worker runs another release."""
        connect: Callable[..., Any] = distributed.Client
        try:
            self._client = connect(address, timeout=_CONNECT_SECONDS, set_as_default=False)
        except (OSError, ValueError) as error:
            raise Unavailable(f"the Dask scheduler is not available: {error}") from error
        try:
            self.threads = self._checked_threads()
        except BaseException:
            self.shutdown()
            raise

    def submit[**Arguments, Result](
        self,
        function: Callable[Arguments, Result],
        /,
        *arguments: Arguments.args,
        **keywords: Arguments.kwargs,
    ) -> Future[Result]:
        result = Future[Result]()
        result.set_running_or_notify_cancel()

        def finish(task: Any) -> None:
            try:
                result.set_result(task.result())
            except RackstreamError as error:
                result.set_exception(error)
            except (Exception, CancelledError) as error:  # noqa: BLE001 - the caller raises it
                result.set_exception(BrokenExecutor(f"{type(error).__name__}: {error}"))
            finally:
                task.release()

        # Pass a single callable, so that Dask does not search the arguments for tasks.
        call = partial(function, *arguments, **keywords)
        try:
            self._client.submit(call, key=f"audit-{uuid4().hex}").add_done_callback(finish)
        except Exception as error:
            raise BrokenExecutor(f"{type(error).__name__}: {error}") from error
        return result

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self._client.close()

    def _checked_threads(self) -> int:
        def release() -> str:
            # Nested, so that it is sent as code and also runs where the package is missing.
            try:
                from rackstream.version import VERSION as installed
            except ImportError:
                return "no release"
            return installed

        try:
            self._client.wait_for_workers(1, timeout=_WORKER_SECONDS)
        except TimeoutError as error:
            raise Unavailable(
                f"the Dask cluster has had no worker for {_WORKER_SECONDS} seconds"
            ) from error
        for worker, found in self._client.run(release).items():
            if found != VERSION:
                raise ConfigurationError(
                    f"the Dask worker {worker} has {found} of rackstream, but the audit has"
                    f" {VERSION}: install the same version on both"
                )
        return int(sum(self._client.nthreads().values()))
