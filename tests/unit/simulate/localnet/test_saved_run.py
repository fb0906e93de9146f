"""What `make up` continues, and what it refuses to."""

import json
from pathlib import Path

import pytest

from rackstream.chain import deployments
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.simulate.localnet.workspace import Workspace
from rackstream.simulate.up import saved_run
from rackstream.simulate.up.saved_run import SavedRun, StateRefused

HASH = "0x" + "1" * 64
SAVED_RUN = SavedRun(
    cluster_id=1, first_epoch=480_000, gpu_set_root="0x" + "5" * 64, price_usd6=10**6
)


def deployment(address_digit: str) -> Deployment:
    record = ContractRecord(Address("0x" + address_digit * 40), 1, HASH, {}, HASH, HASH)
    return Deployment(LOCAL_CHAIN_ID, Address("0x" + "4" * 40), {"Authority": record}, {1: record})


SAVED_DEPLOYMENT = deployment(address_digit="3")


@pytest.fixture
def saved_workspace(tmp_path: Path) -> Workspace:
    """With the state of a run that was up."""
    one = Workspace(tmp_path / "up")
    one.output.mkdir()
    saved_run.begin(one)
    (one.state / "postgres").mkdir()
    (one.state / "postgres" / "PG_VERSION").write_text("16")
    blocks = [{"header": {"number": "0x1", "timestamp": hex(at)}} for at in (7, 9)]
    (one.state / "anvil.json").write_text(json.dumps({"blocks": blocks}))
    saved_run.save(one, SAVED_RUN, SAVED_DEPLOYMENT)
    return one


def test_load__nothing_there__nothing_to_continue(tmp_path):
    assert saved_run.load(Workspace(tmp_path / "up")) is None


def test_load__saved_run__is_returned(saved_workspace):
    assert saved_run.load(saved_workspace) == SAVED_RUN


def test_load__run_of_an_earlier_release__has_no_wholesale_customer(saved_workspace):
    path = saved_workspace.state / "run.json"
    content = json.loads(path.read_text())
    del content["cluster"]["has_wholesale"]
    path.write_text(json.dumps(content))
    assert saved_run.load(saved_workspace).has_wholesale is False


def test_begin__another_run_was_there__is_deleted(saved_workspace):
    saved_run.begin(saved_workspace)
    assert saved_run.load(saved_workspace) is None
    assert [entry.name for entry in saved_workspace.state.iterdir()] == ["run.json"]


@pytest.mark.parametrize(
    ("name", "content", "reason"),
    [
        ("run.json", None, "run.json is missing"),
        ("run.json", "{", "cannot be read"),
        ("run.json", '{"format": 2}', "saved in format 2, but this version reads format 1"),
        ("run.json", '{"format": 1, "contracts": "0x1", "cluster": {}}', "cannot be read"),
        ("anvil.json", None, "No such file"),
        ("anvil.json", '{"blocks": [{"head', "is not a checkpoint"),
        ("deployments/31337.json", "{}", "31337.json"),
        ("postgres/PG_VERSION", None, "there is no database"),
    ],
)
def test_load__broken_state__is_refused_and_kept(saved_workspace, name, content, reason):
    path = saved_workspace.state / name
    if content is None:
        path.unlink()
    else:
        path.write_text(content)
    before = sorted(saved_workspace.state.rglob("*"))
    with pytest.raises(StateRefused, match=reason) as refused:
        saved_run.load(saved_workspace)
    assert "--fresh" in str(refused.value)
    assert sorted(saved_workspace.state.rglob("*")) == before


def test_load__contracts_of_another_version__is_refused(saved_workspace, monkeypatch):
    monkeypatch.setattr(saved_run, "released_abis", lambda _: {"Authority": []})
    with pytest.raises(StateRefused, match="made by a version with other contracts"):
        saved_run.load(saved_workspace)


@pytest.mark.parametrize(
    "digest",
    [
        pytest.param(
            "0xd799a8ef1d578c6db19a26bd3660ebaf7d45ca500b9c0a01c9d6a2d52990946e", id="0.1.0"
        ),
        pytest.param(
            "0xe55aad8faeb0714294e9060fec83d2f21604ac11aabfa44e02fc4107168837b7", id="0.2.0"
        ),
    ],
)
def test_load__contracts_of_an_earlier_release__is_continued(saved_workspace, digest):
    saved = saved_run.load(saved_workspace)
    path = saved_workspace.state / "run.json"
    path.write_text(json.dumps(json.loads(path.read_text()) | {"contracts": digest}))

    assert saved_run.load(saved_workspace) == saved is not None


def test_restore_record__another_chain_is_on_record__is_replaced(saved_workspace, tmp_path):
    folder = tmp_path / "deployments"
    deployments.save(folder, deployment(address_digit="7"))
    assert saved_run.restore_record(saved_workspace, folder) == SAVED_DEPLOYMENT
    assert deployments.load(folder, LOCAL_CHAIN_ID) == SAVED_DEPLOYMENT


def test_restore_record__more_was_deployed__is_kept(saved_workspace, tmp_path):
    saved = SAVED_DEPLOYMENT
    folder = tmp_path / "deployments"
    with_second_share = Deployment(
        saved.chain_id, saved.stablecoin, saved.contracts, {**saved.shares, 2: saved.shares[1]}
    )
    deployments.save(folder, with_second_share)
    assert saved_run.restore_record(saved_workspace, folder) == with_second_share
    assert deployments.load(folder, LOCAL_CHAIN_ID) == with_second_share


def test_serve_from__new_url__replaces_the_url_of_every_upstream(tmp_path):
    fleet = tmp_path / "fleet.json"
    fleet.write_text('{"quotes": [1], "upstreams": [{"url": "http://old", "slots": 2}]}')
    saved_run.serve_from(fleet, "http://new")
    assert json.loads(fleet.read_text()) == {
        "quotes": [1],
        "upstreams": [{"url": "http://new", "slots": 2}],
    }
