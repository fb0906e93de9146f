"""Defines the legacy commands that `rackstream lease` replaces."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

import click

from rackstream.cli.legacy.spelling import chosen_action, old, same, yes_option
from rackstream.features.leases import commands
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.options import ID, InputFile, SixDecimals, UtcTime, Wallet

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

_ACTIONS: Final = {
    "post": (
        ("cluster", "gpus", "price", "hours"),
        ("start", "min_hours", "end_fee", "lessee", "terms", "expires", "again"),
    ),
    "cancel": ((), ()),
    "rent": (("gpus", "hours"), ("start", "terms", "ssh_key", "again")),
    "key": ((), ("ssh_key", "revoke")),
    "place": (("uuids",), ("host", "manifest", "reporter")),
    "transfer": (("to",), ()),
    "settle": ((), ("reporter", "overdue")),
    "end": ((), ()),
    "show": ((), ()),
}
_OF_A_LEASE: Final[Mapping[str, Verb[...]]] = {
    "key": commands.set_key,
    "place": commands.assign,
    "transfer": commands.transfer,
    "settle": commands.settle,
    "end": commands.end,
    "show": commands.view,
}

index = same("index", commands.price_index)


@old("lease", signer="the operator posts, cancels and places; anybody rents and settles")
@click.option("--post", is_flag=True, help="Offer --gpus of --cluster for --hours at --price.")
@click.option("--cancel", metavar="OFFER", help="Withdraw what is left of an offer.")
@click.option("--rent", metavar="OFFER", help="Rent --gpus for --hours, and pay in advance.")
@click.option("--key", type=ID, metavar="LEASE", help="Publish your --ssh-key, or --revoke it.")
@click.option("--place", type=ID, metavar="LEASE", help="Serve a lease with --uuids at --host.")
@click.option("--transfer", type=ID, metavar="LEASE", help="Give your lease --to somebody.")
@click.option("--settle", type=ID, metavar="LEASE", help="Settle now, as keepers do daily.")
@click.option("--end", type=ID, metavar="LEASE", help="End your lease early.")
@click.option("--show", type=ID, metavar="LEASE", help="Show a lease with its refunds.")
@click.option("--cluster", type=ID, help="Id of the cluster.")
@click.option("--gpus", type=commands.GPUS, help="Number of GPUs.")
@click.option("--hours", type=commands.HOURS, help="Number of hours.")
@click.option("--start", type=UtcTime(), help="The first hour, in UTC. Default: the earliest.")
@click.option("--price", type=SixDecimals(), help="Dollars per GPU-hour.")
@click.option("--min-hours", type=commands.HOURS, help="The shortest lease. Default: 1.")
@click.option(
    "--end-fee",
    type=SixDecimals(),
    help="Early exit fee, as a percentage of the remaining rent. Default: 0.",
)
@click.option("--lessee", type=Wallet(), help="The only account that may rent, or that is listed.")
@click.option("--terms", type=InputFile(), help="The written terms. An offer has their SHA-256.")
@click.option("--expires", type=UtcTime(), help="The offer's expiry, in UTC. Default: in a day.")
@click.option("--again", is_flag=True, help="Post or rent, although you have done so before.")
@click.option("--ssh-key", type=InputFile(), help="A public key, such as ~/.ssh/id_ed25519.pub.")
@click.option("--revoke", is_flag=True, help="Revoke the current key.")
@click.option("--uuids", help="The GPUs' UUIDs, separated by commas or white space.")
@click.option("--host", help="Where the lessee logs in. Default: as before.")
@click.option("--manifest", type=InputFile(), help="The cluster's GPUs. Default: from --reporter.")
@click.option("--reporter", multiple=True, metavar="URL", help="A reporter; repeat it for each.")
@click.option("--overdue", is_flag=True, help="Count hours older than 14 days as delivered.")
@click.option("--to", type=Wallet(), help="The new holder.")
@yes_option
async def lease(run: Run, **options: Any) -> None:
    """Offer, rent and settle GPUs. Without an action: list offers and leases.

    The contract holds the rent in escrow, and refunds any GPU time that was not delivered.
    """
    options["reporter"] = options["reporter"] or None
    given = {
        key: value for key, value in options.items() if value is not None and value is not False
    }
    if given.keys() <= {"cluster", "lessee"}:
        await commands.list_leases.call(run, **given)
        return
    action = chosen_action(_ACTIONS, options)
    subject = given.pop(action)
    if action in ("cancel", "key") or (action == "settle" and "overdue" not in given):
        run.asks = False
    if action == "place":
        given["always_asks"] = False
    if action == "post":
        await commands.offer.call(run, cluster_id=given.pop("cluster"), **given)
    elif action in _OF_A_LEASE:
        await _OF_A_LEASE[action].call(run, lease_id=subject, **given)
    else:
        verb = commands.rent if action == "rent" else commands.cancel
        await verb.call(run, offer_id=subject, **given)
