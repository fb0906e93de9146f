"""Works out the to-do list on a cluster's operator page.

It simulates contract calls to learn what is due, so the contracts' rules are not repeated here.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.platform import Platform
from rackstream.chain.views import TrancheState
from rackstream.domain.errors import ContractReverted
from rackstream.domain.formatting import CENT, counted, dollars
from rackstream.domain.telemetry.epochs import epoch_at, epoch_end, epoch_start
from rackstream.domain.telemetry.nodes import NodeStates
from rackstream.domain.types import GRACE_SECONDS, Address, ClusterId, Epoch
from rackstream.kit.web.filters import moment
from rackstream.own.clusters.reader.figures import ClusterPage
from rackstream.own.clusters.reader.operator_pay import OperatorPay

LATE_SECONDS: Final = 1_800
"""An hour's report counts as late if it is still missing this long after the hour ended."""

_MAX_EPOCHS: Final = 64


class Actor(Enum):
    OPERATOR = "The operator"
    FORMER_OPERATOR = "A former operator"
    REPORTERS = "Reporters"
    KEEPER = "The keeper, or anybody"
    ARBITER = "The arbiter"


@dataclass(frozen=True, slots=True)
class OperatorTask:
    """A task that is due. `command` performs it, or diagnoses why it is stuck. If it has a
    `wallet_route`, the page also has a button for it."""

    actor: Actor
    title: str
    text: str
    command: str = ""
    is_problem: bool = False
    wallet_route: str = ""


@dataclass(frozen=True, slots=True)
class DueCalls:
    """The results of simulating a cluster's routine calls.

    `final_epochs` is the number of epochs that can be finalised. `for_holders` is what a
    distribution would give the holders, or None if the distribution would fail.
    """

    final_epochs: int
    for_holders: int | None
    is_spec_due: bool


class DueCallReader:
    """Simulates a cluster's routine calls (finalise, distribute, apply), to see which are due."""

    def __init__(self, platform: Platform) -> None:
        self._client = platform.client
        self._oracle = platform.oracle
        self._waterfall = platform.waterfall

    async def read(self, cluster_id: ClusterId, block: int) -> DueCalls:
        """Find which calls are due at a block. Raises the errors of `ChainClient.request`."""
        oracle = self._oracle
        waterfall = self._waterfall
        calls = (
            (oracle.address, oracle.encode_finalize(cluster_id, _MAX_EPOCHS)),
            (waterfall.address, waterfall.encode("distribute", cluster_id)),
            (waterfall.address, waterfall.encode("applySpec", cluster_id)),
        )
        final_epochs, for_holders, applied = await asyncio.gather(
            *(self._would_return(to, data, block) for to, data in calls)
        )
        return DueCalls(final_epochs or 0, for_holders, applied is not None)

    async def _would_return(self, to: Address, data: bytes, block: int) -> int | None:
        """Simulate a call, and return its result as an integer (0 if empty); None if it reverts."""
        try:
            # Set a sender so that the call is not batched: batched calls cannot change state.
            answer = await self._client.call(to, data, sender=ZERO_ADDRESS, block=block)
        except ContractReverted:
            return None
        return int.from_bytes(answer)


def node_tasks(nodes: NodeStates | None) -> list[OperatorTask]:
    """Return a task to check the nodes that send no samples, if there are any."""
    if nodes is None or not nodes.silent_nodes:
        return []
    silent = nodes.silent_nodes
    affected = nodes.silent_gpus
    whole = nodes.gpus
    return [
        OperatorTask(
            Actor.OPERATOR,
            f"Check {counted(silent, 'silent node')}",
            f"Samples are missing for {affected:,} of {whole:,} GPUs. That time counts as downtime"
            " unless they arrive before the hour is reported. On each of these nodes, run:",
            "rackstream agent check",
            is_problem=True,
        )
    ]


def operator_tasks(
    cluster: ClusterPage, due: DueCalls, tranches: Sequence[TrancheState], pay: OperatorPay
) -> list[OperatorTask]:
    """List what is due for a cluster now, and who should do it."""
    reading = cluster.reading
    now = cluster.now
    reports = reading.reports
    income = reading.income
    number = reading.id
    tasks = []
    if reports.is_disputed:
        tasks.append(
            OperatorTask(
                Actor.ARBITER,
                "Decide the dispute",
                "Somebody has challenged reported metrics. Until the decision, no later cost"
                " becomes final, and the highest possible cost is held back.",
                is_problem=True,
            )
        )
    first = reports.next_epoch
    missing = epoch_at(now) - first if first else 0
    if missing > 0 and now >= epoch_end(Epoch(first)) + LATE_SECONDS:
        since = moment(epoch_start(Epoch(first)), now)
        lapse = epoch_end(Epoch(first)) + GRACE_SECONDS
        fate = (
            f"The energy of that hour is paid only if it is reported by {moment(lapse, now)}"
            if now < lapse
            else "The energy of hours that ended more than a day ago is no longer paid"
        )
        tasks.append(
            OperatorTask(
                Actor.REPORTERS,
                f"Report {counted(missing, 'missing hour')}",
                f"There is no report from {since} on. {fate}. Check that the agents send samples.",
                "rackstream agent check",
                is_problem=True,
            )
        )
    covered = pay.in_office_usd6(now)
    if covered >= CENT:
        tasks.append(
            OperatorTask(
                Actor.OPERATOR,
                f"Withdraw {dollars(covered)}",
                "This running cost is final and covered by income.",
                f"rackstream income withdraw-costs {number} --account YOURS",
                wallet_route="withdraw-costs",
            )
        )
    if (kept := pay.kept_usd6(now)) >= CENT:
        tasks.append(
            OperatorTask(
                Actor.FORMER_OPERATOR,
                f"Withdraw {dollars(kept)}",
                "This is the pay for its hours before the change of operator.",
                f"rackstream income withdraw-costs {number} --account YOURS",
                wallet_route="withdraw-costs",
            )
        )
    if due.final_epochs:
        tasks.append(
            OperatorTask(
                Actor.KEEPER,
                f"Finalise {counted(due.final_epochs, 'hour')}",
                "Nobody has disputed them in time. Their cost then becomes final.",
            )
        )
    if due.for_holders is None and income.undistributed:
        tasks.append(
            OperatorTask(
                Actor.OPERATOR,
                "Find out why income cannot be distributed",
                f"{dollars(income.undistributed)} waits, and the contract refuses to split it.",
                f"rackstream income distribute {number} --dry-run",
                is_problem=True,
            )
        )
    elif income.undistributed >= CENT or (due.for_holders or 0) >= CENT:
        waits = income.undistributed >= CENT
        amount = dollars(income.undistributed if waits else due.for_holders or 0)
        tasks.append(
            OperatorTask(
                Actor.KEEPER,
                f"Distribute {amount}",
                "Customers have paid it." if waits else "Final hours have released it for holders.",
                f"rackstream income distribute {number} --account YOURS",
            )
        )
    owed = sum(tranche.assigned_usd6 - tranche.paid_usd6 for tranche in tranches)
    if owed >= CENT:
        tasks.append(
            OperatorTask(
                Actor.KEEPER,
                f"Pay lenders {dollars(owed)}",
                "It is assigned to them. Their contracts collect it, or anybody calls"
                f" withdrawTranche({number}, …) of the Waterfall.",
            )
        )
    if due.is_spec_due and income.received:
        tasks.append(
            OperatorTask(
                Actor.KEEPER,
                "Apply the new specification",
                "Its reserve terms then count for income that is not distributed yet.",
                f"rackstream cluster spec apply {number} --account YOURS",
            )
        )
    return tasks
