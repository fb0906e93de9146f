"""A platform's status: verified contracts, role holders, reporters and clusters.

All tables fit a terminal of 80 columns.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from rich.text import Text

from rackstream.chain import roles
from rackstream.chain.contracts import ClusterShare
from rackstream.chain.plan import NEXT_BLOCK
from rackstream.chain.platform import Platform
from rackstream.chain.record import verification
from rackstream.chain.record.verification import Mismatch, OtherLocalChain
from rackstream.chain.views import ClusterStatus
from rackstream.domain.formatting import dollars, percent, shares
from rackstream.domain.types import BPS, Address
from rackstream.kit.cli.parts import Part
from rackstream.kit.cli.tables import Table, facts_of, numbers, table_of, text_cell
from rackstream.oracle.reporters.messages import next_step
from rackstream.oracle.reporters.reader import ever_registered, read_set
from rackstream.own.clusters.reader.figures import paid_to_holders
from rackstream.own.income.reader import newest_block
from rackstream.own.income.utilisation import UTILISATION_COLUMN, recent_utilisation
from rackstream.own.platform.reader import holders_by_role


@dataclass(frozen=True, slots=True)
class ContractRow:
    name: str
    address: Address
    release: str


@dataclass(frozen=True, slots=True)
class Oracle:
    reporters: tuple[Address, ...]
    quorum: int
    dispute_window_seconds: int
    next_step: str | None


@dataclass(frozen=True, slots=True)
class ClusterRow:
    """A cluster in the status report. `symbol` is None before its share is registered."""

    cluster_id: int
    status: ClusterStatus
    symbol: str | None
    issued: int
    authorised: int
    available_gpu_seconds: int
    contracted_gpu_seconds: int
    recent_utilisation_bps: int | None
    reading_age_seconds: int
    is_stale: bool
    received_usd6: int
    escrowed_usd6: int
    holders_usd6: int
    holders_usd6_per_day: int


@dataclass(frozen=True, slots=True)
class Status:
    """A platform's status. If a contract has unexpected code, only the contracts are listed."""

    chain_id: int
    record: str
    contracts: list[ContractRow]
    findings: list[Mismatch]
    money_note: str | None
    is_interrupted: bool
    roles: dict[str, list[Address]] = field(default_factory=dict)
    oracle: Oracle | None = None
    clusters: list[ClusterRow] = field(default_factory=list)


async def read_status(platform: Platform, record: str) -> Status:
    """Read a platform's status. Raises OtherLocalChain if none of its contracts exist."""
    deployment = platform.deployment
    released = platform.deployment.released
    if await verification.is_of_another_local_chain(platform):
        raise OtherLocalChain(record, len(released))
    contracts = [
        ContractRow(
            key, entry.address, platform.releases.of(key).name if key in released else "preview"
        )
        for key, entry in {**deployment.singletons, **released}.items()
    ]
    findings = await verification.findings(platform)
    is_interrupted = deployment.pending is not None
    status = Status(
        chain_id=platform.chain_id,
        record=record,
        contracts=contracts,
        findings=findings,
        money_note=deployment.money_note,
        is_interrupted=is_interrupted,
    )
    if any(finding.what == "code" for finding in findings):
        return status
    holders = await holders_by_role(platform)
    count = await platform.registry.cluster_count()
    return replace(
        status,
        roles={roles.name_of(role) or f"role {role}": holders[role] for role in holders},
        oracle=await _read_oracle(platform),
        clusters=[await _read_cluster(platform, number) for number in range(1, count + 1)],
    )


async def _read_oracle(platform: Platform) -> Oracle:
    reporters = await read_set(platform)
    keys = await platform.oracle.reporters()
    registered = [] if reporters.members else await ever_registered(platform)
    quorum = await platform.oracle.quorum() if keys else 0
    step = next_step(reporters, registered, await platform.advised_dispute_window_seconds())
    return Oracle(keys, quorum, reporters.dispute_window_seconds, step)


async def _streaming_per_day(platform: Platform, cluster_id: int) -> int:
    reading = await newest_block(platform)
    share = (await reading.cluster(cluster_id)).share
    return paid_to_holders(share, reading.block.time).a_day if share else 0


async def _read_cluster(platform: Platform, cluster_id: int) -> ClusterRow:
    oracle = platform.oracle
    cluster = await platform.registry.cluster(cluster_id)
    reading = await oracle.reading(cluster_id)
    income = await platform.waterfall.state(cluster_id, block=NEXT_BLOCK)
    symbol = None
    issued = 0
    per_day_usd6 = 0
    if cluster.share is not None:
        share = ClusterShare(platform.client, cluster.share)
        symbol = await share.symbol()
        issued = await share.total_supply()
        per_day_usd6 = await _streaming_per_day(platform, cluster_id)
    return ClusterRow(
        cluster_id=cluster_id,
        status=cluster.status,
        symbol=symbol,
        issued=issued,
        authorised=cluster.authorised_shares,
        available_gpu_seconds=reading.available_gpu_seconds,
        contracted_gpu_seconds=reading.contracted_gpu_seconds,
        recent_utilisation_bps=(await recent_utilisation(platform, cluster_id)).bps,
        reading_age_seconds=await oracle.age_seconds(cluster_id, block=NEXT_BLOCK),
        is_stale=await oracle.is_stale(cluster_id, block=NEXT_BLOCK),
        received_usd6=income.received,
        escrowed_usd6=income.escrowed,
        holders_usd6=income.holders_assigned,
        holders_usd6_per_day=per_day_usd6,
    )


def render(status: Status) -> Iterator[Part]:
    title = text_cell(f"Chain {status.chain_id}: {status.record}")
    contracts = table_of(title, "contract", "address", "release")
    differing = {finding.key for finding in status.findings}
    for row in status.contracts:
        mark = "\n[red]differs[/red]" if row.name in differing else ""
        contracts.add_row(row.name, row.address, text_cell(row.release) + mark)
    yield contracts
    if status.money_note is not None:
        yield Text(status.money_note, "yellow")
    yield from (Text(str(finding), "red") for finding in status.findings)
    if not status.findings:
        yield "All contracts have the recorded code and sources."
    if status.is_interrupted:
        yield "A deployment was interrupted. `rackstream platform deploy` continues it."
    if status.oracle is None:
        return
    holders = table_of("Roles", "role", "held by")
    for role, accounts in status.roles.items():
        holders.add_row(role, "\n".join(accounts))
    yield holders
    oracle = facts_of("Oracle")
    oracle.add_row("reporters", "\n".join(status.oracle.reporters) or "none")
    oracle.add_row("quorum", str(status.oracle.quorum or "–"))
    oracle.add_row("dispute window", f"{status.oracle.dispute_window_seconds:,} s")
    yield oracle
    if status.oracle.next_step is not None:
        yield status.oracle.next_step
    yield from _cluster_tables(status.clusters)


def _cluster_tables(rows: list[ClusterRow]) -> tuple[Table, Table]:
    clusters = table_of("Clusters", "id", "status", "share")
    numbers(clusters, "issued", "uptime", UTILISATION_COLUMN, "last reading")
    income = table_of("Income of the clusters", "id")
    numbers(income, "received", "escrowed", "holders", "holders per day")
    for row in rows:
        clusters.add_row(
            str(row.cluster_id),
            row.status.name.capitalize(),
            text_cell(row.symbol or "none"),
            f"{shares(row.issued)}\n[dim]of {shares(row.authorised)}[/dim]",
            percent(row.available_gpu_seconds, row.contracted_gpu_seconds),
            "–" if row.recent_utilisation_bps is None else percent(row.recent_utilisation_bps, BPS),
            f"{row.reading_age_seconds:,} s" + ("\n[red]stale[/red]" if row.is_stale else ""),
        )
        amounts = row.received_usd6, row.escrowed_usd6, row.holders_usd6, row.holders_usd6_per_day
        income.add_row(str(row.cluster_id), *map(dollars, amounts))
    return clusters, income
