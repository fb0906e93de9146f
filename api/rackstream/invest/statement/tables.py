"""Lays out a statement's tables, which all file formats share."""

from collections.abc import Iterable, Sequence
from dataclasses import fields
from decimal import Decimal
from typing import Final

from rackstream.domain.signing.codec import to_hex
from rackstream.invest.portfolios.ledger import EntryKind
from rackstream.invest.portfolios.rates import MISSING
from rackstream.invest.statement.cluster_months import Figures
from rackstream.invest.statement.income_statement import (
    Balance,
    ClusterMonths,
    IncomeStatement,
    Loss,
    MonthTotal,
    Payout,
    Trade,
    Transfer,
)

EARNED: Final = ("day", "cluster", "share", "source", "usd", "units")
PAID: Final = ("paid_at", "cluster", "share", "kind", "usd", "units", "paid_to", "transaction")
TRADES: Final = ("traded_at", "cluster", "kind", "shares", "usd", "units", "transaction")
"""The columns of the trades table. Outgoing shares and dollars are negative."""

LOSSES: Final = ("day", "cluster", "kind", "usd", "units")
TRANSFERS: Final = ("moved_at", "cluster", "share", "kind", "shares", "counterparty", "transaction")
BALANCES: Final = (
    "cluster",
    "share",
    "opening_shares",
    "traded_shares",
    "transferred_shares",
    "closing_shares",
    "opening_unclaimed_usd",
    "earned_usd",
    "income_paid_usd",
    "closing_unclaimed_usd",
)
MONTHS: Final = ("month", "cluster", "share", "earned_usd", "income_paid_usd", "other_paid_usd")

_FIGURES: Final = {
    field.name: field.name.replace("_usd6", "_usd").replace("_units", "_shares")
    for field in fields(Figures)
}
"""Maps each field of a cluster's month to its column. Renamed ones are decimals there."""

CLUSTERS: Final = ("month", "cluster", "share", *_FIGURES.values())

CONVERTED: Final = ("currency", "amount", "rate_day")
"""The columns that are added to each table if the statement has a second currency."""

RECONCILING: Final = ("transfers", "balances", "months", "clusters")
"""The tables that have no total, and are never converted."""

OPTIONAL: Final = ("interest paid", "trades", "losses", *RECONCILING)
"""The tables that get a file or a sheet only if they have rows."""

Row = Sequence[object]


def earned_rows(statement: IncomeStatement) -> list[Row]:
    return [
        (
            day.day,
            day.share.cluster_id,
            day.share.symbol,
            day.source.value,
            *_money(day.amount_usd6),
        )
        for day in statement.earned
    ]


def paid_rows(payments: Iterable[Payout]) -> list[Row]:
    return [
        (
            payout.at,
            payout.share.cluster_id,
            payout.share.symbol,
            payout.kind.value,
            *_money(payout.amount_usd6),
            payout.paid_to,
            to_hex(payout.tx_hash),
        )
        for payout in payments
    ]


def trade_rows(trades: Iterable[Trade]) -> list[Row]:
    return [
        (
            trade.at,
            trade.entry.cluster_id,
            trade.entry.kind.value,
            decimal(0 if trade.entry.kind is EntryKind.LOAN else trade.entry.units),
            *_money(trade.entry.usd6),
            to_hex(trade.entry.tx_hash),
        )
        for trade in trades
    ]


def _loss_row(loss: Loss) -> Row:
    return loss.day, loss.cluster_id, str(loss.kind), *_money(loss.amount_usd6)


def _transfer_row(transfer: Transfer) -> Row:
    movement = transfer.movement
    return (
        transfer.at,
        transfer.share.cluster_id,
        transfer.share.symbol,
        movement.kind.value,
        decimal(movement.units),
        movement.counterparty,
        to_hex(movement.tx_hash),
    )


def _balance_row(balance: Balance) -> Row:
    amounts = (
        balance.opening_units,
        balance.traded_units,
        balance.transferred_units,
        balance.closing_units,
        balance.opening_usd6,
        balance.earned_usd6,
        balance.claimed_usd6,
        balance.closing_usd6,
    )
    return balance.share.cluster_id, balance.share.symbol, *map(decimal, amounts)


def _month_row(total: MonthTotal) -> Row:
    amounts = total.earned_usd6, total.income_paid_usd6, total.other_paid_usd6
    return total.month, total.share.cluster_id, total.share.symbol, *map(decimal, amounts)


def _cluster_rows(clusters: Iterable[ClusterMonths]) -> list[Row]:
    return [
        (month, cluster.share.cluster_id, cluster.share.symbol, *_figure_cells(figures))
        for cluster in clusters
        for month, figures in cluster.months.items()
    ]


def _figure_cells(figures: Figures) -> Iterable[object]:
    for field, column in _FIGURES.items():
        value = getattr(figures, field)
        yield value if value is None or column == field else decimal(value)


def tables_of(
    statement: IncomeStatement, *, names_rate_source: bool = False
) -> dict[str, tuple[Sequence[str], list[Row]]]:
    """Build each table's columns and rows, by title."""
    tables: dict[str, tuple[Sequence[str], list[Row]]] = {
        "earned": (EARNED, earned_rows(statement)),
        "paid out": (PAID, paid_rows(statement.paid)),
        "interest paid": (PAID, paid_rows(statement.interest_paid)),
        "trades": (TRADES, trade_rows(statement.trades)),
        "losses": (LOSSES, list(map(_loss_row, statement.losses))),
    }
    if rates := statement.rates:
        source = {"rate_source": rates.source} if names_rate_source else {}
        for title, amounts in statement.amounts.items():
            columns, rows = tables[title]
            for index, (day, usd6) in enumerate(amounts):
                rate = rates.on(day)
                cells = (rate.convert_down(usd6), rate.day) if rate else (MISSING, MISSING)
                rows[index] = (*rows[index], rates.currency, *cells, *source.values())
            tables[title] = (*columns, *CONVERTED, *source), rows
    # The symbol comes last, for programs that read the other columns by position.
    columns, rows = tables["trades"]
    trades = zip(rows, statement.trades, strict=True)
    tables["trades"] = (*columns, "share"), [(*row, trade.symbol) for row, trade in trades]
    tables["transfers"] = TRANSFERS, list(map(_transfer_row, statement.transfers))
    tables["balances"] = BALANCES, list(map(_balance_row, statement.balances))
    tables["months"] = MONTHS, list(map(_month_row, statement.months))
    tables["clusters"] = CLUSTERS, _cluster_rows(statement.clusters)
    return tables


def _money(usd6: int) -> tuple[Decimal, int]:
    return decimal(usd6), usd6


def decimal(millionths: int) -> Decimal:
    return Decimal(millionths).scaleb(-6)
