"""Installs the programs that benchmarks compare with, each into an environment of its own."""

import subprocess
import sys
from pathlib import Path

from tests.bench.tables import FOLDER


def package_source(release: str) -> Path:
    """Return the folder that has another release's package. `release` is a checkout, or a commit
    of this repository."""
    if (checkout := Path(release, "api")).is_dir():
        return checkout.resolve()
    folder = FOLDER / release
    folder.mkdir(parents=True, exist_ok=True)
    archive = subprocess.check_output(["git", "archive", release, "api"], cwd=FOLDER.parents[1])
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder / "api"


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
