"""Shares with the real HolderDesk and CapitalProceeds, and retired clusters."""

from dataclasses import dataclass, replace
from fractions import Fraction

from ape.api import AccountAPI, ReceiptAPI
from ape.contracts import ContractInstance

from tests.support.chain import built
from tests.support.contracts.income import SCALE
from tests.support.contracts.scenario import SHARE, USD, Scenario
from tests.support.contracts.system import deploy_share

ALL = 2**64 - 1
"""The frozen amount that stands for all."""

REFERENCE = b"\x44" * 32
SALE, INSURANCE, OTHER = range(3)
"""ProceedsKind, in the order of the contract's enum."""


def deploy_commanded_share(
    scenario: Scenario,
    cluster_id: int,
    enforcement: AccountAPI,
    waterfall: AccountAPI | None = None,
) -> ContractInstance:
    """Deploy and register a share whose cluster is in Funding. It accepts orders from
    `enforcement`, any account, and money from `waterfall`, if given.
    """
    system, deployer = scenario.system, scenario.deployer
    extension = deployer.deploy(
        built.ShareExtension,
        system.authority,
        system.registry,
        system.identity,
        waterfall or system.waterfall,
        system.stablecoin,
        enforcement,
        system.desk,
        system.capital,
    )
    commanded = replace(system, extension=extension)
    share = deploy_share(commanded, cluster_id, f"Share {cluster_id}", "SHARE", deployer)
    system.registry.registerShare(cluster_id, share, sender=scenario.registrar)
    system.registry.openFunding(cluster_id, sender=scenario.registrar)
    return share


@dataclass(frozen=True)
class ProceedsCluster:
    """A cluster that was Live, with its share, its lender and the payer of its proceeds."""

    scenario: Scenario
    capital: ContractInstance
    cluster_id: int
    share: ContractInstance
    tranche: ContractInstance
    payer: AccountAPI
    enforcement: AccountAPI

    def retire(self) -> None:
        self.scenario.system.registry.retire(self.cluster_id, sender=self.scenario.issuer)

    def deposit(self, amount_usd6: int, kind: int = SALE) -> ReceiptAPI:
        receipt: ReceiptAPI = self.capital.depositProceeds(
            self.cluster_id, amount_usd6, kind, REFERENCE, sender=self.payer
        )
        return receipt

    def claim(self, owner: AccountAPI | str) -> ReceiptAPI:
        receipt: ReceiptAPI = self.capital.claimCapital(self.cluster_id, owner, sender=self.payer)
        return receipt

    def freeze(self, account: AccountAPI | str, amount: int = ALL) -> None:
        self.share.setFrozenTokens(account, amount, sender=self.enforcement)

    def force_transfer(self, owner: AccountAPI | str, to: AccountAPI | str, amount: int) -> None:
        """Transfer frozen shares by order."""
        self.freeze(owner, amount)
        self.share.forcedTransfer(owner, to, amount, sender=self.enforcement)

    def recover(self, lost: AccountAPI | str, replacement: AccountAPI | str) -> None:
        """Recover a wallet; leaves `replacement` completely frozen, as the share does."""
        self.freeze(lost)
        self.share.recover(lost, replacement, sender=self.enforcement)

    def capital_of(self, owner: AccountAPI | str) -> Fraction:
        """The paid and unpaid capital of `owner` in 10⁻⁶ dollars, as an exact fraction."""
        paid = int(self.capital.capitalPaidUsd6(self.cluster_id, owner))
        return paid + Fraction(self.capital.earnedCapital(self.cluster_id, owner), SCALE)

    def is_conserved(self, *owners: AccountAPI | str) -> bool:
        """Whether every fraction received is accounted for, if only `owners` ever held shares."""
        state = self.capital.proceeds(self.cluster_id)
        supply = self.share.totalSupply()
        remainder = Fraction(state.remainder, SCALE)
        paid = sum(self.capital.capitalPaidUsd6(self.cluster_id, owner) for owner in owners)
        return bool(
            state.receivedUsd6 == sum(map(self.capital_of, owners), remainder)
            and state.receivedUsd6 == Fraction(state.index * supply, SCALE) + remainder
            and state.paidUsd6 == paid
            and 0 <= state.remainder < supply
        )


def open_proceeds_cluster(
    scenario: Scenario,
    payer: AccountAPI,
    enforcement: AccountAPI,
    holdings: dict[AccountAPI, int],
) -> ProceedsCluster:
    """Create a Live cluster with one tranche and the given holdings in the smallest share unit, and
    a payer with 10¹² dollars that approved CapitalProceeds.
    """
    system = scenario.system
    cluster_id = scenario.register_cluster(authorised_shares=10**7 * SHARE)
    tranche = scenario.deployer.deploy(built.TestTranche, cluster_id)
    system.waterfall.appendTranche(cluster_id, tranche, sender=scenario.issuer)
    share = deploy_commanded_share(scenario, cluster_id, enforcement)
    scenario.issue(share, list(holdings), list(holdings.values()))
    system.registry.goLive(cluster_id, sender=scenario.issuer)
    scenario.give_usd(payer, 2 * 10**18)
    system.stablecoin.approve(system.capital, 2**256 - 1, sender=payer)
    return ProceedsCluster(scenario, system.capital, cluster_id, share, tranche, payer, enforcement)


def pay_running_costs(scenario: Scenario, cluster_id: int, payer: AccountAPI) -> None:
    """Give a retired cluster the income that its operator lacks, which ranks before proceeds."""
    waterfall = scenario.system.waterfall
    # The costs grow until the last hour ends.
    costs_usd6 = waterfall.state(cluster_id).operatorShortfall + USD
    scenario.give_usd(payer, costs_usd6)
    scenario.system.stablecoin.approve(waterfall, costs_usd6, sender=payer)
    waterfall.receiveIncome(cluster_id, costs_usd6, 0, bytes(32), sender=payer)
