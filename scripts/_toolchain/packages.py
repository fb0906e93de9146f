"""Installs the packages of requirements.lock with uv, from the index that pip is configured for.

pip installs uv, and uv the rest. Both check every file against its hash. If uv fails, for example
because it lacks a way to log in that pip has, pip installs everything.
"""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import NamedTuple

# The lock file's name for the dependencies and extras in pyproject.toml.
_PROJECT = "rackstream (pyproject.toml)"

# Of the development tools: the installer, and ape with its chain and its compiler.
_ALWAYS = ("uv", "ape-foundry", "ape-solidity")

_ENTRY = re.compile(r"^([a-z0-9._-]+)==.*\n(?: +.*\n)*", re.MULTILINE)
_VIA = re.compile(r"^ +# (?:via |  )(.+)$", re.MULTILINE)

# uv's variable for each setting of pip, with the separator of its values.
_VARIABLES = {
    "index-url": ("UV_INDEX_URL", " "),
    "extra-index-url": ("UV_EXTRA_INDEX_URL", " "),
    "find-links": ("UV_FIND_LINKS", ","),
    "trusted-host": ("UV_INSECURE_HOST", " "),
    "cert": ("SSL_CERT_FILE", " "),
    "client-cert": ("SSL_CLIENT_CERT", " "),
    "proxy": ("ALL_PROXY", " "),
}


class Locked(NamedTuple):
    """An entry of the lock file, with the names of the packages that require it."""

    name: str
    text: str
    via: frozenset[str]


def read_lock(text: str) -> list[Locked]:
    return [
        Locked(entry[1], entry[0], frozenset(_VIA.findall(entry[0])))
        for entry in _ENTRY.finditer(text)
    ]


def without_development_tools(locked: list[Locked]) -> list[Locked]:
    """The entries that Rackstream needs to run, directly or indirectly."""
    needed = {_PROJECT, *_ALWAYS}
    while more := {entry.name for entry in locked if entry.via & needed} - needed:
        needed |= more
    return [entry for entry in locked if entry.name in needed]


def pip_settings(listing: str) -> dict[str, str]:
    """The settings of `pip install` in the output of `pip config list`."""
    listed = dict(line.split("=", 1) for line in listing.splitlines() if "=" in line)
    return {
        key.split(".", 1)[1]: str(ast.literal_eval(value))
        for section in ("global.", "install.", ":env:.")
        for key, value in listed.items()
        if key.startswith(section)
    }


def uv_variables(settings: Mapping[str, str]) -> dict[str, str]:
    """pip's settings as uv's variables. Unlike arguments, they do not show passwords to others."""
    variables = {
        variable: separator.join(settings[name].split())
        for name, (variable, separator) in _VARIABLES.items()
        if name in settings
    }
    if settings.get("no-index", "").lower() in ("1", "true", "yes", "on"):
        variables["UV_OFFLINE"] = "1"
    return variables


def install(python: Path, locked: list[Locked], log: Path) -> None:
    """Make these the packages of the interpreter's environment. Ends the run if that fails."""
    pip = [str(python), "-m", "pip", "--disable-pip-version-check"]
    pip_install = [*pip, "install", "--require-hashes", "--no-deps", "--no-input", "--no-compile"]
    pip_install += ["--progress-bar", "off", "--requirement"]
    # The hashes make it safe to take a package from any of the indexes, as pip does.
    uv_sync = [str(python.with_name("uv")), "pip", "sync", "--python", str(python), "--no-config"]
    uv_sync += ["--require-hashes", "--index-strategy", "unsafe-best-match"]
    listing = subprocess.run([*pip, "config", "list"], capture_output=True, text=True).stdout
    environment = {**uv_variables(pip_settings(listing)), **os.environ}

    def succeeds(command: list[str], entries: Iterable[Locked]) -> bool:
        with tempfile.NamedTemporaryFile("w", suffix=".txt") as file, log.open("a") as output:
            file.write("".join(entry.text for entry in entries))
            file.flush()
            done = subprocess.run(
                [*command, file.name], env=environment, stdout=output, stderr=subprocess.STDOUT
            )
        return done.returncode == 0

    log.write_text("")
    has_uv = succeeds(pip_install, (entry for entry in locked if entry.name == "uv"))
    if has_uv and succeeds(uv_sync, locked):
        return
    print("setup: uv failed; trying pip, which takes a minute or two", file=sys.stderr, flush=True)
    if not succeeds(pip_install, locked):
        tail = "".join(log.read_text().splitlines(keepends=True)[-15:])
        sys.exit(f"{tail}setup: pip failed; the whole output is in {log}")
