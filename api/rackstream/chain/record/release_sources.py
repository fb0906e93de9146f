"""The compiler's input for each contract release, which block explorers need to verify a contract.

`releases/NAME.sources.xz` is compressed JSON with two keys: `compilerVersion`, and `input`, which
is solc's standard JSON input. The sources and their file names are kept exactly as they were
compiled. The creation code contains a hash of them, so any change would fail verification.
"""

import json
import lzma
import posixpath
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, Final

from rackstream.chain import contract_releases

_IMPORT: Final = re.compile(r'^\s*import\b[^;]*?"([^"]+)"\s*;', re.MULTILINE)

_OUTPUTS: Final = {"*": {"*": ["abi", "evm.bytecode", "evm.deployedBytecode", "metadata"]}}


@dataclass(frozen=True)
class ReleaseSources:
    """The Solidity sources and settings of a release, with the compiler's full version."""

    compiler_version: str
    standard_input: Mapping[str, Any]

    def path_of(self, contract: str) -> str:
        """Return the path of a contract's file, such as `contracts/access/Authority.sol`."""
        (path,) = (
            path
            for path in self.standard_input["sources"]
            if path.startswith("contracts/") and path.endswith(f"/{contract}.sol")
        )
        return str(path)

    def input_of(self, contract: str) -> dict[str, Any]:
        """Build solc's standard JSON input for one contract and the files that it imports."""
        sources = self.standard_input["sources"]
        settings = self.standard_input["settings"]
        return _input_of([self.path_of(contract)], lambda path: sources[path]["content"], settings)


def collect(
    root: Path, contracts: Iterable[str], compiler_version: str, settings: Mapping[str, Any]
) -> ReleaseSources:
    """Collect these contracts' sources and imports from a checkout. `settings` are for solc."""
    paths = [
        path.relative_to(root).as_posix()
        for name in contracts
        for path in (root / "contracts").rglob(f"{name}.sol")
    ]
    standard_input = _input_of(paths, lambda path: (root / path).read_bytes().decode(), settings)
    return ReleaseSources(compiler_version, standard_input)


def save(sources: ReleaseSources, release: str) -> Path:
    """Write the sources of a release to a file, and return the file's path."""
    document = {"compilerVersion": sources.compiler_version, "input": sources.standard_input}
    path = _file_of(release)
    path.write_bytes(lzma.compress(json.dumps(document).encode()))
    return path


@cache
def load(release: str) -> ReleaseSources:
    document = json.loads(lzma.decompress(_file_of(release).read_bytes()))
    return ReleaseSources(document["compilerVersion"], document["input"])


def _file_of(release: str) -> Path:
    return contract_releases.DIRECTORY / f"{release}.sources.xz"


def _input_of(
    paths: Iterable[str], read: Callable[[str], str], settings: Mapping[str, Any]
) -> dict[str, Any]:
    """Build solc's standard JSON input for these files and all the files that they import."""
    remappings = [remapping.split("=") for remapping in settings["remappings"]]

    def imported(importer: str, target: str) -> str:
        if target.startswith("."):
            return posixpath.normpath(posixpath.join(posixpath.dirname(importer), target))
        matches = ((old, new) for old, new in remappings if target.startswith(old))
        prefix, folder = next(matches, ("", ""))
        return str(folder) + target.removeprefix(prefix)

    waiting = list(paths)
    contents: dict[str, str] = {}
    while waiting:
        path = waiting.pop()
        if path not in contents:
            contents[path] = read(path)
            waiting += (imported(path, target) for target in _IMPORT.findall(contents[path]))
    return {
        "language": "Solidity",
        "sources": {path: {"content": contents[path]} for path in sorted(contents)},
        "settings": {**settings, "outputSelection": _OUTPUTS},
    }
