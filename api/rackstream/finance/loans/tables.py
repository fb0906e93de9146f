"""Formats loans as tables for the terminal."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from rackstream.domain.formatting import UNIT, at_least, cents, dollars, percent, utc
from rackstream.domain.revenue.debt_service import DebtService
from rackstream.domain.types import BPS
from rackstream.finance.loans.messages.loans import (
    describe_status,
    describe_terms,
    in_full,
    loan_warnings,
    multiple,
)
from rackstream.finance.loans.reader.loans import LoansReading
from rackstream.kit.cli.parts import Details, Part
from rackstream.kit.cli.tables import Table, money, numbers, table_of, text_cell
from rackstream.own.income.messages import describe_booking

_RATIOS: Final = (
    "LTV = all debt ÷ price of the accepted GPUs after depreciation\n"
    "DSCR = income after running cost ÷ interest and principal that fell due"
)


def loans_table(readings: Sequence[LoansReading], failures: Mapping[int, str]) -> Table | str:
    """Tabulate all loans. `failures` has the reason for each cluster that cannot be read."""
    table = table_of("Loans", "cluster", "rank", "loan", "state")
    numbers(table, "annual interest", "lent", "owed", "days behind")
    table.optional = ("loan",)
    for reading in readings:
        for rank, loan in enumerate(reading.loans, start=1):
            table.add_row(
                str(reading.cluster_id),
                str(rank),
                text_cell(loan.name),
                describe_status(reading, loan),
                percent(loan.state.terms.rate_bps, BPS),
                money(loan.state.lent_usd6),
                money(loan.unpaid_principal_usd6 if reading.is_retired else loan.debt_usd6),
                "–" if reading.is_retired else str(loan.late_days),
            )
    remarks = [f"Cluster {key} cannot be read: {reason}" for key, reason in failures.items()]
    table.caption = "\n".join(map(text_cell, remarks))
    return table if table.row_count or remarks else "No cluster has a loan."


def loan_details(reading: LoansReading, now: int) -> Iterator[Part]:
    """Yield tables and lines that show the cluster's debt ratios, then each loan's schedule."""
    if not reading.is_retired:
        yield _coverage_table(reading)
        yield _RATIOS
        if any(loan.debt_usd6 and loan.unbooked_usd6 >= UNIT for loan in reading.loans):
            yield describe_booking(reading.cluster_id)
    for rank, loan in enumerate(reading.loans, start=1):
        yield from describe_terms(rank, loan, now)
        yield from (f"  {warning}" for warning in loan_warnings(reading, rank))
        if loan.state.lent_usd6:
            owed = "" if reading.is_retired else f", still owed {at_least(loan.debt_usd6)}"
            yield f"  paid {dollars(loan.paid_usd6)}{owed}; {describe_status(reading, loan)}"
            yield Details(_schedule_table(f"Schedule of loan {rank}", loan.service))
        elif now < loan.state.starts_at:
            title = f"Schedule of loan {rank} if all is lent"
            yield Details(_schedule_table(title, in_full(loan)))
    yield from map(str, reading.promises)


def _coverage_table(reading: LoansReading) -> Table:
    table = table_of(f"Debt of cluster {reading.cluster_id}", "figure", "computed from")
    numbers(table, "value")
    debt = reading.financing.debt_usd6
    value = reading.value_usd6
    ltv = "–" if reading.loan_to_value_bps is None else percent(reading.loan_to_value_bps, BPS)
    table.add_row("LTV", f"{at_least(debt)} ÷ {cents(value)}", ltv)
    if (coverage := reading.coverage) is None:
        table.add_row("DSCR", reading.why_no_coverage, "–")
    else:
        earned = dollars(coverage.earned_usd6)
        due = at_least(coverage.due_usd6)
        source = f"{earned} ÷ {due} since {utc(coverage.since)}"
        table.add_row("DSCR", source, multiple(coverage.ratio_bps))
    if reading.awaits_income:
        table.add_row("Accrued", "due from the next income", at_least(reading.overdue_usd6))
    elif reading.overdue_usd6:
        table.add_row("Arrears", "overdue now, whatever the DSCR", at_least(reading.overdue_usd6))
    return table


def _schedule_table(title: str, service: DebtService) -> Table:
    table = table_of(title, "until")
    numbers(table, "scheduled payment", "principal left")
    for part in service.instalments():
        table.add_row(utc(part.due_at), at_least(part.amount_usd6), at_least(part.left_usd6))
    return table
