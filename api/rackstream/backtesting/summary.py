"""Prices a measured history, and says what its result rests on."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from rackstream.backtesting.payouts import Payouts
from rackstream.backtesting.result import Backtest, Day, Gap
from rackstream.domain.payments.prices import Price
from rackstream.domain.telemetry.figures import Totals
from rackstream.errors import InvalidInput
from rackstream.features.clusters.cluster_file import ClusterFile
from rackstream.features.clusters.outlook import LOAN_PAYMENTS, Outlook
from rackstream.formatting import (
    SECONDS_A_DAY,
    UNIT,
    counted,
    dollars,
    duration,
    percent,
    price,
    shares,
    utc,
)
from rackstream.option_names import option
from rackstream.types import BPS, EPOCH_SECONDS

if TYPE_CHECKING:
    from rackstream.backtesting.history import History
    from rackstream.backtesting.measuring import Measurement

_STAKE_USD6: Final = 1_000 * UNIT
_NAMED_GAPS: Final = 5


@dataclass(frozen=True)
class Income:
    """`of_day` gives a day's income from its number and its hours."""

    of_day: Callable[[int, Sequence[Totals]], int]
    assumed: str
    measured: Sequence[str] = ()


def rent_income(rent_usd6: int | None, cluster: ClusterFile) -> Income:
    usd6 = cluster.forecast.price_usd6 if rent_usd6 is None else rent_usd6
    source = ", the forecast's price" if rent_usd6 is None else ""

    def of_day(_: int, hours: Sequence[Totals]) -> int:
        return sum(hour.busy_gpu_seconds for hour in hours) * usd6 // EPOCH_SECONDS

    return Income(
        of_day, f"Each busy GPU-hour brought {price(usd6)}{source}. Idle time brought nothing."
    )


def token_income(token_price: Price, inputs: Sequence[int], outputs: Sequence[int]) -> Income:
    def of_day(day: int, _: Sequence[Totals]) -> int:
        return token_price.charge_up_usd6(inputs[day], outputs[day])

    return Income(
        of_day,
        assumed=(
            f"Every token was paid, cached ones too: {price(token_price.input)} for a million of"
            f" input, and {price(token_price.output)} of output."
        ),
        measured=[f"{sum(inputs):,} input and {sum(outputs):,} output tokens, by vLLM's counters."],
    )


def summarise(
    cluster: ClusterFile, history: History, measurement: Measurement, income: Income
) -> Backtest:
    outlook = cluster.outlook()
    start = history.start_ms // 1_000
    payouts = Payouts(
        outlook.deal, start, pays_available_only=cluster.pay_available_only is not False
    )
    days = []
    for number, first in enumerate(range(0, len(measurement.hours), 24)):
        hours = measurement.hours[first : first + 24]
        days.append(payouts.add_day(hours, income.of_day(number, hours)))

    sums = {
        field: sum(day[field] for day in days) for field in Day.model_fields if field != "start"
    }
    share_usd6 = outlook.assumed.price_usd6
    if not share_usd6:
        raise InvalidInput("a share would cost nothing: set pricePaid in the cluster's file")
    unpaid_operator, unpaid_lenders = payouts.unpaid_usd6()
    gpu_count = outlook.deal.terms.gpu_count
    provenance = history.provenance()
    warnings = [*_gap_warnings(measurement, start, gpu_count), *provenance.warnings]
    for usd6, what in ((unpaid_operator, "running costs"), (unpaid_lenders, "payments to lenders")):
        if usd6:
            warnings.append(
                f"{dollars(usd6)} of {what} stayed unpaid. Later income pays them first."
            )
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
        measured=[*provenance.measured, *income.measured],
        assumed=[income.assumed, *provenance.assumed, *_financing(outlook)],
        warnings=[*warnings, *cluster.warnings()],
        days=days,
    )


def _financing(outlook: Outlook) -> Iterator[str]:
    yield "Costs and reserve are those of the cluster's file. Income is distributed once a day."
    yield (
        f"There are {shares(outlook.deal.shares)} shares at {price(outlook.assumed.price_usd6)}."
        " Their income must also repay that price, as the GPUs lose their value."
    )
    for debt in outlook.deal.debts:
        yield (
            f"A loan of {dollars(debt.owed_usd6)} at {percent(debt.service.rate_bps, BPS)} begins"
            f" on the first day, with {LOAN_PAYMENTS} equal payments."
        )


def _gap_warnings(measurement: Measurement, start: int, gpu_count: int) -> Iterator[str]:
    if measurement.peak_gpus < gpu_count:
        yield (
            f"The cluster's file has {counted(gpu_count, 'GPU')}, but at most"
            f" {measurement.peak_gpus:,} were up at once. The others count as down."
        )
    gaps = measurement.shared_gaps
    if not gaps:
        return
    longest = sorted(gaps, key=len, reverse=True)[:_NAMED_GAPS]
    named = [f"{duration(len(gap))} from {utc(gap.start)}" for gap in longest]
    if len(gaps) > len(longest):
        named.append(f"{len(gaps) - len(longest):,} more")
    yield (
        "No GPU was seen in these gaps. They count as downtime, but the monitoring may have been"
        f" down: {'; '.join(named)}."
    )
    if gaps[0].start == start and len(gaps[0]) >= SECONDS_A_DAY:
        yield (
            f"The data begins only on {utc(gaps[0].stop)}. Prometheus keeps 15 days by default:"
            f" lower {option('days')}."
        )
