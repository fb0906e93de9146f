"""Compiles only the contracts that a checkout's edits affect, with py-solc-x.

A contract's code depends only on the compiler, its settings, and the files that the contract
imports. If they equal those of the newest release, its code comes from that release. Other results
are kept in `.build/edited/`, under the hash of these inputs. This works from any folder, which
ape's build does not.

A file whose code is unchanged is compiled with the comments of the release. Newer comments would
change the metadata's hash, which some contracts compare or derive addresses from.
"""

import hashlib
import json
import sys
from collections.abc import Collection, Mapping, Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import Final, NamedTuple

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.presence import exists
from rackstream.chain import contract_releases
from rackstream.chain.contract_releases import AbiEntry
from rackstream.chain.record import release_sources
from rackstream.chain.record.release_sources import ReleaseSources
from rackstream.domain.errors import ConfigurationError
from rackstream.kit.deployment.solidity_code import code_of

_SOLC: Final = ".toolchain/bin/solc"


class CompilationFailed(ConfigurationError):
    code = "compilation-failed"


class Compiled(NamedTuple):
    creation_code: bytes
    abi: Sequence[AbiEntry]


def compile_edits(root: Path, names: Collection[str]) -> dict[str, Compiled]:
    """Return the code of these contracts as the checkout has them. Raises CompilationFailed."""
    if find_spec("solcx") is None or not exists(root / _SOLC):
        raise CompilationFailed(
            f"the contracts in {root} are edited, but the Solidity compiler is missing: run `make"
            f" setup` there first"
        )
    released = contract_releases.newest().contracts
    before = release_sources.load(contract_releases.newest_name())
    sources = _sources(root, names)
    found: dict[str, Compiled] = {}
    files: dict[str, Path] = {}
    for name in names:
        digest = _digest(sources, name)
        if name in released and digest == _digest(before, name):
            found[name] = Compiled(released[name].creation_code, released[name].abi)
        else:
            files[name] = root / ".build" / "edited" / f"{name}-{digest}.json"
    if missing := {name: file for name, file in files.items() if not exists(file)}:
        _compile(root, missing)
    for name, file in files.items():
        output = json.loads(file.read_bytes())
        found[name] = Compiled(bytes.fromhex(output["evm"]["bytecode"]["object"]), output["abi"])
    return found


def _sources(root: Path, names: Collection[str]) -> ReleaseSources:
    """Collect the compiler's input, with the settings of `ape-config.yaml`."""
    import yaml

    solidity = yaml.safe_load((root / "ape-config.yaml").read_text())["solidity"]
    settings = {
        "evmVersion": solidity["evm_version"],
        "optimizer": {"enabled": solidity["optimize"], "runs": solidity["optimization_runs"]},
        "remappings": solidity["import_remapping"],
        "viaIR": solidity["via_ir"],
    }
    try:
        sources = release_sources.collect(root, names, solidity["version"], settings)
    except OSError as error:
        raise CompilationFailed(
            f"the imported file {error.filename} cannot be read: {error.strerror}"
        ) from None
    released = release_sources.load(contract_releases.newest_name()).standard_input["sources"]
    for path, file in sources.standard_input["sources"].items():
        if path in released and code_of(file["content"]) == code_of(released[path]["content"]):
            file["content"] = released[path]["content"]
    return sources


def _digest(sources: ReleaseSources, name: str) -> str:
    version, _, _ = sources.compiler_version.partition("+")
    inputs = json.dumps([version, sources.input_of(name)], sort_keys=True)
    return hashlib.sha256(inputs.encode()).hexdigest()[:16]


def _compile(root: Path, files: Mapping[str, Path]) -> None:
    import solcx
    from solcx.exceptions import SolcError

    print(f"compiling the edited contracts: {', '.join(files)}", file=sys.stderr)
    sources = _sources(root, files)
    wanted = {sources.path_of(name): {name: ["abi", "evm.bytecode.object"]} for name in files}
    settings = {**sources.standard_input["settings"], "outputSelection": wanted}
    request = {**sources.standard_input, "settings": settings}
    try:
        output = solcx.compile_standard(request, solc_binary=root / _SOLC)
    except SolcError as error:
        raise CompilationFailed(f"the edited contracts do not compile:\n{error.message}") from None
    for name, file in files.items():
        file.parent.mkdir(parents=True, exist_ok=True)
        contract = output["contracts"][sources.path_of(name)][name]
        write_atomically(file, json.dumps(contract).encode())
