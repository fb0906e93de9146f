"""A cluster whose shares are offered: Vehicle, terms, subscriptions, allotment, going live."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from ape import accounts, chain
from ape.api import AccountAPI, ReceiptAPI
from ape.contracts import ContractInstance

from rackstream.chain import contract_releases, roles
from rackstream.chain.deployments import FINANCING
from tests.support.contracts.financing_contracts import deploy_governor, deploy_vehicle
from tests.support.contracts.oracle import Figures, ReporterGroup
from tests.support.contracts.scenario import (
    EPOCH_SECONDS,
    SHARE,
    USD,
    Scenario,
    current_epoch,
    default_spec,
    travel_to,
    travel_to_epoch,
)
from tests.support.contracts.system import deploy_share, instance

DAY = 86_400
PRICE = 100 * USD
HARD_CAP = 1_500
"""Whole shares: half of the hardware's $300,000."""
TEST_EPOCHS = 2


@dataclass(frozen=True)
class Raise:
    """An offering and who takes part in it."""

    scenario: Scenario
    offering: ContractInstance
    vehicle: ContractInstance
    cluster_id: int
    share: ContractInstance
    sponsor: AccountAPI
    supplier: AccountAPI

    def subscribe(self, investor: AccountAPI, shares: int) -> ReceiptAPI:
        """Pay for shares with new dollars."""
        self.scenario.give_usd(investor, shares * PRICE)
        self.scenario.system.stablecoin.approve(self.offering, shares * PRICE, sender=investor)
        receipt: ReceiptAPI = self.offering.subscribe(
            self.cluster_id, investor, shares, sender=investor
        )
        return receipt

    @property
    def auction(self) -> ContractInstance:
        return instance("Auction", self.vehicle.auction())

    def holders_answer(self, target: Any, data: bytes, agreed: bool = True) -> None:
        """What a vote of the holders ends with, without its ten days."""
        governor = accounts.test_accounts.impersonate_account(self.vehicle.governor())
        governor.balance = 10**18
        self.vehicle.consent(target, data, agreed, sender=governor)

    def close(self) -> None:
        travel_to(int(self.offering.termsOf(self.cluster_id).closesAt))

    def allot(self, investors: Sequence[AccountAPI]) -> ReceiptAPI:
        receipt: ReceiptAPI = self.offering.allot(
            self.cluster_id, list(investors), sender=self.supplier
        )
        return receipt

    def go_live(self, **spec_changes: Any) -> ReceiptAPI:
        """Register the serial numbers, wait until they are in force, and go live."""
        from_epoch = current_epoch() + 3
        spec = default_spec(**spec_changes)
        self.vehicle.scheduleSpec(from_epoch, spec, sender=self.scenario.trustee)
        travel_to_epoch(from_epoch)
        receipt: ReceiptAPI = self.vehicle.goLive(b"\x33" * 32, sender=self.scenario.trustee)
        return receipt

    def measure(
        self, group: ReporterGroup, epochs: int = TEST_EPOCHS, figures: Figures | None = None
    ) -> None:
        """Report the next epochs of the live cluster, with the default figures or these."""
        for _ in range(epochs):
            epoch = int(self.scenario.system.oracle.nextEpoch(self.cluster_id))
            group.post_at(
                max(int(chain.pending_timestamp), (epoch + 1) * EPOCH_SECONDS),
                group.report(epoch, figures or self.cluster_id),
            )


def charter(operator: AccountAPI, transfer_agent: AccountAPI, **changes: Any) -> dict[str, Any]:
    """No holding limits, a test of TEST_EPOCHS."""
    return {
        "operator": operator,
        "transferAgent": transfer_agent,
        "maxTariffUsd6PerKwh": 100_000,
        "maxContractedRateUsd6PerGpuHour": 300_000,
        "testEpochs": TEST_EPOCHS,
        "limits": {
            "minHolding": 0,
            "maxHolding": 0,
            "maxHolders": 0,
            "lockedUntilDay": [0, 0, 0],
            "excludesCountries": False,
        },
        "excludedCountries": [],
    } | changes


def terms(payee: AccountAPI, **changes: Any) -> dict[str, Any]:
    """Up to 1,500 shares at $100, open for ten days, half due on order."""
    now = int(chain.pending_timestamp)
    return {
        "priceUsd6": PRICE,
        "softCapShares": HARD_CAP // 2,
        "hardCapShares": HARD_CAP,
        "closesAt": now + 10 * DAY,
        "deliverBy": now + 100 * DAY,
        "onOrderBps": 5_000,
        "payee": payee,
        "prospectus": b"\x44" * 32,
    } | changes


def with_old_vehicles(scenario: Scenario, release: str = "0.3.0") -> Scenario:
    """The scenario in which new clusters get the Vehicle and facilities of an older release."""
    system, old = scenario.system, contract_releases.load(release)
    releases = {name: one for name, one in system.releases.items() if name not in FINANCING}
    releases |= dict.fromkeys(FINANCING & old.contracts.keys(), old)
    return replace(scenario, system=replace(system, releases=releases))


def found_cluster(
    scenario: Scenario, sponsor: AccountAPI, name: str = "Raised", **spec_changes: Any
) -> tuple[ContractInstance, int, ContractInstance]:
    """A Proposed cluster whose issuer is a new Vehicle, with trustee, share and governor."""
    system = scenario.system
    vehicle = deploy_vehicle(system, sponsor, scenario.deployer)
    spec = default_spec(gpuSetRoot=b"\0" * 32, **spec_changes)
    system.registry.registerCluster(vehicle, HARD_CAP * SHARE, spec, sender=scenario.registrar)
    cluster_id = int(system.registry.clusterCount())
    role = roles.over(roles.TRUSTEE, cluster_id)
    system.authority.grantRole(role, scenario.trustee, 0, sender=scenario.registrar)
    share = deploy_share(system, cluster_id, name, "RAISED", scenario.deployer)
    system.registry.registerShare(cluster_id, share, sender=scenario.registrar)
    if "HolderGovernor" in system.releases:
        governor = deploy_governor(system, vehicle, cluster_id, scenario.deployer)
        vehicle.prepare(governor, False, sender=sponsor)
    return vehicle, cluster_id, share


def offer_shares(
    scenario: Scenario,
    sponsor: AccountAPI,
    supplier: AccountAPI,
    transfer_agent: AccountAPI,
    **spec_changes: Any,
) -> Raise:
    """A cluster in Funding whose shares are offered."""
    offering = scenario.system.offering
    vehicle, cluster_id, share = found_cluster(scenario, sponsor, **spec_changes)
    vehicle.constitute(
        cluster_id,
        [],
        charter(scenario.operator, transfer_agent),
        terms(supplier),
        sender=sponsor,
    )
    scenario.system.registry.openFunding(cluster_id, sender=scenario.registrar)
    return Raise(scenario, offering, vehicle, cluster_id, share, sponsor, supplier)
