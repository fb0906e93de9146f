"""Finds a checkout, and compiles all its contracts with ape, for a release or for the tests.

`releases/SOURCES` has a digest of the newest release file and of the inputs it was built from.
While a checkout matches this digest, nothing has to be compiled. Comments do not count.

Before a compilation this module removes stale contracts from ape's cache, for two reasons:

- Ape recompiles a changed source, but not the sources that import it. After a change in a library
  or a base contract, the contracts that use it would keep their old bytecode.
- Another process may have read the cache before a change, and write its old contracts back later.

A contract is stale if its source or imports changed since this module last compiled it. If
something else has written to the cache since then, all contracts count as stale.
"""

import fcntl
import hashlib
import json
import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.presence import exists
from rackstream.chain import contract_releases
from rackstream.chain.record import release_sources
from rackstream.kit.deployment.solidity_code import code_of

PROJECT: Final = "rackstream"
"""The project's name in `ape-config.yaml`."""

# Compiler settings and locked libraries: the other inputs of a compilation.
SETTINGS = ("ape-config.yaml", "package-lock.json")

SOURCES_DIGEST: Final = contract_releases.DIRECTORY / "SOURCES"

_PACKAGES: Final = ("node_modules/@openzeppelin/contracts", "node_modules/solc")
_COMPILER_SETTINGS = re.compile(r"^solidity:.*\n(?:[ \t].*\n|\n)*", re.MULTILINE)
_IMPORT = re.compile(r'^\s*import\b[^;]*?"(\.[^"]+)"\s*;', re.MULTILINE)


def is_checkout(root: Path = Path()) -> bool:
    """Whether a folder is the root of a source checkout of this project."""
    has_files = all(os.path.isfile(root / name) for name in SETTINGS)  # noqa: PTH113 - never raises
    return has_files and f"name: {PROJECT}" in (root / "ape-config.yaml").read_text().splitlines()


def find_checkout() -> Path | None:
    """Find the checkout around the working folder, or else the one that this package runs from."""
    here = Path.cwd()
    return next(filter(is_checkout, (here, *here.parents)), None) or own_clone()


def own_clone() -> Path | None:
    """Return the checkout that this package runs from, or None for an installed copy."""
    module = Path(__file__).resolve()
    around_package = (root for root in module.parents if module.is_relative_to(root / "api"))
    return next(filter(is_checkout, around_package), None)


def compile_contracts() -> Any:
    """Compile with ape, and return all contracts and mocks by name. Needs a checkout."""
    ensure_compiled()
    from ape import project

    return project.contracts


def is_released(root: Path = Path()) -> bool:
    """Whether the newest release file was compiled from this checkout's code."""
    return SOURCES_DIGEST.read_text().strip() == sources_digest(root)


def sources_digest(root: Path = Path()) -> str:
    """Hash the newest release file, the sources without comments, the compiler and its settings."""
    packages = json.loads((root / "package-lock.json").read_text())["packages"]
    inputs = [
        contract_releases.path_of(contract_releases.newest_name()).read_text(),
        {name: code_of((root / name).read_text("utf-8", "replace")) for name in _sources(root)},
        [packages[name]["integrity"] for name in _PACKAGES],
        "".join(_COMPILER_SETTINGS.findall((root / "ape-config.yaml").read_text())).strip(),
    ]
    return hashlib.sha256(json.dumps(inputs, sort_keys=True).encode()).hexdigest()


def ensure_compiled(
    root: Path = Path(), load: Callable[[], object] | None = None
) -> frozenset[str]:
    """Compile stale and missing contracts; returns the sources that were compiled.

    A lock file makes other processes wait. `load` compiles what ape's cache lacks (default: ape).
    """
    build = root / ".build"
    ape_cache = build / "__local__.json"
    mark = build / "compiled.json"
    with _locked(build):
        digests = _digests(root)
        stale = _stale(root, digests, ape_cache, mark)
        if stale:
            _forget(ape_cache, stale)
            (load or _load)()
            compiled = {"sources": digests, "contracts": _contracts_digest(ape_cache)}
            write_atomically(mark, json.dumps(compiled, indent=1, sort_keys=True).encode())
        return stale


def _load() -> None:
    from ape import project

    project.load_contracts()


def _stale(root: Path, digests: Mapping[str, str], ape_cache: Path, mark: Path) -> frozenset[str]:
    everything = frozenset(digests) - frozenset(SETTINGS)
    if not exists(mark):
        return everything
    compiled = json.loads(mark.read_text())
    before = compiled["sources"]
    changed = {
        name for name in digests.keys() | before.keys() if digests.get(name) != before.get(name)
    }
    if changed & set(SETTINGS) or compiled["contracts"] != _contracts_digest(ape_cache):
        return everything
    return dependents(_imports(root, digests), changed)


def _contracts_digest(ape_cache: Path) -> str | None:
    """Hash the cached contracts' source names and bytecodes. Returns None if unreadable."""
    try:
        contract_types = json.loads(ape_cache.read_text())["contractTypes"]
    except FileNotFoundError, ValueError, KeyError:
        return None
    compiled = {
        name: (contract.get("sourceId"), contract.get("deploymentBytecode"))
        for name, contract in contract_types.items()
    }
    return hashlib.sha256(json.dumps(compiled, sort_keys=True).encode()).hexdigest()


@contextmanager
def _locked(build: Path) -> Iterator[None]:
    build.mkdir(exist_ok=True)
    with (build / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def dependents(imports: Mapping[str, frozenset[str]], changed: Iterable[str]) -> frozenset[str]:
    """Return the changed sources and all sources that import them, directly or indirectly."""
    stale = set(changed)
    while True:
        more = {name for name, wanted in imports.items() if name not in stale and wanted & stale}
        if not more:
            return frozenset(stale)
        stale |= more


def _sources(root: Path) -> list[str]:
    paths = (path.relative_to(root) for path in (root / "contracts").rglob("*.sol"))
    return sorted(path.as_posix() for path in paths if ".cache" not in path.parts)


def _digests(root: Path) -> dict[str, str]:
    return {
        name: hashlib.sha256((root / name).read_bytes()).hexdigest()
        for name in (*_sources(root), *SETTINGS)
    }


def _imports(root: Path, names: Iterable[str]) -> dict[str, frozenset[str]]:
    return {
        name: frozenset(
            ((root / name).parent / target).resolve().relative_to(root.resolve()).as_posix()
            for target in _IMPORT.findall((root / name).read_text())
        )
        for name in names
        if name.endswith(".sol")
    }


def _forget(ape_cache: Path, stale: frozenset[str]) -> None:
    """Remove the stale sources and their contracts from ape's cache."""
    if not exists(ape_cache):
        return
    try:
        manifest = json.loads(ape_cache.read_text())
    except ValueError:
        ape_cache.unlink()
        return
    manifest["sources"] = {
        name: source for name, source in manifest.get("sources", {}).items() if name not in stale
    }
    manifest["contractTypes"] = {
        name: contract
        for name, contract in manifest.get("contractTypes", {}).items()
        if contract.get("sourceId") not in stale
    }
    write_atomically(ape_cache, json.dumps(manifest).encode())


def save_sources(release: str) -> Path:
    """Write the compiler's input for the release that was just compiled; returns the file."""
    compiler = json.loads(Path(".build/__local__.json").read_text())["compilers"][-1]
    names = contract_releases.load(release).contracts
    sources = release_sources.collect(Path(), names, compiler["version"], compiler["settings"])
    return release_sources.save(sources, release)
