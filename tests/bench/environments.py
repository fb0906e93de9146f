"""Installs the programs that benchmarks compare with, each into an environment of its own."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from tests.bench.tables import FOLDER


def install(package: str, version: str, extras: str = "") -> Path:
    """Return the folder of the package's programs. Raises CalledProcessError if the package index
    lacks it."""
    place = FOLDER / f"{package}-{version}"
    programs = place / "bin"
    finished = place / "installed"
    if not finished.exists():
        wanted = f"{package}{extras}=={version}"
        # uv resolves many dependencies in seconds, pip in many minutes.
        for command in (
            [sys.executable, "-m", "venv", "--clear", place],
            [programs / "pip", "install", "--quiet", "uv"],
            [programs / "uv", "pip", "install", "--quiet", "--python", programs / "python", wanted],
        ):
            subprocess.run(command, check=True)
        finished.touch()
    return programs
