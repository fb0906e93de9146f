"""Keeps the old form of the `rackstream power` command working."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

import click

from rackstream.cli.legacy.spelling import chosen_action, old, yes_option
from rackstream.features.power import commands
from rackstream.kit.cli.options import InputFile, SixDecimals, cluster_option
from rackstream.tables.layout import Layout

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

_BILL: Final = ("zone", "unit", "usd_rate", "surcharge", "hourly")
_COLUMNS: Final = ("time_column", "price_column", "only", "layout")
_ACTIONS: Final = {
    "prices": ((), (*_BILL, *_COLUMNS, "from", "until", "pay")),
    "curtail": (("from", "until"), ()),
    "grid_paid": (("from",), ()),
}


@old("power", signer=commands.OPERATOR)
@cluster_option
@click.option("--prices", type=InputFile(), help="The supplier's prices: CSV or .xlsx.")
@commands.start_option("--from")
@commands.end_option("--until")
@commands.bill_options
@click.option("--time-column", help="The column with the time of each interval.")
@click.option("--price-column", help="The column with the prices; a part of its name is enough.")
@click.option("--only", nargs=2, multiple=True, metavar="COLUMN VALUE", help="Read only such rows.")
@click.option("--pay", is_flag=True, help="Pay the cluster what is owed back.")
@click.option(
    "--curtail",
    type=click.IntRange(0),
    metavar="GPUS",
    help="Announce that so many GPUs will be off; 0 withdraws the announcement.",
)
@click.option("--grid-paid", type=SixDecimals(), help="Pass on these dollars for a curtailment.")
@yes_option
async def power(
    run: Run,
    cluster_id: int,
    layout: Layout,
    only: tuple[tuple[str, str], ...],
    from_epoch: int | None,
    until_epoch: int | None,
    **given: Any,
) -> None:
    """Settle electricity or announce a curtailment. With only --cluster, list the curtailments."""
    given |= {"from": from_epoch, "until": until_epoch, "only": only or None}
    given["layout"] = layout.text or None
    if all(value is None or value is False for value in given.values()):
        await commands.curtailments.call(run, cluster_id=cluster_id)
        return
    action = chosen_action(_ACTIONS, given)
    common = {"cluster_id": cluster_id, "from_epoch": from_epoch}
    if action == "prices":
        named = {key: name for key in ("time", "price") if (name := given[f"{key}_column"])}
        await (commands.pay if given["pay"] else commands.bill).call(
            run,
            layout=replace(layout, columns={**layout.columns, **named}, only=(*layout.only, *only)),
            until_epoch=until_epoch,
            **{name: given[name] for name in ("prices", *_BILL)},
            **common,
        )
    elif action == "curtail":
        # Withdrawing a curtailment needs no confirmation.
        run.asks = run.asks and given["curtail"] > 0
        await commands.curtail.call(run, gpus=given["curtail"], until_epoch=until_epoch, **common)
    else:
        await commands.pass_on.call(run, usd6=given["grid_paid"], **common)
