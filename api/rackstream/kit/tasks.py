"""The keeper's tasks: necessary transactions that anybody may send.

A feature's `tasks.py` subclasses `TaskFinder`, and `host/keeper/finders.py` lists it. Finders
simulate their transactions, so they need not duplicate the contracts' rules.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import ClassVar, Final

import structlog
from prometheus_client import CollectorRegistry, Gauge

from rackstream.chain.block_time import SETTLED
from rackstream.chain.plan import Step
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import ContractReverted
from rackstream.domain.types import Address, ClusterId

_log = structlog.get_logger(__name__)

REPORTERS_SECONDS: Final = 600
"""How long a keeper waits for the reporters to do a task before it does the task itself."""

_MAX_DUE: Final = 32
"""The most planned tasks of one finder in a round. A long queue must not delay distributions."""


@dataclass(frozen=True, slots=True, order=True)
class Deadline:
    """The Unix time `at` by which some `work` must be done. A person can do it with `command`."""

    at: int
    work: str
    command: str


@dataclass(frozen=True, slots=True)
class Task:
    """A transaction that the keeper should send."""

    purpose: str
    """The task's id, of at most 96 characters. A retry keeps the id.

    Work that becomes due again needs a new id. Metrics use the part before the first `/`.
    """

    step: Step

    after_seconds: int = 0
    """How long the keeper waits before it sends the task, so that others can do it first."""

    can_wait: bool = False
    """If true, the task is sent only while at least half of the daily gas budget is left."""

    deadline: Deadline | None = None
    """If set, the keeper warns when it cannot send the task in time. The step needs its `gas`."""


@dataclass(frozen=True, slots=True)
class TaskContext:
    """The context of the keeper's task finders. `account` pays for gas. Amounts below `min_usd6`
    are not worth a transaction."""

    platform: Platform
    account: Address
    min_usd6: int
    metrics: CollectorRegistry

    def gauge(self, name: str, description: str, *labels: str) -> Gauge:
        """Create a gauge that is exported as `rackstream_keeper_<name>`."""
        return Gauge(f"rackstream_keeper_{name}", description, labels, registry=self.metrics)

    async def clusters(self) -> list[ClusterId]:
        count = await self.platform.registry.cluster_count()
        return [ClusterId(number) for number in range(1, count + 1)]

    async def settled(self, block: Block) -> int:
        """Return the number of the newest block whose events are safe from a reorganisation."""
        return block.number - await self.platform.client.blocks_in(SETTLED)

    async def simulate(self, step: Step) -> int | None:
        """Simulate a step. Return its integer result, 0 if it has none, or None if it reverts."""
        assert step.to is not None
        try:
            answer = await self.platform.client.call(step.to, step.data, sender=self.account)
        except ContractReverted as revert:
            _log.debug("not due", task=step.text, why=revert.message)
            return None
        return int.from_bytes(answer[:32])


class TaskFinder:
    """Base class for finding one kind of keeper task. Override `search` for slow checks. For quick
    checks of each cluster, use `ClusterTaskFinder`.

    All methods raise Unavailable or ChainError. The keeper then calls them again later.
    """

    SEARCH_SECONDS: ClassVar[int] = 600
    """The pause between two calls of `search`, measured by the chain's clock."""

    LOOP: ClassVar[str] = "search"
    """The name of the loop that runs `search`. Finders that share a loop run one at a time."""

    def __init__(self, context: TaskContext) -> None:
        self.context = context
        self.platform = context.platform
        self.warnings: tuple[str, ...] = ()
        self.failures: dict[str, str] = {}
        """The problems that stop this finder's work, by subject. They fail `/readyz`."""
        self.planned: dict[str, Task] = {}
        self._searched_at = 0

    async def search(self, block: Block) -> Iterable[Task]:
        """Do slow work, such as reading events, in the background. Returns planned tasks."""
        return ()

    async def due(self) -> list[Task]:
        """Return the tasks to send now. The keeper calls this once in each round.

        By default, simulate the planned tasks, drop those that revert, and return the rest.
        """
        due: list[Task] = []
        planned = self.planned
        for task in sorted(planned.values(), key=lambda task: (task.can_wait, task.after_seconds)):
            if len(due) == _MAX_DUE:
                break
            if await self.context.simulate(task.step) is None:
                planned.pop(task.purpose, None)
            else:
                due.append(task)
        return due

    async def is_still_due(self, task: Task) -> bool:
        """Check a task again just before it is sent. This must not read all clusters."""
        return task.purpose in self.planned and await self.context.simulate(task.step) is not None

    async def poll(self) -> None:
        """Run `search` and replace the planned tasks, at most once every SEARCH_SECONDS."""
        block = await self.platform.client.block()
        if not 0 <= block.time - self._searched_at < self.SEARCH_SECONDS:
            self.planned = {task.purpose: task for task in await self.search(block)}
            self._searched_at = block.time

    def warn(self, event: str, warnings: Sequence[str]) -> None:
        """Replace this finder's warnings in `/readyz`, and log the new ones as `event`."""
        for warning in warnings:
            if warning not in self.warnings:
                _log.warning(event, reason=warning)
        self.warnings = tuple(warnings)


class ClusterTaskFinder(TaskFinder):
    """A finder that checks every cluster in each round. Override `due_in`."""

    def __init__(self, context: TaskContext) -> None:
        super().__init__(context)
        self._clusters_by_purpose: dict[str, ClusterId] = {}

    async def due_in(self, cluster_id: ClusterId) -> list[Task]:
        raise NotImplementedError

    async def due(self) -> list[Task]:
        tasks = []
        self._clusters_by_purpose = {}
        for cluster_id in await self.context.clusters():
            for task in await self.due_in(cluster_id):
                tasks.append(task)
                self._clusters_by_purpose[task.purpose] = cluster_id
        return tasks + await super().due()

    async def is_still_due(self, task: Task) -> bool:
        cluster_id = self._clusters_by_purpose.get(task.purpose)
        if cluster_id is None:
            return await super().is_still_due(task)
        return task in await self.due_in(cluster_id)
