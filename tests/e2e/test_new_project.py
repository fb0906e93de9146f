"""A project that `rackstream new` wrote from a wheel, used with a new home and no other tools."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

import rackstream
from tests.e2e.installations import ROOT, Installation, indexes
from tests.e2e.test_own_cluster import running
from tests.support.cli.manual import Reader
from tests.support.cli.real_terminal import PROMPT, RealTerminal
from tests.support.servers.ports import standing_ports

README = (ROOT / "README.md").read_text()
_QUESTION = r"Sign\? \[y/N\]: *$"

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


@pytest.fixture(scope="module")
def project(wheel, tmp_path_factory):
    """Made by the README's lines, on a machine that has only uv and Python."""
    root = tmp_path_factory.mktemp("new")
    for name in ("bin", "tmp"):
        (root / name).mkdir()
    for name in ("uv", "uvx", "python3.14"):
        (root / "bin" / name).symlink_to(Path(sys.executable).with_name(name).resolve())
    project = Installation(root / "my-project/.venv", root / "my-project")
    (lines,) = re.findall(r"^uvx .*\ncd .*", README, re.MULTILINE)
    assert lines in (ROOT / "docs/project.md").read_text()
    cache = subprocess.check_output([root / "bin/uv", "cache", "dir"], text=True).strip()
    environment = {
        **indexes(),
        **project.variables(),
        "PATH": f"{root / 'bin'}{os.pathsep}{os.defpath}",
        "UV_CACHE_DIR": cache,
        "UV_INDEX_STRATEGY": "unsafe-best-match",
        "UV_PYTHON_DOWNLOADS": "never",
    }
    script = lines.replace("git+URL", shlex.quote(str(wheel)))
    subprocess.run(["sh", "-ec", script], cwd=root, env=environment, check=True)
    return project


@pytest.fixture(autouse=True)
def _activated(project, monkeypatch):
    variables = project.variables()
    variables["PATH"] = f"{project.environment / 'bin'}{os.pathsep}{os.defpath}"
    # Inside the temporary folder, ape would compile the project in another way.
    variables["TMPDIR"] = str(project.folder.with_name("tmp"))
    variables.pop("APE_FOUNDRY_HOST", None)
    for name in os.environ.keys() - variables.keys():
        monkeypatch.delenv(name)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    monkeypatch.chdir(project.folder)
    assert [name for name in ("anvil", "solc") if shutil.which(name)] == []


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_compile__first_command__brings_the_compiler_and_the_interfaces():
    assert "'local project' compiled" in run("ape", "compile")


def test_deploy__without_a_network__rehearses():
    assert "Prepayments\nclusters: 0\nNext, start a chain" in run("ape", "run", "deploy")


def test_tests__of_the_project__pass_beside_bare_deployments(chain):
    for folder in ("empty", "taken/deployments"):
        Path(folder).mkdir(parents=True)
    foreign = Path("taken/deployments/31337.json")
    rackstream.deploy(chain.provider, deployments=foreign.parent, discard_record=True).close()
    before = foreign.read_bytes()
    tests = Path("tests/test_vault.py")
    tests.write_text(tests.read_text() + IN_APES_WORDS)
    Path("tests/test_without_a_reporter.py").write_text(BARE_DEPLOYMENTS)

    assert " 9 passed" in run("ape", "test")
    assert Path("empty/deployments/31337.json").exists()
    assert foreign.read_bytes() == before


def is_anvil(process):
    """Whether a process is an Anvil that was started in the project."""
    return process.info == {"name": "anvil", "cwd": str(Path.cwd())}


def type_into_console(steps):
    """Type the README's lines at 80 × 24. Returns each verb's first screen, by the verb's name."""
    with RealTerminal("ape", "console") as terminal:
        screens = {"greeting": terminal.wait_for(PROMPT)}
        terminal.enter(steps[0], until=_QUESTION)
        screens["interrupted"] = terminal.press_ctrl_c()
        terminal.program.sendintr()  # At the prompt, this prints nothing.
        for step in steps:
            if "watch=True" in step:
                shown = terminal.enter(step, until="Ctrl-C stops")
                first = re.search(r"Claimable +(\S+)", shown)[1]
                terminal.wait_for(rf"Claimable +(?!{re.escape(first)})\$\d+\.\d{{6}} ")
                screens["stopped"] = terminal.press_ctrl_c()
                continue
            screen = terminal.enter(step, until=f"({_QUESTION}|{PROMPT})")
            screens.setdefault(step.partition("(")[0], screen)
            if re.search(_QUESTION, screen):
                terminal.enter("y")
        assert terminal.leave() == 0
    return screens


def test_readme__then_a_command_and_scripts_of_ones_own__all_use_the_running_chain(
    project,
):
    """The README posts 99 % uptime and 80 % utilisation. No variable names a chain."""
    ports = standing_ports(4)
    own = {f":{8600 + number}": f":{port}" for number, port in enumerate(ports)}
    Path("scripts/mine.py").write_text(
        "import rackstream\nfrom ape import chain\n\n"
        "def main():\n"
        "    with rackstream.connect(chain.provider) as platform:\n"
        "        print(platform.cluster('MINE').name, 'at', chain.provider.http_uri)\n"
    )
    (curl,) = re.findall(r"^\$ (curl .*)", README.replace(":8600", own[":8600"]), re.MULTILINE)
    steps = re.findall(r"^>>> (.*)", README, re.MULTILINE)
    _, _, reading = (ROOT / "docs/solidity.md").read_text().partition("## Read one hour")
    Path("reading.md").write_text(reading)
    programs = project.environment / "bin"
    log = Path("log")
    command = ["rackstream", "local", "cluster.toml", f"--port={ports[0]}"]
    with (
        log.open("w") as output,
        running(command, lambda: "everything is running" in log.read_text(), stdout=output),
    ):
        subprocess.run(shlex.split(curl), check=True, capture_output=True)
        screens = type_into_console(steps)
        script = run("ape", "run", "mine")
        by_web3 = Reader(project.folder, own, programs, programs).follow(Path("reading.md"))

    assert not re.search("export|Caution", log.read_text())
    assert "sell('MINE', 10, price=100)" in screens["greeting"]
    assert screens["interrupted"].splitlines()[0].endswith("Interrupted. This order was not sent.")
    assert re.search(
        r"MINE is up(.*\n)+uptime +▇+ +99.00%.*\nutilisation.* 80.00%", screens["uptime"]
    )
    assert re.search(r"MINE +20 +\$2,000.00 .* up\n", screens["portfolio"])
    assert re.search(r"MINE: \$[\d.]+ paid to 0x7099", screens["claim"])
    assert max(len(screen.splitlines()) for screen in screens.values()) <= 24
    assert not any("Out[" in screen or "Traceback" in screen for screen in screens.values())
    assert f"My rack at http://127.0.0.1:{ports[2]}" in script
    assert [process for process in psutil.process_iter(["name", "cwd"]) if is_anvil(process)] == []
    assert "uptime 99%, utilisation 80%" in by_web3
