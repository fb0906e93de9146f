"""Decides which tasks the daily gas budget allows, and whether deadlines can be met."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from rackstream.domain.formatting import coins, counted, utc
from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.tasks import Deadline, Task

_GWEI: Final = 10**9

_TRANSACTION_SECONDS: Final = 15
"""The expected time to check a task, send it, and see it mined."""


@dataclass(frozen=True, kw_only=True)
class Budget:
    """The limit on fees, and the fees of the last 24 hours. `distributions_wei` is part of
    `spent_wei`. With `has_reserve`, tasks with a deadline leave half the limit to distributions."""

    limit_wei: int
    spent_wei: int
    distributions_wei: int
    has_reserve: bool

    @property
    def is_used_up(self) -> bool:
        return self.spent_wei >= self.limit_wei

    @property
    def deadlines_daily_wei(self) -> int:
        """The amount per day that distributions leave to tasks with a deadline."""
        reserve_wei = self.limit_wei // 2 if self.has_reserve else 0
        return max(self.limit_wei - max(reserve_wei, self.distributions_wei), 0)

    @property
    def deadlines_left_wei(self) -> int:
        return max(self.deadlines_daily_wei - (self.spent_wei - self.distributions_wei), 0)

    def allows(self, task: Task) -> bool:
        if task.deadline is not None:
            return self.deadlines_left_wei > 0
        if task.can_wait:
            return 2 * self.spent_wei < self.limit_wei
        return not self.is_used_up

    def limit_for(self, wei: int) -> int:
        """Return a limit that lets tasks with a deadline spend `wei` today."""
        return (self.spent_wei + wei) * (2 if self.has_reserve else 1)


@dataclass(frozen=True, kw_only=True)
class Capacity:
    """Everything that limits the keeper's work from the Unix time `starts_at` on. `gas_price` and
    `max_gas_price` are in wei."""

    budget: Budget
    balance_wei: int
    gas_price: int
    max_gas_price: int
    starts_at: int

    def warnings(self, tasks: Iterable[Task]) -> Iterator[str]:
        """Yield a warning for each deadline that would be missed. Earlier deadlines go first, so
        their work counts towards later ones."""
        by_deadline = defaultdict[Deadline, list[Task]](list)
        for task in tasks:
            if task.deadline is not None:
                by_deadline[task.deadline].append(task)
        wei = 0
        count = 0
        for deadline in sorted(by_deadline):
            wei += self.gas_price * sum(task.step.gas for task in by_deadline[deadline])
            count += len(by_deadline[deadline])
            if obstacles := " ".join(self._obstacles(wei, count, deadline.at - self.starts_at)):
                yield (
                    f"the keeper cannot finish {deadline.work} by {utc(deadline.at)}. It needs"
                    f" about {coins(wei)} ETH for {counted(count, 'transaction')}. {obstacles}"
                    f" Anybody can do it instead: `{deadline.command}`"
                )

    def _obstacles(self, wei: int, count: int, seconds: int) -> Iterator[str]:
        budget = self.budget
        more_days = max(seconds, 0) // DAY_SECONDS
        available_wei = budget.deadlines_left_wei + more_days * budget.deadlines_daily_wei
        if wei > available_wei:
            yield (
                f"The budget leaves {coins(available_wei)} ETH until then: set"
                f" RACKSTREAM_KEEPER_DAY_GWEI to {_gwei_up(budget.limit_for(wei))}."
            )
        if wei > self.balance_wei:
            yield f"Its account has only {coins(self.balance_wei)} ETH."
        if self.gas_price > self.max_gas_price:
            yield (
                f"Gas costs {_gwei_up(self.gas_price)} gwei, which is more than"
                " RACKSTREAM_KEEPER_MAX_FEE_GWEI."
            )
        if count * _TRANSACTION_SECONDS > seconds:
            yield "Too little time is left for the keeper to send them."


def _gwei_up(wei: int) -> int:
    return -(-wei // _GWEI)
