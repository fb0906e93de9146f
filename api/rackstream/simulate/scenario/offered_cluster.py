"""Deploys the contracts, offers a cluster's shares, installs and tests its GPUs, and makes
loans."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from rackstream.chain.contracts import ZERO_ADDRESS, Contract
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.financing_limits import MAX_LOANS
from rackstream.domain.revenue.repayment_tables import level_payments
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import (
    BPS,
    DAY_SECONDS,
    EPOCH_SECONDS,
    LOCAL_CHAIN_ID,
    UINT256_MAX,
    YEAR_SECONDS,
    ClusterId,
)
from rackstream.finance.offerings.reader.vehicles import vehicle_of
from rackstream.kit.processes import Supervisor
from rackstream.library.shortcuts.bulk_reports import BulkReports
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.offering_terms import (
    MAX_PRINCIPAL_USD6,
    LoanLimits,
    OfferingPlan,
    SaleTerms,
)
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import spec_of
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.local_chain import ExternalNode
from rackstream.simulate.localnet.setup import offering as local_offering
from rackstream.simulate.localnet.setup import platform as local_platform
from rackstream.simulate.localnet.setup.actors import Actors, actors_on
from rackstream.simulate.scenario.plan import (
    LIFE_SECONDS,
    MAX_RIVALS,
    MONTH_SECONDS,
    TEST_DAYS,
    LifePlan,
    LoanPlan,
    split_evenly,
)
from rackstream.simulate.scenario.quiet_chain import PlannedCall, QuietChain, call

DEPLOYER: Final = Account(dev_accounts.DEPLOYER, "deployer")
SPONSOR: Final = Account(dev_accounts.ISSUER, "sponsor")
OPERATOR: Final = Account(dev_accounts.OPERATOR, "operator")
TRUSTEE: Final = Account(dev_accounts.TRUSTEE, "trustee")
CUSTOMER: Final = dev_accounts.CUSTOMERS[0]
ANYONE: Final = dev_accounts.KEEPER_ACCOUNT
SUPPLIER: Final = Account(30, "supplier")
BUYER: Final = Account(31, "buyer of used GPUs")
LENDERS: Final = tuple(Account(32 + number, f"lender {number + 1}") for number in range(MAX_LOANS))
RIVALS: Final = tuple(Account(36 + number, f"bidder {number + 1}") for number in range(MAX_RIVALS))
NEW_OPERATOR: Final = Account(39, "new operator")
_WEIGHTS: Final = (40, 25, 20, 10, 5)
"""Each investor's part of the offering, in per cent."""

OPEN_DAYS = 30
DELIVERY_DAYS = 60
LATEST_DAYS = 100
"""The offering is open for OPEN_DAYS. The GPUs arrive DELIVERY_DAYS after it closes. The delivery
deadline is LATEST_DAYS after it closes."""

_REPORTER: Final = dev_accounts.REPORTERS[0]
_NOTICE_DAYS: Final = 8
_DOCUMENT: Final = keccak256(b"a document of a scenario")


@dataclass(frozen=True)
class Investor:
    """An investor who subscribed for a number of whole shares."""

    account: Account
    shares: int


@dataclass(frozen=True)
class OfferedCluster:
    chain: QuietChain
    plan: LifePlan
    platform: Platform
    """The platform. Its chain client is closed, so make all calls through `chain`."""
    offering: Contract
    vehicle: Contract
    governor: Contract
    auction: Contract
    share: Contract
    facilities: tuple[Contract, ...]
    cluster_id: ClusterId
    investors: tuple[Investor, ...]
    offered_at: int
    reports: BulkReports

    @property
    def closes_at(self) -> int:
        return self.offered_at + OPEN_DAYS * DAY_SECONDS

    @property
    def deliver_by(self) -> int:
        return self.closes_at + LATEST_DAYS * DAY_SECONDS

    @property
    def live_at(self) -> int:
        """The time at which the GPUs are installed. Measuring starts with the next whole hour."""
        return self.closes_at + DELIVERY_DAYS * DAY_SECONDS

    def consent(
        self,
        offices: Sequence[Account],
        target: Contract,
        function: str,
        *args: object,
        agreed: bool = True,
    ) -> list[PlannedCall]:
        """Plan the calls by which the parties approve, or object to, a call of the Vehicle."""
        data = target.encode(function, *args)
        return [
            call(office.address, self.vehicle, "consent", target.address, data, agreed)
            for office in offices
        ]

    def act(self, target: Contract, function: str, *args: object) -> PlannedCall:
        """Let the Vehicle make a call that the parties have consented to."""
        data = target.encode(function, *args)
        return call(ANYONE.address, self.vehicle, "act", target.address, data)


def offer(chain: QuietChain, plan: LifePlan, genesis_time: int) -> OfferedCluster:
    """Deploy everything, offer the shares, and give everybody the money to pay with."""

    async def set_up(records: Path) -> OfferedCluster:
        async with actors_on(ExternalNode(chain.url), Supervisor(print), records) as actors:
            await local_platform.deploy(actors)
            await local_platform.register_reporters(actors, [_REPORTER])
            return await _offer(actors, chain, plan, genesis_time + DAY_SECONDS)

    with TemporaryDirectory() as records:
        offered = asyncio.run(set_up(Path(records)))
    chain.take_over()
    chain.at(offered.offered_at, _funding(offered))
    return offered


async def _offer(
    actors: Actors, chain: QuietChain, plan: LifePlan, offered_at: int
) -> OfferedCluster:
    """Open the offering, and admit all the investors, lenders, bidders and the buyer."""
    platform = actors.platform
    cluster_id = ClusterId(1)
    cluster = _cluster(plan, closes_at=offered_at + OPEN_DAYS * DAY_SECONDS)
    await local_offering.offer(actors, cluster_id, cluster, SPONSOR)
    vehicle = await vehicle_of(platform, cluster_id)
    facilities = [platform.contract("Facility", loan) for loan in await vehicle.facilities()]
    parts = zip(dev_accounts.HOLDERS, split_evenly(plan.shares, _WEIGHTS), strict=False)
    investors = tuple(Investor(account, part) for account, part in parts if part)
    others = *LENDERS[: len(facilities)], *RIVALS[: len(plan.rivals_usd6)], BUYER
    for account in (*(holder.account for holder in investors), *others):
        await actors.admit(account, days=20 * 365)
    domain = oracle_domain(LOCAL_CHAIN_ID, platform.oracle.address)
    set_id = await platform.oracle.reporter_set_id()
    return OfferedCluster(
        chain=chain,
        plan=plan,
        platform=platform,
        offering=platform.contract("Offering"),
        vehicle=vehicle,
        governor=platform.contract("HolderGovernor", await vehicle.read("governor")),
        auction=platform.contract("Auction", await vehicle.read("auction")),
        share=await platform.share(cluster_id),
        facilities=tuple(facilities),
        cluster_id=cluster_id,
        investors=investors,
        offered_at=offered_at,
        reports=BulkReports(domain, _REPORTER.signer, set_id),
    )


def _cluster(plan: LifePlan, closes_at: int) -> ClusterFile:
    """Describe the cluster and its offering, as a sponsor's file would."""
    sale = SaleTerms(
        price_usd6=plan.share_price_usd6,
        soft_cap=plan.shares,
        hard_cap=plan.shares,
        closes_at=closes_at,
        deliver_by=closes_at + LATEST_DAYS * DAY_SECONDS,
        on_order_bps=plan.on_order_bps,
        payee=SUPPLIER.address,
        prospectus=_DOCUMENT,
    )
    spec = _spec(plan)
    charter = local_offering.charter_for(spec, OPERATOR, TEST_DAYS * DAY_SECONDS // EPOCH_SECONDS)
    loans = tuple(
        LoanLimits.over(
            loan.principal_usd6 or refinancing_ceiling_usd6(plan), loan.rate_bps, loan.payments
        )
        for loan in plan.facilities
    )
    offering = OfferingPlan(sale, charter, loans, plan.price_usd6)
    return ClusterFile(
        name="Scenario",
        symbol="RACKS",
        issuer=None,
        authorised_shares=plan.shares * UNIT,
        spec=spec,
        gpus=None,
        offering=offering,
    )


def refinancing_ceiling_usd6(plan: LifePlan) -> int:
    """Return the most that the senior loan can owe at its refinancing: principal plus interest."""
    assert plan.refinancing is not None
    loan = plan.loans[0]
    seconds = plan.refinancing.month * MONTH_SECONDS
    interest = -(-loan.principal_usd6 * loan.rate_bps * seconds // (BPS * YEAR_SECONDS))
    return min(loan.principal_usd6 + interest, MAX_PRINCIPAL_USD6)


def opening(loan: LoanPlan, until: int, payee: str) -> tuple[object, list[int]]:
    """Build the arguments of `Facility.open`. Lenders can deposit before `until`."""
    terms = (loan.principal_usd6, loan.rate_bps, until, 60 * DAY_SECONDS, payee, ZERO_ADDRESS)
    return terms, list(level_payments(loan.rate_bps, loan.payments))


def _first_loans(offered: OfferedCluster) -> list[tuple[Account, LoanPlan, Contract]]:
    """List the lender, terms and facility of each loan that pays for the GPUs."""
    loans = zip(LENDERS, offered.plan.facilities, offered.facilities, strict=False)
    return [(lender, loan, facility) for lender, loan, facility in loans if loan.principal_usd6]


def _spec(plan: LifePlan) -> dict[str, bytes | int]:
    """Build the cluster's specification, without the GPUs' serial numbers."""
    return spec_of("H100-SXM5-80GB", "eu-north-1", plan.gpus, plan.gpu_price_usd6, None) | {
        "gpuMaxPowerWatts": plan.watts,
        "gpuIdlePowerWatts": plan.idle_watts,
        "pueBps": plan.pue_bps,
        "tariffUsd6PerKwh": plan.tariff_usd6,
        "contractedRateUsd6PerGpuHour": plan.other_cost_usd6,
        "reserveShareBps": plan.reserve_bps,
        "depreciationLifeSeconds": LIFE_SECONDS,
        "reserveTargetUsd6": plan.reserve_target_usd6,
    }


def _funding(offered: OfferedCluster) -> list[PlannedCall]:
    """Plan the calls that give each payer its dollars, and let the right contract spend them."""
    plan = offered.plan
    platform = offered.platform
    loans = zip(LENDERS, plan.facilities, offered.facilities, strict=False)
    bids = [(BUYER, plan.bid_usd6), *zip(RIVALS, plan.rival_bids_usd6, strict=False)]
    needs = [
        *(
            (investor.account, investor.shares * plan.share_price_usd6, offered.offering)
            for investor in offered.investors
        ),
        *((lender, loan.principal_usd6, facility) for lender, loan, facility in loans),
        (CUSTOMER, 10**18, platform.waterfall),
        *((bidder, bid, offered.auction) for bidder, bid in bids),
    ]
    coin = platform.contract("TestUsd")
    calls = []
    for account, amount, payee in needs:
        if amount:
            calls.append(call(DEPLOYER.address, coin, "mint", account.address, amount))
        calls.append(call(account.address, coin, "approve", payee.address, UINT256_MAX))
    return calls


def sell_shares(offered: OfferedCluster) -> None:
    """Subscribe for the shares, allot them, and pay the supplier's advance."""
    chain = offered.chain
    cluster = offered.cluster_id
    shares = {investor.account.address: investor.shares for investor in offered.investors}
    subscriptions = [
        call(wallet, offered.offering, "subscribe", cluster, wallet, count)
        for wallet, count in shares.items()
    ]
    chain.at(offered.offered_at + DAY_SECONDS, subscriptions)
    calls = [call(ANYONE.address, offered.offering, "allot", cluster, list(shares))]
    if offered.plan.on_order_bps:
        calls.append(call(ANYONE.address, offered.offering, "release", cluster))
    chain.at(offered.closes_at, calls)


def install(offered: OfferedCluster) -> int:
    """Register the GPUs, go live and open the loans. Return the time when measuring starts."""
    chain = offered.chain
    live_at = offered.live_at
    spec = _spec(offered.plan) | {"gpuSetRoot": _DOCUMENT}
    schedule = call(
        TRUSTEE.address, offered.vehicle, "scheduleSpec", live_at // EPOCH_SECONDS, spec
    )
    chain.at(live_at - _NOTICE_DAYS * DAY_SECONDS, [schedule])
    calls = [call(TRUSTEE.address, offered.vehicle, "goLive", _DOCUMENT)]
    for _, loan, facility in _first_loans(offered):
        terms, table = opening(loan, live_at + 2 * TEST_DAYS * DAY_SECONDS, SUPPLIER.address)
        calls += offered.consent((SPONSOR, TRUSTEE), facility, "open", terms, table)
        calls.append(offered.act(facility, "open", terms, table))
    chain.at(live_at, calls)
    return live_at + EPOCH_SECONDS


def accept_and_lend(offered: OfferedCluster) -> list[PlannedCall]:
    """Plan the calls that accept the GPUs, pay for them and fund the loans. The reports of the
    acceptance test must be posted first."""
    calls = [call(ANYONE.address, offered.vehicle, "accept")]
    if offered.plan.on_order_bps < BPS:
        calls.append(call(ANYONE.address, offered.offering, "release", offered.cluster_id))
    return calls + [
        call(lender.address, facility, "deposit", loan.principal_usd6, lender.address)
        for lender, loan, facility in _first_loans(offered)
    ]
