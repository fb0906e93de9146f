"""The company's monthly accounts as JSON fields and as CSV, alike for plan and actual."""

import csv
import io
from collections.abc import Iterable
from decimal import Decimal
from pathlib import Path
from typing import Final

from pydantic import Field

from rackstream.base.files.atomic import write_atomically
from rackstream.base.schemas import BigInteger, Row, SignedInteger
from rackstream.domain.errors import ConfigurationError
from rackstream.domain.formatting import utc
from rackstream.domain.revenue.outlook.accounts import MonthAccounts

_COLUMNS: Final = {
    "revenue": "revenue_usd6",
    "resale": "resale_usd6",
    "running_cost": "running_cost_usd6",
    "interest": "interest_usd6",
    "depreciation": "depreciation_usd6",
    "profit": "profit_usd6",
    "debt": "debt_usd6",
    "reserve": "reserve_balance_usd6",
    "payouts": "payouts_usd6",
}


class AccountsFields(Row):
    revenue_usd6: BigInteger = Field(
        description="The income that arrives in the month, after fees, in 10⁻⁶ dollars."
    )
    resale_usd6: BigInteger = Field(
        description="The hardware's price, in the month of its sale, in 10⁻⁶ dollars."
    )
    running_cost_usd6: SignedInteger = Field(
        description="The operator's pay, and replacements paid from the reserve, in 10⁻⁶ dollars."
    )
    interest_usd6: SignedInteger = Field(
        description="The interest that accrues in the month, paid or not, in 10⁻⁶ dollars."
    )
    depreciation_usd6: BigInteger = Field(
        description="The book value that is written off in the month, in 10⁻⁶ dollars."
    )
    profit_usd6: SignedInteger = Field(
        description="Revenue and resale, less running cost, interest and depreciation, in 10⁻⁶"
        " dollars."
    )
    debt_usd6: BigInteger = Field(
        description="Principal and interest owed at the end of the month (now, for the current"
        " month), in 10⁻⁶ dollars."
    )
    reserve_balance_usd6: BigInteger = Field(
        description="The reserve's balance at the end of the month, in 10⁻⁶ dollars."
    )
    payouts_usd6: BigInteger = Field(
        description="The holders' income in the month, and their part of a sale, in 10⁻⁶ dollars."
    )


def write_accounts(path: Path, months: Iterable[tuple[int | None, MonthAccounts]]) -> None:
    """Write a row in dollars for each month, given with the Unix time of its start if it has one.
    Raises ConfigurationError if the file cannot be written."""
    text = io.StringIO()
    writer = csv.writer(text)
    writer.writerow(["month", "start", *_COLUMNS])
    for number, (start, month) in enumerate(months, start=1):
        amounts = (Decimal(getattr(month, field)).scaleb(-6) for field in _COLUMNS.values())
        day = "" if start is None else utc(start)[:10]
        writer.writerow([number, day, *(f"{amount:f}" for amount in amounts)])
    try:
        write_atomically(path, text.getvalue().encode())
    except OSError as error:
        message = f"the accounts cannot be saved as {path}: {error.strerror}"
        raise ConfigurationError(message, value=str(path)) from None
