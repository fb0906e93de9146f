"""Income statements, as files to download and as a page to print.

A statement reads all events of an account's shares, which can take many requests to the node. So
only a few statements are read at a time, and the queue of waiting ones is limited.
"""

import asyncio
from dataclasses import replace
from io import BytesIO, StringIO
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.domain.types import Address
from rackstream.invest.portfolios.rates import DailyRates
from rackstream.invest.statement.files import write_json
from rackstream.invest.statement.income_statement import IncomeStatement, Period
from rackstream.invest.statement.reader import StatementReader
from rackstream.invest.statement.summary import Summary, summary_of
from rackstream.invest.statement.workbook import write_workbook
from rackstream.kit.caches import Turns

MEDIA_TYPES: Final = {
    "xlsx": "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
    "json": "application/json",
}
"""The media types of the formats that fit in a single file."""

AT_A_TIME: Final = 2
MAX_WAITING: Final = 8


class StatementService:
    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self._turns = Turns(AT_A_TIME, MAX_WAITING)

    async def file(
        self, owner: Address, period: Period, kind: str, rates: DailyRates | None = None
    ) -> bytes:
        """Read a statement and return the bytes of its file. `kind` is a key of MEDIA_TYPES. Raises
        Busy if the queue is full, and the errors of `StatementReader.read`."""
        async with self._turns.take():
            statement = await self._read(owner, period, rates)
            if kind == "json":
                text = StringIO()
                write_json(statement, text)
                return text.getvalue().encode()
            file = BytesIO()
            await asyncio.to_thread(write_workbook, statement, file)
            return file.getvalue()

    async def summary(self, owner: Address, period: Period, rates: DailyRates | None) -> Summary:
        """Read what the workbook's first sheet shows. Raises the errors of `file`."""
        async with self._turns.take():
            return summary_of(await self._read(owner, period, rates))

    async def _read(
        self, owner: Address, period: Period, rates: DailyRates | None
    ) -> IncomeStatement:
        return replace(await StatementReader(self._platform).read(owner, period), rates=rates)
