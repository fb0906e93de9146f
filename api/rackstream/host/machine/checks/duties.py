"""Finds what waits for a machine's party: its roles' duties, and investors' applications."""

import httpx

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.chain.platform import Platform
from rackstream.domain.errors import RackstreamError, reason_of
from rackstream.domain.formatting import counted
from rackstream.domain.types import Address
from rackstream.host.machine import programs
from rackstream.host.machine.config import Config
from rackstream.invest.duties.reader import DutyReader
from rackstream.invest.notices.notice import Kind
from rackstream.invest.notices.reader import NoticeReader
from rackstream.kit.cli.accounts import find_signer
from rackstream.kit.service.preflight.findings import Finding, good, noted, unchecked
from rackstream.own.income.reader import newest_block


def accounts_of(config: Config) -> list[Address]:
    """Return the accounts in `[notify]`, or else the machine's account and those in `[roles]`."""
    if config.notify and config.notify.accounts:
        return list(config.notify.accounts)
    owner = find_signer(str(config.connection.account)).address
    return list(dict.fromkeys([owner, *config.roles.values()]))


async def check_duties(config: Config, platform: Platform) -> list[Finding]:
    reader = DutyReader(platform, NoticeReader(platform))
    found = []
    try:
        reading = await newest_block(platform)
        for account in accounts_of(config):
            for duty in await reader.read(reading, account):
                if duty.kind is Kind.NOT_CHECKED:
                    found.append(unchecked("duties", str(duty)))
                else:
                    found.append(noted("duties", str(duty)))
        if applications := await pending_applications(config):
            found.append(noted("duties", describe_applications(len(applications))))
    except (RackstreamError, OSError, httpx.HTTPError, ValueError) as error:
        found.append(unchecked("duties", f"are not all checked: {reason_of(error)}"))
    return found or [good("duties", "nothing waits for you")]


async def pending_applications(config: Config) -> list[int]:
    """Return the Unix time of each undecided application. Raises HTTPError, OSError, ValueError."""
    if (url := programs.urls_of(config).get("admissions")) is None:
        return []
    headers = {b"Authorization": b"Bearer " + programs.token_file(config).read_bytes().strip()}
    async with AsyncLimitedClient(timeout=60) as http:
        answer = await http.get(f"{url}/v1/applications?state=pending", headers=headers)
    return [application["createdAt"] for application in answer.raise_for_status().json()]


def describe_applications(count: int) -> str:
    return (
        f"Decide {counted(count, 'application')}. Applicants cannot invest until then:"
        " `rackstream application list`"
    )
