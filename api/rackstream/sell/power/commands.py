"""Defines `rackstream power`, which handles electricity at hourly prices, and curtailments."""

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any
from zoneinfo import ZoneInfo

import click

from rackstream.base.tables.layout import Layout
from rackstream.base.tables.options import layout_option
from rackstream.base.tables.zones import find_zone
from rackstream.domain.formatting import price
from rackstream.domain.types import EPOCH_SECONDS, UINT32_MAX
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import (
    InputFile,
    SixDecimals,
    UtcTime,
    cluster_argument,
    option_group,
)

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run
    from rackstream.sell.power.reader import Payment, PowerBill

power = Noun("power", "Settle electricity at a supplier's hourly prices; announce curtailments.")

OPERATOR = "the cluster's operator"


def _epoch(_: click.Context, __: click.Parameter, second: int | None) -> int | None:
    if second is not None and second % EPOCH_SECONDS:
        raise click.BadParameter("expected a full hour, such as 2027-03-31T18:00")
    return None if second is None else second // EPOCH_SECONDS


def _zone(_: click.Context, __: click.Parameter, name: str | None) -> ZoneInfo | None:
    if not name:
        return None
    if zone := find_zone(name):
        return zone
    raise click.BadParameter("expected a time zone such as Europe/Berlin or UTC")


def start_option[Function: Callable[..., Any]](
    *, required: bool = False
) -> Callable[[Function], Function]:
    """Return the option for the first hour. The name `--from` is taken: it selects the sender."""
    return _hour_option(("--start", "from_epoch"), "Start of the first", required)


def end_option[Function: Callable[..., Any]](
    *, required: bool = False
) -> Callable[[Function], Function]:
    return _hour_option(("--end", "until_epoch"), "End of the last", required)


def _hour_option[Function: Callable[..., Any]](
    names: tuple[str, ...], text: str, required: bool
) -> Callable[[Function], Function]:
    return click.option(
        *names, type=UtcTime(), callback=_epoch, required=required, help=f"{text} hour, in UTC."
    )


bill_options = option_group(
    click.option("--zone", callback=_zone, help="Time zone, if the file states none."),
    click.option("--unit", help="The price unit, such as USD/MWh or ct/kWh, if the file omits it."),
    click.option("--usd-rate", type=SixDecimals(), help="Dollars per unit of its currency."),
    layout_option("price=NAME,only=COLUMN=VALUE,dates=day-first"),
    click.option("--surcharge", type=SixDecimals(), help="Fees and taxes, in dollars per kWh."),
    click.option("--hourly", is_flag=True, help="Show each hour instead of each day."),
)


_prices_option = click.option(
    "--prices", type=InputFile(), required=True, help="The supplier's prices: CSV or .xlsx."
)


@power.reads("bill")
@cluster_argument
@_prices_option
@start_option()
@end_option()
@bill_options
async def bill(run: Run, /, cluster_id: int, **options: Any) -> None:
    """Compare what the cluster paid for electricity with the supplier's hourly prices."""
    await _show_bill(run, cluster_id, **options)


@power.idempotent("pay", signer=OPERATOR)
@cluster_argument
@_prices_option
@start_option()
@end_option()
@bill_options
async def pay(run: Run, /, cluster_id: int, **options: Any) -> None:
    """Refund what the cluster paid for electricity above its power supplier's prices. No hour is
    refunded twice."""
    from rackstream.domain.revenue.outside_income import REBATE
    from rackstream.sell.power.reader import Payment

    found = await _show_bill(run, cluster_id, **options)
    if found.rebate_usd6 > 0:
        await _pay(run, cluster_id, REBATE, Payment(found.epochs, found.rebate_usd6))


@power.idempotent("curtail", signer=OPERATOR)
@cluster_argument
@click.option(
    "--gpus", type=click.IntRange(0), required=True, help="Number of GPUs off; 0 withdraws."
)
@start_option(required=True)
@end_option(required=True)
async def curtail(run: Run, cluster_id: int, gpus: int, from_epoch: int, until_epoch: int) -> None:
    """Announce that GPUs will be off to relieve the power grid, or withdraw the announcement."""
    from rackstream.sell.leases.reader.curtailments import Curtailment
    from rackstream.sell.power import plans
    from rackstream.sell.power.reader import period_of

    planned = Curtailment(range(from_epoch, until_epoch), gpus)
    plan = await plans.curtail(run.platform, run.address, cluster_id, planned)
    await run.send(plan)
    if plan.steps:
        run.say(f"Announced: {gpus:,} of the GPUs off {period_of(planned.epochs)}.", gpus=gpus)


@power.idempotent("pass-on", signer=OPERATOR)
@cluster_argument
@click.option("--dollars", "usd6", type=SixDecimals(), required=True, help="What the grid paid.")
@start_option(required=True)
@end_option()
async def pass_on(
    run: Run, cluster_id: int, usd6: int, from_epoch: int, until_epoch: int | None
) -> None:
    """Forward the grid's payment for a curtailment to the cluster. A second run pays nothing.

    If the curtailment was not announced, also give --end.
    """
    from rackstream.domain.revenue.outside_income import GRID_PAYMENT
    from rackstream.sell.power.plans import hours_of_event
    from rackstream.sell.power.reader import Payment

    if not usd6:
        raise click.UsageError("the amount that the power grid paid you must be more than 0")
    epochs = await hours_of_event(run.platform, cluster_id, from_epoch, until_epoch)
    await _pay(run, cluster_id, GRID_PAYMENT, Payment(epochs, usd6))


@power.reads("curtailments")
@cluster_argument
async def curtailments(run: Run, cluster_id: int) -> None:
    """List a cluster's curtailments, and the grid's payments that were forwarded for them."""
    from rackstream.domain.revenue.outside_income import GRID_PAYMENT
    from rackstream.sell.power.reader import read_curtailments, read_payments
    from rackstream.sell.power.schemas import curtailments_json
    from rackstream.sell.power.tables import curtailment_table

    rows = curtailments_json(
        await read_curtailments(run.platform, cluster_id),
        await read_payments(run.platform, cluster_id, GRID_PAYMENT, range(UINT32_MAX)),
    )
    nothing = f"Cluster {cluster_id} has no curtailments."
    run.show(rows, curtailment_table(cluster_id, rows) if rows else nothing)


async def _show_bill(
    run: Run,
    cluster_id: int,
    *,
    prices: Path,
    zone: ZoneInfo | None,
    unit: str | None,
    usd_rate: int | None,
    layout: Layout,
    surcharge: int | None,
    from_epoch: int | None,
    until_epoch: int | None,
    hourly: bool,
) -> PowerBill:
    from rackstream.domain.revenue.outside_income import REBATE
    from rackstream.sell.power.price_columns import PriceFormat
    from rackstream.sell.power.price_file import read_prices
    from rackstream.sell.power.reader import period_of, read_bill, read_payments
    from rackstream.sell.power.schemas import bill_json
    from rackstream.sell.power.tables import bill_table

    file = read_prices(prices, PriceFormat(layout, unit, zone, usd_rate))
    for note in file.notes:
        run.warn(note)
    epochs = range(from_epoch or file.epochs.start, until_epoch or file.epochs.stop)
    found = await read_bill(run.platform, cluster_id, file, epochs, surcharge or 0)
    for line in file.describe(found.epochs):
        run.say(line)
    payments = await read_payments(run.platform, cluster_id, REBATE, found.epochs)
    lines = []
    if left_out := len(epochs) - len(found.hours):
        lines.append(f"Left out: {left_out:,} h without final metrics.")
    if found.rebate_usd6 < 0:
        lines.append(
            f"The operator is owed {price(-found.rebate_usd6)}. The cluster never pays more than"
            " its tariff: settle these hours together with cheaper ones, or ask the trustee to"
            " draw on the reserve."
        )
    else:
        lines.append(f"The operator owes back {price(found.rebate_usd6)} for these hours.")
    lines += [f"It has paid {price(p.usd6)} for the hours {period_of(p.epochs)}." for p in payments]
    run.show(bill_json(found, payments), bill_table(cluster_id, found, is_hourly=hourly), *lines)
    return found


async def _pay(run: Run, cluster_id: int, purpose: str, payment: Payment) -> None:
    from rackstream.sell.power.plans import pay_once

    plan = await pay_once(run.platform, run.address, cluster_id, purpose, payment)
    await run.send(plan)
    if plan.steps:
        run.say(f"{price(payment.usd6)} paid to the cluster as income.", paidUsd6=str(payment.usd6))
