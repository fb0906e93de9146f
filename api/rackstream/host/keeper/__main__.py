"""`rackstream keeper`: a keeper, configured by RACKSTREAM_KEEPER_…

1. Read the settings, open the key, look up the contracts, bind the port.
2. Start the bundled PostgreSQL, unless a database address is configured.
3. Work until SIGTERM or SIGINT.

Exit status: 0 stopped by a signal, 1 failed, 2 invalid settings.

`rackstream keeper check` lists problems that would prevent a start, and exits with 1 if any exist.
"""

import asyncio
import sys
from collections.abc import AsyncIterator
from functools import partial

import httpx

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.base.settings import KeeperSettings
from rackstream.base.store.embedded import database_of
from rackstream.chain import deployments
from rackstream.chain.leases.contract import Leases
from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import Directory
from rackstream.domain.formatting import counted
from rackstream.host.keeper.app import create_app
from rackstream.host.keeper.keeper import Keeper
from rackstream.host.keeper.planned_gas import planned_day
from rackstream.kit.service.command import clock_of, exit_status, load_settings, service_parser
from rackstream.kit.service.preflight import chain, host
from rackstream.kit.service.preflight.findings import (
    Finding,
    bad,
    good,
    noted,
    report,
    run_steps,
    unchecked,
)
from rackstream.kit.service.web import request_log
from rackstream.kit.service.web.server import listen, serve
from rackstream.sell.leases.tasks import describe_lack_of_reporters


def main() -> int:
    parser = service_parser("keeper", KeeperSettings)
    parser.add_argument("command", nargs="?", choices=["check"], help="list problems, and exit")
    is_check = parser.parse_args().command == "check"
    settings = load_settings(parser, KeeperSettings)
    request_log.configure(settings.log_level)
    return exit_status(
        lambda: asyncio.run(report(_examine(settings))) if is_check else _serve(settings)
    )


async def _examine(settings: KeeperSettings) -> AsyncIterator[Finding]:
    account = settings.signer(settings.chain_id).address
    deployment = deployments.load(settings.deployments_dir, settings.chain_id)
    client = chain.connect(settings, deployment)
    async with AsyncLimitedClient() as http:
        is_running, port = await host.port(http, settings, account, "keeper")
        yield port
        if is_running:
            yield await check_budget(http, f"http://{host.address_of(settings)}")
        platform = Platform(client, deployment)
        plan = partial(planned_day, platform.registry, settings.interval_s)
        contract = deployment.contracts["Waterfall"]
        for findings in (
            chain.nodes(client, settings.prefix),
            chain.deployed(client, deployment),
            run_steps({"balance": lambda: host.balance(settings, client, account, plan)}),
            run_steps({"reporters": partial(check_reporters, settings, platform)}),
            host.database(settings, client, account, contract, "keeper", is_running=is_running),
        ):
            async for finding in findings:
                yield finding
    await client.close()


async def check_reporters(settings: KeeperSettings, platform: Platform) -> Finding:
    """Check that the keeper knows enough reporters to settle leases."""
    if platform.find(Leases) is None:
        return good("reporters", "none are needed: the platform has no leases")
    directory = Directory(platform.client, platform.oracle.address, settings.platform_url)
    if not settings.reporters:
        await directory.refresh()
    urls = settings.reporters or directory.reporter_urls
    if lack := await describe_lack_of_reporters(platform, urls):
        return bad("reporters", f"{directory.failure}; {lack}" if directory.failure else lack)
    return good("reporters", f"{counted(len(urls), 'URL')} to ask for the statements of leases")


async def check_budget(http: httpx.AsyncClient, url: str) -> Finding:
    """Ask the running keeper at `url` whether its daily gas budget is used up."""
    try:
        is_used_up = (await http.get(f"{url}/readyz")).json()["isOverBudget"]
    except httpx.HTTPError, ValueError, KeyError:
        return unchecked("budget", "the running keeper does not report it")
    if is_used_up:
        return noted(
            "budget",
            "the gas budget for 24 hours is used up, so the keeper sends nothing: wait, or raise"
            " RACKSTREAM_KEEPER_DAY_GWEI and restart the keeper",
        )
    return good("budget", "the gas budget for 24 hours is not used up")


def _serve(settings: KeeperSettings) -> int:
    signer = settings.signer(settings.chain_id)
    request_log.configure(settings.log_level, keeper=signer.address)
    deployment = deployments.load(settings.deployments_dir, settings.chain_id)
    name = f"keeper_{signer.address[2:].lower()}"
    with (
        listen(settings.host, settings.port) as listening,
        database_of(settings.database_url, settings.data_dir, name) as url,
    ):
        keeper = Keeper(settings, signer, deployment, url, clock_of(settings))
        return serve(create_app(keeper), listening, keeper.run)


if __name__ == "__main__":
    sys.exit(main())
