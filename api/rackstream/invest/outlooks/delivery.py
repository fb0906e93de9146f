"""Compares an issuer's published forecast with what the cluster has delivered."""

from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Final

from rackstream.domain.formatting import UNIT, cents, yearly
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.thresholds import WINDOW_HOURS
from rackstream.domain.revenue.outlook.assumptions import MONTH_HOURS, Debt
from rackstream.domain.types import BPS, EPOCH_SECONDS
from rackstream.finance.loans.reader.loans import LoansReading
from rackstream.finance.offerings.terms import TermSheet
from rackstream.invest.trades.holder_income import operating_seconds
from rackstream.own.clusters.deal.forecast import Forecast
from rackstream.own.clusters.outlook import Outlook, forecast_outlook, new_deal
from rackstream.own.clusters.reader.blocks import ClusterReading
from rackstream.own.income.status import describe_hours

_TOLERANCE_PERCENT: Final = 5


@dataclass(frozen=True, kw_only=True)
class Delivery:
    """Forecast and actual figures. Rent and utilisation are those of the outlook, and the
    income per share is the total since the start."""

    forecast_rent_usd6: int
    rent_usd6: int
    forecast_utilisation_bps: int
    utilisation_bps: int
    forecast_per_share_usd6: int
    per_share_usd6: int
    revenue_bps: int
    """The estimated revenue, as a part of the forecast's."""
    rent_period: str
    utilisation_period: str

    @property
    def is_behind(self) -> bool:
        return _gap_percent(self.revenue_bps, BPS) < -_TOLERANCE_PERCENT

    @property
    def verdict(self) -> str:
        gap = _gap_percent(self.revenue_bps, BPS)
        if abs(gap) <= _TOLERANCE_PERCENT:
            return f"Average revenue is within {_TOLERANCE_PERCENT}% of the issuer’s forecast."
        side = "below" if gap < 0 else "above"
        return f"Average revenue is {abs(gap):,}% {side} the issuer’s forecast."

    def rows(self) -> list[tuple[str, str, str, str, str]]:
        """Format each figure as (name, period, forecast, actual, difference)."""
        rents = self.forecast_rent_usd6, self.rent_usd6
        hours = self.forecast_utilisation_bps, self.utilisation_bps
        incomes = self.forecast_per_share_usd6, self.per_share_usd6
        return [
            (name, period, show(forecast), show(actual), _difference(actual, forecast))
            for name, period, show, (forecast, actual) in (
                ("Rent per GPU-hour", self.rent_period, cents, rents),
                ("Hours sold", self.utilisation_period, yearly, hours),
                ("Income per share", "since the start", cents, incomes),
            )
        ]


def compare(
    cluster: ClusterReading,
    sheet: TermSheet,
    loans: LoansReading | None,
    *,
    ledger: Ledger,
    outlook: Outlook,
) -> Delivery | None:
    """Return None without a forecast or an uncapped estimate, before day 30, and once retired."""
    forecast = sheet.forecast
    hours = operating_seconds(cluster, sheet.now) // EPOCH_SECONDS
    supply = cluster.share.supply if cluster.share else 0
    estimate = ledger.estimate
    if not (forecast and forecast.price_usd6 and supply and estimate and hours >= WINDOW_HOURS):
        return None
    utilisation_bps = ledger.work.gpu_time(estimate.work_hours).utilisation_bps
    if utilisation_bps is None or estimate.is_capped:
        return None
    # The forecast was for the GPUs that investors paid for, even if some are lost.
    gpus = (loans and loans.hardware.accepted_gpus) or cluster.spec.gpu_count
    sold_gpus = Fraction(gpus * forecast.utilisation_bps, BPS)
    debts = [
        Debt(loan.service, loan.state.lent_usd6)
        for loan, limit in zip(loans.loans if loans else (), sheet.loans, strict=False)
        if loan.state.lent_usd6 and not limit.is_spare
    ]
    return Delivery(
        forecast_rent_usd6=forecast.price_usd6,
        rent_usd6=outlook.assumed.rent_usd6,
        forecast_utilisation_bps=forecast.utilisation_bps,
        utilisation_bps=utilisation_bps,
        forecast_per_share_usd6=_forecast_usd6(cluster, forecast, debts, hours) * UNIT // supply,
        per_share_usd6=cluster.income.holders_assigned * UNIT // supply,
        revenue_bps=estimate.rate * BPS // (sold_gpus * forecast.price_usd6),
        rent_period=describe_hours(estimate.hours) + (", rough" if ledger.is_rough else ""),
        utilisation_period=describe_hours(estimate.work_hours),
    )


def _forecast_usd6(
    cluster: ClusterReading, forecast: Forecast, debts: list[Debt], hours: int
) -> int:
    """Compute what the holders would have got in the first `hours`, had the forecast held."""
    months, rest = divmod(hours, MONTH_HOURS)
    deal = replace(
        new_deal(cluster.spec, UNIT, debts),
        now=cluster.registered.first_epoch * EPOCH_SECONDS,
        # An outlook's last month winds the cluster up, so it must lie beyond the present one.
        hours=(months + 2) * MONTH_HOURS,
    )
    flat_rent, *_ = forecast_outlook(deal, UNIT, forecast).cases
    *past, present, _last = (month.holders_usd6 for month in flat_rent.agreed_months)
    return sum(past) + present * rest // MONTH_HOURS


def _gap_percent(actual: int, forecast: int) -> int:
    return round(Fraction(100 * (actual - forecast), forecast))


def _difference(actual: int, forecast: int) -> str:
    if not forecast:
        return "–"
    gap = _gap_percent(actual, forecast)
    return f"{gap:+,}%".replace("-", "−") if gap else "0%"
