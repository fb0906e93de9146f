"""Collects a cluster's notices and protections from the readers of the other features.

`portfolios/notices.py` adds the notices of one wallet.
"""

import asyncio
from collections.abc import Awaitable, Iterable, Sequence
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain import roles
from rackstream.chain.contracts import totals
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.node import StatePruned
from rackstream.chain.plan import Party
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterSpec, ClusterStatus
from rackstream.domain.errors import ChainError
from rackstream.domain.revenue.track_record import is_down
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId, Epoch
from rackstream.finance.auctions.reader import AuctionReader, Sale
from rackstream.finance.auctions.waiting import Waiting
from rackstream.finance.loans.reader.cache import LoanCache
from rackstream.finance.loans.reader.loans import LoansReading
from rackstream.finance.offerings.contract import OfferingState
from rackstream.finance.offerings.reader.offerings import (
    OfferingCache,
    OfferingReading,
    unless_broken,
)
from rackstream.finance.votes.reader import VoteReader
from rackstream.invest.notices import decisions, messages, protections
from rackstream.invest.notices.accrued import AccruedReader
from rackstream.invest.notices.auctions import sold, warn_sale
from rackstream.invest.notices.curtailments import with_curtailments
from rackstream.invest.notices.income_checks import IncomeChecker, warn_income
from rackstream.invest.notices.issuers import IssuerReader
from rackstream.invest.notices.loans import warn_loans
from rackstream.invest.notices.notice import (
    INFO,
    NEWS_SECONDS,
    WARNING,
    Action,
    Kind,
    Notice,
    by_urgency,
)
from rackstream.invest.notices.offerings import bad_ending
from rackstream.invest.notices.officers import OfficerReader
from rackstream.invest.notices.protections import Protection, Standing
from rackstream.invest.notices.sellers import SellerReader
from rackstream.invest.notices.trouble import Trouble, trouble_of
from rackstream.kit.caches import cached
from rackstream.oracle.reporters.bonds import BondReader
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading
from rackstream.own.clusters.shared_gpus import describe_check
from rackstream.own.income.gpu_state import GpuState, gpu_state
from rackstream.own.income.sources import OFFICES, PayerReader
from rackstream.own.platform.reader import RoleReader
from rackstream.own.shares.contract import UNTIL_DELIVERY
from rackstream.own.shares.reader import OpenOrderReader
from rackstream.sell.leases.reader.cache import LeaseCache

_PARALLEL: Final = 16
_MEASURED: Final = (ClusterStatus.LIVE, ClusterStatus.SUSPENDED)


class _Parts:
    """Reads parts of a cluster's contracts. A part that cannot be read leaves a notice."""

    def __init__(self, cluster_id: ClusterId) -> None:
        self._cluster_id = cluster_id
        self.unchecked: list[Notice] = []

    async def read[Read](self, what: str, reading: Awaitable[Read]) -> Read | None:
        try:
            return await reading
        except StatePruned:
            # The part can be read at a newer block.
            raise
        except ChainError:
            self.unchecked.append(messages.not_checked(self._cluster_id, what))
            return None


class NoticeReader:
    """Reads the notices and investor protections of clusters, and caches them per block.

    The web pages also use the readers in its attributes. Methods raise UnknownCluster, Unavailable
    or ChainError.
    """

    def __init__(self, platform: Platform, payers: PayerReader | None = None) -> None:
        self._platform = platform
        self.payers = payers or PayerReader(platform, finds_payers=False)
        self.offerings = OfferingCache(platform)
        self.leases = LeaseCache(platform, self.payers.leases)
        self.income = IncomeChecker(self.offerings, self.leases)
        self.loans = LoanCache(platform)
        self.roles = RoleReader(platform)
        self.votes = VoteReader(platform, self.roles)
        self.auctions = AuctionReader(platform, self.leases)
        self.accrued = AccruedReader(self.payers, self.loans, self.auctions.waiting)
        self.bonds = BondReader(platform)
        self.orders = OpenOrderReader(platform)
        self._officers = OfficerReader(platform, self.roles, self.orders)
        self._draws: dict[int, FollowedEvents] = {}
        self._issuers = IssuerReader(platform, self.roles)
        self._sellers = SellerReader(platform)

    async def read_many(
        self, reading: BlockReader, cluster_ids: Iterable[int]
    ) -> dict[int, list[Notice]]:
        ids = sorted(set(cluster_ids))
        found = await map_concurrently(lambda id_: self.read(reading, id_), ids, _PARALLEL)
        return dict(zip(ids, found, strict=True))

    async def terms(
        self,
        reading: BlockReader,
        cluster_ids: Iterable[int],
        party: Party | None,
        buyer: Address | None,
    ) -> list[str]:
        """Return the lines to show before somebody invests in these clusters: each cluster's
        notices and, if `party` is given, the protections that this kind of investor has."""
        terms = list[str]()
        for cluster_id, notices in (await self.read_many(reading, cluster_ids)).items():
            if buyer is not None:
                orders = await self._officers.against_buyer(reading.block, cluster_id, buyer)
                terms += [order.term for order in orders]
            found = await self.protections(reading, cluster_id, party) if party else []
            found = protections.not_noticed(found, notices)
            news = (each for each in notices if party or each.kind is not Kind.DELEGATION)
            terms += [notice.term for notice in messages.for_buyer(news)]
            terms += [protection.term(cluster_id) for protection in found]
        return terms

    async def protections(
        self, reading: BlockReader, cluster_id: int, party: Party = "holders"
    ) -> list[Protection]:
        """Assess a cluster's investor protections, and list the missing ones first. Empty if the
        cluster has ended or has no share token."""
        (cluster, tranches), offering = await asyncio.gather(
            reading.waterfall(cluster_id), self.offerings.offering(reading, cluster_id)
        )
        status = cluster.registered.status
        has_failed = offering is not None and offering.state is OfferingState.FAILED
        if has_failed or status is ClusterStatus.RETIRED or cluster.share is None:
            return []
        is_live = status >= ClusterStatus.LIVE
        payers, loans, lock_ups = await asyncio.gather(
            self.payers.find(reading, cluster_id),
            self.loans.loans(reading, cluster_id),
            self._lock_ups(reading.block, cluster.share.address),
        )
        income = protections.LOADING if is_live else await self._unbuilt(reading.block, offering)
        if is_live and payers:
            check = await self.income.check(payers, cluster_id)
            paid = await self.income.status(payers, cluster_id)
            income = protections.assess_income(paid, check)
        awaits_gpus = False
        is_undelivered = not is_live or UNTIL_DELIVERY in lock_ups
        if offering and lock_ups and (offering.awaits_gpus or is_undelivered):
            # Until the GPUs are accepted, a provisional lock-up hides the agreed ones.
            sheet = await self.offerings.term_sheet(reading.block, offering)
            awaits_gpus = True
            lock_ups = list(sheet.locked_until.values())
        is_fixed = offering is None and await self._issuers.is_fixed(reading.block, cluster_id)
        comparison = await self._platform.reporters.shared_gpus()
        found = [
            protections.assess_gpus(cluster.assurance, describe_check(comparison, cluster_id)),
            protections.assess_rights(offering, party, is_issuer_fixed=is_fixed),
            income,
            protections.assess_rank(loans, party, has_tranches=bool(tranches)),
            protections.assess_exit(offering, party, lock_ups, awaits_gpus=awaits_gpus),
        ]
        if offering:
            offices = payers.offices if payers else await self.offices(reading.block, cluster.id)
            seller = await self._sellers.assess(reading.block, cluster, offering, offices)
            found += [seller] if seller else []
            found += [] if offering.terms.has_prospectus else [protections.WITHOUT_PROSPECTUS]
        return sorted(found, key=lambda protection: list(Standing).index(protection.standing))

    @cached()
    async def offices(self, block: Block, cluster_id: ClusterId) -> dict[str, list[Address]]:
        """Read who holds each of a cluster's roles, the issuer or sponsor first."""
        members = await self.roles.members(block)
        appointed = {
            office: list(members.of(roles.over(role, cluster_id)))
            for role, office in OFFICES.items()
        }
        return await self.payers.issuer(cluster_id, block.number) | appointed

    async def _shared_gpus(self, cluster_id: ClusterId) -> list[Notice]:
        notices = []
        for pair in (await self._platform.reporters.shared_gpus()).of(cluster_id):
            other = pair.other_than(cluster_id)
            action = Action(
                "See that cluster", f"/cluster/{other}", f"rackstream cluster view {other}"
            )
            text = pair.describe(cluster_id)
            notices.append(Notice(Kind.SHARED_GPUS, WARNING, cluster_id, text, action, key=other))
        return notices

    async def _unbuilt(self, block: Block, offering: OfferingReading | None) -> Protection:
        sheet = await self.offerings.term_sheet(block, offering) if offering else None
        shortfall = sheet.funding_terms.shortfall() if sheet else None
        return protections.assess_unbuilt(offering, shortfall)

    @cached()
    async def _lock_ups(self, block: Block, share: Address) -> list[int]:
        """List the Unix times, in seconds, at which the current lock-ups end."""
        limits = await self._platform.identity.read("limitsOf", share, block=block.number)
        ends = (day * DAY_SECONDS for day in limits.lockedUntilDay)
        return [end for end in ends if end > block.time]

    async def read(self, reading: BlockReader, cluster_id: int) -> list[Notice]:
        """List the cluster's notices, the most urgent first."""
        block = reading.block
        cluster_id = reading.known(cluster_id)
        parts = _Parts(cluster_id)
        cluster, offering, change, operation = await asyncio.gather(
            reading.cluster(cluster_id),
            parts.read("offering", self.offerings.read(block, cluster_id)),
            self._scheduled_spec(block, cluster_id),
            self._operation(reading, cluster_id),
        )
        notices = list(messages.warn_state(cluster, await self._unbooked_cost(cluster, block)))
        notices += await self._reserve_draws(cluster, block)
        if change and (starts_at := epoch_start(Epoch(change[1]))) > block.time:
            notices += messages.warn_scheduled_spec(cluster, change[0], starts_at)
        notices += operation
        notices += await self._shared_gpus(cluster_id)
        notices += await self._officers.notices(block, cluster_id, has_vote=offering is not None)
        if offering is not None:
            financing = self._financing(reading, cluster, offering, parts, notices)
            notices = await parts.read("financing", financing) or notices
        elif not parts.unchecked:
            notices += await self._issuers.notices(block, cluster_id)
        notices += parts.unchecked
        return by_urgency(messages.without_superseded(notices))

    async def _unbooked_cost(self, cluster: ClusterReading, block: Block) -> int:
        """Return the contracted cost of the unreported hours that are over a day old. If the
        operator is paid only for available time, the waterfall holds nothing back for them."""
        unreported = cluster.reports.next_epoch
        hours = epoch_at(block.time - DAY_SECONDS) - unreported
        if not unreported or hours <= 0 or not await self._pays_available_only(cluster.id):
            return 0
        return hours * cluster.spec.gpu_count * cluster.spec.contracted_rate_usd6_per_gpu_hour

    @cached()
    async def _pays_available_only(self, cluster_id: ClusterId) -> bool:
        return bool(await self._platform.waterfall.pays_available_only(cluster_id))

    async def sale(self, block: Block, cluster_id: ClusterId) -> Sale | None:
        """Read the cluster's auction. Return None if there is none, or if it cannot be read."""
        if await self.offerings.at(block, cluster_id) is None:
            return None
        return await unless_broken(self.auctions.sale(cluster_id, block), cluster_id)

    async def trouble(self, reading: BlockReader, cluster_id: int) -> Trouble | None:
        """Sum up a cluster that is on its way to a sale. None for others, or if unreadable."""
        cluster = await reading.cluster(cluster_id)
        sale = await self.sale(reading.block, cluster.id)
        loans = await self.loans.loans(reading, cluster.id) if sale else None
        return trouble_of(cluster, loans, sale, reading.block.time) if sale and loans else None

    async def gpu_state(self, reading: BlockReader, cluster_id: int, now: int) -> GpuState:
        """Say whether the GPUs are up. After `read`, this needs no request."""
        cluster = await reading.cluster(cluster_id)
        if cluster.registered.status not in _MEASURED:
            offering = await self.offerings.at(reading.block, cluster.id)
            if offering and offering.state is OfferingState.FAILED:
                return GpuState("failed", "will not be built.")
            return gpu_state(cluster, {}, now)
        payers = await self.payers.find(reading, cluster_id)
        if payers is None:
            return GpuState("unknown", "has reports that cannot be read now.", "yellow")
        posted = await self._posted(reading.block, cluster.id, _pending_hours(cluster))
        return gpu_state(cluster, {**payers.ledger.measured, **posted}, now)

    async def _operation(self, reading: BlockReader, cluster_id: ClusterId) -> list[Notice]:
        cluster = await reading.cluster(cluster_id)
        if cluster.registered.status not in _MEASURED:
            return []
        payers, posted, bonds = await asyncio.gather(
            self.payers.find(reading, cluster_id),
            self._posted(reading.block, cluster_id, _pending_hours(cluster)),
            self.bonds.at(reading.block),
        )
        notices = list(messages.warn_bonds(cluster_id, bonds))
        if payers is None:
            return [*notices, messages.not_checked(cluster_id, "uptime and income", INFO)]
        status = await self.income.status(payers, cluster_id)
        return [
            *notices,
            *warn_income(cluster_id, status, await self.income.check(payers, cluster_id)),
            *with_curtailments(
                messages.warn_lost_work(cluster_id, payers.ledger, posted),
                cluster_id,
                await self.leases.curtailments_of(reading.block, cluster_id),
                measured={**payers.ledger.measured, **posted},
                now=reading.block.time,
            ),
            *messages.warn_offices(cluster_id, payers.offices),
        ]

    @cached()
    async def _posted(
        self, block: Block, cluster_id: ClusterId, pending: range
    ) -> dict[Epoch, ClusterFigures]:
        """Read the hours that are not final yet, back to the newest one without an outage."""
        found = {}
        for epoch in map(Epoch, reversed(pending)):
            word, _, _ = await self._platform.oracle.read(
                "postedFigures", cluster_id, epoch, block=block.number
            )
            found[epoch] = ClusterFigures.unpack(word)
            if not is_down(found[epoch]):
                break
        return found

    async def _financing(
        self,
        reading: BlockReader,
        cluster: ClusterReading,
        offering: OfferingReading,
        parts: _Parts,
        others: Sequence[Notice],
    ) -> list[Notice]:
        """Add the notices of an offered cluster to the `others`, and the holders' remedies."""
        block = reading.block
        vehicle = offering.totals.vehicle
        loans, calls, votes, sale, issuer, replaced_at = await asyncio.gather(
            parts.read("loans", self.loans.read_loans(block, cluster.id)),
            parts.read("changes", self.loans.read_calls(block, cluster.id)),
            parts.read("votes", self.votes.votes(cluster.id, block)),
            parts.read("auction", self.auctions.sale(cluster.id, block)),
            self._issuer(block, cluster.id),
            self._issuers.replacements(block),
        )
        notices = [*others, *(await self.sale_notices(block, cluster, sale, loans) if sale else ())]
        if cluster.registered.status is ClusterStatus.RETIRED:
            return notices
        notices += await self.ending_notices(block, cluster, offering)
        notices += messages.warn_vehicle(cluster.id, issuer != vehicle, replaced_at.get(cluster.id))
        if loans:
            waiting = None
            if loans.overdue_usd6:
                waiting = await parts.read(
                    "waiting money", self.auctions.waiting.read(block, cluster.id)
                )
            is_auctioned = any(notice.kind is Kind.AUCTION for notice in notices)
            waiting = waiting or Waiting(now=block.time)
            notices += warn_loans(loans, waiting, is_auctioned=is_auctioned)
        debts = loans.debts_usd6 if loans else {}
        decided = {
            call.id for course in (votes.courses if votes else ()) for call in course.pending
        }
        undecided = (call for call in calls or () if call.id not in decided)
        notices += messages.warn_calls(cluster.id, undecided, debts, block.time)
        if votes is None or offering.state is OfferingState.FAILED:
            return notices
        notices += decisions.warn_votes(votes, block.time, debts)
        if any(notice.kind is Kind.AUCTION for notice in notices):
            # The auction would decide the cluster's fate before a new operator could.
            return notices
        operators = await self.votes.operators(cluster.id, block)
        return list(decisions.with_remedies(notices, votes, operators))

    async def sale_notices(
        self, block: Block, cluster: ClusterReading, sale: Sale, loans: LoansReading | None
    ) -> list[Notice]:
        if not sale.is_sold:
            return list(warn_sale(cluster, sale, block.time))
        trustees = (await self.roles.members(block)).of(roles.over(roles.TRUSTEE, cluster.id))
        return [sold(cluster, sale, loans, list(trustees))]

    async def ending_notices(
        self, block: Block, cluster: ClusterReading, offering: OfferingReading
    ) -> list[Notice]:
        """A failure is an alert for good. A short delivery is only news."""
        if not offering.has_ended_badly or cluster.share is None:
            return []
        ended_at = await self.offerings.reader.ended_at(offering, block)
        is_locked = UNTIL_DELIVERY in await self._lock_ups(block, cluster.share.address)
        notice = bad_ending(offering, ended_at, is_locked=is_locked)
        return [notice] if notice.severity or notice.is_news(block.time) else []

    @cached()
    async def _scheduled_spec(self, block: Block, id_: ClusterId) -> tuple[ClusterSpec, int] | None:
        return await self._platform.registry.scheduled_spec(id_, block=block.number)

    @cached()
    async def _issuer(self, block: Block, id_: ClusterId) -> Address:
        return Address(await self._platform.registry.read("issuerOf", id_, block=block.number))

    async def _reserve_draws(self, cluster: ClusterReading, block: Block) -> list[Notice]:
        return await self._draw_notices(block, cluster.id) if cluster.income.reserve_drawn else []

    @cached()
    async def _draw_notices(self, block: Block, cluster_id: int) -> list[Notice]:
        total = totals.reserve_draws(self._platform, cluster_id)
        draws = self._draws.setdefault(cluster_id, FollowedEvents.of(total))
        return [
            messages.reserve_draw_notice(event, at)
            for event in await draws.until(block.number)
            if (at := await draws.time_of(event)) > block.time - NEWS_SECONDS
        ]


def _pending_hours(cluster: ClusterReading) -> range:
    """The epochs that are reported, but not final yet."""
    reports = cluster.reports
    return range(max(reports.meters.epoch + 1, cluster.registered.first_epoch), reports.next_epoch)
