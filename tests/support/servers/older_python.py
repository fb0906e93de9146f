"""The interpreter for releases up to 0.14.0. They need coincurve, which Python 3.14 lacks."""

import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path

from scripts._toolchain import packages
from scripts._toolchain.environment import ROOT, TOOLCHAIN
from tests.support.required import require

RELEASE = "03e6335e"
FOLDER = TOOLCHAIN / "older-python"


@cache
def older_python() -> str:
    """Return an older Python that has the locked packages of 0.14.0, but not Rackstream."""
    python = FOLDER / "bin" / "python"
    finished = FOLDER / "installed"
    if not finished.exists():
        show = ["git", "show", f"{RELEASE}:requirements.lock"]
        lock = subprocess.run(show, cwd=ROOT, capture_output=True, text=True)
        require(lock.returncode == 0, "needs the repository's history")
        command = [sys.executable, "-m", "uv", "venv", "--clear", "--seed", "--no-config"]
        command += ["--no-python-downloads", "--python", ">=3.11,<3.14", FOLDER]
        made = subprocess.run(command, cwd=tempfile.gettempdir(), capture_output=True, text=True)
        require(made.returncode == 0, f"needs Python 3.11, 3.12 or 3.13: {made.stderr}")
        locked = packages.without_development_tools(packages.read_lock(lock.stdout))
        packages.install(python, locked, FOLDER / "install.log")
        finished.touch()
    return str(python)


def python_for(source: str | Path) -> str:
    """Return the interpreter that can run the package in the folder `source`."""
    signatures = Path(source, "rackstream").rglob("signatures.py")
    is_older = any("coincurve" in path.read_text() for path in signatures)
    return older_python() if is_older else sys.executable
