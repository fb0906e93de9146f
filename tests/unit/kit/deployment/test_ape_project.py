"""The console has the checkout's networks and accounts everywhere."""

import subprocess
import sys
from pathlib import Path

from ape.utils import load_config

from rackstream.kit.deployment.ape_project import DEFAULTS

ROOT = Path(__file__).resolve().parents[4]


def test_defaults__outside_a_checkout__are_the_checkouts():
    settings = load_config(ROOT / "ape-config.yaml")
    assert {name: settings[name] for name in DEFAULTS} == DEFAULTS


def test_configure__in_a_checkout__lets_commands_run():
    # A checkout is a project of Foundry and of ape at once.
    command = [sys.executable, "-m", "rackstream", "console", "--help"]
    ended = subprocess.run(command, cwd=ROOT, check=False, capture_output=True, text=True)
    assert ended.returncode == 0, ended.stderr
    assert "--network" in ended.stdout
