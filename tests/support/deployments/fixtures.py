"""A recorded deployment, fresh for each test file, and a gateway with a customer."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from ape.api import AccountAPI
from eth_account.signers.local import LocalAccount

from rackstream.domain.payments.prices import gateway_domain
from rackstream.domain.revenue.payment_trace import ProvenReceipt
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address
from tests.support.cli.terminal import Terminal
from tests.support.contracts import x402
from tests.support.contracts.oracle import let_name_reporters
from tests.support.contracts.payments import FOREVER, CollectingGateway, key_of
from tests.support.contracts.revenue import IncomeCluster, open_income_cluster
from tests.support.contracts.scenario import USD, Scenario
from tests.support.deployments.record import Record
from tests.support.deployments.shared_rollout import SharedRollout
from tests.support.gateway.receipts import Counter
from tests.support.gateway.x402_receipts import X402Receipts


@pytest.fixture(scope="module")
def records(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder of the record."""
    return tmp_path_factory.mktemp("deployments")


@pytest.fixture(scope="module")
def record(shared_rollout: SharedRollout, records: Path) -> Record:
    shared_rollout.copy_record(records)
    return Record(records)


@pytest.fixture(scope="module")
def terminal(record: Record) -> Terminal:
    return Terminal(record.directory)


@pytest.fixture(scope="module")
def income_cluster(
    record: Record,
    deployer: AccountAPI,
    admin: AccountAPI,
    registrar: AccountAPI,
    kyc_provider: AccountAPI,
    issuer: AccountAPI,
    operator: AccountAPI,
    trustee: AccountAPI,
    oracle_admin: AccountAPI,
    customer: AccountAPI,
    holder: AccountAPI,
) -> IncomeCluster:
    system = record.system()
    let_name_reporters(system, oracle_admin, admin)
    scenario = Scenario(system, deployer, registrar, kyc_provider, issuer, operator, trustee)
    return open_income_cluster(scenario, oracle_admin, customer, holder)


@pytest.fixture(scope="module")
def session_key() -> LocalAccount:
    return key_of("hot")


@pytest.fixture(scope="module")
def counter(
    income_cluster: IncomeCluster,
    record: Record,
    keeper: AccountAPI,
    customer: AccountAPI,
    session_key: LocalAccount,
) -> Counter:
    """The keeper is the gateway; the customer has a hundred dollars and a session key."""
    payments = record.system().payments
    record.system().stablecoin.approve(payments, 2**256 - 1, sender=customer)
    payments.deposit(100 * USD, sender=customer)
    payments.authorise(session_key.address, keeper, 1_000 * USD, FOREVER, sender=customer)
    domain = gateway_domain(record.chain_id, Address(str(payments.address)))
    signer = Signer.from_hex(str(keeper.private_key))
    return Counter(
        CollectingGateway(payments, keeper, (income_cluster.cluster_id,)), signer, domain
    )


@pytest.fixture
def charged(
    counter: Counter, income_cluster: IncomeCluster, customer: AccountAPI, session_key: LocalAccount
) -> Iterator[Any]:
    """Charges and collects receipts of these amounts; what a test promised is forgotten after."""
    promised = dict(counter.promised)

    def charge(*amounts: int) -> list[ProvenReceipt]:
        receipts = [
            counter.receipt(customer, session_key, income_cluster.cluster_id, one)
            for one in amounts
        ]
        proven = counter.proven(receipts)
        assert proven[0].root is not None
        counter.collect(customer, session_key, receipts, proven[0].root)
        return proven

    yield charge
    counter.promised = promised


@pytest.fixture
def exact(
    record: Record,
    income_cluster: IncomeCluster,
    counter: Counter,
    keeper: AccountAPI,
    deployer: AccountAPI,
    attacker: AccountAPI,
) -> X402Receipts:
    """Of the same gateway; the attacker has a hundred dollars."""
    system = record.system()
    system.stablecoin.mint(attacker, 100 * USD, sender=deployer)
    gateway = x402.SettlingGateway(
        system.settler, system.stablecoin, keeper, income_cluster.cluster_id
    )
    return X402Receipts(gateway, counter)
