"""Decides whether a backup belongs to the folder into which it is restored."""

from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from rackstream.base.files.config import read_table
from rackstream.base.files.presence import is_file
from rackstream.chain import deployments
from rackstream.domain.errors import ConfigurationError, InvalidInput
from rackstream.domain.types import Address
from rackstream.host.machine.config import NODE_ACCOUNT, OWN_PLATFORM
from rackstream.host.machine.keystores import find_address


@dataclass
class Identity:
    """The chain, platform and cluster that a folder's files name, and the unreadable files."""

    parts: dict[str, object] = field(default_factory=dict)
    damaged: list[Path] = field(default_factory=list)
    is_node: bool = False

    @classmethod
    def of(cls, config: Path, fallback: Path) -> Identity:
        """Read a folder. If its `config` is missing or damaged, the file `fallback` says where
        the deployment record and the GPU manifest are."""
        found = cls()
        if found._read("chain", config, "chainId"):
            document = read_table(config)
        else:
            document = read_table(fallback)
        found.is_node = document.get("account") == NODE_ACCOUNT
        records = str(document.get("platform", OWN_PLATFORM))
        if records == OWN_PLATFORM or "://" in records:
            records = str(deployments.DIRECTORY)
        folder = config.parent
        record = deployments.path_of(folder / Path(records).expanduser(), document["chainId"])
        found._read("platform", record, "contracts", "Authority", "address")
        match document.get("cluster"):
            case None:
                found.parts["cluster"] = "none"
            case {"gpuManifest": str(manifest)}:
                found._read("cluster", folder / manifest, "clusterId")
            case _:
                found.damaged.append(config)
        return found

    def _read(self, part: str, file: Path, *keys: str) -> bool:
        """Store the file's value at the path `keys` as `part`. Return whether it could be read."""
        if not is_file(file):
            return False
        try:
            value: Any = read_table(file, file.stat().st_size)
            for key in keys:
                value = value[key]
        except InvalidInput, KeyError, TypeError:
            self.damaged.append(file)
            return False
        self.parts[part] = value
        return True


def require_same_machine(
    source: Path, saved_config: Path, saved_keys: Collection[Address], folder: Path
) -> list[Path]:
    """Raise ConfigurationError if the backup `source` and `folder` differ in chain, platform,
    cluster or party. Return the folder's files that could not be compared."""
    saved = Identity.of(saved_config, saved_config)
    damaged: list[Path] = []
    has_node = saved.is_node
    for name in dict.fromkeys([saved_config.name, "rackstream.toml"]):
        present = Identity.of(folder / name, saved_config)
        has_node |= present.is_node
        damaged += [file for file in present.damaged if file not in damaged]
        for part, here in present.parts.items():
            if part in saved.parts and saved.parts[part] != here:
                raise ConfigurationError(
                    f"{source} belongs to {part} {saved.parts[part]}, but this folder belongs to"
                    f" {part} {here}. Restore the backup in an empty folder",
                    value=saved.parts[part],
                    limit=here,
                )
    # Founders and reporters have no cluster, and nodes share one. Only their keys tell them apart.
    is_undecided = has_node or damaged or saved.damaged or saved.parts.get("cluster") == "none"
    own_keys = set(map(find_address, folder.glob("keys/**/*.json"))) - {None}
    if is_undecided and own_keys and own_keys.isdisjoint(saved_keys):
        raise ConfigurationError(
            f"{source} has none of this folder's keys, so it belongs to another party or node."
            " Restore the backup in an empty folder"
        )
    return damaged
