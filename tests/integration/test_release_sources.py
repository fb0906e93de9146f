"""The compiler input that explorers get for each contract gives its released code."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest

from rackstream.chain import contract_releases
from rackstream.chain.record import release_sources

RELEASES = sorted({*contract_releases.finished(), contract_releases.newest_name()})

# One process for all inputs. Like an explorer's compiler, it cannot read files.
COMPILE = """
const solc = require('solc');
const inputs = JSON.parse(require('node:fs').readFileSync(0, 'utf8'));
const outputs = inputs.map((input) => JSON.parse(solc.compile(JSON.stringify(input))));
process.stdout.write(JSON.stringify([solc.version(), outputs]));
"""


@pytest.mark.parametrize("release", RELEASES)
def test_input_of__compiled__gives_the_released_creation_code(release):
    sources, contracts = release_sources.load(release), contract_releases.load(release).contracts
    inputs = [sources.input_of(name) for name in contracts]
    for name, given in zip(contracts, inputs, strict=True):
        given["settings"]["outputSelection"] = {
            sources.path_of(name): {name: ["evm.bytecode.object"]}
        }

    compiler = subprocess.run(
        ["node", "--eval", COMPILE],
        input=json.dumps(inputs).encode(),
        cwd=Path(__file__).parents[2],
        capture_output=True,
        check=True,
    )

    version, outputs = json.loads(compiler.stdout)
    assert version.startswith(sources.compiler_version)
    different = [
        name
        for name, output in zip(contracts, outputs, strict=True)
        if output["contracts"][sources.path_of(name)][name]["evm"]["bytecode"]["object"]
        != contracts[name].creation_code.hex()
    ]
    assert different == []
