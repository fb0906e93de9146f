"""The page for contract developers, followed in Foundry and ape projects outside the checkout."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import rackstream
from tests.support.servers.ports import standing_ports

ROOT = Path(__file__).resolve().parents[2]
RELEASES = "api/rackstream/chain/releases"

WEEK = """
pragma solidity ^0.8.24;
import {CoreFixture} from "rackstream-testing/CoreFixture.sol";
contract WeekTest is CoreFixture {
    function setUp() public { deployCore(); }
    function test_clockMovesInALoop() public {
        for (uint256 i; i < 7; ++i) { payIncome(100e6); advance(1 days); }
        require(share.claimableUsd6(address(this)) > 680e6);
        reportSkippedHours();
        require(!oracle.isStale(clusterId));
    }
}
"""

IN_APES_WORDS = """
def test_receipt__of_a_users_contract__names_our_events(vault, accounts):
    events = vault.withdraw(sender=accounts[0]).events
    assert "Transfer" in [event.event_name for event in events]

def test_advance__nine_dark_hours__are_on_chain_at_once(ape_platform, vault):
    ape_platform.report_hour("MINE", uptime=1)
    ape_platform.advance(hours=9)
    assert vault.uptimeBps() == 1_111
"""

BARE_DEPLOYMENTS = """
import ape, pytest, rackstream

@pytest.mark.parametrize("folder", ["empty", "empty", "taken", "taken"])
def test_deploy__after_a_rollback__gives_an_empty_platform(chain, monkeypatch, folder):
    monkeypatch.chdir(folder)
    rackstream.deploy(chain.provider).close()
    with rackstream.connect(chain.provider) as platform:
        assert ape.Contract(platform.contract("ClusterRegistry").address).clusterCount() == 0
"""


def install_libraries(lib):
    """Do what `forge install` does, without a network. It brings no node_modules."""
    for folder in ("contracts", "examples", "testing", RELEASES):
        ignored = shutil.ignore_patterns(".cache")
        shutil.copytree(ROOT / folder, lib / "rackstream" / folder, ignore=ignored)
    shutil.copy(ROOT / "foundry.toml", lib / "rackstream")
    openzeppelin = ROOT / "node_modules/@openzeppelin/contracts"
    shutil.copytree(openzeppelin, lib / "openzeppelin-contracts/contracts")


@pytest.fixture
def blocks():
    """The recipes' code blocks, by language."""
    recipes, _, _ = (ROOT / "docs/solidity.md").read_text().partition("## Read one hour")
    return dict(re.findall(r"^```(\w+)\n(.*?)^```$", recipes, re.DOTALL | re.MULTILINE))


def test_page__followed_in_a_new_project__passes_its_forge_tests(tmp_path, blocks):
    for folder in ("src", "test"):
        (tmp_path / folder).mkdir()
    install_libraries(tmp_path / "lib")
    (copy,) = re.findall(r"^cp .*", blocks["sh"], re.MULTILINE)
    subprocess.run(copy.split(), cwd=tmp_path, check=True)
    (tmp_path / "foundry.toml").write_text(f"[profile.default]\n{blocks['toml']}")
    (tmp_path / "test/Week.t.sol").write_text(WEEK)
    (tmp_path / "test/UptimeVault.t.sol").write_text(blocks["solidity"])

    command = [
        "forge",
        "test",
        "--offline",
        "--via-ir",
        "--optimize",
        "--use",
        ROOT / ".toolchain/bin/solc",
    ]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert "3 tests passed, 0 failed" in done.stdout, done.stdout + done.stderr


def test_page__followed_in_an_ape_project__passes_beside_bare_deployments(
    tmp_path, blocks, chain, monkeypatch
):
    for folder in ("contracts", "tests", "empty", "taken/deployments"):
        (tmp_path / folder).mkdir(parents=True)
    install_libraries(tmp_path / "lib")
    shutil.copy(ROOT / "examples/UptimeVault.sol", tmp_path / "contracts")
    foreign = tmp_path / "taken/deployments/31337.json"
    rackstream.deploy(chain.provider, deployments=foreign.parent, discard_record=True).close()
    before = foreign.read_bytes()
    (tmp_path / "ape-config.yaml").write_text(blocks["yaml"])
    (tmp_path / "pytest.ini").write_text(blocks["ini"])
    (tmp_path / "tests/test_vault.py").write_text(blocks["python"] + IN_APES_WORDS)
    (tmp_path / "tests/test_without_a_reporter.py").write_text(BARE_DEPLOYMENTS)
    monkeypatch.setenv("APE_FOUNDRY_HOST", f"http://127.0.0.1:{standing_ports(1)[0]}")

    command = [Path(sys.executable).with_name("ape"), "test"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert " 9 passed" in done.stdout, done.stdout + done.stderr
    assert (tmp_path / "empty/deployments/31337.json").exists()
    assert foreign.read_bytes() == before


def test_fixture__release_that_it_deploys__is_the_newest_finished_one():
    newest = (ROOT / RELEASES / "SHA256SUMS").read_text().split()[-1]

    assert f"{RELEASES}/{newest}" in (ROOT / "testing/CoreFixture.sol").read_text()
