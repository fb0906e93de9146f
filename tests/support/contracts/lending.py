"""A Live cluster with facilities that a test opens and lends to."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.chain import built
from tests.support.contracts.financing_contracts import LoanCeiling, deploy_facility
from tests.support.contracts.scenario import SHARE, USD, Scenario, travel_to_epoch
from tests.support.contracts.system import deploy_share

PRICE = 2_560_000 * USD
GPUS = 64
DAY = 86_400
PERIOD_SECONDS = 30 * DAY
MIN_GRACE_SECONDS = 60 * DAY
MAX_PRINCIPAL = 10**17
MAX_RATE_BPS = 10_000


@dataclass(frozen=True)
class Borrower:
    """A cluster at the start of its first epoch, with all its GPUs accepted.

    A `TestVehicle` commands the facilities.
    """

    scenario: Scenario
    cluster_id: int
    share: ContractInstance
    vehicle: ContractInstance
    facilities: tuple[ContractInstance, ...]
    start: int

    def open(
        self,
        facility: ContractInstance,
        principal: int,
        rate_bps: int,
        table: Sequence[int],
        lend_until: int,
        payee: str,
        agent: str,
    ) -> None:
        terms = (principal, rate_bps, lend_until, MIN_GRACE_SECONDS, payee, agent)
        data = facility.open.encode_input(terms, list(table))
        self.vehicle.act(facility, data, sender=self.scenario.deployer)


def found_borrower(
    scenario: Scenario,
    holder: AccountAPI,
    lenders: Sequence[AccountAPI],
    facilities: int,
    **spec_changes: Any,
) -> Borrower:
    """The lenders are attested, have money and have approved every facility."""
    system, deployer, issuer = scenario.system, scenario.deployer, scenario.issuer
    spec = {"gpuCount": GPUS, "pricePaidUsd6": PRICE} | spec_changes
    cluster_id = scenario.register_cluster(**spec)
    share = deploy_share(system, cluster_id, "Borrower", "RACKB", deployer)
    system.registry.registerShare(cluster_id, share, sender=scenario.registrar)
    vehicle = deployer.deploy(built.TestVehicle, cluster_id)
    ceiling = LoanCeiling(MAX_PRINCIPAL, MAX_RATE_BPS)
    loans = []
    for number in range(facilities):
        loan = deploy_facility(system, vehicle, cluster_id, f"Loan {number}", ceiling, deployer)
        system.waterfall.appendTranche(cluster_id, loan, sender=issuer)
        vehicle.addFacility(loan, sender=deployer)
        loans.append(loan)
    system.registry.openFunding(cluster_id, sender=scenario.registrar)
    scenario.issue(share, [holder], [1_000 * SHARE])
    system.registry.goLive(cluster_id, sender=issuer)
    scenario.attest(*(one for one in lenders if not system.identity.canReceive(one)))
    for lender in lenders:
        scenario.give_usd(lender, 10 * PRICE)
        for loan in loans:
            system.stablecoin.approve(loan, 2**256 - 1, sender=lender)
    first_epoch = int(system.registry.epochRange(cluster_id).firstEpoch)
    travel_to_epoch(first_epoch)
    start = int(chain.blocks.head.timestamp)
    vehicle.setHardware(GPUS, GPUS, start, PRICE, 0, sender=deployer)
    return Borrower(scenario, cluster_id, share, vehicle, tuple(loans), start)
