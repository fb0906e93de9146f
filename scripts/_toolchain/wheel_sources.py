"""A build hook that adds the newest contract release's Solidity sources to the wheel.

They come from the release's archive, which also has the OpenZeppelin files that they import. So
the build needs no npm, and the interfaces match the contracts that the wheel deploys.

An editable install gets a start-up line instead. In a clone, `ape console` starts Anvil before it
loads any code of the project, and looks for it only on PATH. So for the program `ape` alone, the
line adds the Anvil in the user's cache to PATH, unless the user has one of their own.
"""

from __future__ import annotations

import json
import lzma
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

_FIND_ANVIL: Final = (
    "import importlib, os, sys; os.path.basename(sys.argv[0]) == 'ape' and"
    " importlib.import_module('rackstream.deployment.anvil_binary').find_anvil()\n"
)


class SoliditySources(BuildHookInterface):  # type: ignore[misc]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self._folder = TemporaryDirectory()
        if version == "editable":
            file = Path(self._folder.name, "rackstream_anvil.pth")
            file.write_text(_FIND_ANVIL)
            build_data["force_include_editable"][str(file)] = file.name
            return
        releases = Path(self.root, "api/rackstream/chain/releases")
        newest = (releases / "SHA256SUMS").read_text().split()[-1].removesuffix(".json")
        archive = json.loads(lzma.decompress((releases / f"{newest}.sources.xz").read_bytes()))
        for number, (name, source) in enumerate(archive["input"]["sources"].items()):
            file = Path(self._folder.name, str(number))
            file.write_bytes(source["content"].encode())
            build_data["force_include"][str(file)] = f"rackstream/solidity/{name}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._folder.cleanup()
