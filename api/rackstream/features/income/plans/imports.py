"""Plans the payments for the lines of an income statement.

The contract would accept the same line twice, so two rules here prevent double payments. Only one
account may import a cluster's statements, and each payment's transaction nonce is fixed in advance.
"""

from __future__ import annotations

from dataclasses import replace

from rackstream.chain import roles
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.views import IncomeKind
from rackstream.domain.revenue.outside_income import pack_line
from rackstream.errors import Conflict
from rackstream.features.income.statements.lines import Line, describe_days
from rackstream.features.platform.reader import members_of
from rackstream.formatting import counted, price
from rackstream.types import Address


async def require_importer(platform: Platform, sender: Address, cluster_id: int) -> None:
    """Raise Conflict unless `sender` is the account that may import the cluster's income. That is
    the operator who was appointed first, or the issuer if the cluster has no operator."""
    operators = await members_of(platform, roles.over(roles.OPERATOR, cluster_id))
    importer = operators[-1] if operators else await platform.registry.read("issuerOf", cluster_id)
    if sender != importer:
        raise Conflict(
            f"{importer} imports the income of cluster {cluster_id}. Two accounts that import a"
            " line at the same moment both pay it. If no other account imports these lines, add"
            " --other-account",
            value=sender,
        )


async def plan_import(
    platform: Platform,
    sender: Address,
    cluster_id: int,
    due: dict[Line, int],
    nonce: int | None = None,
) -> Plan:
    """Plan one payment for each line. Raises InsufficientFunds.

    The caller must read the sender's next `nonce` first, and the past payments afterwards. If
    another import runs at the same time, the nonces then collide and no line is paid twice.
    """
    if not due:
        return Plan(note="nothing sent: the statement has no new line")
    waterfall, total = platform.waterfall, sum(due.values())
    terms = [
        f"{counted(len(due), 'line')} for {price(total)} go to cluster {cluster_id} from your"
        " account, and cannot be taken back.",
        "Each line’s amount and days become public, and a hash of its reference.",
    ]
    first_day = (await platform.cluster(cluster_id)).first_epoch // 24
    if early := sum(line.days.stop <= first_day for line in due):
        terms.append(f"Warning: {early:,} of them are for days before the cluster went live.")
    payments = (
        waterfall.step(
            "receiveIncome",
            cluster_id,
            usd6,
            int(IncomeKind.OTHER),
            pack_line(line.reference, line.days),
            text=f"Pay {price(usd6)} for {line.reference} ({describe_days(line.days)}).",
        )
        for line, usd6 in due.items()
    )
    # An interrupted import can leave payments waiting behind a lost transaction. The first step
    # would release them, so it must not be a payment itself.
    approval = await platform.approval(sender, waterfall, total)
    steps = [approval or await _same_approval(platform, sender), *payments]
    if nonce is not None:
        steps = [replace(step, nonce=number) for number, step in enumerate(steps, nonce)]
    return Plan(steps, terms)


async def _same_approval(platform: Platform, sender: Address) -> Step:
    """Plan an approval that leaves the waterfall's allowance as it is."""
    coin, waterfall = platform.stablecoin, platform.waterfall.address
    allowance = await coin.read("allowance", sender, waterfall)
    return coin.step("approve", waterfall, allowance, text="Confirm the Waterfall's allowance.")
