"""Make the project's environment from nothing: `.venv` from requirements.lock, then the build
tools.

Run by `make` with whatever Python the machine has (`--python` names another); needs only the
standard library. Tools for tests and checks come only with `--purpose`, and then stay. What is
in place is left alone, so a warm run ends at once. Concurrent runs wait for each other.
"""

from __future__ import annotations

import argparse
import fcntl
import hashlib
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from scripts._toolchain import packages

ROOT = Path(__file__).resolve().parents[2]
VENV = ROOT / ".venv"
TOOLCHAIN = ROOT / ".toolchain"
STAMP = TOOLCHAIN / "environment"
"""A digest of the last complete set-up's inputs, then the paths that it installed."""
UNFINISHED = TOOLCHAIN / "installing"
"""Exists while packages are installed. An interruption can leave half a package."""
PURPOSES = ("runnable", "testable", "ready")
"""To run Rackstream; also its quick tests; also everything else. A file of that name in
`.toolchain` shows that it was asked for."""
LOG = TOOLCHAIN / "setup.log"
LOCK_FILE = ROOT / "requirements.lock"

SUPPORTED = (ROOT / ".python-version").read_text().strip()
"""The newest Python that every compiled package in requirements.lock has a wheel for."""
CANDIDATES = ("python3", f"python{SUPPORTED}", "python")

_PROBE = "import sys, venv, ensurepip; print(*sys.version_info[:2], sep='.')"

# The large libraries of the demo, in two halves of about the same size, and those of the tests.
_COMMON_IMPORTS = (
    "matplotlib.figure, rackstream.simulate.demo.run",
    "alembic.command, rackstream.sell.gateway.__main__, rackstream.oracle.__main__",
)
_DEVELOPMENT_IMPORTS = ("ape.contracts, ape.managers.project, ape_foundry.provider, web3",)


def version_of(python: str) -> str | None:
    """An interpreter's major and minor version; None if it cannot make environments."""
    try:
        answer = subprocess.run([python, "-c", _PROBE], capture_output=True, text=True, timeout=300)
    except (OSError, subprocess.TimeoutExpired):
        return None
    return answer.stdout.strip() if answer.returncode == 0 else None


def find_python(asked: str | None) -> str:
    """An interpreter of the supported version: the one asked for, or the first on PATH. Ends the
    run if there is none.
    """
    seen = []
    for name in [asked] if asked else CANDIDATES:
        path = shutil.which(name)
        if path is None or Path(path).parent == VENV / "bin":
            continue
        version = version_of(path)
        if version == SUPPORTED:
            return path
        what = "cannot make environments (on Debian and Ubuntu: apt install python3-venv)"
        seen.append(f"{path}: {version or what}")
    found = "\n".join(f"  {line}" for line in seen) or f"  {asked or 'no python3'}: not found"
    sys.exit(
        f"setup: Python {SUPPORTED} is needed, and none was found:\n{found}\n"
        f"Install one, or name it: make PYTHON=/path/to/python{SUPPORTED} …"
    )


def is_usable(python: Path) -> bool:
    """Whether the environment's interpreter runs, is of the supported version and was made at this
    very place.
    """
    if not python.exists() or version_of(str(python)) != SUPPORTED:
        return False
    configuration = VENV / "pyvenv.cfg"
    if UNFINISHED.exists() or not configuration.exists() or not python.with_name("pip").exists():
        return False
    # The file quotes the command that made the environment.
    return os.fsencode(f" {VENV}\n") in configuration.read_bytes()


def inputs_digest(purpose: str) -> str:
    files = [LOCK_FILE, ROOT / "package-lock.json", *sorted(Path(__file__).parent.glob("*.py"))]
    contents = b"".join(file.read_bytes() for file in files)
    return hashlib.sha256(contents + os.fsencode(f"{ROOT} {purpose}")).hexdigest()


def installed_paths() -> list[str]:
    """Paths that disappear if another tool removes a package or changes its version."""
    patterns = (".venv/bin/python", ".venv/lib/*/site-packages/*.dist-info", ".toolchain/bin/*")
    return [str(path.relative_to(ROOT)) for pattern in patterns for path in ROOT.glob(pattern)]


def is_current(purpose: str) -> bool:
    """Whether the last set-up had the same inputs, and all that it installed is still there."""
    if not STAMP.exists():
        return False
    digest, *paths = STAMP.read_text().split("\n")
    return digest == inputs_digest(purpose) and all((ROOT / path).exists() for path in paths)


def say(text: str) -> None:
    print(f"setup: {text}", file=sys.stderr, flush=True)


def ensure_packages(asked: str | None, is_development: bool) -> Path:
    """The environment's interpreter, with the locked packages installed. Ends the run if `.venv`
    is a link to another environment.
    """
    python = VENV / "bin" / "python"
    locked = packages.read_lock(LOCK_FILE.read_text())
    if not is_development:
        locked = packages.without_development_tools(locked)
    if not is_usable(python):
        if VENV.is_symlink():
            sys.exit(
                f"setup: {VENV} is a link to {VENV.resolve()}, which was not made for this checkout"
                " and would be emptied; remove the link to get an environment here"
            )
        base = find_python(asked)
        say(f"making .venv with {base}")
        # Captured, so that Ctrl-C shows no traceback.
        command = [base, "-m", "venv", "--clear", str(VENV)]
        made = subprocess.run(command, capture_output=True, errors="replace")
        if made.returncode != 0:
            sys.exit(f"setup: {base} -m venv failed:\n{made.stdout}{made.stderr}")
    say("installing the packages of requirements.lock")
    UNFINISHED.touch()
    packages.install(python, locked, LOG)
    UNFINISHED.unlink()
    return python


def put_sources_on_path(python: Path) -> None:
    """Let the environment import and run `rackstream` from this checkout."""
    for folder in python.parents[1].glob("lib/*/site-packages"):
        # A relative path has no accents, which Python would read in the locale's encoding.
        (folder / "rackstream.pth").write_text(os.path.relpath(ROOT / "api", folder) + "\n")
    command = python.with_name("rackstream")
    start = f'exec {shlex.quote(str(python))} -m rackstream "$@"'
    command.write_text(f"#!/bin/sh\nunset PYTHONDONTWRITEBYTECODE\n{start}\n")
    command.chmod(0o755)


def compile_common_imports(python: Path, is_development: bool) -> list[subprocess.Popen[bytes]]:
    """Start importing the common libraries, which writes their bytecode.

    Otherwise each of the processes that start together would compile them. Python compiles the rest
    when it is first used; most files of the packages never are.
    """
    return [
        subprocess.Popen([str(python), "-c", f"import {names}"], stderr=subprocess.DEVNULL)
        for names in _COMMON_IMPORTS + _DEVELOPMENT_IMPORTS * is_development
    ]


def set_up(asked: str | None, purpose: str) -> None:
    is_development = purpose != "runnable"
    STAMP.unlink(missing_ok=True)
    python = ensure_packages(asked, is_development)
    put_sources_on_path(python)
    compiling = compile_common_imports(python, is_development)
    toolchain = [str(python), str(ROOT / "scripts" / "_toolchain" / "toolchain.py")]
    if purpose == "ready":
        toolchain.append("--development")
    status = subprocess.run(toolchain, cwd=ROOT).returncode
    for process in compiling:
        process.wait()
    if status != 0:
        sys.exit(1)
    (TOOLCHAIN / purpose).touch()
    STAMP.write_text("\n".join([inputs_digest(purpose), *installed_paths()]))


def main() -> None:
    parser = argparse.ArgumentParser(description="Make .venv and .toolchain from the lock files.")
    parser.add_argument("--python", help="the interpreter to make .venv with")
    parser.add_argument("--purpose", choices=PURPOSES, default=PURPOSES[0])
    arguments = parser.parse_args()
    if sys.version_info < (3, 8):
        sys.exit(f"setup: Python {SUPPORTED} is needed; this is {sys.version.split()[0]}")
    if os.pathsep in str(ROOT):
        sys.exit(f"setup: PATH cannot hold {ROOT}; move it to a path without '{os.pathsep}'")
    TOOLCHAIN.mkdir(exist_ok=True)
    with (TOOLCHAIN / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            say("another run is setting up; waiting for it")
            fcntl.flock(lock, fcntl.LOCK_EX)
        os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
        earlier = [name for name in PURPOSES if (TOOLCHAIN / name).exists()]
        purpose = max([arguments.purpose, *earlier], key=PURPOSES.index)
        if not is_current(purpose):
            set_up(arguments.python or None, purpose)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        say("interrupted; run the same command again to finish")
        sys.exit(130)
    except PermissionError as error:
        sys.exit(f"setup: you may not write {error.filename}; use a clone of your own")
    except OSError as error:
        sys.exit(f"setup: {error}")
