"""Defines `rackstream platform`, which manages the contracts, and `rackstream dev`, which has tools
for test networks and contract development."""

from typing import TYPE_CHECKING

import click

from rackstream.domain.formatting import price, utc
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import CLUSTER_ID, SixDecimals, Wallet

if TYPE_CHECKING:
    from rackstream.domain.signing.announcements import Service
    from rackstream.domain.types import Address
    from rackstream.kit.cli.run import Run

platform = Noun("platform", "Deploy, verify and pause the contracts.")
dev = Noun("dev", "Tools for test networks and for work on the contracts.")


@platform.reads("services")
async def services(run: Run) -> None:
    """List the signed URLs of the platform's reporters, gateways and KYC application pages."""
    from rackstream.own.platform.joining import directory_of

    directory = directory_of(run.platform, run.connection)
    kinds: tuple[Service, ...] = "reporter", "gateway", "admissions"
    found = [one for kind in kinds for one in await directory.current(kind)]
    lines = [
        f"{one.service:12}{one.url}  "
        + (f"cluster {one.cluster_id}" if one.cluster_id else one.signer)
        for one in found
    ]
    nothing = "No URL is known. `rackstream profile add --platform` names a platform's address."
    run.show([one.to_json() for one in found], "\n".join(lines) or nothing)


@platform.idempotent("announce", signer="the cluster's operator, or a KYC provider")
@click.argument("url")
@click.option(
    "--cluster",
    "cluster_id",
    type=CLUSTER_ID,
    help="URL is this cluster's gateway. Default: URL is your application page.",
)
async def announce(run: Run, url: str, cluster_id: int | None) -> None:
    """Sign the URL of a gateway or a KYC application page, and add it to the platform file.

    `rackstream apply` does this automatically.
    """
    from rackstream.own.platform import joining

    directory = joining.directory_of(run.platform, run.connection)
    if directory.url is None:
        raise click.UsageError(
            "this command needs the platform's URL: set it with `rackstream profile add --platform`"
        )
    service: Service = "gateway" if cluster_id else "admissions"
    await directory.publish(await joining.announce(run, directory, service, url, cluster_id or 0))
    run.say(f"{url} is published.")


@platform.idempotent("add-prepayments", signer="any account; it gets no power", deploys=True)
async def add_prepayments(run: Run) -> None:
    """Add the contract for prepaid revenue to a platform from before contract release 0.8.0.

    Run this where the deployment record is kept. Older packages cannot read the record afterwards.
    """
    from rackstream.chain.deployments import PREPAYMENTS
    from rackstream.chain.record import recording
    from rackstream.own.platform import rollout

    path = run.platform.record_path()
    await recording.recover(run.platform)
    if await run.send(await rollout.add_prepayments(run.platform, run.address)):
        run.say(f"Prepayments is added to {path}. Restart all services with this record.")
    run.report(address=run.platform.deployment.address_of(PREPAYMENTS))


@platform.idempotent("pause", signer="the guardian")
@click.option(
    "--hours", type=click.IntRange(1, 168), required=True, help="How long to pause: at most 168."
)
async def pause(run: Run, hours: int) -> None:
    """Pause incoming money for up to seven days. Claims and withdrawals remain possible."""
    from rackstream.own.platform import plans

    await run.send(await plans.pause(run.platform, run.address, hours * 3_600))
    await say_pauses(run)


@platform.idempotent("resume", signer="the guardian")
async def resume(run: Run) -> None:
    """End a pause early."""
    from rackstream.own.platform import plans

    await run.send(await plans.resume(run.platform, run.address))
    await say_pauses(run)


async def say_pauses(run: Run) -> None:
    from rackstream.own.platform.reader import read_pauses

    entrances = await read_pauses(run.platform)
    for entrance in entrances:
        until = entrance.paused_until
        run.say(
            f"{entrance.name}: {f'paused until {utc(until)}' if until else 'open'}",
            pauses=entrances,
        )


@dev.idempotent("mint", signer="the deployer, who owns the test token")
@click.option("--to", "wallet", type=Wallet(), required=True, help="Wallet that receives them.")
@click.option("--dollars", "usd6", type=SixDecimals(), required=True, help="The amount.")
async def mint(run: Run, wallet: Address, usd6: int) -> None:
    """Give a wallet test dollars. This works only on a platform that runs on test money."""
    from rackstream.own.platform import plans

    await run.send(await plans.mint(run.platform, run.address, wallet, usd6))
    run.say(f"{price(usd6)} minted to {wallet}", amountUsd6=usd6)


@dev.idempotent("minter", signer="the deployer, who owns the test token")
@click.argument("wallet", type=Wallet())
@click.option(
    "--dollars",
    "usd6",
    type=SixDecimals(),
    default="1000000000",
    show_default=True,
    help="The most that it can mint from now on.",
)
async def minter(run: Run, wallet: Address, usd6: int) -> None:
    """Allow an account to mint test dollars. The faucet of `rackstream admissions` needs this."""
    from rackstream.own.platform import plans

    await run.send(await plans.make_minter(run.platform, run.address, wallet, usd6))
    run.say(f"{wallet} can mint test dollars", amountUsd6=usd6)
