"""A machine without anvil or solc gets them once, whole or not at all."""

import os
import shutil
from pathlib import Path

import pytest

from rackstream.cli import ape_tools
from rackstream.kit.deployment import npm_tool
from rackstream.kit.deployment.anvil_installation import AnvilMissing, ensure_anvil
from rackstream.kit.deployment.solc_installation import SolcMissing, ensure_solc


class Npm:
    """Stands for npm: installs anvil for one platform and solc, or nothing."""

    def __init__(self, *, finds_package: bool, returncode: int = 0) -> None:
        self.returncode = returncode
        self.finds_package = finds_package
        self.calls = 0

    def __call__(self, arguments: list[str], *, cwd: Path, **_: object) -> Npm:
        assert arguments[:2] == ["ci", "--ignore-scripts"]
        assert (cwd / "package-lock.json").exists()
        self.calls += 1
        if self.finds_package:
            binary = cwd / "node_modules/@foundry-rs/anvil-linux-amd64/bin/anvil"
            binary.parent.mkdir(parents=True)
            binary.write_text("#!/bin/sh\n")
            binary.chmod(0o755)
            (cwd / "node_modules/solc").mkdir()
            (cwd / "node_modules/solc/soljson.js").touch()
        return self

    @property
    def stdout(self) -> str:
        return "npm http fetch GET attempt 1 failed with ENOTFOUND\n"


@pytest.fixture(autouse=True)
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The cache folder of a machine without anvil and solc."""
    folder = tmp_path / "cache"
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("SOLCX_BINARY_PATH", "SOLCJS_NODE"):
        monkeypatch.setenv(name, "")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setattr(npm_tool, "user_cache_path", lambda _: folder)
    return folder


def test_ensure_anvil__none_on_path__installs_it_once(monkeypatch):
    npm = Npm(finds_package=True)
    monkeypatch.setattr(npm_tool, "npm", npm)
    messages: list[str] = []
    ensure_anvil(messages.append)
    assert shutil.which("anvil") is not None
    monkeypatch.setenv("PATH", "")
    ensure_anvil(messages.append)
    assert shutil.which("anvil") is not None
    assert npm.calls == 1
    _installing, how_to_start = messages
    assert how_to_start.endswith(shutil.which("anvil"))


def test_ensure_anvil__not_downloaded__says_why_and_leaves_nothing(monkeypatch, cache):
    monkeypatch.setattr(npm_tool, "npm", Npm(finds_package=False))
    with pytest.raises(AnvilMissing, match="ENOTFOUND"):
        ensure_anvil(lambda _: None)
    assert list(cache.iterdir()) == []


def test_ensure_solc__npm_fails_halfway__leaves_nothing(monkeypatch, cache):
    monkeypatch.setattr(npm_tool, "npm", Npm(finds_package=True, returncode=1))

    with pytest.raises(SolcMissing, match="ENOTFOUND"):
        ensure_solc(lambda _: None)

    assert list(cache.iterdir()) == []


def test_ensure_solc__user_has_compilers__does_not_hide_them(tmp_path, cache):
    (tmp_path / ".solcx").mkdir()
    (tmp_path / ".solcx/solc-v0.8.20").touch()

    ensure_solc(lambda _: None)

    assert os.environ["SOLCX_BINARY_PATH"] == ""
    assert not cache.exists()


@pytest.fixture
def run_ape(monkeypatch):
    def run(npm, *arguments):
        monkeypatch.setattr(npm_tool, "npm", npm)
        monkeypatch.setattr("sys.argv", ["ape", *arguments])
        monkeypatch.setattr(ape_tools, "provide_tools", ape_tools.provide_tools.__wrapped__)
        ape_tools.before_ape()

    return run


def test_before_ape__command_that_compiles__gets_both_tools(run_ape):
    run_ape(Npm(finds_package=True), "test")

    assert shutil.which("anvil") is not None
    assert shutil.which("solc-v0.8.37", path=os.environ["SOLCX_BINARY_PATH"]) is not None


def test_before_ape__other_command__installs_nothing(run_ape, cache):
    run_ape(Npm(finds_package=True), "accounts", "list")

    assert not cache.exists()


def test_before_ape__no_network__says_so_and_lets_ape_start(run_ape, capsys):
    run_ape(Npm(finds_package=False), "console")

    assert capsys.readouterr().err.count("could not be installed") == 2
