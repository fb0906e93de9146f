"""Prices a measured history, and says what its result rests on."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.domain.formatting import (
    UNIT,
    counted,
    dollars,
    percent,
    price,
    share_count,
)
from rackstream.domain.payments.prices import Price
from rackstream.domain.revenue.outlook.assumptions import net_of_fees_down
from rackstream.domain.telemetry.figures import Totals
from rackstream.domain.types import BPS, EPOCH_SECONDS
from rackstream.kit.units import PERCENT
from rackstream.library.reports.days import sums_of
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.deal.forecast import Forecast
from rackstream.own.clusters.outlook import Outlook
from rackstream.own.clusters.terms import MAX_RATE
from rackstream.simulate.backtesting.doubts import doubts
from rackstream.simulate.backtesting.history import History
from rackstream.simulate.backtesting.measuring import Measurement
from rackstream.simulate.backtesting.payouts import Payouts
from rackstream.simulate.backtesting.result import Backtest, Gap
from rackstream.simulate.backtesting.tokens import TokenCount

_STAKE_USD6: Final = 1_000 * UNIT


@dataclass(frozen=True)
class Income:
    """`of_day` gives a day's income from its number and its hours. `pricing` names the price."""

    of_day: Callable[[int, Sequence[Totals]], int]
    pricing: str
    assumed: str
    measured: Sequence[str] = ()
    warnings: Sequence[str] = ()


def rent_income(rent_usd6: int | None, forecast: Forecast) -> Income:
    """The forecast's fees apply to any rent, as in the outlook."""
    gross_usd6 = forecast.price_usd6 if rent_usd6 is None else rent_usd6
    usd6 = net_of_fees_down(gross_usd6, forecast.fees_bps)
    source = ", the forecast's price" if rent_usd6 is None else ""
    if forecast.fees_bps:
        source = f": {price(gross_usd6)}{source}{_less_fees(forecast)}"

    def of_day(_: int, hours: Sequence[Totals]) -> int:
        return sum(hour.busy_gpu_seconds for hour in hours) * usd6 // EPOCH_SECONDS

    return Income(
        of_day,
        pricing=f"{price(usd6)} a busy GPU-hour",
        assumed=f"Each busy GPU-hour brought {price(usd6)}{source}. Idle time brought nothing.",
    )


def token_income(
    token_price: Price,
    forecast: Forecast,
    *,
    inputs: TokenCount,
    outputs: TokenCount,
    hours: Sequence[Totals],
) -> Income:
    def of_day(day: int, _: Sequence[Totals]) -> int:
        charged_usd6 = token_price.charge_up_usd6(inputs.days[day], outputs.days[day])
        return net_of_fees_down(charged_usd6, forecast.fees_bps)

    busy_seconds = max(sum(hour.busy_gpu_seconds for hour in hours), 1)
    return Income(
        of_day,
        pricing=f"{price(token_price.input)} and {price(token_price.output)} a million tokens",
        assumed=(
            f"Every token was paid, cached ones too: {price(token_price.input)} for a million of"
            f" input, and {price(token_price.output)} of output{_less_fees(forecast)}."
        ),
        measured=[
            f"{sum(inputs.days):,} input and {sum(outputs.days):,} output tokens, by the servers'"
            f" counters: {sum(outputs.days) // busy_seconds:,} output tokens a busy GPU-second."
        ],
        warnings=list(dict.fromkeys([*inputs.warnings(hours), *outputs.warnings(hours)])),
    )


def _less_fees(forecast: Forecast) -> str:
    fees_bps = forecast.fees_bps
    return f", less the file's fees of {PERCENT.show(fees_bps)}" if fees_bps else ""


def summarise(
    cluster: ClusterFile,
    outlook: Outlook,
    *,
    history: History,
    measurement: Measurement,
    income: Income,
    unused: Sequence[str],
) -> Backtest:
    """`unused` has a warning for each of the user's options that has no effect."""
    start = history.start_ms // 1_000
    payouts = Payouts(
        outlook.deal, start, pays_available_only=cluster.pay_available_only is not False
    )
    days = []
    for number, first in enumerate(range(0, len(measurement.hours), 24)):
        hours = measurement.hours[first : first + 24]
        days.append(payouts.add_day(hours, income.of_day(number, hours)))

    sums = sums_of(days)
    share_usd6 = outlook.assumed.price_usd6
    unpaid_operator, unpaid_lenders = payouts.unpaid_usd6()
    gpu_count = outlook.deal.terms.gpu_count
    provenance = history.provenance()
    warnings = [*unused, *doubts(cluster, measurement, provenance), *income.warnings]
    for usd6, what in ((unpaid_operator, "running costs"), (unpaid_lenders, "payments to lenders")):
        if usd6:
            warnings.append(
                f"{dollars(usd6)} of {what} stayed unpaid. Later income pays them first."
            )
    for debt in outlook.deal.debts:
        warnings += MAX_RATE.warnings(debt.service.rate_bps)
    # A GPU that was replaced at once has cost the cluster nothing.
    has_lost_time = sums["available_gpu_seconds"] < sums["contracted_gpu_seconds"]
    return Backtest(
        **sums,
        name=cluster.name,
        start=start,
        end=history.end_ms // 1_000,
        gpu_count=gpu_count,
        unpaid_operator_usd6=unpaid_operator,
        unpaid_lenders_usd6=unpaid_lenders,
        per_thousand_usd6=payouts.income_of(_STAKE_USD6 * UNIT // share_usd6),
        shared_gaps=[Gap(start=gap.start, end=gap.stop) for gap in measurement.shared_gaps],
        pricing=income.pricing,
        downtime=measurement.downtime.worst(provenance.places) if has_lost_time else [],
        measured=[*provenance.measured, *income.measured],
        assumed=[income.assumed, *provenance.assumed, *_financing(outlook)],
        warnings=[*warnings, *cluster.warnings(), *filter(None, [outlook.warning])],
        days=days,
    )


def _financing(outlook: Outlook) -> Iterator[str]:
    yield "Costs and reserve are those of the cluster's file. Income is distributed once a day."
    yield (
        f"The cluster has {share_count(outlook.deal.shares)} at"
        f" {price(outlook.assumed.price_usd6)}. Their income must also repay that price, as the"
        " GPUs lose their value."
    )
    for debt in outlook.deal.debts:
        yield (
            f"A loan of {dollars(debt.owed_usd6)} at {percent(debt.service.rate_bps, BPS)} begins"
            f" on the first day, and is repaid in {counted(len(debt.service.table), 'month')}."
        )
