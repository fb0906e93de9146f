"""Reads the register of a cluster's holders, and the money that they have not claimed.

Transfer events name everybody who ever held shares, and give the balances at any past time. They
are checked against each wallet's present balance and against the total supply.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, Final

from rackstream.chain.batches import in_batches, read_each, read_together
from rackstream.chain.contracts import ZERO_ADDRESS, ClusterShare, DecodedEvent
from rackstream.chain.contracts.base import merge_events
from rackstream.chain.contracts.totals import IN_SHARES, MissingEvents, share_supply
from rackstream.chain.event_reader import EventReader
from rackstream.chain.platform import Platform
from rackstream.chain.views import EARNED_SCALE, Attestation, Block
from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import utc
from rackstream.domain.signing.eip712 import address_word
from rackstream.domain.types import Address
from rackstream.kit.progress import Progress
from rackstream.own.shares.admissions import read_attestations
from rackstream.own.shares.reader import first_block_of

_WALLETS_PER_STEP: Final = 1_024
_WALLETS_PER_FILTER: Final = 500
"""Geth accepts at most 1,000 values for one topic."""


class DueKind(StrEnum):
    INCOME = "income"
    ASSIGNED = "assigned income"
    PROCEEDS = "sale proceeds"


@dataclass(frozen=True, slots=True, kw_only=True)
class Due:
    """Unclaimed money that the shares of `owner` have earned.

    Attributes:
        assignee: For assigned income, the wallet to which the owner assigned it.
        creditor: The wallet that is owed the money: the owner or assignee, or its successor.
        recipient: The address that a claim would pay: the creditor, or its payee.
    """

    kind: DueKind
    owner: Address
    assignee: Address | None = None
    creditor: Address
    recipient: Address
    usd6: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Holder:
    """A row of the register. A past register has the `attestation` that was then the newest,
    and no `unclaimed_usd6`."""

    owner: Address
    units: int
    borrower: Address | None
    attestation: Attestation | None = None
    unclaimed_usd6: int | None = None


@dataclass(frozen=True)
class Register:
    """A cluster's holders at the Unix time `at`, the largest first."""

    at: int
    supply: int
    holders: Sequence[Holder]


class RegisterReader(EventReader):
    """Reads one cluster at one block. Its methods raise Unavailable or ChainError."""

    def __init__(
        self,
        platform: Platform,
        cluster_id: int,
        *,
        share: ClusterShare,
        block: Block,
        progress: Callable[[str, int], Progress],
    ) -> None:
        super().__init__(platform.client)
        self.platform = platform
        self.cluster_id = cluster_id
        self.share = share
        self.block = block
        self._progress = progress
        self._start = first_block_of(platform, cluster_id)
        self._accounts: dict[Address, Any] = {}

    async def today(self) -> Register:
        """List the holders, and all others whom the cluster still owes money."""
        unclaimed = Counter[Address]()
        for due in await self.dues():
            unclaimed[due.creditor] += due.usd6
        balances = {wallet: account.balance for wallet, account in self._accounts.items()}
        owners = [wallet for wallet, units in balances.items() if units or unclaimed[wallet]]
        attestations = await read_attestations(self.platform, owners, self.block.number)
        borrowers = await self.borrowers()
        holders = (
            Holder(
                owner=owner,
                units=balances[owner],
                borrower=borrowers.get(owner),
                attestation=attestations.get(owner),
                unclaimed_usd6=unclaimed[owner],
            )
            for owner in owners
        )
        supply = await self.share.total_supply(block=self.block.number)
        return self._register(self.block.time, supply, holders)

    async def at(self, second: int) -> Register:
        """List the holders at the end of a past second. Raises InvalidInput for a later one."""
        if second >= self.block.time:
            raise InvalidInput(
                "holders cannot be listed for a date that is not over yet: it ends at"
                f" {utc(second)}, and the chain's time is {utc(self.block.time)}. Leave the date"
                " out to list today's holders",
                value=second,
                limit=self.block.time - 1,
            )
        transfers = await self._transfers()
        balances = _balances(transfers[: await self._count_until(transfers, second)])
        borrowers = await self.borrowers()
        owners = [owner for owner, units in balances.items() if units > 0]
        attestations = await self._attestations_at(owners, second)
        holders = (
            Holder(
                owner=owner,
                units=balances[owner],
                borrower=borrowers.get(owner),
                attestation=attestations.get(owner),
            )
            for owner in owners
        )
        supply = await self.share.read("getPastTotalSupply", second, block=self.block.number)
        return self._register(second, supply, holders)

    async def _attestations_at(
        self, owners: Sequence[Address], second: int
    ) -> dict[Address, Attestation]:
        """Read the owners' attestations, each with the country that it had at a past second."""
        known = await read_attestations(self.platform, owners, self.block.number)
        renewed = [owner for owner, newest in known.items() if newest.issued_at > second]
        for batch in in_batches(renewed, _WALLETS_PER_FILTER):
            for event in await self.platform.identity.events(
                ["WalletAttested"],
                from_block=self.platform.block_of("IdentityRegistry"),
                to_block=self.block.number,
                first_indexed=[address_word(owner) for owner in batch],
            ):
                if event.fields["issuedAt"] <= second:
                    owner = event.fields["wallet"]
                    known[owner] = replace(known[owner], country=event.fields["country"])
        return known

    async def dues(self) -> list[Due]:
        """List all money that present and former holders have not claimed."""
        owners = list(_balances(await self._transfers()))
        income = [
            Due(
                kind=DueKind.INCOME,
                owner=owner,
                creditor=owner,
                recipient=account.payee,
                usd6=account.earned // EARNED_SCALE,
            )
            for owner, account in self._accounts.items()
            if account.earned >= EARNED_SCALE
        ]
        return income + await self._proceeds(owners) + await self._assigned_income()

    async def borrowers(self) -> dict[Address, Address]:
        """Map each loan wallet to the present wallet of its borrower."""
        if (record := self.platform.deployment.find("ShareLoans")) is None:
            return {}
        loans = await self.platform.contract("ShareLoans").events(
            ["Borrowed"],
            from_block=max(record.block, self._start),
            to_block=self.block.number,
            first_indexed=[self.cluster_id.to_bytes(32)],
        )
        borrowers = {loan.fields["wallet"]: loan.fields["borrower"] for loan in loans}
        await self._read_accounts(borrowers.values())
        return {wallet: await self.successor(owner) for wallet, owner in borrowers.items()}

    async def successor(self, wallet: Address) -> Address:
        """Follow a wallet's recoveries to its newest replacement. Most wallets are their own."""
        await self._read_accounts([wallet])
        # A wallet that was replaced has no shares.
        if self._accounts[wallet].balance:
            return wallet
        replacement = await self.share.successor_of(wallet, block=self.block.number)
        return await self.successor(replacement) if replacement else wallet

    async def _proceeds(self, owners: Sequence[Address]) -> list[Due]:
        capital = self.platform.contract("CapitalProceeds")
        block = self.block.number
        if not (await capital.read("proceeds", self.cluster_id, block=block)).receivedUsd6:
            return []
        amounts = await read_each(
            capital, "claimableCapitalUsd6", self.cluster_id, of=owners, block=block
        )
        dues = []
        for owner in filter(amounts.get, owners):
            creditor = await self.successor(owner)
            due = Due(
                kind=DueKind.PROCEEDS,
                owner=owner,
                creditor=creditor,
                recipient=self._accounts[creditor].payee,
                usd6=amounts[owner],
            )
            dues.append(due)
        return dues

    async def _assigned_income(self) -> list[Due]:
        events = await self._events(self.share, ["IncomeAssigned"], self._start, self.block.number)
        pairs = sorted({(event.fields["owner"], event.fields["payee"]) for event in events})
        reads = [(self.share, "interestState", *pair) for pair in pairs]
        interests = await read_together(self._client, reads, self.block.number)
        dues = []
        for (owner, assignee), (_, earned, _) in zip(pairs, interests, strict=True):
            if earned >= EARNED_SCALE:
                creditor = await self.successor(assignee)
                due = Due(
                    kind=DueKind.ASSIGNED,
                    owner=owner,
                    assignee=assignee,
                    creditor=creditor,
                    recipient=creditor,
                    usd6=earned // EARNED_SCALE,
                )
                dues.append(due)
        return dues

    async def _transfers(self) -> list[DecodedEvent]:
        """List all transfers, and read the account of each wallet in them. Raises MissingEvents."""
        transfers = await share_supply(self.share, self._start).events(self.block.number)
        try:
            await self._check(_balances(transfers))
        except MissingEvents:
            self._accounts.clear()
            blocks = range(self._start, self.block.number + 1)
            again = await self.share.events_again(["Transfer"], blocks)
            transfers = merge_events(transfers, again)
            await self._check(_balances(transfers))
        return transfers

    async def _check(self, balances: Mapping[Address, int]) -> None:
        await self._read_accounts(balances)
        for wallet, units in balances.items():
            if units != (held := self._accounts[wallet].balance):
                raise MissingEvents(wallet, "shares", units, held, show=IN_SHARES)

    async def _read_accounts(self, wallets: Iterable[Address]) -> None:
        unread = [wallet for wallet in wallets if wallet not in self._accounts]
        progress = self._progress("Wallets read", len(unread))
        for batch in in_batches(unread, _WALLETS_PER_STEP):
            block = self.block.number
            self._accounts |= await read_each(self.share, "accountState", of=batch, block=block)
            progress.advance(len(batch))

    async def _count_until(self, events: Sequence[DecodedEvent], second: int) -> int:
        """Count the events up to a time, by bisection: an event's time can cost a request."""
        low = 0
        high = len(events)
        while low < high:
            middle = (low + high) // 2
            if await self._time_of(events[middle]) <= second:
                low = middle + 1
            else:
                high = middle
        return low

    def _register(self, at: int, supply: int, holders: Iterable[Holder]) -> Register:
        ordered = sorted(holders, key=lambda holder: (-holder.units, holder.owner.lower()))
        if (listed := sum(holder.units for holder in ordered)) != supply:
            raise MissingEvents(
                f"cluster {self.cluster_id}", "shares", listed, supply, show=IN_SHARES
            )
        return Register(at, supply, ordered)


def _balances(transfers: Iterable[DecodedEvent]) -> Counter[Address]:
    """Add up transfers. A former holder stays in the result, with 0."""
    balances = Counter[Address]()
    for transfer in transfers:
        balances[transfer.fields["from"]] -= transfer.fields["value"]
        balances[transfer.fields["to"]] += transfer.fields["value"]
    del balances[ZERO_ADDRESS]
    return balances
