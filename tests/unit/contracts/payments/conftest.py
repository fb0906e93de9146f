"""A gateway that two Live clusters work for, and a customer with a balance and a session key."""

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from eth_account.signers.local import LocalAccount

from rackstream.chain import roles
from tests.support.chain import built
from tests.support.contracts.payments import FOREVER, CollectingGateway, deploy_payments, key_of
from tests.support.contracts.scenario import SHARE, USD, Scenario
from tests.support.contracts.system import System, selector
from tests.support.contracts.x402 import SettlingGateway, deploy_settler
from tests.support.deployments.shared_rollout import package_chain

INITIAL_BALANCE = 100 * USD
KEY_LIMIT = 80 * USD

__all__ = ["package_chain"]


@pytest.fixture(scope="package")
def payments(
    package_chain: None,
    system: System,
    deployer: AccountAPI,
    admin: AccountAPI,
    trustee: AccountAPI,
) -> ContractInstance:
    """With the trustee's account as its treasury."""
    payments = deploy_payments(system, deployer, trustee)
    brake = [selector(payments, name) for name in ("pauseInflow", "resumeInflow")]
    system.authority.setTargetFunctionRole(payments, brake, roles.GUARDIAN_ROLE, sender=admin)
    return payments


@pytest.fixture(scope="package")
def clusters(payments: ContractInstance, scenario: Scenario, holder: AccountAPI) -> tuple[int, ...]:
    first = scenario.live_cluster([holder], [SHARE])[0]
    return first, scenario.live_cluster([holder], [SHARE])[0]


@pytest.fixture(scope="package")
def session_key(payments: ContractInstance) -> LocalAccount:
    """The customer's session key."""
    return key_of("hot")


@pytest.fixture(scope="package")
def collector(
    payments: ContractInstance,
    clusters: tuple[int, ...],
    keeper: AccountAPI,
    customer: AccountAPI,
    session_key: LocalAccount,
    scenario: Scenario,
) -> CollectingGateway:
    """The keeper is the gateway. The customer has BALANCE, its hot key may spend LIMIT for ever."""
    scenario.give_usd(customer, 1_000 * USD)
    scenario.system.stablecoin.approve(payments, 2**256 - 1, sender=customer)
    payments.deposit(INITIAL_BALANCE, sender=customer)
    payments.authorise(session_key.address, keeper, KEY_LIMIT, FOREVER, sender=customer)
    return CollectingGateway(payments, keeper, clusters)


@pytest.fixture(scope="package")
def x402_gateway(
    collector: CollectingGateway, system: System, deployer: AccountAPI, attacker: AccountAPI
) -> SettlingGateway:
    """The keeper settles for the first cluster; the attacker has money too."""
    system.stablecoin.mint(attacker, 100 * USD, sender=deployer)
    settler = deploy_settler(system, deployer, collector.payments)
    return SettlingGateway(settler, system.stablecoin, collector.gateway, collector.clusters[0])


@pytest.fixture(scope="package", autouse=True)
def _start(
    collector: CollectingGateway,
    x402_gateway: SettlingGateway,
    other_holder: AccountAPI,
    relayer: AccountAPI,
    attacker: AccountAPI,
    guardian: AccountAPI,
) -> None:
    """Every test starts from the same chain, whichever of these it names."""


@pytest.fixture
def wallet(
    collector: CollectingGateway, deployer: AccountAPI, customer: AccountAPI
) -> ContractInstance:
    """A payer that is a contract, with BALANCE; every signature of it is good."""
    wallet: ContractInstance = deployer.deploy(built.HostileWallet)
    collector.payments.depositFor(wallet, INITIAL_BALANCE, sender=customer)
    return wallet
