"""Finds the repository's files that are installed with the package, such as Solidity sources."""

from importlib.metadata import files
from pathlib import Path

from rackstream.domain.errors import ConfigurationError
from rackstream.kit.deployment.contract_build import own_clone


def shipped_root() -> Path:
    """Return the clone, or else the installation's `share/rackstream`, which has its layout."""
    if clone := own_clone():
        return clone
    for file in files("rackstream") or ():
        if file.match("share/rackstream/pyproject.toml"):
            return Path(file.locate()).resolve().parent
    raise ConfigurationError("this installation has no share/rackstream: install Rackstream again")
