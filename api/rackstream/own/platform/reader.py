"""Reads which of the platform's contracts are paused, and who holds each role."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.chain.contract_accounts import delegate_of
from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.followed_events import FollowedBook, FollowedEvents, Groups
from rackstream.chain.platform import Platform
from rackstream.chain.roles import ADMIN_ROLE
from rackstream.chain.views import Block
from rackstream.domain.types import Address
from rackstream.kit.caches import BLOCKS_KEPT, cached

_ENTRANCES: Final = {
    "Waterfall": "income of clusters",
    "InferencePayments": "customers' deposits and payments for inference",
}


@dataclass(frozen=True, slots=True)
class Entrance:
    """A contract that takes in money. `paused_until` is None unless the contract is paused."""

    contract: str
    name: str
    paused_until: int | None


async def read_pauses(platform: Platform) -> list[Entrance]:
    now = await platform.now()
    entrances = []
    for contract, name in _ENTRANCES.items():
        until = await platform.contract(contract).read("inflowPausedUntil")
        entrances.append(Entrance(contract, name, until if until > now else None))
    return entrances


async def holders_by_role(platform: Platform, role: int | None = None) -> dict[int, list[Address]]:
    """Map each role, or only `role`, to its current holders, the newest first."""
    authority = platform.authority
    grants = {
        (event.fields["roleId"], event.fields["account"]): None
        async for event in authority.newest_first(
            ["RoleGranted"], from_block=platform.block_of("Authority"), first_indexed=role
        )
    }
    holders: dict[int, list[Address]] = {}
    for granted, account in grants:
        if await authority.has_role(granted, account):
            holders.setdefault(granted, []).append(account)
    return dict(sorted(holders.items()))


async def members_of(platform: Platform, role: int) -> list[Address]:
    """List the current holders of one role, the newest first."""
    return (await holders_by_role(platform, role)).get(role, [])


RoleMembers = Groups[int, Address, None]
"""Maps each role to the accounts that hold it."""


class RoleReader:
    """Tracks each role's holders from events, because the contract cannot list them."""

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self._changes: FollowedEvents | None = None
        self._members: FollowedBook[RoleMembers] | None = None
        if record := platform.deployment.find("Authority"):
            names = ["RoleGranted", "RoleRevoked"]
            self._changes = FollowedEvents(platform.authority, names, record.block)
            self._members = FollowedBook(self._changes, RoleMembers(), _members_after)

    @cached(BLOCKS_KEPT)
    async def members(self, block: Block) -> RoleMembers:
        return await self._members.at(block.number) if self._members else RoleMembers()

    @cached(BLOCKS_KEPT)
    async def changes(self, block: Block) -> list[DecodedEvent]:
        """List every grant and revocation, oldest first."""
        return await self._changes.until(block.number) if self._changes else []

    async def revoked(self, block: Block, account: Address) -> dict[int, int]:
        """Return the Unix time at which an account lost each role that it has not got back."""
        if self._changes is None:
            return {}
        own = (event for event in await self.changes(block) if event.fields["account"] == account)
        newest = {event.fields["roleId"]: event for event in own}
        return {
            role: await self._changes.time_of(event)
            for role, event in newest.items()
            if event.name == "RoleRevoked"
        }

    async def has_single_key_admin(self, block: Block) -> bool:
        """Whether the platform has real money, and an admin that is a key and not a contract."""
        if self._platform.deployment.is_test_money:
            return False
        admins = (await self.members(block)).of(ADMIN_ROLE)
        return any([await self._is_key(admin) for admin in admins])

    @cached()
    async def _is_key(self, account: Address) -> bool:
        client = self._platform.client
        return not await client.code_at(account) or bool(await delegate_of(client, account))


async def _members_after(before: RoleMembers, events: Sequence[DecodedEvent]) -> RoleMembers:
    members = RoleMembers(before)
    for event in events:
        accounts = members.edit(event.fields["roleId"])
        if event.name == "RoleGranted":
            accounts[event.fields["account"]] = None
        else:
            accounts.pop(event.fields["account"], None)
    return members
