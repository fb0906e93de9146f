"""Computes the return on a deposit to a loan that is repaid on schedule."""

from dataclasses import replace

from rackstream.domain.formatting import cents, counted, percent
from rackstream.domain.types import BPS
from rackstream.finance.loans.reader.loans import LoanReading


def back_usd6(loan: LoanReading, usd6: int) -> int:
    """Sum a deposit's scheduled repayments. Omit interest from before the schedule starts."""
    service = replace(loan.service, lent_usd6=usd6)
    return sum(instalment.amount_usd6 for instalment in service.instalments())


def lending_facts(loan: LoanReading, usd6: int) -> list[tuple[str, str]]:
    months = counted(len(loan.service.table), "month")
    return [
        ("Interest", f"{percent(loan.state.terms.rate_bps, BPS)} a year"),
        ("You get, if repaid", f"{cents(back_usd6(loan, usd6))} over {months}"),
    ]
