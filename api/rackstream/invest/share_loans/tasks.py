"""The keeper's tasks for loans against shares.

| task | due when |
|---|---|
| collect income | the interval has passed, and the amount reaches the minimum or repays the loan |
| lower an auction's price | the contract allows it, and the price would fall by at least 1 % |
| release the shares | the loan is repaid, and its shares are not released yet |
| pay a lender | the stablecoin refused an earlier payment to the lender, and would now accept it |

Anybody can create many loans, so these tasks stop once half of the daily gas budget is spent.
"""

from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.plan import Step
from rackstream.chain.views import Block
from rackstream.domain.formatting import dollars, utc
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.invest.share_loans.contract import ShareLoans
from rackstream.invest.share_loans.reader.book import LoanHistory, ShareLoanBook
from rackstream.invest.share_loans.reader.positions import ShareLoanReader
from rackstream.kit.tasks import Task, TaskContext, TaskFinder

_PARALLEL: Final = 8
_MAX_WARNINGS: Final = 10


class ShareLoanTasks(TaskFinder):
    """Finds due tasks for share loans: collecting income, lowering prices and releasing shares."""

    SEARCH_SECONDS = 60
    LOOP = "share-loans"

    def __init__(self, context: TaskContext, every_hours: int) -> None:
        super().__init__(context)
        self._reader = ShareLoanReader(self.platform)
        self._every_seconds = every_hours * EPOCH_SECONDS
        self._called = context.gauge(
            "share_loan_notice_ends_at_seconds",
            "Unix second from which the shares of a called loan are sold.",
            "cluster",
            "borrower",
        )

    async def search(self, block: Block) -> list[Task]:
        contract = self._reader.contract
        if contract is None:
            return []
        book = await self._reader.book(block)
        found = await map_concurrently(
            lambda loan: self._due_steps(contract, loan, block), book.loans.values(), _PARALLEL
        )
        steps = {purpose: step for of_loan in found for purpose, step in of_loan.items()}
        for lender, owed_usd6 in book.owed_usd6.items():
            if owed_usd6 >= self.context.min_usd6:
                step = contract.step("payOwed", lender, text=f"Pay the lender {lender}.")
                steps[f"pay-lender/{lender}/{block.time // EPOCH_SECONDS}"] = step
        self._warn_of_calls(book)
        return [Task(purpose, step, can_wait=True) for purpose, step in steps.items()]

    async def _due_steps(
        self, contract: ShareLoans, loan: LoanHistory, block: Block
    ) -> dict[str, Step]:
        """Find the transactions that are due for one loan, keyed by the task's purpose."""
        min_usd6 = self.context.min_usd6
        simulate = self.context.simulate
        if loan.is_released or loan.borrowed_usd6 < min_usd6:
            return {}
        name = f"{loan.id.cluster_id}/{loan.id.borrower}"
        if not loan.is_open:
            step = contract.step("release", *loan.id, text=f"Release the shares of loan {name}.")
            purpose = f"release-loan/{name}/{len(loan.entries)}"
            return {purpose: step} if await simulate(step) else {}
        steps = {}
        if block.time - loan.collected_at >= self._every_seconds:
            step = contract.step("collect", *loan.id, text=f"Collect the income of loan {name}.")
            moved = await simulate(step)
            if moved and moved >= min(min_usd6, await contract.debt_usd6(loan.id)):
                steps[f"collect-loan/{name}/{loan.collected_at}"] = step
        step = contract.step("lower", *loan.id, text=f"Lower the auction price of loan {name}.")
        if loan.notice_ends_at and (price := await simulate(step)):
            stored = await contract.loan_of(loan.id)
            if stored.is_worth_lowering_to(price):
                steps[f"lower-price/{name}/{stored.lower_from_at}"] = step
        return steps

    def _warn_of_calls(self, book: ShareLoanBook) -> None:
        called = [loan for loan in book.loans.values() if loan.notice_ends_at]
        self._called.clear()
        for loan in called:
            self._called.labels(*loan.id).set(loan.notice_ends_at)
        warnings = [
            f"the loan of {dollars(loan.borrowed_usd6)} to {loan.id.borrower} in cluster"
            f" {loan.id.cluster_id} is called: its shares are sold from {utc(loan.notice_ends_at)}"
            for loan in sorted(called, key=lambda loan: -loan.borrowed_usd6)[:_MAX_WARNINGS]
        ]
        self.warn("loan called", warnings)
