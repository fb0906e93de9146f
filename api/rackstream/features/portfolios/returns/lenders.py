"""Lists a lender's cash flows in one loan, by replaying the arithmetic of `Facility._divide`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.revenue.earned_income import INDEX_BITS
from rackstream.domain.revenue.rate_of_return import CashFlow
from rackstream.features.loans.contract import Facility
from rackstream.features.loans.reader.loans import read_lent
from rackstream.features.offerings.contract import first_block
from rackstream.features.portfolios.returns.investment import Ledger
from rackstream.formatting import SECONDS_A_DAY
from rackstream.types import Address, ClusterId


class LenderFlows:
    """Follows the events of one loan. Raises Unavailable or ChainError."""

    def __init__(self, platform: Platform, cluster_id: ClusterId, facility: Facility) -> None:
        self._platform = platform
        self._cluster_id = cluster_id
        self._facility = facility
        names = ["Deposit", "Transfer", "ServiceBooked", "Repaid"]
        self._events = FollowedEvents(facility, names, first_block(platform))

    async def lenders(self, block: Block) -> list[Address]:
        events = await self._events.until(block.number)
        return [
            event.fields["to"]
            for event in events
            if event.name == "Transfer" and event.fields["value"]
        ]

    async def ledger(self, wallets: set[Address], block: Block) -> Ledger:
        """A payment counts when the loan books it, whether or not the lender has claimed it."""
        replay = _Replay(wallets)
        for event in await self._events.until(block.number):
            fields = event.fields
            if event.name == "Deposit":
                replay.deposit(await self._events.time_of(event), fields)
            elif event.name != "Transfer":
                replay.pay(await self._events.time_of(event), fields["amountUsd6"])
            elif fields["from"] != ZERO_ADDRESS:
                replay.transfer(fields)
        parts = [
            await read_lent(
                self._platform, self._cluster_id, self._facility.address, wallet, block.number
            )
            for wallet in sorted(wallets)
        ]
        if unbooked_usd6 := parts[0].unbooked_usd6:
            replay.pay(block.time, unbooked_usd6)
        for what, computed, reported in (
            (
                "vault shares",
                sum(replay.balances.values()),
                sum(part.vault_shares for part in parts),
            ),
            (
                "payments",
                replay.received_usd6,
                sum(part.claimed_usd6 + part.claimable_usd6 for part in parts),
            ),
        ):
            if computed != reported:
                await self._events.read_again()
                raise MissingEvents(f"loan {self._facility.address}", what, computed, reported)
        return Ledger(
            flows=sorted([*replay.deposits, *replay.payments.values()]),
            bought_units=replay.bought_units,
            received_units=replay.received_units,
            sent_units=replay.sent_units,
            is_open=any(part.owed_usd6 for part in parts),
        )


class _Replay:
    """One lender's part of a loan. `payments` has one flow per day, at that day's last payment."""

    def __init__(self, wallets: set[Address]) -> None:
        self.balances = dict.fromkeys(wallets, 0)
        self.deposits: list[CashFlow] = []
        self.payments: dict[int, CashFlow] = {}
        self.bought_units = 0
        self.received_units = 0
        self.sent_units = 0
        self._earned = dict.fromkeys(wallets, 0)
        self._supply = 0
        self._remainder = 0

    @property
    def received_usd6(self) -> int:
        return sum(earned >> INDEX_BITS for earned in self._earned.values())

    def deposit(self, time: int, fields: Mapping[str, Any]) -> None:
        self._supply += fields["shares"]
        if fields["owner"] in self.balances:
            self.balances[fields["owner"]] += fields["shares"]
            self.bought_units += fields["shares"]
            self.deposits.append(CashFlow(time, -fields["assets"]))

    def transfer(self, fields: Mapping[str, Any]) -> None:
        change = 0
        for wallet, units in ((fields["from"], -fields["value"]), (fields["to"], fields["value"])):
            if wallet in self.balances:
                self.balances[wallet] += units
                change += units
        self.received_units += max(change, 0)
        self.sent_units += max(-change, 0)

    def pay(self, time: int, usd6: int) -> None:
        before = self.received_usd6
        # The supply is zero only if a node has left out the deposits. The caller notices that.
        per_share, self._remainder = divmod(
            (usd6 << INDEX_BITS) + self._remainder, self._supply or 1
        )
        for wallet, balance in self.balances.items():
            self._earned[wallet] += balance * per_share
        if own_usd6 := self.received_usd6 - before:
            day = time // SECONDS_A_DAY
            earlier = self.payments.get(day, CashFlow(time, 0))
            self.payments[day] = CashFlow(time, earlier.usd6 + own_usd6)
