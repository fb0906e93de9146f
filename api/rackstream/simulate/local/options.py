"""What the user's program tells the host process."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, kw_only=True)
class Options:
    """The arguments of `rackstream.local`, with absolute paths."""

    folder: Path | None
    node: str | None
    deployments: Path | None
    port: int | None
    long_run: bool = False
    start: int | None = None


NOT_SAVED = 3
"""The exit status of a host whose last save has failed."""
