"""`rackstream status`: shows a machine's state, with a remedy for each problem."""

import asyncio
import sys
from functools import partial

from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.host.machine.alarms import check_messages
from rackstream.host.machine.checks.chain import check_chain, check_income
from rackstream.host.machine.checks.curtailments import with_curtailments
from rackstream.host.machine.checks.damage import check_files
from rackstream.host.machine.checks.duties import check_duties
from rackstream.host.machine.checks.keys import without_revoked_ticks
from rackstream.host.machine.checks.leases import check_leases
from rackstream.host.machine.checks.machine import check_machine
from rackstream.host.machine.checks.risks import check_risks
from rackstream.host.machine.config import Config
from rackstream.kit.service.preflight.findings import Finding


def platform_of(config: Config) -> Platform:
    """Connect to the platform, and read only from up-to-date nodes. The caller closes the
    client."""
    record = deployments.load(config.records, config.chain_id)
    say = partial(print, file=sys.stderr)
    client = ChainClient.for_deployment(record, *config.connection.urls, say=say, is_following=True)
    return Platform(client, record)


async def examine(config: Config) -> list[Finding]:
    platform = platform_of(config)
    try:
        checks = check_machine, check_chain, check_income, check_duties, check_leases, check_risks
        groups = await asyncio.gather(*(check(config, platform) for check in checks))
        findings = [finding for group in groups for finding in group]
        findings = await without_revoked_ticks(config, platform, findings)
        findings = await with_curtailments(config, platform, findings)
        return [*check_files(config.path), *findings, check_messages(config)]
    finally:
        await platform.client.close()
