"""Finds Anvil, the local chain, on `PATH` or else where `rackstream demo` installed it."""

from __future__ import annotations

import hashlib
import os
import shutil
from pathlib import Path
from typing import Final

from platformdirs import user_cache_path

PACKAGE: Final = Path(__file__).with_name("anvil_package")
"""The folder with `package.json` and `package-lock.json`, from which npm installs Anvil."""


def find_anvil() -> bool:
    """Return whether anvil is available. If only the user's cache has it, add it to PATH."""
    if shutil.which("anvil") is not None:
        return True
    binary = binary_in(cache_folder())
    if binary is None:
        return False
    os.environ["PATH"] = f"{os.environ.get('PATH', os.defpath)}{os.pathsep}{binary.parent}"
    return True


def cache_folder() -> Path:
    """Return the cache folder for the pinned version of anvil."""
    digest = hashlib.sha256((PACKAGE / "package-lock.json").read_bytes()).hexdigest()
    return user_cache_path("rackstream") / f"anvil-{digest[:12]}"


def binary_in(folder: Path) -> Path | None:
    """Return the path of the Anvil binary for this system, within an npm installation."""
    return next(folder.glob("node_modules/@foundry-rs/anvil-*/bin/anvil"), None)
