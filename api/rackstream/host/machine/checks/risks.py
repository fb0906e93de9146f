"""Warns of settings that are risky with real money. These are remarks, and never failures."""

from typing import Final

from rackstream.chain.platform import Platform
from rackstream.domain.errors import RackstreamError
from rackstream.host.machine.config import Config
from rackstream.kit.service.preflight.findings import Finding, noted, unchecked
from rackstream.own.platform.known_issues import single_admin_risk
from rackstream.own.platform.reader import RoleReader

_SHORT_WINDOW: Final = (
    "a short stop of the chain can make false metrics final. The oracle admin can allow more time"
    " for disputes: `rackstream dispute set-window {}`"
)


async def check_risks(_config: Config, platform: Platform) -> list[Finding]:
    if platform.deployment.is_test_money:
        return []
    found = []
    try:
        if await RoleReader(platform).has_single_key_admin(await platform.client.block()):
            found.append(noted("admin", single_admin_risk(platform)))
        advised = await platform.advised_dispute_window_seconds()
        if await platform.oracle.dispute_window_seconds() < advised:
            found.append(noted("disputes", _SHORT_WINDOW.format(advised)))
    except (RackstreamError, OSError) as error:
        found.append(unchecked("admin", f"is not checked: {error}"))
    return found
