"""Defines `rackstream platform deploy`. In a source checkout, it first compiles edited
contracts."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Final

import click

from rackstream.base.files.presence import exists
from rackstream.base.option_names import option, switch
from rackstream.domain.types import DAY_SECONDS, LOCAL_CHAIN_ID, Address
from rackstream.kit.cli.options import Wallet, option_group
from rackstream.own.platform.commands import platform

if TYPE_CHECKING:
    from rackstream.chain.platform import Platform
    from rackstream.kit.cli.run import Run
    from rackstream.own.platform.rollout import RoleHolders

_NO_AUTHORIZATIONS: Final = (
    "Note: the stablecoin {} does not support EIP-3009 with signatures as bytes, which USDC has"
    " since version 2.2. Customers cannot pay by x402, and must pay the gas of their deposits"
    " themselves. API keys, vouchers and shares work."
)
_NO_OFFERING: Final = (
    "Offering             missing: run this as the Authority's admin to add it. Or run it again"
    " after the admin has sent this transaction, which makes the registrar give 14 days' notice of"
    " a new issuer:\n  to    {}\n  data  0x{}"
)

DISPUTE_WINDOWS: Final = (0, DAY_SECONDS)

_ROLES: Final = ("admin", "registrar", "guardian", "compliance", "oracle-admin", "arbiter")

_OPTIONS: Final = (
    click.option(
        "--stablecoin",
        type=Wallet(),
        help="Stablecoin with 6 decimals. Default on a local chain: a new TestUsd.",
    ),
    click.option(
        "--test-dollar",
        is_flag=True,
        help="On a test network: deploy a stablecoin without value, which the deployer can mint.",
    ),
    click.option(
        "--kyc-provider",
        "kyc_providers",
        type=Wallet(),
        multiple=True,
        help="Account that admits investors. Repeatable. Default on a local chain: the deployer.",
    ),
    click.option(
        "--dispute-window",
        "dispute_window_seconds",
        type=click.IntRange(*DISPUTE_WINDOWS),
        metavar="SECONDS",
        help="How long the hourly metrics can be disputed. Default: six hours, or one hour with a"
        " test dollar. Only for a new deployment; later: `rackstream dispute set-window`.",
    ),
    click.option(
        "--discard-record", is_flag=True, help="Delete the record of a local chain that is gone."
    ),
    click.option(
        "--unreleased",
        is_flag=True,
        help="On a chain that is not local: deploy the newest contracts, even if their release is"
        " not finished.",
    ),
    *(
        click.option(
            f"--{role}",
            type=Wallet(),
            help=f"Account with the {role} role. Default on a local chain: the deployer.",
        )
        for role in _ROLES
    ),
)


def deploy_options[Function: Callable[..., Any]](function: Function) -> Function:
    """Add the options that `platform deploy` and `ape run deploy` share."""
    return option_group(*_OPTIONS)(function)


@platform.idempotent(
    "deploy", signer="the deployer, which needs no role", deploys=True, check="none"
)
@deploy_options
async def deploy(
    run: Run,
    /,
    stablecoin: Address | None,
    test_dollar: bool,
    dispute_window_seconds: int | None,
    discard_record: bool,
    unreleased: bool,
    kyc_providers: Sequence[Address],
    **named: Address | None,
) -> None:
    """Deploy the contracts, or continue and verify a recorded deployment.

    A new deployment uses the newest finished contract release. On a local chain, it also uses
    unreleased contracts. A contract that is already in the deployment record is never deployed
    again, but verified against the chain and its release. If a role is already filled, you can omit
    its option.
    """
    from rackstream.chain.platform import Platform
    from rackstream.chain.record import verification
    from rackstream.kit.deployment.artifacts import current
    from rackstream.own.platform import rollout

    if test_dollar and stablecoin is not None:
        raise click.UsageError(
            f"{option('stablecoin')} and {option('test_dollar')} cannot be used together"
        )
    opened = run.platform
    sender = run.address
    platform = run.platform = Platform(
        opened.client,
        opened.deployment,
        opened.own_directory(),
        current,
        allows_unreleased=unreleased,
    )
    await _open_record(run, discard_record)
    holders = await _holders(run, kyc_providers, **named)
    await rollout.choose_stablecoin(platform, stablecoin, test_dollar)
    if platform.deployment.stablecoin and not await platform.stablecoin.takes_authorizations():
        run.say(_NO_AUTHORIZATIONS.format(platform.stablecoin.address))
    before = _addresses(platform)
    run.report(missing=rollout.missing_contracts(platform), roles=vars(holders), contracts=before)

    await run.send(lambda: rollout.deploy(platform, sender, holders, dispute_window_seconds))

    await verification.verify(platform, platform.record_path(), sources=False)
    run.report(contracts=_addresses(platform))
    for key, address in _addresses(platform).items():
        run.say(f"{key:20} {address}  {'as recorded' if key in before else 'deployed'}")
    if notice := await rollout.notice_for_offering(platform, holders.registrar):
        run.say(_NO_OFFERING.format(notice.to, notice.data.hex()))
    run.say(f"record: {platform.record_path()}")
    if note := platform.deployment.money_note:
        run.say(f"{note} The deployer mints them with `rackstream dev mint`.")


async def _open_record(run: Run, discard: bool) -> None:
    """Recover the contracts of an interrupted run, then verify the deployment record.

    `discard` starts a new record. It is allowed only if the old record is from another local chain.
    """
    from rackstream.chain import deployments
    from rackstream.chain.record import recording, verification
    from rackstream.domain.errors import DeploymentError

    platform = run.platform
    path = run.platform.record_path()
    if discard and exists(path):
        if not await verification.is_of_another_local_chain(platform):
            raise DeploymentError(
                f"{path} was not deleted: a deployment record can be discarded only on a local"
                f" chain where its contracts no longer exist"
            )
        run.warn(f"This replaces {path}, the record of an earlier local chain.")
        platform.deployment = deployments.new(platform.chain_id)
    for key in await recording.recover(platform):
        run.say(f"{key}: created by an interrupted run, now recorded")
    try:
        await verification.verify(platform, path)
    except verification.OtherLocalChain:
        remedy = f"repeat the command with `{switch('discard_record')}`"
        count = len(platform.deployment.released)
        raise verification.OtherLocalChain(path, count, remedy) from None


async def _holders(
    run: Run, kyc_providers: Sequence[Address], **named: Address | None
) -> RoleHolders:
    """Choose each role's holder: the account in `named`, or else the role's newest holder. If there
    is neither, use the deployer on a local chain, and raise UsageError elsewhere."""
    from rackstream.chain.roles import KYC_PROVIDER_ROLE
    from rackstream.own.platform.reader import holders_by_role
    from rackstream.own.platform.rollout import ROLES, RoleHolders, has_roles

    platform = run.platform
    # Until the first roles are granted, the deployer is only a temporary admin.
    held = await holders_by_role(platform) if await has_roles(platform) else {}
    chosen = {name: named[name] or next(iter(held.get(ROLES[name], ())), None) for name in ROLES}
    providers = kyc_providers or held.get(KYC_PROVIDER_ROLE, ())
    names = [role.replace("-", "_") for role in _ROLES]
    missing = [option(name) for name in names if not chosen[name]]
    missing += [] if providers else [option("kyc_provider")]
    if missing and platform.chain_id != LOCAL_CHAIN_ID:
        raise click.UsageError(
            f"chain {platform.chain_id} is not local, so you must say who holds each role: add"
            f" {', '.join(missing)}"
        )
    return RoleHolders(
        **{name: holder or run.address for name, holder in chosen.items()},
        kyc_providers=providers or (run.address,),
    )


def _addresses(platform: Platform) -> dict[str, Address]:
    entries = {**platform.deployment.singletons, **platform.deployment.released}
    return {key: record.address for key, record in entries.items()}
