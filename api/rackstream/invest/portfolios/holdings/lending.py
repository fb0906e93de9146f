"""Replays a lender's part of a loan by the rules of `Facility.sol`. Portfolios, returns and
statements all use it, so they agree.

1. A repayment covers interest first. Lenders share it in proportion to their vault shares.
2. A lender's claim first takes the unclaimed interest, rounded down. The rest is principal.
3. As a check, the replayed figures must equal the contract's.
"""

import asyncio
from copy import copy
from fractions import Fraction
from typing import Final, NamedTuple

from rackstream.chain.contracts import ZERO_ADDRESS, DecodedEvent
from rackstream.chain.contracts.totals import AS_NUMBER, IN_DOLLARS, MissingEvents
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.revenue.debt_replay import DebtReplay
from rackstream.domain.revenue.rate_of_return import CashFlow
from rackstream.domain.revenue.stream.earned_income import INDEX_BITS
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.finance.loans.contract import Facility
from rackstream.finance.loans.reader.loans import LentReading
from rackstream.finance.offerings.contract import first_block
from rackstream.invest.history.dated import Dated

_EVENTS: Final = ("Deposit", "Transfer", "Lent", "ServiceBooked", "Repaid", "LenderPaid")


class LenderClaim(NamedTuple):
    time: int
    event: DecodedEvent
    interest_usd6: int
    principal_usd6: int


class Lending:
    """One wallet's part of a loan. Amounts are rounded down.

    Attributes:
        payments: One flow per day, at that day's last payment, whether it was claimed or not.
        by_day: The loan's debt, and the lender's part of it, after each day's last event.
        transfers: The debt owed on the vault shares that came (positive) or went.
        moves: The events of those transfers.
    """

    def __init__(self, lender: Address, rate_bps: int) -> None:
        self.debt = DebtReplay(rate_bps)
        self.units = 0
        self.deposits: list[CashFlow] = []
        self.payments: dict[int, CashFlow] = {}
        self.transfers: list[CashFlow] = []
        self.moves: list[Dated] = []
        self.by_day: dict[int, tuple[DebtReplay, Fraction]] = {}
        self.claims: list[LenderClaim] = []
        self.claimed_usd6 = 0
        self._lender = lender
        self._supply = 0
        self._claimed_interest_usd6 = 0
        # These three are in 2⁻⁷² × 10⁻⁶ dollars.
        self._earned = 0
        self._interest = 0
        self._remainder = 0

    @property
    def received_usd6(self) -> int:
        return self._earned >> INDEX_BITS

    @property
    def interest_usd6(self) -> int:
        return min(self._interest >> INDEX_BITS, self.received_usd6)

    @property
    def unpaid_principal_usd6(self) -> int:
        return self._part_down(self.debt.principal, self.units)

    def apply(self, time: int, event: DecodedEvent) -> None:
        fields = event.fields
        self.debt.advance(time)
        match event.name:
            case "Deposit" if fields["owner"] == self._lender:
                self.deposits.append(CashFlow(time, -fields["assets"]))
            case "Transfer":
                self._transfer(time, event)
            case "Lent":
                self.debt.principal += fields["amountUsd6"]
            case "ServiceBooked" | "Repaid":
                self.repay(time, fields["amountUsd6"])
            case "LenderPaid" if fields["lender"] == self._lender:
                self._claim(time, event)
        self.by_day[time // DAY_SECONDS] = copy(self.debt), Fraction(self.units, self._supply or 1)

    def repay(self, time: int, usd6: int) -> None:
        before_usd6 = self.received_usd6
        self._interest += self._part_down(self.debt.repay(usd6) << INDEX_BITS, self.units)
        per_unit, self._remainder = divmod(
            (usd6 << INDEX_BITS) + self._remainder, self._supply or 1
        )
        self._earned += self.units * per_unit
        if own_usd6 := self.received_usd6 - before_usd6:
            day = time // DAY_SECONDS
            earlier = self.payments.get(day, CashFlow(time, 0))
            self.payments[day] = CashFlow(time, earlier.usd6 + own_usd6)

    def _transfer(self, time: int, event: DecodedEvent) -> None:
        fields = event.fields
        sign = (fields["to"] == self._lender) - (fields["from"] == self._lender)
        units = fields["value"]
        self.units += sign * units
        if fields["from"] == ZERO_ADDRESS:
            self._supply += units
        elif sign and units:
            self.moves.append(Dated(time, event))
            # Unbooked income moves with the vault shares, so it counts as owed.
            self.transfers.append(CashFlow(time, sign * self._part_down(self.debt.owed_up, units)))

    def _claim(self, time: int, event: DecodedEvent) -> None:
        usd6 = event.fields["amountUsd6"]
        interest_usd6 = min(usd6, self.interest_usd6 - self._claimed_interest_usd6)
        self._claimed_interest_usd6 += interest_usd6
        self.claimed_usd6 += usd6
        self.claims.append(LenderClaim(time, event, interest_usd6, usd6 - interest_usd6))

    def _part_down(self, amount: int, units: int) -> int:
        # The supply is zero only if a node has left out the deposits. The reader notices that.
        return amount * units // (self._supply or 1)


class LendingReader:
    """Follows the events of loans. Its methods raise Unavailable or ChainError."""

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self._followed: dict[Address, FollowedEvents] = {}

    async def lenders(self, loan: Address, block: Block) -> list[Address]:
        """List everybody who has ever held a part of the loan."""
        events = await self._follow(loan).until(block.number)
        transfers = (event.fields for event in events if event.name == "Transfer")
        return [transfer["to"] for transfer in transfers if transfer["value"]]

    async def read(self, lent: LentReading, block: Block) -> Lending:
        """Raises MissingEvents."""
        followed = self._follow(lent.loan)
        facility = Facility(self._platform.client, lent.loan)
        state, events = await asyncio.gather(
            facility.loan(block=block.number), followed.until(block.number)
        )
        lending = Lending(lent.lender, state.terms.rate_bps)
        for event in events:
            lending.apply(await followed.time_of(event), event)
        booked_principal_usd6 = lending.debt.principal
        if lent.unbooked_usd6:
            lending.debt.advance(block.time)
            lending.repay(block.time, lent.unbooked_usd6)
        for what, computed, reported in (
            ("vault shares", lending.units, lent.vault_shares),
            ("principal", booked_principal_usd6, state.principal_usd6),
            ("payments", lending.received_usd6, lent.claimed_usd6 + lent.claimable_usd6),
            ("claims", lending.claimed_usd6, lent.claimed_usd6),
        ):
            if computed != reported:
                await followed.read_again()
                show = AS_NUMBER if what == "vault shares" else IN_DOLLARS
                raise MissingEvents(f"loan {lent.loan}", what, computed, reported, show=show)
        return lending

    def _follow(self, loan: Address) -> FollowedEvents:
        facility = Facility(self._platform.client, loan)
        followed = FollowedEvents(facility, _EVENTS, first_block(self._platform))
        return self._followed.setdefault(loan, followed)
