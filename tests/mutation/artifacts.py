"""A mutant in forge's compiled artifacts. The sources stay as they are, so no test is compiled."""

import json
import shutil
import subprocess
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.mutation.syntax import SourceError

_MARK = "mutated"
"""In the artifacts' folder while they are not those of the sources."""


def compiled(
    root: Path, sources: Iterable[str], changed: Mapping[str, bytes]
) -> dict[str, str] | None:
    """Creation code without the optimiser, by artifact; None if the compiler refuses the change."""
    contents = {name: changed.get(name) or (root / name).read_bytes() for name in sources}
    request = {
        "language": "Solidity",
        "sources": {name: {"content": content.decode()} for name, content in contents.items()},
        "settings": {
            "evmVersion": "cancun",
            "metadata": {"appendCBOR": False},
            "remappings": ["@openzeppelin/contracts/=node_modules/@openzeppelin/contracts/"],
            "outputSelection": {name: {"*": ["evm.bytecode.object"]} for name in contents},
        },
    }
    command = ["solc", "--standard-json", "--base-path", str(root)]
    process = subprocess.run(command, input=json.dumps(request), capture_output=True, text=True)
    if process.returncode != 0:
        raise SourceError(process.stderr.strip())
    answer = json.loads(process.stdout)
    if any(error["severity"] == "error" for error in answer.get("errors", [])):
        return None
    return {
        f"{Path(source).name}/{name}.json": code
        for source, contracts in answer["contracts"].items()
        for name, contract in contracts.items()
        if (code := contract["evm"]["bytecode"]["object"])
    }


@contextmanager
def replaced(folder: Path, codes: Mapping[str, str]) -> Iterator[None]:
    """The artifacts in `folder` have these creation codes meanwhile."""
    originals = {name: (folder / name).read_text() for name in codes}
    (folder / _MARK).touch()
    try:
        for name, code in codes.items():
            artifact = json.loads(originals[name])
            artifact["bytecode"]["object"] = f"0x{code}"
            (folder / name).write_text(json.dumps(artifact))
        yield
    finally:
        for name, text in originals.items():
            (folder / name).write_text(text)
        (folder / _MARK).unlink()


def discard_if_mutated(folder: Path) -> None:
    """Remove the artifacts that a killed run left behind."""
    if (folder / _MARK).exists():
        shutil.rmtree(folder)
