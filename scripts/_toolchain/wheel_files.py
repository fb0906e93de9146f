"""A build hook that adds the files for users' ape projects, also to an editable install.

The newest contract release's Solidity sources go to the environment's `share/rackstream`. They come
from the release's archive, which also has the OpenZeppelin files that they import. So the build
needs no npm, and the interfaces match the contracts that the wheel deploys.

A start-up line gives ape its tools: see `api/rackstream/cli/project/README.md`.
"""

import json
import lzma
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

_BEFORE_APE: Final = (
    "import importlib, os, sys; os.path.basename(sys.argv[0]) == 'ape' and"
    " importlib.import_module('rackstream.cli.ape_tools').before_ape()\n"
)


class ProjectFiles(BuildHookInterface):  # type: ignore[misc]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self._folder = TemporaryDirectory()
        start_up = Path(self._folder.name, "rackstream_ape.pth")
        start_up.write_text(_BEFORE_APE)
        build_data["force_include"][str(start_up)] = start_up.name

        for name in self.config["shipped"]:
            build_data["shared_data"][name] = f"share/rackstream/{name}"
        releases = Path(self.root, "api/rackstream/chain/releases")
        newest = (releases / "SHA256SUMS").read_text().split()[-1].removesuffix(".json")
        archive = json.loads(lzma.decompress((releases / f"{newest}.sources.xz").read_bytes()))
        for number, (name, source) in enumerate(archive["input"]["sources"].items()):
            file = Path(self._folder.name, str(number))
            file.write_bytes(source["content"].encode())
            build_data["shared_data"][str(file)] = f"share/rackstream/{name}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._folder.cleanup()
