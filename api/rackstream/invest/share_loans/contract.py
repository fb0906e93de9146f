"""Defines the typed wrapper for the ShareLoans contract."""

from enum import IntEnum
from typing import Final, NamedTuple

from rackstream.chain.contracts import ZERO_ADDRESS, At, Contract
from rackstream.domain.formatting import UNIT
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId

START_MULTIPLE: Final = 6
"""An auction's starting price per share is this many times the loan's limit per share."""


class LoanOffer(NamedTuple):
    """An offer to lend against shares (IShareLoans.LoanOffer). If `taker` is the zero address, any
    holder may borrow."""

    maker: Address
    taker: Address
    cluster_id: ClusterId
    amount_usd6: int
    min_usd6: int
    limit_usd6_per_share: int
    rate_bps: int
    notice_days: int
    expires_at: int
    salt: int

    @property
    def reserved_for(self) -> Address | None:
        """The only account that may borrow, or None if any holder may borrow."""
        return None if self.taker == ZERO_ADDRESS else self.taker

    @property
    def start_usd6_per_share(self) -> int:
        """The price per share at which an auction of the collateral would start."""
        return self.limit_usd6_per_share * START_MULTIPLE

    def limit_down(self, shares: int, min_holding: int) -> int:
        """Compute the most that can be borrowed against `shares`, rounded down."""
        return max(shares - min_holding, 0) * self.limit_usd6_per_share // UNIT

    def monthly_interest_usd6(self, principal_usd6: int) -> int:
        """Compute the interest of 30 days, rounded down."""
        return principal_usd6 * self.rate_bps * 30 // (10_000 * 365)

    def collateral_up(self, amount_usd6: int, min_holding: int) -> int:
        """Compute the fewest shares needed as collateral for this amount, rounded up."""
        return -(-amount_usd6 * UNIT // self.limit_usd6_per_share) + min_holding


class ShareLoanId(NamedTuple):
    """The id of a loan. A holder has at most one loan in a cluster at a time."""

    cluster_id: ClusterId
    borrower: Address


class StoredShareLoan(NamedTuple):
    """A loan as stored on chain (IShareLoans.ShareLoan). All fields are zero if nothing is owed."""

    lender: Address
    rate_bps: int
    notice_days: int
    notice_ends_at: int
    principal_usd6: int
    interest: int
    counted_at: int
    limit_usd6_per_share: int
    least_holding: int
    auction_usd6_per_share: int
    lower_from_at: int
    ask_usd6_per_share: int
    ask_until: int
    asker: Address

    def interest_up(self, seconds: int) -> int:
        """Compute the most that the debt can grow in this time, in 10⁻⁶ dollars."""
        return -(-self.principal_usd6 * self.rate_bps * seconds // (10_000 * 365 * DAY_SECONDS))

    def is_worth_lowering_to(self, price_usd6: int) -> bool:
        """At its floor, an auction's price follows the debt. A step of some cents is no use."""
        return 100 * price_usd6 <= 99 * self.auction_usd6_per_share


class RepaymentSource(IntEnum):
    """Where a repayment came from. Mirrors the enum IShareLoans.RepaymentSource."""

    INCOME = 0
    PAYMENT = 1
    SALE = 2
    REFINANCING = 3
    FORGIVENESS = 4


class ShareLoans(Contract):
    ABI = "ShareLoans"

    async def loan_of(self, loan: ShareLoanId, *, block: At = "latest") -> StoredShareLoan:
        return StoredShareLoan(*await self.read("loanOf", *loan, block=block))

    async def debt_usd6(self, loan: ShareLoanId, *, block: At = "latest") -> int:
        return int(await self.read("debtUsd6", *loan, block=block))

    async def wallet_of(self, loan: ShareLoanId, *, block: At = "latest") -> Address:
        return Address(await self.read("walletOf", *loan, block=block))

    async def holder_of(self, loan: ShareLoanId, *, block: At = "latest") -> Address | None:
        """Return the borrower's current wallet, or None while it is fully frozen or blocked."""
        holder = await self.read("holderOf", *loan, block=block)
        return None if holder == ZERO_ADDRESS else Address(holder)
