"""What `rackstream platform deploy` does, and does not do twice."""

import asyncio
import json
from collections.abc import Iterator
from dataclasses import replace
from unittest.mock import Mock

import pytest
from ape import chain

from rackstream.chain import deployments, roles
from rackstream.chain.contract_releases import UNRELEASED, Release, finished
from rackstream.chain.deployments import PendingRecord
from rackstream.chain.networks import MAIN_NETWORKS
from rackstream.chain.record import deployed_releases
from rackstream.domain.errors import DeploymentError, InvalidInput
from rackstream.kit.deployment import artifacts, contract_build
from rackstream.kit.deployment.network import node_url
from rackstream.kit.processes import Supervisor
from rackstream.own.platform import rollout
from rackstream.own.platform.rollout import RoleHolders
from rackstream.simulate.localnet.local_chain import ExternalNode
from rackstream.simulate.localnet.setup.actors import actors_on
from rackstream.simulate.localnet.setup.platform import add_market
from tests.support.chain import built
from tests.support.cli.terminal import Terminal
from tests.support.contracts.financing_contracts import offering_of
from tests.support.contracts.system import selector
from tests.support.contracts.usd import make_older
from tests.support.deployments.record import Record, roll_out
from tests.support.deployments.versions import installed, without, without_market

CONTRACT_COUNT = 21


def test_roll_out__from_nothing__is_wired_and_handed_over(record, role_holders, deployer):
    system = record.system()
    for contract in (system.identity, system.registry, system.oracle, system.waterfall):
        assert contract.authority() == system.authority.address
    for role, account in [
        *role_holders.grants(),
        (roles.CLUSTER_REGISTRY_ROLE, system.registry.address),
    ]:
        has_role, delay_seconds = system.authority.hasRole(role, account)
        assert has_role
        assert delay_seconds == 0
    assert not system.authority.hasRole(roles.ADMIN_ROLE, deployer).isMember
    assert system.stablecoin.owner() == deployer.address
    assert system.waterfall.STABLECOIN() == system.stablecoin.address


def test_roll_out__new_holder_after_the_handover__needs_the_admin(
    record, role_holders, deployer, attacker
):
    changed = replace(role_holders, guardian=attacker.address)

    with pytest.raises(DeploymentError, match=f"{deployer.address} is not the admin"):
        list(roll_out(deployer, changed, stablecoin=None, directory=record.directory))


def test_roll_out__deployer_is_the_admin_in_lower_case__keeps_the_role(deployer, tmp_path):
    list(
        roll_out(
            deployer,
            RoleHolders.all_to(deployer.address.lower()),
            stablecoin=None,
            directory=tmp_path,
        )
    )

    assert Record(tmp_path).system().authority.hasRole(roles.ADMIN_ROLE, deployer).isMember


@pytest.mark.parametrize("address", ["", "0x12", "0x" + "00" * 20, "registrar.eth"])
def test_role_holders__no_account__is_refused_by_name(role_holders, address):
    with pytest.raises((InvalidInput, DeploymentError), match=r"^registrar"):
        replace(role_holders, registrar=address)


@pytest.mark.parametrize("cluster_id", [0, -1, 2**32])
def test_over__invalid_cluster_id__is_refused(cluster_id):
    with pytest.raises(ValueError, match=f"cluster id {cluster_id}"):
        roles.over(roles.ISSUER, cluster_id)


def test_roll_out__again__sends_nothing(record, deployer, role_holders):
    before = chain.blocks.height
    addresses = record.addresses()

    lines = list(roll_out(deployer, role_holders, stablecoin=None, directory=record.directory))

    assert chain.blocks.height == before
    assert Record(record.directory).addresses() == addresses
    assert [line.split()[-1] for line in lines[:-1]] == ["recorded"] * len(addresses)


def test_roll_out__new_deployment__has_an_offering_and_notice_of_new_issuers(record, registrar):
    offering = offering_of(record)
    authority = record.system().authority

    assert offering.address == record.deployment.address_of("Offering")
    assert offering.REGISTRY() == record.system().registry.address
    replace_issuer = selector(record.system().registry, "replaceIssuer")
    role = authority.getTargetFunctionRole(record.system().registry, replace_issuer)
    assert role == roles.REPLACEMENT_ROLE
    has_role, delay_seconds = authority.hasRole(role, registrar)
    assert has_role
    assert delay_seconds == 14 * 86_400


def test_roll_out__offering_that_was_a_preview__stays_in_use_and_only_its_code_counts(
    record, deployer, role_holders, tmp_path
):
    # Record the Offering as a preview that was built from other sources.
    contracts = dict(record.deployment.contracts)
    entry = replace(contracts.pop("Offering"), source_hash="0x" + "11" * 32, release=UNRELEASED)
    previews = {"Offering": entry}
    earlier = replace(record.deployment, contracts=contracts, previews=previews)
    deployments.save(tmp_path, earlier)
    before = chain.blocks.height

    list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))

    assert chain.blocks.height == before
    assert offering_of(Record(tmp_path)).address == entry.address

    # A different code hash is a finding, while the different source hash is not.
    other = replace(entry, code_hash="0x" + "22" * 32)
    deployments.save(tmp_path, replace(earlier, previews={"Offering": other}))
    assert [(one.key, one.what) for one in Record(tmp_path).findings()] == [("Offering", "code")]


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_roll_out__market_that_was_a_preview__stays_in_use_and_gets_loans(
    deployer, role_holders, tmp_path, is_interrupted
):
    start = PendingRecord(deployer.address, deployer.nonce, chain.blocks.height)
    with installed(tmp_path / "releases", {"0.2.9": without(artifacts.current(), "ShareLoans")}):
        list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))

    # Rewrite the record, so that ShareMarket and Leases are previews built from other sources.
    known = deployments.load(tmp_path, 31337)
    contracts = {name: replace(one, release=UNRELEASED) for name, one in known.contracts.items()}
    previews = {
        name: replace(contracts.pop(name), constructor_arguments={}, source_hash="0x" + "11" * 32)
        for name in ("ShareMarket", "Leases")
    }
    pending = start if is_interrupted else None
    deployments.save(
        tmp_path, replace(known, contracts=contracts, previews=previews, pending=pending)
    )
    assert Record(tmp_path).system().leases.address == previews["Leases"].address

    list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))

    record = Record(tmp_path)
    assert record.deployment.previews == previews
    assert list(record.contracts()) == [*contracts, "ShareLoans"]
    assert record.deployment.address_of("Leases") == previews["Leases"].address
    assert Terminal(tmp_path).ok("platform status").count(" preview\n") == 2


def test_add_market__record_with_a_part_of_it__deploys_only_the_rest(record, deployer, tmp_path):
    previews = {"Leases": record.deployment.contracts["Leases"]}
    earlier = replace(without_market(record.deployment), previews=previews)
    nonce = deployer.nonce

    deployments.save(tmp_path, earlier)

    async def add() -> None:
        async with (
            actors_on(ExternalNode(node_url()), Supervisor(print), tmp_path) as actors,
            actors.recorded_after_checkpoint(),
        ):
            await add_market(actors)

    asyncio.run(add())

    later = Record(tmp_path)
    assert list(later.contracts()) == [*earlier.contracts, "ShareMarket", "ShareLoans"]
    assert later.deployment.previews == previews
    assert later.deployment.pending is None
    assert deployer.nonce - nonce == 2
    assert later.findings() == []


def test_findings__preview_on_a_chain_that_is_not_local__is_found(record, tmp_path, monkeypatch):
    previews = {"Waterfall": record.deployment.contracts["Leases"]}
    deployments.save(tmp_path, replace(record.deployment, previews=previews))
    monkeypatch.setattr("rackstream.chain.record.verification.LOCAL_CHAIN_ID", 1)

    assert [(one.key, one.what) for one in Record(tmp_path).findings()] == [
        ("Waterfall", "release")
    ]
    assert Record(tmp_path).addresses() == record.addresses()


def test_roll_out__dispute_window__is_set_once(deployer, role_holders, oracle_admin, tmp_path):
    options = {"stablecoin": None, "directory": tmp_path, "dispute_window_seconds": 3_600}
    list(roll_out(deployer, role_holders, **options))
    oracle = Record(tmp_path).system().oracle
    assert oracle.disputeWindowSeconds() == 3_600
    oracle.setDisputeWindow(0, sender=oracle_admin)

    list(roll_out(deployer, role_holders, **options))

    assert oracle.disputeWindowSeconds() == 0


def test_roll_out__no_dispute_window_given__is_six_hours_only_with_real_money(
    deployer, role_holders, tmp_path
):
    default = {"dispute_window_seconds": None}
    list(roll_out(deployer, role_holders, None, tmp_path / "test", **default))
    test_money = Record(tmp_path / "test").system()
    dollar = test_money.stablecoin.address
    list(roll_out(deployer, role_holders, dollar, tmp_path / "real", **default))

    assert test_money.oracle.disputeWindowSeconds() == 3_600
    assert Record(tmp_path / "real").system().oracle.disputeWindowSeconds() == 6 * 3_600


def test_deploy__no_roles_named__keeps_their_holders(record, terminal, role_holders):
    result = terminal.json("platform deploy")

    assert result["roles"] == json.loads(json.dumps(vars(role_holders)))
    assert result["missing"] == []
    assert result["steps"] == []
    assert result["chainId"] == 31337
    assert result["contracts"] == record.addresses()


def test_deploy__dry_run_on_a_local_chain__shows_the_deployer_in_unnamed_roles(
    deployer, guardian, tmp_path
):
    line = f"platform deploy --guardian {guardian.address} --dry-run"
    nonce = deployer.nonce

    result = Terminal(tmp_path).json(line)

    assert result["roles"] == {
        **dict.fromkeys(rollout.ROLES, deployer.address),
        "guardian": guardian.address,
        "kyc_providers": [deployer.address],
    }
    assert len(result["missing"]) == CONTRACT_COUNT
    assert result["contracts"] == {}
    assert f"The role “guardian” goes to {guardian.address}." in result["terms"]
    assert deployer.nonce == nonce
    assert list(tmp_path.iterdir()) == []


def test_deploy__interrupted_before_the_roles__does_not_take_the_deployer_for_the_admin(
    deployer, role_holders, tmp_path, monkeypatch
):
    monkeypatch.setattr(rollout, "_role_calls", Mock(side_effect=ConnectionError))
    with pytest.raises(ConnectionError):
        list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))
    monkeypatch.setattr("rackstream.own.platform.deploy_command.LOCAL_CHAIN_ID", 1)

    refusal = Terminal(tmp_path).refused("platform deploy --guardian TEST::3")

    assert (
        "--admin, --registrar, --compliance, --oracle-admin, --arbiter, --kyc-provider" in refusal
    )


def test_deploy__discard_the_record_of_this_chain__is_refused(record, terminal):
    assert "was not deleted" in terminal.refused("platform deploy --discard-record")
    assert Record(record.directory).addresses() == record.addresses()


def test_roll_out__tampered_record__sends_nothing_and_says_why(
    record, deployer, role_holders, tmp_path
):
    text = record.path.read_text()
    entry = record.deployment.contracts["Waterfall"]
    (tmp_path / record.path.name).write_text(text.replace(entry.code_hash, "0x" + "11" * 32))
    before = chain.blocks.height

    with pytest.raises(DeploymentError, match="Waterfall: code is"):
        list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))

    assert chain.blocks.height == before


def test_roll_out__record_of_a_chain_that_is_gone__is_kept_until_discarded(
    record, deployer, role_holders, tmp_path
):
    # Point the record at addresses where nothing is deployed.
    text = record.path.read_text()
    for number, address in enumerate(record.addresses().values(), start=1):
        text = text.replace(address, f"0x{number:040x}")
    (tmp_path / record.path.name).write_text(text)

    with pytest.raises(DeploymentError, match="repeat the command with `--discard-record`"):
        list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))
    lines = list(
        roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path, discard_record=True)
    )

    deployed = ["deployed"] * len(record.addresses())
    assert [line.split()[-1] for line in lines[:-1]] == deployed
    assert Record(tmp_path).findings() == []


def test_roll_out__own_stablecoin__is_used_and_remembered(deployer, role_holders, tmp_path):
    coin = deployer.deploy(built.TestUsd)

    list(roll_out(deployer, role_holders, coin.address, tmp_path))

    record = Record(tmp_path)
    assert "TestUsd" not in record.contracts()
    assert record.system().waterfall.STABLECOIN() == coin.address
    # The next run need not name it again, and may not name another.
    list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))
    other = deployer.deploy(built.TestUsd)
    with pytest.raises(DeploymentError, match=f"--stablecoin is {other.address}"):
        list(roll_out(deployer, role_holders, other.address, tmp_path))


def test_roll_out__stablecoin_like_older_usdc__first_says_what_will_not_work(
    deployer, role_holders, tmp_path
):
    older = deployer.deploy(built.TestUsd)
    newer = deployer.deploy(built.TestUsd)
    make_older(older)

    note, *_ = roll_out(deployer, role_holders, older.address, tmp_path / "older")
    lines = list(roll_out(deployer, role_holders, newer.address, tmp_path / "newer"))

    assert f"the stablecoin {older.address} does not support EIP-3009" in note
    assert "cannot pay by x402" in note
    assert not [line for line in lines if "EIP-3009" in line]


def test_roll_out__stablecoin_that_is_no_contract__is_refused(
    deployer, role_holders, holder, tmp_path
):
    with pytest.raises(DeploymentError, match="no contract at this address"):
        list(roll_out(deployer, role_holders, holder.address, tmp_path))

    assert not list(tmp_path.iterdir())


def test_roll_out__stablecoin_with_18_decimals__sends_and_records_nothing(
    deployer, role_holders, tmp_path
):
    coin = deployer.deploy(built.HostileUsd, 18)
    nonce = deployer.nonce

    with pytest.raises(DeploymentError, match="has 18 decimals, but Rackstream needs 6"):
        list(roll_out(deployer, role_holders, coin.address, tmp_path))

    assert deployer.nonce == nonce
    assert list(tmp_path.iterdir()) == []


def test_roll_out__no_stablecoin_off_the_local_chain__is_refused_before_anything(
    deployer, role_holders, tmp_path, monkeypatch
):
    monkeypatch.setattr(rollout, "LOCAL_CHAIN_ID", 1)

    with pytest.raises(DeploymentError, match="chain 31337 is not local: --stablecoin"):
        list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))

    assert not list(tmp_path.iterdir())


def test_roll_out__test_dollar_on_a_test_network__is_deployed_and_marked(
    deployer, role_holders, tmp_path, monkeypatch
):
    # Make the test chain, 31337, count as a public network.
    for module in (rollout, deployments):
        monkeypatch.setattr(module, "LOCAL_CHAIN_ID", 1)

    *_, note = roll_out(
        deployer, role_holders, stablecoin=None, directory=tmp_path, test_dollar=True
    )

    note_of_record = "All dollars on chain 31337 are test dollars, which have no value."
    assert note.startswith(note_of_record)
    record = Record(tmp_path)
    assert json.loads(record.path.read_text())["isTestMoney"] is True
    assert record.deployment.money_note == note_of_record
    assert record.system().stablecoin.owner() == deployer.address


def test_roll_out__test_dollar_on_a_main_network__is_refused_before_anything(
    deployer, role_holders, tmp_path, monkeypatch
):
    monkeypatch.setitem(MAIN_NETWORKS, 31337, "Base")

    with pytest.raises(DeploymentError, match="is Base, which uses real money"):
        list(
            roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path, test_dollar=True)
        )

    assert not list(tmp_path.iterdir())


def test_roll_out__test_dollar_beside_another_stablecoin__is_refused(
    deployer, role_holders, tmp_path
):
    list(roll_out(deployer, role_holders, deployer.deploy(built.TestUsd).address, tmp_path))

    with pytest.raises(DeploymentError, match="not a test dollar"):
        list(
            roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path, test_dollar=True)
        )


@pytest.fixture
def edited_contracts(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Contracts that no release has: one holds another role."""
    here = artifacts.current()
    models = replace(here.contracts["ModelRegistry"], role=roles.ENCUMBRANCER_ROLE)
    changed = Release(UNRELEASED, {**here.contracts, "ModelRegistry": models})
    monkeypatch.setattr(contract_build, "is_released", lambda *_: False)
    monkeypatch.setattr(artifacts, "edited", lambda _: changed)
    artifacts.current.cache_clear()
    yield
    artifacts.current.cache_clear()


@pytest.mark.usefixtures("edited_contracts")
def test_roll_out__edited_contracts__are_recorded_as_unreleased(deployer, role_holders, tmp_path):
    list(roll_out(deployer, role_holders, stablecoin=None, directory=tmp_path))

    record = Record(tmp_path)
    assert {entry.release for entry in record.contracts().values()} == {UNRELEASED}
    assert record.findings() == []


@pytest.mark.usefixtures("edited_contracts")
@pytest.mark.parametrize(
    ("is_asked_for", "expected"), [(False, finished()[-1]), (True, UNRELEASED)]
)
def test_roll_out__edited_contracts_off_the_local_chain__are_deployed_only_if_asked_for(
    deployer, role_holders, tmp_path, monkeypatch, is_asked_for, expected
):
    # Make the test chain, 31337, count as a public network.
    monkeypatch.setattr(deployed_releases, "LOCAL_CHAIN_ID", 1)

    list(
        roll_out(
            deployer, role_holders, stablecoin=None, directory=tmp_path, unreleased=is_asked_for
        )
    )

    record = Record(tmp_path)
    assert {entry.release for entry in record.contracts().values()} == {expected}
    assert record.releases()["Vehicle"].name == expected
    assert record.findings() == []
