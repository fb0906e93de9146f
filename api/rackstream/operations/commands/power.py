"""Settle a cluster's electricity at a supplier's hourly prices, or announce a curtailment."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from rackstream.cli.legacy.spelling import chosen_action
from rackstream.formatting import price
from rackstream.kit.cli.options import InputFile, SixDecimals, UtcTime, cluster_option
from rackstream.operations.command_line import (
    account_option,
    command,
    confirm,
    open_record,
    signer,
    yes_option,
)
from rackstream.tables.layout import Layout
from rackstream.tables.options import layout_option
from rackstream.types import EPOCH_SECONDS

if TYPE_CHECKING:
    from rackstream.deployment.record import Record

_FORMAT: Final = ("time_column", "price_column", "unit", "usd_rate", "only", "layout")
_ACTIONS: Final = {
    "prices": ((), (*_FORMAT, "zone", "surcharge", "from", "until", "hourly", "pay")),
    "curtail": (("from", "until"), ()),
    "grid_paid": (("from",), ()),
}


def _epoch(_: click.Context, __: click.Parameter, second: int | None) -> int | None:
    if second is not None and second % EPOCH_SECONDS:
        raise click.BadParameter("expected a full hour, such as 2027-03-31T18:00")
    return None if second is None else second // EPOCH_SECONDS


@command
@account_option("the cluster's operator")
@cluster_option
@click.option("--prices", type=InputFile(), help="The supplier's prices: CSV or .xlsx.")
@click.option("--zone", help="Time zone of the file, such as Europe/Berlin.")
@click.option("--unit", help="Such as USD/MWh or ct/kWh, if the header does not say.")
@click.option("--usd-rate", type=SixDecimals(), help="Dollars for one of the file's currency.")
@click.option("--time-column", help="The column with the start of each interval.")
@click.option("--price-column", help="The column with the prices; a part of its name is enough.")
@click.option(
    "--only", nargs=2, multiple=True, metavar="COLUMN VALUE", help="Read only rows with this value."
)
@layout_option("dates=day-first,stamps=end")
@click.option("--surcharge", type=SixDecimals(), help="Dollars a kWh on top: grid fees, taxes.")
@click.option("--from", type=UtcTime(), callback=_epoch, help="Start of the first hour, in UTC.")
@click.option("--until", type=UtcTime(), callback=_epoch, help="End of the last hour, in UTC.")
@click.option("--hourly", is_flag=True, help="Show each hour instead of each day.")
@click.option("--pay", is_flag=True, help="Pay the cluster what is owed back.")
@click.option(
    "--curtail",
    type=click.IntRange(0),
    metavar="GPUS",
    help="Announce that so many GPUs will be off; 0 withdraws the announcement.",
)
@click.option("--grid-paid", type=SixDecimals(), help="Pass on these dollars for a curtailment.")
@yes_option
def cli(
    account: str | None,
    cluster_id: int,
    yes: bool,
    deployments: Path | None,
    layout: Layout,
    **given: Any,
) -> None:
    """Settle a cluster's electricity at a supplier's hourly prices, or announce a curtailment.

    The cluster pays its operator the registered tariff. --prices compares that with the supplier's
    price of each final hour. No hour is paid back twice. --cluster alone lists the curtailments.
    """
    from rackstream.kit.cli.tables import standard_output
    from rackstream.operations.power.power_tables import curtailment_table

    given.update(only=given["only"] or None, layout=layout if layout.text else None)
    if all(one is None or one is False for one in given.values()):
        table = curtailment_table(open_record(deployments), cluster_id)
        nothing = f"Cluster {cluster_id} has no curtailments. --prices FILE settles its energy."
        standard_output().print(table if table.row_count else nothing)
        return
    actions = {"prices": _settle, "curtail": _curtail, "grid_paid": _pass_on}
    actions[chosen_action(_ACTIONS, given)](
        open_record(deployments), cluster_id, account, yes, given
    )


def _settle(
    record: Record, cluster_id: int, account: str | None, yes: bool, given: dict[str, Any]
) -> None:
    from rackstream.kit.cli.tables import standard_output
    from rackstream.operations.power import power_bill
    from rackstream.operations.power.power_bill import REBATE, period_of
    from rackstream.operations.power.power_tables import bill_table
    from rackstream.operations.power.price_columns import PriceFormat
    from rackstream.operations.power.price_file import read_prices
    from rackstream.statement.income_statement import parse_zone

    zone = parse_zone(given["zone"]) if given["zone"] else None
    layout = given["layout"] or Layout()
    named = {key: given[f"{key}_column"] for key in ("time", "price") if given[f"{key}_column"]}
    layout = replace(
        layout, columns={**layout.columns, **named}, only=(*layout.only, *(given["only"] or ()))
    )
    prices = read_prices(
        given["prices"], PriceFormat(layout, given["unit"], zone, given["usd_rate"])
    )
    for note in prices.notes:
        click.echo(note, err=True)
    epochs = range(given["from"] or prices.epochs.start, given["until"] or prices.epochs.stop)
    bill = power_bill.read_bill(record, cluster_id, prices, epochs, given["surcharge"] or 0)
    standard_output().print(bill_table(cluster_id, bill, is_hourly=given["hourly"]))
    if left_out := len(epochs) - len(bill.hours):
        click.echo(f"Left out: {left_out:,} h without final figures.")
    if bill.rebate_usd6 < 0:
        click.echo(
            f"The operator is owed {price(-bill.rebate_usd6)}. The cluster never pays more than its"
            " tariff: settle these hours together with cheaper ones, or ask the trustee"
            " (`draw_reserve`)."
        )
        return
    click.echo(f"The operator owes back {price(bill.rebate_usd6)} for these hours.")
    for hours, usd6 in power_bill.payments_for(record, cluster_id, REBATE, bill.epochs):
        click.echo(f"It has paid {price(usd6)} for the hours {period_of(hours)}.")
    if given["pay"] and bill.rebate_usd6:
        operator = signer(account)
        confirm(f"Pay cluster {cluster_id} {price(bill.rebate_usd6)}?", yes)
        usd6 = bill.rebate_usd6
        _report(power_bill.pay_once(record, cluster_id, REBATE, bill.epochs, usd6, operator), usd6)


def _curtail(
    record: Record, cluster_id: int, account: str | None, yes: bool, given: dict[str, Any]
) -> None:
    from rackstream.features.leases.reader.curtailments import Curtailment
    from rackstream.operations.power import curtailing
    from rackstream.operations.power.power_bill import period_of, require_operator
    from rackstream.operations.power.power_tables import kilowatt_hours

    operator = signer(account)
    require_operator(record, cluster_id, operator)
    planned = Curtailment(range(given["from"], given["until"]), given["curtail"])
    found = curtailing.estimate(record, cluster_id, planned)
    if found.kwh:
        click.echo(f"At full load, this saves {kilowatt_hours(found.kwh)} kWh.")
        click.echo(
            f"Lessees get back up to {price(found.refunds_usd6)}, which a grid price of"
            f" {price(found.break_even_up_usd6)} a kWh covers."
            if found.refunds_usd6
            else "No GPU is leased in these hours."
        )
        confirm("Announce it?", yes)
    curtailing.announce(record, cluster_id, planned, operator)
    click.echo(f"Announced: {planned.gpus:,} of the GPUs off {period_of(planned.epochs)}.")


def _pass_on(
    record: Record, cluster_id: int, account: str | None, yes: bool, given: dict[str, Any]
) -> None:
    from rackstream.operations.power.curtailing import announced_at
    from rackstream.operations.power.power_bill import GRID_PAYMENT, pay_once, period_of

    operator, usd6 = signer(account), given["grid_paid"]
    if not usd6:
        raise click.UsageError("--grid-paid must be more than 0")
    epochs = announced_at(record, cluster_id, given["from"]).epochs
    confirm(f"Pay cluster {cluster_id} {price(usd6)} for the hours {period_of(epochs)}?", yes)
    _report(pay_once(record, cluster_id, GRID_PAYMENT, epochs, usd6, operator), usd6)


def _report(is_sent: bool, usd6: int) -> None:
    done = f"{price(usd6)} paid to the cluster as income."
    click.echo(done if is_sent else "Nothing sent: this was already paid.")
