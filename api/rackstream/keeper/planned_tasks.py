"""Tasks that take long to plan. They are only simulated before each transaction."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import structlog

from rackstream.chain.client import ChainClient
from rackstream.errors import ContractReverted
from rackstream.keeper.tasks import Task
from rackstream.types import Address

_log = structlog.get_logger(__name__)

_MAX_DUE: Final = 32
"""Tasks that are simulated before each transaction. The others follow when these are done."""


class PlannedTasks:
    """Tasks by their purposes. Calls are simulated as coming from `account`."""

    def __init__(self, client: ChainClient, account: Address) -> None:
        self._client = client
        self._account = account
        self._tasks: dict[str, Task] = {}

    def get(self, purpose: str) -> Task | None:
        return self._tasks.get(purpose)

    def replace(self, tasks: Iterable[Task]) -> None:
        self._tasks = {task.call.purpose: task for task in tasks}

    async def due(self) -> list[Task]:
        """Those that the contract accepts now; the others are dropped. Raises Unavailable or
        ChainError."""
        due: list[Task] = []
        for task in sorted(self._tasks.values(), key=lambda one: (one.can_wait, one.after_seconds)):
            if len(due) == _MAX_DUE:
                break
            try:
                await self._client.call(task.call.to, task.call.data, sender=self._account)
            except ContractReverted as refusal:
                _log.debug("not due", purpose=task.call.purpose, why=refusal.message)
                self._tasks.pop(task.call.purpose, None)
            else:
                due.append(task)
        return due
