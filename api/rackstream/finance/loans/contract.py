"""Wraps a Facility, the contract of one loan, in typed methods. Amounts are in 10⁻⁶ dollars."""

from dataclasses import dataclass
from enum import IntEnum
from typing import Final

from rackstream.chain.abi import record_of
from rackstream.chain.contracts import At, Contract
from rackstream.domain.types import Address

MIN_DEFAULT_USD6: Final = 10_000_000
"""The smallest debt with which a loan can be in default. Mirrors `Auction.MIN_DEFAULT_USD6`."""


@dataclass(frozen=True, slots=True)
class LoanTerms:
    """Mirrors the struct IFacility.LoanTerms. All fields are zero until the loan opens."""

    principal_usd6: int
    rate_bps: int
    lend_until: int
    grace_seconds: int
    payee: Address
    agent: Address


@dataclass(frozen=True, slots=True)
class LoanState:
    """A loan's terms and running totals. Mirrors the struct ILendingVault.LoanState."""

    terms: LoanTerms
    starts_at: int
    is_swept: bool
    lent_usd6: int
    principal_usd6: int
    interest_usd6: int
    booked_usd6: int
    repaid_usd6: int
    claimed_usd6: int
    remainder: int


class LendingLimit(IntEnum):
    """The rule that currently limits lending. Mirrors the enum ILendingVault.LendingLimit."""

    CLOSED = 0
    INFLOW_PAUSED = 1
    CLUSTER_NOT_LIVE = 2
    VEHICLE_REPLACED = 3
    ORACLE_STALE = 4
    TEST_TOO_OLD = 5
    PRINCIPAL = 6
    LOAN_TO_VALUE = 7
    HARDWARE_PRICE = 8
    SPEC_SCHEDULED = 9
    IN_DEFAULT = 10
    AUCTION_RUNNING = 11
    PAYEE_CHANGING = 12
    REFINANCED_DEBT = 13
    SWEPT_AHEAD = 14


class Facility(Contract):
    """Client for the contract of one loan to a cluster (ILendingVault.sol)."""

    ABI = "Facility"

    async def name(self, *, block: At = "latest") -> str:
        return str(await self.read("name", block=block))

    async def loan(self, *, block: At = "latest") -> LoanState:
        loan = await self.read("loan", block=block)
        return record_of(LoanState, loan, terms=record_of(LoanTerms, loan.terms))

    async def debt_usd6(self, *, block: At = "latest") -> int:
        """Return the principal and interest owed now, rounded up. Income that the waterfall has
        assigned to the loan counts as paid."""
        return int(await self.read("debtUsd6", block=block))

    async def is_in_default(self, *, block: At = "latest") -> bool:
        return bool(await self.read("isInDefault", block=block))

    async def service_due_usd6(self, second: int, *, block: At = "latest") -> int:
        """Return the total principal and interest scheduled up to a Unix time, paid or not."""
        return int(await self.read("serviceDueUsd6", second, block=block))

    async def lendable(self, *, block: At = "latest") -> tuple[int, LendingLimit]:
        """Read the amount that can be lent now, and the rule that limits it."""
        amount, limit = await self.read_all("lendable", block=block)
        return int(amount), LendingLimit(limit)

    async def min_mint(self, *, block: At = "latest") -> int:
        """Return the fewest vault shares that a deposit must buy. At the first deposit, one vault
        share costs a millionth of a dollar."""
        return int(await self.read("minMint", block=block))

    async def balance_of(self, lender: Address, *, block: At = "latest") -> int:
        return int(await self.read("balanceOf", lender, block=block))

    async def owed_usd6(self, vault_shares: int, *, block: At = "latest") -> int:
        """Convert a number of vault shares to the debt owed to their holder, rounded down."""
        return int(await self.read("convertToAssets", vault_shares, block=block))

    async def claimable_usd6(self, lender: Address, *, block: At = "latest") -> int:
        """Read the amount that `lender` can claim now, ignoring whether `lender` is frozen."""
        return int(await self.read("claimableUsd6", lender, block=block))

    async def claimed_usd6(self, lender: Address, *, block: At = "latest") -> int:
        return int(await self.read("claimedUsd6", lender, block=block))
