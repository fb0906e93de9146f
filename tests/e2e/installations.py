"""Installs a wheel of this tree as pip would: with the newest dependencies, not the locked ones."""

import os
import subprocess
import sys
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pytest

from scripts._toolchain.packages import pip_settings, uv_variables

ROOT = Path(__file__).resolve().parents[2]
_NPM_SETTINGS = Path.home() / ".npmrc"


@dataclass(frozen=True)
class Installation:
    """A virtual environment with the package, used from an empty folder with a new home."""

    environment: Path
    folder: Path

    def run(self, program: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run a program of the environment."""
        return subprocess.run(**self.options(program, *arguments), capture_output=True)

    def options(self, program: str, *arguments: str) -> dict:
        """For `subprocess`."""
        return {
            "args": [str(self.environment / "bin" / program), *arguments],
            "cwd": self.folder,
            "env": self.variables(),
            "text": True,
        }

    def variables(self) -> dict[str, str]:
        """The user's environment; nothing else of Python, Node or Foundry is on PATH."""
        home = self.folder.with_name("home")
        home.mkdir(exist_ok=True)
        inherited = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("RACKSTREAM_", "PYTHON", "VIRTUAL_ENV", "SOLCX_"))
        }
        return inherited | {
            "HOME": str(home),
            "XDG_CONFIG_HOME": str(home / ".config"),
            "XDG_CACHE_HOME": str(home / ".cache"),
            "APE_ACCOUNTS_investor_PASSPHRASE": "long passphrase",
            "PATH": os.defpath,
            # Where this machine gets its packages from.
            "NPM_CONFIG_USERCONFIG": str(_NPM_SETTINGS),
        }


@cache
def indexes():
    """The package indexes that pip has on this machine, as uv's variables."""
    pip = [sys.executable, "-m", "pip", "config", "list"]
    return uv_variables(pip_settings(subprocess.check_output(pip, text=True)))


def uv(*arguments, cwd):
    options = ["--quiet", "--no-config", "--index-strategy", "unsafe-best-match"]
    command = [sys.executable, "-m", "uv", *arguments, *options]
    subprocess.run(command, env=indexes() | dict(os.environ), cwd=cwd, check=True)


def installed(folder, wheel, *options, extras=""):
    """Install the wheel into an environment below `folder`, ignoring the lock."""
    environment, empty = folder / "environment", folder / "empty"
    if not empty.exists():
        empty.mkdir()
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", environment], check=True)
    target = ["--python", environment / "bin" / "python"]
    uv("pip", "install", *target, *options, f"{wheel}{extras}", cwd=empty)
    return Installation(environment, empty)


@pytest.fixture(scope="session")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Built from the source distribution, which has no repository around it."""
    folder = tmp_path_factory.mktemp("wheel")
    uv("build", "--python", sys.executable, "--out-dir", folder, cwd=ROOT)
    return next(folder.glob("rackstream-*.whl"))
