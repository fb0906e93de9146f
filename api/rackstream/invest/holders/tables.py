"""Shows the register as a table for the terminal, and as a CSV file."""

import csv
import io
from collections.abc import Sequence
from datetime import UTC, datetime
from decimal import Decimal
from typing import Final

from rackstream.base.tables.workbook import workbook_of
from rackstream.domain.formatting import (
    LAST_DATE,
    UNIT,
    cents_down,
    counted,
    share_count,
    shares,
    utc,
)
from rackstream.domain.signing.codec import to_hex
from rackstream.invest.holders.reader import Holder, Register
from rackstream.kit.cli.tables import Table, numbers, table_of
from rackstream.own.shares.messages import describe_ownership

MAX_SHOWN: Final = 50

_COLUMNS: Final = ("owner", "shares", "percent", "borrower", "investor_id", "country")
_TODAYS_COLUMNS: Final = ("admitted_until", "unclaimed_usd")


def register_table(cluster_id: int, register: Register, *, is_today: bool) -> Table:
    which = f"The {MAX_SHOWN} largest holders" if len(register.holders) > MAX_SHOWN else "Holders"
    table = table_of(f"{which} of cluster {cluster_id}", "owner")
    numbers(table, "shares", "ownership")
    if is_today:
        numbers(table, "country", "admitted until", "unclaimed")
    for holder in register.holders[:MAX_SHOWN]:
        loan = f"\nloan wallet of {holder.borrower}" if holder.borrower else ""
        ownership = describe_ownership(holder.units, register.supply)
        cells = [holder.owner + loan, shares(holder.units), ownership]
        if holder.unclaimed_usd6 is not None:
            _, country, until = _admission(holder)
            cells += [country, until, cents_down(holder.unclaimed_usd6)]
        table.add_row(*cells)
    return table


def describe_register(register: Register) -> str:
    count = sum(holder.units > 0 for holder in register.holders)
    text = f"At {utc(register.at)}: {counted(count, 'holder')}, {share_count(register.supply)}."
    if unclaimed_usd6 := sum(holder.unclaimed_usd6 or 0 for holder in register.holders):
        text += f" Unclaimed: {cents_down(unclaimed_usd6)}."
    if others := len(register.holders) - count:
        text += f" This includes the money of {counted(others, 'wallet')} without shares."
    return text


def register_file(register: Register, suffix: str, *, is_today: bool) -> bytes:
    """Write all rows, in shares and dollars, as a workbook or as CSV. Percentages are rounded down
    to six decimals."""
    rows: list[Sequence[object]] = [_COLUMNS + _TODAYS_COLUMNS if is_today else _COLUMNS]
    for holder in register.holders:
        ownership = 100 * UNIT * holder.units // (register.supply or 1)
        investor_id, country, until = _admission(holder)
        cells = [holder.owner, _decimal(holder.units), _decimal(ownership), holder.borrower]
        cells += [investor_id, country]
        if holder.unclaimed_usd6 is not None:
            cells += [until, _decimal(holder.unclaimed_usd6)]
        rows.append(cells)
    if suffix.lower() == ".xlsx":
        return workbook_of(rows)
    text = io.StringIO()
    csv.writer(text).writerows(rows)
    return text.getvalue().encode()


def _admission(holder: Holder) -> tuple[str, str, str]:
    """Return the investor id, the country, and the day on which the admission ends."""
    if (known := holder.attestation) is None:
        return "", "", ""
    day = datetime.fromtimestamp(min(known.expires_at, LAST_DATE), UTC).date()
    return (
        to_hex(known.investor_id),
        str(known.country),
        str(day) if known.expires_at else "revoked",
    )


def _decimal(millionths: int) -> Decimal:
    return Decimal(millionths).scaleb(-6)
