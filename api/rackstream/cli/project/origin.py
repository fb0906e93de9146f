"""Finds where this installation came from, so that a project can install the same."""

import json
from dataclasses import dataclass
from importlib.metadata import Distribution, distribution
from pathlib import Path

from rackstream.base.files.presence import exists
from rackstream.domain.errors import ConfigurationError
from rackstream.kit.deployment.contract_build import own_clone


@dataclass(frozen=True)
class Origin:
    """`specifier` follows the package's name in a requirement. A `clone` is used in place."""

    specifier: str
    clone: Path | None = None


def own_origin() -> Origin:
    if clone := own_clone():
        return Origin(f" @ {clone.as_uri()}", clone)
    return origin_of(distribution("rackstream"))


def origin_of(installed: Distribution) -> Origin:
    """Read the installer's record (PEP 610). Raises ConfigurationError if the source is gone."""
    recorded = installed.read_text("direct_url.json")
    if recorded is None:
        # It came from an index. PyPI refuses versions with a `+`, so nobody there can pose as it.
        return Origin(f"=={installed.version}")
    record = json.loads(recorded)
    url = record["url"]
    if url.startswith("file:") and not exists(source := Path.from_uri(url)):
        raise ConfigurationError(
            f"Rackstream was installed from {source}, which no longer exists. The project needs"
            " it too: put it back, or install Rackstream again from its new place",
            value=str(source),
        )
    if repository := record.get("vcs_info"):
        url = f"{repository['vcs']}+{url}@{repository['commit_id']}"
    if subdirectory := record.get("subdirectory"):
        url = f"{url}#subdirectory={subdirectory}"
    return Origin(f" @ {url}")
