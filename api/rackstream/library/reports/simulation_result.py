"""The result of `simulate`."""

from datetime import datetime
from pathlib import Path
from typing import Any

from rackstream.base.schemas import BigInteger
from rackstream.domain.errors import ConfigurationError
from rackstream.domain.formatting import (
    at_least,
    counted,
    dollars,
    one_line,
    price,
    utc,
    whole_dollars,
)
from rackstream.kit.cli.json_output import plain
from rackstream.kit.cli.parts import Part
from rackstream.library.reports.days import Day, totals_table
from rackstream.library.reports.shortcut_result import ShortcutResult
from rackstream.library.results import NEEDS_MATPLOTLIB, Printout


class SimulatedDay(Day):
    """24 hours from `start`, as the chain has them.

    `debt_usd6` and `is_in_default` are as of the end. `coverage_bps` is the DSCR: income after
    running costs, divided by the scheduled debt service. It is None if nothing was due.
    """

    start: datetime  # type: ignore[assignment]
    debt_usd6: BigInteger = 0
    coverage_bps: int | None = None
    is_in_default: bool = False

    @property
    def uptime(self) -> float:
        """The available share of all GPU time, from 0 to 1."""
        return self.available_gpu_seconds / self.contracted_gpu_seconds

    @property
    def utilisation(self) -> float:
        """The busy share of all GPU time, from 0 to 1."""
        return self.busy_gpu_seconds / self.contracted_gpu_seconds

    def _columns(self) -> dict[str, Any]:
        return vars(self) | {"uptime": self.uptime, "utilisation": self.utilisation}


class Simulation(SimulatedDay, ShortcutResult):
    """The sums of one cluster's simulated `days`. It prints as a table.

    `per_share_usd6` is the holders' part for one share, rounded down. `streaming_usd6` is what has
    not reached the holders yet. `earlier_costs_usd6` is the part of `operator_usd6` that paid for
    hours before `start`. `default_began` is the end of the first of these days on which a loan went
    into default.
    """

    cluster_id: int
    name: str
    end: datetime
    per_share_usd6: BigInteger
    streaming_usd6: BigInteger
    unpaid_operator_usd6: BigInteger
    earlier_costs_usd6: BigInteger = 0
    default_began: datetime | None = None
    sells_tokens: bool = False
    warnings: list[str]
    days: list[SimulatedDay]

    def plot(self, path: str | Path | None = None) -> None:
        """Draw the days into a .png, .svg or .pdf file. A notebook shows them without one."""
        try:
            from rackstream.library.reports.days_chart import Chart, draw
        except ImportError:
            raise ConfigurationError(NEEDS_MATPLOTLIB) from None

        period = counted(len(self.days), "day")
        got = whole_dollars(self.holders_usd6)
        chart = Chart(
            title=f"{self.name}: the holders got {got} in {period}",
            subtitle=self._period,
            notice="Simulated on a local chain, from assumed uptime and prices.",
            start=int(self.start.timestamp()),
            days=self.days,
        )
        draw(chart, path)

    @property
    def printout(self) -> Printout:
        income_label = "income from tokens" if self.sells_tokens else "income"
        table = totals_table(self, income_label, self.earlier_costs_usd6)
        table.add_row("one share got", price(self.per_share_usd6))
        if self.coverage_bps is not None:
            table.add_row("debt service coverage", f"{self.coverage_bps // 100 / 100:,.2f}×")
        if self.debt_usd6 or self.lenders_usd6:
            table.add_row("debt at the end", at_least(self.debt_usd6))
        parts: list[Part] = [f"{one_line(self.name)}, simulated from {self._period}"]
        if self.warnings:
            parts.append(f"See {counted(len(self.warnings), 'warning')} above, or in `warnings`.")
        parts.append(table)
        if self.streaming_usd6:
            streaming = dollars(self.streaming_usd6)
            parts.append(f"{streaming} still streams to the holders.")
        return Printout(plain(self), parts)

    @property
    def _period(self) -> str:
        return f"{utc(int(self.start.timestamp()))} to {utc(int(self.end.timestamp()))}"
