"""Ape's containers of all contracts and interfaces, as in `deployer.deploy(built.HostileUsd, 6)`.

If the sources equal the newest release, its contracts come from the release file. The compiler then
only creates the code of the mocks, and the ABIs of the rest. Otherwise ape compiles everything.
"""

import json
import os
import subprocess
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from ape import project
from ape.contracts import ContractContainer
from ethpm_types import ContractType

from rackstream.chain import contract_releases
from rackstream.chain.record import release_sources
from rackstream.kit.deployment import contract_build
from tests.support.chain.containers import containers as of_release


def __getattr__(name: str) -> ContractContainer:
    if not name[0].isupper():
        raise AttributeError(name)
    return containers()[name]


@cache
def containers() -> Mapping[str, ContractContainer]:
    """All of them by name."""
    if not contract_build.is_released():
        contract_build.ensure_compiled()
        types = project.manifest.contract_types
        return {name: ContractContainer(contract) for name, contract in types.items()}
    released = of_release(contract_releases.newest())
    return {
        name: released.get(name) or _container(name, contract)
        for contracts in _compiled().values()
        for name, contract in contracts.items()
    }


def _container(name: str, contract: Mapping[str, Any]) -> ContractContainer:
    fields = {"contractName": name, "abi": contract["abi"]}
    if "evm" in contract:
        fields["deploymentBytecode"] = {"bytecode": "0x" + contract["evm"]["bytecode"]["object"]}
    return ContractContainer(ContractType.model_validate(fields))


def _compiled() -> dict[str, dict[str, Any]]:
    """The compiler's output by source and contract, cached in a file."""
    file = Path(".build") / f"tests-{contract_build.sources_digest()}.json"
    if not file.exists():
        file.parent.mkdir(exist_ok=True)
        fresh = file.with_suffix(f".{os.getpid()}")
        # In one run the compiler would generate the code of all contracts.
        abis = _compile("[!.]*/**/*.sol", "abi")
        fresh.write_text(json.dumps(abis | _compile("mocks/*.sol", "abi", "evm.bytecode.object")))
        fresh.replace(file)
    return json.loads(file.read_text())


def _compile(pattern: str, *outputs: str) -> dict[str, dict[str, Any]]:
    sources = {str(path): path.read_text() for path in sorted(Path("contracts").glob(pattern))}
    release = release_sources.load(contract_releases.newest_name())
    selection = {name: {"*": outputs} for name in sources}
    request = {
        "language": "Solidity",
        "sources": {name: {"content": text} for name, text in sources.items()},
        "settings": {**release.standard_input["settings"], "outputSelection": selection},
    }
    command = ["solc", "--standard-json"]
    answer = json.loads(subprocess.check_output(command, input=json.dumps(request).encode()))
    assert "contracts" in answer, answer["errors"]
    return answer["contracts"]
