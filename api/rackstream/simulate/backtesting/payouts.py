"""Runs measured days through the exact model of the waterfall, with one distribution a day."""

from collections.abc import Sequence
from dataclasses import replace

from rackstream.domain.revenue.exact_model import LifeModel, LoanModel
from rackstream.domain.revenue.outlook.assumptions import Deal
from rackstream.domain.telemetry.figures import Totals
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.library.reports.days import Day


class Payouts:
    """A cluster that goes live at the Unix time `start`, with its loans just drawn."""

    def __init__(self, deal: Deal, start: int, *, pays_available_only: bool) -> None:
        loans = [LoanModel(debt.service, deal.now, debt.grace_seconds) for debt in deal.debts]
        self._model = LifeModel(deal.terms, deal.now, (deal.shares,), loans)
        self._start = start
        self._pays_available_only = pays_available_only

    def add_day(self, hours: Sequence[Totals], income_usd6: int) -> Day:
        """Report a day's hours, and distribute its income at its end."""
        model = self._model
        before = replace(model)
        figures = Totals(*map(sum, zip(*hours, strict=True)))
        paid_seconds = figures.contracted_gpu_seconds
        if self._pays_available_only:
            paid_seconds = figures.available_gpu_seconds
        model.report_totals(len(hours), figures.energy_wh, paid_seconds)
        model.receive(income_usd6)
        model.distribute(self._now)
        for loan in model.loans:
            loan.book(self._now)
        return Day.from_record(
            figures,
            start=self._start + before.hours * EPOCH_SECONDS,
            income_usd6=income_usd6,
            operator_usd6=model.operator - before.operator,
            lenders_usd6=model.lenders - before.lenders,
            reserve_usd6=model.reserve - before.reserve,
            holders_usd6=model.holders - before.holders,
        )

    def unpaid_usd6(self) -> tuple[int, int]:
        """The operator's costs and the lenders' payments that the income did not cover."""
        return self._model.short_usd6(self._now)

    def income_of(self, units: int) -> int:
        """The income of this many 10⁻⁶ shares, once the streams have ended."""
        return self._model.stream.of(units)

    @property
    def _now(self) -> int:
        return self._model.starts_at + self._model.hours * EPOCH_SECONDS
