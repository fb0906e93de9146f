"""From a sponsor's file to an offering that is open for subscriptions."""

import json
import shutil
from dataclasses import astuple, replace
from types import SimpleNamespace

import pytest
from ape import chain

from rackstream.chain import contract_releases, roles
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import ConfigurationError, Conflict, InvalidInput, RackstreamError
from rackstream.finance.offerings import creation
from rackstream.finance.offerings.contract import OfferingState
from rackstream.finance.offerings.reader.terms import read_offering
from rackstream.kit.cli.failures import describe_error
from rackstream.kit.deployment.artifacts import current
from rackstream.own.clusters import plans as clusters
from rackstream.own.platform.reader import members_of
from tests.support.chain.containers import container
from tests.support.cli.terminal import Terminal, alias_of
from tests.support.contracts.financing_contracts import deploy_vehicle
from tests.support.contracts.scenario import SHARE, USD
from tests.support.contracts.system import instance
from tests.support.deployments.record import Record
from tests.support.deployments.versions import with_other_comments


@pytest.fixture
def record_copy(record, offered, tmp_path):
    """A test's own record, for the shares that it deploys."""
    shutil.copy(record.path, tmp_path)
    return Record(tmp_path)


@pytest.fixture
def second_file(path):
    """The file of an equal rack with another name."""
    other = path.with_name("second.toml")
    other.write_text(path.read_text().replace('"Raised"', '"Raised 2"'))
    return other


def find_offered(record, cluster):
    return record.read(lambda platform: creation.find_offered(platform, cluster))


def trustees(record, cluster_id):
    return record.read(lambda platform: members_of(platform, roles.over(roles.TRUSTEE, cluster_id)))


def status(record, cluster_id):
    return record.system().registry.cluster(cluster_id).status


def test_create__file_of_the_sponsor__fixes_its_terms_and_loans(record, cluster, offered, issuer):
    async def read(platform):
        vehicle = (await creation.find_offered(platform, cluster)).vehicle
        offering = await read_offering(platform, offered)
        return offering, await vehicle.sponsor(), await vehicle.facilities()

    offering, sponsor, facilities = record.read(read)

    assert offering.state is OfferingState.OPEN
    assert astuple(offering.terms) == astuple(cluster.offering.sale)
    assert sponsor == issuer.address
    assert len(facilities) == len(cluster.offering.loans) == 2


def test_offer__repeated_without_the_parties__continues_the_second_rack(
    record_copy, second_file, issuer, trustee, keeper, registrar
):
    second_trustee = keeper
    terminal = Terminal(record_copy.directory)
    offer = f"offering create --file {second_file} --yes"
    constitute = f"offering finalize --file {second_file}"

    # The registrar creates cluster 2. Only this command names sponsor and trustee.
    first = terminal.run(
        f"{offer} --sponsor {issuer.address} --trustee {second_trustee.address}", registrar
    )

    vehicle = first.stdout.splitlines()[0]
    assert vehicle.startswith("cluster 2: Vehicle 0x")
    assert f"`rackstream offering finalize 2 --file {second_file}" in first.stdout
    assert "nothing was left to do" in terminal.run(offer, registrar).stdout
    assert "no offering terms yet" in terminal.refused("offering view 2")

    # Only the sponsor can fix the terms, after confirming, and only once.
    refusal = terminal.refused(f"offering finalize 2 --file {second_file}", registrar)
    assert f"the sponsor is {issuer.address}" in refusal
    assert terminal.run(f"{constitute} 2", issuer, answer="n").exit_code == 1
    assert "The terms are fixed" in terminal.run(f"{constitute} 2", issuer).stdout
    assert "fixed before" in terminal.ok(f"offering finalize 2 --file {second_file}", issuer)
    assert "not open yet" in terminal.ok("offering list")

    # The registrar's next run finds the same vehicle, and only opens the offering.
    last = terminal.json(f"offering create --file {second_file} --yes", registrar)
    assert f"cluster {last['clusterId']}: Vehicle {last['vehicle']}" == vehicle
    assert [step["text"] for step in last["steps"]] == ["Open cluster 2 for subscriptions."]
    assert trustees(record_copy, cluster_id=1) == [trustee.address]
    assert trustees(record_copy, cluster_id=2) == [second_trustee.address]


def test_create__for_a_safe__deploys_each_contract_once(
    record_copy, second_file, issuer, registrar, keeper
):
    terminal = Terminal(record_copy.directory)
    deployer = keeper
    nonce = deployer.nonce

    def execute(line, safe):
        """Send the handed-over steps as the Safe would, until none are left."""
        line += f" --from {safe.address} --deployer {alias_of(deployer)} --yes --json"
        for _ in range(6):
            terminal.ok(line)  # An extra run must not deploy anything twice.
            steps = json.loads(terminal.ok(line))["steps"]
            if not steps:
                return
            for step in steps:
                safe.transfer(step["to"], 0, data=step["data"])
        pytest.fail("the command does not finish")

    execute(f"offering create --file {second_file} --sponsor {issuer.address}", registrar)
    execute(f"offering finalize 2 --file {second_file}", issuer)
    execute(f"offering create --file {second_file} --yes", registrar)

    assert status(record_copy, cluster_id=2) == ClusterStatus.FUNDING
    assert deployer.nonce - nonce == len(["Vehicle", "share", "governor", "loan 1", "loan 2"])


def test_create__other_terms_than_the_sponsor_fixed__leaves_the_funding_closed(
    record_copy, cluster, issuer, registrar
):
    cluster = replace(cluster, authorised_shares=1_900 * SHARE)
    plan = cluster.offering
    record_copy.send(registrar, creation.create, cluster, issuer.address)
    dearer = replace(plan, sale=replace(plan.sale, price_usd6=101 * USD), loans=plan.loans[:1])

    # The sponsor cannot fix another name, but can fix a higher price and fewer loans.
    with pytest.raises(Conflict, match=r"describe cluster 2: .* name or symbol"):
        record_copy.send(issuer, creation.finalize, 2, replace(cluster, name="Other"))
    record_copy.send(issuer, creation.finalize, 2, replace(cluster, offering=dearer))

    # The registrar's file still has the original terms.
    with pytest.raises(Conflict, match="from this file's in: priceUsd6, loans"):
        record_copy.send(registrar, creation.create, cluster)

    assert status(record_copy, cluster_id=2) == ClusterStatus.PROPOSED

    # With a file that matches the sponsor's terms, the funding opens.
    record_copy.send(registrar, creation.create, replace(cluster, offering=dearer))
    assert status(record_copy, cluster_id=2) == ClusterStatus.FUNDING


def test_create__date_that_has_passed_or_no_offering__is_refused(record_copy, cluster, registrar):
    terms = replace(cluster.offering.sale, closes_at=int(chain.pending_timestamp) - 1)
    late = replace(cluster, offering=replace(cluster.offering, sale=terms), name="Late")
    before = chain.blocks.height

    with pytest.raises(InvalidInput, match="closesAt is"):
        record_copy.send(registrar, creation.create, late)
    with pytest.raises(ConfigurationError, match=r"no section \[offering\]"):
        record_copy.send(registrar, creation.create, replace(cluster, offering=None))

    assert chain.blocks.height == before


def test_create__wrong_signer_or_file__deploys_nothing(record_copy, cluster, registrar, keeper):
    other = replace(cluster, name="Other")
    before = chain.blocks.height

    for file, signer, words in (
        (other, keeper, "registrar"),
        (replace(other, authorised_shares=2**63), registrar, "authorisedShares is"),
        (replace(other, gpus=SimpleNamespace(cluster_id=99)), registrar, "is for cluster 99"),
    ):
        with pytest.raises(RackstreamError) as refused:
            record_copy.send(signer, creation.create, file)
        assert words in describe_error(refused.value)
        assert chain.blocks.height == before


def test_create__interrupted_after_the_vehicle__reuses_it_for_one_cluster_only(
    record_copy, cluster, issuer, registrar
):
    # Two unused vehicles exist. Only the first has `issuer` as its sponsor.
    leftover = deploy_vehicle(record_copy.system(), issuer, registrar)
    deploy_vehicle(record_copy.system(), registrar, registrar)
    other = replace(cluster, name="Other")
    third = replace(cluster, name="Third")

    record_copy.send(registrar, creation.create, other, issuer.address)
    record_copy.send(registrar, creation.create, third, issuer.address)

    assert find_offered(record_copy, other).vehicle.address == leftover.address
    assert find_offered(record_copy, third).vehicle.address != leftover.address


def test_create__open_cluster_with_other_terms_or_trustee__is_refused_unchanged(
    record, offered, cluster, trustee, keeper, registrar
):
    plan = cluster.offering
    cheaper = replace(plan, sale=replace(plan.sale, price_usd6=USD))
    stricter = replace(plan, charter=replace(plan.charter, max_holders=5))
    before = chain.blocks.height

    for other, words in ((cheaper, "priceUsd6"), (stricter, "operator, transfer agent, limits")):
        with pytest.raises(Conflict, match=f"terms differ from this file's in: {words}"):
            record.send(registrar, creation.create, replace(cluster, offering=other))
    with pytest.raises(Conflict, match=f"is {trustee.address}, not {keeper.address}"):
        record.send(registrar, creation.create, cluster, None, keeper.address)

    assert chain.blocks.height == before


def test_create__sponsor_chose_another_cost_rule__is_refused(
    record_copy, cluster, issuer, registrar
):
    """By default, as in cluster 1, the operator is paid only for available GPUs."""
    cluster = replace(cluster, name="Other")
    record_copy.send(registrar, creation.create, cluster, issuer.address)
    record_copy.send(issuer, creation.finalize, 2, replace(cluster, pay_available_only=False))

    with pytest.raises(Conflict, match="from this file's in: payAvailableOnly"):
        record_copy.send(registrar, creation.create, cluster)

    waterfall = record_copy.system().waterfall
    assert waterfall.paysAvailableOnly(1) is True
    assert waterfall.paysAvailableOnly(2) is False


def test_create__governor_that_is_not_the_released_one__is_refused(
    record_copy, cluster, issuer, registrar
):
    cluster = replace(cluster, name="Other", offering=replace(cluster.offering, loans=()))
    record_copy.send(registrar, creation.create, cluster, issuer.address)
    vehicle = instance("Vehicle", find_offered(record_copy, cluster).vehicle.address)
    forged = container("HolderGovernor", with_other_comments(current()))
    vehicle.prepare(issuer.deploy(forged, vehicle, 2), True, sender=issuer)
    terms = cluster.offering.charter.as_struct(), cluster.offering.sale.as_struct()
    vehicle.constitute(2, [], *terms, sender=issuer)

    with pytest.raises(Conflict, match="is not a genuine HolderGovernor"):
        record_copy.send(registrar, creation.create, cluster)


def test_finalize__vehicle_of_an_earlier_release__gets_its_loans_and_no_governor(
    record_copy, cluster, issuer, registrar
):
    cluster = replace(cluster, name="Other")
    system = record_copy.system()
    old = replace(system, releases={"Vehicle": contract_releases.load("0.3.0")})
    vehicle = deploy_vehicle(old, issuer, registrar)
    record_copy.send(registrar, clusters.register, cluster, vehicle.address, opens_funding=False)
    record_copy.send(registrar, creation.create, cluster)
    with pytest.raises(InvalidInput, match=r"payAvailableOnly needs .* 0\.4\.0"):
        record_copy.send(issuer, creation.finalize, 2, replace(cluster, pay_available_only=True))

    record_copy.send(issuer, creation.finalize, 2, cluster)
    record_copy.send(registrar, creation.create, cluster)

    assert status(record_copy, cluster_id=2) == ClusterStatus.FUNDING
    assert len(vehicle.facilities()) == 2
    assert "Holders have no vote" in Terminal(record_copy.directory).ok("offering view 2")


def test_finalize__refinanceable_loan__has_a_spare_directly_behind_it(
    record_copy, second_file, issuer, registrar
):
    """The file has loans of $100,000 (rank 1) and $50,000, and pays only for available GPUs."""
    second_file.write_text(
        second_file.read_text().replace("rank = 1", "rank = 1\nrefinanceable = true")
    )
    terminal = Terminal(record_copy.directory)

    terminal.ok(f"offering create --file {second_file} --sponsor {issuer.address}", registrar)
    terminal.ok(f"offering finalize 2 --file {second_file}", issuer)
    terminal.ok(f"offering create --file {second_file} --yes", registrar)

    terms = " ".join(terminal.ok("offering view 2").split())
    assert "Loan 2, kept to refinance loan 1: at most $100,000.00" in terms
    assert "Loan 3: at most $50,000.00" in terms
    assert "per available GPU-hour" in terms
