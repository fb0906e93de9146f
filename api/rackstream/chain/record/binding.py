"""Binds a plan to the state that it read, so that two runs at once act like two runs in turn.

1. The account's next nonce is read before anything is planned.
2. Each step is signed with exactly the nonce that is expected. Of two runs, only one can use it.
3. If the account has sent something else meanwhile, the plan is checked again. Its remaining steps
   then take the next nonce, or OutOfDate is raised.

Only a plan that has something to check is bound (`Plan.is_bound`).
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from rackstream.chain.plan import OutOfDate, Plan, Step, require_same_calls
from rackstream.domain.types import Address

_sent_by_program: Final = Counter[Address]()
"""How many transactions of each account this process has had mined."""


class Binding:
    """One run's view of its account's transactions. `nonce` was read before planning. If it
    is None, each bound plan is checked again before it is sent.

    With `trusts_program`, equal orders that this process has planned side by side count as
    intended.
    """

    def __init__(
        self, account: Address, nonce: int | None = None, *, trusts_program: bool = False
    ) -> None:
        self.account = account
        self._nonce = nonce
        self._trusts_program = trusts_program
        self._sent_by_program = _sent_by_program[account]

    def count_mined(self) -> None:
        """Note a transaction of this run."""
        _sent_by_program[self.account] += 1
        self._sent_by_program += 1
        if self._nonce is not None:
            self._nonce += 1

    def is_overtaken(self, nonce: int) -> bool:
        """Whether the account's next nonce reveals a transaction that this run does not know."""
        return self._nonce is None or nonce > self._nonce

    async def renew(self, nonce: int, plan: Plan, unsent: Sequence[Step], *, again: bool) -> None:
        """Bind the unsent steps of a plan to `nonce`. Raises OutOfDate if they have become wrong.
        `again` is the user's consent to a repetition."""
        siblings = _sent_by_program[self.account] - self._sent_by_program
        is_intended = again or (self._trusts_program and nonce - siblings == self._nonce)
        done = plan.steps[: len(plan.steps) - len(unsent)]
        if plan.recheck is not None and not done:
            await plan.recheck()
        if plan.replan is not None:
            require_same_calls(await plan.replan(), unsent)
        has_acted = not all(step.is_approval for step in done)
        if plan.find_repeat and not (is_intended or has_acted) and await plan.find_repeat():
            raise OutOfDate("another transaction of this account has done the same")
        self._nonce = nonce
        self._sent_by_program += siblings
