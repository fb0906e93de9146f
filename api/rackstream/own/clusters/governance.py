"""Typed clients of the contracts for holders' votes and for selling a cluster.

These contracts exist since release 0.4.0. For an older cluster, `governance_of` returns None.
"""

import asyncio
from dataclasses import dataclass, replace
from enum import IntEnum

from rackstream.chain.abi import record_of
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ZERO_ADDRESS, At, Contract
from rackstream.domain.errors import ContractReverted
from rackstream.domain.types import Address


class CallKind(IntEnum):
    """The kinds of call that a proposal can make. Mirrors ICovenants.CallKind."""

    OTHER = 0
    CHANGE_PAYEE = 1
    REPLACE_SPONSOR = 2
    DISMISS_OPERATOR = 3
    APPOINT_OPERATOR = 4
    CHANGE_DEAL = 5
    WIND_UP = 6
    REFINANCE = 7
    DECLARE_RELATED = 8
    APPOINT_TRANSFER_AGENT = 9
    REPLACE_TRANSFER_AGENT = 10
    CANCEL_TRANSFERS = 11
    DRAW_RESERVE = 12


class ProposalState(IntEnum):
    """A proposal's state, as in `IGovernor.ProposalState`. `QUEUED` never occurs here."""

    PENDING = 0
    ACTIVE = 1
    CANCELED = 2
    DEFEATED = 3
    SUCCEEDED = 4
    QUEUED = 5
    EXPIRED = 6
    EXECUTED = 7


class Exclusion(IntEnum):
    """The reason why an account cannot vote. Mirrors IHolderGovernor.Exclusion."""

    NONE = 0
    NEVER_ATTESTED = 1
    BLOCKED = 2
    SPONSOR = 3
    OPERATOR = 4
    RELATED = 5


@dataclass(frozen=True, slots=True)
class Lot:
    """A running auction and its leading bid (IAuction.Lot). `facility` is the loan whose default
    forced the auction, or None if the sale is voluntary."""

    bidder: Address
    ends_at: int
    kind: int
    facility: Address | None
    bid_usd6: int
    document: bytes


class Covenants(Contract):
    """Client for the contract that checks a Vehicle's proposals (ICovenants.sol)."""

    ABI = "Covenants"

    async def kind_of(self, target: Address, data: bytes, *, block: At = "latest") -> CallKind:
        """Classify a call. Raises ContractReverted if the Vehicle does not support the call."""
        return CallKind(await self.read("kindOf", target, data, block=block))

    async def lender_agents(self, *, block: At = "latest") -> tuple[Address, ...] | None:
        """List the lenders' agents, who approve cost changes. Return None before release 0.5.0."""
        try:
            return tuple(await self.read("lenderAgents", block=block))
        except ContractReverted:
            return None


class Auction(Contract):
    """Client for the contract that auctions a cluster (IAuction.sol)."""

    ABI = "Auction"

    async def lot(self, *, block: At = "latest") -> Lot | None:
        lot = await self.read("lot", block=block)
        enforced = None if lot.facility == ZERO_ADDRESS else lot.facility
        return record_of(Lot, lot, facility=enforced) if lot.endsAt else None

    async def floor_usd6(self, *, block: At = "latest") -> int | None:
        """Read the current or next auction's minimum price. Return None before release 0.5.0."""
        try:
            return int(await self.read("floorUsd6", block=block))
        except ContractReverted:
            return None

    async def last_call_ends_at(self, *, block: At = "latest") -> int | None:
        """Read when the newest last call's day ends. Return None before release 0.9.0."""
        try:
            return await self.read("lastCallEndsAt", block=block)
        except ContractReverted:
            return None

    async def refundable_usd6(self, bidder: Address, *, block: At = "latest") -> int:
        return int(await self.read("refundableUsd6", bidder, block=block))


class HolderGovernor(Contract):
    """Client for the contract that counts the holders' votes (IHolderGovernor.sol)."""

    ABI = "HolderGovernor"

    def __init__(self, client: ChainClient, address: Address) -> None:
        super().__init__(client, address)
        # A proposer can send a description that is not UTF-8, so it is decoded as bytes.
        created = self.abi.events["ProposalCreated"]
        created = replace(created, plain_types=(*created.plain_types[:-1], "bytes"))
        self.abi = replace(self.abi, events={**self.abi.events, created.name: created})

    async def state(self, proposal_id: int, *, block: At = "latest") -> ProposalState:
        return ProposalState(await self.read("state", proposal_id, block=block))

    async def exclusion_of(self, account: Address, *, block: At = "latest") -> Exclusion:
        return Exclusion(await self.read("exclusionOf", account, block=block))


@dataclass(frozen=True, slots=True)
class Governance:
    """The voting and auction contracts of a Vehicle. `governor` is None until it is deployed."""

    covenants: Covenants
    auction: Auction
    governor: HolderGovernor | None


async def governance_of(vehicle: Contract, *, block: At = "latest") -> Governance | None:
    """Find a Vehicle's contracts for proposals, auctions and votes; None before release 0.4.0."""
    try:
        governor, covenants, auction = await asyncio.gather(
            *(vehicle.read(name, block=block) for name in ("governor", "covenants", "auction"))
        )
    except ContractReverted:
        return None
    client = vehicle.client
    return Governance(
        Covenants(client, covenants),
        Auction(client, auction),
        None if governor == ZERO_ADDRESS else HolderGovernor(client, governor),
    )


async def keeps_promises(vehicle: Contract) -> bool:
    """Whether the Vehicle enforces the ten promises, which came with contract release 0.5.0."""
    governance = await governance_of(vehicle)
    return governance is not None and await governance.covenants.lender_agents() is not None
