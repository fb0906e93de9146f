"""The console's verbs for loans, and a loan's terms in lines."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.markup import escape

from rackstream.chain.client import ChainClient
from rackstream.deployment.network import newest_time, query_chain
from rackstream.deployment.record import Record
from rackstream.domain.revenue.debt_service import DebtService
from rackstream.errors import ChainError, NotFound
from rackstream.features.loans.messages.calls import largest_payment
from rackstream.features.loans.reader.loans import LoanReader, LoanReading, LoansReading
from rackstream.formatting import SECONDS_A_DAY, dollars, percent, utc
from rackstream.kit.cli.tables import money, numbers, table_of
from rackstream.operations.clusters import require_cluster
from rackstream.operations.command_line import open_record
from rackstream.types import BPS, ClusterId

_DSCR: Final = "DSCR = income after running cost ÷ interest and principal that fell due"
_LTV: Final = "LTV = all debt ÷ price of the accepted GPUs after depreciation"


class LoanVerbs:
    """The verbs. They use the deployment records in one folder and print to one rich console."""

    def __init__(self, directory: Path | str | None, output: Console) -> None:
        self._directory = directory
        self._output = output

    def verbs(self) -> Mapping[str, Callable[..., None]]:
        """The functions by their names in the console."""
        return {"loans": self.loans, "loan": self.loan}

    def usages(self) -> list[tuple[str, Callable[..., None]]]:
        """An example of each verb, for `help()`."""
        return [("loans()", self.loans), ("loan(1)", self.loan)]

    def loans(self) -> None:
        """All loans to clusters: terms, what is owed, and whether payments are late."""
        record = open_record(self._directory)
        table = table_of("Loans", "cluster", "rank", "loan", "state")
        numbers(table, "interest a year", "lent", "owed", "days behind")
        for cluster_id in range(1, int(record.system().registry.clusterCount()) + 1):
            try:
                found = read_loans(record, cluster_id)
            except ChainError as error:
                table.add_row(str(cluster_id), "–", escape(f"cannot be read: {error.message}"))
                continue
            for rank, loan in enumerate(found.loans if found else (), start=1):
                table.add_row(
                    str(cluster_id),
                    str(rank),
                    escape(loan.name),
                    _state(loan),
                    percent(loan.state.terms.rate_bps, BPS),
                    money(loan.state.lent_usd6),
                    money(loan.debt_usd6),
                    str(loan.late_seconds // SECONDS_A_DAY),
                )
        if table.row_count:
            self._output.print(table)
        else:
            self._output.print("No cluster has a loan.")

    def loan(self, cluster_id: int) -> None:
        """A cluster's loans: how well they are covered, what was paid, what falls due when."""
        record = open_record(self._directory)
        require_cluster(record.system(), cluster_id)
        found = read_loans(record, cluster_id)
        if found is None or not found.loans:
            raise NotFound(f"cluster {cluster_id} has no loan", value=cluster_id)
        self._print_coverage(found)
        for rank, loan in enumerate(found.loans, start=1):
            self._print_loan(rank, loan)

    def _print_coverage(self, found: LoansReading) -> None:
        table = table_of(f"Debt of cluster {found.cluster_id}", "figure", "computed from")
        numbers(table, "value")
        debt, value = found.financing.debt_usd6, found.value_usd6
        table.add_row("LTV", f"{dollars(debt)} ÷ {dollars(value)}", percent(debt, value))
        coverage = found.coverage
        if coverage is None:
            table.add_row("DSCR", "known a day after the first repayment period began", "–")
        else:
            earned, due = coverage.earned_usd6, coverage.due_usd6
            since = f"{dollars(earned)} ÷ {dollars(due)} since {utc(coverage.since)}"
            table.add_row("DSCR", since, _ratio(coverage.ratio_bps))
        self._output.print(table)
        self._output.print(f"{_LTV}\n{_DSCR}", highlight=False)

    def _print_loan(self, rank: int, loan: LoanReading) -> None:
        for line in _terms(rank, loan):
            self._output.print(line, markup=False, highlight=False)
        if not loan.state.lent_usd6:
            if _is_lending(loan):
                self._print_schedule(f"Schedule of loan {rank} if all is lent", _in_full(loan))
            return
        paid = loan.assigned_usd6 + loan.state.repaid_usd6
        self._output.print(
            f"  paid {dollars(paid)}, still owed {dollars(loan.debt_usd6)}; {_state(loan)}",
            highlight=False,
        )
        self._print_schedule(f"Schedule of loan {rank}", loan.service)

    def _print_schedule(self, title: str, service: DebtService) -> None:
        table = table_of(title, "until")
        numbers(table, "falls due", "principal left")
        for part in service.instalments():
            table.add_row(utc(part.due_at), money(part.amount_usd6), money(part.left_usd6))
        self._output.print(table)


def read_loans(record: Record, cluster_id: int) -> LoansReading | None:
    """A cluster's loans at the newest block; None if it has no Vehicle."""

    async def read(client: ChainClient) -> LoansReading | None:
        reader = LoanReader(client, record.deployment)
        return await reader.read(ClusterId(cluster_id), await client.block())

    return query_chain(record.chain_id, read)


def terms_of(record: Record, cluster_id: int, facility: str) -> Iterator[str]:
    """One loan's terms in plain lines."""
    found = read_loans(record, cluster_id)
    for rank, loan in enumerate(found.loans if found else (), start=1):
        if loan.address == facility:
            yield from _terms(rank, loan)


def _terms(rank: int, loan: LoanReading) -> Iterator[str]:
    terms, periods = loan.state.terms, len(loan.service.table)
    yield f"Loan {rank}, {loan.name}, {loan.address}"
    if not terms.lend_until:
        yield "  not open: sponsor and trustee have not agreed to its terms"
        return
    yield (
        f"  up to {dollars(terms.principal_usd6)} at {percent(terms.rate_bps, BPS)} interest a"
        f" year; {dollars(loan.state.lent_usd6)} is lent"
    )
    yield f"  repaid over {periods} periods of 30 days from {utc(loan.state.starts_at)} on"
    if _is_lending(loan):
        yield f"  largest payment if all is lent: {largest_payment(_in_full(loan))}"
        yield "  repayment starts earlier once everything is lent"
    yield (
        "  paid by the cluster's income after its running cost, before the holders; in default if a"
        f" payment is over {terms.grace_seconds // SECONDS_A_DAY} days late"
    )
    yield f"  the money goes to {terms.payee}; {terms.agent} acts for the lenders"


def _is_lending(loan: LoanReading) -> bool:
    """Whether the loan is open and its repayment has not started."""
    return newest_time() < loan.state.starts_at


def _in_full(loan: LoanReading) -> DebtService:
    """What falls due if the whole principal is lent."""
    return replace(loan.service, lent_usd6=loan.state.terms.principal_usd6)


def _state(loan: LoanReading) -> str:
    if not loan.state.terms.lend_until:
        return "not open"
    if loan.is_in_default:
        return "in default"
    if loan.state.is_swept:
        return "cash sweep"
    # Interest falls due by the second, so a sound loan is a little behind between distributions.
    if days := loan.late_seconds // SECONDS_A_DAY:
        return "1 day behind" if days == 1 else f"{days} days behind"
    if loan.lendable_usd6:
        return f"open for {dollars(loan.lendable_usd6)}"
    return "on schedule" if loan.debt_usd6 else "nothing owed"


def _ratio(bps: int | None) -> str:
    """With two decimals, rounded down."""
    return "–" if bps is None else f"{bps // BPS}.{bps % BPS // 100:02d}"
