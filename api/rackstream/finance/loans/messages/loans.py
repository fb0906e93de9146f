"""Describes loans and their payments."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final

from rackstream.chain.contracts import ZERO_ADDRESS, DecodedEvent
from rackstream.domain.formatting import (
    UNIT,
    at_least,
    ceil_cent,
    cents,
    counted,
    dollars,
    one_line,
    percent,
    price,
    utc,
)
from rackstream.domain.revenue.debt_service import DebtService, Instalment
from rackstream.domain.terms import Risk, grave_risk, ordinary_risk
from rackstream.domain.types import BPS, DAY_SECONDS
from rackstream.finance.loans.contract import LendingLimit
from rackstream.finance.loans.messages.calls import largest_payment
from rackstream.finance.loans.reader.loans import LoanReading, LoansReading
from rackstream.own.clusters.spec_changes import Change

LIMITS: Final = {
    LendingLimit.CLOSED: "Lending is closed.",
    LendingLimit.INFLOW_PAUSED: "The platform has paused new money.",
    LendingLimit.CLUSTER_NOT_LIVE: "Nobody can lend before the cluster is live.",
    LendingLimit.VEHICLE_REPLACED: "The cluster’s contract was replaced: nobody can lend any more.",
    LendingLimit.ORACLE_STALE: "Nobody can lend while the GPUs’ metrics are stale or disputed.",
    LendingLimit.TEST_TOO_OLD: "Nobody can lend: no test of the GPUs passed in the last 14 days.",
    LendingLimit.PRINCIPAL: "That completes the loan.",
    LendingLimit.LOAN_TO_VALUE: "More would exceed 65% of what the GPUs are worth.",
    LendingLimit.HARDWARE_PRICE: "More is not needed to pay for the accepted GPUs.",
    LendingLimit.SPEC_SCHEDULED: "Nobody can lend while a change of the deal is scheduled.",
    LendingLimit.IN_DEFAULT: "Nobody can lend while a loan of the cluster is in default.",
    LendingLimit.AUCTION_RUNNING: "In an auction, and for 30 days after one failed, a loan can only"
    " refinance another. No other debt may rank ahead of the new loan.",
    LendingLimit.PAYEE_CHANGING: "Nobody can lend while the supplier is being replaced.",
    LendingLimit.REFINANCED_DEBT: "That repays the loan that is refinanced.",
    LendingLimit.SWEPT_AHEAD: "Nobody can lend while a loan ahead of this one sweeps all cash.",
}
"""A sentence for each rule that can limit lending."""


@dataclass(frozen=True)
class LoanPage:
    """A loan's state as read from the chain, prepared for display at Unix time `now`."""

    reading: LoanReading
    now: int

    @property
    def is_open(self) -> bool:
        return self.reading.state.terms.lend_until > 0

    @property
    def is_lendable(self) -> bool:
        return self.is_open and self.now < self.reading.state.starts_at

    @property
    def limit(self) -> str:
        return LIMITS[self.reading.limit]

    @property
    def obstacle(self) -> str:
        """Why nothing can be lent, unless the loan is complete or its lending has ended."""
        is_complete = self.reading.limit in (LendingLimit.PRINCIPAL, LendingLimit.REFINANCED_DEBT)
        return self.limit if self.is_lendable and not is_complete else ""

    @property
    def instalments(self) -> tuple[Instalment, ...]:
        return self.reading.service.instalments() if self.reading.service.lent_usd6 else ()

    @property
    def next_payment(self) -> str:
        """Explain the next payment as the scheduled amount, adjusted for arrears or prepayments."""
        due = self.reading.next_due_usd6
        at = self.reading.next_due_at
        scheduled = next((part.amount_usd6 for part in self.instalments if part.due_at == at), 0)
        # Compute in cents, so that the amounts in the sentence add up.
        difference = ceil_cent(due) - ceil_cent(scheduled)
        text = f"the scheduled payment of {at_least(scheduled)}"
        if difference > 0:
            has_begun = self.now >= self.reading.state.starts_at
            origin = "left from earlier" if has_begun else "of interest until repayment begins"
            return f"{text}, plus {dollars(difference)} {origin}"
        return f"{text}, less {dollars(-difference)} already paid" if difference else text


def describe_terms(rank: int, loan: LoanReading, now: int) -> Iterator[str]:
    """Yield lines that describe a loan: its name and address, then its terms, indented."""
    terms = loan.state.terms
    periods = len(loan.service.table)
    name = one_line(loan.name)
    if not name.startswith(f"Loan {rank} "):
        name = f"Loan {rank}, {name}"
    yield f"{name}, {loan.address}"
    if not terms.lend_until:
        yield "  not open: sponsor and trustee have not agreed to its terms"
        return
    yield (
        f"  up to {dollars(terms.principal_usd6)} at {percent(terms.rate_bps, BPS)} interest a"
        f" year; {dollars(loan.state.lent_usd6)} is lent"
    )
    yield f"  repaid over {periods} periods of 30 days from {utc(loan.state.starts_at)} on"
    if now < loan.state.starts_at:
        yield f"  largest payment if all is lent: {largest_payment(in_full(loan))}"
        yield "  repayment starts earlier once everything is lent"
    yield "  paid by the cluster's income after its running cost, before the holders"
    yield (
        "  payments fall due by the second, interest from the first deposit on; in default once"
        f" over {counted(terms.grace_seconds // DAY_SECONDS, 'day')} behind"
    )
    yield f"  the money goes to {terms.payee}; {describe_agent(loan)}"


def describe_agent(loan: LoanReading) -> str:
    if loan.state.terms.agent == ZERO_ADDRESS:
        return "the largest lender acts for the lenders, unless its wallet is lost"
    stake = f"is owed {at_least(loan.agent_stake_usd6)} of {at_least(loan.debt_usd6)}"
    stake = stake if loan.agent_stake_usd6 else "has no stake in this loan"
    return f"{loan.state.terms.agent} acts for the lenders, and {stake}"


def describe_change(change: Change) -> str:
    start, *fields = change.describe()
    return f"{start} {'; '.join(field.strip() for field in fields)}"


def loan_warnings(reading: LoansReading, rank: int) -> list[Risk]:
    """List the warnings for the lenders of the loan at `rank`. They are warned if the loan that it
    refinances is not fully repaid, or if the contracts predate 0.4.0 and have known risks."""
    risks = reading.old_risks
    loan = reading.loans[rank - 1]
    found = []
    if risks is None:
        return [
            grave_risk(
                f"loan {number} is still owed {at_least(old.debt_usd6)}. Whatever deposits"
                " leave of that ranks before this loan, and its default can force a sale."
            )
            for number, old in enumerate(reading.loans, start=1)
            if old.address == loan.state.terms.payee and old.debt_usd6 >= UNIT
        ]
    if rank > 1:
        found.append(
            "this junior loan has no remedy. While a more senior loan is owed anything, its default"
            " gives its agent no say, and cannot force a sale. That loan can be opened later."
        )
    found += [
        f"loan {number} of this cluster is in default."
        for number, other in enumerate(reading.loans, start=1)
        if other.is_in_default and number != rank
    ]
    if risks.change:
        found.append(f"{describe_change(risks.change)}. Running cost is paid before lenders.")
    if loan.address in risks.lost_agents:
        found.append(
            f"the agent {loan.state.terms.agent} is a lost wallet, and a thief may hold its key."
            f" From {utc(loan.state.starts_at)} on, a lender of more than half can replace it."
        )
    return [grave_risk(text) for text in found]


def junior_risks(reading: LoansReading, rank: int) -> list[Risk]:
    """Tell a new lender what enforcing costs, if another loan can rank ahead of this one."""
    refinanced = reading.loans[rank - 1].state.terms.payee
    is_junior = any(loan.address != refinanced for loan in reading.loans[: rank - 1])
    if reading.old_risks or not is_junior:
        return []
    text = (
        "It usually defaults first. To force a sale then, you must bid the whole debt of the more"
        " senior loans, in cash. The auction can hold that bid for 30 days or more."
    )
    return [ordinary_risk(text, heading="This is a junior loan")]


def in_full(loan: LoanReading) -> DebtService:
    """Return the loan's repayment schedule as if the whole principal were lent."""
    return replace(loan.service, lent_usd6=loan.state.terms.principal_usd6)


def describe_status(reading: LoansReading, loan: LoanReading) -> str:
    if not loan.state.terms.lend_until:
        return "not open"
    if reading.is_retired and loan.debt_usd6:
        return f"ended, {describe_unpaid(loan)}"
    if loan.is_in_default:
        return "in default"
    if loan.state.is_swept:
        return "cash sweep"
    if loan.late_days:
        return "awaits income" if reading.awaits_income else describe_lateness(loan)
    if loan.lendable_usd6:
        return f"open for {dollars(loan.lendable_usd6)}"
    return "on schedule" if loan.debt_usd6 else "nothing owed"


def describe_unpaid(loan: LoanReading) -> str:
    return f"{cents(loan.unpaid_principal_usd6)} of principal unpaid"


def describe_lateness(loan: LoanReading) -> str:
    return f"{counted(loan.late_days, 'day')} behind"


def multiple(bps: int | None) -> str:
    """Format a ratio as in `2.03×`, rounded down. Returns a dash if `bps` is None."""
    return "–" if bps is None else f"{bps // BPS}.{bps % BPS // 100:02d}×"


def describe_outcome(event: DecodedEvent) -> str:
    """Describe a Deposit, ServiceBooked or LenderPaid event to the lender."""
    fields = event.fields
    if event.name == "ServiceBooked":
        return f"{dollars(fields['amountUsd6'])} was divided among the lenders."
    if event.name == "Deposit":
        return f"You lent {dollars(fields['assets'])}. Your portfolio shows the loan."
    return f"{price(fields['amountUsd6'])} was paid to {fields['payee']}."
