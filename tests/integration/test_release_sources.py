"""The compiler gives the released code: from the checkout, and from the input for explorers."""

import hashlib
import json
import subprocess
import sys
from pathlib import Path
from subprocess import PIPE

import pytest

from rackstream.chain import contract_releases
from rackstream.chain.record import release_sources

ROOT = Path(__file__).parents[2]
NEWEST = contract_releases.newest_name()

# One input and one output a line. Like an explorer's compiler, it cannot read files.
COMPILE = """
const solc = require('./api/rackstream/kit/deployment/solc_package/solc.js');
require('node:readline').createInterface(process.stdin).on('line', (input) => {
  console.log(JSON.stringify([solc.version(), JSON.parse(solc.compile(input))]));
});
"""


@pytest.fixture(scope="module")
def solc():
    command = ["node", "--eval", COMPILE]
    with subprocess.Popen(command, stdin=PIPE, stdout=PIPE, cwd=ROOT, encoding="utf-8") as process:
        yield process


def test_export_abis__todays_sources__compile_to_the_newest_release_apart_from_metadata():
    command = [sys.executable, "-m", "rackstream", "dev", "export-abis", "--check"]
    ended = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr
    assert "is up to date" in ended.stdout


def compiled(solc, sources, given, names, output):
    """One output of these contracts by name, from the standard input `given`."""
    selection = {sources.path_of(name): {name: [output]} for name in names}
    given = given | {"settings": given["settings"] | {"outputSelection": selection}}
    print(json.dumps(given), file=solc.stdin, flush=True)
    version, found = json.loads(solc.stdout.readline())
    assert version.startswith(sources.compiler_version)
    return {name: found["contracts"][sources.path_of(name)][name] for name in names}


def ipfs_digest(content):
    """The SHA-256 of IPFS's node for a file of one block."""

    def varint(number):
        return (
            bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)
        )

    size = varint(len(content))
    file = b"\x08\x02\x12" + size + content + b"\x18" + size
    return hashlib.sha256(b"\x0a" + varint(len(file)) + file).digest()


def test_input_of__newest_release__gives_the_released_creation_code(solc):
    """All contracts while the release can change. Then one is enough, with the next test."""
    sources = release_sources.load(NEWEST)
    contracts = contract_releases.load(NEWEST).contracts
    for name in ["Waterfall"] if NEWEST in contract_releases.finished() else contracts:
        output = compiled(solc, sources, sources.input_of(name), [name], "evm.bytecode.object")[
            name
        ]
        assert output["evm"]["bytecode"]["object"] == contracts[name].creation_code.hex(), name


@pytest.mark.parametrize("release", contract_releases.finished())
def test_input_of__finished_release__gives_the_metadata_in_its_creation_code(solc, release):
    """The metadata commits to compiler, settings and every source, and needs no code generation."""
    sources = release_sources.load(release)
    contracts = contract_releases.load(release).contracts
    whole = sources.standard_input
    for name, output in compiled(solc, sources, whole, contracts, "metadata").items():
        assert ipfs_digest(output["metadata"].encode()) in contracts[name].creation_code, name
        needed = {
            path: whole["sources"][path] for path in json.loads(output["metadata"])["sources"]
        }
        assert sources.input_of(name) == whole | {"sources": needed}, name
