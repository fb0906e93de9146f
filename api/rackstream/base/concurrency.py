"""Runs coroutines concurrently, with deterministic results and errors."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sized
from contextlib import asynccontextmanager
from typing import Any, Final

_CLEANUP_SECONDS: Final = 10.0


async def cancel(*tasks: asyncio.Future[Any]) -> None:
    """Cancel tasks, and wait until they have ended. A task that still runs after ten seconds is
    cancelled again, because a library can swallow a cancellation."""
    while running := [task for task in tasks if task.cancel()]:
        await asyncio.wait(running, timeout=_CLEANUP_SECONDS)


@asynccontextmanager
async def task_group(expected: type[Exception]) -> AsyncIterator[asyncio.TaskGroup]:
    """Open a task group. If all its errors are `expected`, raise the first instead of a group."""
    try:
        async with asyncio.TaskGroup() as group:
            yield group
    except ExceptionGroup as errors:
        _, unexpected = errors.split(expected)
        if unexpected is not None:
            raise
        first: Exception = errors
        while isinstance(first, ExceptionGroup):
            first = first.exceptions[0]
        raise first from None


async def map_concurrently[Item, Result](
    function: Callable[[Item], Awaitable[Result]], items: Iterable[Item], limit: int
) -> list[Result]:
    """Call `function` for each item, at most `limit` at a time. Return the results in order.

    Calls start in order, and none starts after an error. If several calls fail, the error of the
    earliest item is raised, so the choice does not depend on timing.
    """
    if isinstance(items, Sized) and len(items) <= 1:
        return [await function(item) for item in items]
    results: dict[int, Result] = {}
    errors: dict[int, Exception] = {}
    remaining = enumerate(items)

    async def worker() -> None:
        for number, item in remaining:
            try:
                results[number] = await function(item)
            except Exception as error:  # noqa: BLE001 - raised below, after all workers ended
                errors[number] = error
            if errors:
                return

    if isinstance(items, Sized):
        limit = min(limit, len(items))
    async with asyncio.TaskGroup() as workers:
        for _ in range(limit):
            workers.create_task(worker())
    if errors:
        raise errors[min(errors)]
    return [results[number] for number in sorted(results)]
