"""A deployment of release 0.1.0 under a version that ships later contract releases."""

import shutil
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from ape import chain
from ape.api import AccountAPI

from rackstream.chain import deployments
from rackstream.chain.contract_releases import load
from rackstream.chain.deployments import MARKET, ContractRecord
from rackstream.chain.leases.book import read_book
from rackstream.chain.platform import Platform
from rackstream.chain.record import recording
from rackstream.chain.roles import REPLACEMENT_ROLE
from rackstream.domain.errors import DeploymentError, DeploymentMissing
from rackstream.own.clusters import plans as cluster_plans
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.platform.rollout import RoleHolders
from tests.support.cli.terminal import Terminal
from tests.support.contracts.borrowing import offer_and_borrow
from tests.support.contracts.financing_contracts import offering_of
from tests.support.contracts.oracle import ReporterGroup, let_name_reporters, reporter_keys
from tests.support.contracts.raising import HARD_CAP
from tests.support.contracts.scenario import SHARE, USD, Scenario, default_spec
from tests.support.deployments.income import pay_and_distribute
from tests.support.deployments.market_tour import tour_market
from tests.support.deployments.record import Record, roll_out
from tests.support.deployments.versions import installed, with_other_comments, without

CLUSTER = ClusterFile("Node", "NODE", None, 1_000 * SHARE, default_spec(), None)


@dataclass(frozen=True)
class Old:
    """A deployment of 0.1.0 in which `holder` can claim the income of one cluster."""

    record: Record
    cluster_id: int


@pytest.fixture(scope="module")
def old_deployment(
    deployer: AccountAPI,
    role_holders: RoleHolders,
    registrar: AccountAPI,
    kyc_provider: AccountAPI,
    issuer: AccountAPI,
    operator: AccountAPI,
    trustee: AccountAPI,
    holder: AccountAPI,
    customer: AccountAPI,
    tmp_path_factory: pytest.TempPathFactory,
) -> Old:
    folder = tmp_path_factory.mktemp("old")
    with installed(folder / "releases", {"0.1.0": load("0.1.0")}):
        list(roll_out(deployer, role_holders, stablecoin=None, directory=folder))
        record = Record(folder)
        system = record.system()
        old_scenario = Scenario(
            system, deployer, registrar, kyc_provider, issuer, operator, trustee
        )
        record.send(registrar, cluster_plans.register, CLUSTER, issuer.address)
        cluster_id = int(system.registry.clusterCount())
        old_scenario.issue(
            system.share_at(record.deployment.share_of(cluster_id)), [holder], [10 * SHARE]
        )
        record.send(issuer, cluster_plans.go_live, cluster_id)
        old_scenario.give_usd(customer, 100 * USD)
        pay_and_distribute(record, cluster_id, 100 * USD, customer)
        chain.mine(timestamp=int(chain.pending_timestamp) + 2 * 86_400)
    return Old(record, cluster_id)


@pytest.fixture
def later_release(tmp_path: Path) -> Iterator[None]:
    """A version whose newest release differs in every contract's comments."""
    first = load("0.1.0")
    releases = {"0.1.0": first, "0.2.0": with_other_comments(first)}
    with installed(tmp_path / "releases", releases):
        yield


@pytest.fixture(params=["named", "recognised by sourceHash"])
def old_record_folder(request: pytest.FixtureRequest, old_deployment: Old, tmp_path: Path) -> Path:
    """The folder of a copy of the record; one without names of releases, as 32a956d wrote it."""
    shutil.copy(old_deployment.record.path, tmp_path)
    if request.param != "named":
        _change(tmp_path, release=None)
    return tmp_path


def _change(folder: Path, **changes: object) -> None:
    """Change every contract of a record."""
    deployment = deployments.load(folder, 31337)

    def changed(entry: ContractRecord) -> ContractRecord:
        return replace(entry, **changes)  # type: ignore[arg-type]

    contracts = {key: changed(entry) for key, entry in deployment.contracts.items()}
    shares = {key: changed(entry) for key, entry in deployment.shares.items()}
    deployments.save(folder, replace(deployment, contracts=contracts, shares=shares))


def _releases(record: Record) -> set[str]:
    return {record.release_of(key).name for key in record.contracts()}


@pytest.mark.usefixtures("later_release")
def test_roll_out__new_deployment__is_of_the_newest_release(deployer, role_holders, tmp_path):
    list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))

    record = Record(tmp_path)
    assert _releases(record) == {"0.2.0"}
    assert record.findings() == []


@pytest.mark.usefixtures("later_release")
def test_roll_out__older_deployment__is_verified_and_sends_nothing(
    old_record_folder, deployer, role_holders
):
    before = chain.blocks.height

    list(roll_out(deployer, role_holders, stablecoin=None, directory=old_record_folder))

    assert chain.blocks.height == before
    assert _releases(Record(old_record_folder)) == {"0.1.0"}


@pytest.mark.usefixtures("later_release")
def test_findings__other_code_than_its_release__is_found(old_record_folder):
    deployment = deployments.load(old_record_folder, 31337)
    newest = load("0.2.0").contracts["Waterfall"].source_hash
    tampered = replace(deployment.contracts["Waterfall"], source_hash=newest)
    contracts = {**deployment.contracts, "Waterfall": tampered}
    deployments.save(old_record_folder, replace(deployment, contracts=contracts))

    found = {(finding.key, finding.what) for finding in Record(old_record_folder).findings()}

    assert found == {("Waterfall", "source"), ("Waterfall", "transaction")}


@pytest.mark.usefixtures("later_release")
def test_register_cluster__older_deployment__gets_a_share_of_its_own_release(
    old_record_folder, issuer, registrar
):
    record = Record(old_record_folder)
    cluster = replace(CLUSTER, spec=default_spec(gpuCount=9))

    record.send(registrar, cluster_plans.register, cluster, issuer.address)

    share = record.deployment.shares[record.system().registry.clusterCount()]
    assert share.release == "0.1.0"
    assert share.source_hash == load("0.1.0").contracts["ClusterShare"].source_hash
    assert Record(old_record_folder).findings() == []


@pytest.mark.usefixtures("later_release")
def test_claim_many__older_deployment__is_paid(old_deployment, old_record_folder, holder, keeper):
    """The only holder gets $100 of income, less a tenth for the reserve and a unit of rounding."""
    system = Record(old_record_folder).system()

    (paid,) = Terminal(old_record_folder).json(f"income claim --owner {holder.address}", keeper)[
        "claims"
    ]

    assert int(paid["amountUsd6"]) == system.stablecoin.balanceOf(holder) == 90 * USD - 1


@pytest.mark.parametrize("contracts_recorded", [0, 1, 7])
def test_roll_out__older_deployment_was_interrupted__continues_with_its_own_release(
    deployer, role_holders, tmp_path, monkeypatch, contracts_recorded
):
    """It died when the next contract was created, but not recorded."""
    add = recording._add
    first = load("0.1.0")

    def die(self: Platform, *arguments: object) -> None:
        if len(self.deployment.contracts) == contracts_recorded:
            raise KeyboardInterrupt
        add(self, *arguments)  # type: ignore[arg-type]

    monkeypatch.setattr(recording, "_add", die)
    with (
        installed(tmp_path / "first", {"0.1.0": first}),
        pytest.raises(KeyboardInterrupt),
    ):
        list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))
    monkeypatch.setattr(recording, "_add", add)

    releases = {"0.1.0": first, "0.2.0": with_other_comments(first)}
    with installed(tmp_path / "second", releases):
        list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))

        assert _releases(Record(tmp_path)) == {"0.1.0"}
        assert Record(tmp_path).findings() == []


def test_roll_out__contract_that_came_later__is_added_to_an_older_deployment(
    deployer, role_holders, admin, tmp_path
):
    first = load("0.1.0")
    early = without(first, "RelatedParties")

    # Simulate a deployment of 0.0.9, which had no RelatedParties, by removing it from the record.
    with installed(tmp_path / "first", {"0.0.9": first}):
        list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))
    deployment = deployments.load(tmp_path, 31337)
    contracts = {key: one for key, one in deployment.contracts.items() if key != "RelatedParties"}
    deployments.save(tmp_path, replace(deployment, contracts=contracts))

    with installed(tmp_path / "second", {"0.0.9": early, "0.1.0": with_other_comments(first)}):
        system = Record(tmp_path).system()
        # What does not need it works without.
        assert system.registry.clusterCount() == 0
        with pytest.raises(DeploymentMissing, match="RelatedParties"):
            system.related.address  # noqa: B018

        # Only the admin can add the missing contract.
        with pytest.raises(DeploymentError, match="Run this as the admin of the Authority"):
            list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))
        list(roll_out(admin, role_holders, stablecoin=None, directory=tmp_path))

        record = Record(tmp_path)
        assert record.release_of("RelatedParties").name == "0.1.0"
        assert record.release_of("Waterfall").name == "0.0.9"
        assert record.findings() == []
        assert record.system().related.authority() == record.system().authority.address


def test_roll_out__first_release_run_by_its_admin__adds_the_offering_and_keeps_the_rest(
    old_record_folder, admin, registrar, role_holders
):
    before = Record(old_record_folder).contracts()
    with pytest.raises(DeploymentMissing, match="signed by the Authority's admin"):
        offering_of(Record(old_record_folder))

    list(roll_out(admin, role_holders, stablecoin=None, directory=old_record_folder))

    record = Record(old_record_folder)
    assert record.contracts().items() >= before.items()
    assert record.contracts().keys() - before.keys() == {"Offering", *MARKET}
    assert record.release_of("Waterfall").name == "0.1.0"
    has_role, delay_seconds = record.system().authority.hasRole(REPLACEMENT_ROLE, registrar)
    assert has_role
    assert delay_seconds == 14 * 86_400


def test_roll_out__admin_sends_the_printed_transaction__anybody_adds_the_offering(
    old_record_folder, deployer, admin, role_holders
):
    *_, to_line, data_line, _ = roll_out(
        deployer, role_holders, stablecoin=None, directory=old_record_folder
    )
    assert Record(old_record_folder).deployment.find("Offering") is None

    admin.transfer(to_line.split()[-1], value=0, data=data_line.split()[-1])
    list(roll_out(deployer, role_holders, stablecoin=None, directory=old_record_folder))

    assert (
        offering_of(Record(old_record_folder)).REGISTRY()
        == Record(old_record_folder).system().registry.address
    )


def test_deploy__admin_signs_elsewhere__gets_the_notice_before_any_contract(
    old_record_folder, admin
):
    (step,) = Terminal(old_record_folder).json(f"platform deploy --from {admin.address}")["steps"]

    assert "14 days' notice" in step["text"]
    assert Record(old_record_folder).deployment.find("Offering") is None


def test_offering__added_to_the_first_release__sells_shares_and_serves_a_loan(
    old_deployment,
    tmp_path,
    role_holders,
    scenario,
    admin,
    oracle_admin,
    newcomer,
    transfer_agent,
    relayer,
    holder,
    customer,
):
    # Upgrade a copy of the old deployment, and give it reporters.
    shutil.copy(old_deployment.record.path, tmp_path)
    list(roll_out(admin, role_holders, stablecoin=None, directory=tmp_path))
    system = Record(tmp_path).system()
    let_name_reporters(system, oracle_admin, admin)
    keys = tuple(reporter_keys(4))
    system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    old_scenario = replace(scenario, system=system)

    # Sell all shares, draw the loan, and receive income an hour later.
    cluster = offer_and_borrow(old_scenario, old_scenario.issuer, newcomer, transfer_agent, relayer)
    cluster.sell([holder], [HARD_CAP])
    cluster.accept(ReporterGroup(system.oracle, keys, customer))
    old_scenario.attest(relayer)
    cluster.lend()
    chain.mine(timestamp=int(chain.pending_timestamp) + 3_600)
    cluster.earn(customer, 1_000 * USD)

    assert cluster.raised.share.balanceOf(holder) == HARD_CAP * SHARE
    _, (assigned_to_loan,), _ = system.waterfall.tranches(cluster.raised.cluster_id)
    assert assigned_to_loan == cluster.facility.serviceDueUsd6(chain.blocks.head.timestamp) > 0


def test_market__added_to_the_first_release_by_anybody__works_without_an_offering(
    old_deployment, tmp_path, role_holders, scenario, admin, oracle_admin, newcomer, other_holder
):
    shutil.copy(old_deployment.record.path, tmp_path)
    with pytest.raises(DeploymentMissing, match="platform deploy` adds it, signed by any account"):
        Record(tmp_path).read(read_book)

    list(roll_out(newcomer, role_holders, stablecoin=None, directory=tmp_path))

    record = Record(tmp_path)
    assert record.contracts().keys() - old_deployment.record.contracts().keys() == MARKET
    assert record.system().releases["ClusterShare"].name == "0.1.0"
    old_scenario = replace(scenario, system=record.system())
    # Uses the market contracts, and raises if a step fails.
    tour_market(old_scenario, admin, oracle_admin, other_holder, newcomer)


def test_roll_out__second_release__gets_the_market_also_after_an_interruption(
    deployer, newcomer, role_holders, tmp_path, monkeypatch
):
    with installed(tmp_path / "releases", {"0.2.0": load("0.2.0")}):
        list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))
    before = Record(tmp_path).contracts()
    nonce = newcomer.nonce
    add = recording._add

    def die(self: Platform, key: str, *arguments: object) -> None:
        if key == "Leases":
            raise KeyboardInterrupt
        add(self, key, *arguments)  # type: ignore[arg-type]

    # The upgrade dies after creating Leases, but before recording it.
    with monkeypatch.context() as patch:
        patch.setattr(recording, "_add", die)
        with pytest.raises(KeyboardInterrupt):
            list(roll_out(newcomer, role_holders, stablecoin=None, directory=tmp_path))
    with pytest.raises(DeploymentMissing, match="signed by any account"):
        Record(tmp_path).system().leases.address  # noqa: B018

    # The next run finds Leases, so each market contract is deployed only once.
    found, *_ = roll_out(newcomer, role_holders, stablecoin=None, directory=tmp_path)

    record = Record(tmp_path)
    assert found == "Leases: created by an interrupted run, now recorded"
    assert record.contracts().items() >= before.items()
    assert record.contracts().keys() - before.keys() == MARKET
    assert newcomer.nonce - nonce == len(MARKET)
    assert record.release_of("Offering").name == "0.2.0"
    assert {record.release_of(name).name for name in MARKET} == {"0.8.0"}
    assert record.system().releases["Vehicle"].name == "0.8.0"
