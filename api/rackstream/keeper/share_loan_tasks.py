"""The keeper's tasks for loans against shares.

| task | due when |
|---|---|
| collect | the last collection is an interval ago, and it would move enough or end the loan |
| lower an auction's price | the contract allows it, and the price would fall by at least 1 % |
| release the shares | the loan is repaid, and they were not released since |
| pay a lender | the stablecoin refused it before, and accepts it now |

Strangers can make any number of loans, so all these tasks leave half of the budget to the others.
"""

from __future__ import annotations

from typing import Final

import structlog

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import Block
from rackstream.concurrency import map_concurrently
from rackstream.errors import ContractReverted
from rackstream.features.share_loans.contract import ShareLoans
from rackstream.features.share_loans.reader.book import LoanHistory, ShareLoanBook
from rackstream.features.share_loans.reader.positions import ShareLoanReader
from rackstream.formatting import dollars, utc
from rackstream.keeper.metrics import Metrics
from rackstream.keeper.planned_tasks import PlannedTasks
from rackstream.keeper.tasks import Task
from rackstream.service.transactions.sender import Call
from rackstream.types import EPOCH_SECONDS, Address

_log = structlog.get_logger(__name__)

LOOK_SECONDS: Final = 60
"""Between two looks, by the chain's clock. A look takes a few calls for each loan that is due."""

_PARALLEL: Final = 8
_MAX_WARNINGS: Final = 10


class ShareLoanTaskFinder:
    """`look` plans the tasks, and `due` simulates them. Without ShareLoans there are none."""

    def __init__(
        self,
        client: ChainClient,
        deployment: Deployment,
        *,
        account: Address,
        metrics: Metrics,
        every_hours: int,
        least_usd6: int,
    ) -> None:
        self._client = client
        self._reader = ShareLoanReader(client, deployment)
        self._account = account
        self._metrics = metrics
        self._every_seconds = every_hours * EPOCH_SECONDS
        self._least_usd6 = least_usd6
        self._planned = PlannedTasks(client, account)
        self._looked_at = 0
        self.warnings: tuple[str, ...] = ()

    async def due(self) -> list[Task]:
        """Planned tasks that the contract accepts now. Raises Unavailable or ChainError."""
        return await self._planned.due()

    async def look(self) -> None:
        """Plan the tasks again, unless that was just done. Raises Unavailable or ChainError."""
        contract = self._reader.contract
        if contract is None:
            return
        block = await self._client.block()
        if 0 <= block.time - self._looked_at < LOOK_SECONDS:
            return
        book = await self._reader.book(block.number)
        found = await map_concurrently(
            lambda loan: self._of_loan(contract, loan, block), book.loans.values(), _PARALLEL
        )
        tasks = [task for of_loan in found for task in of_loan]
        for lender, owed_usd6 in book.owed_usd6.items():
            if owed_usd6 >= self._least_usd6:
                purpose = f"pay-lender/{lender}/{block.time // EPOCH_SECONDS}"
                tasks.append(_task(contract, purpose, "payOwed", lender))
        self._planned.replace(tasks)
        self._warn(book)
        self._looked_at = block.time

    async def _of_loan(self, contract: ShareLoans, loan: LoanHistory, block: Block) -> list[Task]:
        if loan.is_released or loan.borrowed_usd6 < self._least_usd6:
            return []
        name = f"{loan.id.cluster_id}/{loan.id.borrower}"
        if not loan.is_open:
            if not await self._simulated(contract, "release", loan):
                return []
            purpose = f"release-loan/{name}/{len(loan.entries)}"
            return [_task(contract, purpose, "release", *loan.id)]
        tasks = []
        if block.time - loan.collected_at >= self._every_seconds:
            moved = await self._simulated(contract, "collect", loan)
            if moved and moved >= min(self._least_usd6, await contract.debt_usd6(loan.id)):
                purpose = f"collect-loan/{name}/{loan.collected_at}"
                tasks.append(_task(contract, purpose, "collect", *loan.id))
        if loan.notice_ends_at and (price := await self._simulated(contract, "lower", loan)):
            stored = await contract.loan_of(loan.id)
            # At its floor the price follows the debt, and would be lowered by cents every day.
            if 100 * price <= 99 * stored.auction_usd6_per_share:
                purpose = f"lower-price/{name}/{stored.lower_from_at}"
                tasks.append(_task(contract, purpose, "lower", *loan.id))
        return tasks

    async def _simulated(self, contract: ShareLoans, function: str, loan: LoanHistory) -> int:
        """What the call would return; 0 if it would revert."""
        try:
            return int(await contract.read(function, *loan.id))
        except ContractReverted as refusal:
            _log.debug("not due", function=function, loan=loan.wallet, why=refusal.message)
            return 0

    def _warn(self, book: ShareLoanBook) -> None:
        called = [one for one in book.loans.values() if one.notice_ends_at]
        self._metrics.called_loans({one.id: one.notice_ends_at for one in called})
        known = self.warnings
        self.warnings = tuple(
            f"the loan of {dollars(one.borrowed_usd6)} to {one.id.borrower} in cluster"
            f" {one.id.cluster_id} is called: its shares are sold from {utc(one.notice_ends_at)}"
            for one in sorted(called, key=lambda one: -one.borrowed_usd6)[:_MAX_WARNINGS]
        )
        for warning in self.warnings:
            if warning not in known:
                _log.warning("loan called", reason=warning)


def _task(contract: ShareLoans, purpose: str, function: str, *arguments: object) -> Task:
    data = contract.encode(function, *arguments)
    return Task(Call(purpose, contract.address, data), can_wait=True)
