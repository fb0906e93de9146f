"""Profiles: named connections, in one file in the user's configuration folder.

The file is readable only by the user, because node URLs often contain access keys.
"""

import json
import os
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from platformdirs import user_config_path

from rackstream.base.files.atomic import write_atomically
from rackstream.domain.errors import ConfigurationError

OF_UP: Final = "local"
"""The name of the profile that `rackstream up` writes."""


@dataclass(frozen=True)
class Profile:
    """A named connection. `rpc_url` has comma-separated node URLs. `deployments` is an absolute
    path or a URL. `account` is an account's alias. `apply_url` is where investors apply for
    admission."""

    rpc_url: str = field(repr=False)
    chain_id: int
    deployments: str
    account: str | None = None
    apply_url: str | None = None


@dataclass
class Profiles:
    by_name: dict[str, Profile] = field(default_factory=dict)
    current: str | None = None

    def named(self, name: str) -> Profile:
        """Return the profile that has this name. Raises ConfigurationError."""
        if name not in self.by_name:
            known = ", ".join(self.by_name) or "none"
            raise ConfigurationError(f"there is no profile {name!r}. Profiles: {known}", value=name)
        return self.by_name[name]


def path() -> Path:
    home = os.environ.get("XDG_CONFIG_HOME")
    return (Path(home) / "rackstream" if home else user_config_path("rackstream")) / "profiles.json"


def load() -> Profiles:
    """Load the stored profiles. Raises ConfigurationError if the file is damaged."""
    try:
        document = json.loads(path().read_bytes())
        by_name = {
            name: Profile(
                str(entry["rpcUrl"]),
                int(entry["chainId"]),
                str(entry["deployments"]),
                str(entry["account"]) if entry.get("account") else None,
                str(entry["applyUrl"]) if entry.get("applyUrl") else None,
            )
            for name, entry in document["profiles"].items()
        }
        return Profiles(by_name, str(document["current"]) if document.get("current") else None)
    except FileNotFoundError:
        return Profiles()
    except (OSError, ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise ConfigurationError(
            f"{path()} cannot be read ({type(error).__name__}). Repair or delete it",
            value=str(path()),
        ) from error


def save(profiles: Profiles) -> None:
    """Replace the file atomically. Raises ConfigurationError."""
    entries = {
        name: {
            "rpcUrl": profile.rpc_url,
            "chainId": profile.chain_id,
            "deployments": profile.deployments,
            "account": profile.account,
            "applyUrl": profile.apply_url,
        }
        for name, profile in profiles.by_name.items()
    }
    text = json.dumps({"current": profiles.current, "profiles": entries}, indent=2)
    try:
        path().parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_atomically(path(), text.encode(), 0o600)
    except OSError as error:
        raise ConfigurationError(f"{path()} cannot be written: {error.strerror}") from error


def add(name: str, profile: Profile) -> None:
    """Store a profile, and use it from now on."""
    profiles = load()
    profiles.by_name[name] = profile
    profiles.current = name
    save(profiles)
