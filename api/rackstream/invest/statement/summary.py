"""Lays out a statement for people. The workbook's first sheet and the printable page show it.

Each amount is rounded to whole cents on its own, as it is on every other screen. A line "Rounding"
has the cents that a column leaves over, and a column "Rounding" those that the months leave over.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import date
from decimal import Decimal
from enum import Enum, auto
from itertools import pairwise
from typing import Final, NamedTuple

from rackstream.domain.formatting import (
    CENT,
    UNIT,
    dollars,
    floor_cent,
    one_line,
    rounding_down,
    yearly,
)
from rackstream.invest.portfolios.ledger import EntryKind
from rackstream.invest.portfolios.rates import MISSING
from rackstream.invest.statement.cluster_months import Figures
from rackstream.invest.statement.income_statement import (
    Amounts,
    ClusterMonths,
    IncomeStatement,
    total_in_cents,
)
from rackstream.invest.statement.tables import decimal
from rackstream.kit.web.filters import date_of

MONTHS_PER_TABLE: Final = 6
"""More months do not fit across a printed page."""

_INCOME_NOTE: Final = (
    "Earned is what streamed to you, second by second. Claimed is what was paid out of it, so do"
    " not add the two. Still to stream is paid in, but not yet earned: it goes to whoever holds the"
    " shares while it streams. Interest on a loan counts here only once you have claimed it."
)
_CLUSTER_NOTE: Final = (
    "Uptime is the part of the GPUs’ time in which they were available, and utilisation the part in"
    " which they were busy. Revenue counts when it is paid in, and costs when they are deducted"
    " from it. Earned revenue counts for the days that its payment states. Running costs go to the"
    " operator, and the reserve is kept to replace hardware. Average shares are weighted by the"
    " income that streamed while they were held."
)


class Figure(NamedTuple):
    """A number, with its text for a page and its format for a spreadsheet."""

    value: Decimal
    text: str
    number_format: str

    def __str__(self) -> str:
        return self.text


Cell = Figure | str
_UNKNOWN: Final = "–"


class Line(NamedTuple):
    """A row of a table. A result follows from the lines above it. A flow's months add up."""

    label: str
    cells: Sequence[Cell]
    is_result: bool = False
    is_flow: bool = False


@dataclass(frozen=True)
class Section:
    """A table. `heads` are the headings of the lines' cells."""

    title: str
    heads: Sequence[str]
    lines: Sequence[Line]
    note: str = ""


@dataclass(frozen=True)
class Summary:
    """`facts` say whose statement it is, and for which time."""

    title: str
    facts: Sequence[tuple[str, str]]
    sections: Sequence[Section]


class _Kind(Enum):
    """A flow adds up across months. A balance is that of one moment."""

    FLOW = auto()
    BALANCE = auto()


class _Term(NamedTuple):
    """A line of a sum, from a field of `Figures`. An optional one is shown only if it is not 0."""

    label: str
    field: str
    sign: int = 1
    kind: _Kind = _Kind.FLOW
    is_optional: bool = False


_HOLDERS: Final = _Term("Holders’ part", "holders_usd6")
_EARNED: Final = _Term("Earned by you: streamed × your shares ÷ all shares", "earned_usd6")
_REVENUE_EARNED: Final = _Term("Revenue earned, whenever it was paid in", "revenue_earned_usd6")
_TO_HOLDERS: Final = (
    _Term("Revenue paid in", "revenue_usd6"),
    _Term("From the sale of the GPUs", "from_sale_usd6", is_optional=True),
    _Term("Not distributed at the start", "opening_undistributed_usd6", 1, _Kind.BALANCE, True),
    _Term("Running costs", "costs_usd6", -1),
    _Term("Lenders", "lenders_usd6", -1),
    _Term("Reserve", "reserve_usd6", -1),
    _Term("Not distributed at the end", "closing_undistributed_usd6", -1, _Kind.BALANCE, True),
    _HOLDERS,
)
_TO_STREAM: Final = (
    _HOLDERS,
    _Term("Paid straight to the holders", "direct_usd6", is_optional=True),
    _Term("Still to stream at the start", "opening_to_stream_usd6", 1, _Kind.BALANCE),
    _Term("Still to stream at the end", "closing_to_stream_usd6", -1, _Kind.BALANCE),
    _Term("Streamed to all holders", "streamed_usd6"),
)
_TO_WALLET: Final = (
    _EARNED,
    _Term("Unclaimed at the start", "opening_unclaimed_usd6", 1, _Kind.BALANCE),
    _Term("Claimed", "claimed_usd6", -1),
    _Term("Unclaimed at the end", "closing_unclaimed_usd6", 1, _Kind.BALANCE),
)
_OWN_TO_STREAM: Final = _Term(
    "Still to stream on your shares", "own_to_stream_usd6", 1, _Kind.BALANCE
)


def summary_of(statement: IncomeStatement) -> Summary:
    sections = [_income(statement), _capital(statement), _movements(statement), _claims(statement)]
    for cluster in statement.clusters:
        sections += _cluster_sections(cluster)
    return Summary(
        title=f"Income statement {statement.year}"
        if statement.period.is_year
        else "Income statement",
        facts=list(_facts(statement)),
        sections=[section for section in sections if section.lines],
    )


def _facts(statement: IncomeStatement) -> Iterator[tuple[str, str]]:
    if statement.name:
        yield "Name", statement.name
    yield "Holder", statement.holder
    for wallet in statement.wallets[1:]:
        yield "With the lost wallet", wallet
    for wallet in statement.loan_wallets:
        yield "With the loan wallet", wallet
    period = statement.period
    yield "Period", f"{date_of(period.first)} to {date_of(period.last)}, time zone {statement.zone}"
    made_at = f"{date_of(statement.block_at.date())}, {statement.block_at:%H:%M}"
    yield "As of", f"{made_at}, block {statement.block:,} of chain {statement.chain_id}"


def _income(statement: IncomeStatement) -> Section:
    earned, claimed, *interest = (
        _total(statement, label, amounts) for label, amounts in statement.income.items()
    )
    opening_usd6 = sum(balance.opening_usd6 for balance in statement.balances)
    closing_usd6 = opening_usd6 + statement.earned_usd6 - statement.claimed_usd6
    shown_usd6 = floor_cent(statement.earned_usd6) + floor_cent(opening_usd6)
    shown_usd6 -= floor_cent(statement.claimed_usd6)
    lines = [
        earned._replace(label="Earned by your shares", is_result=True),
        Line("plus unclaimed at the start", [_dollars(opening_usd6)]),
        claimed._replace(label="less claimed"),
        *_rounding([floor_cent(closing_usd6) - shown_usd6]),
        Line("Unclaimed at the end", [_dollars(closing_usd6)], is_result=True),
        Line(_OWN_TO_STREAM.label, [_dollars(statement.to_stream_usd6)], is_result=True),
        *(line._replace(is_result=True) for line in interest),
    ]
    note = f"{_INCOME_NOTE} {statement.rate_note}".strip()
    return Section("Your income", _currencies(statement), lines, note)


def _capital(statement: IncomeStatement) -> Section:
    lines = [_total(statement, label, amounts) for label, amounts in statement.capital.items()]
    note = "These amounts are not income. Money that you paid or lost is negative."
    if statement.losses:
        note += " Unlike your portfolio, a loss leaves out shares that you got by transfer."
    return Section("Your purchases, sales and capital", _currencies(statement), lines, note)


def _movements(statement: IncomeStatement) -> Section:
    """List the trades and the transfers, oldest first."""
    moved = []
    for trade in statement.trades:
        entry = trade.entry
        units = None if entry.kind is EntryKind.LOAN else entry.units or None
        cells = [_shares(units), _dollars(entry.usd6)]
        moved.append((trade.at, f"{entry.kind}, {trade.symbol}", cells))
    for transfer in statement.transfers:
        movement = transfer.movement
        cells = [_shares(movement.units), _UNKNOWN]
        moved.append((transfer.at, f"{movement.kind.value}, {transfer.share.symbol}", cells))
    lines = [
        Line(f"{date_of(at.date())}: {one_line(what)}", cells)
        for at, what, cells in sorted(moved, key=lambda row: row[0])
    ]
    entries = [trade.entry for trade in statement.trades]
    by_kind = ([entry.usd6 for entry in entries if entry.kind is kind] for kind in EntryKind)
    if rounding_usd6 := sum(map(rounding_down, by_kind)):
        lines.append(Line("Rounding", ["", _dollars(rounding_usd6)]))
    return Section("Your trades and transfers", ["Shares", "US dollars"], lines)


def _claims(statement: IncomeStatement) -> Section:
    """List each payout of income, oldest first."""
    claims = [payout for payout in statement.paid if payout.is_claim]
    lines = [
        Line(
            f"{date_of(claim.at.date())}, {claim.at:%H:%M}: {claim.kind},"
            f" {one_line(claim.share.symbol)}",
            [_dollars(claim.amount_usd6)],
        )
        for claim in claims
    ]
    if len(claims) > 1:
        lines += _rounding([rounding_down([claim.amount_usd6 for claim in claims])])
        lines.append(Line("All claims", [_dollars(statement.claimed_usd6)], is_result=True))
    return Section("Your claims", ["US dollars"], lines)


def _currencies(statement: IncomeStatement) -> list[str]:
    return ["US dollars", statement.rates.currency] if statement.rates else ["US dollars"]


def _total(statement: IncomeStatement, label: str, amounts: Amounts) -> Line:
    cells: list[Cell] = [_dollars(total_in_cents(label, amounts))]
    if rates := statement.rates:
        total = rates.total_down(amounts)
        cells.append(MISSING if total is None else _number(total))
    return Line(label, cells)


def _cluster_sections(cluster: ClusterMonths) -> list[Section]:
    """The last table also has the total of all months."""
    share = cluster.share
    title = f"{one_line(share.symbol)} (cluster {share.cluster_id}): from revenue to you"
    heads = [f"{date.fromisoformat(f'{month}-01'):%b %Y}" for month in cluster.months]
    lines = list(_cluster_lines([*cluster.months.values(), cluster.total]))
    starts = range(0, len(heads), MONTHS_PER_TABLE)
    left_over = [_months_rounding(line) for line in lines]
    if any(isinstance(cell, Figure) and cell.value for cell in left_over):
        heads.append("Rounding")
        lines = [
            line._replace(cells=[*line.cells[:-1], cell, line.cells[-1]])
            for line, cell in zip(lines, left_over, strict=True)
        ]
    heads.append("Whole period")
    sections = [
        Section(
            title,
            heads[start:stop],
            [line._replace(cells=line.cells[start:stop]) for line in lines],
        )
        for start, stop in pairwise([*starts, len(heads)])
    ]
    sections[-1] = replace(sections[-1], note=_CLUSTER_NOTE)
    return sections


def _months_rounding(line: Line) -> Cell:
    """Return what the months of a flow lack of its total. Empty for other lines."""
    if not line.is_flow:
        return ""
    *months, total = (cell.value for cell in line.cells if isinstance(cell, Figure))
    return _dollars(int((total - sum(months)) * UNIT))


def _cluster_lines(columns: Sequence[Figures]) -> Iterator[Line]:
    """`columns` are the months, and then the whole period."""
    yield Line("Uptime", [_percent(column.uptime_bps) for column in columns])
    yield Line("Utilisation", [_percent(column.utilisation_bps) for column in columns])
    yield Line("Hours measured", [_number(Decimal(column.final_hours)) for column in columns])
    revenue, *_ = _TO_HOLDERS
    if _in_cents(_REVENUE_EARNED, columns) != _in_cents(revenue, columns):
        yield _line(_REVENUE_EARNED, columns)
    yield _line(revenue, columns, is_result=True)
    yield from _continued_sum(_TO_HOLDERS, columns)
    yield from _continued_sum(_TO_STREAM, columns)
    yield Line("All shares, average", [_shares(column.average_total_units) for column in columns])
    yield Line("Your shares, average", [_shares(column.average_units) for column in columns])
    yield _line(_EARNED, columns, is_result=True)
    yield from _continued_sum(_TO_WALLET, columns)
    yield Line("All shares at the end", [_shares(column.closing_total_units) for column in columns])
    yield Line("Your shares at the end", [_shares(column.closing_units) for column in columns])
    yield _line(_OWN_TO_STREAM, columns, is_result=True)


def _continued_sum(terms: Sequence[_Term], columns: Sequence[Figures]) -> Iterator[Line]:
    """Yield the lines of a sum whose first term is shown already. The last term is the result."""
    *addends, result = terms
    for term in addends[1:]:
        if not term.is_optional or any(_in_cents(term, columns)):
            yield _line(term, columns)
    amounts = zip(*(_in_cents(term, columns) for term in terms), strict=True)
    yield from _rounding([total_usd6 - sum(parts_usd6) for *parts_usd6, total_usd6 in amounts])
    yield _line(result, columns, is_result=True)


def _line(term: _Term, columns: Sequence[Figures], *, is_result: bool = False) -> Line:
    cells = list(map(_dollars, _in_cents(term, columns)))
    return Line(term.label, cells, is_result, is_flow=term.kind is _Kind.FLOW)


def _in_cents(term: _Term, columns: Sequence[Figures]) -> list[int]:
    """Round a term's amounts down to whole cents, because somebody receives each of them."""
    return [term.sign * floor_cent(getattr(column, term.field)) for column in columns]


def _rounding(amounts_usd6: Sequence[int]) -> list[Line]:
    return [Line("Rounding", list(map(_dollars, amounts_usd6)))] if any(amounts_usd6) else []


def _dollars(usd6: int) -> Figure:
    rounded_usd6 = floor_cent(usd6)
    value = Decimal(rounded_usd6 // CENT).scaleb(-2)
    return Figure(value, dollars(rounded_usd6).replace("-", "−"), '"$"#,##0.00')


def _shares(units: int | None) -> Cell:
    if units is None:
        return _UNKNOWN
    return _number(decimal(units).normalize())


def _percent(bps: int | None) -> Cell:
    return _UNKNOWN if bps is None else Figure(Decimal(bps // 10).scaleb(-3), yearly(bps), "0.0%")


def _number(value: Decimal) -> Figure:
    text = f"{value:,f}"
    _, point, decimals = text.partition(".")
    return Figure(value, text.replace("-", "−"), f"#,##0{point}{'0' * len(decimals)}")
