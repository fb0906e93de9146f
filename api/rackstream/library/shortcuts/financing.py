"""Finances a cluster on a local chain, through the real contracts.

1. The sponsor opens an offering, and the holders subscribe.
2. The offering closes, the shares are issued, and the trustee takes the cluster live.
3. The GPUs pass an acceptance test of one hour, and the escrow pays the supplier.
4. Sponsor and trustee open each loan, and its lender pays the supplier.

Each stage reads the chain first, so the same call continues after an interruption.
"""

import hashlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.chain.sending.repeats import total_of
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import Conflict
from rackstream.domain.telemetry.epochs import epoch_at, epoch_end
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.finance.loans.contract import Facility
from rackstream.finance.loans.plans import borrowing, consents, lending
from rackstream.finance.loans.reader.vehicles import facilities_of, lent_by
from rackstream.finance.offerings import plans as offerings
from rackstream.finance.offerings.contract import Offering, OfferingState, Vehicle
from rackstream.finance.offerings.reader.offerings import OfferingReader, read_loan_limits
from rackstream.finance.offerings.reader.vehicles import vehicle_of
from rackstream.kit.local_node import START_AGAIN
from rackstream.library.shortcuts.deal_terms import GRACE_DAYS, TEST_EPOCHS, DealLoan, DealTerms
from rackstream.library.shortcuts.fast_forward import FastForward
from rackstream.library.shortcuts.offering_setup import DELIVERY_NOTE, open_offering, plain_charter
from rackstream.library.shortcuts.role_play import RolePlay, StandIn
from rackstream.own.clusters import gpu_manifests
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.offering_terms import OfferingPlan, SaleTerms
from rackstream.own.clusters.plans import go_live

_MIN_OPEN_SECONDS: Final = 1_800
"""An order can wait ten minutes for its confirmation, and the holders then need time to pay."""

_DELIVERY_SECONDS: Final = 8 * DAY_SECONDS
PROSPECTUS: Final = hashlib.sha256(b"An offering on a local chain.").digest()


@dataclass(frozen=True, kw_only=True)
class Financing:
    """One deal and its parties. `say` shows the progress of a long wait."""

    parties: RolePlay
    cluster: ClusterFile
    cluster_id: ClusterId
    terms: DealTerms
    registrar: Address
    sponsor: Address
    operator: Address
    trustee: Address
    reporters: Sequence[str]
    say: Callable[[str], None]

    @property
    def _platform(self) -> Platform:
        return self.parties.platform

    @property
    def _offering(self) -> Offering:
        return self._platform.get(Offering)

    async def carry_out(self) -> None:
        """Raises Conflict if the cluster exists with other terms."""
        await self._offer()
        vehicle = await vehicle_of(self._platform, self.cluster_id)
        if (await self._platform.cluster(self.cluster_id)).status is ClusterStatus.FUNDING:
            await self._sell_shares()
            await self._go_live()
        await self._pay_supplier(vehicle)
        facilities = await facilities_of(vehicle)
        for loan in self.terms.loans:
            await self._borrow(loan, facilities[loan.rank - 1])

    async def _offer(self) -> None:
        closes_at = epoch_end(epoch_at(await self._platform.now() + _MIN_OPEN_SECONDS))
        if await self._offering.state_of(self.cluster_id) is not OfferingState.NONE:
            await self._require_same_terms()
            if (await self._platform.cluster(self.cluster_id)).status is not ClusterStatus.PROPOSED:
                await self._require_same_forecast()
                return
            closes_at = (await self._offering.terms_of(self.cluster_id)).closes_at
        await open_offering(
            self.parties.act,
            self.cluster_id,
            replace(
                self.cluster,
                offering=offering_plan(self.cluster, self.terms, self.operator, closes_at),
            ),
            registrar=self.registrar,
            sponsor=self.sponsor,
            trustee=self.trustee,
        )

    async def _require_same_terms(self) -> None:
        terms = self.terms
        subscribed = 0
        for holder, shares in terms.subscriptions.items():
            if (await self._offering.subscription_of(self.cluster_id, holder)).shares == shares:
                subscribed += shares
        totals = await self._offering.totals_of(self.cluster_id)
        limits = await read_loan_limits(Vehicle(self._platform.client, totals.vehicle))
        has_same_loans = tuple(limits.values()) == terms.limits
        for loan in terms.loans if has_same_loans else ():
            facility = Facility(self._platform.client, list(limits)[loan.rank - 1])
            lent_usd6 = (await facility.loan()).lent_usd6
            deposits = await lent_by(self._platform, facility, loan.lender)
            has_same_loans &= total_of(deposits) == lent_usd6
        if subscribed != totals.subscribed_shares or not has_same_loans:
            raise self._exists_with("other holders or loans")

    async def _require_same_forecast(self) -> None:
        reader = OfferingReader(self._platform)
        block = await self._platform.client.block()
        offering = await reader.read(self.cluster_id, block.number)
        wanted = self.cluster.forecast
        if offering and wanted.is_stated:
            published = (await reader.term_sheet(offering, block)).forecast
            if published is None or published.documents != wanted.documents:
                raise self._exists_with("another forecast" if published else "no forecast")

    def _exists_with(self, difference: str) -> Conflict:
        return Conflict(
            f"cluster {self.cluster_id} already exists, with {difference}. Its terms are fixed, so"
            f" choose another symbol. {START_AGAIN}",
            value=self.cluster_id,
        )

    async def _sell_shares(self) -> None:
        parties = self.parties
        cluster_id = self.cluster_id
        for holder, shares in self.terms.subscriptions.items():
            if not (await self._offering.subscription_of(cluster_id, holder)).shares:
                await parties.admit(holder)
                await parties.top_up(holder, shares * self.terms.share_price_usd6)
                await parties.act(holder, offerings.subscribe, cluster_id, shares)
        holders = list(self.terms.subscriptions)
        await parties.confirm(offerings.allotment_step(self._offering, cluster_id, holders))
        forward = await FastForward.start(self._platform, self.say)
        await forward.idle_until(epoch_at((await self._offering.terms_of(cluster_id)).closes_at))
        await parties.act(self.sponsor, offerings.allot, cluster_id)

    async def _go_live(self) -> None:
        assert self.cluster.gpus is not None, "the caller has checked it"
        gpu_manifests.submit_to_any(self.reporters, self.cluster.gpus)
        await self.parties.act(self.trustee, go_live, self.cluster_id, DELIVERY_NOTE)

    async def _pay_supplier(self, vehicle: Vehicle) -> None:
        acceptance = vehicle.step("accept", text="Evaluate the acceptance test of the hardware.")
        # An interruption can leave hours of downtime. They fail one test, and the next one begins.
        while not (await vehicle.hardware()).passed_at:
            await self.parties.confirm(acceptance)
            forward = await FastForward.start(self._platform, self.say)
            await forward.idle_until_final(self.cluster_id, await vehicle.test_ends_with())
            await self.parties.send(self.sponsor, acceptance)
            await forward.wait_until_indexed()
        if await self._offering.releasable_usd6(self.cluster_id):
            await self.parties.act(self.sponsor, offerings.pay_supplier, self.cluster_id)

    async def _borrow(self, loan: DealLoan, facility: Facility) -> None:
        parties = self.parties
        planned = loan.planned
        state = await facility.loan()
        if state.lent_usd6:
            return
        now = await self._platform.now()
        if state.terms.lend_until <= now:
            wanted = borrowing.WantedLoan(
                **planned._asdict(),
                lend_until=epoch_end(epoch_at(now)) + DAY_SECONDS,
                grace_days=GRACE_DAYS,
                payee=(await self._offering.terms_of(self.cluster_id)).payee,
            )
            call = await borrowing.opening(
                self._platform,
                self.cluster_id,
                loan.rank,
                wanted,
                without_refinancing=True,
                beyond_income=True,
            )
            for party in (self.sponsor, self.trustee):
                await parties.act(party, consents.agree, self.cluster_id, call)
            await parties.act(self.sponsor, consents.execute, self.cluster_id, call.id.hex())
        await parties.admit(loan.lender)
        await parties.top_up(loan.lender, planned.principal_usd6)
        await parties.act(
            loan.lender, lending.fund, self.cluster_id, loan.rank, planned.principal_usd6
        )


def offering_plan(
    cluster: ClusterFile, terms: DealTerms, operator: Address, closes_at: int
) -> OfferingPlan:
    """Build the deal's offering. A file's terms are kept, except those that only take time."""
    deliver_by = closes_at + _DELIVERY_SECONDS
    if written := terms.written:
        return replace(
            written,
            sale=replace(written.sale, closes_at=closes_at, deliver_by=deliver_by),
            charter=replace(written.charter, operator=operator, test_epochs=TEST_EPOCHS),
        )
    sale = SaleTerms(
        price_usd6=terms.share_price_usd6,
        soft_cap=terms.shares,
        hard_cap=terms.shares,
        closes_at=closes_at,
        deliver_by=deliver_by,
        on_order_bps=0,
        payee=StandIn.SUPPLIER.address,
        prospectus=PROSPECTUS,
    )
    charter = plain_charter(
        cluster.spec,
        operator=operator,
        transfer_agent=StandIn.TRANSFER_AGENT.address,
        test_epochs=TEST_EPOCHS,
    )
    return OfferingPlan(sale, charter, terms.limits, hardware_usd6=terms.raised_usd6)
