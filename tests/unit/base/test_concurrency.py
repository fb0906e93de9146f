"""Concurrent calls return results and errors deterministically."""

import asyncio

import pytest

from rackstream.base.concurrency import map_concurrently, task_group


async def test_map_concurrently__slowest_first__keeps_order_and_limit():
    running: set[int] = set()
    peak = 0

    async def work(item: int) -> int:
        nonlocal peak
        running.add(item)
        peak = max(peak, len(running))
        for _ in range(10 - item):
            await asyncio.sleep(0)
        running.remove(item)
        return item * item

    assert await map_concurrently(work, range(10), limit=3) == [item * item for item in range(10)]
    assert peak == 3


async def test_map_concurrently__second_fails_sooner__raises_the_first_error_and_stops():
    started: list[int] = []

    async def work(item: int) -> None:
        started.append(item)
        for _ in range(0 if item == 1 else 5):
            await asyncio.sleep(0)
        raise ValueError(item)

    with pytest.raises(ValueError, match=r"^0$"):
        await map_concurrently(work, range(10), limit=2)
    assert started == [0, 1]


async def test_map_concurrently__no_items__returns_nothing():
    assert await map_concurrently(asyncio.sleep, [], limit=4) == []


@pytest.mark.parametrize(
    ("errors", "raised"),
    [
        ([KeyError(), IndexError()], KeyError),
        ([ExceptionGroup("inner", [KeyError()])], KeyError),
        ([KeyError(), ZeroDivisionError()], ExceptionGroup),
    ],
)
async def test_task_group__tasks_fail__ungroups_only_expected_errors(errors, raised):
    async def fail(error):
        raise error

    async def fail_together():
        async with task_group(LookupError) as group:
            for error in errors:
                group.create_task(fail(error))

    with pytest.raises(raised):
        await fail_together()
