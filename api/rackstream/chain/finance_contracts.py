"""Typed wrappers of the contracts that raise money for hardware, as in `contracts.py`.

They came with release 0.2.0. A deployment without an Offering has no offerings, and its
clusters have no Vehicles and no loans of this kind.
"""

from __future__ import annotations

from collections.abc import Sequence

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ZERO_ADDRESS, At, Contract
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.chain.finance_views import (
    Consent,
    Financing,
    Hardware,
    LendingLimit,
    LoanState,
    LoanTerms,
    OfferingState,
    OfferingTerms,
    OfferingTotals,
    Office,
    Subscription,
)
from rackstream.types import Address


class Offering(Contract):
    """contracts/finance/IOffering.sol."""

    ABI = "Offering"

    async def state_of(self, cluster_id: int, *, block: At = "latest") -> OfferingState:
        return OfferingState(await self.read("stateOf", cluster_id, block=block))

    async def terms_of(self, cluster_id: int, *, block: At = "latest") -> OfferingTerms:
        return OfferingTerms(*await self.read("termsOf", cluster_id, block=block))

    async def totals_of(self, cluster_id: int, *, block: At = "latest") -> OfferingTotals:
        return OfferingTotals(*await self.read("totalsOf", cluster_id, block=block))

    async def subscription_of(
        self, cluster_id: int, investor: Address, *, block: At = "latest"
    ) -> Subscription:
        return Subscription(*await self.read("subscriptionOf", cluster_id, investor, block=block))

    async def releasable_usd6(self, cluster_id: int, *, block: At = "latest") -> int:
        """What `release` would pay now."""
        return int(await self.read("releasableUsd6", cluster_id, block=block))

    async def refundable_usd6(
        self, cluster_id: int, investor: Address, *, block: At = "latest"
    ) -> int:
        """What `refund` would pay now, unless the investor is frozen."""
        return int(await self.read("refundableUsd6", cluster_id, investor, block=block))

    def encode_subscribe(self, cluster_id: int, investor: Address, shares: int) -> bytes:
        """Calldata of `subscribe`."""
        return self.encode("subscribe", cluster_id, investor, shares)

    def encode_withdraw(self, cluster_id: int) -> bytes:
        """Calldata of `withdraw`."""
        return self.encode("withdraw", cluster_id)

    def encode_allot(self, cluster_id: int, investors: Sequence[Address]) -> bytes:
        """Calldata of `allot`."""
        return self.encode("allot", cluster_id, list(investors))

    def encode_release(self, cluster_id: int) -> bytes:
        """Calldata of `release`."""
        return self.encode("release", cluster_id)

    def encode_refund(self, cluster_id: int, investor: Address) -> bytes:
        """Calldata of `refund`."""
        return self.encode("refund", cluster_id, investor)


class Vehicle(Contract):
    """contracts/finance/IVehicle.sol."""

    ABI = "Vehicle"

    async def sponsor(self, *, block: At = "latest") -> Address:
        return Address(await self.read("sponsor", block=block))

    async def hardware(self, *, block: At = "latest") -> Hardware:
        return Hardware(*await self.read("hardware", block=block))

    async def financing(self, *, block: At = "latest") -> Financing:
        return Financing(*await self.read("financing", block=block))

    async def facilities(self, *, block: At = "latest") -> tuple[Address, ...]:
        """The cluster's facilities by seniority."""
        return tuple(await self.read("facilities", block=block))

    async def test_ends_with(self, *, block: At = "latest") -> int:
        """The last epoch of the running acceptance test; 0 before the cluster is live."""
        return int(await self.read("testEndsWith", block=block))

    async def lead_agent(self, *, block: At = "latest") -> tuple[Address | None, bool]:
        """The account that speaks for the lenders (None while nothing is owed), and whether its
        loan is in default.
        """
        agent, is_in_default = await self.read_all("leadAgent", block=block)
        return None if agent == ZERO_ADDRESS else Address(agent), bool(is_in_default)

    async def consent_of(
        self, target: Address, data: bytes, office: Office, *, block: At = "latest"
    ) -> Consent:
        """What an office said of a call."""
        return Consent(*await self.read("consentOf", target, data, int(office), block=block))

    async def ready_at(self, target: Address, data: bytes, *, block: At = "latest") -> int:
        """The Unix second from which `act` makes a call. Raises ContractReverted with the office
        whose consent is missing.
        """
        return int(await self.read("readyAt", target, data, block=block))

    def encode_accept(self) -> bytes:
        """Calldata of `accept`."""
        return self.encode("accept")


class Facility(Contract):
    """contracts/finance/ILendingVault.sol: a loan, whose vault shares belong to its lenders."""

    ABI = "Facility"

    async def name(self, *, block: At = "latest") -> str:
        return str(await self.read("name", block=block))

    async def loan(self, *, block: At = "latest") -> LoanState:
        terms, *totals = await self.read("loan", block=block)
        return LoanState(LoanTerms(*terms), *totals)

    async def debt_usd6(self, *, block: At = "latest") -> int:
        """Principal and interest owed now, less what the waterfall has assigned; rounded up."""
        return int(await self.read("debtUsd6", block=block))

    async def is_in_default(self, *, block: At = "latest") -> bool:
        return bool(await self.read("isInDefault", block=block))

    async def service_due_usd6(self, second: int, *, block: At = "latest") -> int:
        """All that has fallen due until a Unix second, paid or not."""
        return int(await self.read("serviceDueUsd6", second, block=block))

    async def lendable(self, *, block: At = "latest") -> tuple[int, LendingLimit]:
        """What can be lent now, and what keeps it from being more."""
        amount, limit = await self.read_all("lendable", block=block)
        return int(amount), LendingLimit(limit)

    async def min_mint(self, *, block: At = "latest") -> int:
        """The fewest vault shares that a deposit brings. The first deposit brings one for each 10⁻⁶
        dollars.
        """
        return int(await self.read("minMint", block=block))

    async def balance_of(self, lender: Address, *, block: At = "latest") -> int:
        """The vault shares of a lender."""
        return int(await self.read("balanceOf", lender, block=block))

    async def total_supply(self, *, block: At = "latest") -> int:
        return int(await self.read("totalSupply", block=block))

    async def owed_usd6(self, vault_shares: int, *, block: At = "latest") -> int:
        """The part of the debt that vault shares stand for, rounded down."""
        return int(await self.read("convertToAssets", vault_shares, block=block))

    async def claimable_usd6(self, lender: Address, *, block: At = "latest") -> int:
        """What a claim of `lender` would pay now, unless frozen."""
        return int(await self.read("claimableUsd6", lender, block=block))

    async def claimed_usd6(self, lender: Address, *, block: At = "latest") -> int:
        return int(await self.read("claimedUsd6", lender, block=block))

    def encode_claim(self, lender: Address) -> bytes:
        """Calldata of `claim`."""
        return self.encode("claim", lender)

    def encode_book(self) -> bytes:
        """Calldata of `book`."""
        return self.encode("book")


def offering_record(deployment: Deployment) -> ContractRecord | None:
    """The record of the deployment's Offering; None if it has none."""
    return deployment.find(Offering.ABI)


def offering_in(client: ChainClient, deployment: Deployment) -> Offering | None:
    """The deployment's Offering; None if it has none."""
    record = offering_record(deployment)
    return None if record is None else Offering(client, record.address)


def first_block(deployment: Deployment) -> int:
    """The block of the deployment's Offering, before which no cluster had a Vehicle."""
    record = offering_record(deployment)
    return 0 if record is None else record.block
