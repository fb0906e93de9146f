"""Offer, rent and settle GPUs."""

from __future__ import annotations

from collections.abc import Callable, Collection
from inspect import Parameter, signature
from pathlib import Path
from typing import Any, Final

import click

from rackstream.kit.cli.options import InputFile, SixDecimals, UtcTime, Wallet
from rackstream.operations.command_line import account_option, command, open_record, yes_option

_ACTIONS: Final[Collection[str]] = (
    "post",
    "cancel",
    "rent",
    "key",
    "place",
    "transfer",
    "settle",
    "end",
    "show",
)
_ID: Final = click.IntRange(1, 2**32 - 1)
_HOURS: Final = click.IntRange(1, 43_800)


@command
@account_option("the operator posts, cancels and places; anybody rents and settles")
@click.option("--post", is_flag=True, help="Offer --gpus of --cluster for --hours at --price.")
@click.option("--cancel", metavar="OFFER", help="Withdraw what is left of an offer.")
@click.option("--rent", metavar="OFFER", help="Rent --gpus for --hours, and pay in advance.")
@click.option("--key", type=_ID, metavar="LEASE", help="Publish your --ssh-key, or --revoke it.")
@click.option("--place", type=_ID, metavar="LEASE", help="Serve a lease with --uuids at --host.")
@click.option("--transfer", type=_ID, metavar="LEASE", help="Give your lease --to somebody.")
@click.option("--settle", type=_ID, metavar="LEASE", help="Settle now, as keepers do daily.")
@click.option("--end", type=_ID, metavar="LEASE", help="End your lease early.")
@click.option("--show", type=_ID, metavar="LEASE", help="Show a lease with its refunds.")
@click.option("--cluster", type=_ID, help="Id of the cluster.")
@click.option("--gpus", type=click.IntRange(1, 1_000_000), help="Number of GPUs.")
@click.option("--hours", type=_HOURS, help="Number of hours.")
@click.option("--start", type=UtcTime(), help="The first hour, in UTC. Default: the earliest.")
@click.option("--price", type=SixDecimals(), help="Dollars per GPU-hour.")
@click.option("--min-hours", type=_HOURS, help="The shortest lease. Default: 1.")
@click.option(
    "--end-fee",
    type=SixDecimals(),
    help="Percent of the remaining rent that an early end costs. Default: 0.",
)
@click.option("--lessee", type=Wallet(), help="The only account that may rent, or that is listed.")
@click.option("--terms", type=InputFile(), help="The written terms. An offer has their SHA-256.")
@click.option("--expires", type=UtcTime(), help="The offer's expiry, in UTC. Default: in a day.")
@click.option("--again", is_flag=True, help="Post or rent, although you have done so before.")
@click.option("--ssh-key", type=InputFile(), help="A public key, such as ~/.ssh/id_ed25519.pub.")
@click.option("--revoke", is_flag=True, help="Admit no key.")
@click.option("--uuids", help="The GPUs' UUIDs, separated by commas or white space.")
@click.option("--host", help="Where the lessee logs in. Default: as before.")
@click.option("--manifest", type=InputFile(), help="The cluster's GPUs. Default: from --reporter.")
@click.option("--reporter", multiple=True, metavar="URL", help="A reporter; repeat it for each.")
@click.option("--overdue", is_flag=True, help="Count hours older than 14 days as delivered.")
@click.option("--to", type=Wallet(), help="The new holder.")
@yes_option
def cli(account: str | None, yes: bool, deployments: Path | None, **options: Any) -> None:
    """Offer, rent and settle GPUs. Without an action: list offers and leases.

    The rent waits in the contract, and GPU time that was not delivered is refunded.
    """
    from rackstream.operations.leasing.lease_actions import LeaseActions
    from rackstream.operations.leasing.lease_desk import LeaseDesk

    given = {name: it for name, it in options.items() if it is not False and it not in (None, ())}
    name, *others = [one for one in _ACTIONS if one in given] or ["list"]
    if others:
        raise click.UsageError(f"choose one action, not --{name} and --{others[0]}")
    subject = given.pop(name, None)
    action = getattr(LeaseActions, name)
    _check_options("the list" if name == "list" else f"--{name}", action, given)
    actions = LeaseActions(LeaseDesk(open_record(deployments)), account, yes)
    if name in ("list", "post"):
        action(actions, **given)
    else:
        action(actions, subject, **given)


def _check_options(label: str, action: Callable[..., None], given: Collection[str]) -> None:
    """Raise a usage error unless the given options fit the action's keyword parameters."""
    is_required = {
        name: one.default is Parameter.empty
        for name, one in signature(action).parameters.items()
        if one.kind is Parameter.KEYWORD_ONLY
    }
    unknown = [name for name in given if name not in is_required]
    missing = [name for name in is_required if is_required[name] and name not in given]
    for verb, names in (("does not take", unknown), ("needs", missing)):
        if names:
            flags = ", ".join(f"--{name.replace('_', '-')}" for name in names)
            raise click.UsageError(f"{label} {verb} {flags}")
