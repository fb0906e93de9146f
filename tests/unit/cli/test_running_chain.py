"""The search for the local chain that runs for the current folder."""

import shlex
import shutil
from pathlib import Path

import pytest
from ape import chain
from click.testing import CliRunner

import rackstream
from rackstream.chain.record import chain_mark, local_urls
from rackstream.cli.root import rackstream as command
from rackstream.domain.errors import DeploymentMissing
from rackstream.kit.cli import profiles
from tests.support.servers.ports import standing_ports

RECORDS = Path("out/local/deployments")


def run(line):
    return CliRunner(mix_stderr=False).invoke(command, shlex.split(line), catch_exceptions=False)


def record_url(url):
    local_urls.save(RECORDS, local_urls.LocalUrls(url, [], "rackstream local"))


@pytest.fixture
def url(record, tmp_path, monkeypatch):
    """The URL of a chain that is recorded where `rackstream local` does it."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    for name in ("RPC_URL", "CHAIN_ID", "DEPLOYMENTS_DIR"):
        monkeypatch.delenv(f"RACKSTREAM_{name}", raising=False)
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    RECORDS.mkdir(parents=True)
    shutil.copy(record.directory / "31337.json", RECORDS)
    record_url(chain.provider.http_uri)
    return chain.provider.http_uri


@pytest.fixture
def stopped_url():
    return f"http://127.0.0.1:{standing_ports(1)[0]}"


@pytest.mark.parametrize("options", ["", "--rpc-url {url}/", f"--deployments {RECORDS}"])
def test_command__chain_or_record_not_chosen__uses_the_running_chain_and_says_so(url, options):
    result = run(f"cluster list --json {options.format(url=url)}")

    assert result.exit_code == 0
    assert result.stderr == f"Using the local chain at {url}, which is recorded in {RECORDS}.\n"


def test_connect__without_a_record__uses_the_running_chain_and_says_so(url, caplog):
    for node in (None, url, url.replace("127.0.0.1", "localhost")):
        caplog.clear()
        with rackstream.connect(node) as platform:
            assert platform.web3.provider.endpoint_uri == url
        assert caplog.text.count(f"Using the local chain at {url}") == 1


def test_connect__another_record_chosen__does_not_search(url, tmp_path):
    with pytest.raises(DeploymentMissing):
        rackstream.connect(url, deployments=tmp_path / "empty")


def test_command__another_node_chosen__does_not_search(url, stopped_url):
    assert "Check its URL" in run(f"cluster list --rpc-url {stopped_url}").stderr


def test_command__up_has_stopped__uses_the_running_chain_unless_the_profile_is_named(
    url, stopped_url
):
    profiles.add("local", profiles.Profile(stopped_url, chain_id=31337, deployments="deployments"))

    assert url in run("cluster list").stderr
    assert run("cluster list --profile local").exit_code == 1


@pytest.mark.parametrize(("name", "chain_id"), [("mine", 31337), ("local", 8453)])
def test_command__node_of_the_users_own_profile_is_down__fails(url, stopped_url, name, chain_id):
    profiles.add(name, profiles.Profile(stopped_url, chain_id=chain_id, deployments="deployments"))

    assert "Check its URL" in run("cluster list").stderr


def test_command__up_still_runs__keeps_its_profile(url, record):
    profiles.add("local", profiles.Profile(url, chain_id=31337, deployments=str(record.directory)))

    assert run("cluster list").stderr == ""


def test_command__recorded_chain_has_stopped__says_how_to_resume_it(url, stopped_url):
    record_url(stopped_url)

    assert "Resume it with `rackstream local`" in run("cluster list").stderr


def test_command__marked_record__takes_only_the_chain_with_that_block(url):
    mark = RECORDS / chain_mark.FILE_NAME
    mark.write_text(f"0x{bytes(chain.blocks.head.hash).hex()}")
    assert run("cluster list").exit_code == 0

    mark.write_text(f"0x{'ab' * 32}")
    assert "none runs for this folder" in run("cluster list").stderr


def test_command__only_a_public_chain_id_is_set__does_not_search(url, monkeypatch):
    monkeypatch.setenv("RACKSTREAM_CHAIN_ID", "84532")

    assert "set RACKSTREAM_RPC_URL too" in run("cluster list").stderr


def test_deploy__no_chain_chosen__leaves_the_running_chain_alone(url):
    assert "no chain is chosen" in run("platform deploy --discard-record --yes").stderr


def test_local__bad_cluster_file__is_refused_before_anything_starts(tmp_path):
    (tmp_path / "cluster.toml").write_text("symbol = 3")

    result = run(f"local {tmp_path}/cluster.toml --folder {tmp_path}/chain")

    assert result.exit_code
    assert "symbol is 3" in result.stderr
    assert not (tmp_path / "chain").exists()
