"""Compares the dollars that a contract holds with what it owes.

Anybody can send dollars to a contract, so a surplus passes. A contract that all clusters share has
one balance. It is compared with the debts of all clusters, even if the audit is of only some.
"""

from rackstream.chain.platform import Platform
from rackstream.domain.formatting import exact_dollars
from rackstream.domain.types import Address, ClusterId
from rackstream.oracle.audit.checks.finding import AuditFinding, Line, Place, Section


async def check_cash(
    platform: Platform,
    section: Section,
    subject: str,
    *,
    holder: Address,
    owed_usd6: int,
    block: int,
) -> AuditFinding:
    held_usd6 = await platform.stablecoin.read("balanceOf", holder, block=block)
    line = Line.at_least("held", owed_usd6, held_usd6)
    shortfall = (
        f"{holder} owes {exact_dollars(owed_usd6)}, but holds only {exact_dollars(held_usd6)}."
    )
    return AuditFinding(
        section, subject, Place(block), [line], remedy="" if line.agrees else shortfall
    )


async def all_clusters(platform: Platform, block: int) -> list[ClusterId]:
    count = await platform.registry.cluster_count(block=block)
    return [ClusterId(number) for number in range(1, count + 1)]
