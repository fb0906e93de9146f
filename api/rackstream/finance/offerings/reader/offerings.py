"""Reads the offerings of clusters' shares."""

import asyncio
from collections.abc import Awaitable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

import structlog

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import At, Contract, DecodedEvent
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, Log
from rackstream.domain.errors import ChainError, ContractReverted, InvalidInput, Unavailable
from rackstream.domain.formatting import CENT
from rackstream.domain.revenue.financing_limits import MAX_LTV_BPS
from rackstream.domain.signing.eip712 import address_word
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import BPS, Address, ClusterId
from rackstream.finance.offerings.contract import (
    Hardware,
    Offering,
    OfferingState,
    OfferingTerms,
    OfferingTotals,
    Subscription,
    Vehicle,
    first_block,
)
from rackstream.finance.offerings.lost_wallets import pays_lost_wallets
from rackstream.finance.offerings.promises import Figures, Promises, has_safeguards, promises_of
from rackstream.finance.offerings.terms import TermSheet
from rackstream.kit.caches import cached
from rackstream.own.clusters.deal.forecast import Forecast
from rackstream.own.clusters.governance import governance_of
from rackstream.own.clusters.offering_terms import (
    ALLOTMENT_SECONDS,
    ANY_PAYMENT_BPS,
    SPARE_SYMBOL,
    LoanLimits,
)
from rackstream.own.clusters.reader.assurance import read_assurance
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.clusters.token_issue import is_token_issue
from rackstream.own.platform.known_issues import blocks_everywhere

_log = structlog.get_logger(__name__)


_PARALLEL: Final = 32


@dataclass(frozen=True, slots=True)
class OfferingReading:
    """A cluster's offering at a block. `test_ends_with` is the last epoch of the running acceptance
    test, or 0 before the cluster is live. `has_vote` says whether the holders can vote. It is false
    before contract release 0.4.0. `max_debt_usd6` is the most that its loans allow."""

    cluster_id: ClusterId
    state: OfferingState
    terms: OfferingTerms
    totals: OfferingTotals
    releasable_usd6: int
    hardware: Hardware
    test_ends_with: int
    has_vote: bool
    promises: Promises
    max_debt_usd6: int = 0

    @property
    def is_token_issue(self) -> bool:
        raised_usd6 = self.terms.hard_cap_shares * self.terms.price_usd6
        price_paid_usd6 = self.hardware.price_paid_usd6
        return is_token_issue(raised_usd6=raised_usd6, price_paid_usd6=price_paid_usd6)

    @property
    def first_value_usd6(self) -> int:
        """A share's value at its issue: its price, or its book value in a token issue."""
        if not self.is_token_issue:
            return self.terms.price_usd6
        hardware_usd6 = self.hardware.price_paid_usd6
        debt_usd6 = min(self.max_debt_usd6, hardware_usd6 * MAX_LTV_BPS // BPS)
        return (hardware_usd6 - debt_usd6) // self.terms.hard_cap_shares

    @property
    def awaits_gpus(self) -> bool:
        """Whether the shares are sold, but some GPUs have not passed their acceptance test yet."""
        totals = self.totals
        return self.state is OfferingState.SOLD and totals.accepted_gpus < totals.planned_gpus

    @property
    def missing_gpus(self) -> int:
        return self.totals.planned_gpus - self.totals.accepted_gpus

    @property
    def is_short(self) -> bool:
        """Whether the cluster runs, but the delivery date has passed with GPUs missing."""
        return self.state is OfferingState.SETTLED and self.missing_gpus > 0

    @property
    def has_ended(self) -> bool:
        return self.state in (OfferingState.SETTLED, OfferingState.FAILED)

    @property
    def has_ended_badly(self) -> bool:
        return self.is_short or self.state is OfferingState.FAILED

    @property
    def spent_usd6(self) -> int:
        """The subscribers' money that the supplier keeps, once the offering has ended."""
        totals = self.totals
        has_failed = self.state is OfferingState.FAILED
        return (totals.released_usd6 if has_failed else totals.due_usd6) - totals.returned_usd6

    @property
    def unrefunded_usd6(self) -> int:
        """The refunds that an ended offering still owes. Their rounding can leave under a cent."""
        subscribed_usd6 = self.totals.subscribed_shares * self.terms.price_usd6
        usd6 = subscribed_usd6 - self.spent_usd6 - self.totals.refunded_usd6
        return usd6 if usd6 >= CENT else 0

    def lost_advance_down(self, shares: int) -> int:
        """Return what the supplier keeps for missing GPUs, of the price of these issued shares."""
        totals = self.totals
        if not (self.has_ended_badly and totals.issued_shares):
            return 0
        raised_usd6 = totals.issued_shares * self.terms.price_usd6
        delivered_usd6 = raised_usd6 * totals.accepted_gpus // totals.planned_gpus
        return max(self.spent_usd6 - delivered_usd6, 0) * shares // totals.issued_shares


@dataclass(frozen=True, slots=True)
class SubscriptionReading:
    """An account's subscription. `refundable_usd6` is the amount that a refund would pay now."""

    cluster_id: ClusterId
    subscription: Subscription
    refundable_usd6: int


class OfferingReader:
    """Reads offerings from the chain. Finds none if the platform has no Offering contract."""

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self.contract = platform.find(Offering)
        self._offers: FollowedEvents | None = None
        self._subscriptions: FollowedEvents | None = None
        self._cancellations: FollowedEvents | None = None
        self._exclusions: dict[Address, FollowedEvents] = {}
        self._rules: dict[Address, tuple[bool, str | None, Figures]] = {}
        if self.contract is not None:
            start = first_block(platform)
            self._offers = FollowedEvents(self.contract, ["SharesOffered"], start)
            self._subscriptions = FollowedEvents(self.contract, ["SharesSubscribed"], start)
            self._cancellations = FollowedEvents(self.contract, ["OfferingCancelled"], start)

    async def offered(self, block: int, closes_after: int = 0) -> list[ClusterId]:
        """List the ids of all clusters that have or had an offering. With `closes_after`, list only
        those whose offering closes after that Unix time."""
        if not self._offers:
            return []
        events = await self._offers.until(block)
        return sorted(
            ClusterId(event.fields["clusterId"])
            for event in events
            if event.fields["terms"].closesAt > closes_after
        )

    async def read(self, cluster_id: ClusterId, block: At) -> OfferingReading | None:
        offering = self.contract
        if offering is None:
            return None
        state, terms, totals, releasable = await asyncio.gather(
            offering.state_of(cluster_id, block=block),
            offering.terms_of(cluster_id, block=block),
            offering.totals_of(cluster_id, block=block),
            offering.releasable_usd6(cluster_id, block=block),
        )
        if state is OfferingState.NONE:
            return None
        vehicle = Vehicle(self._platform.client, totals.vehicle)
        hardware, test_ends_with = await asyncio.gather(
            vehicle.hardware(block=block), vehicle.test_ends_with(block=block)
        )
        is_undelivered = totals.accepted_gpus < totals.planned_gpus
        risks_advance = (
            terms.on_order_bps > 0 and is_undelivered and state is not OfferingState.SETTLED
        )
        has_vote, promises = await self.rules(
            vehicle, block, deliver_by=terms.deliver_by, risks_advance=risks_advance
        )
        loans = (await self.loan_limits(vehicle.address)).values()
        return OfferingReading(
            cluster_id=cluster_id,
            state=state,
            terms=terms,
            totals=totals,
            releasable_usd6=releasable,
            hardware=hardware,
            test_ends_with=test_ends_with,
            has_vote=has_vote,
            promises=promises,
            max_debt_usd6=sum(loan.principal_usd6 for loan in loans if not loan.is_spare),
        )

    async def ended_at(self, offering: OfferingReading, block: Block) -> int:
        """Return the Unix time at which a failed or settled offering ended."""
        terms = offering.terms
        if offering.state is OfferingState.FAILED and self._cancellations:
            for event in await self._cancellations.until(block.number):
                if event.fields["clusterId"] == offering.cluster_id:
                    return await self._cancellations.time_of(event)
        if offering.totals.subscribed_shares < terms.soft_cap_shares:
            return terms.closes_at
        if offering.totals.issued_shares < terms.soft_cap_shares:
            return terms.closes_at + ALLOTMENT_SECONDS
        return terms.deliver_by

    async def rules(
        self, vehicle: Vehicle, block: At, *, deliver_by: int = 0, risks_advance: bool = True
    ) -> tuple[bool, Promises]:
        """Return whether a Vehicle's holders can vote, and the promises of its contract release."""
        if vehicle.address not in self._rules:
            code = await vehicle.client.code_at(vehicle.address)
            hardware = await vehicle.hardware()
            release = self._platform.releases.find_by_code(Vehicle.ABI, code)
            has_vote = await governance_of(vehicle, block=block) is not None
            caps = (await vehicle.read("routineLimits"))[1:] if has_vote else (0, 0)
            loans = list((await self.loan_limits(vehicle.address)).values())
            shared = (
                pays_lost_wallets(self._platform),
                has_safeguards(self._platform),
                blocks_everywhere(self._platform),
            )
            figures = Figures(hardware.price_paid_usd6, caps[0], caps[1], loans, 0, *shared)
            self._rules[vehicle.address] = has_vote, release.name if release else None, figures
        has_vote, name, figures = self._rules[vehicle.address]
        figures = replace(figures, deliver_by=deliver_by, risks_advance=risks_advance)
        return has_vote, promises_of(name, figures)

    @cached()
    async def loan_limits(self, vehicle: Address) -> dict[Address, LoanLimits]:
        return await read_loan_limits(Vehicle(self._platform.client, vehicle))

    @cached()
    async def _margin(self, vehicle: Address) -> int:
        return await Vehicle(self._platform.client, vehicle).read("DISPUTE_MARGIN_SECONDS")

    async def term_sheet(self, offering: OfferingReading, block: Block) -> TermSheet:
        platform = self._platform
        at = block.number
        registry = platform.registry
        identities = platform.identity
        constituted, cluster, (spec, _), loans, available_only = await asyncio.gather(
            self.constitution(offering.cluster_id, at),
            registry.cluster(offering.cluster_id, block=at),
            registry.spec_at(offering.cluster_id, epoch_at(block.time), block=at),
            self.loan_limits(offering.totals.vehicle),
            platform.waterfall.pays_available_only(offering.cluster_id, block=at),
        )
        if offering.awaits_gpus:
            # The price and the loans are those of all planned GPUs.
            spec = replace(spec, gpu_count=offering.totals.planned_gpus)
        share = cluster.share
        assert share is not None, "a Vehicle offers only a registered share"
        limits = await identities.read("limitsOf", share, block=at)
        excluded = {}
        if limits.excludesCountries:
            names = ["CountryExclusionChanged"]
            start = constituted.log.block_number
            changes = FollowedEvents(identities, names, start, [address_word(share)])
            for change in await self._exclusions.setdefault(share, changes).until(at):
                excluded[change.fields["country"]] = change.fields["excluded"]
        countries = sorted(country for country, is_excluded in excluded.items() if is_excluded)
        charter = constituted.fields["charter"]
        assurance = await read_assurance(platform, offering.cluster_id, spec.gpu_model, block)
        return TermSheet(
            sale=offering.terms,
            spec=spec,
            charter=charter,
            limits=limits,
            excluded_countries=countries,
            loans=list(loans.values()),
            now=block.time,
            assurance=assurance,
            promises=offering.promises.holders,
            has_vote=offering.has_vote,
            margin_seconds=await self._margin(offering.totals.vehicle) if offering.has_vote else 0,
            pays_available_only=bool(available_only),
            forecast=await self._forecast(constituted.log.tx_hash, constituted.log.block_number),
            subscribed_shares=offering.totals.subscribed_shares,
            is_token_issue=offering.is_token_issue,
        )

    @cached()
    async def _forecast(self, tx_hash: bytes, block: int) -> Forecast | None:
        """Read the forecast from the data of the transaction that fixed the terms."""
        with suppress(InvalidInput):
            return Forecast.find(await self._platform.client.calldata(tx_hash, block))
        return None

    async def constitution(self, cluster_id: ClusterId, block: int) -> DecodedEvent:
        """Find the event that records a cluster's charter. No contract view returns the charter."""
        for offer in await self._offers.until(block) if self._offers else ():
            if offer.fields["clusterId"] == cluster_id:
                return await self._constitution(offer.fields["vehicle"], offer.log)
        raise Unavailable(
            f"the RPC node did not return the event with the offering terms of cluster"
            f" {cluster_id}: try another node"
        )

    @cached()
    async def _constitution(self, vehicle: Address, offer: Log) -> DecodedEvent:
        contract = Vehicle(self._platform.client, vehicle)
        at = offer.block_number
        for event in await contract.events(["VehicleConstituted"], from_block=at, to_block=at):
            return event
        raise Unavailable(
            f"the RPC node did not return the event with the offering terms of the issuer"
            f" {vehicle}: try another node"
        )

    async def subscription(
        self, cluster_id: ClusterId, investor: Address, block: int
    ) -> SubscriptionReading | None:
        if self.contract is None:
            return None
        subscription, refundable = await asyncio.gather(
            self.contract.subscription_of(cluster_id, investor, block=block),
            self.contract.refundable_usd6(cluster_id, investor, block=block),
        )
        if not subscription.shares:
            return None
        return SubscriptionReading(cluster_id, subscription, refundable)

    async def subscribers(self, cluster_id: ClusterId, block: int) -> list[Address]:
        """List all accounts that have ever subscribed, in the order of their first subscription."""
        if self._subscriptions is None:
            return []
        events = await self._subscriptions.until(block)
        return list(
            dict.fromkeys(
                Address(event.fields["investor"])
                for event in events
                if event.fields["clusterId"] == cluster_id
            )
        )


async def read_loan_limits(vehicle: Vehicle) -> dict[Address, LoanLimits]:
    """Read the upper limits of each of a Vehicle's loans, the most senior first."""
    limits: dict[Address, LoanLimits] = {}
    for address in await vehicle.facilities():
        facility = Contract(vehicle.client, address, "Facility")
        limits[address] = LoanLimits(
            await facility.read("PRINCIPAL_LIMIT_USD6"),
            await facility.read("RATE_LIMIT_BPS"),
            is_spare=bool(limits) and (await facility.read("symbol")).startswith(SPARE_SYMBOL),
            payment_bps=await payment_limit_bps(facility),
        )
    return limits


async def payment_limit_bps(facility: Contract) -> int:
    """The largest payment allowed in one period of a loan, in 1/10,000 of the amount lent."""
    try:
        return int(await facility.read("PAYMENT_LIMIT_BPS"))
    except ContractReverted:
        return ANY_PAYMENT_BPS


class OfferingCache:
    """Caches offerings by block, for the pages and the REST API."""

    def __init__(self, platform: Platform) -> None:
        self.reader = OfferingReader(platform)

    async def offered(self, reading: BlockReader) -> list[ClusterId]:
        return await self.reader.offered(reading.block.number)

    async def offering(self, reading: BlockReader, cluster_id: int) -> OfferingReading | None:
        """Return a cluster's offering, or None if it has none. Raises UnknownCluster."""
        return await self.at(reading.block, reading.known(cluster_id))

    async def offerings(
        self, reading: BlockReader, clusters: Sequence[ClusterId]
    ) -> list[OfferingReading]:
        found = await map_concurrently(partial(self.offering, reading), clusters, _PARALLEL)
        return [offering for offering in found if offering is not None]

    @cached()
    async def term_sheet(self, block: Block, offering: OfferingReading) -> TermSheet:
        return await self.reader.term_sheet(offering, block)

    async def at(self, block: Block, cluster_id: ClusterId) -> OfferingReading | None:
        """Like `read`, but return None if the cluster's contracts are broken."""
        return await unless_broken(self.read(block, cluster_id), cluster_id)

    @cached()
    async def read(self, block: Block, cluster_id: ClusterId) -> OfferingReading | None:
        return await self.reader.read(cluster_id, block.number)


async def unless_broken[Read](
    reading: Awaitable[Read | None], cluster_id: ClusterId
) -> Read | None:
    """Await a read of a cluster's contracts. If that fails, log a warning and return None.

    Sponsors deploy their own Vehicles, and a broken one must not affect other clusters.
    """
    try:
        return await reading
    except ChainError as error:
        _log.warning("financing left out", cluster=cluster_id, reason=error.message)
        return None
