"""Spot-checks the database index by comparing its accounts with the contracts.

A comparison covers the account's shares, income and payment totals, and the split of its cluster's
income. A fixed number of comparisons run per minute: half for recently changed accounts, half for
random accounts. An account that differs is compared again until it agrees.

The index has only final blocks, so it lags behind the node. The contracts are therefore read as of
the index's last block. That block is recent enough that no archive node is needed.
"""

import asyncio
import random
from collections import deque
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

import structlog

from rackstream.base.store.chain_index import ChainIndexStore, IndexBatch, IndexedBlock, SplitTotals
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import CapitalProceeds, ClusterShare, Waterfall
from rackstream.domain.revenue.stream.earned_income import IncomeIndex
from rackstream.domain.revenue.stream.share_replay import IncomeAccount
from rackstream.domain.revenue.stream.stream_attribution import Earner
from rackstream.domain.types import Address, ClusterId
from rackstream.kit.index.batch_builder import SHARE
from rackstream.kit.index.metrics import IndexMetrics

_log = structlog.get_logger(__name__)

ACCOUNTS_PER_MINUTE: Final = 30

_RECENT: Final = 256
"""The maximum number of changed accounts queued for comparison. Older ones are dropped."""


class ComparedAccount(NamedTuple):
    cluster_id: ClusterId
    key: Earner


class _Figures(NamedTuple):
    """The compared figures of an account. `earned` is unpaid income, in 2⁻⁷² × 10⁻⁶ dollars."""

    balance: int
    earning_shares: int
    claimed_usd6: int
    earned: int
    income_payments_usd6: int
    capital_payments_usd6: int
    split: SplitTotals


class IndexComparison:
    """Spot-checks indexed accounts against the contracts. `different` holds the mismatches."""

    def __init__(self, client: ChainClient, store: ChainIndexStore, metrics: IndexMetrics) -> None:
        self._client = client
        self._store = store
        self._metrics = metrics
        self._recent = deque[ComparedAccount](maxlen=_RECENT)
        self._turn = 0
        self.different = dict[ComparedAccount, None]()

    def note(self, batch: IndexBatch) -> None:
        """Queue the accounts that changed in this batch for comparison."""
        for cluster_id, key in list(batch.accounts)[-_RECENT:]:
            account = ComparedAccount(cluster_id, key)
            if account not in self._recent:
                self._recent.append(account)

    async def compare_next(self) -> None:
        """Compare one account. Does nothing while the index is empty."""
        chosen = await self._choose()
        if chosen is not None:
            await self.compare(chosen)

    async def compare(self, account: ComparedAccount) -> bool:
        """Return whether the index agrees with the contracts on an account. Log and count a
        mismatch."""
        position = await self._store.position()
        contracts = [
            contract
            for contract in await self._store.contracts()
            if contract.cluster_id in (None, account.cluster_id)
        ]
        addresses = {contract.name: contract.address for contract in contracts}
        if position is None or SHARE not in addresses:
            # A reorganisation has removed the share.
            self._agrees(account)
            return True
        if any(contract.next_block is not None for contract in contracts):
            return True
        indexed = await self._indexed(account, position)
        reported = await self._reported(account, addresses, position.number)
        if reported.earned != indexed.earned:
            # While Anvil mines a block, calls at the previous block see the new block's time.
            reported = await self._reported(account, addresses, position.number)
        is_replaced = indexed != reported and (
            (await self._client.block(position.number)).hash != position.hash
        )
        if is_replaced or await self._store.position() != position:
            # The account may have changed in between; it will be compared again.
            self._recent.append(account)
            return True
        is_equal = indexed == reported
        if is_equal:
            self._agrees(account)
        else:
            self.different[account] = None
            _log.error(
                "index differs from the contract",
                cluster=account.cluster_id,
                owner=account.key.owner,
                payee=account.key.payee,
                block=position.number,
                indexed=indexed._asdict(),
                reported=reported._asdict(),
            )
            self._metrics.different(len(self.different))
        self._metrics.compared(is_equal)
        return is_equal

    def _agrees(self, account: ComparedAccount) -> None:
        self.different.pop(account, None)
        self._metrics.different(len(self.different))

    def _next_different(self) -> ComparedAccount | None:
        """Pick the mismatched account that has waited longest to be compared again."""
        found = next(iter(self.different), None)
        if found is not None:
            self.different[found] = self.different.pop(found)
        return found

    async def _choose(self) -> ComparedAccount | None:
        self._turn += 1
        choices: list[Callable[[], ComparedAccount | None]] = [
            lambda: self._recent.popleft() if self._recent else None,
            self._next_different,
        ]
        # Every second comparison takes a random account, however many others are queued.
        if self._turn % 2:
            for choose in choices if self._turn % 4 == 1 else reversed(choices):
                if (found := choose()) is not None:
                    return found
        return await self._random()

    async def _random(self) -> ComparedAccount | None:
        found = await self._store.any_account(random.randbytes(20))  # noqa: S311
        return None if found is None else ComparedAccount(*found)

    async def _indexed(self, account: ComparedAccount, position: IndexedBlock) -> _Figures:
        cluster_id, key = account
        accounts = (await self._store.accounts([(cluster_id, key.owner)])).get(cluster_id, {})
        state = accounts.get(key, IncomeAccount())
        stream = (await self._store.streams([cluster_id])).get(cluster_id, IncomeIndex())
        income, capital = await self._store.paid(cluster_id, key)
        return _Figures(
            balance=state.balance,
            earning_shares=state.income.units,
            claimed_usd6=state.claimed_usd6,
            earned=state.earned(stream.at(position.time)),
            # A lost wallet's income payments are compared in its successor's account.
            income_payments_usd6=0 if state.successor else income,
            capital_payments_usd6=capital,
            split=(await self._store.splits([cluster_id])).get(cluster_id, SplitTotals()),
        )

    async def _reported(
        self, account: ComparedAccount, addresses: Mapping[str, Address], block: int
    ) -> _Figures:
        cluster_id, (owner, payee) = account
        share = ClusterShare(self._client, addresses[SHARE])
        waterfall = Waterfall(self._client, addresses["Waterfall"])
        income = await waterfall.state(cluster_id, block=block)
        split = SplitTotals(
            income.operator_assigned,
            income.tranches_assigned,
            income.reserve_assigned,
            income.holders_assigned,
        )
        if payee is not None:
            interest = await share.interest_state(owner, payee, block=block)
            claimed = interest.claimed_usd6
            return _Figures(
                balance=0,
                earning_shares=interest.units,
                claimed_usd6=claimed,
                earned=interest.earned,
                income_payments_usd6=claimed,
                capital_payments_usd6=0,
                split=split,
            )
        proceeds = CapitalProceeds(self._client, addresses["CapitalProceeds"])
        state, capital = await asyncio.gather(
            share.account_state(owner, block=block),
            proceeds.read("capitalPaidUsd6", cluster_id, owner, block=block),
        )
        earning = state.balance - state.assigned
        claimed = state.claimed_usd6
        return _Figures(
            balance=state.balance,
            earning_shares=earning,
            claimed_usd6=claimed,
            earned=state.earned,
            income_payments_usd6=claimed,
            capital_payments_usd6=capital,
            split=split,
        )
