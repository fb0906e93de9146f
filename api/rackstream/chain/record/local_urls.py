"""The URLs of a local system, in a file beside its deployment record.

`rackstream up` and `rackstream.local` write it. With it, a console finds the running chain, and the
library finds the reporters. The file stays after the system has stopped, to say how to resume it.
"""

import json
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from rackstream.base.files.atomic import write_atomically
from rackstream.domain.types import LOCAL_CHAIN_ID

FILE_NAME: Final = f"{LOCAL_CHAIN_ID}.urls"

USUAL_FOLDER: Final = Path("out/local")
"""Where `rackstream local` keeps its chain by default."""


@dataclass(frozen=True)
class LocalUrls:
    """The URLs of chain, reporters and gateway, and the command that starts the system again."""

    chain: str
    reporters: list[str]
    command: str
    gateway: str | None = None

    @property
    def has_simulated_gpus(self) -> bool:
        """The GPUs of `up` report every hour, also those that the clock skips."""
        return self.command.startswith("rackstream up")


def save(records: Path, urls: LocalUrls) -> None:
    write_atomically(records / FILE_NAME, json.dumps(asdict(urls), indent=2).encode())


def load(records: Path) -> LocalUrls | None:
    """Read the URLs. Returns None if the file is missing or damaged: each start writes it anew."""
    try:
        return LocalUrls(**json.loads((records / FILE_NAME).read_bytes()))
    except OSError, ValueError, TypeError:
        return None
