"""Reads the result of the demo's loan against shares, and checks it against an exact model."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

from rackstream.chain.contracts import Stablecoin
from rackstream.domain.formatting import UNIT
from rackstream.domain.signing.codec import json_integer
from rackstream.domain.types import BPS, YEAR_SECONDS, Address
from rackstream.simulate.demo.equation import Equation, equal
from rackstream.simulate.demo.share_loan import (
    BORROWER,
    LENDER,
    PLEDGED_SHARES,
    RATE_BPS,
    DemoShareLoan,
    lender_funds_usd6,
)


@dataclass(frozen=True)
class ShareLoanResult:
    """The loan at the end of the demo.

    Attributes:
        payments: The Unix time and the amount of each repayment.
        interest_usd6: The part of the repayments that the contract booked as interest.
        surplus_usd6: Income of the loan wallet that was paid to the holder.
        released: The pledged shares that the holder got back, in the smallest unit.
        lender_gain_usd6: The growth of the lender's stablecoin balance.
        held_usd6: The stablecoin left in the loan wallet and the ShareLoans contract together.
    """

    wallet: Address
    principal_usd6: int
    borrowed_at: int
    payments: tuple[tuple[int, int], ...]
    interest_usd6: int
    surplus_usd6: int
    debt_usd6: int
    released: int
    lender_gain_usd6: int
    held_usd6: int
    steps: Sequence[tuple[int, str]] = ()

    @property
    def repaid_usd6(self) -> int:
        return sum(amount for _, amount in self.payments)

    @property
    def exact_interest(self) -> Fraction:
        """Return the simple interest up to the last payment. Payments cover interest first."""
        interest = Fraction(0)
        principal = self.principal_usd6
        since = self.borrowed_at
        paid = 0
        for at, amount in self.payments:
            interest += Fraction(principal * RATE_BPS * (at - since), BPS * YEAR_SECONDS)
            since = at
            paid = paid + amount
            principal = min(principal, self.principal_usd6 + math.floor(interest) - paid)
        return interest

    def equations(self, income_usd6: int) -> list[Equation]:
        """Build the equations that check the loan. `income_usd6` is the loan wallet's income."""
        interest = math.ceil(self.exact_interest)
        return [
            equal(
                "interest on the share loan = exact interest, rounded up",
                interest,
                self.interest_usd6,
            ),
            equal(
                "repaid on the share loan = borrowed + interest",
                self.principal_usd6 + interest,
                self.repaid_usd6,
            ),
            equal("gain of the share loan's lender = interest", interest, self.lender_gain_usd6),
            equal(
                "income of the loan wallet = paid to the lender + paid to the holder",
                income_usd6,
                self.repaid_usd6 + self.surplus_usd6,
            ),
            equal("debt left on the share loan", 0, self.debt_usd6),
            equal("stablecoin left in the loan wallet and in ShareLoans", 0, self.held_usd6),
            equal(
                "shares returned to the borrower = pledged", PLEDGED_SHARES * UNIT, self.released
            ),
        ]

    def to_json(self) -> dict[str, Any]:
        return {
            "borrower": BORROWER.address,
            "lender": LENDER.address,
            "wallet": self.wallet,
            "shares": PLEDGED_SHARES * UNIT,
            "rateBps": RATE_BPS,
            "borrowedUsd6": json_integer(self.principal_usd6),
            "interestUsd6": json_integer(self.interest_usd6),
            "paidToLenderUsd6": json_integer(self.repaid_usd6),
            "paidToHolderUsd6": json_integer(self.surplus_usd6),
            "repayments": len(self.payments),
            "steps": [{"at": at, "text": words} for at, words in self.steps],
        }


async def share_loan_result_of(
    loan: DemoShareLoan, stablecoin: Stablecoin, *, from_block: int, block: int
) -> ShareLoanResult | None:
    """Read the loan's result; None if there was no loan. Raises Unavailable or ChainError."""
    if loan.wallet is None:
        return None
    contract = loan.contract
    events = await contract.events(
        ["Borrowed", "Repaid", "SurplusPaid", "Released"], from_block=from_block, to_block=block
    )
    times = [(await contract.client.block(event.log.block_number)).time for event in events]
    of_lender, *held = [
        await stablecoin.balance_of(owner, block=block)
        for owner in (LENDER.address, loan.wallet, contract.address)
    ]

    def total(name: str, field: str) -> int:
        return sum(event.fields[field] for event in events if event.name == name)

    return ShareLoanResult(
        wallet=loan.wallet,
        principal_usd6=loan.principal_usd6,
        borrowed_at=times[0],
        payments=tuple(
            (at, event.fields["interestUsd6"] + event.fields["principalUsd6"])
            for event, at in zip(events, times, strict=True)
            if event.name == "Repaid"
        ),
        interest_usd6=total("Repaid", "interestUsd6"),
        surplus_usd6=total("SurplusPaid", "amountUsd6"),
        debt_usd6=await contract.debt_usd6(loan.id, block=block),
        released=total("Released", "shares"),
        lender_gain_usd6=of_lender - lender_funds_usd6(loan.share_price_usd6),
        held_usd6=sum(held),
        steps=tuple(loan.steps),
    )
