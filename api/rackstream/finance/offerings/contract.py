"""Typed calls and structs of the Offering and of a cluster's Vehicle.

Both contracts were added in release 0.2.0, so an older deployment may have neither. Share counts in
this module are whole shares, whereas the other contracts count in 10⁻⁶ shares.
"""

from dataclasses import dataclass
from enum import IntEnum
from typing import Final

from rackstream.chain.abi import record_of
from rackstream.chain.contracts import ZERO_ADDRESS, At, Contract
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted
from rackstream.domain.types import DAY_SECONDS, Address

CREATION_EVENTS: Final = {
    "Vehicle": "AuthorityUpdated",
    "Facility": "AuthorityUpdated",
    "HolderGovernor": "LateQuorumVoteExtensionSet",
}
"""Maps a contract to an event from its constructor, which reveals the transaction that created
it."""


class OfferingState(IntEnum):
    """The stage of an offering. Mirrors the enum IOffering.OfferingState."""

    NONE = 0
    OPEN = 1
    ALLOTTING = 2
    SOLD = 3
    SETTLED = 4
    FAILED = 5


@dataclass(frozen=True, slots=True)
class OfferingTerms:
    """An offering's fixed terms (IOffering.OfferingTerms). `prospectus` is a SHA-256 hash."""

    price_usd6: int
    soft_cap_shares: int
    hard_cap_shares: int
    closes_at: int
    deliver_by: int
    on_order_bps: int
    payee: Address
    prospectus: bytes

    @property
    def has_prospectus(self) -> bool:
        return any(self.prospectus)


@dataclass(frozen=True, slots=True)
class OfferingTotals:
    """An offering's running totals of shares, GPUs and money (IOffering.OfferingTotals)."""

    vehicle: Address
    subscribers: int
    subscribed_shares: int
    issued_shares: int
    planned_gpus: int
    accepted_gpus: int
    released_usd6: int
    returned_usd6: int
    refunded_usd6: int
    due_usd6: int
    escrow_usd6: int


@dataclass(frozen=True, slots=True)
class Subscription:
    """One account's subscription to an offering. Mirrors the struct IOffering.Subscription."""

    shares: int
    is_allotted: bool
    refunded_usd6: int


@dataclass(frozen=True, slots=True)
class Hardware:
    """A cluster's planned and accepted GPUs (IVehicle.Hardware). `passed_at` is 0 until an
    acceptance test has passed."""

    planned_gpus: int
    accepted_gpus: int
    passed_at: int
    price_paid_usd6: int


@dataclass(frozen=True, slots=True)
class Financing:
    """The money raised from shares and loans, and the current debt (IVehicle.Financing)."""

    shares_sold_usd6: int
    lent_usd6: int
    debt_usd6: int


class Office(IntEnum):
    """The parties that decide on changes to a cluster. Mirrors the enum IVehicle.Office."""

    SPONSOR = 0
    TRUSTEE = 1
    LEAD_AGENT = 2
    HOLDERS = 3
    """The holders, who have been a party since release 0.4.0."""


@dataclass(frozen=True, slots=True)
class Consent:
    """A party's consent or objection to a call (IVehicle.Consent). All fields are zero if the
    party has not answered, or its answer has expired."""

    account: Address
    given_at: int
    agreed: bool

    @property
    def lapses_at(self) -> int:
        """The Unix time at which this answer expires (see `Vehicle.CONSENT_SECONDS`)."""
        return self.given_at + 120 * DAY_SECONDS


class Offering(Contract):
    """Client for the contract that sells clusters' shares and holds the escrow (IOffering.sol)."""

    ABI = "Offering"

    async def state_of(self, cluster_id: int, *, block: At = "latest") -> OfferingState:
        return OfferingState(await self.read("stateOf", cluster_id, block=block))

    async def terms_of(self, cluster_id: int, *, block: At = "latest") -> OfferingTerms:
        return record_of(OfferingTerms, await self.read("termsOf", cluster_id, block=block))

    async def totals_of(self, cluster_id: int, *, block: At = "latest") -> OfferingTotals:
        return record_of(OfferingTotals, await self.read("totalsOf", cluster_id, block=block))

    async def subscription_of(
        self, cluster_id: int, investor: Address, *, block: At = "latest"
    ) -> Subscription:
        return record_of(
            Subscription, await self.read("subscriptionOf", cluster_id, investor, block=block)
        )

    async def releasable_usd6(self, cluster_id: int, *, block: At = "latest") -> int:
        """Return the amount that is due to the supplier from the escrow now."""
        return int(await self.read("releasableUsd6", cluster_id, block=block))

    async def refundable_usd6(
        self, cluster_id: int, investor: Address, *, block: At = "latest"
    ) -> int:
        """The amount that `refund` would pay now. The figure ignores a freeze of the investor."""
        return int(await self.read("refundableUsd6", cluster_id, investor, block=block))


class Vehicle(Contract):
    """Client for the contract that issues an offered cluster's shares (IVehicle.sol)."""

    ABI = "Vehicle"

    async def is_payee_changing(self) -> bool:
        """Whether money is held back for a new payee. Only releases 0.4.0 to 0.8.0 can tell."""
        try:
            return await self.read("isPayeeChanging")
        except ContractReverted:
            return False

    async def sponsor(self, *, block: At = "latest") -> Address:
        return Address(await self.read("sponsor", block=block))

    async def hardware(self, *, block: At = "latest") -> Hardware:
        return record_of(Hardware, await self.read("hardware", block=block))

    async def financing(self, *, block: At = "latest") -> Financing:
        return record_of(Financing, await self.read("financing", block=block))

    async def facilities(self, *, block: At = "latest") -> tuple[Address, ...]:
        """Return the addresses of the cluster's loans, the most senior first."""
        return tuple(await self.read("facilities", block=block))

    async def test_ends_with(self, *, block: At = "latest") -> int:
        """Read the last epoch of the running acceptance test. It is 0 until the cluster is live."""
        return int(await self.read("testEndsWith", block=block))

    async def lead_agent(self, *, block: At = "latest") -> tuple[Address | None, bool]:
        """Return the agent who speaks for all lenders, and whether that agent's loan is in default.
        The agent is None while nothing is owed."""
        agent, is_in_default = await self.read_all("leadAgent", block=block)
        return None if agent == ZERO_ADDRESS else Address(agent), bool(is_in_default)

    async def consent_of(
        self, target: Address, data: bytes, office: Office, *, block: At = "latest"
    ) -> Consent:
        return record_of(
            Consent, await self.read("consentOf", target, data, int(office), block=block)
        )


async def offered_by(platform: Platform, cluster_id: int, block: At = "latest") -> Vehicle | None:
    """Find the Vehicle that offered a cluster's shares, or None if they were never offered."""
    if (offering := platform.find(Offering)) is None:
        return None
    address = (await offering.totals_of(cluster_id, block=block)).vehicle
    return None if address == ZERO_ADDRESS else Vehicle(platform.client, address)


def first_block(platform: Platform) -> int:
    """Return the block in which the Offering was deployed. Searches for its events start there."""
    record = platform.deployment.find(Offering.ABI)
    return 0 if record is None else record.block
