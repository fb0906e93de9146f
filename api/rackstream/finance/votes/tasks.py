"""The keeper's tasks for votes, and its warnings about them.

| task | due when |
|---|---|
| execute a proposal | the holders have accepted it |
| execute a call | the holders have agreed and the call is ready (a sale is left to the buyer) |

A call that would undo a later repair is never executed.
"""

from functools import partial
from typing import Final

from rackstream.chain.views import Block
from rackstream.domain.types import ClusterId
from rackstream.finance.loans.messages.calls import describe_call
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.offerings.contract import Office, Vehicle
from rackstream.finance.offerings.reader.outdated_requests import UNDOES_REPAIR
from rackstream.finance.offerings.tasks import for_each_offering
from rackstream.finance.votes.messages import describe_state, describe_waiting, short_id
from rackstream.finance.votes.plans import execution
from rackstream.finance.votes.reader import VoteReader
from rackstream.kit.tasks import Task, TaskContext, TaskFinder
from rackstream.own.clusters.governance import CallKind, ProposalState
from rackstream.own.clusters.handover import distribution_before_change

_DISTRIBUTION_SECONDS: Final = 3_600
"""The longest time that a change of operator waits for the distribution before it."""


class VoteTasks(TaskFinder):
    def __init__(self, context: TaskContext) -> None:
        super().__init__(context)
        self._votes = VoteReader(self.platform)
        self._due = context.gauge("objections_due", "Objections to make or to renew.", "cluster")
        self._open = context.gauge(
            "open_proposals", "Proposals that wait for votes or for their execution.", "cluster"
        )

    async def search(self, block: Block) -> list[Task]:
        warnings: list[str] = []
        tasks = await for_each_offering(self.context, partial(self._find_due, block, warnings))
        self.warn("holders have to decide", warnings)
        return tasks

    async def _find_due(
        self, block: Block, warnings: list[str], cluster_id: ClusterId, vehicle: Vehicle
    ) -> list[Task]:
        votes = await self._votes.votes(cluster_id, block)
        if votes is None:
            return []
        tasks = []
        objections = list(votes.due_objections(block.time))
        self._due.labels(cluster_id).set(len(objections))
        warnings += map(describe_waiting, objections)
        # The oldest first, so that a later vote on the same call prevails.
        proposals = [proposal for proposal in reversed(votes.proposals) if proposal.is_open]
        self._open.labels(cluster_id).set(len(proposals))
        for proposal in proposals:
            titles = "; ".join(decision.title for decision in proposal.decisions)
            name = f"cluster {cluster_id}: proposal {short_id(proposal.id)}"
            warnings.append(f"{name}: {titles}. {describe_state(proposal)}")
            if proposal.state is ProposalState.SUCCEEDED:
                step = execution(votes.seat.governor, proposal)
                tasks.append(Task(f"execute-proposal/{proposal.hex_id}", step))
        # An accepted objection must reach the Vehicle before the call is made.
        contested = {
            decision.call.id
            for proposal in proposals
            for decision in proposal.decisions
            if decision.call and proposal.state is ProposalState.SUCCEEDED
        }
        for call in votes.calls:
            given = call.consents.get(Office.HOLDERS)
            is_ready = call.ready_at is not None and call.ready_at <= block.time
            is_ours = call.kind is not CallKind.WIND_UP and call.id not in contested
            if call.outdated and is_ready:
                subject = f"cluster {cluster_id}: call {call.id.hex()[:8]}"
                warnings.append(f"{subject}: {UNDOES_REPAIR.text}")
            elif given and given.agreed and is_ready and is_ours:
                text = f"Cluster {cluster_id}: {describe_call(call.data).title}."
                step = vehicle.step("act", call.target, call.data, text=text)
                first = await self._distribution_before(VehicleCall(call.target, call.data), block)
                tasks += [task for task in first if task not in tasks]
                delay = _DISTRIBUTION_SECONDS if first else 0
                tasks.append(Task(f"make-call/{call.id.hex()}/{given.given_at}", step, delay))
        return tasks

    async def _distribution_before(self, call: VehicleCall, block: Block) -> list[Task]:
        cluster_id = call.changes_operator_of()
        if cluster_id is None:
            return []
        step = await distribution_before_change(self.platform, cluster_id, self.context.min_usd6)
        return [Task(f"pay-old-operator/{cluster_id}/{block.number}", step)] if step else []
