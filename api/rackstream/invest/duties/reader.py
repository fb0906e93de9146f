"""Finds an account's roles, and reads what waits for each of them."""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from enum import StrEnum
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain import roles
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterStatus
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.types import DAY_SECONDS, ZERO_DIGEST, Address, ClusterId
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.offerings.acceptance import Acceptance, read_acceptance
from rackstream.finance.offerings.contract import OfferingState, Office, Vehicle, first_block
from rackstream.finance.offerings.reader.offerings import OfferingReading, unless_broken
from rackstream.finance.offerings.reader.pending_calls import PendingCall
from rackstream.invest.duties import delivery, messages, operators, recoveries
from rackstream.invest.duties.reporters import ReporterDuties, reporter_set
from rackstream.invest.notices.leases import lease_duties
from rackstream.invest.notices.messages import not_checked
from rackstream.invest.notices.notice import NEWS_SECONDS, Notice
from rackstream.invest.notices.reader import NoticeReader
from rackstream.kit.caches import BLOCKS_KEPT, cached
from rackstream.oracle.reporters.reader import OpenDisputeReader
from rackstream.own.clusters.governance import governance_of
from rackstream.own.clusters.reader.blocks import MAX_CLUSTERS, BlockReader, ClusterReading
from rackstream.own.clusters.reader.operator_pay import OperatorPay, read_operator_pay
from rackstream.own.clusters.token_issue import read_outsiders
from rackstream.own.shares.contract import WHOLE, OrderKind, OrderStatus
from rackstream.own.shares.order_checks import refusal_of

_PARALLEL: Final = 64
_PARTIES_SECONDS: Final = 600
"""How long a cluster's sponsor and supplier are cached. They have no role to follow by events."""

_UNFREEZING_SECONDS: Final = 30 * DAY_SECONDS
"""How long officers are reminded to lift a confirmed freeze after a recovery."""


class Job(StrEnum):
    """A role in one cluster. An offered cluster has a sponsor instead of an issuer."""

    ISSUER = "issuer"
    SPONSOR = "sponsor"
    OPERATOR = "operator"
    TRUSTEE = "trustee"
    TRANSFER_AGENT = "transfer agent"
    SUPPLIER = "supplier"


_POWERS: Final = {
    roles.TRUSTEE: Job.TRUSTEE,
    roles.TRANSFER_AGENT: Job.TRANSFER_AGENT,
    roles.OPERATOR: Job.OPERATOR,
}
_CONSENTING: Final = {Job.TRUSTEE: Office.TRUSTEE, Job.SPONSOR: Office.SPONSOR}

_Jobs = dict[ClusterId, set[Job]]


class DutyReader:
    """Reads duties. Its methods raise Unavailable or ChainError."""

    def __init__(self, platform: Platform, notices: NoticeReader) -> None:
        self._platform = platform
        self._notices = notices
        self._disputes = OpenDisputeReader(platform)
        self._reporters = ReporterDuties(platform, notices.bonds, self._disputes)
        self._freezes: FollowedEvents | None = None
        if record := platform.deployment.find("Enforcement"):
            names = ["AccountFrozen", "FreezeMoved"]
            self._freezes = FollowedEvents(platform.contract("Enforcement"), names, record.block)

    async def read(self, reading: BlockReader, account: Address) -> list[Notice]:
        block = reading.block
        members = await self._notices.roles.members(block)
        duties = await self._reporters.read(block, account)
        if account in members.of(roles.ARBITER_ROLE):
            duties += await self._of_arbiter(block)
        if account in members.of(roles.REGISTRAR_ROLE):
            duties += await self._of_registrar(reading)
        if account in members.of(roles.ORACLE_ADMIN_ROLE):
            duties += reporter_set(await self._notices.bonds.at(block))
        jobs = await self.jobs_of(block, account)
        duties += await self._dismissals(block, account, jobs)

        async def in_cluster(cluster_id: ClusterId) -> list[Notice]:
            own = jobs[cluster_id]
            found = await unless_broken(
                self._financing(reading, cluster_id, own, account), cluster_id
            )
            if found is None:
                found = [not_checked(cluster_id, "duties")]
            if Job.OPERATOR in own:
                found += await lease_duties(self._notices.leases, reading, cluster_id)
                found += operators.shared_pay(cluster_id, await self._pay(block, cluster_id))
            return found + await self._legal(block, cluster_id, own)

        for found in await map_concurrently(in_cluster, sorted(jobs), _PARALLEL):
            duties += found
        # An account with two roles can get a duty from both.
        return list({duty.id: duty for duty in duties}.values())

    async def jobs_of(self, block: Block, account: Address) -> Mapping[ClusterId, set[Job]]:
        return (await self._jobs(block)).get(account, {})

    @cached(BLOCKS_KEPT)
    async def _jobs(self, block: Block) -> dict[Address, _Jobs]:
        members = await self._notices.roles.members(block)
        jobs = defaultdict[Address, _Jobs](lambda: defaultdict(set))

        async def add(role: int) -> None:
            power = role >> 32
            cluster_id = ClusterId(role & roles.MAX_CLUSTER_ID)
            for account in members.of(role):
                if power in _POWERS:
                    jobs[account][cluster_id].add(_POWERS[power])
                elif power == roles.ISSUER:
                    period = block.time // _PARTIES_SECONDS
                    for job, party in (await self._parties(cluster_id, account, period)).items():
                        jobs[party][cluster_id].add(job)

        await map_concurrently(add, members.names(), _PARALLEL)
        return jobs

    @cached(MAX_CLUSTERS)
    async def _parties(
        self, cluster_id: ClusterId, issuer: Address, _period: int
    ) -> dict[Job, Address]:
        if (offering := self._notices.offerings.reader.contract) is None:
            return {Job.ISSUER: issuer}
        try:
            sponsor = await Vehicle(self._platform.client, issuer).sponsor()
        except ContractReverted, UndecodableAnswer:
            # The issuer is not a Vehicle.
            return {Job.ISSUER: issuer}
        return {Job.SPONSOR: sponsor, Job.SUPPLIER: (await offering.terms_of(cluster_id)).payee}

    async def _dismissals(
        self, block: Block, account: Address, jobs: Mapping[ClusterId, set[Job]]
    ) -> list[Notice]:
        """Tell an account of the clusters that it has lately ceased to operate, and of its pay."""
        notices: list[Notice] = []
        for role, at in (await self._notices.roles.revoked(block, account)).items():
            if role >> 32 != roles.OPERATOR:
                continue
            cluster_id = ClusterId(role & roles.MAX_CLUSTER_ID)
            terms = (await self._pay(block, cluster_id)).of_former(account)
            notices += operators.former_pay(cluster_id, terms, block.time)
            if at > block.time - NEWS_SECONDS:
                notices.append(
                    operators.dismissal(
                        cluster_id, at, keeps_pay=bool(terms), has_other_job=cluster_id in jobs
                    )
                )
        return notices

    @cached()
    async def _pay(self, block: Block, cluster_id: ClusterId) -> OperatorPay:
        return await read_operator_pay(self._platform, cluster_id, block.number)

    async def _of_arbiter(self, block: Block) -> list[Notice]:
        duties = []
        for dispute in await self._disputes.at(block.number):
            offering = await self._notices.offerings.at(block, dispute.cluster_id)
            is_tested = offering is not None and offering.awaits_gpus
            duties.append(messages.ruling(dispute, block.time, delays_acceptance=is_tested))
        return duties

    async def _of_registrar(self, reading: BlockReader) -> list[Notice]:
        offerings = self._notices.offerings
        members = await self._notices.roles.members(reading.block)
        offered = await offerings.offered(reading)
        clusters = await reading.by_id(offered)
        duties = []
        for offering in await offerings.offerings(reading, offered):
            status = clusters[offering.cluster_id].registered.status
            if offering.state is OfferingState.FAILED or status is ClusterStatus.RETIRED:
                continue
            if status is ClusterStatus.PROPOSED:
                duties.append(messages.opening(offering))
            cluster_id = offering.cluster_id
            trustees = members.of(roles.over(roles.TRUSTEE, cluster_id))
            elected = await self._elected_trustee(reading.block, offering.totals.vehicle)
            if not trustees or (elected and elected not in trustees):
                duties.append(messages.appointment(cluster_id, elected))
        return duties

    async def _elected_trustee(self, block: Block, vehicle: Address) -> Address | None:
        """Return the trustee for whom the holders have lately asked, if any."""
        requests = await self._trustee_requests(vehicle)
        if requests is None or not (events := await requests.until(block.number)):
            return None
        is_recent = await requests.time_of(events[-1]) > block.time - NEWS_SECONDS
        return Address(events[-1].fields["trustee"]) if is_recent else None

    @cached(MAX_CLUSTERS)
    async def _trustee_requests(self, vehicle: Address) -> FollowedEvents | None:
        found = await governance_of(Vehicle(self._platform.client, vehicle))
        if found is None or found.governor is None:
            return None
        return FollowedEvents(found.governor, ["TrusteeRequested"], first_block(self._platform))

    async def _financing(
        self, reading: BlockReader, cluster_id: ClusterId, jobs: Collection[Job], account: Address
    ) -> list[Notice]:
        block = reading.block
        cluster = await reading.cluster(cluster_id)
        offering = await self._notices.offerings.read(block, cluster_id)
        status = cluster.registered.status
        if offering is None:
            is_due = Job.SPONSOR in jobs and status is ClusterStatus.PROPOSED
            return [messages.final_terms(cluster_id)] if is_due else []
        if offering.state is OfferingState.FAILED or status is ClusterStatus.RETIRED:
            return []
        calls = await self._notices.loans.read_calls(block, cluster_id)
        loans = await self._notices.loans.loans(reading, cluster_id) if calls else None
        debts = loans.debts_usd6 if loans else {}
        duties: list[Notice] = []
        for office in (office for job, office in _CONSENTING.items() if job in jobs):
            for call in calls:
                duties += messages.consent(cluster_id, call, office, debts=debts, now=block.time)
        if Job.SPONSOR in jobs or Job.TRUSTEE in jobs:
            duties += messages.allotment(offering, block.time)
        if Job.TRUSTEE in jobs:
            duties += await self._registration(block, cluster, offering)
        if Job.SPONSOR in jobs or Job.SUPPLIER in jobs:
            duties += await self._delivery(block, cluster, offering, calls)
            duties += delivery.postponement(
                offering, calls, block.time, can_ask=Job.SPONSOR in jobs
            )
        if Job.SPONSOR in jobs:
            duties += delivery.undersubscribed(offering, block.time)
            duties += await self._unproposed_loan(reading, cluster, offering, calls)
        if Job.SUPPLIER in jobs:
            duties += delivery.supplier_money(offering, calls)
        if Job.OPERATOR in jobs:
            duties += await self._handover(block, cluster_id, calls)
        if Job.OPERATOR in jobs or Job.TRUSTEE in jobs:
            duties += await self._repairs(block, cluster_id, calls)
            duties += await self._takeover(block, cluster_id, jobs, account)
        return duties

    async def _registration(
        self, block: Block, cluster: ClusterReading, offering: OfferingReading
    ) -> list[Notice]:
        """Tell the trustee to register the GPUs, and to take the cluster live."""
        if acceptance := await self._acceptance(block, offering):
            return list(delivery.later_batch(acceptance))
        change = await self._platform.registry.scheduled_spec(cluster.id, block=block.number)
        has_gpus = change is not None and change[0].gpu_set_root != ZERO_DIGEST
        going_live = delivery.going_live(cluster, offering, has_scheduled_gpus=has_gpus)
        return await self._outsiders(block, cluster, offering) or list(going_live)

    async def _delivery(
        self,
        block: Block,
        cluster: ClusterReading,
        offering: OfferingReading,
        calls: Sequence[PendingCall],
    ) -> list[Notice]:
        if acceptance := await self._acceptance(block, offering):
            return [delivery.acceptance_test(cluster, acceptance)]
        return list(delivery.hardware(cluster, offering, calls, block.time))

    async def _acceptance(self, block: Block, offering: OfferingReading) -> Acceptance | None:
        reader = self._notices.offerings.reader
        return await read_acceptance(self._platform, reader, offering, block)

    async def _unproposed_loan(
        self,
        reading: BlockReader,
        cluster: ClusterReading,
        offering: OfferingReading,
        calls: Sequence[PendingCall],
    ) -> list[Notice]:
        # An owner is its own supplier, and need not borrow.
        if offering.is_token_issue or not offering.max_debt_usd6:
            return []
        loans = await self._notices.loans.loans(reading, cluster.id)
        if loans is None or loans.is_in_default:
            return []
        if any(call.target in loans.debts_usd6 for call in calls):
            return []
        limits = await self._notices.offerings.reader.loan_limits(loans.vehicle)
        now = reading.block.time
        return list(delivery.unproposed_loan(cluster, offering, loans, limits, now=now))

    async def _takeover(
        self, block: Block, cluster_id: ClusterId, jobs: Collection[Job], account: Address
    ) -> list[Notice]:
        votes = await self._notices.votes.votes(cluster_id, block)
        duties = []
        for course in votes.courses if votes else ():
            if course.successor == account:
                duties.append(operators.takeover(course))
            if course.successor and Job.TRUSTEE in jobs:
                duties.append(operators.successors_gpus(course))
        return duties

    async def _outsiders(
        self, block: Block, cluster: ClusterReading, offering: OfferingReading
    ) -> list[Notice]:
        """Tell the trustee to cancel a token issue, instead of taking its cluster live."""
        if cluster.registered.first_epoch or not offering.is_token_issue:
            return []
        vehicle = Vehicle(self._platform.client, offering.totals.vehicle)
        risk = await read_outsiders(self._platform, cluster.id, vehicle, block.number)
        return [delivery.cancellation(cluster.id, risk)] if risk else []

    async def _repairs(
        self, block: Block, cluster_id: ClusterId, pending: Sequence[PendingCall]
    ) -> list[Notice]:
        duties = [duty for call in pending for duty in messages.outdated_request(cluster_id, call)]
        if made := await self._notices.loans.made_outdated(block, cluster_id):
            duties.append(messages.undone_repair(cluster_id, made, block.time))
        return duties

    async def _handover(
        self, block: Block, cluster_id: ClusterId, pending: Sequence[PendingCall]
    ) -> list[Notice]:
        """Tell an operator to withdraw its pay while a request or a vote could replace it, if its
        successor could take that pay."""
        pay = await self._pay(block, cluster_id)
        if not pay.passes_on or not (usd6 := pay.sitting.ready_usd6):
            return []
        calls = [VehicleCall(call.target, call.data) for call in pending]
        votes = await self._notices.votes.votes(cluster_id, block)
        for proposal in votes.proposals if votes else ():
            if proposal.is_open:
                calls += [decision.call for decision in proposal.decisions if decision.call]
        ids = {call.id for call in calls if call.changes_operator_of() == cluster_id}
        if not ids:
            return []
        times = [call.ready_at for call in pending if call.id in ids and call.ready_at]
        return [operators.handover(cluster_id, usd6, min(ids), min(times, default=None))]

    async def _legal(
        self, block: Block, cluster_id: ClusterId, jobs: Collection[Job]
    ) -> list[Notice]:
        # The trustee comes last, so that its version of a duty wins.
        offices = [job for job in (Job.TRANSFER_AGENT, Job.TRUSTEE) if job in jobs]
        if not offices or self._freezes is None:
            return []
        orders = self._notices.orders
        replaced = await orders.recoveries(block)
        duties: list[Notice] = []
        for order in await orders.in_cluster(block, cluster_id):
            owner = replaced.current(cluster_id, order.owner)
            if owner != order.owner and order.kind is OrderKind.FORCED_TRANSFER:
                duties.append(recoveries.overtaken_duty(order, owner))
                continue
            is_due = order.status is OrderStatus.CONFIRMED and block.time >= order.executable_at
            refusal = await refusal_of(self._platform, order) if is_due else None
            for job in offices:
                is_trustee = job is Job.TRUSTEE
                duties += messages.legal_order(order, block.time, refusal, is_trustee=is_trustee)
        return duties + await self._freeze_duties(self._freezes, block, cluster_id, jobs)

    async def _freeze_duties(
        self, freezes: FollowedEvents, block: Block, cluster_id: ClusterId, jobs: Collection[Job]
    ) -> list[Notice]:
        """A recovery leaves a freeze to lift. Any other freeze waits for its confirmation."""
        newest = {
            event.fields.get("account") or event.fields["replacement"]: event
            for event in await freezes.until(block.number)
            if event.fields["clusterId"] == cluster_id
        }
        enforcement = self._platform.contract("Enforcement")
        duties = []
        for wallet, event in sorted(newest.items()):
            is_moved = event.name == "FreezeMoved"
            until = event.fields["expiresAt"] or await freezes.time_of(event) + _UNFREEZING_SECONDS
            if until <= block.time:
                continue
            frozen = await enforcement.read("freezeOf", cluster_id, wallet, block=block.number)
            if is_moved and frozen.amount == WHOLE:
                claimed = await self._notices.orders.claimed_shares(block, cluster_id, wallet)
                duty = recoveries.unfreezing_duty(cluster_id, wallet, claimed)
                needs_trustee = claimed < frozen.confirmedAmount
            elif frozen.expiresAt > block.time:
                duty = messages.freeze(cluster_id, wallet, frozen.expiresAt)
                needs_trustee = True
            else:
                continue
            if needs_trustee and Job.TRUSTEE not in jobs:
                duty = messages.passed_on(duty, "the trustee", wallet)
            duties.append(duty)
        return duties
