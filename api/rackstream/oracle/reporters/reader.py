"""Reads reporters' operators, the reporter set, and disputes. Times are Unix seconds."""

from dataclasses import dataclass
from enum import IntEnum

from rackstream.chain.contracts import ZERO_ADDRESS, Contract, DecodedEvent
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import Address, ClusterId, Digest, Epoch


@dataclass(frozen=True, slots=True)
class Operator:
    """The account that runs a reporter. `key` is the reporter's signing address, or None if it is
    not registered. From the time `exit_at`, the operator may withdraw its bond."""

    address: Address
    key: Address | None
    bond_usd6: int
    is_member: bool
    next_key: Address | None
    next_key_at: int | None
    exit_at: int | None


@dataclass(frozen=True, slots=True)
class ReporterSet:
    """The active reporters, and the scheduled set that can take over at `scheduled_at` or later."""

    set_id: int
    quorum: int
    members: list[Operator]
    scheduled: list[Operator]
    scheduled_at: int | None
    dispute_window_seconds: int


class DisputeState(IntEnum):
    """The stage of a dispute. Mirrors the enum IDisputes.DisputeState."""

    NONE = 0
    OPEN = 1
    REFUTED = 2
    SETTLED = 3


@dataclass(frozen=True, slots=True)
class Dispute:
    """A dispute of the `posted` metrics. `bond_usd6` is the challenger's bond, while it is held."""

    state: DisputeState
    challenger: Address
    bond_usd6: int
    deadline_at: int
    is_overdue: bool
    is_blamed: bool
    root: Digest
    posted: ClusterFigures


@dataclass(frozen=True, slots=True)
class Statement:
    challenger: Address
    text: str


@dataclass(frozen=True, slots=True)
class Settlement:
    """A dispute's outcome. `counted` has the final metrics. They include no energy if the report
    was posted too late."""

    counted: ClusterFigures
    is_by_arbiter: bool


@dataclass(frozen=True, slots=True)
class Penalty:
    signer: Address
    amount_usd6: int


@dataclass(frozen=True, slots=True)
class Case:
    """The state of one epoch's metrics, with the history of their dispute if there is one."""

    cluster_id: int
    epoch: int
    pending: ClusterFigures | None = None
    final_at: int | None = None
    dispute: Dispute | None = None
    statement: Statement | None = None
    settlement: Settlement | None = None
    penalties: tuple[Penalty, ...] = ()
    owed_usd6: int = 0
    """The rewards and returned bonds that wait for the challenger, from all its disputes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenDispute:
    cluster_id: ClusterId
    epoch: Epoch
    challenger: Address
    is_refuted: bool
    deadline_at: int


class OpenDisputeReader:
    """Finds the disputes that are not settled from events, because no view lists them."""

    def __init__(self, platform: Platform) -> None:
        self._events: FollowedEvents | None = None
        if record := platform.deployment.find("Disputes"):
            names = ["Challenged", "Refuted", "DisputeSettled"]
            self._events = FollowedEvents(platform.contract("Disputes"), names, record.block)

    async def at(self, block: int) -> list[OpenDispute]:
        """List the open disputes, oldest first."""
        events = await self._events.until(block) if self._events else []
        newest = {(event.fields["clusterId"], event.fields["epoch"]): event for event in events}
        return [
            OpenDispute(
                cluster_id=cluster_id,
                epoch=epoch,
                challenger=event.fields["challenger"],
                is_refuted=event.name == "Refuted",
                deadline_at=event.fields["deadlineAt"],
            )
            for (cluster_id, epoch), event in newest.items()
            if event.name != "DisputeSettled"
        ]


async def read_operator(platform: Platform, address: Address) -> Operator:
    registry = platform.contract("ReporterRegistry")
    entry = await registry.read("reporter", address)
    return Operator(
        address=address,
        key=None if entry.signer == ZERO_ADDRESS else entry.signer,
        bond_usd6=entry.bondUsd6,
        is_member=address in await registry.read("operators"),
        next_key=None if entry.nextSigner == ZERO_ADDRESS else entry.nextSigner,
        next_key_at=entry.nextSignerAt or None,
        exit_at=entry.exitAt or None,
    )


async def read_set(platform: Platform) -> ReporterSet:
    registry = platform.contract("ReporterRegistry")
    oracle = platform.oracle
    scheduled, due_at = await registry.read("scheduledSet")
    members = await registry.read("operators")
    return ReporterSet(
        set_id=await oracle.reporter_set_id(),
        quorum=await oracle.quorum() if members else 0,
        members=[await read_operator(platform, address) for address in members],
        scheduled=[await read_operator(platform, address) for address in scheduled],
        scheduled_at=due_at or None,
        dispute_window_seconds=await oracle.dispute_window_seconds(),
    )


async def ever_registered(platform: Platform) -> list[Address]:
    """List every operator that ever registered a reporter, including those that have left."""
    events = platform.contract("ReporterRegistry").newest_first(
        ["ReporterRegistered"], from_block=platform.block_of("ReporterRegistry")
    )
    return sorted({event.fields["operator"] async for event in events})


async def read_dispute(platform: Platform, cluster_id: int, epoch: int) -> Dispute | None:
    disputes = platform.contract("Disputes")
    found = await disputes.read("dispute", cluster_id, epoch)
    state = DisputeState(found.state)
    if state is DisputeState.NONE:
        return None
    return Dispute(
        state=state,
        challenger=found.challenger,
        bond_usd6=await disputes.read("CHALLENGE_BOND_USD6") if found.bonded else 0,
        deadline_at=found.deadlineAt,
        is_overdue=state is not DisputeState.SETTLED and await platform.now() >= found.deadlineAt,
        is_blamed=found.blamed,
        root=Digest(found.root),
        posted=ClusterFigures.unpack(found.figures),
    )


async def read_case(platform: Platform, cluster_id: int, epoch: int) -> Case:
    """Read an epoch's metrics and their dispute. Raises UnknownCluster."""
    await platform.cluster(cluster_id)
    dispute = await read_dispute(platform, cluster_id, epoch)
    if dispute is None:
        figures, final_at, _ = await platform.oracle.read("postedFigures", cluster_id, epoch)
        if not final_at:
            return Case(cluster_id, epoch)
        return Case(cluster_id, epoch, ClusterFigures.unpack(figures), final_at)

    async def events(contract: Contract, *names: str) -> list[DecodedEvent]:
        found = contract.newest_first(
            names, from_block=platform.block_of("MetricsOracle"), first_indexed=cluster_id
        )
        return [event async for event in found if event.fields["epoch"] == epoch][::-1]

    statement = None
    settlement = None
    penalties = []
    disputes = platform.contract("Disputes")
    for event in await events(disputes, "Challenged", "DisputeSettled", "SignerPenalised"):
        fields = event.fields
        if event.name == "Challenged":
            statement = Statement(fields["challenger"], fields["statement"])
        elif event.name == "SignerPenalised":
            penalties.append(Penalty(fields["signer"], fields["amountUsd6"]))
        else:
            counted = (await events(platform.oracle, "FiguresSettled"))[-1].fields["figures"]
            settlement = Settlement(ClusterFigures.unpack(counted), fields["byArbiter"])
    rewards_usd6 = await platform.contract("ReporterRegistry").read("owedUsd6", dispute.challenger)
    bonds_usd6 = await disputes.read("owedUsd6", dispute.challenger)
    return Case(
        cluster_id=cluster_id,
        epoch=epoch,
        pending=None,
        final_at=None,
        dispute=dispute,
        statement=statement,
        settlement=settlement,
        penalties=tuple(penalties),
        owed_usd6=rewards_usd6 + bonds_usd6,
    )
