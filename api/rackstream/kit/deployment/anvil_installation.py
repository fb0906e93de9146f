"""Puts Anvil, the local chain, on `PATH`."""

import os
import shutil
from collections.abc import Callable
from typing import Final

from rackstream.domain.errors import ConfigurationError
from rackstream.kit.deployment.npm_tool import NpmTool


class AnvilMissing(ConfigurationError):
    """The program anvil was not found, and could not be installed."""

    code = "anvil-missing"

    def __init__(self, reason: str) -> None:
        super().__init__(
            f"anvil is not on PATH and could not be installed. Install Foundry, or try again.\n"
            f"{reason}"
        )


_ANVIL: Final = NpmTool(
    name="anvil",
    megabytes=45,
    pattern="node_modules/@foundry-rs/anvil-*/bin/anvil",
    missing=AnvilMissing,
)


def ensure_anvil(say: Callable[[str], None]) -> None:
    """If `PATH` has no anvil, add ours, and install it first if necessary. Raises AnvilMissing."""
    if shutil.which("anvil") is not None:
        return
    binary = _ANVIL.find()
    if binary is None:
        binary = _ANVIL.install(say)
        say(f"to start anvil yourself, run {binary}")
    os.environ["PATH"] = f"{os.environ.get('PATH', os.defpath)}{os.pathsep}{binary.parent}"
