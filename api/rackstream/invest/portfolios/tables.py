"""Shows at a terminal what an account owns, and what that is worth."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.domain.formatting import (
    CENT,
    cents,
    cents_down,
    counted,
    dollars,
    percent,
    price,
    shares,
    utc,
    yearly,
)
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.gain_causes import explain_gain
from rackstream.invest.portfolios.holdings.worth import Basis
from rackstream.invest.portfolios.market.bids import open_bids
from rackstream.invest.portfolios.market.offer_table import open_bids_table, open_offers_table
from rackstream.invest.portfolios.positions import (
    Position,
    PositionKind,
    ShownSum,
    rounding_of,
    total_of,
)
from rackstream.invest.portfolios.reader import Valuation
from rackstream.invest.portfolios.returns.annual import AnnualReturn
from rackstream.invest.portfolios.wallet import WalletState
from rackstream.invest.share_loans.reader.positions import LoanPosition
from rackstream.invest.share_loans.tables import collateral_table
from rackstream.kit.cli.parts import Details, Part
from rackstream.kit.cli.tables import Table, numbers, table_of, text_cell
from rackstream.own.clusters.reader.blocks import ClusterReading
from rackstream.own.income.gpu_state import GpuState
from rackstream.own.income.tables import cluster_name, portfolio_table
from rackstream.sell.leases.descriptions import describe_cost

_AMOUNTS: Final = ("invested", "sold or repaid", "earned", "worth")
_TOTAL: Final = "all"

_HOLDINGS: Final = {
    PositionKind.SHARES: "0",
    PositionKind.SUBSCRIPTION: "subscribed",
    PositionKind.LOAN: "loan",
    PositionKind.LENT: "share loan",
    PositionKind.BORROWED: "your debt",
    PositionKind.SUPPORT: "debt paid",
}
"""The text in the shares column, for holdings that are not shares."""


@dataclass(frozen=True, kw_only=True)
class PortfolioScreen:
    """An account's holdings. `clusters` and `states` have an entry for each position's cluster."""

    account: AccountReading
    wallet: WalletState
    positions: Sequence[Position]
    valuation: Valuation
    annual_return: AnnualReturn
    collateral: Sequence[LoanPosition]
    clusters: Mapping[int, ClusterReading]
    states: Mapping[int, GpuState]

    @property
    def is_empty(self) -> bool:
        account = self.account
        return not (self.positions or self.collateral or account.leases or account.claimable_usd6)

    def parts(self) -> Iterator[Part]:
        """The details come first, because a terminal shows the end of a long output."""
        account = self.account
        if account.page.rows:
            yield Details(portfolio_table(account.page, self.valuation.per_day_usd6 or {}))
        if self.collateral:
            table = collateral_table(self.collateral)
            yield Details(table) if self.positions else table
        if self.valuation.holdings:
            yield Details(_concentration_table(self.valuation))
        if self.positions:
            yield Details(*_return_lines(self.positions, self.annual_return), "")
        yield self._positions_table() if self.positions else self.wallet.fact
        if account.offers:
            yield open_offers_table(account.offers)
        if bids := open_bids(account):
            yield open_bids_table(bids)
        yield from _converted(self.valuation)
        yield from (describe_cost(lease, epoch_at(self.valuation.at)) for lease in account.leases)
        if self.is_empty and not bids:
            yield f"{account.owner} has no shares and no income on this chain."

    def _positions_table(self) -> Table:
        positions = self.positions
        title = f"{self.account.owner} has {price(self.wallet.balance_usd6)} in its wallet, and:"
        table = table_of(title, "id", "share")
        numbers(table, "shares", *_AMOUNTS, "if sold now", "gain")
        table.add_column("GPUs")
        table.optional = ("id", "if sold now")
        if not any(position.sold_or_repaid_usd6 for position in positions):
            table.optional += ("sold or repaid",)
        for subject, amounts in amount_rows(positions):
            if isinstance(subject, Position):
                cluster = self.clusters[subject.cluster_id]
                table.add_row(
                    str(cluster.id),
                    text_cell(cluster_name(cluster)),
                    shares(subject.units) if subject.units else _HOLDINGS[subject.kind],
                    *amounts,
                    self.states[cluster.id].cell,
                )
            else:
                style = "bold" if subject == _TOTAL else "dim"
                table.add_row(*(f"[{style}]{cell}[/]" for cell in ("", subject, "", *amounts)))
        lines = list(remarks([self._with_subscribed(position) for position in positions]))
        if (usd6 := total_of(positions).shown.borrowed_usd6) > 0:
            lines.append(f"Your net borrowing of {cents(usd6)} is no gain: its debt is deducted.")
        table.caption = "\n".join(map(text_cell, lines))
        return table

    def _with_subscribed(self, position: Position) -> Position:
        """Note a subscription's shares and closing date, for which its row has no room."""
        if position.kind is not PositionKind.SUBSCRIPTION:
            return position
        for row in self.account.subscriptions:
            if row.reading.cluster_id == position.cluster_id:
                closes_at = row.offering.reading.terms.closes_at
                verb = "Closes" if closes_at > self.valuation.at else "Closed"
                subscribed = counted(row.reading.subscription.shares, "share")
                position = position.with_note(f"{subscribed} subscribed. {verb} {utc(closes_at)}.")
        return position


def amount_rows(positions: Sequence[Position]) -> Iterator[tuple[Position | str, list[str]]]:
    """Yield each position with its amounts, then the lines that add them up, with their labels."""
    yield from ((position, _amounts(position)) for position in positions)
    if len(positions) > 1:
        rounding = _columns(rounding_of(positions))
        if any(rounding):
            yield "Rounding", [dollars(usd6) if usd6 else "" for usd6 in rounding]
        yield _TOTAL, _amounts(total_of(positions))


def _columns(shown: ShownSum) -> list[int]:
    return [
        shown.invested_usd6,
        shown.sold_or_repaid_usd6,
        shown.income_usd6,
        shown.worth_usd6,
        shown.bid_usd6,
        shown.gain_usd6,
    ]


def _amounts(position: Position) -> list[str]:
    shown = position.shown
    invested, sold_or_repaid, _, worth, bid, gain = map(dollars, _columns(shown))
    if position.current_gain_usd6 is None:
        gain = "–"
    elif shown.gain_usd6 > 0:
        gain = f"+{gain}"
    earned = cents_down(position.income_usd6)
    return [
        invested,
        sold_or_repaid,
        earned,
        worth,
        bid if position.has_market else "no market",
        gain,
    ]


def _basis(position: Position, basis: Basis) -> str:
    is_above_cost = basis is Basis.COST and position.accrued_usd6 >= CENT
    return "cost plus accrued income" if is_above_cost else basis


def remarks(positions: Sequence[Position]) -> Iterator[str]:
    """Say how the holdings are valued. A remark about several of them appears once."""
    valued = [position for position in positions if position.has_basis]
    bases = {position.basis for position in valued}
    if len(bases) == 1:
        yield f"Shares are valued at {_basis(total_of(valued), valued[0].basis)}."
    rows_by_note: defaultdict[str, tuple[int, ...]] = defaultdict(tuple)
    for row, position in enumerate(positions):
        basis = (
            [f"Valued at {_basis(position, position.basis)}."]
            if len(bases) > 1 and position in valued
            else []
        )
        for note in (*basis, *position.notes):
            rows_by_note[note] += (row,)
    for rows in sorted(set(rows_by_note.values())):
        notes = " ".join(note for note, its_rows in rows_by_note.items() if its_rows == rows)
        if len(positions) == 1:
            yield notes
        elif len(rows) == len(positions):
            yield f"All holdings: {notes}"
        else:
            names = dict.fromkeys(f"Cluster {positions[row].cluster_id}" for row in rows)
            yield f"{', '.join(names)}: {notes}"


def _return_lines(positions: Sequence[Position], annual_return: AnnualReturn) -> list[str]:
    total = total_of(positions)
    lines = []
    if total.current_gain_usd6 is not None:
        shown = total.shown
        terms = " ".join(f"{label.lower()} {cents(usd6)}" for label, usd6 in shown.terms.items())
        lines.append(f"value {cents(shown.value_usd6)} {terms} = gain {cents(shown.gain_usd6)}")
    if causes := explain_gain(positions):
        lines.append(f"Gain: {causes}")
    lines.append(str(annual_return))
    if bps := total.paid_back_bps:
        given = " or were given" if total.given_usd6 else ""
        lines.append(f"Paid back: {yearly(bps)} of what you invested{given}")
    return lines


def _concentration_table(valuation: Valuation) -> Table:
    table = table_of("Concentration", "by", "name", "clusters")
    numbers(table, "book value", "part")
    for kind, exposures in valuation.concentration.items():
        for exposure in exposures:
            table.add_row(
                kind if exposure is exposures[0] else "",
                text_cell(exposure.label),
                ", ".join(map(str, exposure.cluster_ids)),
                cents(exposure.book_usd6),
                percent(exposure.book_usd6, valuation.book_usd6),
            )
    return table


def _converted(valuation: Valuation) -> Iterator[Part]:
    """Tabulate the portfolio's totals in the chosen currency, if any."""
    if rates := valuation.rates:
        table = table_of(f"In {rates.currency}", "figure")
        numbers(table, "dollars", rates.currency)
        for label, usd6 in valuation.amounts.items():
            table.add_row(
                label, dollars(valuation.shown[label]), rates.format(valuation.convert_down(usd6))
            )
        table.caption = text_cell(valuation.rate_note)
        yield table
