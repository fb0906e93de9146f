"""The words and cells in which pages and commands show a cluster's history."""

from collections.abc import Sequence
from typing import Final

from rackstream.domain.formatting import (
    cents,
    counted,
    dollars,
    floor_cent,
    rounding_down,
    whole_dollars,
    yearly,
)
from rackstream.domain.revenue.track_record import Outage
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS
from rackstream.invest.history.division import recipients_usd6
from rackstream.invest.history.reader import History, Period
from rackstream.own.income.status import describe_day, describe_hours
from rackstream.sell.leases.reader.curtailments import Curtailment, find_cause

OUTAGES_SHOWN: Final = 3

_TIMING: Final = (
    "Income is shown when it was paid, its parts when it was distributed, and rent when it was"
    " earned."
)


def describe_timing(history: History) -> str:
    sentences = [_TIMING]
    if history.is_rough:
        sentences.append("The rent is rough, because some payments do not state their periods.")
    if any(month.credits_usd6 for month in history.months):
        sentences.append("Credits are refunds to customers. Income is shown after their deduction.")
    if history.open_credit_usd6:
        sentences.append(f"{cents(history.open_credit_usd6)} will be deducted from later income.")
    return " ".join(sentences)


def columns_of(periods: Sequence[Period]) -> dict[str, list[str]]:
    """Format the periods' figures by column. Rare columns appear only if they have a figure."""
    roundings_usd6 = [rounding_down(recipients_usd6([period]).values()) for period in periods]
    columns = {
        "Uptime": [_percent(period.gpu_time.availability_bps) for period in periods],
        "Utilisation": [_percent(period.gpu_time.utilisation_bps) for period in periods],
        "Rent per GPU-hour": [
            "–" if period.rent_usd6 is None else cents(period.rent_usd6) for period in periods
        ],
        "Income": [dollars(period.income_usd6) for period in periods],
        "Credits": [dollars(period.credits_usd6) for period in periods],
        "From the sale": [dollars(period.from_sale_usd6) for period in periods],
        "Costs": [dollars(period.costs_usd6) for period in periods],
        "Lenders": [dollars(period.lenders_usd6) for period in periods],
        "Reserve": [dollars(floor_cent(period.reserve_usd6)) for period in periods],
        "Holders": [dollars(period.holders_usd6) for period in periods],
        "Rounding": list(map(dollars, roundings_usd6)),
        "Income per share": [cents(period.per_share_usd6) for period in periods],
        "Debt": [whole_dollars(period.debt_usd6) for period in periods],
    }
    if not any(period.debt_usd6 or period.lenders_usd6 for period in periods):
        del columns["Lenders"], columns["Debt"]
    if not any(period.credits_usd6 for period in periods):
        del columns["Credits"]
    if not any(period.from_sale_usd6 for period in periods):
        del columns["From the sale"]
    if not any(roundings_usd6):
        del columns["Rounding"]
    return columns


def describe_outages(
    outages: Sequence[Outage], curtailments: Sequence[Curtailment] = ()
) -> list[str]:
    """Describe the outages that lost the most GPU time, oldest first, and count the others."""
    worst = sorted(outages, key=lambda outage: -outage.lost_gpu_seconds)[:OUTAGES_SHOWN]
    lines = [_describe(outage, find_cause(curtailments, outage)) for outage in sorted(worst)]
    if others := len(outages) - len(worst):
        lines.append(f"And {counted(others, 'other outage')}, none of them worse.")
    return lines


def describe_default(times: range, now: int) -> str:
    if now in times:
        return f"In default since {describe_day(times.start)}."
    return f"In default: {describe_hours(range(epoch_at(times[0]), epoch_at(times[-1]) + 1))}."


def _describe(outage: Outage, cause: Curtailment | None) -> str:
    length = counted(outage.seconds // EPOCH_SECONDS, "hour")
    if outage.seconds >= 2 * DAY_SECONDS:
        length = counted(outage.seconds // DAY_SECONDS, "day")
    days = describe_hours(range(outage.start // EPOCH_SECONDS, outage.end // EPOCH_SECONDS))
    kind = "Outage" if outage.is_total else "Partial outage"
    lost = counted(-(-outage.lost_gpu_seconds // EPOCH_SECONDS), "GPU-hour")
    if cause is None:
        return f"{kind} of {length}: {days}. {lost} lost."
    kind = "Curtailment" if cause.accounts_for(outage) else kind
    return f"{kind} of {length}: {days}. {lost} lost. {cause.explain(outage)}"


def _percent(bps: int | None) -> str:
    return "–" if bps is None else yearly(bps)
