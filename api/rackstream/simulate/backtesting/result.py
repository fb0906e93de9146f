"""The result of a backtest, and its table."""

from pathlib import Path
from typing import Final

from pydantic import Field

from rackstream.base.schemas import BigInteger
from rackstream.domain.formatting import counted, dollars, utc
from rackstream.domain.terms import grave_risk
from rackstream.kit.cli.parts import Part
from rackstream.kit.cli.tables import Table, gpu_hours
from rackstream.library.reports.days import Day, totals_table
from rackstream.library.results import Printed, Printout, Row

UNVERIFIED: Final = "Nobody has verified these figures, and the past promises nothing."


class Gap(Row):
    """A period of downtime, in Unix seconds."""

    start: int
    end: int


class GpuDowntime(Row):
    """The time that one GPU lost. `place` is its host and index, and `longest` its worst outage."""

    gpu: str
    place: str | None
    seconds: int
    seconds_by_cause: dict[str, int]
    longest: Gap

    def __str__(self) -> str:
        name = self.gpu if self.place in (None, self.gpu) else f"{self.place} ({self.gpu})"
        if name.isdecimal():
            name = f"GPU {name}"
        causes = (f"{gpu_hours(lost)} ({cause})" for cause, lost in self.seconds_by_cause.items())
        return (
            f"{name} lost {', '.join(causes)}. Its longest outage was from"
            f" {utc(self.longest.start)} to {utc(self.longest.end)}."
        )


class Backtest(Printed, Day):
    """A cluster's hypothetical payouts: the sums of its `days`. It prints as a table.

    `per_thousand_usd6` is the income of shares that cost $1,000. It includes the return of capital.
    `shared_gaps` are the periods without any GPU, and `downtime` has the GPUs that lost most time.
    """

    name: str
    end: int
    gpu_count: int
    unpaid_operator_usd6: BigInteger
    unpaid_lenders_usd6: BigInteger
    per_thousand_usd6: BigInteger
    pricing: str = ""
    shared_gaps: list[Gap]
    downtime: list[GpuDowntime] = Field(default_factory=list)
    measured: list[str]
    assumed: list[str]
    warnings: list[str]
    notice: str = UNVERIFIED
    days: list[Day]

    def plot(self, path: str | Path | None = None) -> None:
        """Draw the days into a .png, .svg or .pdf file. A notebook shows them without one."""
        from rackstream.library.reports.days_chart import Chart, draw

        subtitle = f"{utc(self.start)} to {utc(self.end)}, at {self.pricing}"
        if self.warnings:
            subtitle += f"\nRead the report's {counted(len(self.warnings), 'warning')} first."
        chart = Chart(
            title=f"{self.name}: $1,000 of shares would have got {dollars(self.per_thousand_usd6)}",
            subtitle=subtitle,
            notice=self.notice,
            start=self.start,
            days=self.days,
            gaps=[range(gap.start, gap.end) for gap in self.shared_gaps],
        )
        draw(chart, path)

    @property
    def printout(self) -> Printout:
        parts: list[Part] = [
            f"{self.name}, {utc(self.start)} to {utc(self.end)}",
            *(grave_risk(text) for text in self.warnings),
            self._table(),
            *(f"Down: {gpu}" for gpu in self.downtime),
            *(f"Measured: {text}" for text in self.measured),
            *(f"Assumed: {text}" for text in self.assumed),
            self.notice,
        ]
        return Printout(None, parts)

    def _table(self) -> Table:
        table = totals_table(self)
        table.add_row("$1,000 of shares got", dollars(self.per_thousand_usd6))
        return table
