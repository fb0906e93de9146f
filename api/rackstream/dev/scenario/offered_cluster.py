"""Deploys the contracts, and takes a cluster from its prospectus to tested GPUs and their loans."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from rackstream.chain import roles
from rackstream.chain.contracts import ZERO_ADDRESS, Contract
from rackstream.chain.platform import Platform
from rackstream.dev.localnet import dev_accounts
from rackstream.dev.localnet.dev_accounts import Account
from rackstream.dev.localnet.local_chain import ExternalNode
from rackstream.dev.localnet.setup import platform as local_platform
from rackstream.dev.localnet.setup.actors import Actors, actors_on
from rackstream.dev.scenario.hourly_reports import HourlyReports
from rackstream.dev.scenario.plan import (
    BPS,
    DAY,
    HOUR,
    LIFE_SECONDS,
    MAX_LOANS,
    MAX_RIVALS,
    MONTH_SECONDS,
    TEST_DAYS,
    YEAR_SECONDS,
    LifePlan,
    LoanPlan,
    split_evenly,
)
from rackstream.dev.scenario.quiet_chain import PlannedCall, QuietChain, call
from rackstream.domain.revenue.repayment_tables import level_payments, max_payment_bps
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.signing.hashing import keccak256
from rackstream.kit.processes import Supervisor
from rackstream.types import LOCAL_CHAIN_ID, ClusterId

DEPLOYER: Final = Account(dev_accounts.DEPLOYER, "deployer")
REGISTRAR: Final = Account(dev_accounts.REGISTRAR, "registrar")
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

OPEN_DAYS, DELIVERY_DAYS, LATEST_DAYS = 30, 60, 100
"""The length of the offering, then the days from its end to the delivery and to its deadline."""

_REPORTER: Final = dev_accounts.REPORTERS[0]
_CORE: Final = ("Authority", "ClusterRegistry", "IdentityRegistry", "MetricsOracle", "Waterfall")
_NOTICE_DAYS: Final = 8
_UNLIMITED: Final = 2**256 - 1
_MAX_PRINCIPAL_USD6: Final = 10**17
_SHARE: Final = 10**6
_DOCUMENT: Final = keccak256(b"a document of a scenario")


@dataclass(frozen=True)
class Investor:
    """An investor who subscribed whole shares."""

    account: Account
    shares: int


@dataclass(frozen=True)
class OfferedCluster:
    """A cluster whose shares are offered."""

    chain: QuietChain
    plan: LifePlan
    platform: Platform
    """The platform, whose client is closed. Make all calls through `chain`."""
    offering: Contract
    vehicle: Contract
    governor: Contract
    auction: Contract
    share: Contract
    facilities: tuple[Contract, ...]
    cluster_id: ClusterId
    investors: tuple[Investor, ...]
    offered_at: int
    reports: HourlyReports

    @property
    def closes_at(self) -> int:
        return self.offered_at + OPEN_DAYS * DAY

    @property
    def deliver_by(self) -> int:
        return self.closes_at + LATEST_DAYS * DAY

    @property
    def live_at(self) -> int:
        """The time at which the GPUs are installed. Measuring starts with the next whole hour."""
        return self.closes_at + DELIVERY_DAYS * DAY

    def consent(
        self,
        offices: Sequence[Account],
        target: Contract,
        function: str,
        *args: object,
        agreed: bool = True,
    ) -> list[PlannedCall]:
        """Plan the calls by which the offices approve, or object to, a call of the Vehicle."""
        data = target.encode(function, *args)
        return [
            call(office.address, self.vehicle, "consent", target.address, data, agreed)
            for office in offices
        ]

    def act(self, target: Contract, function: str, *args: object) -> PlannedCall:
        """Let the Vehicle make a call that the offices have consented to."""
        data = target.encode(function, *args)
        return call(ANYONE.address, self.vehicle, "act", target.address, data)


def offer(chain: QuietChain, plan: LifePlan, genesis_time: int) -> OfferedCluster:
    """Deploy everything and offer the shares."""

    async def set_up(records: Path) -> OfferedCluster:
        async with actors_on(ExternalNode(chain.url), Supervisor(print), records) as actors:
            await local_platform.deploy(actors)
            await local_platform.register_reporters(actors, [_REPORTER])
            return await _register(actors, chain, plan, genesis_time + DAY)

    with TemporaryDirectory() as records:
        offered = asyncio.run(set_up(Path(records)))
    chain.take_over()
    chain.at(offered.offered_at, _prospectus(offered))
    return offered


async def _register(
    actors: Actors, chain: QuietChain, plan: LifePlan, offered_at: int
) -> OfferedCluster:
    """Deploy and register the cluster's contracts, and admit everybody who will hold something."""
    platform, cluster_id = actors.platform, ClusterId(1)
    address_of, stablecoin = platform.deployment.address_of, platform.stablecoin.address

    async def create(name: str, *arguments: object) -> Contract:
        data = platform.creation(name, *arguments, text=name).data
        receipt = await actors.chain.send(DEPLOYER.signer, None, data)
        return platform.contract(name, receipt.contract_address)

    async def as_registrar(contract: Contract, function: str, *arguments: object) -> None:
        await actors.chain.call(REGISTRAR.signer, contract, function, *arguments)

    core = [*map(address_of, _CORE)]
    others = map(address_of, ("CapitalProceeds", "RelatedParties", "Offering"))
    vehicle = await create("Vehicle", [*core, *others, stablecoin], SPONSOR.address)
    registry, trustee_role = platform.registry, roles.over(roles.TRUSTEE, cluster_id)
    authorised = plan.shares * _SHARE
    await as_registrar(registry, "registerCluster", vehicle.address, authorised, _spec(plan))
    await as_registrar(platform.authority, "grantRole", trustee_role, TRUSTEE.address, 0)
    extension = address_of("ShareExtension")
    share = await create("ClusterShare", "Scenario", "RACKS", cluster_id, extension)
    await as_registrar(registry, "registerShare", cluster_id, share.address)
    governor = await create("HolderGovernor", vehicle.address, cluster_id)
    await actors.chain.call(SPONSOR.signer, vehicle, "prepare", governor.address, True)
    facilities = []
    for number, loan in enumerate(plan.facilities, 1):
        names = f"Loan {number}", f"LOAN{cluster_id}"
        ceiling = loan.principal_usd6 or refinancing_ceiling_usd6(plan), loan.rate_bps
        payment = max_payment_bps(loan.rate_bps, level_payments(loan.rate_bps, loan.payments))
        arguments = *names, vehicle.address, cluster_id, *ceiling, payment, [*core, stablecoin]
        facilities.append(await create("Facility", *arguments))
    parts = zip(dev_accounts.HOLDERS, split_evenly(plan.shares, _WEIGHTS), strict=False)
    investors = tuple(Investor(account, part) for account, part in parts if part)
    bidders = [*RIVALS[: len(plan.rivals_usd6)], BUYER]
    for account in (
        *(holder.account for holder in investors),
        *LENDERS[: len(facilities)],
        *bidders,
    ):
        await actors.admit(account, days=20 * 365)
    domain = oracle_domain(LOCAL_CHAIN_ID, platform.oracle.address)
    set_id = await platform.oracle.reporter_set_id()
    return OfferedCluster(
        chain=chain,
        plan=plan,
        platform=platform,
        offering=platform.contract("Offering"),
        vehicle=vehicle,
        governor=governor,
        auction=platform.contract("Auction", await vehicle.read("auction")),
        share=share,
        facilities=tuple(facilities),
        cluster_id=cluster_id,
        investors=investors,
        offered_at=offered_at,
        reports=HourlyReports(domain, _REPORTER.signer, set_id, cluster_id, plan.gpus),
    )


def refinancing_ceiling_usd6(plan: LifePlan) -> int:
    """Return the most that the senior loan can owe at its refinancing: principal plus interest."""
    assert plan.refinancing is not None
    loan, seconds = plan.loans[0], plan.refinancing.month * MONTH_SECONDS
    interest = -(-loan.principal_usd6 * loan.rate_bps * seconds // (BPS * YEAR_SECONDS))
    return min(loan.principal_usd6 + interest, _MAX_PRINCIPAL_USD6)


def opening(loan: LoanPlan, until: int, payee: str) -> tuple[object, list[int]]:
    """The arguments of a facility's `open`. Lenders can deposit before `until`."""
    terms = (loan.principal_usd6, loan.rate_bps, until, 60 * DAY, payee, ZERO_ADDRESS)
    return terms, list(level_payments(loan.rate_bps, loan.payments))


def _first_loans(offered: OfferedCluster) -> list[tuple[Account, LoanPlan, Contract]]:
    """Lender, terms and facility of each loan that pays for the GPUs."""
    loans = zip(LENDERS, offered.plan.facilities, offered.facilities, strict=False)
    return [(lender, loan, facility) for lender, loan, facility in loans if loan.principal_usd6]


def _spec(plan: LifePlan) -> dict[str, bytes | int]:
    """The cluster's specification before the GPUs' serial numbers are known."""
    return {
        "gpuModel": b"H100-SXM5-80GB".ljust(32, b"\0"),
        "region": b"eu-north-1".ljust(32, b"\0"),
        "gpuSetRoot": bytes(32),
        "documentsRoot": bytes(32),
        "gpuCount": plan.gpus,
        "gpuMaxPowerWatts": plan.watts,
        "gpuIdlePowerWatts": plan.idle_watts,
        "pueBps": plan.pue_bps,
        "tariffUsd6PerKwh": plan.tariff_usd6,
        "contractedRateUsd6PerGpuHour": plan.other_cost_usd6,
        "reserveShareBps": plan.reserve_bps,
        "depreciationLifeSeconds": LIFE_SECONDS,
        "pricePaidUsd6": plan.price_usd6,
        "reserveTargetUsd6": plan.reserve_target_usd6,
    }


def _prospectus(offered: OfferedCluster) -> list[PlannedCall]:
    """Fix the terms, open the funding, and give everybody the money to pay with."""
    plan, platform = offered.plan, offered.platform
    charter = {
        "operator": OPERATOR.address,
        "transferAgent": SPONSOR.address,
        "maxTariffUsd6PerKwh": plan.tariff_usd6,
        "maxContractedRateUsd6PerGpuHour": plan.other_cost_usd6,
        "testEpochs": TEST_DAYS * DAY // HOUR,
        "limits": {
            "minHolding": 0,
            "maxHolding": 0,
            "maxHolders": 0,
            "lockedUntilDay": [0, 0, 0],
            "excludesCountries": False,
        },
        "excludedCountries": [],
    }
    terms = {
        "priceUsd6": plan.share_price_usd6,
        "softCapShares": plan.shares,
        "hardCapShares": plan.shares,
        "closesAt": offered.closes_at,
        "deliverBy": offered.deliver_by,
        "onOrderBps": plan.on_order_bps,
        "payee": SUPPLIER.address,
        "prospectus": _DOCUMENT,
    }
    loans = list(zip(LENDERS, plan.facilities, offered.facilities, strict=False))
    needs = [
        *(
            (investor.account, investor.shares * plan.share_price_usd6, offered.offering)
            for investor in offered.investors
        ),
        *((lender, loan.principal_usd6, facility) for lender, loan, facility in loans),
        (CUSTOMER, 10**18, platform.waterfall),
        (BUYER, plan.bid_usd6, offered.auction),
        *(
            (rival, bid, offered.auction)
            for rival, bid in zip(RIVALS, plan.rival_bids_usd6, strict=False)
        ),
    ]
    addresses = [facility.address for facility in offered.facilities]
    return [
        call(
            SPONSOR.address,
            offered.vehicle,
            "constitute",
            offered.cluster_id,
            addresses,
            charter,
            terms,
        ),
        call(REGISTRAR.address, platform.registry, "openFunding", offered.cluster_id),
        *(
            call(DEPLOYER.address, platform.contract("TestUsd"), "mint", account.address, amount)
            for account, amount, _ in needs
            if amount
        ),
        *(
            call(account.address, platform.stablecoin, "approve", payee.address, _UNLIMITED)
            for account, _, payee in needs
        ),
    ]


def sell_shares(offered: OfferedCluster) -> None:
    """Subscribe, allot and pay the supplier what is due on order."""
    chain, cluster = offered.chain, offered.cluster_id
    chain.at(
        offered.offered_at + DAY,
        [
            call(
                investor.account.address,
                offered.offering,
                "subscribe",
                cluster,
                investor.account.address,
                investor.shares,
            )
            for investor in offered.investors
        ],
    )
    wallets = [investor.account.address for investor in offered.investors]
    calls = [call(ANYONE.address, offered.offering, "allot", cluster, wallets)]
    if offered.plan.on_order_bps:
        calls.append(call(ANYONE.address, offered.offering, "release", cluster))
    chain.at(offered.closes_at, calls)


def install(offered: OfferedCluster) -> int:
    """Register serial numbers, go live and open the loans. Returns the first measured second."""
    chain, live_at = offered.chain, offered.live_at
    spec = _spec(offered.plan) | {"gpuSetRoot": _DOCUMENT}
    schedule = call(TRUSTEE.address, offered.vehicle, "scheduleSpec", live_at // HOUR, spec)
    chain.at(live_at - _NOTICE_DAYS * DAY, [schedule])
    calls = [call(TRUSTEE.address, offered.vehicle, "goLive", _DOCUMENT)]
    for _, loan, facility in _first_loans(offered):
        terms, table = opening(loan, live_at + 2 * TEST_DAYS * DAY, SUPPLIER.address)
        calls += offered.consent((SPONSOR, TRUSTEE), facility, "open", terms, table)
        calls.append(offered.act(facility, "open", terms, table))
    chain.at(live_at, calls)
    return live_at + HOUR


def accept_and_lend(offered: OfferedCluster) -> list[PlannedCall]:
    """Plan the calls that accept the GPUs, pay for them and lend. Post the test's reports first."""
    calls = [call(ANYONE.address, offered.vehicle, "accept")]
    if offered.plan.on_order_bps < BPS:
        calls.append(call(ANYONE.address, offered.offering, "release", offered.cluster_id))
    return calls + [
        call(lender.address, facility, "deposit", loan.principal_usd6, lender.address)
        for lender, loan, facility in _first_loans(offered)
    ]
