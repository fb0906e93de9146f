"""Plans the payment of a statement's lines. The chain alone says which of them are paid.

The contract accepts a reference twice. Two imports at the same moment pay a line once all the same:
one account imports for a cluster, and each of its payments is bound to a nonce.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from rackstream.chain import roles
from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.chain.views import IncomeKind
from rackstream.domain.revenue.outside_income import line_id, pack_line, unpack_line
from rackstream.errors import Conflict
from rackstream.features.income.statement_file import Line, describe_days
from rackstream.features.platform.reader import members_of
from rackstream.formatting import counted, price
from rackstream.types import Address


@dataclass
class Comparison:
    """A statement against the chain: what is due for each line, the number of lines that are paid,
    and a sentence for each line that has changed since."""

    due: dict[Line, int] = field(default_factory=dict)
    paid: int = 0
    changed: list[str] = field(default_factory=list)


async def compare(
    platform: Platform, cluster_id: int, lines: Sequence[Line], *, top_up: bool = False
) -> Comparison:
    """Find the payments of all accounts. With `top_up`, a line that has grown is due the rest."""
    await platform.cluster(cluster_id)
    amounts: Counter[bytes] = Counter()
    days: dict[bytes, range] = {}
    async for event in platform.waterfall.newest_first(
        ["IncomeReceived"], from_block=platform.block_of("Waterfall"), first_indexed=cluster_id
    ):
        if unpacked := unpack_line(event.fields["ref"]):
            key, days[unpacked[0]] = unpacked
        else:
            # `income pay --ref` writes the text itself.
            key = line_id(event.fields["ref"].rstrip(b"\0").decode(errors="replace"))
        amounts[key] += event.fields["amountUsd6"]
    result = Comparison()
    for line in lines:
        references = (line.reference, *line.parts, *([line.whole] if line.whole else []))
        paid = sum(amounts[line_id(reference)] for reference in references)
        paid_days = days.get(line_id(line.reference), line.days)
        is_included = line.whole is not None and amounts[line_id(line.whole)] >= line.usd6
        if is_included or (paid, paid_days) == (line.usd6, line.days):
            result.paid += 1
        elif not paid or (top_up and paid < line.usd6):
            result.due[line] = line.usd6 - paid
        else:
            result.changed.append(
                f"{line.reference} has changed: {price(paid)} was paid for"
                f" {describe_days(paid_days)}, and the file says {price(line.usd6)} for"
                f" {describe_days(line.days)}."
                + (" --top-up pays the difference." if paid < line.usd6 else "")
            )
    return result


async def require_importer(platform: Platform, sender: Address, cluster_id: int) -> None:
    """Raise Conflict unless `sender` is the operator that was appointed first, or the issuer of a
    cluster without operators."""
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
    """One payment for each line. `nonce` is the sender's next one, read before `compare`.

    Raises InsufficientFunds.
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
    steps = Plan.of(await platform.approval(sender, waterfall, total), *payments).steps
    if nonce is not None:
        steps = [replace(step, nonce=number) for number, step in enumerate(steps, nonce)]
    return Plan(steps, terms)
