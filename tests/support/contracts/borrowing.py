"""A cluster whose shares are offered and that can borrow, with all the deployed contracts."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.domain.types import Address
from rackstream.finance.offerings.reader.offerings import SPARE_SYMBOL
from tests.support.chain.containers import container
from tests.support.contracts.financing_contracts import with_any_payment
from tests.support.contracts.oracle import ReporterGroup
from tests.support.contracts.raising import DAY, Raise, charter, found_cluster, terms
from tests.support.contracts.scenario import USD, Scenario
from tests.support.website.server import deployment_of

PRINCIPAL = 100_000 * USD
RATE_BPS = 1_200
TABLE = [7_500, 5_000, 2_500, 0]
"""Four equal parts, one each 30 days."""

LOAN_NAME = "Senior <b>loan</b>"
"""Text, wherever it is shown."""


@dataclass(frozen=True)
class BorrowingRaise:
    """An offering whose cluster has one facility, and who takes part."""

    raised: Raise
    facility: ContractInstance
    lender: AccountAPI

    @property
    def scenario(self) -> Scenario:
        return self.raised.scenario

    def sell(self, investors: Sequence[AccountAPI], shares: Sequence[int]) -> None:
        """Sell the shares and go live."""
        for investor, count in zip(investors, shares, strict=True):
            self.raised.subscribe(investor, count)
        self.raised.close()
        self.raised.allot(investors)
        self.raised.go_live()

    def consent(
        self, target: ContractInstance, data: bytes, *offices: AccountAPI, agreed: bool = True
    ) -> None:
        """The sponsor's and the trustee's, unless others are named."""
        for office in offices or (self.raised.sponsor, self.scenario.trustee):
            self.raised.vehicle.consent(target, data, agreed, sender=office)

    def open_loan(self) -> None:
        lend_until = int(chain.pending_timestamp) + 10 * DAY
        payee, agent = self.raised.supplier, self.lender
        loan_terms = (PRINCIPAL, RATE_BPS, lend_until, 60 * DAY, payee, agent)
        data = self.facility.open.encode_input(loan_terms, TABLE)
        self.consent(self.facility, data)
        self.raised.vehicle.act(self.facility, data, sender=self.lender)

    def lend(self, amount_usd6: int = PRINCIPAL) -> None:
        """Open the loan and lend, once the hardware has passed its test."""
        self.open_loan()
        self.scenario.give_usd(self.lender, amount_usd6)
        coin = self.scenario.system.stablecoin
        coin.approve(self.facility, amount_usd6, sender=self.lender)
        self.facility.deposit(amount_usd6, self.lender, sender=self.lender)

    def accept(self, group: ReporterGroup) -> None:
        """Report until the acceptance test is over, and pass it."""
        self.raised.measure(group)
        self.raised.vehicle.accept(sender=self.lender)

    def earn(self, customer: AccountAPI, amount_usd6: int) -> None:
        """Pay income and distribute it."""
        system, cluster_id = self.scenario.system, self.raised.cluster_id
        self.scenario.give_usd(customer, amount_usd6)
        system.stablecoin.approve(system.waterfall, amount_usd6, sender=customer)
        system.waterfall.receiveIncome(cluster_id, amount_usd6, 1, bytes(32), sender=customer)
        system.waterfall.distribute(cluster_id, sender=customer)

    def deployment(self, *, has_offering: bool = True) -> Deployment:
        """The contracts that services read."""
        known = deployment_of(self.scenario.system)
        if not has_offering:
            return known
        address = Address(str(self.raised.offering.address))
        start = known.contracts["Waterfall"].block
        record = ContractRecord(address, start, "", {}, "", "")
        return replace(known, contracts={**known.contracts, "Offering": record})


def offer_and_borrow(
    scenario: Scenario,
    sponsor: AccountAPI,
    supplier: AccountAPI,
    transfer_agent: AccountAPI,
    lender: AccountAPI,
    name: str = "Raised",
    has_spare: bool = False,
) -> BorrowingRaise:
    """A cluster in Funding whose shares are offered. Its facility is not open yet."""
    system = scenario.system
    offering = system.offering
    vehicle, cluster_id, share = found_cluster(scenario, sponsor, name)
    lending_system = (
        system.authority,
        system.registry,
        system.identity,
        system.oracle,
        system.waterfall,
        system.stablecoin,
    )
    code = container("Facility", system.releases["Facility"])
    arguments = with_any_payment(code, (vehicle, cluster_id, PRINCIPAL, RATE_BPS, lending_system))
    facility = scenario.deployer.deploy(code, LOAN_NAME, "SENIOR", *arguments)
    spares = (
        [scenario.deployer.deploy(code, "Spare", SPARE_SYMBOL, *arguments)] if has_spare else []
    )
    vehicle.constitute(
        cluster_id,
        [facility, *spares],
        charter(scenario.operator, transfer_agent),
        terms(supplier),
        sender=sponsor,
    )
    system.registry.openFunding(cluster_id, sender=scenario.registrar)
    scenario.attest(*(one for one in [lender] if not system.identity.canReceive(one)))
    raised = Raise(scenario, offering, vehicle, cluster_id, share, sponsor, supplier)
    return BorrowingRaise(raised, facility, lender)
