"""The page for contract developers, followed in a Foundry project outside the checkout."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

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


def test_fixture__release_that_it_deploys__is_the_newest_finished_one():
    newest = (ROOT / RELEASES / "SHA256SUMS").read_text().split()[-1]

    assert f"{RELEASES}/{newest}" in (ROOT / "testing/CoreFixture.sol").read_text()
